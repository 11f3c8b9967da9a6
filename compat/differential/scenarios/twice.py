"""Duplicate entries in every list of every request, at every version.

An element is sent twice, next to a copy that differs in one field, and around that copy. This shows
which entry counts, whether both get a result, and in which order. Requests that change a broker's
state are in `twice_records`, `twice_groups` and `twice_admin`, which check the effect.
"""

from copy import deepcopy
from fnmatch import fnmatchcase
from functools import partial
from typing import TYPE_CHECKING

from kbroker.compat.differential.classic_members import await_coordinator, probe_commit
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.boundaries import BY_FIELD, OF_STREAMS, fields, whole
from kbroker.compat.differential.topic_requests import NO_SUCH_ID, Topic, make_topic
from kbroker.compat.differential.transactional_producer import await_transactions
from kbroker.compat.marks import Needs, Unsent
from kbroker.wire.api_keys import API_TABLE, ApiKey

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.differential.peer import Peer
    from kbroker.wire.message import Struct
    from kbroker.wire.schema import Field

NO_CREATION_SINCE = 4  # before, Metadata creates what is not there
COMMITS = (ApiKey.OFFSET_COMMIT, ApiKey.TXN_OFFSET_COMMIT)
OTHER_ID = b"\x02" * 16
# Patterns of steps that are left out, and why.
LEFT_OUT = {
    "AddPartitionsToTxn transactions [ta]*": "a hash map's last stands for both",
    "AlterClientQuotas entries.ops * another key": "a hash map's first is refused",
    "AlterConfigs resources [ta]*": "not answered: twice_admin.altered_configs asks it once",
    "CreateTopics topics.configs * another name": "a hash map's first is refused",
    "UpdateFeatures * another feature": "a hash map's first is refused",
    "WriteTxnMarkers markers.topics*": "not answered: a partition that has two markers",
}
MARKS = [Unsent.TWICE, Needs.DISPOSABLE, Needs.ONE_BROKER]


class Named(Topic):
    """The topic that requests name, together with a second one."""

    def __init__(self, topic: Topic, other: Topic) -> None:
        super().__init__(topic.name, topic.id, topic.partitions)
        self.other = other


@scenario()
def nothing_there(peer: Peer) -> None:
    """Send duplicates that name unknown topics and groups."""
    one, other = (Topic(peer.name(n), i, 0) for n, i in (("none", NO_SUCH_ID), ("other", OTHER_ID)))
    # Name the unknown ids, so that unordered results can still be told apart.
    peer.topic_ids |= {one.id.hex(): "no such id", other.id.hex(): "no such id either"}
    everything_twice(peer, Named(one, other))


@scenario()
def there(peer: Peer) -> None:
    """Send duplicates that name existing topics and, after a commit, groups."""
    everything_twice(peer, Named(make_topic(peer, "none", 2), make_topic(peer, "other", 2)))


@scenario()
def streams_apis(peer: Peer) -> None:
    topics = Named(make_topic(peer, "none", 1), make_topic(peer, "other", 1))
    everything_twice(peer, topics, OF_STREAMS)


def everything_twice(peer: Peer, topic: Named, keys: tuple[ApiKey, ...] = BY_FIELD) -> None:
    await_coordinator(peer, peer.coordinated("none"))
    await_transactions(peer)
    for key in keys:
        api = API_TABLE[key].name
        probe = partial(probe_commit, peer) if key in COMMITS else peer.probe
        creates = key == ApiKey.METADATA and not topic.partitions
        for version in peer.shared(API_TABLE[key].request, NO_CREATION_SINCE if creates else 0):
            request = whole(peer, key, version)
            _with_ids(request, version, topic)
            for step, struct, name, value in _doubled(request, version, topic):
                if any(fnmatchcase(f"{api} {step}", pattern) for pattern in LEFT_OUT):
                    continue
                before = getattr(struct, name)
                setattr(struct, name, value)
                probe(f"{api} v{version} {step}", request, version)
                setattr(struct, name, before)


def _with_ids(struct: Struct, version: int, topic: Topic) -> None:
    """Set the topic's id in every id field, and set the name to null where that is allowed."""
    for field in fields(struct, version):
        value = getattr(struct, field.name)
        if field.name == "topic_id":
            struct.topic_id = topic.id  # type: ignore[attr-defined]
            if any(f.name == "name" and version in f.nullable for f in fields(struct, version)):
                struct.name = None  # type: ignore[attr-defined]
        elif not isinstance(field.element, str) and field.is_array:
            for below in value or ():
                _with_ids(below, version, topic)


def _doubled(
    struct: Struct, version: int, topic: Named, path: str = ""
) -> Iterator[tuple[str, Struct, str, list[object]]]:
    """Yield (description, struct, list name, new list) for each way to duplicate an element."""
    for field in fields(struct, version):
        here = f"{path}{field.name}"
        if not field.is_array:
            if not isinstance(field.element, str):
                yield from _doubled(getattr(struct, field.name), version, topic, f"{here}.")
            continue
        for element in getattr(struct, field.name) or ():
            yield f"{here} twice", struct, field.name, [element, deepcopy(element)]
            for what, other in _others(field, element, version, topic):
                yield f"{here} twice{what}", struct, field.name, [element, other]
                around = [element, other, deepcopy(element)]
                yield f"{here} around{what}", struct, field.name, around
            if not isinstance(field.element, str):
                yield from _doubled(element, version, topic, f"{here}.")


def _others(
    field: Field, element: object, version: int, topic: Named
) -> Iterator[tuple[str, object]]:
    """Yield copies of an element, each with one field changed."""
    if isinstance(field.element, str):
        yield " another", _another(field, element, topic)
        return
    for place in _leaves(element, version):  # type: ignore[arg-type]
        other = deepcopy(element)
        *above, name = place
        struct = other
        for step in above:
            struct = getattr(struct, step)[0]
        leaf = next(f for f in fields(struct, version) if f.name == name)  # type: ignore[arg-type]
        value = getattr(struct, name)
        if leaf.is_array:
            setattr(struct, name, [_another(leaf, one, topic) for one in value])
        else:
            setattr(struct, name, _another(leaf, value, topic))
        yield f", another {'.'.join(place)}", other


def _leaves(struct: Struct, version: int) -> Iterator[tuple[str, ...]]:
    """Yield the paths of a struct's primitive fields, except record sets."""
    for field in fields(struct, version):
        value = getattr(struct, field.name)
        if isinstance(field.element, str):
            if value is not None and field.element != "records":
                yield (field.name,)
        elif field.is_array and value:
            for below in _leaves(value[0], version):
                yield (field.name, *below)


def _another(field: Field, value: object, topic: Named) -> object:
    match field.element:
        case "string":
            return topic.other.name
        case "uuid":
            return topic.other.id
        case "bytes":
            return b"other"
        case "bool":
            return not value
    assert isinstance(value, int | float), field.element
    return value - 1 if value in (2**31 - 1, 2**63 - 1) else value + 1
