"""Checks and repairs a log after a crash.

Kafka's LogLoader and LogSegment.recover. Every batch from the recovery point's segment on is
checked (header, CRC, offsets, epochs). Earlier offsets were synced before the recovery point passed
them. The log is truncated at the first invalid byte, and later segments are removed. Indexes,
producers and leader epochs are rebuilt from the rest. All removed data is set aside (`aside`). Only
derived files, the indexes and producer snapshots, are overwritten or deleted.
"""

from __future__ import annotations

import logging
from contextlib import nullcontext, suppress
from typing import TYPE_CHECKING

from . import names
from .aside import Aside
from .checkpoints import PARTITION_METADATA, read_partition_metadata
from .epoch_rebuild import lacks_last_epoch, read_epochs
from .errors import CorruptBatch, CorruptFile, DiskFull, InvalidRecord
from .formats import check_header, header_of, verify_crc
from .leader_epochs import LeaderEpochCache
from .producer_replay import replay_producers
from .producer_state import ProducerState
from .segments import Segments

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from .batch import BatchHeader
    from .disk import Disk
    from .producer_snapshot import SnapshotFiles
    from .segment import LogSegment
    from .segment_loading import FoundSegments

logger = logging.getLogger(__name__)


class Recovery:
    """The recovery of one log. `epochs` and `producers` are None until it has run.

    `skipped` has the start and end of the offsets that are missing between two checked segments.
    Either the log was compacted, or a power loss took unsynced records and spared later ones.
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
        drops_from: int,
        trusted_below: int,
        may_lack_offsets: bool,
    ) -> None:
        """Prepare to recover `found`, which is modified in place.

        Damage below `synced_to` is an error. Truncating a segment at or after `drops_from` drops
        all later ones. Without `may_lack_offsets`, the log ends at the first gap. The next start
        may trust the indexes of segments that start below `trusted_below`, even if this recovery is
        interrupted, so they are replaced atomically. The others are overwritten, which is faster.
        """
        self._disk = disk
        self._directory = directory
        self._found = found
        self._now_ms = now_ms
        self._producer_expiration_ms = producer_expiration_ms
        self._synced_to = synced_to
        self._drops_from = drops_from
        self._trusted_below = trusted_below
        self._may_lack_offsets = may_lack_offsets
        self._aside = Aside(disk, directory)
        self.epochs: LeaderEpochCache | None = None
        self.producers: ProducerState | None = None
        self.skipped: list[tuple[int, int]] = []
        self.discarded: list[str] = []

    def recover(self, recovery_point: int, log_start_offset: int) -> int:
        """Check and repair from the recovery point's segment on. Return the end offset."""
        suspects = Segments(self._found.segments).from_offset(recovery_point)
        epochs = self.epochs = self._load_epochs(log_start_offset, suspects[0].base_offset)
        # Later epochs are rebuilt from the batches.
        stored_epochs = epochs.entries
        epochs.truncate_from_end(suspects[0].base_offset, write=False)
        producers = self.producers = self._new_producers()
        end_offset = suspects[0].base_offset
        self._discard_snapshots_after(producers.snapshots, end_offset)
        self._found.indexed_to = min(self._found.indexed_to, end_offset)
        try:
            self._replay(end_offset)
        except CorruptBatch as error:
            # A crash cannot damage synced data, so leave this for an operator.
            raise CorruptFile(
                self._directory, f"the log is damaged below the recovery point: {error}"
            ) from error
        for slot, segment in enumerate(suspects):
            if slot:
                if segment.base_offset != end_offset:
                    reason = (
                        f"the segment begins at offset {segment.base_offset}, but {end_offset} "
                        "comes next"
                    )
                    if not self._may_lack_offsets:
                        self._end_at(end_offset, reason)
                        self._drop(suspects[slot:], reason)
                        break
                    if segment.base_offset < end_offset:
                        logger.warning("%s: %s", segment.path(names.LOG), reason)
                    else:
                        self._skip(end_offset, segment.base_offset, stored_epochs)
                    if segment.base_offset <= log_start_offset:
                        # A deleted segment has reappeared. The gap may have held the markers of
                        # its transactions, which would otherwise stay open for good.
                        producers.truncate_fully_and_start_at(segment.base_offset)
                producers.map_end_offset = segment.base_offset
                producers.take_snapshot()
            with self._rewriting_indexes(segment):
                end_offset = self._recover_segment(segment, suspects[slot + 1 :])
            if segment is self._found.segments[-1]:
                break
        producers.map_end_offset = end_offset
        producers.snapshots.delete_stray(segment.base_offset for segment in self._found.segments)
        epochs.truncate_from_start(log_start_offset)
        return end_offset

    def _skip(self, from_offset: int, end_offset: int, stored: list[tuple[int, int]]) -> None:
        """Go on behind missing offsets, and keep the `stored` leader epochs that begin among them.

        As a leader, this replica would otherwise make its followers truncate those epochs.
        """
        assert self.epochs is not None
        self.skipped.append((from_offset, end_offset))
        for epoch, start_offset in stored:
            if from_offset <= start_offset < end_offset:
                self._assign_epoch(epoch, start_offset)

    def _rewriting_indexes(self, segment: LogSegment) -> AbstractContextManager[None]:
        """Return a context that replaces the indexes atomically if a later start may trust them."""
        if segment.base_offset >= self._trusted_below:
            return nullcontext()
        from .index_rebuild import replacing_indexes  # a usual recovery does without it

        return replacing_indexes(segment, with_txn_index=True)

    def _new_producers(self) -> ProducerState:
        return ProducerState(
            self._disk,
            self._directory,
            expiration_ms=self._producer_expiration_ms,
            names=self._found.snapshot_names,
        )

    def _discard_snapshots_after(self, snapshots: SnapshotFiles, offset: int) -> None:
        """Rename the snapshots that the replay would delete, such as that of the last clean stop.

        Deleting a synced file takes over ten times as long, and the start would wait for it.
        """
        for each in snapshots.offsets:
            if each > offset:
                path = snapshots.path(each)
                with suppress(DiskFull):  # no space for the longer name, so the replay deletes it
                    self._disk.rename(path, path + names.DELETED)
                    snapshots.release(each)
                    self.discarded.append(path + names.DELETED)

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

    def _recover_segment(self, segment: LogSegment, behind: list[LogSegment]) -> int:
        """Truncate a segment's invalid tail, reindex the rest, and return the next offset.

        A truncation also drops the segments `behind`, unless they are known to be synced.
        """
        assert self.epochs is not None
        assert self.producers is not None
        segment.reset_indexes()
        segment.txn_index.reset()
        end_offset = segment.base_offset
        end_position = 0
        leader_epoch = -1
        try:
            for position, batch in segment.batches(0):
                header = header_of(batch)
                self._check(segment, header, batch, end_offset, leader_epoch)
                self._update_producers(segment, header, batch)
                if header.leader_epoch > leader_epoch:
                    leader_epoch = header.leader_epoch
                    self._assign_epoch(leader_epoch, header.base_offset)
                segment.reindex(position, header)
                end_offset = header.next_offset
                end_position = position + header.size_bytes
        except (CorruptBatch, InvalidRecord) as error:
            self._end_at(end_offset, error)
            # Drop later segments before truncating, or a crash could leave them in place.
            if segment.base_offset >= self._drops_from:
                self._drop(behind, f"the log is cut at offset {end_offset}")
            self._aside.copy_end(segment.file, end_position, end_offset, error)
            if segment.base_offset < self._trusted_below:
                # The old indexes are about to be wrong. Without this one, a start rebuilds them.
                self._disk.unlink(segment.path(names.OFFSET_INDEX))
            self._disk.fsync_dir(self._directory)
            segment.cut(end_position)
        segment.deactivate()
        return end_offset

    def _update_producers(
        self, segment: LogSegment, header: BatchHeader, batch: memoryview
    ) -> None:
        assert self.producers is not None
        completed = self.producers.update(header, batch)
        if completed is not None:
            self.producers.complete_transaction(completed, segment.txn_index)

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
        if header.base_offset < end_offset or header.last_offset_delta < 0:
            raise CorruptBatch(
                f"the batch has offset {header.base_offset}, but {end_offset} comes next"
            )
        if not segment.fits(header.last_offset):
            raise CorruptBatch(
                f"offset {header.last_offset} does not fit into segment {segment.base_offset}"
            )
        if 0 <= header.leader_epoch < leader_epoch:
            # Left over from a truncation that was not durable.
            raise CorruptBatch(
                f"leader epoch {header.leader_epoch} follows leader epoch {leader_epoch}"
            )

    def _load_epochs(self, log_start_offset: int, checked_from: int) -> LeaderEpochCache:
        """Load or rebuild the epochs of at least the segments before `checked_from`."""
        try:
            epochs = LeaderEpochCache(self._disk, self._directory)
        except CorruptFile as error:
            self._aside.move(error.path, f"{error.reason}. The file is rebuilt")
            epochs = LeaderEpochCache(self._disk, self._directory)
        start_offset = max(log_start_offset, self._found.segments[0].base_offset)
        synced = [each for each in self._found.segments if each.base_offset < checked_from]
        known = epochs.entries
        if known and lacks_last_epoch(epochs, synced, start_offset):
            epochs.replace(read_epochs(synced))
        elif not known or known[0][1] > start_offset:
            # The first epochs were lost, or truncated at a log start that was never checkpointed,
            # or the log begins with legacy batches, which have none.
            found = read_epochs(synced)
            if found and (not known or known[0][1] > found[0][1]):
                epochs.replace(found)
        return epochs

    def _assign_epoch(self, epoch: int, start_offset: int) -> None:
        assert self.epochs is not None
        latest = self.epochs.latest_epoch
        if latest is None or epoch > latest:
            self.epochs.assign(epoch, start_offset, write=False)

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
                for kind in names.SEGMENT_SUFFIXES:
                    self._aside.move(segment.path(kind), reason)
            else:
                segment.unlink()
            self.producers.snapshots.delete(segment.base_offset)

    def drop_all(self, base_offset: int, reason: str) -> None:
        """Set everything aside and start at `base_offset`."""
        if self.producers is None:
            self.producers = self._new_producers()
        if self.epochs is None:
            self.epochs = self._load_epochs(base_offset, 0)
        self._drop(list(self._found.segments), reason)
        self.epochs.clear()
        self.producers.truncate_fully_and_start_at(base_offset)
        self._found.add_empty(base_offset)
        self._disk.fsync_dir(self._directory)

    def _path(self, file: str) -> str:
        return f"{self._directory}/{file}"
