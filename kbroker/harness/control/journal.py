"""The most recent requests of clients, decoded, with the error codes of their responses.

No secret gets in. Byte strings (records, SASL exchanges, SCRAM credentials, token HMACs) are kept
only as their size, and the value of a config only if its key is known not to be a password.

Most entries are never read. So a small Produce or Fetch, of which a client sends thousands, is kept
as it arrived, and converted when it is first read. Handlers change the requests of other APIs.
A converted request is kept serialized, which takes a fifth of the memory and has a known size.
"""

from __future__ import annotations

import marshal
import time
from collections import defaultdict, deque
from functools import cache
from itertools import chain, starmap
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Final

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
    from kbroker.broker.requests.services import RequestContext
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
_REQUEST: Final = "request"  # the key of an entry until `describe`
_SIZE: Final = "size_bytes"

# The time of the newest request that a journal has dropped, by node and API.
Dropped = dict[tuple[int, str], float]

# A Produce with the size of each partition's records in their place. Tuples are cheaper to build.
_ProducedTopic = tuple[str, bytes, list[tuple[int, int | None]]]
_Produced = tuple[str | None, int, int, list[_ProducedTopic]]


class Journal:
    """A bounded log of recent client requests, kept per API.

    `find` returns the fields that the operation `requests` does, and "targets": the groups,
    topics, partitions and transactional ids that the request names.
    """

    def __init__(self) -> None:
        self.dropped: Dropped = {}
        self._by_api: dict[str, deque[Fields]] = defaultdict(deque)
        self._bytes_by_api: dict[str, int] = defaultdict(int)
        self._size_bytes = 0

    def add(self, entry: Fields) -> None:
        """Add an entry from `new_entry`, and drop old ones beyond the limits."""
        api, size_bytes = entry["api"], entry[_SIZE]
        entries = self._by_api[api]
        if len(entries) == ENTRIES_MAX:
            self._drop_oldest(api)
        while self._size_bytes and self._size_bytes + size_bytes > BYTES_MAX:
            self._drop_oldest(max(self._bytes_by_api, key=self._bytes_by_api.__getitem__))
        entries.append(entry)
        self._bytes_by_api[api] += size_bytes
        self._size_bytes += size_bytes

    def _drop_oldest(self, api: str) -> None:
        entry = self._by_api[api].popleft()
        self._bytes_by_api[api] -= entry[_SIZE]
        self._size_bytes -= entry[_SIZE]
        self.dropped[entry["node"], api] = entry["time"]

    def newest(self, api: str) -> Fields:
        return self._by_api[api][-1]

    def find(self, wanted: Filter, failed: bool | None, last: int | None = None) -> list[Fields]:
        """Return the logged requests that match `wanted`, or the `last` ones, oldest first.

        `failed` selects the failed requests if True, the others if False, and all if None.
        """
        found = [
            entry
            for entry in chain.from_iterable(self._by_api.values())
            if wanted.accepts(entry["api"], entry["node"], entry["client_id"])
            and failed in (None, _has_failed(entry))
            and wanted.among(starmap(Target, marshal.loads(describe(entry)["targets"])))
        ]
        found.sort(key=itemgetter("time"))
        return list(map(_unpacked, found[-(last or 0) :]))

    def hand_over(self) -> tuple[list[Fields], Dropped]:
        """Empty the journal, and return the arguments for `take_over` of another one."""
        content = list(map(describe, chain.from_iterable(self._by_api.values()))), self.dropped
        self.clear()
        return content

    def take_over(self, entries: list[Fields], dropped: Dropped) -> None:
        for entry in entries:
            self.add(entry)
        for key, time_s in dropped.items():
            self.dropped[key] = max(time_s, self.dropped.get(key, time_s))

    def clear(self) -> None:
        self.dropped = {}
        self._by_api.clear()
        self._bytes_by_api.clear()
        self._size_bytes = 0


def new_entry(api: str, request: Message, ctx: RequestContext, topic_name: TopicName) -> Fields:
    """Build the log entry of a request that has just arrived.

    A small Produce or Fetch gets its "body" and "targets" only when `describe` is called.
    """
    names: dict[bytes, str | None] = {}  # a topic may be gone when the entry is read
    kept: tuple[_Produced | FetchRequest, int] | None = None
    if type(request) is ProduceRequest:
        kept = _keep_produce(request, topic_name, names)
    elif type(request) is FetchRequest:
        kept = _keep_fetch(request, topic_name, names)
    connection = ctx.connection
    entry: Fields = {
        "time": time.time(),
        "node": ctx.services.node_id,
        "api": api,
        "version": ctx.api_version,
        "client_id": ctx.client_id,
        "principal": connection.principal,
        "listener": connection.listener,
        "outcome": "pending",
        "errors": [],
        "faults": [],
    }
    if kept is None:
        _convert(entry, request, topic_name)
        size_bytes = len(entry["body"]) + len(entry["targets"])
    else:
        entry[_REQUEST], size_bytes = (kept[0], names), kept[1]
    entry[_SIZE] = ENTRY_BYTES + len(ctx.client_id or "") + size_bytes
    return entry


def describe(entry: Fields) -> Fields:
    """Fill in "body" and "targets" of a logged request that is still raw. Return `entry`."""
    if _REQUEST in entry:
        kept, names = entry.pop(_REQUEST)
        _convert(entry, _produce_of(kept) if type(kept) is tuple else kept, names.get)
    return entry


def _convert(entry: Fields, request: Message, topic_name: TopicName) -> None:
    entry["principal"] = str(entry["principal"])
    entry["body"] = marshal.dumps(body_of(request, entry["version"]))
    targets = targets_of(request, topic_name)[:ITEMS_MAX]
    entry["targets"] = marshal.dumps([tuple(each) for each in targets])


def _unpacked(entry: Fields) -> Fields:
    found = entry | {name: marshal.loads(entry[name]) for name in ("body", "targets")}
    del found[_SIZE]
    return found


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


def _has_failed(entry: Fields) -> bool:
    return bool(entry["errors"]) or entry["outcome"] in ("disconnected", "no_response")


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
        if isinstance(fields.get("value"), str) and not _is_public(fields.get("name", "")):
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


def _is_public(config: str) -> bool:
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


def note_errors(response: Any, names: list[str]) -> None:
    """Add the name of each error code in a response to `names`, unless it is there already."""
    for code in error_codes(response):
        if (name := ErrorCode(code).name) not in names:
            names.append(name)
