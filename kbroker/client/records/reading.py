"""Looks up offsets and reads the records of a topic."""

from contextlib import contextmanager
from dataclasses import dataclass
from enum import IntEnum
from itertools import compress, repeat
from typing import TYPE_CHECKING, NamedTuple

import trio

from kbroker.client.cluster import by_leader
from kbroker.client.errors import BrokerError, ClientError, check, error_code, is_retriable
from kbroker.storage.errors import StorageError
from kbroker.storage.record import any_format
from kbroker.storage.record.batch import INT64_MAX, MAGIC, columns_in, payload
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)

from .schema_ids import HEADER_SUFFIX, is_any_framed, schema_header_name

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.storage.record.batch import BatchHeader, TimestampType
    from kbroker.storage.record.record import Record
    from kbroker.storage.record.scanner import Columns

BEGINNING = -2  # special ListOffsets timestamps
END = -1
MAX_TIMESTAMP = -3  # the record with the largest timestamp
EARLIEST_LOCAL = -4
LATEST_TIERED = -5
FETCH_BYTES_MAX = 2 * 1024 * 1024
LEADERS_WAIT_S = 0.1


class Isolation(IntEnum):
    """A reader's isolation level: all records, or only committed ones."""

    READ_UNCOMMITTED = 0
    READ_COMMITTED = 1


@dataclass(slots=True)
class ConsumedRecord:
    """A record with its topic, partition and offset."""

    topic: str
    partition: int
    offset: int
    timestamp_ms: int
    timestamp_type: TimestampType
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]

    def schema_header(self, part: str) -> bytes | None:
        """Return the header in which a serializer put the schema id of the "key" or "value"."""
        return dict(self.headers).get(schema_header_name(part))


class FoundOffset(NamedTuple):
    """A ListOffsets result. Both fields are -1 if no record is that recent."""

    offset: int
    timestamp_ms: int


async def list_offsets(
    cluster: Cluster,
    wanted: Mapping[TopicPartition, int],
    isolation: Isolation = Isolation.READ_UNCOMMITTED,
) -> dict[TopicPartition, FoundOffset]:
    """Find the first offset at or after each partition's timestamp in milliseconds.

    Special timestamps such as END are allowed. `cluster.topics` must have the topics.
    """

    async def ask() -> dict[TopicPartition, FoundOffset]:
        found: dict[TopicPartition, FoundOffset] = {}
        for leader, partitions in by_leader(cluster, wanted).items():
            await _ask_leader(cluster, leader, partitions, wanted, isolation, found)
        return found

    return await cluster.retry(ask) if wanted else {}


async def leaders_offsets(
    cluster: Cluster, wanted: Mapping[TopicPartition, int]
) -> dict[TopicPartition, FoundOffset]:
    """Find offsets like `list_offsets`, omitting partitions without a responding leader."""
    found: dict[TopicPartition, FoundOffset] = {}

    async def ask() -> None:
        left = [each for each in wanted if each not in found and cluster.has_leader(*each)]
        failures: list[ClientError] = []

        async def ask_one(leader: int, led: list[TopicPartition]) -> None:
            try:
                await _ask_leader(cluster, leader, led, wanted, Isolation.READ_UNCOMMITTED, found)
            except ClientError as error:
                failures.append(error)

        async with trio.open_nursery() as nursery:
            for leader, led in by_leader(cluster, left).items():
                nursery.start_soon(ask_one, leader, led)
        if failures:
            raise failures[0]

    try:
        await cluster.retry(ask)
    except ClientError as error:
        if not is_retriable(error):
            raise
    return found


async def _ask_leader(
    cluster: Cluster,
    leader: int,
    partitions: Iterable[TopicPartition],
    wanted: Mapping[TopicPartition, int],
    isolation: Isolation,
    found: dict[TopicPartition, FoundOffset],
) -> None:
    """Add one leader's offsets to `found`, then raise BrokerError if it refused a partition."""
    topics: dict[str, ListOffsetsTopic] = {}
    for topic, index in partitions:
        topics.setdefault(topic, ListOffsetsTopic(name=topic)).partitions.append(
            ListOffsetsPartition(partition_index=index, timestamp=wanted[topic, index])
        )
    request = ListOffsetsRequest(
        replica_id=-1, isolation_level=isolation, topics=list(topics.values())
    )
    response = await cluster.ask(leader, request, ListOffsetsResponse)
    results = {(t.name, p.partition_index): p for t in response.topics for p in t.partitions}
    found |= {w: FoundOffset(p.offset, p.timestamp) for w, p in results.items() if not p.error_code}
    for (topic, index), result in results.items():
        check(result.error_code, f"Cannot list the offsets of partition {topic}-{index}")


async def offsets_for(
    cluster: Cluster,
    wanted: Mapping[TopicPartition, int],
    isolation: Isolation = Isolation.READ_UNCOMMITTED,
) -> dict[TopicPartition, int]:
    """Find offsets like `list_offsets`, using the end for a time after the last record."""
    found = await list_offsets(cluster, wanted, isolation)
    late = {partition: END for partition, (offset, _) in found.items() if offset < 0}
    found |= await list_offsets(cluster, late, isolation)
    return {partition: offset for partition, (offset, _) in found.items()}


class FetchedBatch(NamedTuple):
    """A batch whose records from offset `position` on are new to the reader."""

    where: TopicPartition
    position: int
    header: BatchHeader
    content: memoryview

    def records(self) -> Iterator[Record]:
        """Yield the records from `position` on. Raises StorageError if the batch is corrupt."""
        for record in any_format.records(self.content, self.header, check_crc=True):
            if record.offset >= self.position:
                yield record

    def payload(self) -> bytes | None:
        """Return the decompressed records, in which each key, value and header stands unchanged.

        Returns None for formats 0 and 1. Raises ClientError if the batch is corrupt.
        """
        with told_of(self.where):
            return payload(self.content, self.header) if self.header.magic == MAGIC else None

    def may_have_schema(self, content: bytes) -> bool:
        """Return False only if no record in `content`, the result of `payload`, has a schema id.

        This is much faster than `split`. Raises ClientError if the batch is corrupt.
        """
        with told_of(self.where):
            _, _, keys, values, headers = columns_in(content, self.header)
        has_header = any(headers) and HEADER_SUFFIX.encode() in content
        return has_header or is_any_framed(values) or is_any_framed(keys)

    def split(self, content: bytes | None) -> list[ConsumedRecord]:
        """Return the records from `position` on, given the result of `payload` as `content`.

        Raises ClientError if the batch is corrupt.
        """
        offsets, timestamps, keys, values, headers = self.columns(content)
        topics, partitions = repeat(self.where[0]), repeat(self.where[1])
        kinds = repeat(self.header.timestamp_type)
        columns = (topics, partitions, offsets, timestamps, kinds, keys, values, headers)
        return list(map(ConsumedRecord, *columns, strict=False))

    def columns(self, content: bytes | None, end_offset: int = INT64_MAX) -> Columns:
        """Return the fields of the records that `split` gives, up to `end_offset`, as lists."""
        with told_of(self.where):
            if content is None:
                old = list(self.records())
                columns: Columns = (
                    [each.offset for each in old],
                    [each.timestamp for each in old],
                    [each.key for each in old],
                    [each.value for each in old],
                    [()] * len(old),
                )
            else:
                columns = columns_in(content, self.header)
        offsets = columns[0]
        if offsets and not self.position <= min(offsets) <= max(offsets) < end_offset:
            is_wanted = [self.position <= each < end_offset for each in offsets]
            for column in columns:
                column[:] = compress(column, is_wanted)  # type: ignore[arg-type]
        return columns


@dataclass(frozen=True, slots=True)
class _Fetched:
    """One partition's fetched batches. The first may begin before the fetch position."""

    where: TopicPartition
    batches: memoryview
    aborted: list[tuple[int, int]]  # (producer id, first offset)


class Reader:
    """Fetches from `positions`, which move on as records are handed out."""

    def __init__(
        self,
        cluster: Cluster,
        positions: Mapping[TopicPartition, int],
        isolation: Isolation = Isolation.READ_COMMITTED,
        reset_to: int | None = None,
        *,
        markers: bool = False,
    ) -> None:
        """Create a reader that starts at `positions`.

        `reset_to` is the ListOffsets timestamp at which to resume if a position is out of range,
        like auto.offset.reset. If it is None, reading raises BrokerError instead. With `markers`,
        the batches that end transactions are returned too.
        """
        self.positions = dict(positions)
        self._cluster = cluster
        self._isolation = isolation
        self._reset_to = reset_to
        self._markers = markers
        self._out_of_range: dict[TopicPartition, int] = {}
        self._is_outdated = False  # the leader metadata is stale

    async def read(self, max_wait_s: float) -> Iterator[list[ConsumedRecord]]:
        """Fetch records, waiting about `max_wait_s`, and return them one batch at a time.

        Batches not taken from the iterator are fetched again. Raises ClientError if the fetch
        fails.
        """
        batches = await self.read_batches(max_wait_s)
        return filter(None, (batch.split(batch.payload()) for batch in batches))

    async def read_batches(self, max_wait_s: float) -> Iterator[FetchedBatch]:
        """Fetch like `read`, but return the batches as stored, possibly with offset gaps."""
        if not self.positions:
            await trio.sleep(max_wait_s)
            return iter(())
        fetched = await self._cluster.retry(lambda: self._read(max_wait_s))
        if self._out_of_range:
            self.positions |= await offsets_for(self._cluster, self._out_of_range, self._isolation)
            self._out_of_range.clear()
            fetched = fetched or await self._cluster.retry(lambda: self._read(max_wait_s))
        for part in fetched:
            # Move it to the end of the queue, because the first partitions can fill a whole fetch.
            self.positions[part.where] = self.positions.pop(part.where)
        return self._unpack_all(fetched)

    async def _read(self, max_wait_s: float) -> list[_Fetched]:
        """Fetch the partitions that have leaders.

        Raises BrokerError if that yields nothing and some partition has no leader.
        """
        if self._is_outdated:
            await self._cluster.refresh({topic for topic, _ in self.positions})
            self._is_outdated = False
        led = [each for each in self.positions if self._cluster.has_leader(*each)]
        found = await self._ask_leaders(by_leader(self._cluster, led), max_wait_s) if led else []
        if len(led) < len(self.positions):
            self._is_outdated = True
            if not found:
                by_leader(self._cluster, self.positions)  # raises, naming the leaderless partition
        return found

    async def _ask_leaders(
        self, leaders: dict[int, list[TopicPartition]], max_wait_s: float
    ) -> list[_Fetched]:
        """Fetch from all leaders, first without waiting, so that an idle one delays no other."""
        if len(leaders) == 1:
            return await self._fetch(*leaders.popitem(), max_wait_s)
        fetched = await self._fetch_all(leaders, 0)
        if not fetched:
            fetched = await self._fetch_all(leaders, min(max_wait_s, LEADERS_WAIT_S))
        return fetched

    async def _fetch_all(
        self, leaders: Mapping[int, list[TopicPartition]], max_wait_s: float
    ) -> list[_Fetched]:
        found: list[_Fetched] = []
        failures: list[ClientError] = []
        async with trio.open_nursery() as nursery:

            async def fetch(leader: int, partitions: list[TopicPartition]) -> None:
                try:
                    found.extend(await self._fetch(leader, partitions, max_wait_s))
                except ClientError as error:
                    failures.append(error)

            for leader, partitions in leaders.items():
                nursery.start_soon(fetch, leader, partitions)
        if failures and not found:
            raise failures[0]
        self._is_outdated = self._is_outdated or bool(failures)
        return found

    async def _fetch(
        self, leader: int, partitions: list[TopicPartition], max_wait_s: float
    ) -> list[_Fetched]:
        topics: dict[str, FetchTopic] = {}
        for topic, index in partitions:
            topics.setdefault(topic, FetchTopic(topic=topic)).partitions.append(
                FetchPartition(
                    partition=index,
                    # Without it, a former leader would respond from its stale log (KIP-320).
                    current_leader_epoch=self._cluster.leader_epoch(topic, index),
                    fetch_offset=self.positions[topic, index],
                    partition_max_bytes=FETCH_BYTES_MAX,
                )
            )
        response = await self._cluster.ask(
            leader,
            FetchRequest(
                max_wait_ms=int(max_wait_s * 1000),
                min_bytes=1,
                max_bytes=FETCH_BYTES_MAX,
                isolation_level=self._isolation,
                topics=list(topics.values()),
            ),
            FetchResponse,
        )
        check(response.error_code, "Fetch")
        found: list[_Fetched] = []
        failure: BrokerError | None = None
        for answered in response.responses:
            for result in answered.partitions:
                where = (answered.topic, result.partition_index)
                if (
                    result.error_code == ErrorCode.OFFSET_OUT_OF_RANGE
                    and self._reset_to is not None
                ):
                    self._out_of_range[where] = self._reset_to
                elif result.error_code != ErrorCode.NONE:
                    failure = BrokerError(
                        f"Partition {where[0]}-{where[1]} at offset {self.positions[where]}",
                        error_code(result.error_code),
                    )
                elif result.records:
                    assert isinstance(result.records, memoryview)
                    aborted = [
                        (a.producer_id, a.first_offset) for a in result.aborted_transactions or ()
                    ]
                    found.append(_Fetched(where, result.records, aborted))
        if failure is not None and not found:
            raise failure
        self._is_outdated = self._is_outdated or failure is not None
        return found

    def _unpack_all(self, fetched: list[_Fetched]) -> Iterator[FetchedBatch]:
        for part in fetched:
            with told_of(part.where):
                yield from self._unpack(part)

    def _unpack(self, part: _Fetched) -> Iterator[FetchedBatch]:
        """Yield the batches from the position on, skipping markers and aborted transactions."""
        where = part.where
        aborting: set[int] = set()
        pending = sorted(part.aborted, key=lambda transaction: transaction[1])
        for header, batch in any_format.batches(part.batches, check_crc=True, partial_tail=True):
            position = self.positions[where]
            if header.last_offset < position:
                continue
            while pending and pending[0][1] <= header.last_offset:
                aborting.add(pending.pop(0)[0])
            self.positions[where] = header.last_offset + 1
            if header.is_control:
                aborting.discard(header.producer_id)
                if self._markers:
                    yield FetchedBatch(where, position, header, batch)
            elif not (header.is_transactional and header.producer_id in aborting):
                yield FetchedBatch(where, position, header, batch)


@contextmanager
def told_of(where: TopicPartition) -> Iterator[None]:
    """Convert a StorageError from corrupt records to a ClientError that names the partition."""
    try:
        yield
    except StorageError as error:
        raise ClientError(f"Partition {where[0]}-{where[1]}: {error}.") from error
