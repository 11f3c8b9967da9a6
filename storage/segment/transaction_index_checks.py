"""Compares a segment's transaction index with the abort markers in the log.

A marker needs an entry only if the log still has records of its transaction. Compaction removes
those first, and keeps the marker for `delete.retention.ms`.
"""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage import file_names
from kbroker.storage.errors import CorruptBatch, InvalidRecord
from kbroker.storage.record.batch import ControlType, control_type, records

from . import batch_scan

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.storage.disk.interface import Disk

    from .log_segment import LogSegment


class _Abort(NamedTuple):
    producer_id: int
    has_records: bool | None  # None if the marker is the producer's first batch in its segment


class _Scan(NamedTuple):
    aborts: dict[int, _Abort]  # by the marker's offset
    ends_open: dict[int, bool]  # by producer id: whether records follow its last marker


class AbortMarkers:
    """The markers of a log that is being opened. Each segment is read at most once."""

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self._scans: dict[int, _Scan] = {}

    def mismatch(self, segments: Sequence[LogSegment]) -> str | None:
        """Return why the last segment's transaction index is wrong or incomplete, or None."""
        *earlier, segment = segments
        listed = {aborted.last_offset for aborted in segment.indexes.txn.records()}
        try:
            aborts = self._scan(segment).aborts
            if surplus := listed - aborts.keys():
                return f"it lists offset {min(surplus)}, which is no abort marker"
            for offset, abort in aborts.items():
                if offset not in listed and self._has_records(abort, earlier):
                    return f"it lacks the abort marker at offset {offset}"
        except (CorruptBatch, InvalidRecord) as error:
            return str(error)
        return None

    def _has_records(self, abort: _Abort, earlier: Sequence[LogSegment]) -> bool:
        if abort.has_records is not None:
            return abort.has_records
        for segment in reversed(earlier):
            is_open = self._scan(segment).ends_open.get(abort.producer_id)
            if is_open is not None:
                return is_open
        return False

    def _scan(self, segment: LogSegment) -> _Scan:
        if segment.base_offset in self._scans:
            return self._scans[segment.base_offset]
        scan = _Scan({}, {})
        # `segment.file` might rebuild the indexes.
        file = self._disk.open(segment.path(file_names.LOG))
        try:
            for position, header in batch_scan.headers(file, 0, file.size, segment.base_offset):
                if not header.is_transactional:
                    continue
                producer_id = header.producer_id
                if header.is_control:
                    batch = memoryview(file.read_at(position, header.size_bytes))
                    marker = next(records(batch, header), None)
                    if marker is not None and control_type(marker.key) is ControlType.ABORT:
                        abort = _Abort(producer_id, scan.ends_open.get(producer_id))
                        scan.aborts[header.last_offset] = abort
                scan.ends_open[producer_id] = not header.is_control
        finally:
            file.close()
        self._scans[segment.base_offset] = scan
        return scan
