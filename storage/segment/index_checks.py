"""Compares the offset and time indexes of a segment with its batches.

An index that lost whole entries, or is an older copy, passes Kafka's sanity checks. Such a time
index makes the segment look older than it is, so retention would delete it early.
"""

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from kbroker.storage.errors import CorruptBatch, UnknownFormat
from kbroker.storage.record.any_format import SIZE_MIN
from kbroker.storage.record.batch import MAGIC

from . import batch_scan

if TYPE_CHECKING:
    from kbroker.storage.disk.interface import File

    from .offset_index import OffsetIndex
    from .time_index import TimeIndex

# The event loop waits for this check, so it cannot read a whole segment.
RISE_BYTES_MAX: Final = 64 << 10


def index_defect(file: File, offset_index: OffsetIndex, time_index: TimeIndex) -> str | None:
    """Return why the indexes do not fit the batches that follow their last entries, or None."""
    if (defect := offset_index.defect() or time_index.defect()) is not None:
        return defect
    offset, position = offset_index.last_entry()
    timestamp, timestamp_offset = time_index.last_entry()
    misplaced = f"offset {offset} is not at position {position}"
    if position > max(file.size - SIZE_MIN, 0):
        return misplaced
    first = last = None
    largest = timestamp
    try:
        for _, last in batch_scan.headers(file, position, file.size, offset_index.base_offset):
            first = first or last
            largest = max(largest, last.max_timestamp)
    except CorruptBatch:
        # Damage in the batches is for their readers to report.
        return misplaced if position and first is None else None
    except UnknownFormat:
        return None
    if first is None or last is None:
        return None
    if position and first.magic == MAGIC and first.base_offset > offset:
        return misplaced
    if max(offset, timestamp_offset) > last.last_offset:
        return f"an entry lies behind the last offset, {last.last_offset}"
    if largest > timestamp or _rises_after_last_entry(file, offset_index, time_index):
        return f"the time index lacks the timestamps after {timestamp}"
    return None


def _rises_after_last_entry(file: File, offset_index: OffsetIndex, time_index: TimeIndex) -> bool:
    """Return True if a later timestamp follows soon. Those at the end may have fallen again."""
    timestamp, offset = time_index.last_entry()
    start, end = offset_index.lookup(offset)[1], offset_index.last_entry()[1]
    with suppress(CorruptBatch, UnknownFormat):  # for their readers to report
        for position, header in batch_scan.headers(file, start, end, offset_index.base_offset):
            if header.max_timestamp > timestamp:
                return True
            if position > start + RISE_BYTES_MAX and header.last_offset > offset:
                break
    return False


def has_later_timestamp(
    file: File, position: int, end: int, base_offset: int, timestamp: int
) -> bool:
    """Return True if a batch in a range of the file is newer than `timestamp`.

    Blocks, and may run in a thread. Batches behind a damaged one are not looked at.
    """
    try:
        headers = batch_scan.headers(file, position, end, base_offset)
        return any(header.max_timestamp > timestamp for _, header in headers)
    except CorruptBatch:
        return False
