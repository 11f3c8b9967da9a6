"""Reads a topic for the report of a failed test, and finds the records that a fetch returned."""

from bisect import bisect_left
from collections import deque
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.client.records.reading import BEGINNING, END, Isolation, Reader, offsets_for
from kbroker.common.text import count_text
from kbroker.storage.record.batch import ControlType, control_type

from .lag import COUNTED_MAX
from .operations.records import why_undecided

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster, Topic, TopicPartition
    from kbroker.client.records.reading import ConsumedRecord, FetchedBatch

    from .activity import Fetch

LAST_MAX: Final = 5  # records that are kept of a partition
MARKERS_WAITS: Final = 10
MARKERS_POLL_S: Final = 0.05


class _Batch(NamedTuple):
    offsets: range
    size_bytes: int
    is_intact: bool  # compaction has removed nothing from it, or just before it


@dataclass(slots=True)
class Contents:
    """The offsets of a partition's records, without markers and what compaction has removed."""

    start_offset: int
    end_offset: int
    stored: list[int] = field(default_factory=list)
    aborted: set[int] = field(default_factory=set)
    last: deque[ConsumedRecord] = field(default_factory=lambda: deque(maxlen=LAST_MAX))
    _batches: list[_Batch] = field(default_factory=list)
    _open: dict[int, list[int]] = field(default_factory=dict)  # by producer id

    @property
    def stable_offset(self) -> int:
        return min((each[0] for each in self._open.values()), default=self.end_offset)

    def add(self, batch: FetchedBatch) -> None:
        header, records = batch.header, batch.split(batch.payload())
        offsets = range(batch.position, header.last_offset + 1)
        self._batches.append(_Batch(offsets, header.size_bytes, len(records) == len(offsets)))
        if header.is_control:
            ended = self._open.pop(header.producer_id, [])
            if records and control_type(records[0].key) is ControlType.ABORT:
                self.aborted.update(ended)
        elif records:
            self.stored += (each.offset for each in records)
            self.last.extend(records)
            if header.is_transactional:
                self._open.setdefault(header.producer_id, []).extend(e.offset for e in records)

    def between(self, offsets: range) -> list[int]:
        stored = self.stored
        return stored[bisect_left(stored, offsets.start) : bisect_left(stored, offsets.stop)]

    def returned(self, fetch: Fetch) -> tuple[range, range]:
        """Return the offsets that a fetch has certainly returned, and those that it may have.

        The journal has only the size of a response, which tells its end while the log is unchanged.
        """
        possible = range(fetch.offset or 0, fetch.end_offset)
        if fetch.size_bytes is None:
            return possible, possible
        if fetch.offset is None or fetch.offset < self.start_offset:
            return range(0), possible
        reached, left_bytes = fetch.offset, fetch.size_bytes
        first = bisect_left(self._batches, reached + 1, key=lambda each: each.offsets.stop)
        for index in range(first, len(self._batches)):
            batch = self._batches[index]
            if not left_bytes or batch.offsets.start >= fetch.end_offset:
                break
            if not batch.is_intact:
                return range(fetch.offset, reached), possible
            if (left_bytes := left_bytes - batch.size_bytes) < 0:  # only its beginning was sent
                break
            reached = batch.offsets.stop
        return range(fetch.offset, reached), range(fetch.offset, reached)


async def read_topic(
    cluster: Cluster, topic: Topic, away: set[int]
) -> dict[TopicPartition, Contents] | str:
    """Read all partitions. Return a text instead if the topic is too large or lacks a leader."""
    if leaderless := sum(each.leader in away for each in topic.partitions):
        return f"{count_text(leaderless, 'partition')} without a running leader"
    partitions = [(topic.name, each.index) for each in topic.partitions]
    await wait_for_markers(cluster, partitions)
    starts = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
    ends = await offsets_for(cluster, dict.fromkeys(partitions, END))
    if (offsets := sum(ends.values()) - sum(starts.values())) > COUNTED_MAX:
        return f"up to {offsets} records"
    found = {where: Contents(starts[where], ends[where]) for where in partitions}
    reader = Reader(cluster, starts, Isolation.READ_UNCOMMITTED, BEGINNING, markers=True)
    while unread := {where: at for where, at in reader.positions.items() if at < ends[where]}:
        reader.positions = unread
        for batch in await reader.read_batches(0.1):
            if batch.position < ends[batch.where]:
                found[batch.where].add(batch)
    return found


async def wait_for_markers(cluster: Cluster, partitions: list[TopicPartition]) -> None:
    """Wait a moment, since a transaction that has just ended looks open until it has markers."""
    for _ in range(MARKERS_WAITS):
        if await why_undecided(cluster, partitions) is None:
            return
        await trio.sleep(MARKERS_POLL_S)
