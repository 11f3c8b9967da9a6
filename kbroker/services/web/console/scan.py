"""Reads a page of records from ranges of offsets, forwards or backwards, merged by timestamp.

The work depends on the size of the page and on a time limit, and not on the size of the topic.
"""

from collections import deque
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.client.records.reading import Reader
from kbroker.turns.driver import TURN_S, Turns

from .rows import PREVIEW, table_row

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from kbroker.client.cluster import Cluster
    from kbroker.client.records.reading import Isolation
    from kbroker.harness.control.messages import Fields

    from .parts import Selected
    from .selector import Selector

SCAN_S: Final = 0.4  # after that, the page has the records found so far
MERGED_MAX: Final = 256  # partitions at a time
MERGED_MIN: Final = 12  # even after SCAN_S, so that every call makes progress
# Kafka only reads forwards, so a partition is read in windows of offsets. They grow while their
# records are small and quick to search.
WINDOW_MIN: Final = 8
WINDOW_MAX: Final = 65_536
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
    """How to read a topic."""

    cluster: Cluster
    topic: str
    isolation: Isolation
    is_backward: bool
    limit: int
    selector: Selector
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

    async def read(
        self, offsets: Range, take: Callable[[Selected], Awaitable[bool]], deadline: float
    ) -> tuple[int, int]:
        """Pass each matching record to `take`, until it returns False or the deadline has passed.

        Returns the offset at which to read on, and about how many bytes were read.
        """
        where, end = (self.topic, offsets.partition), offsets.end
        reader = Reader(self.cluster, {where: offsets.start}, self.isolation)
        size, position, turns = 0, -1, Turns(ordinary=0)

        async def is_late() -> bool:
            await turns.step()
            return trio.current_time() >= deadline

        # If the position has not moved, compaction has removed the last batches.
        while position < reader.positions[where] < end:
            position = reader.positions[where]
            for batch in await reader.read_batches(0):
                first, after = batch.header.base_offset, batch.header.last_offset + 1
                wanted = max(0, min(after, end) - max(first, position))
                size += len(batch.content) * wanted // max(1, after - first)
                for record in await self.selector.candidates(batch):
                    if record.offset >= end:
                        return record.offset, size
                    found = await self.selector.select(record)
                    if (found and not await take(found)) or await is_late():
                        return record.offset + 1, size
                if after >= end or await is_late():
                    return after, size
        return max(end, reader.positions[where]), size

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
        scan, began = self._scan, trio.current_time()
        add = self.rows.appendleft if scan.is_backward else self.rows.append

        async def take(found: Selected) -> bool:
            add(await found.compute(partial(table_row, PREVIEW)))
            return scan.is_backward or not self._is_full

        offsets = Range(self._partition, start, end)
        next_offset, size = await scan.read(offsets, take, began + WINDOW_S)
        taken_s = max(trio.current_time() - began, TURN_S)
        growth = min(WINDOW_GROWTH, WINDOW_BYTES / (size + 1), WINDOW_S / 4 / taken_s)
        self._window = min(
            max(int((min(next_offset, end) - start) * growth), WINDOW_MIN), WINDOW_MAX
        )
        return next_offset
