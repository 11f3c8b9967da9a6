"""The most recent requests of clients, decoded, with the error codes of their responses.

No secret gets in. Byte strings (records, SASL exchanges, SCRAM credentials, token HMACs) are kept
only as their size, and the value of a config only if its key is known not to be a password.

Most entries are never read. So a small Produce or Fetch, of which a client sends thousands, is kept
as it arrived, and converted when it is first read. Handlers change the requests of other APIs.
"""

from __future__ import annotations

import time
from collections import defaultdict, deque
from functools import cache, partial
from itertools import chain, starmap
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
ITEMS_MAX: Final = 100  # of all lists of one request together
# A request with more items is converted at once. The first read of a full journal blocks the broker
# while it converts the rest, and a node that is to be killed has only seconds to hand it over.
UNCONVERTED_ITEMS_MAX: Final = 16
TEXT_MAX: Final = 256
HIDDEN: Final = "[hidden]"
_REQUEST: Final = "request"  # the key of an entry until `describe`

# A Produce with the size of each partition's records in their place. Tuples are cheaper to build.
_ProducedTopic = tuple[str, bytes, list[tuple[int, int | None]]]
_Produced = tuple[str | None, int, int, list[_ProducedTopic]]


class Journal:
    """A bounded log of recent client requests, kept per API.

    An entry has the fields that the operation `requests` returns, and "targets": the groups,
    topics, partitions and transactional ids that the request names.
    """

    def __init__(self) -> None:
        self._by_api: dict[str, deque[Fields]] = defaultdict(partial(deque, maxlen=ENTRIES_MAX))

    def add(self, entry: Fields) -> None:
        self._by_api[entry["api"]].append(entry)

    def newest(self, api: str) -> Fields:
        return self._by_api[api][-1]

    def find(self, wanted: Filter, failed: bool | None) -> list[Fields]:
        """Return the logged requests that match `wanted`, in no particular order.

        `failed` selects the failed requests if True, the others if False, and all if None.
        """
        return [
            entry
            for entry in chain.from_iterable(self._by_api.values())
            if wanted.accepts(entry["api"], entry["node"], entry["client_id"])
            and failed in (None, _has_failed(entry))
            and wanted.among(starmap(Target, describe(entry)["targets"]))
        ]

    def clear(self) -> None:
        self._by_api.clear()


def new_entry(api: str, request: Message, ctx: RequestContext, topic_name: TopicName) -> Fields:
    """Build the log entry of a request that has just arrived.

    A small Produce or Fetch gets its "body" and "targets" only when `describe` is called.
    """
    names: dict[bytes, str | None] = {}  # a topic may be gone when the entry is read
    kept: _Produced | FetchRequest | None = None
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
    else:
        entry[_REQUEST] = (kept, names)
    return entry


def describe(entry: Fields) -> Fields:
    """Fill in "body" and "targets" of a logged request that is still raw. Return `entry`."""
    if _REQUEST in entry:
        kept, names = entry.pop(_REQUEST)
        _convert(entry, _produce_of(kept) if type(kept) is tuple else kept, names.get)
    return entry


def _convert(entry: Fields, request: Message, topic_name: TopicName) -> None:
    entry["principal"] = str(entry["principal"])
    entry["body"] = body_of(request, entry["version"])
    entry["targets"] = [tuple(each) for each in targets_of(request, topic_name)[:ITEMS_MAX]]


def _keep_produce(
    request: ProduceRequest, topic_name: TopicName, names: dict[bytes, str | None]
) -> _Produced | None:
    """Return the request's fields without its records, or None if it is large."""
    topics, items = [], 0
    for topic in request.topic_data:
        items += 1 + len(topic.partition_data)
        if items > UNCONVERTED_ITEMS_MAX:
            return None
        if not topic.name:
            names[topic.topic_id] = topic_name(topic.topic_id)
        sizes = [
            (each.index, None if each.records is None else len(each.records))
            for each in topic.partition_data
        ]
        topics.append((topic.name, topic.topic_id, sizes))
    return request.transactional_id, request.acks, request.timeout_ms, topics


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
) -> FetchRequest | None:
    """Return the request if it is small enough to log unconverted, or else None."""
    if request.forgotten_topics_data or request.cluster_id or len(request.rack_id) > TEXT_MAX:
        return None
    items = 0
    for topic in request.topics:
        items += 1 + len(topic.partitions)
        if items > UNCONVERTED_ITEMS_MAX:
            return None
        if not topic.topic:
            names[topic.topic_id] = topic_name(topic.topic_id)
    return request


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
