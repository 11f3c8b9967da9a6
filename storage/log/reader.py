"""Finds batches in the segments of a log, and the aborted transactions among them.

Kafka's LocalLog.read. A fetch gets a slice of a file; other readers get batches one by one.
"""

from typing import TYPE_CHECKING

from kbroker.storage.disk.interface import FileRange

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.storage.segment.log_segment import LogSegment
    from kbroker.storage.segment.log_segments import Segments
    from kbroker.storage.segment.transaction_index import AbortedTransaction


class FetchSlice:
    """The result of a read. `records` is None if there is nothing to read yet.

    `segment_base_offset` and `position` locate the first batch, like Kafka's LogOffsetMetadata.
    `may_grow` is False if the same read would return no more, however far the log advances.
    """

    __slots__ = ("first_batch_bytes", "may_grow", "position", "records", "segment_base_offset")

    def __init__(
        self,
        records: FileRange | None,
        segment_base_offset: int,
        position: int,
        first_batch_bytes: int = 0,
        may_grow: bool = True,
    ) -> None:
        self.records = records
        self.segment_base_offset = segment_base_offset
        self.position = position
        self.first_batch_bytes = first_batch_bytes
        self.may_grow = may_grow

    def is_at_end(self, segments: Segments, offset: int) -> bool:
        """Return True if this read of `offset` began behind the last batch of the log.

        Raises CorruptBatch or DiskError if that batch cannot be read.
        """
        active = segments.active
        if (self.segment_base_offset, self.position) != (active.base_offset, active.size):
            return False
        # A corrupt length also leads a search to the end, past batches that the reader lacks.
        return not active.size or active.next_offset() <= offset


def read_slice(
    segments: Segments,
    offset: int,
    max_bytes: int,
    end_offset: int,
    log_end_offset: int,
    cleaned_to: int | None,
    min_one: bool,
) -> FetchSlice:
    """Implement `Log.read` for an offset in the log and `end_offset` <= `log_end_offset`."""
    active = segments.active
    if offset < end_offset:
        segment: LogSegment | None = active
        if offset < active.base_offset:
            segment = segments.floor(offset) or segments.first
        while segment is not None:
            found = segment.find(offset)
            end = segment.size
            if found is not None and (segment is active or found[0] + found[1] <= end):
                position, batch_size, read = found
                if end_offset != log_end_offset:
                    end = end_position(segments, segment, end_offset)
                wanted = max_bytes
                if wanted < batch_size:
                    wanted = batch_size if min_one else 0
                size = min(end - position, wanted)
                if size <= 0:
                    return FetchSlice(None, segment.base_offset, position)
                content = read[:size] if size <= len(read) else None
                records = FileRange(segment.file, position, size, content)
                may_grow = segment is active or end < segment.size
                return FetchSlice(records, segment.base_offset, position, batch_size, may_grow)
            # The rest of the segment was compacted away or is lost: go on with the next.
            behind = segments.after(segment)
            is_torn = found is not None
            if behind is not None and (is_torn or behind.base_offset > (cleaned_to or 0)):
                segment.note_gap(offset, behind.base_offset, is_torn=is_torn)
            segment = behind
    return FetchSlice(None, active.base_offset, active.size)


def end_position(segments: Segments, segment: LogSegment, end_offset: int) -> int:
    """Return the position in `segment` where the batches below `end_offset` end."""
    behind = segments.after(segment)
    if behind is not None and behind.base_offset <= end_offset:
        return segment.size
    found = segment.locate(end_offset)
    return segment.size if found is None else found[0]


def read_batches(segments: Segments, from_offset: int, end_offset: int) -> Iterator[memoryview]:
    """Yield whole batches with offsets in [from_offset, end_offset), with read-ahead."""
    for segment in segments.from_offset(from_offset):
        if segment.base_offset >= end_offset:
            return
        found = segment.locate(from_offset)
        if found is not None:
            end = end_position(segments, segment, end_offset)
            for _, batch in segment.batches(found[0], end):
                yield batch


def aborted_transactions(
    segments: Segments, offset: int, fetched: FetchSlice, end_offset: int
) -> list[AbortedTransaction]:
    """Return the aborted transactions that overlap the slice fetched from `offset`."""
    found: list[AbortedTransaction] = []
    if fetched.records is None:
        return found
    segment = segments.floor(fetched.segment_base_offset) or segments.first
    behind = segments.after(segment)
    upper = segment.indexes.offset.upper_bound(fetched.position + len(fetched.records))
    if upper is None:
        upper = end_offset if behind is None else behind.base_offset
    candidate: LogSegment | None = segment
    while candidate is not None:
        aborted, is_complete = candidate.indexes.txn.collect(offset, upper)
        found += aborted
        if is_complete:
            break
        candidate = segments.after(candidate)
    return found
