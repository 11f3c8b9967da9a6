"""Work on logs that no request asks for: retention, removal of files, `flush.ms`, checkpoints.

Source: the schedules of LogManager and ReplicaManager.

Some work must look at every partition: retention (`log.retention.check.interval.ms`, 5 minutes),
expiry of producers (10 minutes) and `flush.ms` (off unless `log.flush.scheduler.interval.ms` is
set). It is cut into turns. Work that is done every few seconds looks only at what has changed:
removals wait in a heap, and logs and partitions add themselves to the next checkpoint. Files are
removed, and checkpoints written, in a thread.
"""

from functools import partial
from typing import TYPE_CHECKING

import trio

from kbroker.common import descriptors
from kbroker.common.containment import contain, contained
from kbroker.common.events import LISTENER, note_event
from kbroker.common.text import count_text
from kbroker.storage.errors import DiskError, DiskFull
from kbroker.storage.log.retention import retention
from kbroker.turns.driver import Turns
from kbroker.turns.steps import ENTRIES_A_STEP

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.common.clock import Clock
    from kbroker.config import BrokerConfig

    from .store import LogStore

DELETION_POLL_MS = 1000
CHANGES_MAX = 2_000_000  # that a checkpoint collects in turns
NEVER_S = 10.0 * 365 * 86_400  # an interval longer than this is never reached
_YEAR_MS = 365 * 86_400_000


class Maintenance:
    """The background work of one broker's logs."""

    def __init__(
        self,
        table: PartitionTable,
        store: LogStore,
        config: BrokerConfig,
        clock: Clock,
        request_flush: Callable[[Partition], None],
        open_awaiting_space: Callable[[], Awaitable[None]],
    ) -> None:
        """Set up maintenance. `open_awaiting_space` retries logs that a full disk kept closed."""
        self._table = table
        self._store = store
        self._config = config
        self._clock = clock
        self._request_flush = request_flush
        self._open_awaiting_space = open_awaiting_space

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        config = self._config
        await self._fill_reserves()  # before producers can take the space that the start has left
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._retention)
            nursery.start_soon(
                self._every, "the removal of files", lambda: DELETION_POLL_MS, self._free_space
            )
            nursery.start_soon(
                self._every,
                "flush.ms",
                lambda: config.log_flush_scheduler_interval_ms,
                self._flush_overdue,
            )
            nursery.start_soon(
                self._every,
                "the offset checkpoint",
                self._offsets_interval_ms,
                self.checkpoint_offsets,
            )
            nursery.start_soon(
                self._every,
                "the high watermark checkpoint",
                lambda: config.replica_high_watermark_checkpoint_interval_ms,
                self._checkpoint_high_watermarks,
            )
            nursery.start_soon(
                self._every,
                "the expiry of producers",
                lambda: config.producer_id_expiration_check_interval_ms,
                self._expire_producers,
            )
            task_status.started()

    async def _every(
        self, what: str, interval_ms: Callable[[], int], work: Callable[[], Awaitable[None]]
    ) -> None:
        while True:
            await trio.sleep(min(interval_ms() / 1000, NEVER_S))
            with contained(what):
                await work()

    async def _retention(self) -> None:
        await trio.sleep(self._config.log_initial_task_delay_ms / 1000)
        while True:
            with contained("retention"):
                await self.delete_old_segments()
            await trio.sleep(self._config.log_retention_check_interval_ms / 1000)

    async def delete_old_segments(self) -> None:
        """Run one retention pass over all logs."""
        for partition in self._table:
            # Even a compact-only log loses the segments below its log start offset.
            if not (partition.offline or partition.removed):
                await self._delete_old_segments_of(partition)
            await trio.lowlevel.checkpoint()

    async def _delete_old_segments_of(self, partition: Partition) -> None:
        start_offset = partition.log_start_offset
        opened = partition.log
        note = partial(_note_deletion, partition) if LISTENER.get() else None
        end_offset = partition.high_watermark
        if partition.flushing is not None:
            # A follower's high watermark may be above what it has flushed. Deleting the active
            # segment rolls it, which must wait for that flush, as in `Partition.with_roll`.
            end_offset = min(end_offset, partition.flushing.held_from)
        try:
            for sync in retention(opened, self._clock.wall_ms(), end_offset, note):
                with opened.offline_after_error(but_disk_full=True):
                    await trio.to_thread.run_sync(sync)
        except DiskError as error:
            self._store.report_trouble(f"{partition.topic}-{partition.index}", error)
            if partition.log.is_offline:
                partition.go_offline()
        except Exception as error:
            contain(error, f"the retention of {partition.topic}-{partition.index}")
        if partition.log_start_offset != start_offset:
            partition.start_moved()

    async def _free_space(self) -> None:
        await self._open_awaiting_space()
        if descriptors.is_short():
            self._store.release_descriptors()
        await self._in_thread(self._store.take_expired_deletions(self._clock.wall_ms()), None)
        await self._fill_reserves()

    async def _fill_reserves(self) -> None:
        if fills := self._store.reserve_fills():
            await self._in_thread(fills, None)

    async def _flush_overdue(self) -> None:
        now_ms = self._clock.wall_ms()
        turns = Turns()
        for partition in self._table:
            await turns.step()
            opened = partition.log
            if (
                not partition.offline
                and opened.unflushed_records
                # The age is negative if the clock was set back.
                and not 0 <= now_ms - opened.last_flush_ms < opened.config.flush_ms
            ):
                self._request_flush(partition)
        await trio.lowlevel.checkpoint()

    async def _expire_producers(self) -> None:
        now_ms = self._clock.wall_ms()
        turns = Turns()
        for partition in self._table:
            await turns.step()
            for _ in partition.log.producer_expiry(now_ms):
                await turns.step(ENTRIES_A_STEP)
        await trio.lowlevel.checkpoint()

    def _offsets_interval_ms(self) -> int:
        """Return the interval for recovery points and start offsets, which are written together."""
        recovery_ms = self._config.log_flush_offset_checkpoint_interval_ms
        start_ms = self._config.log_flush_start_offset_checkpoint_interval_ms
        return min(recovery_ms, start_ms or recovery_ms)  # 0 would keep the CPU busy

    async def checkpoint_offsets(self) -> None:
        await self._checkpoint(self._store.note_offsets, self._store.offset_checkpoints)

    async def _checkpoint_high_watermarks(self) -> None:
        have_moved = bool(self._store.unsaved_high_watermarks)
        await self._checkpoint(
            self._store.note_high_watermarks, self._store.high_watermark_checkpoints
        )
        # Only below a saved recovery point can a start tell damage from a torn write.
        if have_moved and "log.flush.offset.checkpoint.interval.ms" not in self._config.set_names:
            await self.checkpoint_offsets()

    async def _checkpoint(
        self, note: Callable[[int], int], writes: Callable[[], list[Callable[[], None]]]
    ) -> None:
        """Collect changes in turns, then write the checkpoints in a thread.

        `note(n)` processes at most n changes and returns their number. Later changes may be left to
        `writes`, so that a busy broker still finishes.
        """
        turns = Turns()
        for _ in range(0, CHANGES_MAX, ENTRIES_A_STEP):
            if note(ENTRIES_A_STEP) < ENTRIES_A_STEP:
                break
            await turns.step(ENTRIES_A_STEP)
        await self._in_thread(writes(), self._store.checkpoint_limiter)

    async def _in_thread(
        self, work: list[Callable[[], None]], limiter: trio.CapacityLimiter | None
    ) -> None:
        for each in work:
            try:
                await trio.to_thread.run_sync(each, limiter=limiter)
            except DiskFull as error:
                # There may be disk space next time.
                self._store.report_trouble("background write failed", error)
            except DiskError as error:
                self._store.report_trouble("background write failed", error)
                self._store.report_failure(error.log_dir)
            except Exception as error:
                contain(error, "a background write")
        await trio.lowlevel.checkpoint()


def _note_deletion(partition: Partition, end_offset: int, newest_ms: int | None) -> None:
    config, count = partition.log.config, end_offset - partition.log_start_offset
    if not partition.is_leader or count <= 0:
        return
    why = f"the log was larger than retention.bytes={config.retention_bytes}"
    if newest_ms is not None:
        why = f"the timestamp {newest_ms} was older than retention.ms={config.retention_ms}"
        if newest_ms < _YEAR_MS:
            why += ". It is in 1970: timestamps are in milliseconds, not seconds"
    what = f"{count_text(count, 'offset')} of {partition.topic}-{partition.index}"
    note_event("retention", f"deleted the records at {what}, because {why}", partition.topic)
