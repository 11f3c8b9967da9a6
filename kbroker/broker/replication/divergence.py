"""Finds where a follower's log diverges from its leader's, and truncates it.

Only epochs decide the offset (KIP-101, KIP-279, KIP-595), never the high watermark: the follower's
may lie above or below what the leader has. Source: AbstractFetcherThread.getOffsetTruncationState.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

import trio

from kbroker.storage.disk.interface import syncing
from kbroker.storage.errors import DiskError, DiskFull
from kbroker.storage.log.truncation import restart, truncation

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.broker.partitions.partition import Partition
    from kbroker.storage.checkpoint.leader_epoch_cache import LeaderEpochCache


def truncation_offset(
    epochs: LeaderEpochCache, log_end_offset: int, leader_epoch: int, leader_end_offset: int
) -> int:
    """Return the truncation offset, given that `leader_epoch` ends at `leader_end_offset`.

    If the follower does not know that epoch, it keeps the older ones and asks again.
    """
    found = epochs.end_offset_for(leader_epoch, log_end_offset)
    if found.leader_epoch == leader_epoch:
        return min(found.end_offset, leader_end_offset, log_end_offset)
    if found.leader_epoch < 0:
        return min(leader_end_offset, log_end_offset)
    return min(found.end_offset, log_end_offset)


def may_hide_divergence(partition: Partition, leader_start: int) -> bool:
    """Return True if a follower must start over although its leader has found no divergence.

    A leader has no epochs below its log start, so it cannot check a log that ends there. Nobody
    could read a diverged batch in it, but it may stand in place of a transaction's marker, or make
    a retry look like a duplicate. A wholly committed log stays, because its producers may still
    retry, unless it has an open transaction, whose marker an unclean election may have hidden.

    Raises StorageError if the producer state cannot be loaded.
    """
    log = partition.log
    if not 0 < leader_start == log.log_end_offset:
        return False
    if log.epochs.epoch_for_offset(leader_start - 1) == partition.leader_epoch:
        return False  # this leader wrote its last batch
    high_watermark = partition.high_watermark
    return high_watermark < leader_start or log.first_unstable_offset(high_watermark) is not None


class Cut:
    """A truncation in progress. If the disk is full, it can resume when there is space."""

    def __init__(self, partition: Partition, steps: Iterator[Callable[[], None]]) -> None:
        self.ended = trio.Event()  # the log is consistent again, or offline
        self._partition = partition
        self._steps = steps
        self._step: Callable[[], None] | None = None  # the unfinished step
        self._is_needed = trio.Event()

    async def go_on(self) -> None:
        """Run the remaining steps, shielded because a half-truncated log must not be written to.

        Raises DiskFull if there is no space. `finish` then does the rest, unless the partition is
        offline. Any other DiskError takes it offline.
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
            except BaseException as error:
                # This also wakes the callers of `hurry`, which cannot be cancelled.
                self._give_up(DiskError(self._partition.log.directory.log_dir, repr(error)))
                raise
        self._partition.wake(None)
        self.ended.set()

    async def finish(self, full: DiskFull, pause_s: float) -> None:
        """Retry every `pause_s`.

        Go offline if cancelled, or if still full when the log is needed.
        """
        try:
            while not (self.ended.is_set() or self._is_needed.is_set()):
                with trio.move_on_after(pause_s):
                    await self._is_needed.wait()
                if self._partition.offline:
                    return
                with suppress(DiskError):  # already reported, or the partition is offline
                    await self.go_on()
        finally:
            if not self.ended.is_set():
                self._give_up(full)

    async def hurry(self) -> None:
        """Retry at once, and wait until the log is consistent or offline."""
        self._is_needed.set()
        await self.ended.wait()

    def _give_up(self, error: DiskError) -> None:
        self._partition.log.fail(error)
        self._partition.go_offline()
        self.ended.set()


def truncate(partition: Partition, offset: int, now_ms: int) -> Cut:
    """Prepare a truncation of everything at or above `offset`."""
    return Cut(partition, truncation(partition.log, offset, now_ms))


def start_over(partition: Partition, offset: int, now_ms: int) -> Cut:
    """Prepare a full truncation that restarts the log at `offset`."""
    return Cut(partition, restart(partition.log, offset, now_ms))


def sync_names(partition: Partition) -> Cut:
    """Prepare a sync of the log's directory, for which writers wait as for a truncation."""

    def sync() -> None:
        with syncing():
            partition.log.directory.sync()

    return Cut(partition, iter([sync]))
