"""Compacts logs in the background (`cleanup.policy=compact`), the dirtiest first.

Source: LogCleaner. Each of `log.cleaner.threads` cleanings works on one log, in a thread. Python
runs one thread at a time, so the thread soon gives way when the event loop has something to do.

Unlike in Kafka, tombstones and transaction markers expire only while every assigned replica is in
the ISR, and `delete.retention.ms` begins only then. A replica that missed one would keep a deleted
key or an aborted record. Followers obey this too, since they may lead later. A replica that
is added later has a rule of its own (`replication/unfinished_copies.py`).
"""

import logging
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.errors import refusal
from kbroker.common.containment import contain, contained
from kbroker.storage.cleaner.cleanable_offsets import dirty_part, whole_part
from kbroker.storage.errors import CleaningAborted, DiskError, DiskFull, StorageError
from kbroker.storage.record.batch import INT64_MAX
from kbroker.turns.driver import Turns

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.common.clock import Clock
    from kbroker.config import BrokerConfig
    from kbroker.storage.cleaner.cleanable_offsets import DirtyPart
    from kbroker.storage.cleaner.cleaner import Cleaning
    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.log_dir.log_dir import LogDir

    from .store import LogStore

    # Says which part of a log to clean at a time, below an offset.
    Choose = Callable[[Partition, int, int], DirtyPart | None]

log = logging.getLogger("kbroker.cleaner")

# Bytes cleaned between two checks of whether the event loop has work.
STEP_BYTES_MAX: Final = 32 * 1024
# While the event loop is idle, a step continues for this many bytes, or this long at the allowed
# rate. Starting a step costs as much as reading 50 KB.
IDLE_BYTES_MAX: Final = 4 << 20
IDLE_S_MAX: Final = 0.01
POLL_S: Final = 1.0
BUSY_POLL_S: Final = 0.005
FLUSHED_WITHIN_S: Final = 60.0  # or else the log's compaction is left for later
HELD_BACK: Final = "; tombstones and markers stay until all replicas are known to be in sync"


class Idleness(trio.abc.Instrument):
    """Lets a cleaner thread continue while the event loop is idle."""

    def __init__(self, bytes_max: int) -> None:
        """Limit steps to `bytes_max`, since throttling and shutdown happen between steps."""
        self.bytes_max = bytes_max
        self._is_asleep = False

    def before_io_wait(self, timeout: float) -> None:
        self._is_asleep = timeout > 0

    def after_io_wait(self, timeout: float) -> None:
        self._is_asleep = False

    def lasts(self, done_bytes: int) -> bool:
        return self._is_asleep and done_bytes < self.bytes_max


class LogCleaner:
    """Schedules and runs the compaction of a broker's logs."""

    def __init__(
        self,
        table: PartitionTable,
        store: LogStore,
        config: BrokerConfig,
        clock: Clock,
        catch_up: Callable[[], Awaitable[bool]],
    ) -> None:
        """`catch_up` waits for the metadata committed so far, and returns False if it cannot."""
        self._catch_up = catch_up
        self._table = table
        self._store = store
        self._config = config
        self._clock = clock
        self.advanced_ms = 0  # by a test; the delete horizons of tombstones go by it
        self._cleaned: dict[Log, None] = {}  # those being cleaned
        self._uncleanable: dict[Log, None] = {}
        # Not set by a cleaning that failed: the next attempt waits for the backoff.
        self._is_one_done = trio.Event()
        self._free_at = 0.0  # when the disk may be used again (log.cleaner.io.max.bytes.per.second)

    def is_uncleanable(self, candidate: Log) -> bool:
        return candidate in self._uncleanable

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Compact logs until cancelled."""
        task_status.started()
        if not self._config.log_cleaner_enable:
            return
        async with trio.open_nursery() as nursery:
            while True:
                found = None
                if len(self._cleaned) < self._config.log_cleaner_threads:
                    with contained("the search for a log to compact"):
                        found = await self._dirtiest()
                if found is not None and found.log not in self._cleaned:
                    self._cleaned[found.log] = None
                    nursery.start_soon(self._clean, found, _due_part)
                    continue
                await self._wait()

    async def clean_now(self, partition: Partition, *, is_forced: bool) -> bool:
        """Compact what is due, or all closed segments if forced, and drop expired tombstones.

        Return False if that failed, which is logged.
        """
        while True:
            if partition.offline or self._store.is_moving(partition):
                return False
            if partition.log not in self._cleaned:
                self._cleaned[partition.log] = None
                return await self._clean(
                    partition, _stable_part if is_forced else _due_or_clean_part
                )
            await trio.sleep(BUSY_POLL_S)

    async def _wait(self) -> None:
        """Wait until a cleaning finishes or the backoff, which may change meanwhile, expires."""
        self._is_one_done = trio.Event()
        began = trio.current_time()
        while not self._is_one_done.is_set():
            left_s = began + self._config.log_cleaner_backoff_ms / 1000 - trio.current_time()
            if left_s <= 0:
                break
            with trio.move_on_after(min(left_s, POLL_S)):
                await self._is_one_done.wait()

    async def _dirtiest(self) -> Partition | None:
        now_ms = self._clock.wall_ms()
        self._uncleanable = {each: None for each in self._uncleanable if not each.is_offline}
        dirtiest: Partition | None = None
        largest = -1.0
        turns = Turns()
        for partition in self._table:
            await turns.step()
            if (
                partition.offline
                or not partition.log.config.compacts
                or partition.log in self._cleaned
                or partition.log in self._uncleanable
                or self._store.is_moving(partition)
            ):
                continue
            try:
                part = _due_part(partition, now_ms, INT64_MAX)
            except DiskError as error:
                partition.note_unreadable(error)
                continue
            except StorageError as error:
                self._give_up(partition.log, error)
                continue
            except Exception as error:
                contain(error, f"the compaction of {partition.topic}-{partition.index}", log)
                self._give_up(partition.log, error)
                continue
            if part is not None and part.ratio > largest:
                dirtiest, largest = partition, part.ratio
        await trio.lowlevel.checkpoint()
        return dirtiest

    async def _clean(self, partition: Partition, choose: Choose) -> bool:
        cleaned = partition.log
        name = f"{cleaned.topic}-{cleaned.partition}"
        try:
            idleness = Idleness(self._bytes_at_once)
            cleaning = None
            if choose(partition, self._clock.wall_ms(), INT64_MAX) is not None:
                confirmed_to = await self._confirm_isr(partition)
                synced_to = await self._checkpoint_closed_segments(partition)
                cleaning = self._begin(partition, idleness, choose, synced_to, confirmed_to)
            if cleaning is not None:
                await self._carry_out(cleaning, idleness, partition)
                log.info(
                    "%s is compacted up to offset %d: %d bytes became %d%s",
                    name,
                    cleaning.end_offset,
                    cleaning.bytes_read,
                    cleaning.bytes_written,
                    "" if cleaning.may_expire else HELD_BACK,
                )
        except CleaningAborted:
            log.debug("%s has changed while it was compacted", name)
        except DiskFull as error:
            self._store.report_trouble(f"{name} cannot be compacted", error)
        except DiskError as error:
            self._store.report_trouble(f"{name} cannot be compacted", error)
            self._store.report_failure(error.log_dir)
        except Exception as error:
            refusal(error, f"the compaction of {name}")
            self._give_up(cleaned, error)
        else:
            self._is_one_done.set()
            return True
        finally:
            del self._cleaned[cleaned]
        return False

    async def _confirm_isr(self, partition: Partition) -> int:
        """Return an offset below which each member of `partition.isr` has all records from now on.

        A follower learns the high watermark from the leader and the ISR from the controller, so it
        may not know yet that records were committed without one of the replicas.
        """
        high_watermark = partition.high_watermark
        if _knows_isr(partition) or (_are_all_in_sync(partition) and await self._catch_up()):
            return high_watermark
        return 0

    async def _checkpoint_closed_segments(self, partition: Partition) -> int:
        """Move the stored recovery point behind the closed segments, and return where they end.

        Recovery after a kill then reads no compacted segment. It could not rebuild the producers
        from one: a transaction whose marker is gone would stay open for good.

        Raises CleaningAborted if the log changes meanwhile, and DiskError on failure.
        """
        cleaned = partition.log
        end_offset = min(cleaned.segments.active.base_offset, cleaned.log_end_offset)
        truncations = cleaned.durability.truncations

        def unchanged_directory() -> LogDir:
            directory = self._store.directory_of(cleaned)
            if (
                directory is None
                or cleaned.is_offline
                or cleaned is not partition.log
                or cleaned.durability.truncations != truncations
                or self._store.is_moving(partition)
            ):
                raise CleaningAborted
            return directory

        if not cleaned.durability.is_roll_synced(end_offset):
            partition.request_flush(partition)
        deadline = trio.current_time() + FLUSHED_WITHIN_S
        while not cleaned.durability.is_roll_synced(end_offset):
            await trio.sleep(BUSY_POLL_S)
            unchanged_directory()
            if trio.current_time() > deadline:
                raise CleaningAborted
        await self._store.write_offset_checkpoints(unchanged_directory())
        unchanged_directory()
        return end_offset

    def _give_up(self, damaged: Log, error: Exception) -> None:
        name = f"{damaged.topic}-{damaged.partition}"
        log.warning("compaction of %s is suspended until the next start: %s", name, error)
        self._uncleanable[damaged] = None

    @property
    def _threads(self) -> int:
        return max(self._config.log_cleaner_threads, 1)

    @property
    def _bytes_at_once(self) -> int:
        """The size of a step. Kafka also reads a whole buffer before it throttles."""
        config = self._config
        in_time = min(config.log_cleaner_io_max_bytes_per_second * IDLE_S_MAX, IDLE_BYTES_MAX)
        return max(config.log_cleaner_io_buffer_size // 2, int(in_time)) // self._threads

    def _begin(
        self,
        partition: Partition,
        idleness: Idleness,
        choose: Choose,
        limit: int,
        confirmed_to: int,
    ) -> Cleaning | None:
        directory = self._store.directory_of(partition.log)
        if directory is None:
            return None
        now_ms = self._clock.wall_ms()
        # Check again: the log may have been truncated since it was chosen.
        part = choose(partition, now_ms, limit)
        if part is None:
            return None
        config = self._config
        memory = config.log_cleaner_dedupe_buffer_size / self._threads
        is_confirmed = _knows_isr(partition) or part.end_offset <= confirmed_to
        return directory.clean(
            partition.log,
            part,
            now_ms + self.advanced_ms,
            high_watermark=partition.high_watermark,
            may_expire=is_confirmed and _are_all_in_sync(partition),
            keys_bytes_max=int(memory * config.log_cleaner_io_buffer_load_factor),
            step_bytes=min(idleness.bytes_max, STEP_BYTES_MAX),
            goes_on=idleness.lasts,
        )

    async def _carry_out(
        self, cleaning: Cleaning, idleness: Idleness, partition: Partition
    ) -> None:
        done = 0
        steps = cleaning.steps()
        trio.lowlevel.add_instrument(idleness)
        try:
            for step in steps:
                await trio.to_thread.run_sync(step)
                now_done = cleaning.bytes_read + cleaning.bytes_written
                await self._pace(now_done - done)
                done = now_done
                if self._store.is_moving(partition):
                    # The copy may already have a value, and would miss its removed tombstone.
                    raise CleaningAborted
                if cleaning.may_expire and not _are_all_in_sync(partition):
                    # So may a new replica. Begin again at once, or a flapping ISR would abort
                    # every attempt.
                    self._is_one_done.set()
                    raise CleaningAborted
        finally:
            trio.lowlevel.remove_instrument(idleness)
            steps.close()  # removes files not yet swapped in

    async def _pace(self, count: int) -> None:
        """Sleep so that all cleanings together stay within the I/O rate limit."""
        now = trio.current_time()
        self._free_at = max(self._free_at, now)
        self._free_at += count / self._config.log_cleaner_io_max_bytes_per_second
        await trio.sleep_until(self._free_at)


def _knows_isr(partition: Partition) -> bool:
    return partition.is_leader or not partition.is_replicated


def _are_all_in_sync(partition: Partition) -> bool:
    return not partition.is_replicated or set(partition.replicas) <= set(partition.isr)


def _due_part(partition: Partition, now_ms: int, limit: int) -> DirtyPart | None:
    return dirty_part(partition.log, partial(_stable_end, partition, limit), now_ms)


def _due_or_clean_part(partition: Partition, now_ms: int, limit: int) -> DirtyPart | None:
    cleaned_to = min(partition.log.cleaned_to or 0, limit)
    return _due_part(partition, now_ms, limit) or _stable_part(partition, now_ms, cleaned_to)


def _stable_part(partition: Partition, now_ms: int, limit: int) -> DirtyPart | None:
    return whole_part(partition.log, _stable_end(partition, limit), now_ms)


def _stable_end(partition: Partition, limit: int) -> int:
    """Return an offset up to `limit`, below which every transaction has a committed marker."""
    if partition.high_watermark < partition.log.producers.loaded_markers_end_offset:
        return partition.log_start_offset  # Kafka does not wait here
    return min(partition.last_stable_offset, limit)
