"""Reads a page of records from ranges of offsets, forwards or backwards, merged by timestamp.

The work depends on the size of the page and on a time limit, and not on the size of the topic.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.client.records.reading import Reader

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from kbroker.client.cluster import Cluster
    from kbroker.client.records.reading import ConsumedRecord, Isolation
    from kbroker.harness.control.messages import Fields

SCAN_S: Final = 0.4  # after that, the page has the records found so far
MERGED_MAX: Final = 256  # partitions at a time
MERGED_MIN: Final = 12  # even after SCAN_S, so that every call makes progress
# Kafka only reads forwards, so a partition is read in windows of offsets. They grow while their
# records are small.
WINDOW_MIN: Final = 8
WINDOW_MAX: Final = 16_384
WINDOW_GROWTH: Final = 8
WINDOW_BYTES: Final = 4 << 20
WINDOW_S: Final = 2.0  # after that, a window is given up: even small records can be slow to decode


class Range(NamedTuple):
    """Offsets of a partition; `end` is exclusive."""

    partition: int
    start: int
    end: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Scan:
    """How to read. `select` returns the row of a record, or None to leave it out."""

    cluster: Cluster
    topic: str
    isolation: Isolation
    is_backward: bool
    limit: int
    select: Callable[[ConsumedRecord], Awaitable[Fields | None]]
    warn: Callable[[str], None]

    async def page(self, ranges: Sequence[Range]) -> tuple[list[Fields], list[Range]]:
        """Return up to `limit` rows, and the ranges that remain. Raises ClientError."""
        deadline = trio.current_time() + SCAN_S
        waiting = deque(each for each in ranges if each.start < each.end)
        rows: list[Fields] = []
        is_partial = False
        while waiting and len(rows) < self.limit:
            cursors = await self._open(waiting, deadline)
            is_partial = is_partial or bool(waiting)
            await self._merge(cursors, rows, deadline)
            rests = (each.rest() for each in cursors)
            waiting.extend(each for each in rests if each.start < each.end)
            if trio.current_time() >= deadline:
                break
        if is_partial and waiting:
            self.warn("This page covers only some partitions. Choose one to see all its records.")
        return rows, list(waiting)

    async def _open(self, waiting: deque[Range], deadline: float) -> list[_Cursor]:
        """Take as many ranges as there is time for, and read the first window of each."""
        cursors: list[_Cursor] = []
        while waiting and len(cursors) < MERGED_MAX:
            if len(cursors) >= MERGED_MIN and trio.current_time() >= deadline:
                break
            cursors.append(_Cursor(self, waiting.popleft()))
            await cursors[-1].read_window()
        return cursors

    async def _merge(self, cursors: list[_Cursor], rows: list[Fields], deadline: float) -> None:
        choose = max if self.is_backward else min
        while len(rows) < self.limit:
            empty = [each for each in cursors if not each.rows and each.start < each.end]
            if empty and trio.current_time() < deadline:
                await min(empty, key=lambda each: each.windows_read).read_window()
            elif filled := [each for each in cursors if each.rows]:
                first = choose(filled, key=lambda each: each.rows[0]["timestamp"])
                rows.append(first.rows.popleft())
            else:
                return


class _Cursor:
    """The next rows of one partition in the order of the scan, and its unread offsets."""

    def __init__(self, scan: Scan, unread: Range) -> None:
        self._scan = scan
        self._partition, self.start, self.end = unread
        self._window = WINDOW_MIN
        self.windows_read = 0
        self.rows: deque[Fields] = deque(maxlen=scan.limit)

    def rest(self) -> Range:
        """Return the unread offsets together with those of the rows that were not taken."""
        if not self.rows:
            return Range(self._partition, self.start, self.end)
        if self._scan.is_backward:
            return Range(self._partition, self.start, self.rows[0]["offset"] + 1)
        return Range(self._partition, self.rows[0]["offset"], self.end)

    async def read_window(self) -> None:
        self.windows_read += 1
        if self._scan.is_backward:
            start = max(self.start, self.end - self._window)
            if await self._read(start, self.end) < self.end:
                # It was given up before its newest records, which must come first.
                self.rows.clear()
                start = self.end - 1
                await self._read(start, self.end)
            self.end = self.rows[-1]["offset"] if self._is_full else start
        else:
            self.start = await self._read(self.start, min(self.end, self.start + self._window))

    @property
    def _is_full(self) -> bool:
        return len(self.rows) == self._scan.limit

    async def _read(self, start: int, end: int) -> int:
        """Select rows from these offsets, and return the offset at which to read on."""
        scan, where = self._scan, (self._scan.topic, self._partition)
        reader = Reader(scan.cluster, {where: start}, scan.isolation)
        add = self.rows.appendleft if scan.is_backward else self.rows.append
        size = 1
        deadline, is_late = trio.current_time() + WINDOW_S, False
        next_offset = None
        while next_offset is None:
            position = reader.positions[where]
            for record in (each for batch in await reader.read(0) for each in batch):
                if record.offset >= end or is_late or (self._is_full and not scan.is_backward):
                    next_offset = record.offset
                    break
                size += len(record.key or b"") + len(record.value or b"")
                if (row := await scan.select(record)) is not None:
                    add(row)
                is_late = trio.current_time() >= deadline
            else:
                # If the position has not moved, compaction has removed the last batches.
                if not position < reader.positions[where] < end:
                    next_offset = max(end, reader.positions[where])
        wanted = int(self._window * min(WINDOW_GROWTH, WINDOW_BYTES / size))
        self._window = WINDOW_MIN if is_late else min(max(wanted, WINDOW_MIN), WINDOW_MAX)
        return next_offset
