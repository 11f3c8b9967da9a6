"""Where a follower's log and its leader's part, and how the follower cuts its own.

Epochs alone decide (KIP-101, KIP-279, KIP-595), never the high watermark: the follower's may lie
above or below what the leader has. Source: AbstractFetcherThread.getOffsetTruncationState.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

import trio

from kbroker.storage.errors import DiskError, DiskFull
from kbroker.storage.truncation import restart, truncation

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.partitions.partition import Partition
    from kbroker.storage.leader_epochs import LeaderEpochCache


def truncation_offset(
    epochs: LeaderEpochCache, log_end_offset: int, leader_epoch: int, leader_end_offset: int
) -> int:
    """Where to cut a log whose leader has `leader_epoch` up to `leader_end_offset`, and then other
    records.

    If the follower does not know that epoch, it keeps what is older, and asks again.
    """
    found = epochs.end_offset_for(leader_epoch, log_end_offset)
    if found.leader_epoch == leader_epoch:
        return min(found.end_offset, leader_end_offset, log_end_offset)
    if found.leader_epoch < 0:
        return min(leader_end_offset, log_end_offset)
    return min(found.end_offset, log_end_offset)


class Cut:
    """Drops the end of a log. Where the disk has no room for what has to be written, the rest is
    done when it has.
    """

    def __init__(self, partition: Partition, steps: Iterator[Callable[[], None]]) -> None:
        self.ended = trio.Event()  # the log is whole again, or offline
        self._partition = partition
        self._steps = steps
        self._step: Callable[[], None] | None = None  # which is not done
        self._is_needed = trio.Event()

    async def go_on(self) -> None:
        """To the end, even if it is cancelled: a log that is cut in part is not to be written to.

        DiskFull: there is no room. If the partition is not offline then, `finish` does the rest.
        Any other DiskError takes it offline.
        """
        with trio.CancelScope(shield=True):
            try:
                while (step := self._step or next(self._steps, None)) is not None:
                    self._step = step
                    await trio.to_thread.run_sync(step)
                    self._step = None
            except DiskError as error:
                if self._step is None or not isinstance(error, DiskFull):
                    self._give_up(error)
                raise
            except BaseException:
                # This ends the broker. Whoever waits in `hurry` cannot be cancelled.
                self._partition.go_offline()
                self.ended.set()
                raise
        self._partition.truncated()
        self.ended.set()

    async def finish(self, full: DiskFull, pause_s: float) -> None:
        """Try again every `pause_s`. If there is still no room when the log is needed, or when the
        task is cancelled, the partition goes offline.
        """
        try:
            while not (self.ended.is_set() or self._is_needed.is_set()):
                with trio.move_on_after(pause_s):
                    await self._is_needed.wait()
                if self._partition.offline:
                    return
                with suppress(DiskError):  # told when it came first, or the partition is offline
                    await self.go_on()
        finally:
            if not self.ended.is_set():
                self._give_up(full)

    async def hurry(self) -> None:
        """Somebody needs the log. Returns when it is whole, or offline."""
        self._is_needed.set()
        await self.ended.wait()

    def _give_up(self, error: DiskError) -> None:
        self._partition.log.fail(error)
        self._partition.go_offline()
        self.ended.set()


def truncate(partition: Partition, offset: int, now_ms: int) -> Cut:
    """Drops what lies at or above `offset`."""
    return Cut(partition, truncation(partition.log, offset, now_ms))


def start_over(partition: Partition, offset: int, now_ms: int) -> Cut:
    """Drops everything: the leader's log starts at `offset`."""
    return Cut(partition, restart(partition.log, offset, now_ms))
