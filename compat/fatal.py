"""The requests of which a broker has died, so that a run does not send them again."""

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kbroker.compat.served import NotServed, Prefer, fitted
from kbroker.compat.tree import tree_of
from kbroker.wire.api_keys import API_TABLE

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from kbroker.compat.tree import Tree
    from kbroker.wire.message import Message

    Value = tuple[str, object]

VERSION = "(version)"


class FatalRequest(NotServed):
    def __str__(self) -> str:
        return "it needs a request that crashes the broker"


@dataclass(frozen=True)
class Fatal:
    """The requests of an API whose fields have these values. The version counts as a field."""

    api: str
    values: frozenset[Value]

    @classmethod
    def of(cls, api: str, version: int, request: Tree, mark: str) -> Fatal:
        """Describe a request without its names, which contain `mark`."""
        values = _values([request, {VERSION: version}])
        return cls(api, frozenset(one for one in values if mark not in str(one[1])))

    def widened(self, other: Fatal) -> Fatal:
        """Return what two requests have in common, of which the broker died in the same way."""
        same = self.values & other.values
        if VERSION in dict(same):
            # Each further value that does not matter would cost a crash, so only the gaps stay.
            same = frozenset(one for one in same if one[0] == VERSION or one[1] in (None, "", ()))
        return Fatal(self.api, same)

    def matches(self, request: Message, version: int) -> bool:
        if API_TABLE[request.API_KEY or 0].name != self.api:
            return False
        found = set(_values([tree_of(request, version), {VERSION: version}]))
        return dict(found).keys().isdisjoint(name for name, _ in self.values - found)


def avoiding(
    fatal: Sequence[Fatal], request: Message, wanted: int | Prefer, served: Mapping[int, range]
) -> tuple[Message, int]:
    """Do as `fitted`, and use an older version in place of a fatal request. Raises NotServed."""
    key = request.API_KEY or 0
    sent, used = (request, wanted) if isinstance(wanted, int) else fitted(request, wanted, served)
    if not any(one.matches(sent, used) for one in fatal):
        return sent, used
    if isinstance(wanted, Prefer):
        with suppress(NotServed):
            return avoiding(fatal, request, wanted, {**served, key: range(served[key][0], used)})
    raise FatalRequest


def _values(tree: Tree, name: str = "") -> Iterator[Value]:
    """Yield each value by its field's name and not its path, which changes with the version."""
    if isinstance(tree, dict):
        for key, one in tree.items():
            yield from _values(one, key)
    elif isinstance(tree, list):
        yield name, ("an entry",) * len(tree)
        for one in tree:
            yield from _values(one, name)
    else:
        yield name, tree
