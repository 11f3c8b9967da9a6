"""Futures for the writes of a partition leader, tied to the leadership in which they were made.

An offset identifies a record only while its writer stays the leader. Afterwards the log may be
truncated, and the high watermark may pass another record at the same offset. So a write returns a
`CommitFuture`, which knows the queue of its own leadership and never looks at the partition.
"""

import heapq
from typing import TYPE_CHECKING, Final

import trio

from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Callable

_DONE: Final = ErrorCode.NONE


class CommitCallback:
    """A function that is called once, when a write has an outcome."""

    __slots__ = ("_notify", "_queue")

    def __init__(self, queue: CommitQueue, notify: Callable[[], None]) -> None:
        self._queue = queue
        self._notify: Callable[[], None] | None = notify

    @property
    def is_open(self) -> bool:
        return self._notify is not None

    def fire(self) -> None:
        notify, self._notify = self._notify, None
        if notify is not None:
            notify()

    def cancel(self) -> None:
        """Remove the callback, unless it has been called or cancelled."""
        if self._notify is not None:
            self._notify = None
            self._queue.note_abandoned()


class CommitFuture:
    """The outcome of one write. It is safe to keep across any await, and to drop unused."""

    __slots__ = ("_queue", "last_offset")

    def __init__(self, queue: CommitQueue, last_offset: int) -> None:
        self._queue = queue
        self.last_offset = last_offset

    @property
    def watermark(self) -> int:
        """The highest watermark that the leadership of this write has reached."""
        return self._queue.watermark

    @property
    def has_succeeded(self) -> bool:
        return self.last_offset < self._queue.watermark

    @property
    def outcome(self) -> ErrorCode | None:
        """None while pending. Then, for good: NONE, or the error that ended the leadership."""
        queue = self._queue
        return _DONE if self.last_offset < queue.watermark else queue.error

    def add_callback(self, notify: Callable[[], None]) -> CommitCallback:
        """Call `notify` once this pending write has an outcome. It must only take a note."""
        return self._queue.add_callback(self.last_offset, notify)

    async def result(self, deadline_s: float) -> ErrorCode:
        """Wait for the outcome, or return REQUEST_TIMED_OUT at `deadline_s` of Trio's clock.

        Any number of tasks may wait at once. A known outcome is returned even after the deadline.
        """
        if self.outcome is None:
            ended = trio.Event()
            callback = self.add_callback(ended.set)
            try:
                with trio.move_on_at(deadline_s):
                    await ended.wait()
            finally:
                callback.cancel()
        outcome = self.outcome
        return ErrorCode.REQUEST_TIMED_OUT if outcome is None else outcome


class CommitQueue:
    """A watermark during one uninterrupted leadership, and those who wait for it.

    A partition has a queue for its high watermark. It may have two more, for its flushed offset
    and for its low watermark.
    """

    __slots__ = ("_abandoned", "_heap", "_number", "error", "watermark")

    def __init__(self, watermark: int) -> None:
        self.watermark = watermark
        self.error: ErrorCode | None = None  # set once the leadership has ended
        self._heap: list[tuple[int, int, CommitCallback]] = []
        self._abandoned = 0  # an upper bound of the entries that are cancelled
        self._number = 0

    def __len__(self) -> int:
        return len(self._heap)

    def add_callback(self, last_offset: int, notify: Callable[[], None]) -> CommitCallback:
        """Call `notify` when `release` passes the offset, or at `close`."""
        callback = CommitCallback(self, notify)
        self._number += 1
        heapq.heappush(self._heap, (last_offset, self._number, callback))
        return callback

    def release(self, watermark: int) -> None:
        """Complete the futures below `watermark`, unless the queue is closed."""
        if self.error is None and watermark > self.watermark:
            self.watermark = watermark
            while self._heap and self._heap[0][0] < watermark:
                heapq.heappop(self._heap)[2].fire()

    def close(self, error: ErrorCode) -> None:
        """Freeze the watermark, and fail all futures that it has not passed with `error`."""
        if self.error is None:
            self.error = error
            while self._heap:
                heapq.heappop(self._heap)[2].fire()

    def note_abandoned(self) -> None:
        """Remove abandoned entries once they are the majority.

        This bounds the queue while the watermark stands still and clients keep retrying.
        """
        self._abandoned += 1
        if self._abandoned * 2 > len(self._heap):
            self._abandoned = 0
            self._heap = [entry for entry in self._heap if entry[2].is_open]
            heapq.heapify(self._heap)
