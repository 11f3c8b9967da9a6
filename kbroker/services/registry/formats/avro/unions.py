"""Chooses the branch of an Avro union for a JSON value, which does not name its type."""

from decimal import Decimal
from types import NoneType
from typing import TYPE_CHECKING, Final

from kbroker.services.registry.budget import spend

from .logical import TEMPORAL, logical_type

if TYPE_CHECKING:
    from .model import Type

_FRACTIONAL: Final = (("double",), ("float",), ("decimal",))
_WHOLE: Final = (("int", "long"), ("temporal",))
# The kinds of branches that can take each JSON type. Earlier groups are preferred.
_PREFERENCES: Final[dict[type, tuple[tuple[str, ...], ...]]] = {
    NoneType: (("null",),),
    bool: (("boolean",),),
    int: (*_WHOLE, *_FRACTIONAL),
    float: (*_FRACTIONAL, *_WHOLE),
    Decimal: (*_FRACTIONAL, *_WHOLE),
    str: (("enum", "string", "temporal", "decimal"), ("bytes", "fixed"), ("double",), ("float",)),
    bytes: (("bytes", "fixed"),),
    list: (("array",),),
    dict: (("record",), ("map",)),
}


def branch_name(branch: Type) -> str:
    """Return the name that Avro's JSON encoding gives a branch."""
    return branch.name or branch.kind


class Unions:
    """Finds branches in the unions of one schema."""

    def __init__(self) -> None:
        self._candidates: dict[tuple[Type, type], list[int]] = {}
        self._indexes: dict[Type, dict[str, int]] = {}

    def candidates(self, union: Type, value: object) -> list[int]:
        """List the branches that take values of this JSON type, in the order to try them."""
        key = union, type(value)
        if (found := self._candidates.get(key)) is None:
            kinds = [_kind(each) for each in union.members]
            found = self._candidates[key] = [
                index
                for group in _PREFERENCES[type(value)]
                for index, kind in enumerate(kinds)
                if kind in group
            ]
        return found

    def named(self, union: Type, name: str) -> int | None:
        """Find a branch by its full name, or else by its name without the namespace."""
        if (indexes := self._indexes.get(union)) is None:
            names = list(enumerate(map(branch_name, union.members)))[::-1]
            indexes = {each.rpartition(".")[2]: index for index, each in names}
            self._indexes[union] = indexes = indexes | {each: index for index, each in names}
        spend(len(name) // 512)
        return indexes.get(name)

    def unwrapped(self, union: Type, value: object) -> tuple[int, object] | None:
        """Return the branch and content of a value such as {"long": 5}, in Avro's JSON encoding."""
        if isinstance(value, dict) and len(value) == 1:
            ((name, content),) = value.items()
            if (index := self.named(union, name)) is not None:
                return index, content
        return None

    def is_obvious(self, union: Type, value: object, index: int) -> bool:
        """Tell whether a branch is the first that is tried for a value."""
        if union.members[index].kind == "map" and self.unwrapped(union, value) is not None:
            return False
        return self.candidates(union, value)[:1] == [index]


def _kind(branch: Type) -> str:
    logical = logical_type(branch)
    return "temporal" if logical in TEMPORAL else "decimal" if logical == "decimal" else branch.kind
