"""Recovers a log after a crash.

Kafka's LogLoader and LogSegment.recover. Every batch from the recovery point's segment on is
checked (header, CRC, offsets). Earlier offsets were synced before the recovery point passed them.
The log is truncated at the first invalid byte, and later segments are removed. Indexes and
producers are rebuilt from the rest, and missing leader epochs are added. All removed data is set
aside (`quarantine`). Only derived files, the indexes and producer snapshots, are overwritten or
deleted.

No crash tears a synced write. So unlike in Kafka, damage below the recovery point is an error,
unless the records can be copied again.
"""

import logging
import shlex
from contextlib import nullcontext, suppress
from typing import TYPE_CHECKING

from kbroker.storage import file_names
from kbroker.storage.checkpoint.checkpoint_files import PARTITION_METADATA, read_partition_metadata
from kbroker.storage.checkpoint.leader_epoch_cache import LeaderEpochCache
from kbroker.storage.disk.quarantine import Aside
from kbroker.storage.errors import (
    CorruptBatch,
    CorruptFile,
    CorruptSnapshot,
    DiskFull,
    InvalidRecord,
)
from kbroker.storage.log.epoch_rebuild import EpochReplay, add_missing_epochs, lacks_last_epoch
from kbroker.storage.producer.state import ProducerState
from kbroker.storage.producer.state_rebuild import replay_producers, written_by_ms
from kbroker.storage.record.any_format import check_header, header_of, verify_crc
from kbroker.storage.record.batch import MAGIC
from kbroker.storage.segment.log_segments import Segments

if TYPE_CHECKING:
    from collections.abc import Container
    from contextlib import AbstractContextManager

    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.producer.snapshot import SnapshotFiles
    from kbroker.storage.record.batch import BatchHeader
    from kbroker.storage.segment.log_segment import LogSegment

    from .segment_loader import FoundSegments

logger = logging.getLogger("kbroker.storage.recovery")


class Recovery:
    """The recovery of one log. `epochs` and `producers` are None until it has run.

    `skipped` has the start and end of the offsets that are missing between two checked segments.
    Either the log was compacted, or a power loss took unsynced records and spared later ones.
    `compacted_to` is the end of the last segment within which offsets are missing. No power loss
    causes that, so the log may have been compacted up to there.
    `discarded` lists the renamed files that the caller must delete, at any later time.
    """

    def __init__(
        self,
        disk: Disk,
        directory: str,
        found: FoundSegments,
        *,
        now_ms: int,
        producer_expiration_ms: int,
        synced_to: int,
        shortened: Container[int],
        drops_from: int,
        trusted_below: int,
        is_raft_log: bool,
    ) -> None:
        """Prepare to recover `found`, which is modified in place.

        Damage below `synced_to` is an error, except in the segments whose base offsets are in
        `shortened`, which are known to have lost their ends. Truncating a segment at or after
        `drops_from` drops all later ones. A Raft log also ends at a gap, and at a leader epoch that
        goes back. The next start may trust the indexes of segments that start below
        `trusted_below`, even if this recovery is interrupted, so they are replaced atomically. The
        others are overwritten, which is faster.
        """
        self._disk = disk
        self._directory = directory
        self._found = found
        self._now_ms = now_ms
        self._producer_expiration_ms = producer_expiration_ms
        self._synced_to = synced_to
        self._shortened = shortened
        self._drops_from = drops_from
        self._trusted_below = trusted_below
        self._is_raft_log = is_raft_log
        self._aside = Aside(disk, directory)
        self.epochs: LeaderEpochCache | None = None
        self.producers: ProducerState | None = None
        self.skipped: list[tuple[int, int]] = []
        self.compacted_to = 0
        self.discarded: list[str] = []

    def recover(self, recovery_point: int, log_start_offset: int) -> int:
        """Check and repair from the recovery point's segment on. Return the end offset."""
        suspects = Segments(self._found.segments).from_offset(recovery_point)
        epochs = self.epochs = self._load_epochs(
            log_start_offset, suspects[0].base_offset, recovery_point
        )
        epoch_replay = EpochReplay(epochs, suspects[0].base_offset)
        producers = self.producers = self._new_producers()
        end_offset = suspects[0].base_offset
        # The segments before this one are deleted, so nothing may depend on what is left of them.
        first_kept = Segments(suspects).from_offset(log_start_offset)[0]
        stored = None if first_kept is suspects[0] else self._read_snapshot(first_kept.base_offset)
        latest = None
        if suspects[0] is self._found.segments[0] and end_offset < self._trusted_below:
            latest = self._read_snapshot(producers.snapshots.latest_offset)
        self._discard_snapshots_after(producers.snapshots, end_offset)
        self._found.indexed_to = min(self._found.indexed_to, end_offset)
        try:
            self._replay(end_offset)
        except CorruptBatch as error:
            # A crash cannot damage synced data, so leave this for an operator.
            raise CorruptFile(
                self._directory, f"the log is damaged below the recovery point: {error}"
            ) from error
        if latest is not None:
            # Compaction may have removed the marker of a transaction that began in a deleted
            # segment. If any of its records are left, they open it again.
            producers.forget_ended_transactions(latest)
        for slot, segment in enumerate(suspects):
            if slot:
                if segment.base_offset != end_offset:
                    reason = (
                        f"the segment begins at offset {segment.base_offset}, but {end_offset} "
                        "comes next"
                    )
                    if self._is_raft_log:
                        self._end_at(end_offset, reason)
                        self._drop(suspects[slot:], reason)
                        break
                    if segment.base_offset < end_offset:
                        logger.warning("%s: %s", segment.path(file_names.LOG), reason)
                    else:
                        self.skipped.append((end_offset, segment.base_offset))
                    if segment.base_offset <= log_start_offset:
                        # A deleted segment may have reappeared. The gap may have held the markers
                        # of its transactions, which would otherwise stay open for good.
                        producers.truncate_fully_and_start_at(segment.base_offset)
                if segment is first_kept and stored is not None:
                    producers.restore(stored, self._now_ms)
                producers.map_end_offset = segment.base_offset
                producers.take_snapshot()
            with self._rewriting_indexes(segment):
                end_offset = self._recover_segment(
                    segment, suspects[slot + 1 :], epoch_replay, log_start_offset
                )
            if segment is self._found.segments[-1]:
                break
        producers.map_end_offset = end_offset
        producers.snapshots.delete_stray(segment.base_offset for segment in self._found.segments)
        epoch_replay.finish(end_offset)
        epochs.truncate_from_start(log_start_offset)
        return end_offset

    def _rewriting_indexes(self, segment: LogSegment) -> AbstractContextManager[None]:
        """Return a context that replaces the indexes atomically if a later start may trust them."""
        if segment.base_offset >= self._trusted_below:
            return nullcontext()
        return segment.replacing_indexes(with_txn_index=True)

    def _new_producers(self) -> ProducerState:
        return ProducerState(
            self._disk,
            self._directory,
            expiration_ms=self._producer_expiration_ms,
            names=self._found.snapshot_names,
        )

    def _read_snapshot(self, offset: int | None) -> memoryview | None:
        """Return the entries of a snapshot, or None if it is missing or damaged."""
        assert self.producers is not None
        with suppress(FileNotFoundError, CorruptSnapshot):
            return None if offset is None else self.producers.snapshots.read(offset)
        return None

    def _discard_snapshots_after(self, snapshots: SnapshotFiles, offset: int) -> None:
        """Rename the snapshots that the replay would delete, such as that of the last clean stop.

        Deleting a synced file takes over ten times as long, and the start would wait for it.
        """
        for each in snapshots.offsets:
            if each > offset:
                path = snapshots.path(each)
                with suppress(DiskFull):  # no space for the longer name, so the replay deletes it
                    self._disk.rename(path, path + file_names.DELETED)
                    snapshots.release(each)
                    self.discarded.append(path + file_names.DELETED)

    def _end_at(self, end_offset: int, reason: object) -> None:
        """Raise CorruptFile if ending the log at `end_offset` would lose synced records."""
        if end_offset < self._synced_to:
            raise CorruptFile(
                self._directory, f"the log is damaged below the recovery point: {reason}"
            )

    def _replay(self, end_offset: int) -> None:
        assert self.producers is not None
        replay_producers(
            self.producers,
            Segments(self._found.segments),
            end_offset=end_offset,
            now_ms=self._now_ms,
        )

    def _recover_segment(
        self,
        segment: LogSegment,
        behind: list[LogSegment],
        epoch_replay: EpochReplay,
        log_start_offset: int,
    ) -> int:
        """Truncate a segment's invalid tail, reindex the rest, and return the next offset.

        A truncation also drops the segments `behind`, unless they are known to be synced.
        """
        written_ms = written_by_ms(segment, self._now_ms)
        segment.reset_indexes()
        segment.indexes.txn.reset()
        end_offset = segment.base_offset
        end_position = 0
        leader_epoch = -1
        try:
            for position, batch in segment.batches(0):
                header = header_of(batch)
                self._check(segment, header, batch, end_offset, leader_epoch)
                self._update_producers(segment, header, batch, written_ms)
                epoch_replay.add(header)
                if header.magic == MAGIC and header.base_offset > end_offset:
                    self.compacted_to = behind[0].base_offset if behind else header.base_offset
                leader_epoch = max(leader_epoch, header.leader_epoch)
                segment.indexes.add_stored(position, header)
                end_offset = header.next_offset
                end_position = position + header.size_bytes
        except (CorruptBatch, InvalidRecord) as error:
            if self._is_raft_log:
                self._end_at(end_offset, error)
            lost_from = max(end_offset, log_start_offset)
            lost_to = min(self._synced_to, behind[0].base_offset) if behind else self._synced_to
            if lost_from < lost_to and segment.base_offset not in self._shortened:
                raise _damaged_segment(segment, end_position, lost_from) from error
            # Drop later segments before truncating, or a crash could leave them in place.
            if segment.base_offset >= self._drops_from:
                self._drop(behind, f"the log is cut at offset {end_offset}")
            self._aside.copy_end(segment.file, end_position, end_offset, error)
            if segment.base_offset < self._trusted_below:
                # The old indexes are about to be wrong. Without this one, a start rebuilds them.
                self._disk.unlink(segment.path(file_names.OFFSET_INDEX))
            self._disk.fsync_dir(self._directory)
            segment.cut(end_position)
        segment.deactivate()
        return end_offset

    def _update_producers(
        self, segment: LogSegment, header: BatchHeader, batch: memoryview, written_ms: int
    ) -> None:
        assert self.producers is not None
        completed = self.producers.update(header, batch, written_ms)
        if completed is not None:
            self.producers.complete_transaction(completed, segment.indexes.txn)

    def _check(
        self,
        segment: LogSegment,
        header: BatchHeader,
        batch: memoryview,
        end_offset: int,
        leader_epoch: int,
    ) -> None:
        check_header(header)
        verify_crc(batch)
        # The CRC leaves out the base offset, so it passes a write that was torn within that field.
        # Kafka would then reuse the offsets of earlier records, or empty the whole segment.
        if header.base_offset < end_offset or header.last_offset_delta < 0:
            raise CorruptBatch(
                f"the batch has offset {header.base_offset}, but {end_offset} comes next"
            )
        if not segment.fits(header.last_offset):
            raise CorruptBatch(
                f"offset {header.last_offset} does not fit into segment {segment.base_offset}"
            )
        if self._is_raft_log and 0 <= header.leader_epoch < leader_epoch:
            raise CorruptBatch(
                f"leader epoch {header.leader_epoch} follows leader epoch {leader_epoch}"
            )

    def _load_epochs(
        self, log_start_offset: int, checked_from: int, recovery_point: int
    ) -> LeaderEpochCache:
        """Load the epochs, and add those that are missing in the segments before `checked_from`."""
        try:
            epochs = LeaderEpochCache(self._disk, self._directory)
        except CorruptFile as error:
            self._aside.move(error.path, f"{error.reason}. The file is rebuilt")
            epochs = LeaderEpochCache(self._disk, self._directory)
        start_offset = max(log_start_offset, self._found.segments[0].base_offset)
        synced = [each for each in self._found.segments if each.base_offset < checked_from]
        known = epochs.entries
        # The first epochs may be lost, or truncated at a log start that was never checkpointed.
        if (
            not known
            or known[0][1] > start_offset
            or (known[-1][1] < checked_from and lacks_last_epoch(epochs, synced, start_offset))
        ):
            add_missing_epochs(epochs, synced, flushed_to=recovery_point)
        return epochs

    def drop_corrupt_topic_id(self) -> None:
        """Set partition.metadata aside if it is damaged."""
        path = self._path(PARTITION_METADATA)
        try:
            read_partition_metadata(self._disk, path)
        except CorruptFile as error:
            self._aside.move(path, error.reason)

    def _drop(self, segments: list[LogSegment], reason: str) -> None:
        """Set segments aside, last first. Delete empty ones and the segments' snapshots."""
        assert self.producers is not None
        for segment in reversed(segments):
            self._found.segments.remove(segment)
            if segment.size:
                segment.release()
                for kind in file_names.SEGMENT_SUFFIXES:
                    self._aside.move(segment.path(kind), reason)
            else:
                segment.unlink()
            self.producers.snapshots.delete(segment.base_offset)

    def drop_all(self, base_offset: int, reason: str) -> None:
        """Set everything aside and start at `base_offset`."""
        if self.producers is None:
            self.producers = self._new_producers()
        if self.epochs is None:
            self.epochs = self._load_epochs(base_offset, 0, 0)
        self._drop(list(self._found.segments), reason)
        self.epochs.clear()
        self.producers.truncate_fully_and_start_at(base_offset)
        self._found.add_empty(base_offset)
        self._disk.fsync_dir(self._directory)

    def _path(self, file: str) -> str:
        return f"{self._directory}/{file}"


def _damaged_segment(segment: LogSegment, position: int, offset: int) -> CorruptFile:
    """Build the error for damage to synced records that have no other replica."""
    path = segment.path(file_names.LOG)
    return CorruptFile(
        path,
        f"the batch at position {position} was damaged after it was synced. The partition has no "
        "other replica, so it stays offline. Stop the broker, and restore the file. Or keep a copy "
        f"elsewhere, and give up its records from offset {offset} on: truncate -s {position} "
        f"{shlex.quote(path)}. If it is the last segment, new records then reuse those offsets, "
        "so reset the groups that have read further",
    )
