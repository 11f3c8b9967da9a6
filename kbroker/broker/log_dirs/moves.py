"""Moves a partition to another log directory while it is written and read (KIP-113).

A copy of the log is made in the other directory (`topic-0.<id>-future`), batch by batch as a
follower would copy it. When it has everything, it is synced, the controller is told the new
directory, and the copy replaces the log in one step without an await.
Source: ReplicaAlterLogDirsThread.

After a crash the copying continues from the valid part of the copy. If the crash came during the
exchange, only the copy may be left, and `LogStore.open` makes it the log.
"""

import logging
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.containment import contain
from kbroker.common.jobs import keep_running
from kbroker.config.keys.quotas import MOVE_RATE
from kbroker.controller.image.parts import MIGRATING_DIRECTORY
from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import (
    CorruptBatch,
    DiskError,
    DiskFull,
    OutOfDescriptors,
    StorageError,
)
from kbroker.storage.log.flush import abandon_flush, begin_flush, finish_flush, flush
from kbroker.storage.log.follower_append import append_assigned
from kbroker.storage.log.retention import retention
from kbroker.storage.log.truncation import (
    increment_log_start_offset,
    truncate_fully_and_start_at,
    truncate_to,
)
from kbroker.storage.record.any_format import first_offset

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.broker.partitions.partition import Partition
    from kbroker.common.clock import Clock
    from kbroker.config import BrokerConfig, DynamicConfigs
    from kbroker.storage.disk.interface import FileRange
    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.log_dir.log_dir import LogDir

    from .assignments import Assignments
    from .store import LogStore

COPIED_AT_ONCE_BYTES: Final = 512 * 1024  # read in a thread, written to the page cache in line
MOVES_AT_ONCE_MAX: Final = 8
RATE_POLL_S: Final = 1.0
# Syncs of the copy in a thread while the log's own syncs overtake it. The next one runs inline.
SYNCS_BESIDE_MAX: Final = 8

log = logging.getLogger("kbroker.moves")


class Move:
    """The state of one partition's move."""

    __slots__ = (
        *("accepted", "directory", "future", "is_checkpoint_due", "partition", "scope"),
        *("source_id", "syncs"),
    )

    def __init__(
        self, partition: Partition, directory: LogDir, future: Log, source_id: bytes
    ) -> None:
        self.partition = partition
        self.directory = directory
        self.future = future
        self.source_id = source_id
        self.scope = trio.CancelScope()
        self.accepted: trio.Event | None = None  # set once the controller has the new directory
        self.syncs = 0
        # Checkpoint before appending: the old checkpoints may claim more than the copy holds.
        self.is_checkpoint_due = True

    def __str__(self) -> str:
        return f"the move of {self.partition.topic}-{self.partition.index} to {self.directory.path}"


class Moves:
    """A broker's moves. Those begun before `run` start when it does."""

    def __init__(
        self,
        store: LogStore,
        assignments: Assignments,
        config: BrokerConfig,
        configs: DynamicConfigs,
        clock: Clock,
    ) -> None:
        self._store = store
        self._assignments = assignments
        self._config = config
        self._configs = configs
        self._clock = clock
        self._moves: dict[Partition, Move] = {}
        # Partitions being truncated, with the directory to move to afterwards, if any.
        self._suspended: dict[Partition, LogDir | None] = {}
        self._nursery: trio.Nursery | None = None
        self._renamed: dict[LogDir, None] = {}  # directories with unsynced renames
        self._has_renamed = trio.Event()
        self._limiter = trio.CapacityLimiter(MOVES_AT_ONCE_MAX)
        self._owed_bytes = 0.0  # throttle debt of all moves
        self._paid_at = 0.0  # on Trio's clock

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run moves until cancelled."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            nursery.start_soon(keep_running, "the sync of cancelled moves", self._sync_names)
            for move in self._moves.values():
                nursery.start_soon(self._carry_out, move)
            task_status.started()
            try:
                await trio.sleep_forever()
            finally:
                self._nursery = None  # a log being truncated now moves after a restart

    def get(self, partition: Partition) -> Move | None:
        """Return the partition's move in progress, or None."""
        return self._moves.get(partition)

    def directory_id_of(self, partition: Partition) -> bytes:
        """Return the directory id that the controller should have for the replica.

        This becomes the target's id shortly before a move completes.
        """
        move = self._moves.get(partition)
        if move is not None and move.accepted is not None:
            return self._store.directory_id_of(move.future)
        return self._store.directory_id_of(partition.log)

    def begin(self, partition: Partition, directory: LogDir) -> None:
        """Start moving the partition to `directory`.

        Raises StorageError if the copy cannot be opened.
        """
        assert partition not in self._moves, f"{self._moves[partition]}"
        if partition in self._suspended:
            self._suspended[partition] = directory
            return
        future = self._store.open_future(partition, directory)
        source = self._store.directory_of(partition.log)
        assert source is not None, f"{partition.log} lies in a directory that has failed"
        assert source is not directory, f"{partition.log} is there already"
        assert source.meta is not None
        # After a crash, the copy may be longer than the log, or have a gap.
        whole_to = min(partition.log.log_end_offset, _whole_to(future, partition.log))
        if future.log_end_offset > whole_to:
            truncate_to(future, whole_to, self._clock.wall_ms())
        move = Move(partition, directory, future, source.meta.directory_id or MIGRATING_DIRECTORY)
        self._moves[partition] = move
        if self._nursery is not None:
            self._nursery.start_soon(self._carry_out, move)

    def resume(self, partition: Partition) -> None:
        """Resume a move interrupted by the last shutdown. Call before writing to the log."""
        for directory in self._store.directories:
            if not directory.futures.holds(partition.topic, partition.index):
                continue
            try:
                if partition in self._moves or directory.logs.holds(
                    partition.topic, partition.index
                ):
                    # A second copy, or one beside a log that was recreated.
                    self._store.drop_future(partition.topic, partition.index, directory, 0)
                else:
                    self.begin(partition, directory)
            except StorageError as error:
                log.error(
                    "the interrupted move of %s-%d cannot continue: %s",
                    partition.topic,
                    partition.index,
                    error,
                )
                self._store.report_failure(directory.path)
                # Once the log is written to, the copy may diverge from it.
                self._abandon(partition, directory)
                self._sync_names_of(directory)

    def reconfigure(self, partition: Partition) -> None:
        """Apply the log's new configuration to its copy."""
        move = self._moves.get(partition)
        if move is not None:
            move.future.update_config(partition.log.config)

    @contextmanager
    def suspended(self, partition: Partition) -> Iterator[None]:
        """Cancel any move while the partition's log is truncated, and restart it afterwards."""
        move = self._moves.get(partition)
        self.cancel(partition)
        self._suspended[partition] = None if move is None else move.directory
        try:
            yield
        finally:
            directory = self._suspended.pop(partition)
            if directory is not None and not (partition.offline or partition.removed):
                try:
                    self.begin(partition, directory)
                except StorageError as error:
                    log.error("%s cannot move to %s: %s", partition, directory.path, error)
                    self._store.report_failure(directory.path)

    def cancel(self, partition: Partition) -> None:
        """Cancel the partition's move and delete the copy."""
        if partition in self._suspended:
            self._suspended[partition] = None
        move = self._forget(partition)
        if move is None:
            return
        self._take_back(move)
        self._abandon(partition, move.directory)

    def delete_copies(self, partition: Partition) -> None:
        """Cancel the move of a replica that is deleted, and delete what a failed move has left."""
        self.cancel(partition)
        for directory in self._store.directories:
            if directory.futures.holds(partition.topic, partition.index):
                self._abandon(partition, directory)

    def _abandon(self, partition: Partition, directory: LogDir) -> None:
        topic, index = partition.topic, partition.index
        delay_ms = partition.log.config.file_delete_delay_ms
        try:
            self._store.drop_future(topic, index, directory, delay_ms)
        except DiskError as error:
            log.error("the partial copy of %s-%d stays on disk: %s", topic, index, error)
            self._store.report_failure(directory.path)
            return
        self._renamed[directory] = None
        self._has_renamed.set()

    async def _sync_names(self) -> None:
        """Sync directories in a thread to make deletions of copies durable.

        Shutdown syncs the rest.
        """
        while True:
            await self._has_renamed.wait()
            self._has_renamed = trio.Event()
            while self._renamed:
                directory = next(iter(self._renamed))
                await trio.to_thread.run_sync(self._sync_names_of, directory)

    def _sync_names_of(self, directory: LogDir) -> None:
        self._renamed.pop(directory, None)
        try:
            directory.sync_names()
        except DiskError as error:
            log.error("cancelled moves may continue at the next start: %s", error)
            self._store.report_failure(directory.path)

    def on_directory_failed(self, directory: LogDir) -> None:
        """End the moves into a failed directory.

        Moves out of it keep their copies until a restart.
        """
        for partition, move in list(self._moves.items()):
            if move.directory is directory or partition.offline:
                self._forget(partition)
                self._take_back(move)
        for partition, target in self._suspended.items():
            if target is directory:
                self._suspended[partition] = None

    def _take_back(self, move: Move) -> None:
        """Reassign the replica to its source directory, if the target was already reported."""
        partition = move.partition
        if move.accepted is not None and not partition.removed:
            self._assignments.assign(partition.topic_id, partition.index, move.source_id)

    def _forget(self, partition: Partition) -> Move | None:
        move = self._moves.pop(partition, None)
        if move is not None:
            move.scope.cancel()
        return move

    # One move.

    async def _carry_out(self, move: Move) -> None:
        """Run a move until it completes, is cancelled or fails. Retry while the disk is full."""
        partition = move.partition
        with move.scope:
            async with self._limiter:
                complained = False
                while True:
                    try:
                        if await self._advance(move):
                            return
                    except DiskFull as error:
                        if isinstance(error, OutOfDescriptors):
                            self._store.release_descriptors()
                        if not complained:
                            log.warning("%s has to wait: %s", move, error)
                        complained = True
                        await trio.sleep(self._config.replica_fetch_backoff_ms / 1000)
                    except StorageError as error:
                        log.error("%s failed: %s", move, error)
                        if partition.log.is_offline:
                            self._forget(partition)
                            source = self._store.directory_of(partition.log)
                            if source is None or source.logs.holds(
                                partition.topic, partition.index
                            ):
                                self._take_back(move)
                            partition.note_unreadable(error)
                        else:
                            self.cancel(partition)
                            self._store.report_failure(move.directory.path)
                        return
                    except Exception as error:
                        contain(error, str(move), log)
                        if self._moves.get(partition) is move:
                            self.cancel(partition)
                        return

    async def _advance(self, move: Move) -> bool:
        """Copy a chunk or finish the move.

        Return True when done. Raises StorageError on failure.
        """
        # A task cancelled after it was woken would not notice, so this follows each wait.
        await trio.lowlevel.checkpoint_if_cancelled()
        copy_epoch = move.partition.log.directory.copy_epoch
        if move.future.directory.copy_epoch != copy_epoch:
            move.future.directory.set_copy_epoch(copy_epoch)
            await self._sync(move)
        await self._delete_old_segments(move.future)
        self._follow_start(move)
        if move.future.log_end_offset < move.partition.log_end_offset:
            await self._keep_the_rate()
            self._follow_start(move)
            if move.future.log_end_offset == move.partition.log_end_offset:
                return False  # the remaining records were deleted meanwhile
            end_offset, found = move.partition.log_end_offset, self._next(move)
            if found is not None:
                content = await trio.to_thread.run_sync(found.read)
                await trio.lowlevel.checkpoint_if_cancelled()
                self._follow_batch(move, content)
            if move.future.needs_epoch_save:
                await self._sync(move)  # or a roll would sync them on the event loop
            if move.is_checkpoint_due:
                await self._checkpoint(move)
            if found is None:
                self._skip_gap(move, end_offset)
            else:
                self._append(move, content)
            return False
        await self._sync(move)
        if move.accepted is None:
            meta = move.directory.meta
            assert meta is not None
            assert meta.directory_id is not None
            move.accepted = self._assignments.assign(
                move.partition.topic_id, move.partition.index, meta.directory_id
            )
        await move.accepted.wait()
        await trio.lowlevel.checkpoint_if_cancelled()
        return self._exchange(move)

    def _follow_start(self, move: Move) -> None:
        """Advance the copy's log start offset to follow retention and DeleteRecords."""
        future, start = move.future, move.partition.log_start_offset
        if start <= future.log_start_offset:
            return
        now_ms = self._clock.wall_ms()
        if start > future.log_end_offset:
            truncate_fully_and_start_at(future, start, now_ms)
        else:
            increment_log_start_offset(future, start)
        move.is_checkpoint_due = True

    async def _delete_old_segments(self, future: Log) -> None:
        """Delete the copy's segments below its log start offset, to bound its size."""
        if future.end_of(next(iter(future.segments))) > future.log_start_offset:
            return
        # With this limit, the rules for size and time delete nothing that the log still has.
        for step in retention(future, self._clock.wall_ms(), future.log_start_offset):
            await trio.to_thread.run_sync(step)
            await trio.lowlevel.checkpoint_if_cancelled()

    def _next(self, move: Move) -> FileRange | None:
        """Return the next range of the log that the copy lacks, or None if the rest is a gap."""
        source, offset = move.partition.log, move.future.log_end_offset
        bytes_max = min(COPIED_AT_ONCE_BYTES, move.future.config.segment_bytes)
        rate = self._configs.throttle(MOVE_RATE)
        found = source.read(offset, bytes_max if rate is None else min(bytes_max, rate)).records
        if found is None and source.segments.active.base_offset != source.log_end_offset:
            raise CorruptBatch(f"{source} has no batch at or after offset {offset}")
        return found

    def _follow_batch(self, move: Move, content: bytes) -> None:
        """Start an empty copy at the batch's base offset, since a log may start inside a batch."""
        future, base_offset = move.future, first_offset(memoryview(content))
        if base_offset < future.log_end_offset and not future.size:
            truncate_fully_and_start_at(future, base_offset, self._clock.wall_ms())
            move.is_checkpoint_due = True

    def _append(self, move: Move, content: bytes) -> None:
        future = move.future
        append_assigned(
            future,
            memoryview(content),
            leader_epoch=-1,
            now_ms=self._clock.wall_ms(),
            origin=Origin.REPLICATION,
        )
        self._follow_epochs(move)
        future.producers.on_high_watermark(move.partition.high_watermark)
        self._owed_bytes += len(content)

    def _skip_gap(self, move: Move, end_offset: int) -> None:
        """End the copy like its log, at an empty segment behind a gap of compaction."""
        future = move.future
        future.with_descriptors(
            partial(future.roll, self._clock.wall_ms(), first_offset=end_offset)
        )
        future.log_end_offset = end_offset
        self._follow_epochs(move)

    def _follow_epochs(self, move: Move) -> None:
        # The batches do not show where an epoch began if compaction has removed its first ones.
        future, epochs = move.future, move.partition.log.epochs.entries
        future.epochs.replace(each for each in epochs if each[1] < future.log_end_offset)

    async def _sync(self, move: Move) -> None:
        """Flush the copy and write its checkpoints."""
        plan = begin_flush(move.future)
        try:
            await trio.to_thread.run_sync(plan.run)
        except DiskFull, trio.Cancelled:
            abandon_flush(move.future, plan)
            raise
        except DiskError as error:
            move.future.fail(error)
            raise
        await trio.lowlevel.checkpoint_if_cancelled()
        finish_flush(move.future, plan, self._clock.wall_ms())
        await self._checkpoint(move)

    async def _checkpoint(self, move: Move) -> None:
        await self._store.write_offset_checkpoints(move.directory)
        await trio.lowlevel.checkpoint_if_cancelled()
        move.is_checkpoint_due = False

    def _exchange(self, move: Move) -> bool:
        """Copy the remaining batches and replace the log with the copy, without yielding.

        Returns False if too much remains or too little is synced. Raises StorageError on failure.
        """
        partition, future = move.partition, move.future
        source = partition.log
        copied_bytes = 0
        if future.directory.copy_epoch != source.directory.copy_epoch:
            return False
        self._follow_start(move)
        while future.log_end_offset < source.log_end_offset:
            if (found := self._next(move)) is None:
                return False
            copied_bytes += len(found)
            if copied_bytes > COPIED_AT_ONCE_BYTES:
                return False
            content = found.read()
            self._follow_batch(move, content)
            if move.is_checkpoint_due:
                return False
            self._append(move, content)
        self._follow_start(move)
        if move.is_checkpoint_due:
            return False  # a crash after the exchange would bring deleted records back
        if future.recovery_point < source.recovery_point:
            # These records were acknowledged as durable.
            move.syncs += 1
            if move.syncs <= SYNCS_BESIDE_MAX:
                return False
            flush(future, self._clock.wall_ms())
        future.producers.adopt(source.producers)
        directory = self._store.directory_of(source)
        try:
            self._store.exchange(partition, future)
            partition.replace_log(future)
        except Exception as error:
            if isinstance(error, DiskError):
                failure = error
            else:
                # Cancelling the move could delete the only log that is left.
                contain(error, str(move), log)
                failure = DiskError(source.directory.log_dir, repr(error))
            self._store.report_failure(source.directory.log_dir)
            if directory is None or not directory.logs.holds(partition.topic, partition.index):
                source.fail(failure)  # it is set aside; the next start finds the copy
            raise failure from error.__cause__
        del self._moves[partition]
        log.info(
            "moved %s-%d to log directory %s", partition.topic, partition.index, move.directory.path
        )
        return True

    # Throttling.

    async def _keep_the_rate(self) -> None:
        """Sleep until the copied bytes are within the rate limit, which may change meanwhile."""
        while True:
            rate, now = self._configs.throttle(MOVE_RATE), trio.current_time()
            if rate is None:
                self._owed_bytes = 0.0
                return
            self._owed_bytes = max(self._owed_bytes - (now - self._paid_at) * rate, 0.0)
            self._paid_at = now
            if not self._owed_bytes:
                return
            await trio.sleep(min(self._owed_bytes / rate, RATE_POLL_S))


def _whole_to(future: Log, source: Log) -> int:
    """Return the offset at which a copy first lacks a batch of its log, or else its end.

    Only the ends of segments are compared, since a power loss takes nothing from their middle.
    Raises StorageError if either log cannot be read.
    """
    end_offset = 0
    for segment in future.segments:
        if end_offset < segment.base_offset and any(
            source.batches(end_offset, segment.base_offset)
        ):
            return max(end_offset, source.log_start_offset)
        with segment.briefly_open():
            end_offset = segment.next_offset()
    return end_offset
