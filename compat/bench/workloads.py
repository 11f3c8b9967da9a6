"""The small requests that `exchanges` measures, as bytes for its Java client."""

from __future__ import annotations

import struct
from dataclasses import dataclass
from typing import TYPE_CHECKING

from compat.bench.frames import batch, produce_frame
from compat.bench.probe import send_all
from compat.raw import CLIENT_ID, RawClient
from kbroker.wire import codec, frame
from kbroker.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from kbroker.wire.messages.metadata import MetadataResponse
from tests.kit import request_for

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from compat.brokers import BrokerProcess
    from kbroker.wire.message import Message

PARTITIONS = 10
RECORD_BYTES = 100
PRODUCE, FETCH, METADATA, COMMIT, FIND_COORDINATOR = 7, 4, 9, 7, 2  # versions
FLEXIBLE_FETCH, METADATA_WITH_IDS = 17, 12  # versions
LOG_RECORDS = 2000  # in each partition that advancing fetches read
WAIT_MS = 30_000
_BASE_SEQUENCE_AT = 53  # in a batch
_PRODUCER_AT = 43


@dataclass(frozen=True, slots=True)
class Entry:
    """The request that one connection repeats, and how the client checks and changes it."""

    request: bytes
    answer_bytes_min: int = 0
    counter_bytes: int = 0
    counter_at: int = 0
    batch_at: int = -1
    error_at: int = -1
    counter_end: int = 0
    echo_at: int = -1

    def packed(self) -> bytes:
        """Encode the entry for the Java client."""
        checks = (self.batch_at, self.error_at, self.counter_end, self.echo_at)
        numbers = (self.answer_bytes_min, self.counter_bytes, self.counter_at, *checks)
        return struct.pack(">8i", len(self.request), *numbers) + self.request


@dataclass(frozen=True, slots=True)
class Workload:
    """A row: `entries(broker, topic, connections)`, for a topic with a record in each partition."""

    name: str
    entries: Callable[[BrokerProcess, str, int], Iterator[Entry]]
    connections: int
    partitions: int = PARTITIONS
    is_woken: bool = False
    needs_coordinator: bool = False
    group: str = "requests"  # what --rows selects


def _framed(request: Message, version: int) -> bytes:
    assert request.API_KEY is not None
    header = frame.request_header(request.API_KEY, version, 1, CLIENT_ID)
    return header + codec.encode(request, version)


def _append(topic: str, partition: int, records: bytes, acks: int) -> Entry:
    request = _framed(
        request_for.produce(topic, records, partition=partition, acks=acks, timeout_ms=WAIT_MS),
        PRODUCE,
    )
    # Correlation id, one topic with its name, one partition, its index.
    return Entry(request, error_at=4 + 4 + 2 + len(topic) + 4 + 4)


def appends(acks: int) -> Callable[[BrokerProcess, str, int], Iterator[Entry]]:
    """Return a workload that produces one record per request."""

    def entries(_broker: BrokerProcess, topic: str, connections: int) -> Iterator[Entry]:
        records = batch(1, RECORD_BYTES)
        for number in range(connections):
            yield _append(topic, number % PARTITIONS, records, acks)

    return entries


def idempotent_appends(_broker: BrokerProcess, topic: str, connections: int) -> Iterator[Entry]:
    """Yield appends in which each connection is an idempotent producer with its own sequence."""
    records = batch(1, RECORD_BYTES)
    for number in range(connections):
        producer = struct.pack(">qhi", 1_000_000 + number, 0, -1)
        numbered = records[:_PRODUCER_AT] + producer + records[_PRODUCER_AT + len(producer) :]
        plain = _append(topic, number % PARTITIONS, numbered, -1)
        batch_at = len(plain.request) - len(records)
        yield Entry(
            plain.request,
            counter_bytes=4,
            counter_at=batch_at + _BASE_SEQUENCE_AT,
            batch_at=batch_at,
            error_at=plain.error_at,
        )


def _fetch(topic: str, partition: int, offset: int, wait_ms: int) -> bytes:
    request = request_for.fetch(
        topic, offset, partition=partition, max_wait_ms=wait_ms, min_bytes=1, max_bytes=1 << 20
    )
    return _framed(request, FETCH)


def fetches(_broker: BrokerProcess, topic: str, connections: int) -> Iterator[Entry]:
    """Yield fetches of the single record in each partition."""
    for number in range(connections):
        yield Entry(_fetch(topic, number % PARTITIONS, 0, 0), answer_bytes_min=RECORD_BYTES)


def advancing_fetches(broker: BrokerProcess, topic: str, connections: int) -> Iterator[Entry]:
    """Fill the partitions, and read them one record a request, starting over at the end."""
    records = batch(1, RECORD_BYTES)
    with RawClient(broker.host, broker.port) as client:
        for partition in range(PARTITIONS):
            send_all(client, topic, [produce_frame(topic, partition, records)] * LOG_RECORDS)
        describe = request_for.metadata(topic)
        (described,) = client.ask(describe, METADATA_WITH_IDS, MetadataResponse).topics
        for number in range(connections):
            offset = 1 + number * LOG_RECORDS // connections
            wanted = FetchPartition(
                partition=number % PARTITIONS, fetch_offset=offset, partition_max_bytes=len(records)
            )
            topics = [FetchTopic(topic_id=described.topic_id, partitions=[wanted])]
            fetch = FetchRequest(max_wait_ms=0, min_bytes=1, max_bytes=1 << 20, topics=topics)
            request = _framed(fetch, FLEXIBLE_FETCH)
            yield Entry(
                request,
                RECORD_BYTES,
                counter_bytes=8,
                counter_at=request.rindex(struct.pack(">qi", offset, wanted.last_fetched_epoch)),
                counter_end=LOG_RECORDS,
                echo_at=client.exchange(request).index(records[_PRODUCER_AT:]) - _PRODUCER_AT,
            )


def woken_fetches(_broker: BrokerProcess, topic: str, connections: int) -> Iterator[Entry]:
    """Yield pairs of a fetch and the append that wakes it, each pair on its own partition."""
    records = batch(1, RECORD_BYTES)
    for partition in range(connections // 2):
        request = _fetch(topic, partition, 0, WAIT_MS)
        # The offset is the last but one field of the only partition.
        counter_at = len(request) - 12
        yield Entry(request, RECORD_BYTES, counter_bytes=8, counter_at=counter_at)
        yield _append(topic, partition, records, 1)


def commits(_broker: BrokerProcess, topic: str, connections: int) -> Iterator[Entry]:
    """Yield offset commits, each connection for its own group and without joining it."""
    for number in range(connections):
        request = request_for.commit(f"bench-{number:04}", topic, {0: number})
        # Correlation id, throttle time, one topic with its name, one partition, its index.
        error_at = 4 + 4 + 4 + 2 + len(topic) + 4 + 4
        yield Entry(_framed(request, COMMIT), error_at=error_at)


def metadata(_broker: BrokerProcess, topic: str, connections: int) -> Iterator[Entry]:
    """Yield Metadata requests for one topic."""
    request = request_for.metadata(topic, allow_auto_topic_creation=False)
    for _ in range(connections):
        yield Entry(_framed(request, METADATA))


WORKLOADS = (
    Workload("produce-1-1", appends(1), 1),
    Workload("produce-1-50", appends(1), 50, group="produce-50"),
    Workload("produce-1-500", appends(1), 500),
    Workload("produce-all-50", appends(-1), 50),
    Workload("fetch-1", fetches, 1),
    Workload("fetch-50", fetches, 50, group="fetch-50"),
    Workload("advancing-50", advancing_fetches, 50, group="fetch-50"),
    Workload("fetch-500", fetches, 500),
    Workload("woken-50", woken_fetches, 50, 25, is_woken=True),
    Workload("idempotent-50", idempotent_appends, 50),
    Workload("commit-50", commits, 50, needs_coordinator=True),
    Workload("metadata-50", metadata, 50, group="metadata-50"),
)
# For comparing a broker with and without a feature.
FEATURE_WORKLOADS = (Workload("produce", appends(1), 50), Workload("fetch", fetches, 50))
