"""Finds the boundaries of record batches from their headers. The records stay in the file."""

from bisect import bisect_left
from typing import TYPE_CHECKING

from kbroker.storage.disk.interface import FileRange
from kbroker.storage.log.reader import FetchSlice, aborted_transactions
from kbroker.storage.record.batch import MAGIC

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.record.batch import BatchHeader


class LogScan:
    """The whole batches of one read, scanned only as far as needed. Valid until the next await.

    Its methods raise StorageError if the file cannot be read.
    """

    def __init__(self, log: Log, offset: int, found: FetchSlice) -> None:
        assert found.records is not None
        segment = log.segments.floor(found.segment_base_offset) or log.segments.first
        self._log = log
        self._found = found
        self._file = found.records.file
        self._end_position = found.position + found.records.size
        self._unread = segment.headers(found.position)
        self._headers: list[BatchHeader] = []
        self._positions = [found.position]  # where each batch begins, and where the last one ends
        self._last_offsets: list[int] = []
        self.offset = offset
        self.batch_end(offset)

    @property
    def first_offset(self) -> int:
        """The first offset that may have a record. Compaction has removed any before it."""
        return max(self.offset, self._base_offset(0))

    def rounded(self, offset: int) -> int:
        """Like `batch_end`, but for an offset in a gap, return the last offset before that gap."""
        last = self.batch_end(offset)
        index = bisect_left(self._last_offsets, last)
        return (
            self._last_offsets[index - 1] if index and offset < self._base_offset(index) else last
        )

    def _base_offset(self, index: int) -> int:
        header = self._headers[index]
        # In older formats, the header of a compressed batch has only its last offset.
        return header.base_offset if header.magic == MAGIC else 0

    def batch_end(self, offset: int) -> int:
        """Return the last offset of the batch that reaches `offset`, or else of the last batch."""
        lasts, positions = self._last_offsets, self._positions
        while (not lasts or lasts[-1] < offset) and positions[-1] < self._end_position:
            position, header = next(self._unread)
            end = position + header.size_bytes
            if end > self._end_position:
                self._end_position = position
            else:
                self._headers.append(header)
                positions.append(end)
                lasts.append(header.last_offset)
        return lasts[min(bisect_left(lasts, offset), len(lasts) - 1)]

    def aborted(self, last_offset: int) -> Iterator[tuple[int, int]]:
        """Yield the first and last offset of the aborted batches up to `last_offset`."""
        self.batch_end(last_offset)
        headers = [each for each in self._headers if each.is_transactional and not each.is_control]
        if not headers:
            return
        records = self.records(self.offset, self._last_offsets[-1])
        scanned = FetchSlice(records, self._found.segment_base_offset, self._found.position)
        log = self._log
        by_producer: dict[int, list[tuple[int, int]]] = {}
        for each in aborted_transactions(log.segments, self.offset, scanned, log.log_end_offset):
            by_producer.setdefault(each.producer_id, []).append(
                (each.last_offset, each.first_offset)
            )
        for header in headers:
            ranges = by_producer.get(header.producer_id, [])
            index = bisect_left(ranges, (header.base_offset, 0))
            if index < len(ranges) and ranges[index][1] <= header.base_offset:
                yield header.base_offset, header.last_offset

    def records(self, first_offset: int, last_offset: int) -> FileRange:
        """Return the scanned batches that hold a range of offsets."""
        begin = self._positions[bisect_left(self._last_offsets, first_offset)]
        end = self._positions[bisect_left(self._last_offsets, last_offset) + 1]
        return FileRange(self._file, begin, end - begin)
