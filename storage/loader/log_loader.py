"""Opens a log: a clean stop's log is taken as it is, one that a crash left is recovered.

After a clean stop nothing is read but the directory, the leader epochs and the transaction indexes.
The sizes of the segments vouch for the end offset (`clean_shutdown_sizes`), and the epochs are
checked when the log is first used. If the sizes are unknown the end is read, and if records are
missing there the last segment is recovered. A log with a batch of a later format is not opened
(UnknownFormat), and not changed.

Releases 0.16 and 0.17 inserted another replica's batches into gaps, and kept `kbroker.gaps` until
they had finished. Such a log may have aborted records that no index lists, so all of it is
recovered.
"""

import logging
from contextlib import contextmanager
from operator import call
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage import file_names
from kbroker.storage.checkpoint.checkpoint_files import PARTITION_METADATA
from kbroker.storage.checkpoint.leader_epoch_cache import LeaderEpochCache
from kbroker.storage.disk.delayed_deletion import Deletions
from kbroker.storage.errors import CorruptFile, StorageError
from kbroker.storage.log.flush import flush
from kbroker.storage.log.lifecycle import release_descriptors
from kbroker.storage.log.owner import DEFAULT_OWNER
from kbroker.storage.log.partition_directory import PartitionDirectory
from kbroker.storage.log.recovery_point import Durability
from kbroker.storage.log.unified_log import Log
from kbroker.storage.segment.log_segments import Segments

from .segment_loader import FoundSegments

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from random import Random

    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log.owner import LogOwner
    from kbroker.storage.log_config import LogConfig

    from .clean_shutdown_sizes import ClosedLog
    from .recovery import Recovery

logger = logging.getLogger("kbroker.storage.log_opening")
# These modules are imported late, and an admin client can set only the levels of existing loggers.
logging.getLogger("kbroker.storage.aside")
logging.getLogger("kbroker.storage.recovery")


class UnknownLogDirectory(StorageError):
    """A directory's name is not that of a partition."""


def open_log(
    disk: Disk,
    directory: str,
    config: LogConfig,
    *,
    now_ms: int,
    rng: Random,
    clean: bool = False,
    recovery_point: int | None = None,
    log_start_offset: int = 0,
    high_watermark: int = 0,
    cleaned_to: int | None = None,
    closed: ClosedLog | None = None,
    topic_id: bytes | None = None,
    is_identified: bool = False,
    deletions: Deletions | None = None,
    checkpoint_queue: dict[Log, None] | None = None,
    keeps_synced: bool = False,
    is_copy: bool = False,
    owner: LogOwner = DEFAULT_OWNER,
    spend_reserve_on: Callable[[Callable[[], object]], object] = call,
    finishes_recovery: bool = True,
) -> Log:
    """Open or create the log in `directory` (`.../topic-3`).

    `clean` means that the log directory was closed cleanly, and `closed` is what that stop
    recorded. The four offsets come from the checkpoints, with None for unknown. `topic_id` is
    written to a new log, and `is_identified` means that the caller has already verified it. Deleted
    files wait in `deletions`, which logs may share. The log adds itself to `checkpoint_queue` when
    its recovery point or log start offset may have changed.

    Damage below the recovery point, which no crash causes, is an error. Only a future log, or one
    that `is_copy` of other brokers' replicas, is truncated there as in Kafka. After a crash a log
    continues past missing offsets, as in Kafka, but a Raft log (`keeps_synced`) ends at the gap.

    Without `finishes_recovery`, the caller must call `finish_recovery` before the log is used.
    Raises DiskError if the disk fails, and CorruptFile for damage that is not repaired.
    """
    parsed = file_names.parse_partition_dir(directory.rpartition("/")[2])
    if parsed is None:
        raise UnknownLogDirectory(f"{directory} is not the directory of a partition")
    recorded = _Recorded(clean, closed, recovery_point, log_start_offset, high_watermark)
    opening = _Opening(
        disk,
        directory,
        config,
        recorded,
        now_ms,
        rng,
        keeps_synced=keeps_synced,
        is_copy=is_copy or bool(parsed.mark),
    )
    with opening.released_after_error():
        if disk.is_dir(directory):
            opening.load(is_identified=is_identified)
            if not parsed.mark:  # a future log loses nothing, since it is copied from the log
                opening.report_losses(is_compacted=config.compacts or cleaned_to is not None)
        else:
            opening.create()
        log = opening.build_log(
            parsed.topic,
            parsed.partition,
            verified_topic_id=topic_id if is_identified else None,
            deletions=Deletions() if deletions is None else deletions,
            checkpoint_queue={} if checkpoint_queue is None else checkpoint_queue,
            owner=owner,
            spend_reserve_on=spend_reserve_on,
        )
        log.cleaned_to = cleaned_to
        _fit_to_segments(log)
        if opening.has_gaps_file:
            flush(log)  # first, since nothing would repeat the recovery without that file
            disk.unlink(f"{directory}/{file_names.GAPS}")
            log.directory.sync()
        if opening.is_recovered and finishes_recovery:
            finish_recovery(log)
        elif opening.is_recovered:
            release_descriptors(log)
        if (
            topic_id is not None
            and not is_identified
            and (opening.is_new or log.directory.topic_id is None)
        ):
            log.directory.assign_topic_id(topic_id)
    return log


class _Recorded(NamedTuple):
    """The state of a log according to the checkpoints and the last stop. See `open_log`."""

    clean: bool
    closed: ClosedLog | None
    recovery_point: int | None
    log_start_offset: int
    high_watermark: int

    @property
    def synced_offset(self) -> int:
        """The recovery point, or 0 if it is unknown."""
        return self.recovery_point or 0

    @property
    def reached_offset(self) -> int:
        """The largest end offset that the log is known to have had."""
        closed_at = self.closed.end_offset if self.closed else 0
        return max(self.synced_offset, self.high_watermark, closed_at)

    @property
    def shortened(self) -> set[int]:
        """The base offsets of the segments that have shrunk or gone since a clean stop."""
        return self.closed.shortened if self.closed else set()


class _Opening:
    """A log that is being opened: `create` or `load` prepares its files, then `build_log` runs."""

    def __init__(
        self,
        disk: Disk,
        directory: str,
        config: LogConfig,
        recorded: _Recorded,
        now_ms: int,
        rng: Random,
        *,
        keeps_synced: bool,
        is_copy: bool,
    ) -> None:
        self._disk = disk
        self._directory = directory
        self._config = config
        self._recorded = recorded
        self._now_ms = now_ms
        self._rng = rng
        self._keeps_synced = keeps_synced
        self._is_copy = is_copy
        self._found = FoundSegments(disk, directory, config, now_ms, rng)
        self._had_segments = False
        self._end_offset = self._recovery_point = recorded.log_start_offset
        self._epochs: LeaderEpochCache | None = None
        self._recovery: Recovery | None = None  # if the log was recovered or restarted
        self.is_new = False
        self.is_recovered = False

    @property
    def has_gaps_file(self) -> bool:
        return self._found.has_gaps_file

    @contextmanager
    def released_after_error(self) -> Iterator[None]:
        """Close the segments' files if the block fails.

        The traceback would keep them open and mapped, even while the next attempt truncates them.
        """
        try:
            yield
        except BaseException:
            for segment in self._found.segments:
                segment.release()
            raise

    def create(self) -> None:
        """Create the directory, with one empty segment.

        They are synced with the log's first flush or at a clean stop, so creating a topic waits for
        only one sync, that of the metadata log.
        """
        self.is_new = True
        self._disk.make_dir(self._directory)
        self._found.add_empty(self._end_offset, in_new_directory=True)
        self._epochs = LeaderEpochCache(self._disk, self._directory, is_new=True)

    def load(self, *, is_identified: bool) -> None:
        """Find the segments and the end offset, with a recovery if that is needed."""
        recorded = self._recorded
        self._find_segments()
        if not (recorded.clean and self._take_as_closed()):
            self._recover(is_identified=is_identified)
        if self._end_offset < recorded.log_start_offset:
            self._restart_at(recorded.log_start_offset)
        self._found.drop_needless_witnesses()

    def report_losses(self, *, is_compacted: bool) -> None:
        """Warn of the records that the log is known to have lost."""
        recorded, recovery = self._recorded, self._recovery
        closed = recorded.closed if recorded.closed and recorded.closed.changed else None
        skipped = []
        if recovery is not None and not is_compacted:
            skipped = [each for each in recovery.skipped if each[1] > recovery.compacted_to]
        has_lost_end = self._end_offset < recorded.reached_offset
        if not (closed or skipped or has_lost_end or self.has_gaps_file):
            return
        from . import lost_records  # a usual start does without it

        suspected = [lost_records.Gap(*each) for each in skipped]
        if closed:
            suspected += lost_records.shortened_ranges(closed)
        if self.has_gaps_file:
            suspected += lost_records.read_certain_gaps(self._disk, self._directory)
        lost_records.report_gaps(self._found.segments, suspected, recorded.log_start_offset)
        if has_lost_end:
            lost_records.report_lost_end(self._directory, self._end_offset, recorded.reached_offset)

    def build_log(
        self,
        topic: str,
        partition: int,
        *,
        verified_topic_id: bytes | None,
        deletions: Deletions,
        checkpoint_queue: dict[Log, None],
        owner: LogOwner,
        spend_reserve_on: Callable[[Callable[[], object]], object],
    ) -> Log:
        """Create the log from the prepared files, without a disk call."""
        assert self._epochs is not None
        segments = Segments(self._found.segments)
        durability = self._durability(segments)
        directory = PartitionDirectory(
            self._disk,
            self._directory,
            durability=durability,
            deletions=deletions,
            rng=self._rng,
            topic_id=verified_topic_id,
            copy_epoch=self._found.copy_epoch,
        )
        producers = None
        if (recovery := self._recovery) is not None:
            producers = recovery.producers
            for path in recovery.discarded:
                deletions.add(path, self._now_ms + self._config.file_delete_delay_ms)
        return Log(
            self._disk,
            directory,
            topic,
            partition,
            self._config,
            segments,
            log_start_offset=max(self._recorded.log_start_offset, segments.first.base_offset),
            log_end_offset=self._end_offset,
            durability=durability,
            now_ms=self._now_ms,
            checkpoint_queue=checkpoint_queue,
            is_tail_known=self.is_new or self.is_recovered,
            epochs=self._epochs,
            producers=producers,
            owner=owner,
            spend_reserve_on=spend_reserve_on,
        )

    def _find_segments(self) -> None:
        """List the segments, or create one, and compare them with those of a clean stop."""
        found, recorded = self._found, self._recorded
        found.load(None if recorded.clean else recorded.synced_offset)
        self._had_segments = bool(found.segments)
        if not self._had_segments:
            found.add_empty(recorded.log_start_offset)
        if recorded.closed is not None and recorded.closed.changed:
            from .lost_records import keep_whole_batches  # most starts do without

            shortened = recorded.shortened
            for segment in found.segments[:-1]:
                if segment.base_offset in shortened:
                    keep_whole_batches(segment)

    def _take_as_closed(self) -> bool:
        """Take the log as a clean stop left it. Return False if it needs a recovery after all."""
        found, recorded = self._found, self._recorded
        recovery_point = recorded.recovery_point
        end_offset = None
        if self._keeps_synced and recovery_point and found.may_end_at(recovery_point):
            end_offset = recovery_point  # the caller verifies it, and refuses a shorter log
        elif found.suspect_offset is None:
            end_offset = found.check_end(recorded.closed, recovery_point, recorded.reached_offset)
        if found.suspect_offset is not None:
            return False
        try:
            self._epochs = LeaderEpochCache(self._disk, self._directory)
        except CorruptFile:
            if self._keeps_synced:
                raise
            return False  # recovery rebuilds the file
        assert end_offset is not None
        self._end_offset = self._recovery_point = end_offset
        return True

    def _recover(self, *, is_identified: bool) -> None:
        """Recover from the recovery point on, or from an earlier segment that is suspect."""
        found, recorded = self._found, self._recorded
        from_offset = recorded.synced_offset
        drops_from = trusted_below = 0
        if found.suspect_offset is not None:
            # Damage there must not cause later, synced segments to be dropped.
            drops_from = trusted_below = found.unsynced_base(from_offset, clean=recorded.clean)
            from_offset = min(from_offset, found.suspect_offset)
        elif recorded.clean:  # only the leader epochs are damaged
            trusted_below = found.unsynced_base(from_offset, clean=True)
        recovery = self._recovery = self._new_recovery(drops_from, trusted_below)
        if not is_identified:
            recovery.drop_corrupt_topic_id()
        self._end_offset = recovery.recover(from_offset, recorded.log_start_offset)
        self._recovery_point = min(from_offset, self._end_offset)
        self._epochs = recovery.epochs
        self.is_recovered = True

    def _restart_at(self, log_start_offset: int) -> None:
        """Set aside a log that ends before its start offset, and begin an empty one there."""
        logger.warning(
            "%s ends at offset %d, before its start offset %d; restarting the log there",
            *(self._directory, self._end_offset, log_start_offset),
        )
        if self._recovery is None:
            self._recovery = self._new_recovery(drops_from=0, trusted_below=0)
            self._recovery.epochs = self._epochs
        self._recovery.drop_all(log_start_offset, f"the log ends at {self._end_offset}")
        self._end_offset = self._recovery_point = log_start_offset

    def _new_recovery(self, drops_from: int, trusted_below: int) -> Recovery:
        from .recovery import Recovery  # a start after a clean stop does without it

        return Recovery(
            self._disk,
            self._directory,
            self._found,
            now_ms=self._now_ms,
            producer_expiration_ms=self._config.producer_id_expiration_ms,
            synced_to=0 if self._is_copy else self._recorded.synced_offset,
            shortened=self._recorded.shortened,
            drops_from=drops_from,
            trusted_below=trusted_below,
            is_raft_log=self._keeps_synced,
        )

    def _durability(self, segments: Segments) -> Durability:
        """Return the log's durability, with the names and files that its first flush must sync."""
        directory = self._directory
        durability = Durability(
            self._disk,
            self._recovery_point,
            indexed_to=self._found.indexed_to,
            checkpointed_offset=self._recorded.synced_offset,
        )
        if self.is_new:
            durability.note_names(directory)
            durability.note_names(directory.rpartition("/")[0])
        elif self.is_recovered:
            durability.note_names(directory)
            # The process that crashed may not have synced these, and a clean stop vouches for them.
            durability.note_file(f"{directory}/{PARTITION_METADATA}")
            if self._had_segments:
                # A truncation may be unsynced, and a flush skips a segment without unflushed
                # records.
                durability.note_file(segments.active.path(file_names.LOG))
            # Only this snapshot knows the producers of deleted segments.
            first_snapshot = file_names.file_name(segments.first.base_offset, file_names.SNAPSHOT)
            if first_snapshot in self._found.snapshot_names:
                durability.note_file(f"{directory}/{first_snapshot}")
        return durability


def _fit_to_segments(log: Log) -> None:
    """Fit the log's offsets, epochs and producers to its segments."""
    if log.reconcile(log.log_end_offset):
        log.epochs.begin_write()()
    if not log.is_tail_known and log.epochs.latest_epoch is None and log.size:
        log.verify_tail()  # the epochs may be lost, and a follower's first fetch needs them
        release_descriptors(log)


def finish_recovery(log: Log) -> None:
    """Sync the records that `flush.messages` promises, and close the files. Raises DiskError."""
    if log.unflushed_records >= log.config.flush_messages:
        # The kill may have prevented the flush of these records, and a retry of them is
        # acknowledged without one. Only sync: a whole flush would also write the leader epochs,
        # which fails on a full disk.
        log.durability.begin(log.segments, log.log_end_offset).run()
    # Every log of the broker has been read, few of them will be used at once.
    release_descriptors(log)
