"""The groups, topics, partitions and transactional ids of a request, and filters on them.

Kafka's messages name these in a few regular ways, so one traversal serves all APIs.
"""

from copy import copy
from functools import cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.client.cluster import TRANSACTION_COORDINATOR
from kbroker.wire.codes import ResourceType
from kbroker.wire.message import Struct
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable

    # Finds the name of a topic by its id.
    TopicName = Callable[[bytes], str | None]


# The kind of thing that each list field holds. "" only leads to other lists.
_LISTS: Final = {
    name: kind
    for kind, names in {
        "topic": ("topics", "topic_data", "topic_names", "topic_partitions", "v3_and_below_topics"),
        "partition": ("partitions", "partition_data", "partition_indexes"),
        "group": ("groups", "groups_names", "group_ids"),
        "transactional_id": ("transactional_ids", "transactions"),
        "key": ("coordinator_keys",),
        "resource": ("resources",),
        "": ("markers", "dirs"),
    }.items()
    for name in names
}
# Kinds of entry whose name may be that of either of these things.
_NAMED_BY: Final = {"resource": {"topic", "group"}, "key": {"group", "transactional_id"}}


class Target(NamedTuple):
    """One thing that a request addresses, such as a partition. Fields it does not name are None."""

    group: str | None = None
    topic: str | None = None
    partition: int | None = None
    transactional_id: str | None = None


class Filter(NamedTuple):
    """Selects requests for a fault rule or from the request log. None matches everything."""

    api: str | None = None
    node: int | None = None
    topic: str | None = None
    partition: int | None = None
    group: str | None = None
    client_id: str | None = None
    transactional_id: str | None = None

    def accepts(self, api: str, node: int, client_id: str | None) -> bool:
        return (
            self.api in (None, api)
            and self.node in (None, node)
            and self.client_id in (None, client_id)
        )

    def among(self, targets: Iterable[Target]) -> list[Target]:
        """Return the `targets` whose group, topic, partition and transactional id match."""
        return [
            each
            for each in targets
            if self.group in (None, each.group)
            and self.topic in (None, each.topic)
            and self.partition in (None, each.partition)
            and self.transactional_id in (None, each.transactional_id)
        ]


def targets_of(request: Struct, topic_name: TopicName) -> list[Target]:
    """List the partitions, topics, groups or transactional ids that a request addresses.

    There is always at least one `Target`, even if all its fields are None.
    """
    found: list[Target] = []
    _collect(request, _root(request), topic_name, found)
    return found


def select[StructT: Struct](
    request: StructT, wanted: Container[Target], topic_name: TopicName
) -> StructT:
    """Return a copy of the request reduced to the `wanted` targets. At least one must match."""
    selected: StructT | None = _select(request, _root(request), wanted, topic_name)
    assert selected is not None, "no part of the request is wanted"
    return selected


def named_kinds(request: type[Struct]) -> set[str]:
    """Return the fields of `Target` that requests of this class can name."""
    kinds = {"group"} if "group_id" in request.__slots__ else set()
    if "transactional_id" in request.__slots__:
        kinds.add("transactional_id")
    for name, field_type, *_ in request.FIELDS:
        kind = _LISTS.get(str(name))
        if kind is not None:
            kinds |= _NAMED_BY.get(kind, {kind})
            if isinstance(field_type, tuple) and isinstance(field_type[0], type):
                kinds |= named_kinds(field_type[0])
    return kinds


def topic_of(item: Any, topic_name: TopicName) -> str | None:
    """Return the name of the topic that an entry of a request or response is about."""
    for field in ("name", "topic", "topic_name"):
        name: str | None = getattr(item, field, None)
        if name:
            return name
    return topic_name(getattr(item, "topic_id", b""))


def _root(request: Struct) -> Target:
    if isinstance(request, FindCoordinatorRequest):
        if request.key_type == TRANSACTION_COORDINATOR:
            return Target(transactional_id=request.key)  # "" if the keys are in a list
        return Target(request.key or None)
    group, name = getattr(request, "group_id", None), getattr(request, "transactional_id", None)
    name = name or getattr(request, "v3_and_below_transactional_id", None)
    return Target(group or None, transactional_id=name or None)


def _collect(item: Any, target: Target, topic_name: TopicName, found: list[Target]) -> None:
    before = len(found)
    for name in _lists_of(item.__class__):
        for child in getattr(item, name) or ():
            _collect(child, _narrow(target, _LISTS[name], child, topic_name), topic_name, found)
    if len(found) == before:
        found.append(target)


def _select(item: Any, target: Target, wanted: Container[Target], topic_name: TopicName) -> Any:
    names = [name for name in _lists_of(item.__class__) if getattr(item, name)]
    if not names:
        return item if target in wanted else None
    selected = copy(item)
    for name in names:
        children = [
            _select(child, _narrow(target, _LISTS[name], child, topic_name), wanted, topic_name)
            for child in getattr(item, name)
        ]
        setattr(selected, name, [each for each in children if each is not None])
    return selected if any(getattr(selected, name) for name in names) else None


@cache
def _lists_of(kind: type) -> list[str]:
    return [name for name in kind.__slots__ if name in _LISTS] if issubclass(kind, Struct) else []


def _narrow(target: Target, kind: str, item: Any, topic_name: TopicName) -> Target:
    is_plain = not isinstance(item, Struct)
    match kind:
        case "partition":
            index = item if is_plain else index_of(item)
            return Target(target.group, target.topic, index, target.transactional_id)
        case "topic":
            name = item if is_plain else topic_of(item, topic_name)
            return Target(target.group, name, None, target.transactional_id)
        case "key" if target.transactional_id is not None:
            return Target(transactional_id=item)
        case "transactional_id":
            return Target(transactional_id=item if is_plain else item.transactional_id)
        case "group" | "key":
            return Target(item if is_plain else item.group_id)
        case "resource" if item.resource_type == ResourceType.TOPIC:
            return Target(topic=item.resource_name)
        case "resource" if item.resource_type == ResourceType.GROUP:
            return Target(group=item.resource_name)
    return target


def index_of(item: Struct) -> int | None:
    for field in ("index", "partition", "partition_index"):
        index: int | None = getattr(item, field, None)
        if index is not None:
            return index
    return None
