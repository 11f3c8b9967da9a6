"""The log of one partition. This class appends, reads and rolls.

Kafka's UnifiedLog. A log is a directory of segments, of which the last is active, plus the leader
epochs and the producers' state. `log_start_offset` is the first offset that may be read,
`log_end_offset` the next that is written. The high watermark belongs to the partition and is passed
in, and so is the time. The rarer operations are functions of other modules: `follower_append`,
`flush`, `truncation`, `retention`, `timestamp_search`, `lifecycle`.

An append does not roll. If it needs a new segment, `_segment_for` raises RollDue, and the caller
repeats it after `roll_for`. So a caller can wait in between, for its turn or for the disk.

Every call blocks. Only `FlushPlan.run` is thread-safe. After a failed write or fsync the log is
offline, because what is on the disk is unknown: a second fsync may succeed although the first one
dropped pages. Only a restart with its recovery can go on.
"""

import logging
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from kbroker.storage import file_names
from kbroker.storage.disk.interface import syncing
from kbroker.storage.errors import (
    CorruptBatch,
    DiskError,
    DiskFull,
    OffsetOutOfRange,
    OutOfDescriptors,
    RecordBatchTooLarge,
    RollDue,
    UnknownFormat,
)
from kbroker.storage.producer.append_checks import Duplicate
from kbroker.storage.producer.snapshot import snapshot_name
from kbroker.storage.producer.state import ProducerState
from kbroker.storage.producer.state_rebuild import replay_producers
from kbroker.storage.record.batch import NO_PRODUCER_ID, pack_batch_start

from .append_info import AppendInfo
from .epoch_rebuild import add_missing_epochs, lacks_last_epoch
from .reader import read_batches, read_slice
from .record_ages import BY_TIMESTAMPS

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.storage.checkpoint.leader_epoch_cache import LeaderEpochCache
    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log_config import LogConfig
    from kbroker.storage.producer.append_checks import ProducerAppendInfo
    from kbroker.storage.producer.transaction_verification import Verification
    from kbroker.storage.record.batch import BatchHeader
    from kbroker.storage.segment.log_segment import LogSegment
    from kbroker.storage.segment.log_segments import Segments
    from kbroker.storage.segment.transaction_index import AbortedTransaction

    from .owner import LogOwner
    from .partition_directory import PartitionDirectory
    from .reader import FetchSlice
    from .recovery_point import Durability
    from .validator import ValidatedBatch


logger = logging.getLogger("kbroker.storage.log")


class Log:
    """One partition's log, created by `log_loader.open_log`."""

    __slots__ = (
        "_disk",
        "ages",
        "checkpoint_queue",
        "cleaned_to",
        "config",
        "directory",
        "durability",
        "epochs",
        "full_segment",
        "is_tail_known",
        "last_append_bytes",
        "last_flush_ms",
        "loaded_producers",
        "log_end_offset",
        "log_start_offset",
        "now_ms",
        "offline_error",
        "owner",
        "partition",
        "segments",
        "spend_reserve_on",
        "swapped_in",
        "topic",
    )

    def __init__(
        self,
        disk: Disk,
        directory: PartitionDirectory,
        topic: str,
        partition: int,
        config: LogConfig,
        segments: Segments,
        *,
        log_start_offset: int,
        log_end_offset: int,
        durability: Durability,
        now_ms: int,
        checkpoint_queue: dict[Log, None],
        is_tail_known: bool,
        epochs: LeaderEpochCache,
        producers: ProducerState | None,
        owner: LogOwner,
        spend_reserve_on: Callable[[Callable[[], object]], object],
    ) -> None:
        """Create a log from recovered state. If `producers` is None, it loads on demand.

        Without `is_tail_known`, the end offset comes from a clean shutdown's checkpoint, and is
        verified when the segment is first used.
        """
        self.directory = directory
        self.topic = topic
        self.partition = partition
        self.config = config
        self.segments = segments
        self.log_start_offset = log_start_offset
        self.log_end_offset = log_end_offset
        self.durability = durability
        self.last_flush_ms = now_ms
        self.last_append_bytes = 0
        # It adds itself when its recovery point or its log start offset may have changed.
        self.checkpoint_queue = checkpoint_queue
        self.is_tail_known = is_tail_known
        self.now_ms = now_ms  # at the last append
        self.epochs = epochs  # where each leader epoch starts
        epochs.verify = None if is_tail_known else self.verify_tail
        self.loaded_producers = producers
        self.offline_error: DiskError | None = None
        # Below this offset there is one record of each key (`cleaner`). None: it was not cleaned.
        self.cleaned_to: int | None = None
        self.owner = owner
        # The base offset of a segment that takes no more batches, because one waits to roll it.
        self.full_segment = -1
        # A cleaned segment that is not in place yet, but that crash recovery would swap in.
        self.swapped_in: LogSegment | None = None
        # Runs a write that may use the disk space which the log directory holds back.
        self.spend_reserve_on = spend_reserve_on
        self.ages = BY_TIMESTAMPS
        self._disk = disk

    def __repr__(self) -> str:
        return f"Log({self.directory.path}, [{self.log_start_offset}, {self.log_end_offset}))"

    @property
    def size(self) -> int:
        """The total size of the batches in bytes."""
        return self.segments.size

    @property
    def recovery_point(self) -> int:
        """The offset below which all records survive a power loss."""
        return self.durability.recovery_point

    @property
    def unflushed_records(self) -> int:
        """The number of records that a power loss could lose, for flush.messages."""
        return self.log_end_offset - max(self.recovery_point, self.log_start_offset)

    @property
    def needs_epoch_save(self) -> bool:
        """Whether the leader epochs must be flushed before the log may roll.

        A power loss may take the old segment and spare the new one. A leader that did not know the
        epochs in that gap would make its followers truncate them.
        """
        return self.epochs.has_history and not self.epochs.is_saved(self.log_end_offset)

    @property
    def is_offline(self) -> bool:
        """Whether the disk failed under it; everything then raises DiskError."""
        return self.offline_error is not None

    @property
    def producers(self) -> ProducerState:
        """Idempotent and transactional producers, up to the log end offset."""
        if self.loaded_producers is None:
            self.verify_tail()
            producers = ProducerState(
                self._disk,
                self.directory.path,
                expiration_ms=self.config.producer_id_expiration_ms,
                names=self.with_descriptors(partial(self._disk.list_dir, self.directory.path)),
            )
            producers.snapshots.delete_stray(segment.base_offset for segment in self.segments)
            self.with_descriptors(partial(self.replay, producers))
            self.ages.expire_producers(producers, self.now_ms)
            self.loaded_producers = producers
        return self.loaded_producers

    def end_of(self, segment: LogSegment) -> int:
        """Return the offset at which the next segment begins, or the log ends."""
        behind = self.segments.after(segment)
        return self.log_end_offset if behind is None else behind.base_offset

    def clamp(self, offset: int) -> int:
        """Return the nearest offset from the log's start to its end."""
        return max(min(offset, self.log_end_offset), self.log_start_offset)

    def age_ms(self, segment: LogSegment, now_ms: int) -> int:
        """Return the age of the newest record of a segment."""
        return now_ms + self.ages.added_ms(self.end_of(segment) - 1) - segment.largest_timestamp()

    def update_config(self, config: LogConfig) -> None:
        """Replace the configuration. An open segment keeps its index settings."""
        self.config = config
        if self.loaded_producers is not None:
            self.loaded_producers.expiration_ms = config.producer_id_expiration_ms

    # Appending.

    def append(
        self,
        validated: ValidatedBatch,
        *,
        leader_epoch: int,
        now_ms: int,
        transaction_version: int = -1,
        verification: Verification | None = None,
    ) -> AppendInfo:
        """Append one batch as the leader, setting its offsets and epoch in place.

        A producer's retry is not written again, and returns the offsets of the first append. See
        `ProducerState.check_and_prepare` for `transaction_version`, `verification` and its errors.

        Also raises RecordBatchTooLarge, RollDue and DiskError. Nothing is appended then. The log
        survives DiskFull, but goes offline after any other failure of a write. Use
        `follower_append` for batches that have offsets.
        """
        if self.offline_error is not None:
            raise self.offline_error
        if not self.is_tail_known:
            self.verify_tail()
        self.now_ms = now_ms
        first_offset = self.log_end_offset
        batch = validated.batch
        header = validated.header
        size = len(batch)
        if size > self.config.segment_bytes:
            partition = f"{self.topic}-{self.partition}"
            raise RecordBatchTooLarge(size, partition, self.config.segment_bytes)
        last_offset = first_offset + header.last_offset_delta
        producer_update = None
        if header.producer_id != NO_PRODUCER_ID:
            checked = self.producers.check_and_prepare(
                header,
                validated.origin,
                batch=batch,
                transaction_version=transaction_version,
                verification=verification,
            )
            if isinstance(checked, Duplicate):
                return AppendInfo(
                    checked.first_offset,
                    checked.last_offset,
                    checked.timestamp,
                    self.log_start_offset,
                    duplicate=True,
                )
            producer_update = checked
            if producer_update.is_aborted:
                self._index_abort_marker(producer_update, header, last_offset)
        pack_batch_start(batch, 0, first_offset, header.length, leader_epoch)
        try:
            # A batch without a producer id has not loaded this state yet. Loading replays the log,
            # so it must come before the write.
            producers = self.loaded_producers or self.producers
            self.write(batch, first_offset, last_offset, header.max_timestamp, last_offset)
        except RollDue:
            raise  # nothing was written
        except DiskFull:  # nothing was written either
            if producer_update is not None and producer_update.is_aborted:
                self.unindex_aborted(first_offset)
            raise
        except Exception as error:
            self._fail_append(error)
            raise
        try:
            if self.epochs.latest_epoch != leader_epoch:
                self.epochs.assign(leader_epoch, first_offset, write=False)
            self.log_end_offset = last_offset + 1
            self.last_append_bytes = size
            if producer_update is None:
                producers.map_end_offset = last_offset + 1
            elif (completed := producers.commit(producer_update, last_offset, now_ms)) is not None:
                producers.complete_transaction(completed)
        except Exception as error:
            self._fail_append(error)
            raise
        return AppendInfo(
            first_offset, last_offset, validated.append_time_ms, self.log_start_offset
        )

    def _fail_append(self, error: Exception) -> None:
        """Go offline: the batch may be in the file, and the next one must not reuse its offsets."""
        if not isinstance(error, DiskError):
            error = DiskError(self.directory.log_dir, f"an append ended in {error!r}")
        self.fail(error)

    def _index_abort_marker(
        self, producer: ProducerAppendInfo, marker: BatchHeader, last_offset: int
    ) -> None:
        """Index the transaction that a marker aborts, if the producer has one open."""
        aborted = self.producers.aborted_by(producer, last_offset)
        if aborted is not None:
            self.index_aborted(
                [aborted], marker.size_bytes, self.log_end_offset, last_offset, marker.max_timestamp
            )

    def index_aborted(
        self,
        aborted: list[AbortedTransaction],
        append_bytes: int,
        first_offset: int,
        last_offset: int,
        max_timestamp: int,
    ) -> None:
        """Index aborted transactions before `write` appends their markers.

        The disk might otherwise have space for the markers but not the index. After a crash the
        index is rebuilt from the markers. Raises RollDue like `write`, and DiskError on failure.
        """

        def index() -> None:
            segment = self._segment_for(append_bytes, first_offset, last_offset, max_timestamp)
            segment.indexes.txn.append(*aborted)

        with self.offline_after_error(but_disk_full=True):
            self.with_descriptors(index)

    def unindex_aborted(self, first_offset: int) -> None:
        """Undo `index_aborted` from `first_offset` on, after the markers failed to append.

        Raises DiskError on failure.
        """
        with self.offline_after_error():
            self.segments.active.indexes.txn.truncate_to(first_offset)

    def write(
        self,
        batches: memoryview,
        first_offset: int,
        last_offset: int,
        max_timestamp: int,
        offset_of_max_timestamp: int,
    ) -> None:
        """Write whole batches to the active segment, without updating other state.

        After DiskFull or RollDue nothing was written, and the call may be retried.
        """
        try:  # with_descriptors, inlined for speed
            segment = self._segment_for(len(batches), first_offset, last_offset, max_timestamp)
            segment.append(batches, last_offset, max_timestamp, offset_of_max_timestamp)
        except OutOfDescriptors:
            if not self.owner.release_descriptors():
                raise
            segment = self._segment_for(len(batches), first_offset, last_offset, max_timestamp)
            segment.append(batches, last_offset, max_timestamp, offset_of_max_timestamp)

    def _segment_for(
        self, append_bytes: int, first_offset: int, last_offset: int, max_timestamp: int
    ) -> LogSegment:
        """Return the active segment, or raise RollDue if Kafka would roll for this append."""
        active = self.segments.active
        is_due = active.base_offset == self.full_segment or active.should_roll(
            self.config, append_bytes, max_timestamp, last_offset, self.now_ms
        )
        # A segment that was begun for this append takes it, whatever its size.
        if is_due and active.base_offset != first_offset:
            raise RollDue(first_offset)
        return active

    def assign_epoch(self, leader_epoch: int) -> None:
        """Start a leader epoch at the log end offset, without writing to disk."""
        if self.epochs.latest_epoch != leader_epoch:
            self.epochs.assign(leader_epoch, self.log_end_offset, write=False)

    # Reading.

    def read(
        self,
        offset: int,
        max_bytes: int,
        *,
        end_offset: int | None = None,
        min_one: bool = True,
    ) -> FetchSlice:
        """Read about `max_bytes` of batches, starting with the one that holds `offset`.

        Reading stops before `end_offset` (default: the log end), and the last batch may be partial.
        An oversized first batch is returned whole with `min_one`, and otherwise not at all
        (KIP-74). Raises OffsetOutOfRange if `offset` is outside the log, and DiskError if the read
        fails.
        """
        if self.offline_error is not None:
            raise self.offline_error
        if not self.is_tail_known:
            self.verify_tail()
        log_end_offset = self.log_end_offset
        if offset < self.log_start_offset or offset > log_end_offset:
            raise OffsetOutOfRange(offset, self.log_start_offset, log_end_offset)
        if end_offset is None or end_offset > log_end_offset:
            end_offset = log_end_offset
        segments, cleaned_to = self.segments, self.cleaned_to
        try:
            try:  # with_descriptors, inlined for speed
                return read_slice(
                    segments, offset, max_bytes, end_offset, log_end_offset, cleaned_to, min_one
                )
            except OutOfDescriptors:
                if not self.owner.release_descriptors():
                    raise
                return read_slice(
                    segments, offset, max_bytes, end_offset, log_end_offset, cleaned_to, min_one
                )
        except DiskFull:
            raise  # only a temporary lack of descriptors
        except DiskError as error:
            self.fail(error)
            raise

    def batches(self, from_offset: int, end_offset: int | None = None) -> Iterator[memoryview]:
        """Iterate over whole raw batches in [from_offset, end_offset), with read-ahead.

        Begins at the log start offset if that is higher. The log must not be truncated meanwhile.
        """
        if self.offline_error is not None:
            raise self.offline_error
        self.verify_tail()
        end = self.log_end_offset if end_offset is None else min(end_offset, self.log_end_offset)
        return read_batches(self.segments, max(from_offset, self.log_start_offset), end)

    def first_unstable_offset(self, high_watermark: int) -> int | None:
        """Return the start of the first transaction not completed below `high_watermark`.

        The high watermark must never decrease.
        """
        producers = self.producers  # may load now, including completed transactions
        producers.on_high_watermark(high_watermark)
        offset = producers.first_unstable_offset
        return offset if offset is None else max(offset, self.log_start_offset)

    def remove_expired_producers(self, now_ms: int) -> int:
        """Run `producer_expiry` without a pause, and return how many producers it removed."""
        return sum(self.producer_expiry(now_ms))

    def producer_expiry(self, now_ms: int) -> Iterator[int]:
        """Expire producers by `producer.id.expiration.ms`, in the steps of `ProducerState`."""
        if self.loaded_producers is not None:
            self.ages.expire_producers(self.loaded_producers, now_ms)
            yield from self.loaded_producers.expiry(now_ms)

    def roll(self, now_ms: int, *, first_offset: int = 0) -> bool:
        """Start a segment at the log end, or at `first_offset` if that is higher.

        Returns False if the empty active segment already starts there. Raises DiskError on failure,
        and has begun no segment after DiskFull. It waits for the disk if the log
        `needs_epoch_save`. After a roll above the log end, the caller must move that end.
        """
        base_offset = max(first_offset, self.log_end_offset)
        active = self.segments.active
        if active.base_offset == base_offset:
            assert not active.size, f"{self} has records at its end offset"
            return False
        with self.offline_after_error(but_disk_full=True):
            producers = self.producers
            if self.needs_epoch_save:
                self.epochs.flush(self.log_end_offset)
            self.checkpoint_queue[self] = None
            self.directory.roll(self.segments, base_offset, self.config, now_ms)
            producers.map_end_offset = base_offset
            # Without this snapshot, a start replays from an earlier one, and retention rebuilds it.
            with suppress(DiskFull):
                snapshot = self.with_descriptors(partial(producers.take_snapshot, sync=False))
                if snapshot is not None:
                    self.directory.note_unsynced(snapshot)
        return True

    def roll_for(self, due: RollDue) -> None:
        """Start the segment that an append has just asked for. Raises DiskError on failure."""
        try:
            self.with_descriptors(partial(self.roll, self.now_ms, first_offset=due.base_offset))
        except DiskFull:
            raise  # it may be tried again
        except Exception as error:
            self._fail_append(error)
            raise

    def sync_active_segment(self) -> None:
        """Wait until the active segment's records are durable. Raises DiskError on failure."""
        with self.offline_after_error(but_disk_full=True):
            file = self.with_descriptors(lambda: self.segments.active.file)
            with syncing():
                file.fsync()

    def with_roll[T](self, append: Callable[[], T]) -> T:
        """Do as `Partition.with_roll` does, for a log without one, such as the metadata log."""
        try:
            return append()
        except RollDue as due:
            self.roll_for(due)
        return append()

    def begin_cut(self) -> None:
        """Abort any cleaning before a truncation. The caller syncs the directory."""
        self.durability.note_cut()
        self.take_back_swap()

    def take_back_swap(self) -> None:
        """Rename a pending swap segment so that crash recovery will not install it."""
        if self.swapped_in is not None:
            self.swapped_in.rename(file_names.CLEANED)
            self.swapped_in = None

    def replay(self, producers: ProducerState) -> None:
        """Rebuild the producer state up to the log end offset."""
        replay_producers(
            producers, self.segments, end_offset=self.log_end_offset, now_ms=self.now_ms
        )

    def producers_at(self, offset: int) -> ProducerState:
        """Rebuild the producer state as it was at `offset`, apart from the current one."""
        earlier = [each for each in self.producers.snapshots.offsets if each <= offset]
        producers = ProducerState(
            self._disk,
            self.directory.path,
            expiration_ms=self.config.producer_id_expiration_ms,
            names=map(snapshot_name, earlier),
        )
        replay_producers(producers, self.segments, end_offset=offset, now_ms=self.now_ms)
        return producers

    def with_descriptors[T](self, use: Callable[[], T]) -> T:
        """Call `use`, and retry once after freeing descriptors if it runs out of them."""
        try:
            return use()
        except OutOfDescriptors:
            if not self.owner.release_descriptors():
                raise
            return use()

    def verify_tail(self) -> None:
        """Check once that the log ends at the offset and epoch that the clean shutdown recorded.

        Raises DiskError if the tail cannot be read.
        """
        if self.is_tail_known:
            return
        try:
            end_offset = self.with_descriptors(self.segments.active.next_offset)
            self.with_descriptors(partial(self._verify_epochs, end_offset))
        except CorruptBatch as error:
            failure = DiskError(self.directory.path, f"{error}, although the last stop was clean")
            self.fail(failure)
            raise failure from error
        except UnknownFormat as error:
            self.fail(error)
            raise
        self.is_tail_known = True
        self.epochs.verify = None
        if end_offset != self.log_end_offset:
            logger.warning(
                "%s ends at offset %d, but the last clean stop recorded %d",
                self.directory.path,
                end_offset,
                self.log_end_offset,
            )
        if self.reconcile(end_offset):
            self.epochs.begin_write()()

    def _verify_epochs(self, end_offset: int) -> None:
        """Complete the leader epochs if they do not fit the last batch."""
        epochs, segments = self.epochs, list(self.segments)
        if not lacks_last_epoch(epochs, segments, self.log_start_offset):
            return
        # This broker may have been elected since the start.
        elected = [epoch for epoch, offset in epochs.entries if offset == self.log_end_offset]
        add_missing_epochs(epochs, segments)
        epochs.truncate_from_start(self.log_start_offset)
        if elected and elected[0] > (epochs.latest_epoch or 0):
            epochs.assign(elected[0], end_offset, write=False)

    def reconcile(self, end_offset: int) -> bool:
        """Fit the log's state to segments that end at `end_offset`, and tell its owner.

        It runs whenever the log is opened or shortened, and no other code lowers these: the log
        start offset, the high watermark, the recovery point, the compacted part, the leader epochs
        and the producers. Producers that are not loaded yet follow when they are.

        Returns True if leader epochs were dropped at the end. The caller must then write them
        before the next append. Raises DiskError if the producers cannot be rebuilt.
        """
        active_base_offset = self.segments.active.base_offset
        assert active_base_offset <= end_offset, f"{self} has a segment behind offset {end_offset}"
        is_shortened = end_offset < self.log_end_offset
        if end_offset != self.log_end_offset:
            self.log_end_offset = end_offset
            self.durability.note_end(end_offset, active_base_offset)
        self.log_start_offset = min(self.log_start_offset, end_offset)
        if self.cleaned_to is not None:
            self.cleaned_to = min(self.cleaned_to, end_offset)
        self.checkpoint_queue[self] = None
        # An epoch at an unchanged end is that of a leader which has not written yet.
        drops_epochs = self.epochs.truncate_from_end(end_offset + (not is_shortened), write=False)
        self.epochs.truncate_from_start(self.log_start_offset)
        self.owner.fit_to_log()
        if (producers := self.loaded_producers) is not None:
            if producers.map_end_offset > end_offset:
                self.with_descriptors(partial(self.replay, producers))
            producers.on_log_start_offset_incremented(self.log_start_offset)
        return drops_epochs

    # Failure.

    def fail(self, error: DiskError) -> None:
        """Take the log offline for reads and writes after a disk failure."""
        if self.offline_error is None:
            what = f"{self.topic}-{self.partition}: {error}"
            self.offline_error = DiskError(self.directory.log_dir, what)
            for segment in self.segments:
                segment.release()

    @contextmanager
    def offline_after_error(self, *, but_disk_full: bool = False) -> Iterator[None]:
        """Take the log offline on DiskError, except for DiskFull with `but_disk_full`."""
        try:
            yield
        except DiskError as error:
            if not (but_disk_full and isinstance(error, DiskFull)):
                self.fail(error)
            raise
