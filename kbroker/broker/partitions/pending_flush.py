"""What waits for the disk while a log has more unflushed records than `flush.messages` allows."""

from typing import TYPE_CHECKING

import trio

from .commit_queue import CommitFuture, CommitQueue

if TYPE_CHECKING:
    from kbroker.wire.errors import ErrorCode


class PendingFlush:
    """Lasts from the append that reaches the limit until the log is below the limit again."""

    __slots__ = ("_writes", "ended", "held_from")

    def __init__(self, held_from: int) -> None:
        self.held_from = held_from  # records from here on do not count as written yet
        self.ended = trio.Event()  # also set if the partition goes offline or is removed
        self._writes: CommitQueue | None = None  # of acks=1, in the current leadership

    def add_write(self, last_offset: int) -> CommitFuture:
        """Return the future of a batch that was just appended and needs no other replica."""
        if self._writes is None:
            self._writes = CommitQueue(self.held_from)
        return CommitFuture(self._writes, last_offset)

    def advance(self, end_offset: int) -> None:
        """Count the records below `end_offset` as written."""
        self.held_from = max(self.held_from, end_offset)
        if self._writes is not None:
            self._writes.release(self.held_from)

    def truncate(self, end_offset: int) -> None:
        self.held_from = min(self.held_from, end_offset)

    def fail_writes(self, error: ErrorCode) -> None:
        """Fail the writes of a leadership that has ended. The flush itself goes on."""
        if self._writes is not None:
            self._writes.close(error)
            self._writes = None
