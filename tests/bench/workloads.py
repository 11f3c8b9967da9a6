"""The small requests that `exchanges` measures, as bytes for its Java client."""

import struct
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from kbroker.compat.kit import request_for
from kbroker.compat.kit.frames import request_frame
from kbroker.compat.raw import CLIENT_ID
from kbroker.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from kbroker.wire.messages.metadata import MetadataResponse
from tests.bench.frames import batch, produce_frame
from tests.bench.probe import send_all
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.compat.brokers import BrokerProcess
    from kbroker.wire.message import Message

PARTITIONS = 10
CONNECTIONS = 50
RECORD_BYTES = 100
PRODUCE, FETCH, METADATA = 7, 4, 9  # versions
FLEXIBLE_FETCH, METADATA_WITH_IDS = 17, 12  # versions
LOG_RECORDS = 2000  # in each partition that advancing fetches read
WAIT_MS = 30_000
_PRODUCER_AT = 43  # in a batch


@dataclass(frozen=True, slots=True)
class Entry:
    """The request that one connection repeats, and how the client checks and changes it."""

    request: bytes
    answer_bytes_min: int = 0
    counter_at: int = -1
    error_at: int = -1
    counter_end: int = 0
    echo_at: int = -1

    def packed(self) -> bytes:
        """Encode the entry for the Java client."""
        checks = (self.error_at, self.counter_end, self.echo_at)
        numbers = (self.answer_bytes_min, self.counter_at, *checks)
        return struct.pack(">6i", len(self.request), *numbers) + self.request


@dataclass(frozen=True, slots=True)
class Workload:
    """A row: `entries(broker, topic, connections)`, for a topic with a record in each partition."""

    name: str
    entries: Callable[[BrokerProcess, str, int], Iterator[Entry]]


def _framed(request: Message, version: int) -> bytes:
    return request_frame(request, version, 1, CLIENT_ID)


def appends(
    _broker: BrokerProcess,
    topic: str,
    connections: int,
    count: int = 1,
    record_bytes: int = RECORD_BYTES,
) -> Iterator[Entry]:
    """Yield appends of `count` records per request."""
    records = batch(count, record_bytes)
    for number in range(connections):
        request = request_for.produce(
            topic, records, partition=number % PARTITIONS, acks=1, timeout_ms=WAIT_MS
        )
        # Correlation id, one topic with its name, one partition, its index.
        yield Entry(_framed(request, PRODUCE), error_at=4 + 4 + 2 + len(topic) + 4 + 4)


def fetches(_broker: BrokerProcess, topic: str, connections: int) -> Iterator[Entry]:
    """Yield fetches of the single record in each partition."""
    for number in range(connections):
        request = request_for.fetch(
            topic, 0, partition=number % PARTITIONS, max_wait_ms=0, min_bytes=1, max_bytes=1 << 20
        )
        yield Entry(_framed(request, FETCH), answer_bytes_min=RECORD_BYTES)


def advancing_fetches(broker: BrokerProcess, topic: str, connections: int) -> Iterator[Entry]:
    """Fill the partitions, and read them one record a request, starting over at the end."""
    records = batch(1, RECORD_BYTES)
    with connect_unguarded(broker.host, broker.port) as client:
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
                counter_at=request.rindex(struct.pack(">qi", offset, wanted.last_fetched_epoch)),
                counter_end=LOG_RECORDS,
                echo_at=client.exchange(request).index(records[_PRODUCER_AT:]) - _PRODUCER_AT,
            )


def metadata(_broker: BrokerProcess, topic: str, connections: int) -> Iterator[Entry]:
    """Yield Metadata requests for one topic."""
    request = request_for.metadata(topic, allow_auto_topic_creation=False)
    for _ in range(connections):
        yield Entry(_framed(request, METADATA))


WORKLOADS = (
    Workload("produce-50", appends),
    Workload("fetch-50", advancing_fetches),
    Workload("metadata-50", metadata),
)
# For comparing a broker with and without a feature.
FEATURE_WORKLOADS = (Workload("produce", appends), Workload("fetch", fetches))
BATCHES = Workload("batch", partial(appends, count=16, record_bytes=1000))  # as Java's producer
