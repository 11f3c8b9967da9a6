"""Spreads the backlog of a topic over another topic that has more partitions.

Each transaction holds records and the source positions that follow them. A resumed run continues at
these positions, so no record is lost or written twice.
"""

import heapq
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import committed_offsets
from kbroker.client.errors import BrokerError, ClientError
from kbroker.client.records.producer import BATCH_BYTES, CopiedBatch
from kbroker.client.records.reading import BEGINNING, END, Isolation, Reader, offsets_for, told_of
from kbroker.client.transactional_producer import TransactionalProducer
from kbroker.storage.record.batch import MAGIC, TimestampType, payload, time_base
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.record import RECORD_BYTES_MAX
from kbroker.storage.record.scanning import MALFORMED, invalid_record, scanner
from kbroker.wire.errors import ErrorCode

from .plan import (
    agreed_options,
    check_moved_group,
    check_without_members,
    positions_group,
    stored_options,
)
from .target import adjust_target, check_new_reader, missing_start_offsets

if TYPE_CHECKING:
    import random
    from collections.abc import Callable, Mapping, Sequence

    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.client.records.reading import FetchedBatch

    from .plan import SpreadPlan

TRANSACTION_S: Final = 1.0
READ_WAIT_S: Final = 0.5
BUFFER_BYTES: Final = 4 * 1024 * 1024
ABORT_PATIENCE_S: Final = 5.0
UNEVENNESS: Final = 10  # a partition may have a tenth more than another
KEYS_REMEMBERED: Final = 100_000
STALLED_S: Final = 60.0

_FENCED = (ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH)


class Progress(NamedTuple):
    """Progress as `done` of `total` offsets. `records` excludes markers, which have offsets."""

    done: int
    total: int
    records: int
    size_bytes: int  # as stored in the source


async def spread(
    cluster: Cluster,
    plan: SpreadPlan,
    rng: random.Random,
    *,
    report: Callable[[Progress], None],
    warn: Callable[[str], None],
) -> Progress:
    """Spread the records that the source has now and that were not spread before.

    Raises ClientError with nothing half done, so another call continues the work.
    """
    await check_moved_group(cluster, plan)
    positions_id = await positions_group(cluster, plan)
    options = await agreed_options(cluster, plan, positions_id)
    metadata, group_id = options.metadata, options.group_id
    counts = await _counts(cluster, plan.target)
    if any(counts) and not await committed_offsets(cluster, positions_id):
        raise ClientError(
            f"Topic {plan.target!r} has records that were not spread from this source. Choose a "
            "topic that is empty or does not exist."
        )
    stored = await stored_options(cluster, positions_id)
    if plan.group_id is not None and stored is not None and stored.group_id is None:
        await check_new_reader(cluster, plan, plan.group_id)
    batch_bytes_max = await adjust_target(cluster, plan.target, warn)
    producer = TransactionalProducer(
        cluster,
        plan.target,
        positions_id,
        rng,
        codec=Codec.NONE,
        batch_bytes=min(BATCH_BYTES, batch_bytes_max),
    )
    await producer.start()  # ends an earlier run's open transaction before any read
    if group_id is not None and (
        first := await missing_start_offsets(cluster, plan.target, group_id)
    ):
        # A group with members accepts the offsets of a non-member only in a transaction.
        await producer.send_offsets(group_id, first)
        await producer.commit()
    starts = await _starts(cluster, plan, positions_id, metadata)
    ends = await offsets_for(cluster, dict.fromkeys(starts, END), Isolation.READ_COMMITTED)
    shares = _Shares(counts)
    work = _Spreading(
        cluster, plan, positions_id, metadata, producer, shares, starts, ends, batch_bytes_max
    )
    try:
        return await work.run(report)
    except BaseException as error:
        with trio.move_on_after(ABORT_PATIENCE_S, shield=True), suppress(ClientError):
            await producer.abort()  # otherwise readers wait until it times out
        if isinstance(error, BrokerError):
            raise _explained(error, plan) from error
        raise


async def _starts(
    cluster: Cluster, plan: SpreadPlan, positions_id: str, metadata: str
) -> dict[TopicPartition, int]:
    """Return the offset at which each partition of the source continues."""
    source = cluster.topics[plan.source]
    partitions = [(plan.source, each.index) for each in source.partitions]
    first = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
    spread_before = await committed_offsets(cluster, positions_id, is_stable=True)
    starts = dict(first)
    known = [spread_before]
    if plan.group_id is not None:
        known.append(await committed_offsets(cluster, plan.group_id, is_stable=True))
    for offsets in known:
        for where in partitions:
            starts[where] = max(starts[where], offsets.get(where, 0))
    if not spread_before:
        # This commit claims the target before any record is written to it.
        await cluster.retry(
            lambda: commit_offsets(cluster, positions_id, starts, metadata=metadata)
        )
    return starts


async def _counts(cluster: Cluster, topic: str) -> list[int]:
    """Return the number of offsets in each partition of a topic."""
    partitions = [(topic, each.index) for each in cluster.topics[topic].partitions]
    first = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
    ends = await offsets_for(cluster, dict.fromkeys(partitions, END))
    return [ends[where] - first[where] for where in partitions]


class _Shares:
    """Chooses partitions so that all get about the same number of records."""

    def __init__(self, counts: Sequence[int]) -> None:
        self._heap = [(count, index) for index, count in enumerate(counts)]
        heapq.heapify(self._heap)
        self._sum = sum(counts)
        self._most = max(counts)

    def take(self, records: int) -> int:
        """Assign this many records to the emptiest partition and return its index."""
        count, index = self._heap[0]
        heapq.heapreplace(self._heap, (count + records, index))
        self._sum += records
        self._most = max(self._most, count + records)
        return index

    def can_be_levelled(self, records: int, left: int) -> bool:
        """Return True if `left` more records can even out the partitions after these `records`."""
        most = max(self._most, self._heap[0][0] + records)
        return most * len(self._heap) - self._sum - records <= left


class _Spreading:
    """One run, from `starts` to `ends`."""

    def __init__(
        self,
        cluster: Cluster,
        plan: SpreadPlan,
        positions_id: str,
        metadata: str,
        producer: TransactionalProducer,
        shares: _Shares,
        starts: Mapping[TopicPartition, int],
        ends: Mapping[TopicPartition, int],
        batch_bytes_max: int,
    ) -> None:
        self._cluster = cluster
        self._plan = plan
        self._positions_id = positions_id
        self._metadata = metadata
        self._producer = producer
        self._shares = shares
        self._starts = starts
        self._ends = ends
        self._batch_bytes_max = batch_bytes_max
        self._total = sum(max(end - starts[where], 0) for where, end in ends.items())
        # The most consecutive records that may go to one partition.
        self._run = max(self._total // producer.partition_count // UNEVENNESS, 1)
        self._run_partition = self._run_left = 0
        self._done = 0
        self._records = 0
        self._size_bytes = 0
        self._partition_for_key = lru_cache(KEYS_REMEMBERED)(scanner.partition_for_key)
        left = {where: at for where, at in starts.items() if at < ends[where]}
        self._reader = Reader(cluster, left, Isolation.READ_COMMITTED)

    async def run(self, report: Callable[[Progress], None]) -> Progress:
        # A group gets offsets in partitions without a backlog too: else its consumers would go by
        # auto.offset.reset there. Committing every position also keeps them from expiring.
        moved = dict(self._starts)
        moved_at = trio.current_time()
        commit_at = moved_at + TRANSACTION_S
        while self._reader.positions:
            found = await self._step()
            now = trio.current_time()
            if found:
                moved |= found
                moved_at = now
            elif now >= moved_at + STALLED_S:
                raise ClientError(
                    f"Topic {self._plan.source!r} has ended before the offsets that it had."
                )
            report(self._progress())
            if now >= commit_at:
                await self._commit(moved)
                moved.clear()
                commit_at = trio.current_time() + TRANSACTION_S
        await self._commit(moved)
        return self._progress()

    async def _step(self) -> dict[TopicPartition, int]:
        """Copy the records of one fetch, and return the positions that advanced."""
        reader, producer = self._reader, self._producer
        before = dict(reader.positions)
        for batch in await reader.read_batches(READ_WAIT_S):
            self._take(batch)
            if producer.buffered_bytes >= BUFFER_BYTES:
                await producer.flush()
        await producer.flush()
        moved = {where: at for where, at in reader.positions.items() if at != before[where]}
        for where, at in moved.items():
            self._done += at - before[where]
            if at >= self._ends[where]:
                del reader.positions[where]
        return moved

    def _progress(self) -> Progress:
        # A batch may extend past the end offset that the source had at the start.
        total = max(self._total, self._done)
        return Progress(self._done, total, self._records, self._size_bytes)

    async def _commit(self, positions: Mapping[TopicPartition, int]) -> None:
        if not positions:
            return
        await self._producer.send_offsets(self._positions_id, positions, self._metadata)
        moved_group_id = self._plan.moved_group_id
        if moved_group_id is not None:
            await check_without_members(self._cluster, moved_group_id)
            await self._producer.send_offsets(moved_group_id, positions)
        await self._producer.commit()

    def _take(self, batch: FetchedBatch) -> None:
        """Distribute a batch's records over the target, keeping the batch whole if possible."""
        header = batch.header
        self._size_bytes += header.size_bytes
        if not self._plan.by_key and self._is_copied(batch):
            at = self._shares.take(header.record_count)
            self._producer.send_batch(CopiedBatch(batch.content), at)
            self._records += header.record_count
            return
        self._producer.codec = header.codec
        if header.magic == MAGIC:
            self._take_apart(batch)
            return
        with told_of(batch.where):
            for record in batch.records():
                at = self._partition_of(record.key)
                self._producer.send(record.timestamp, record.key, record.value, record.headers, at)
                self._records += 1

    def _take_apart(self, batch: FetchedBatch) -> None:
        """Copy records one by one, and look only at their keys."""
        header = batch.header
        first_delta = batch.position - header.base_offset
        base_timestamp, append_time = time_base(header)
        with told_of(batch.where):
            data = payload(batch.content, header, RECORD_BYTES_MAX)
            try:
                found = scanner.keyed(data, header.record_count)
            except MALFORMED as error:
                raise invalid_record(error) from error
            for offset_delta, timestamp_delta, key, key_at, end in found:
                if offset_delta < first_delta:
                    continue
                timestamp = base_timestamp + timestamp_delta if append_time is None else append_time
                self._producer.send_copied(timestamp, data[key_at:end], self._partition_of(key))
                self._records += 1

    def _partition_of(self, key: bytes | None) -> int:
        if self._plan.by_key and key is not None:
            return self._partition_for_key(key, self._producer.partition_count)
        return self._next_in_turn()

    def _next_in_turn(self) -> int:
        if not self._run_left:
            self._run_left = self._run
            self._run_partition = self._shares.take(self._run)
        self._run_left -= 1
        return self._run_partition

    def _is_copied(self, batch: FetchedBatch) -> bool:
        header = batch.header
        count = header.record_count
        left = self._total - self._records - count
        return (
            header.magic == MAGIC
            and (count <= self._run or self._shares.can_be_levelled(count, left))
            and header.size_bytes <= self._batch_bytes_max
            and header.base_offset >= batch.position
            # A compacted batch has offset gaps, which no broker accepts from a producer.
            and header.record_count == header.last_offset_delta + 1
            and header.timestamp_type is TimestampType.CREATE_TIME
            and header.delete_horizon_ms is None
        )


def _explained(error: BrokerError, plan: SpreadPlan) -> ClientError:
    if error.code is ErrorCode.MESSAGE_TOO_LARGE:
        return ClientError(
            f"A record of {plan.source!r} is larger than max.message.bytes of {plan.target!r} "
            "allows. Raise it, and run the command again: it goes on where it was."
        )
    if error.code is ErrorCode.OFFSET_OUT_OF_RANGE:
        return ClientError(
            f"Records of {plan.source!r} were deleted before they could be spread. Run the command "
            "again to go on with those that are left."
        )
    if error.code in _FENCED:
        return ClientError(
            f"Somebody else has begun to spread {plan.source!r} over {plan.target!r}, and goes on "
            "with it."
        )
    return error
