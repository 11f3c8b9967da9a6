"""One replica of a partition: the log, leader epoch, high watermark, and waiting requests.

A leader's high watermark follows its own log end, or the flushed part of the log if
`flush.messages` or `kbroker.log.sync` demands a flush, and the slowest follower that counts
(`followers.py`). It stands still while the ISR is smaller than `min.insync.replicas`. A follower's
high watermark is what its leader says. It moves up only in `advance_high_watermark`.

A Produce calls `append_validated` and `acks_future`. The broker's own writers call `append`.
A write's future belongs to the leadership in which it was made (`commit_queue.py`).

Three jobs are functions of modules above this one: `isr_upkeep` tracks a leader's followers,
`follower_writes` writes a follower's log, and `deletion` serves DeleteRecords.
"""

import logging
from functools import partial
from typing import TYPE_CHECKING

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import (
    DiskError,
    DiskFull,
    OutOfDescriptors,
    RollDue,
    SequenceGap,
    is_out_of_space,
)
from kbroker.storage.log.validator import validate
from kbroker.storage.record.batch import INT64_MAX
from kbroker.wire.errors import ErrorCode, RequestError

from .commit_queue import CommitFuture, CommitQueue
from .followers import Followers
from .pending_flush import PendingFlush

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.controller.image.metadata_image import PartitionImage
    from kbroker.storage.disk.interface import FileRange
    from kbroker.storage.errors import StorageError
    from kbroker.storage.log.append_info import AppendInfo
    from kbroker.storage.log.reader import FetchSlice
    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.log.validator import ValidatedBatch
    from kbroker.storage.log_config import LogConfig
    from kbroker.storage.producer.transaction_verification import Verification

    from .counts import TopicCounts
    from .followers import IsrChange
    from .interfaces import IsrKeeper, PartitionListener, PartitionStore


ISOLATION_READ_COMMITTED = 1
ACKS_ALL, ACKS_LEADER, ACKS_NONE = -1, 1, 0

logger = logging.getLogger("kbroker.partition")
NO_LEADER_EPOCH = -1
UNCOUNTED_BYTES = INT64_MAX  # makes listeners count the bytes themselves
ONLY_OFFSETS = 0  # no bytes: a fetch goes on waiting, but its response will have the new offsets
# After a leader change, a batch can overtake one that was refused with NOT_LEADER_OR_FOLLOWER.
# OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka raise its epoch and resend stored batches, so
# for this long a gap in the sequence gets NOT_LEADER_OR_FOLLOWER too.
RETRIABLE_GAPS_MS = 5000


class Partition:
    """This broker's replica of a partition."""

    __slots__ = (
        "_commits",
        "_end_listeners",
        "_gaps_retriable_until_ms",
        "_isr",
        "_listeners",
        "_store",
        "counts",
        "deletions",
        "epoch_start",
        "flushing",
        "followers",
        "high_watermark",
        "index",
        "is_being_added",
        "is_electable",
        "isr_keeper",
        "leader_epoch",
        "leader_id",
        "log",
        "node_id",
        "offline",
        "on_new_epoch",
        "on_offline",
        "on_start_moved",
        "removed",
        "replicas",
        "request_flush",
        "topic",
        "topic_id",
        "unsaved_high_watermarks",
    )

    def __init__(
        self,
        topic: str,
        index: int,
        topic_id: bytes,
        log: Log,
        state: PartitionImage,
        node_id: int,
        high_watermark: int,
        request_flush: Callable[[Partition], None],
        store: PartitionStore,
        isr_keeper: IsrKeeper,
    ) -> None:
        self.topic = topic
        self.index = index
        self.topic_id = topic_id
        self.log = log
        self.node_id = node_id
        self.high_watermark = log.clamp(high_watermark)
        log.owner = self
        self.offline = False
        # Set on a follower, whose leader must learn of these events.
        self.on_offline: Callable[[Partition], None] | None = None
        self.on_start_moved: Callable[[Partition], None] | None = None
        # Called after the first append in a leader epoch. The table sets it.
        self.on_new_epoch: Callable[[Partition], None] | None = None
        self.removed = False
        self.counts: TopicCounts | None = None  # while metrics are on
        self.request_flush = request_flush
        self._store = store
        self.unsaved_high_watermarks = store.unsaved_high_watermarks
        self.isr_keeper = isr_keeper
        self.flushing: PendingFlush | None = None
        self._listeners: dict[PartitionListener, None] = {}  # for the high watermark
        self._end_listeners: dict[PartitionListener, None] = {}  # for the log end: followers
        self._commits = CommitQueue(self.high_watermark)  # open only while this broker leads
        self._commits.close(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        self.deletions: CommitQueue | None = None  # waiters for the low watermark
        self.leader_id = self.leader_epoch = -1
        self.epoch_start = 0  # log end offset when this leader's epoch began
        self._gaps_retriable_until_ms: int | None = None
        self.followers: Followers | None = None  # only on a leader with followers
        if self.high_watermark < high_watermark:
            self.unsaved_high_watermarks[self] = None
        self.apply(state)

    def __str__(self) -> str:
        return f"{self.topic}-{self.index}"

    # --- leadership

    def apply(self, state: PartitionImage) -> None:
        """Apply the partition's state from the metadata image."""
        led = self.is_leader
        followed = not led and self.leader_id >= 0
        epochs_on = state.leader_epoch - self.leader_epoch
        self.leader_id = state.leader
        self.leader_epoch = state.leader_epoch
        self.replicas = state.replicas
        self._isr = state.isr
        self.is_electable = self.node_id in state.isr or self.node_id in state.elr
        self.is_being_added = self.node_id in state.adding_replicas
        leads = self.is_leader
        keeps_leading = led and leads and epochs_on in (0, 1)
        if not keeps_leading:
            # Another broker may lead, or may have led meanwhile, with different records.
            self._fail_waiting(ErrorCode.NOT_LEADER_OR_FOLLOWER)
            if leads and not self.offline:
                self._commits = CommitQueue(self.high_watermark)
                if state.leader_epoch > 0 and (followed or self.is_replicated):
                    self._gaps_retriable_until_ms = self.isr_keeper.now_ms() + RETRIABLE_GAPS_MS
        if epochs_on and leads and not self.offline:
            self.unsaved_high_watermarks[self] = None
            self.epoch_start = self.log.log_end_offset
            self.log.assign_epoch(self.leader_epoch)
        if not leads or len(state.replicas) == 1:
            self.followers = None
        elif self.followers is None or not keeps_leading:
            # Follower state is stale if another broker may have led meanwhile.
            self.followers = Followers(
                self.node_id, self.isr_keeper, state, self.epoch_start, self.isr_keeper.now_ms()
            )
        else:
            isr = self.followers.isr
            self.followers.apply(state, self.epoch_start, self.isr_keeper.now_ms())
            self.note_isr(isr)
        if leads and not self.offline:
            self.maybe_advance_high_watermark()
            self.note_low_watermark()
        if epochs_on:
            self.wake(None)

    def reconfigure(self, config: LogConfig) -> None:
        """Apply a changed topic configuration."""
        self.log.update_config(config)
        if self.is_leader and not self.offline:
            self.maybe_advance_high_watermark()  # min.insync.replicas may have become smaller

    @property
    def is_leader(self) -> bool:
        return self.leader_id == self.node_id

    @property
    def is_replicated(self) -> bool:
        return len(self.replicas) > 1

    @property
    def leadership(self) -> object:
        """An object that stays the same while this broker leads without interruption."""
        return self._commits

    @property
    def isr(self) -> list[int]:
        """The ISR. On a leader it reflects controller responses ahead of the metadata."""
        return self._isr if self.followers is None else self.followers.isr

    def check_leader(self, current_leader_epoch: int) -> None:
        """Raise RequestError unless this broker leads at the client's epoch (KIP-320).

        Epoch -1 matches any. Other negative epochs count as stale.
        """
        if current_leader_epoch != NO_LEADER_EPOCH or self.removed or self.offline:
            self.check_epoch(current_leader_epoch)  # this test spares a Produce the call
        if self.leader_id != self.node_id:
            raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER)

    def check_epoch(self, current_leader_epoch: int) -> None:
        """Raise RequestError if the replica is removed, offline or not at the client's epoch."""
        if self.removed:
            raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        if self.offline:
            raise RequestError(ErrorCode.KAFKA_STORAGE_ERROR)
        if current_leader_epoch != NO_LEADER_EPOCH:
            if current_leader_epoch < self.leader_epoch:
                raise RequestError(ErrorCode.FENCED_LEADER_EPOCH)
            if current_leader_epoch > self.leader_epoch:
                raise RequestError(ErrorCode.UNKNOWN_LEADER_EPOCH)

    @property
    def is_behind(self) -> bool:
        """Whether this is a new leader whose high watermark may still trail earlier leaders'."""
        return self.is_leader and self.high_watermark < self.epoch_start

    def check_min_isr(self) -> None:
        """Raise RequestError if the ISR is too small for acks=all.

        The minimum is capped at the number of replicas.
        """
        if self.followers is not None and self._lacks_replicas(self.followers):
            raise RequestError(ErrorCode.NOT_ENOUGH_REPLICAS)

    def _lacks_replicas(self, followers: Followers) -> bool:
        in_sync = len(followers.isr)
        return in_sync < self.log.config.min_insync_replicas and in_sync < len(self.replicas)

    def ask_for_isr(self, change: IsrChange | None) -> None:
        """Send the change to the controller, if there is one."""
        if change is not None:
            self.isr_keeper.ask(self, change)

    def note_isr(self, before: list[int]) -> None:
        """React to a leader's new ISR. A shrink wakes followers, which must fetch to rejoin."""
        assert self.followers is not None
        self.ask_for_isr(self.followers.expand(self.high_watermark, self.log_start_offset))
        old, new = set(before), set(self.followers.isr)
        if self.counts is not None:
            self.counts.isr_shrinks += bool(old - new)
            self.counts.isr_expands += bool(new - old)
        if old - new:
            self.wake_followers()

    # --- writing

    def append_validated(
        self,
        batch: ValidatedBatch,
        now_ms: int,
        verification: Verification | None,
        transaction_version: int = -1,
        acks: int = ACKS_ALL,
    ) -> AppendInfo:
        """Append a batch as the leader, move the high watermark, and wake waiting fetches.

        Raises the errors of `Log.append`, but a new leader raises RequestError for a gap in the
        sequence. After RollDue, repeat it in `with_roll`.
        """
        log = self.log
        try:
            info = log.append(
                batch,
                leader_epoch=self.leader_epoch,
                now_ms=now_ms,
                transaction_version=transaction_version,
                verification=verification,
            )
        except DiskError as error:
            self.note_failure(error)
            raise
        except SequenceGap as gap:
            until_ms = self._gaps_retriable_until_ms
            if until_ms is not None and self.isr_keeper.now_ms() < until_ms:
                raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER) from gap
            raise
        if info.duplicate:
            return info
        if info.first_offset == self.epoch_start and self.on_new_epoch is not None:
            self.on_new_epoch(self)
        if (counts := self.counts) is not None:
            counts.bytes_in += log.last_append_bytes
            counts.records_in += info.last_offset - info.first_offset + 1
        flush_messages = log.config.flush_messages
        if flush_messages < INT64_MAX and log.unflushed_records >= flush_messages:
            is_alone = self.followers is None and self.flushing is None
            if acks != ACKS_ALL and is_alone and log.config.syncs_by_default:
                # On a single Kafka broker, a record can be read as soon as it is acknowledged.
                self.advance_high_watermark(log.log_end_offset)
                self.request_flush(self)
            else:
                self.begin_flush(info.first_offset)  # the high watermark moves after the flush
        elif self.followers is None:
            # A sole replica commits now. If a flush is pending, the end of that flush commits.
            if self.flushing is None:
                self.advance_high_watermark(log.log_end_offset)
        else:
            self.maybe_advance_high_watermark()  # it moves only if the leader is alone in the ISR
        if self._end_listeners:  # the waiting fetches of followers
            _notify(self._end_listeners, log.last_append_bytes)
        return info

    def acks_future(self, appended: AppendInfo, acks: int) -> CommitFuture | None:
        """Return the future that a producer must wait for, or None if `acks` is satisfied.

        Call it right after the append, with no await in between, since the leader may change.
        """
        if acks == ACKS_ALL:
            if appended.last_offset >= self.high_watermark:
                return CommitFuture(self._commits, appended.last_offset)
        elif self.flushing is not None and not self.log.config.syncs_by_default:
            return self.flushing.add_write(appended.last_offset)
        return None

    def append(
        self,
        records: memoryview,
        now_ms: int,
        origin: Origin,
        verification: Verification | None = None,
        transaction_version: int = -1,
    ) -> CommitFuture:
        """Validate and append a batch in one step, and return the future for its commit.

        Raises StorageError if nothing was written.
        """
        batch = validate(records, self.log.config, now_ms, origin)
        append = partial(self.append_validated, batch, now_ms, verification, transaction_version)
        info = self.with_roll(append, self.request_flush, may_sync=True)
        return CommitFuture(self._commits, info.last_offset)

    def with_roll[T](
        self, append: Callable[[], T], request_flush: Callable[[Partition], None], *, may_sync: bool
    ) -> T:
        """Call a leader's or a follower's `append`. If it needs a new segment, roll and repeat it.

        `request_flush` is called for the finished segment. Unsaved leader epochs or a pending flush
        make this raise RollDue, unless it `may_sync` on the event loop. Raises DiskError if the
        roll fails.
        """
        try:
            return append()
        except RollDue as due:
            flushing = self.flushing
            needs_flush = flushing is not None and flushing.held_from < self.log.log_end_offset
            if (self.log.needs_epoch_save or needs_flush) and not may_sync:
                raise
            try:
                # Kafka flushes before the next append. Otherwise a power loss could leave a gap
                # before the new segment, of records that the followers have and will commit.
                if needs_flush:
                    self.log.sync_active_segment()
                self.log.roll_for(due)
            except DiskError as error:
                self.note_failure(error)
                raise
        request_flush(self)
        return append()

    def begin_flush(self, held_from: int) -> None:
        """Hold back the records from `held_from` on until they are flushed."""
        if self.flushing is None:
            self.flushing = PendingFlush(held_from)
        self.request_flush(self)

    def log_end_future(self) -> CommitFuture:
        """Return the future for the commit of all that the log holds now."""
        return CommitFuture(self._commits, self.log.log_end_offset - 1)

    def sync_future(self) -> CommitFuture | None:
        """Return the future for the sync of all that the log holds now, if commits wait for one."""
        flushing = self.flushing
        return None if flushing is None else flushing.add_write(self.log.log_end_offset - 1)

    def append_local(
        self,
        batch: bytearray | memoryview,
        now_ms: int,
        verification: Verification | None = None,
    ) -> CommitFuture:
        """Append a coordinator's batch and return the future for its commit.

        Raises RequestError or StorageError if nothing was written.
        """
        self.check_leader(-1)
        return self.append(memoryview(batch), now_ms, Origin.COORDINATOR, verification)

    def append_marker(
        self, marker: bytearray, now_ms: int, transaction_version: int
    ) -> CommitFuture:
        """Append a transaction marker. Returns and raises like `append_local`."""
        self.check_leader(-1)
        future = self.append(
            memoryview(marker), now_ms, Origin.COORDINATOR, transaction_version=transaction_version
        )
        # Reads do this too, but without readers completed transactions would pile up.
        self.log.producers.on_high_watermark(self.high_watermark)
        if self.followers is None:
            # A read_committed consumer may have gained more than this batch.
            self.wake_consumers(UNCOUNTED_BYTES)
        return future

    def begin_verification(
        self, producer_id: int, epoch: int, sequence: int, *, bumps_epoch: bool, now_ms: int
    ) -> Verification:
        """Begin verifying that the partition is in a transaction. See ProducerState.

        Raises RequestError if this broker does not lead, and StorageError if the producer state
        cannot be used.
        """
        self.check_leader(-1)
        return self.log.producers.begin_verification(
            producer_id, epoch, sequence, bumps_epoch=bumps_epoch, now_ms=now_ms
        )

    def flushed(self, end_offset: int) -> None:
        """Count the records below `end_offset` as on disk, unless they were truncated since."""
        flushing, log = self.flushing, self.log
        if flushing is None:
            return
        if log.unflushed_records >= log.config.flush_messages:
            self.request_flush(self)
            flushing.advance(min(end_offset, log.recovery_point))
        else:
            self.flushing = None
            flushing.advance(log.log_end_offset)
            flushing.ended.set()
        if self.is_leader:
            self.maybe_advance_high_watermark()
            self.wake(UNCOUNTED_BYTES)  # may cover several appends

    def maybe_advance_high_watermark(self) -> None:
        """Advance the leader's high watermark to the end of what the whole ISR has."""
        end = self.log.log_end_offset if self.flushing is None else self.flushing.held_from
        if self.followers is not None:
            if self._lacks_replicas(self.followers):
                return
            end = self.followers.committed_end(end, self.isr_keeper.now_ms())
        if end > self.high_watermark:
            self.advance_high_watermark(end)

    def advance_high_watermark(self, high_watermark: int) -> None:
        """Raise the high watermark, and complete the writes and fetches that waited for it."""
        has_risen = high_watermark > self.high_watermark
        self.high_watermark = high_watermark
        self.unsaved_high_watermarks[self] = None
        self._commits.release(high_watermark)
        if has_risen and self._listeners:  # the waiting fetches of consumers
            # With other replicas, several appends may have been committed at once.
            is_alone = self.followers is None and self.is_leader
            appended_bytes = self.log.last_append_bytes if is_alone else UNCOUNTED_BYTES
            _notify(self._listeners, appended_bytes)
        if self._end_listeners:
            # The followers' fetch sessions must put the new high watermark in their next response.
            _notify(self._end_listeners, ONLY_OFFSETS)

    def low_watermark(self) -> int:
        """Return the lowest log start offset among the live replicas."""
        start = self.log.log_start_offset
        return start if self.followers is None else self.followers.lowest_start(start)

    def note_low_watermark(self) -> None:
        """Complete the deletions whose offset the low watermark has reached."""
        if self.deletions is not None:
            self.deletions.release(self.low_watermark())
            if self.deletions.watermark >= self.log.log_start_offset:
                self.deletions = None

    # --- LogOwner

    def fit_to_log(self) -> None:
        """Keep this replica's offsets within a log that was shortened (`Log.reconcile`)."""
        log = self.log
        end_offset = log.log_end_offset
        if self.flushing is not None:
            self.flushing.truncate(end_offset)
        high_watermark = log.clamp(self.high_watermark)
        if high_watermark != self.high_watermark:
            self.high_watermark = high_watermark
            self.unsaved_high_watermarks[self] = None
            self.wake(None)
        if self._commits.error is None and self.epoch_start > end_offset:
            # It was elected before the log's first use, which has found it shorter.
            self._commits.watermark = high_watermark
            self.epoch_start = end_offset
            log.assign_epoch(self.leader_epoch)
            if self.followers is not None:
                self.followers.epoch_start = end_offset

    def release_descriptors(self) -> bool:
        return self._store.release_descriptors()

    # --- reading

    def read(
        self, offset: int, bytes_max: int, isolation_level: int, *, min_one: bool
    ) -> FetchSlice:
        """Read committed batches, starting with the one that holds `offset`.

        Raises OffsetOutOfRange if the offset is outside the log.
        """
        end_offset = self.readable_end(isolation_level)
        return self.log.read(offset, bytes_max, end_offset=end_offset, min_one=min_one)

    def readable_end(self, isolation_level: int) -> int:
        """Return the high watermark, or the last stable offset for read_committed (KIP-98)."""
        if isolation_level == ISOLATION_READ_COMMITTED:
            return self.last_stable_offset
        return self.high_watermark

    @property
    def last_stable_offset(self) -> int:
        unstable = self.log.first_unstable_offset(self.high_watermark)
        return self.high_watermark if unstable is None else min(unstable, self.high_watermark)

    @property
    def log_start_offset(self) -> int:
        return self.log.log_start_offset

    @property
    def log_end_offset(self) -> int:
        return self.log.log_end_offset

    @property
    def log_size(self) -> int:
        """The total size of the log's batches in bytes."""
        return self.log.size

    def read_local(self, offset: int, bytes_max: int) -> FileRange | None:
        """Read batches from `offset` for a coordinator, ignoring the high watermark.

        The last batch may be partial. Returns None at the log end. Raises StorageError if the read
        fails.
        """
        return self.log.read(offset, bytes_max).records

    # --- listeners

    def add_listener(self, listener: PartitionListener, *, for_end: bool = False) -> None:
        """Subscribe to moves of the high watermark, or with `for_end` of the log end offset."""
        (self._end_listeners if for_end else self._listeners)[listener] = None

    def remove_listener(self, listener: PartitionListener) -> None:
        self._listeners.pop(listener, None)
        self._end_listeners.pop(listener, None)

    def wake(self, appended_bytes: int | None = None) -> None:
        """Tell waiting fetches of appended bytes, or ONLY_OFFSETS. None makes them respond."""
        _notify(self._listeners, appended_bytes)
        _notify(self._end_listeners, appended_bytes)

    def wake_consumers(self, appended_bytes: int) -> None:
        """Tell the waiting fetches of consumers how many bytes they have gained."""
        _notify(self._listeners, appended_bytes)

    def wake_followers(self) -> None:
        """Make the waiting fetches of followers respond."""
        _notify(self._end_listeners, None)

    def start_moved(self) -> None:
        """Notify listeners and the fetcher that retention has advanced the log start offset."""
        self.wake(ONLY_OFFSETS)
        if self.on_start_moved is not None:
            self.on_start_moved(self)

    # --- failure and removal

    def note_unreadable(self, error: StorageError) -> None:
        """Report a failed read, and go offline if the log has failed."""
        if isinstance(error, OutOfDescriptors):
            self._store.release_descriptors()
        if not self.offline:
            self._store.report_trouble(f"{self.topic}-{self.index} cannot be read", error)
        if self.log.is_offline:
            self.go_offline()

    def note_unsynced(self, error: DiskFull) -> None:
        """Report a flush that must wait for disk space or descriptors."""
        if isinstance(error, OutOfDescriptors):
            self._store.release_descriptors()
        self._store.report_trouble(f"{self.topic}-{self.index} cannot be synced", error)

    def note_failure(self, error: DiskError) -> None:
        """Report a failed append, and go offline if the log has failed."""
        if self.log.is_offline:
            logger.error("%s-%d is offline: %s", self.topic, self.index, error)
            self.go_offline()
        else:
            self._store.report_trouble(f"{self.topic}-{self.index} cannot be written", error)
            if is_out_of_space(error):
                self._store.on_full(self)

    def go_offline(self) -> None:
        """Go offline: waiting and future requests fail with KAFKA_STORAGE_ERROR."""
        self.offline = True
        if self.on_offline is not None:
            self.on_offline(self)
        self._store.report_failure(self.log.directory.log_dir)
        self._release(ErrorCode.KAFKA_STORAGE_ERROR)

    def replace_log(self, log: Log) -> None:
        """Switch to a caught-up copy of the log in another directory."""
        assert log.log_end_offset == self.log.log_end_offset, f"{log} is no copy of {self.log}"
        self.log.owner, log.owner = self._store, self
        self.log = log
        if self.is_leader:
            log.assign_epoch(self.leader_epoch)
        self.unsaved_high_watermarks[self] = None
        if self.flushing:
            self.request_flush(self)

    def remove(self) -> None:
        """Mark the replica as deleted and fail its waiters."""
        self.removed = True
        self.log.owner = self._store
        if self.followers is not None:
            self.followers.forget_reporters()
        self._release(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)

    def _fail_waiting(self, why: ErrorCode) -> None:
        """Fail every pending write of the leadership that has just ended."""
        self._commits.close(why)
        if self.flushing is not None:
            self.flushing.fail_writes(why)
        if self.deletions is not None:
            self.deletions.close(why)
            self.deletions = None

    def _release(self, why: ErrorCode) -> None:
        self._fail_waiting(why)
        if self.flushing is not None:
            self.flushing.ended.set()
        self.wake(None)


def _notify(listeners: dict[PartitionListener, None], appended_bytes: int | None) -> None:
    for listener in listeners:
        listener.progress(appended_bytes)
