"""The error for a value that does not fit its schema, and the place in the value that it names."""

import json
from decimal import Decimal
from typing import TYPE_CHECKING, Final

from kbroker.common.text import cut, suggestion
from kbroker.services.registry.budget import spend

if TYPE_CHECKING:
    from collections.abc import Collection

# None for the whole value, or else the parent's path and a name or an index. Unlike a list, this
# costs the same at any depth.
type Path = tuple[Path, str | int] | None

SHOWN_MAX: Final = 60
SUGGESTED_MAX: Final = 1000  # names that are searched for a similar one


class Misfit(ValueError):
    """A part of a value is wrong. The message is built late, as most union branches fail."""

    def __init__(self, path: Path, problem: str) -> None:
        super().__init__()
        self.path = path
        self.problem = problem

    def __str__(self) -> str:
        parts = (f"[{each}]" if isinstance(each, int) else f".{each}" for each in steps(self.path))
        name = "".join(parts).removeprefix(".")
        return f"{f'the field {cut(name, 200)}' if self.path else 'it'} {self.problem}"


class UnknownField(Misfit):
    def __init__(self, path: Path, name: str, known: Collection[str]) -> None:
        super().__init__((path, name), "is not in the schema")
        self._name, self._known = name, known

    def __str__(self) -> str:
        hint = suggestion(self._name, self._known) if len(self._known) <= SUGGESTED_MAX else ""
        return f"{super().__str__()}.{hint}"


def must_be(path: Path, expected: str, value: object) -> Misfit:
    return Misfit(path, f"must be {expected}, not {shown(value)}")


def shown(value: object) -> str:
    """Describe a JSON value briefly."""
    match value:
        case dict():
            return "an object"
        case list():
            return "a list"
        case str():
            return json.dumps(cut(value, SHOWN_MAX), ensure_ascii=False)
        case bytes():
            return "bytes"
        case Decimal():
            return cut(str(value), SHOWN_MAX)
    return cut(json.dumps(value), SHOWN_MAX)


def steps(path: Path) -> list[str | int]:
    """List the names and indexes that lead to a place, outermost first."""
    found = []
    while path is not None:
        path, step = path
        found.append(step)
    return found[::-1]


def pointer(path: Path) -> str:
    """Return a place as a JSON Pointer (RFC 6901)."""
    names = [str(each).replace("~", "~0").replace("/", "~1") for each in steps(path)]
    spend(1 + len(names) + sum(map(len, names)) // 512)
    return "".join(f"/{each}" for each in names)
