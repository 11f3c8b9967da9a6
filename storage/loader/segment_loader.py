"""Finds the segments in a partition's directory, before anything in them is checked.

Kafka's LogLoader. Files left by an interrupted deletion or compaction are cleaned up, and missing
indexes are rebuilt. Otherwise only the directory is read.

A transaction index may be incomplete if it does not match its witness (`transaction_index`), or if
an offset or time index is missing. It is then compared with the segment's abort markers. If it
lacks a transaction that still has records, the log is recovered from that segment on.
"""

import logging
from typing import TYPE_CHECKING

from kbroker.storage import file_names
from kbroker.storage.disk.interface import TEMPORARY_SUFFIX
from kbroker.storage.errors import CorruptBatch
from kbroker.storage.record.batch import INT64_MAX
from kbroker.storage.segment.log_segment import LogSegment, new_segment
from kbroker.storage.segment.log_segments import Segments

if TYPE_CHECKING:
    from random import Random

    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log_config import LogConfig
    from kbroker.storage.segment.transaction_index_checks import AbortMarkers

    from .clean_shutdown_sizes import ClosedLog

logger = logging.getLogger("kbroker.storage.segment_loading")

# KRaft snapshots share the directory, and the Raft code manages them.
_RAFT_SNAPSHOT_DELETED = ".checkpoint.deleted"

# Suffixes left by interrupted operations.
_LEFT_BEHIND = (file_names.DELETED, TEMPORARY_SUFFIX, file_names.CLEANED, file_names.SWAP)
_INDEXES = frozenset((file_names.OFFSET_INDEX, file_names.TIME_INDEX))
# Apache Kafka leaves these behind when it deletes their segment.
_UNKNOWN_TO_KAFKA = (file_names.TXN_WITNESS, file_names.SNAPSHOT_COPY)


class FoundSegments:
    """The segments of one log that is being opened, ascending by base offset."""

    def __init__(
        self, disk: Disk, directory: str, config: LogConfig, now_ms: int, rng: Random
    ) -> None:
        """Start with no segments. `load` reads the directory."""
        self._disk = disk
        self._directory = directory
        self._config = config
        self._now_ms = now_ms
        self._rng = rng
        self.segments: list[LogSegment] = []
        self.snapshot_names: list[str] = []
        self.has_gaps_file = False
        self.copy_epoch: int | None = None
        # The base offset of the first segment whose indexes only recovery can fix.
        self.suspect_offset: int | None = None
        # Segments from here on may have unsynced truncations or rebuilt indexes.
        self.indexed_to = 0
        self._unindexed: list[LogSegment] = []  # with a witness, but no transaction index
        self._markers: AbortMarkers | None = None

    @property
    def last_base_offset(self) -> int:
        return self.segments[-1].base_offset

    def add_empty(self, base_offset: int, *, in_new_directory: bool = False) -> None:
        segment = self._segment(base_offset)
        segment.create(in_new_directory=in_new_directory)
        self.segments.append(segment)

    def unsynced_base(self, recovery_point: int, *, clean: bool) -> int:
        """Return the base of the first possibly unsynced segment, or past all if `clean`."""
        if clean:
            return self.last_base_offset + 1
        return Segments(self.segments).from_offset(recovery_point)[0].base_offset

    def may_end_at(self, offset: int) -> bool:
        """Return True if the names of the files are consistent with this log end offset."""
        last = self.segments[-1]
        # A clean stop leaves a snapshot at the log end, so a later one shows an outdated offset.
        if self.snapshot_names and self.snapshot_names[-1] > file_names.file_name(
            offset, file_names.SNAPSHOT
        ):
            return False
        return offset > last.base_offset or (offset == last.base_offset and not last.size)

    def read_end_offset(self) -> int | None:
        """Read the log end offset from the last segment. Return None if its tail is damaged."""
        last = self.segments[-1]
        try:
            with last.briefly_open():
                return last.next_offset() if last.size else last.base_offset
        except CorruptBatch:
            return None

    def check_end(
        self, closed: ClosedLog | None, recovery_point: int | None, reached_offset: int
    ) -> int | None:
        """Return the end offset after a clean stop, or else suspect the last segment.

        That segment is read only if `closed` does not vouch for it and for the recovery point.
        """
        last = self.segments[-1]
        is_changed = closed is not None and last.base_offset in closed.changed
        if (
            closed is not None
            and not is_changed
            and closed.end_offset == recovery_point
            and max(closed.sizes, default=None) == last.base_offset
            and self.may_end_at(closed.end_offset)
        ):
            return closed.end_offset
        end_offset = None if is_changed else self.read_end_offset()
        if end_offset is not None and end_offset >= reached_offset:
            return end_offset
        self._suspect(last)
        return None

    def load(self, recovery_point: int | None) -> None:
        """Clean up after interrupted deletions and compactions, and list the segments.

        `recovery_point` is None after a clean stop.
        """
        suffixes = self._list_segments()
        recovered_from = INT64_MAX
        if recovery_point is not None:
            recovered_from = max((base for base in suffixes if base <= recovery_point), default=0)
        self.indexed_to = max(suffixes, default=0)
        for base_offset, present in sorted(suffixes.items()):
            segment = self._segment(base_offset)
            self.segments.append(segment)
            if self.has_gaps_file:
                self._suspect(segment)
                continue
            defect = self._transaction_index_defect(segment, present, base_offset < recovered_from)
            if defect is not None:
                logger.warning("%s: rebuilding the index: %s", segment.indexes.txn.path, defect)
                self._suspect(segment)
            elif (missing := _INDEXES.difference(present)) and segment.size:
                self._rebuild_indexes(segment, sorted(missing))

    def drop_needless_witnesses(self) -> None:
        """Keep later starts from reading segments that need no transaction index after all.

        Call it once any recovery has run.
        """
        for segment in self._unindexed:
            if not self._disk.exists(segment.indexes.txn.path):
                self._disk.unlink(segment.path(file_names.TXN_WITNESS))

    def _transaction_index_defect(
        self, segment: LogSegment, suffixes: list[str], is_synced: bool
    ) -> str | None:
        """Return why the transaction index of the segment loaded last is wrong, or None.

        `suffixes` are those of its files. Unless it `is_synced`, recovery will read it anyway.
        """
        has_index, defect = file_names.TXN_INDEX in suffixes, None
        if has_index:
            defect = segment.indexes.txn.defect()
            if defect is None and is_synced:
                defect = self._check_witness(segment)
        elif file_names.TXN_WITNESS in suffixes:
            self._unindexed.append(segment)
            defect = self._mismatch_of_aborts()
        if defect is None and _INDEXES.difference(suffixes) and (segment.size or has_index):
            # It may have been lost with the other indexes. Check that first: after their rebuild,
            # an interrupted start would leave no sign of it.
            defect = self._mismatch_of_aborts()
        return defect

    def _rebuild_indexes(self, segment: LogSegment, missing: list[str]) -> None:
        path = segment.path(file_names.LOG)
        logger.warning("%s: rebuilding the missing indexes %s", path, missing)
        try:
            segment.rebuild_indexes()
        except CorruptBatch:
            self._suspect(segment)

    def _check_witness(self, segment: LogSegment) -> str | None:
        """Return why the transaction index is incomplete, or else ensure that its witness fits."""
        index = segment.indexes.txn
        is_witnessed = index.is_witnessed()
        if is_witnessed:
            return None
        # Kafka and earlier releases write no checksum, and reading all their segments would take
        # too long.
        is_trusted = is_witnessed is None and index.records()
        defect = None if is_trusted else self._mismatch_of_aborts()
        if defect is None:
            index.write_witness()
        return defect

    def _mismatch_of_aborts(self) -> str | None:
        """Return why the transaction index of the segment loaded last is wrong, or None."""
        if self._markers is None:
            # A usual start does without it.
            from kbroker.storage.segment.transaction_index_checks import AbortMarkers

            self._markers = AbortMarkers(self._disk)
        return self._markers.mismatch(self.segments)

    def _list_segments(self) -> dict[int, list[str]]:
        """Return the suffixes of each segment's files by base offset, and note the snapshots."""
        suffixes: dict[int, list[str]] = {}
        for file in self._finish_swaps():
            match file_names.parse_file_name(file):
                case (_, file_names.SNAPSHOT):
                    self.snapshot_names.append(file)
                case (base_offset, suffix):
                    suffixes.setdefault(base_offset, []).append(suffix)
                case None if file == file_names.GAPS:
                    self.has_gaps_file = True
                case None if self.copy_epoch is None:
                    self.copy_epoch = file_names.parse_copy_epoch(file)
        for base_offset in [
            base for base, present in suffixes.items() if file_names.LOG not in present
        ]:
            for suffix in suffixes.pop(base_offset):
                path = self._path(file_names.file_name(base_offset, suffix))
                if suffix not in _UNKNOWN_TO_KAFKA:
                    logger.warning("%s: removing this index, because it has no segment", path)
                self._disk.unlink(path)
        return suffixes

    def _suspect(self, segment: LogSegment) -> None:
        if self.suspect_offset is None:
            self.suspect_offset = segment.base_offset

    def _finish_swaps(self) -> list[str]:
        """Remove `.deleted`, `.cleaned` and temporary files, and finish complete swaps.

        Returns the remaining file names.
        """
        swaps: list[str] = []
        cleaned_offsets = []
        files = self._disk.list_dir(self._directory)
        if not any(file.endswith(_LEFT_BEHIND) for file in files):
            return files
        for file in files:
            base, dot, mark = file.rpartition(".")
            mark = dot + mark
            if file.endswith(_RAFT_SNAPSHOT_DELETED):
                continue
            if mark in (file_names.DELETED, TEMPORARY_SUFFIX):
                self._disk.unlink(self._path(file))
            elif mark == file_names.CLEANED:
                found = file_names.parse_file_name(base)
                if found is not None:
                    cleaned_offsets.append(found[0])
                self._disk.unlink(self._path(file))
            elif mark == file_names.SWAP and file_names.parse_file_name(base) is not None:
                swaps.append(base)
        # A `.cleaned` file marks an unfinished split or compaction, and swaps at or above it are
        # part of that.
        complete = []
        for base in swaps:
            found = file_names.parse_file_name(base)
            assert found is not None
            if cleaned_offsets and found[0] >= min(cleaned_offsets):
                self._disk.unlink(self._path(base + file_names.SWAP))
            else:
                complete.append(base)
        if complete:
            self._swap_in(complete)
        return self._disk.list_dir(self._directory)

    def _swap_in(self, files: list[str]) -> None:
        lowest = highest = None
        for file in files:
            found = file_names.parse_file_name(file)
            assert found is not None
            base_offset, kind = found
            if kind == file_names.LOG:
                swapped = self._segment(base_offset, file_names.SWAP)
                end = swapped.next_offset()
                swapped.release()
                lowest = base_offset if lowest is None else min(lowest, base_offset)
                highest = end if highest is None else max(highest, end)
        if lowest is not None and highest is not None:
            for file in self._disk.list_dir(self._directory):
                found = file_names.parse_file_name(file)
                if found is not None and lowest <= found[0] < highest:
                    self._disk.unlink(self._path(file))
        for file in files:
            self._disk.rename(self._path(file + file_names.SWAP), self._path(file))
        self._disk.fsync_dir(self._directory)

    def _segment(self, base_offset: int, suffix: str = "") -> LogSegment:
        return new_segment(
            self._disk,
            self._directory,
            base_offset,
            self._config,
            self._now_ms,
            self._rng,
            suffix=suffix,
        )

    def _path(self, file: str) -> str:
        return f"{self._directory}/{file}"
