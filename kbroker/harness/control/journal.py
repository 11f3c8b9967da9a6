"""The most recent requests of clients, decoded, with the error codes of their responses.

No secret gets in. Byte strings (records, SASL exchanges, SCRAM credentials, token HMACs) are kept
only as their size, and the value of a config only if its key is known not to be a password.
Only a group member's subscription and assignment are kept as bytes, for their topics.

Most entries are never read. So a small Produce or Fetch, of which a client sends thousands, is kept
as it arrived, and converted when it is first read. Handlers change the requests of other APIs.
A converted request is kept serialized, which takes a fifth of the memory and has a known size.
"""

import marshal
import time
from collections import defaultdict, deque
from dataclasses import dataclass, field
from functools import cache
from itertools import chain, starmap
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final, Literal

from kbroker.config.broker_values import BROKER_KEYS
from kbroker.config.definition.key import PASSWORD
from kbroker.config.topic import TOPIC_KEYS
from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import Struct
from kbroker.wire.messages.fetch import FetchRequest
from kbroker.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from kbroker.wire.response_errors import error_codes
from kbroker.wire.schema import fields_of
from kbroker.wire.uuids import uuid_text

from .targets import Target, targets_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.broker.requests.services import RequestContext
    from kbroker.common.security.principal import Principal
    from kbroker.wire.message import Message

    from .messages import Fields
    from .targets import Filter, TopicName

# For each API, so that polls and heartbeats do not push out the rare requests.
ENTRIES_MAX: Final = 5000
BYTES_MAX: Final = 64 << 20  # of all APIs; the one that takes the most loses its oldest entries
ENTRY_BYTES: Final = 1024  # the estimated size of an entry without its request
UNCONVERTED_ITEM_BYTES: Final = 200
ITEMS_MAX: Final = 100  # of all lists of one request together
# A request with more items is converted at once. The first read of a full journal blocks the broker
# while it converts the rest, and a node that is to be killed has only seconds to hand it over.
UNCONVERTED_ITEMS_MAX: Final = 16
TEXT_MAX: Final = 256
HIDDEN: Final = "[hidden]"
EMBEDDED_BYTES_MAX: Final = 2048

# The time of the newest request that a journal has dropped, by node and API.
Dropped = dict[tuple[int, str], float]

# A Produce with the size of each partition's records in their place. Tuples are cheaper to build.
_ProducedTopic = tuple[str, bytes, list[tuple[int, int | None]]]
_Produced = tuple[str | None, int, int, list[_ProducedTopic]]
# A request as it arrived, with the names of its topic ids: a topic may be gone when it is read.
_Unconverted = tuple[_Produced | FetchRequest, dict[bytes, str | None]]

# An error's name, the topic or other thing that has it, the partition, and the message.
FailedPart = tuple[str, str | None, int | None, str]
# A topic, a partition, an offset, an end offset and an amount. For a Fetch, the last three are the
# LSO, the high watermark and the bytes. For a ShareFetch, the amount is the delivery count.
PartitionResult = tuple[str | None, int, int, int, int]
PackedEntry = tuple[Any, ...]  # the arguments of `Entry`, as values that can be sent to the hub


@dataclass(slots=True, eq=False, repr=False)
class Entry:
    """A request, and what has become of it."""

    time_s: float
    node: int
    api: str
    version: int
    client_id: str | None
    principal: Principal | str
    listener: str
    connection_id: str
    request: bytes | _Unconverted  # read it with `body` and `targets`
    size_bytes: int
    errors: tuple[str, ...] = ()
    faults: tuple[int, ...] = ()
    outcome: Literal["pending", "done", "disconnected", "no_response"] = "pending"
    ended_s: float = 0.0  # not noted for a successful Produce, whose arrival is what counts
    was_carried_out: bool = False  # without an error, before a fault discarded the response
    failed_parts: tuple[FailedPart, ...] = ()
    results: tuple[PartitionResult, ...] = ()
    embedded: bytes = b""  # the subscription of a JoinGroup, or the assignment of a SyncGroup

    def convert(self) -> bytes:
        """Serialize the request, unless that is done, and return it."""
        if not isinstance(self.request, bytes):
            kept, names = self.request
            request = _produce_of(kept) if isinstance(kept, tuple) else kept
            self.request = _converted(request, self.version, names.get)
        return self.request

    @property
    def body(self) -> Fields:
        body: Fields = marshal.loads(marshal.loads(self.convert())[0])
        return body

    @property
    def targets(self) -> list[Target]:
        return list(starmap(Target, marshal.loads(self.convert())[1]))

    @property
    def has_failed(self) -> bool:
        return bool(self.errors) or self.outcome in ("disconnected", "no_response")

    def named(self, kind: Literal["group", "topic", "transactional_id"]) -> list[str]:
        return sorted({getattr(each, kind) for each in self.targets} - {None})

    def packed(self) -> PackedEntry:
        self.convert()
        self.principal = str(self.principal)
        return tuple(getattr(self, name) for name in self.__slots__)

    def fields(self) -> Fields:
        """Return the entry as the operation `requests` does."""
        return {
            "time": self.time_s,
            "node": self.node,
            "api": self.api,
            "version": self.version,
            "client_id": self.client_id,
            "principal": str(self.principal),
            "listener": self.listener,
            "outcome": self.outcome,
            "errors": list(self.errors),
            "faults": list(self.faults),
            "body": self.body,
            "groups": self.named("group"),
            "topics": self.named("topic"),
        }


@dataclass(slots=True)
class _OfApi:
    """The entries of one API, oldest first."""

    entries: deque[Entry] = field(default_factory=deque)
    size_bytes: int = 0


class Journal:
    """A bounded log of recent client requests, kept per API."""

    def __init__(self) -> None:
        self.dropped: Dropped = {}
        self._by_api: dict[str, _OfApi] = defaultdict(_OfApi)
        self._size_bytes = 0

    def add(self, entry: Entry) -> None:
        """Add an entry from `new_entry`, and drop old ones beyond the limits."""
        of_api, size_bytes = self._by_api[entry.api], entry.size_bytes
        if len(of_api.entries) == ENTRIES_MAX:
            self._drop_oldest(of_api)
        while self._size_bytes and self._size_bytes + size_bytes > BYTES_MAX:
            self._drop_oldest(max(self._by_api.values(), key=attrgetter("size_bytes")))
        of_api.entries.append(entry)
        of_api.size_bytes += size_bytes
        self._size_bytes += size_bytes

    def _drop_oldest(self, of_api: _OfApi) -> None:
        entry = of_api.entries.popleft()
        of_api.size_bytes -= entry.size_bytes
        self._size_bytes -= entry.size_bytes
        self.dropped[entry.node, entry.api] = entry.time_s

    def _entries(self) -> Iterator[Entry]:
        return chain.from_iterable(each.entries for each in self._by_api.values())

    def newest(self, api: str) -> Entry:
        return self._by_api[api].entries[-1]

    def find(self, wanted: Filter, failed: bool | None, last: int | None = None) -> list[Entry]:
        """Return the logged requests that match `wanted`, or the `last` ones, oldest first.

        `failed` selects the failed requests if True, the others if False, and all if None.
        """
        found = [
            entry
            for entry in self._entries()
            if wanted.accepts(entry.api, entry.node, entry.client_id)
            and failed in (None, entry.has_failed)
            and wanted.among(entry.targets)
        ]
        found.sort(key=attrgetter("time_s"))
        return found[-(last or 0) :]

    def hand_over(self) -> tuple[list[PackedEntry], Dropped]:
        """Empty the journal, and return the arguments for `take_over` of another one."""
        content = list(map(Entry.packed, self._entries())), self.dropped
        self.clear()
        return content

    def take_over(self, entries: list[PackedEntry], dropped: Dropped) -> None:
        for entry in entries:
            self.add(Entry(*entry))
        for key, time_s in dropped.items():
            self.dropped[key] = max(time_s, self.dropped.get(key, time_s))

    def clear(self) -> None:
        self.dropped = {}
        self._by_api.clear()
        self._size_bytes = 0


def new_entry(api: str, request: Any, ctx: RequestContext, topic_name: TopicName) -> Entry:
    """Build the entry of a request that has just arrived."""
    names: dict[bytes, str | None] = {}
    kept: tuple[_Produced | FetchRequest, int] | None = None
    if type(request) is ProduceRequest:
        kept = _keep_produce(request, topic_name, names)
    elif type(request) is FetchRequest:
        kept = _keep_fetch(request, topic_name, names)
    content = (kept[0], names) if kept else _converted(request, ctx.api_version, topic_name)
    connection = ctx.connection
    entry = Entry(
        time.time(),
        ctx.services.node_id,
        api,
        ctx.api_version,
        ctx.client_id,
        connection.principal,
        connection.listener,
        connection.connection_id,
        content,
        ENTRY_BYTES + len(ctx.client_id or "") + (kept[1] if kept else len(content)),
    )
    if api == "JoinGroup" and request.protocols:
        entry.embedded = bytes(request.protocols[0].metadata[:EMBEDDED_BYTES_MAX])
    return entry


def _converted(request: Message, version: int, topic_name: TopicName) -> bytes:
    targets = [tuple(each) for each in targets_of(request, topic_name)[:ITEMS_MAX]]
    # The body is serialized by itself, so that a search by targets need not load it.
    return marshal.dumps((marshal.dumps(body_of(request, version)), targets))


def _keep_produce(
    request: ProduceRequest, topic_name: TopicName, names: dict[bytes, str | None]
) -> tuple[_Produced, int] | None:
    """Return the request's fields without its records and their size, or None if it is large."""
    topics, items = [], 0
    for topic in request.topic_data:
        items += 1 + len(topic.partition_data)
        if items > UNCONVERTED_ITEMS_MAX or len(topic.name) > TEXT_MAX:
            return None
        if not topic.name:
            names[topic.topic_id] = topic_name(topic.topic_id)
        sizes = [
            (each.index, None if each.records is None else len(each.records))
            for each in topic.partition_data
        ]
        topics.append((topic.name, topic.topic_id, sizes))
    size_bytes = items * UNCONVERTED_ITEM_BYTES + len(request.transactional_id or "")
    return (request.transactional_id, request.acks, request.timeout_ms, topics), size_bytes


def _produce_of(kept: _Produced) -> ProduceRequest:
    """Rebuild a logged Produce request, with `range(size)` standing in for each set of records."""
    transactional_id, acks, timeout_ms, topics = kept
    request = ProduceRequest(transactional_id, acks, timeout_ms)
    for name, topic_id, sizes in topics:
        partitions = [
            PartitionProduceData(index, None if size is None else range(size))
            for index, size in sizes
        ]
        request.topic_data.append(TopicProduceData(name, topic_id, partitions))
    return request


def _keep_fetch(
    request: FetchRequest, topic_name: TopicName, names: dict[bytes, str | None]
) -> tuple[FetchRequest, int] | None:
    """Return the request and its size if it is small enough to log unconverted, or else None."""
    if request.forgotten_topics_data or request.cluster_id or len(request.rack_id) > TEXT_MAX:
        return None
    items = 0
    for topic in request.topics:
        items += 1 + len(topic.partitions)
        if items > UNCONVERTED_ITEMS_MAX or len(topic.topic) > TEXT_MAX:
            return None
        if not topic.topic:
            names[topic.topic_id] = topic_name(topic.topic_id)
    return request, items * UNCONVERTED_ITEM_BYTES


def body_of(request: Message, version: int) -> Fields:
    """Convert a request to plain values of a bounded size, without its secrets.

    Fields of removed versions appear only in requests of such a version.
    """
    return _Body(min(version, request.MIN_VERSION)).of_struct(request)


class _Body:
    def __init__(self, oldest_version: int) -> None:
        self._oldest_version = oldest_version
        self._items_left = ITEMS_MAX

    def of_struct(self, struct: Any) -> Fields:
        fields: Fields = {}
        for name, is_uuid in _fields(struct.__class__, self._oldest_version):
            value = getattr(struct, name)
            fields[name] = value if type(value) is int else self._of_value(value, is_uuid)
        if isinstance(fields.get("value"), str) and not is_public(fields.get("name", "")):
            fields["value"] = HIDDEN
        return fields

    def _of_value(self, value: Any, is_uuid: bool) -> Any:
        if isinstance(value, str):
            return value if len(value) <= TEXT_MAX else f"{value[:TEXT_MAX]}..."
        if isinstance(value, Struct):
            return self.of_struct(value)
        if isinstance(value, list):
            kept = value[: self._items_left]
            self._items_left -= len(kept)
            items = [self._of_value(each, is_uuid) for each in kept]
            return items if len(kept) == len(value) else [*items, {"more": len(value) - len(kept)}]
        if isinstance(value, bytes | bytearray | memoryview | range):
            return uuid_text(bytes(value)) if is_uuid else {"bytes": len(value)}
        return value


def is_public(config: str) -> bool:
    key = TOPIC_KEYS.get(config) or BROKER_KEYS.get(config)
    return key is not None and key.type is not PASSWORD


@cache
def _fields(kind: Any, oldest_version: int) -> list[tuple[str, bool]]:
    """Return each field that exists in `oldest_version` or later, and whether it holds UUIDs."""
    return [
        (each.name, each.element == "uuid")
        for each in fields_of(kind)
        if each.versions.last >= oldest_version
    ]


def with_errors(names: tuple[str, ...], response: Any) -> tuple[str, ...]:
    """Return `names`, followed by the name of each other error code in a response."""
    for code in error_codes(response):
        if (name := ErrorCode(code).name) not in names:
            names += (name,)
    return names
