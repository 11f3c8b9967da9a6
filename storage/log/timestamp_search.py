"""Finds offsets by timestamp, for ListOffsets (KIP-79, KIP-734).

The time index of one segment leads to a batch, which is read record by record. Kafka picks the
first segment that is new enough and looks no further. A segment without timestamps (format 0)
counts as new as its file, and records behind it are then not found
(UnifiedLog.searchOffsetInLocalLog).
"""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.record.any_format import header_of, timestamps
from kbroker.storage.record.batch import NO_TIMESTAMP

if TYPE_CHECKING:
    from kbroker.storage.segment.log_segment import LogSegment

    from .unified_log import Log


class TimestampOffset(NamedTuple):
    """A record: its offset, its timestamp and the epoch of its batch (-1: none)."""

    offset: int
    timestamp: int
    leader_epoch: int


def offset_for_timestamp(
    log: Log, timestamp: int, end_offset: int | None = None
) -> TimestampOffset | None:
    """Find the first record at or after `timestamp` (KIP-79).

    Returns None unless it lies below `end_offset`, by default the log end.
    """
    log.verify_tail()
    for segment in log.segments:
        segment.check_indexes()
        if segment.largest_timestamp() >= timestamp:
            found = _find_in_segment(segment, timestamp, log, log.log_start_offset)
            return _below(log, found, end_offset)
    return None


def first_offset_since(log: Log, timestamp: int, end_offset: int) -> int:
    """Return the first offset whose record is not older than `timestamp`, or `end_offset`.

    Unlike `offset_for_timestamp`, it goes by `log.ages`.
    """
    start = log.log_start_offset
    ends = [end for end in log.ages.step_offsets() if start < end < end_offset]
    for end in (*ends, end_offset):
        found = _first_offset_between(log, timestamp + log.ages.added_ms(start), start, end)
        if found < end:
            return found
        start = end
    return end_offset


def offset_of_max_timestamp(log: Log, end_offset: int | None = None) -> TimestampOffset | None:
    """Find the first record with the largest timestamp, which is -1 if no record has one.

    Returns None unless it lies below `end_offset`, by default the log end.
    """
    log.verify_tail()
    return _below(log, _find_max(log), end_offset)


def _first_offset_between(log: Log, timestamp: int, start_offset: int, end_offset: int) -> int:
    """Return the first offset of a range with a record at or after `timestamp`, or `end_offset`."""
    log.verify_tail()
    for segment in log.segments:
        if segment.base_offset >= end_offset:
            break
        segment.check_indexes()
        if segment.largest_timestamp() >= timestamp and log.end_of(segment) > start_offset:
            found = _find_in_segment(segment, timestamp, log, start_offset)
            if found is not None and found.offset < end_offset:
                return found.offset
    return end_offset


def _below(
    log: Log, found: TimestampOffset | None, end_offset: int | None
) -> TimestampOffset | None:
    limit = log.log_end_offset if end_offset is None else end_offset
    return found if found is not None and found.offset < limit else None


def _find_in_segment(
    segment: LogSegment, timestamp: int, log: Log, from_offset: int
) -> TimestampOffset | None:
    # No record up to the entry's offset has a larger timestamp than the entry.
    known_offset = segment.indexes.time.lookup(timestamp)[1]
    position = segment.indexes.offset.lookup(max(known_offset, from_offset))[1]
    for at, header in segment.headers(position):
        if header.max_timestamp < timestamp or header.last_offset < from_offset:
            continue
        batch = memoryview(segment.file.read_at(at, header.size_bytes))
        # A newer record below `from_offset` must not hide the one that is wanted.
        since = timestamp if header.base_offset >= from_offset else None
        for offset, record_timestamp in timestamps(batch, header, *_limits(log), since):
            if record_timestamp >= timestamp and offset >= from_offset:
                return TimestampOffset(offset, record_timestamp, header.leader_epoch)
    return None


def _limits(log: Log) -> tuple[int, int]:
    """Return the largest decompressed size of a record and of a batch."""
    return log.config.max_decompressed_message_bytes, log.config.max_decompressed_batch_bytes


def _find_max(log: Log) -> TimestampOffset | None:
    for segment in log.segments:
        segment.check_indexes()
    newest = max(log.segments, key=lambda segment: segment.indexes.max_timestamp_and_offset()[0])
    _, last_offset = newest.indexes.max_timestamp_and_offset()
    found = newest.locate(last_offset)
    if found is None:
        return None
    batch = memoryview(newest.file.read_at(*found))
    header = header_of(batch)
    if not header.magic:
        return None  # it has no timestamp at all
    # The second pass is for a header that names a later time than its records have.
    for since in (header.max_timestamp, NO_TIMESTAMP):
        offset, largest = -1, since - 1
        for record in timestamps(batch, header, *_limits(log), since):
            if record[1] > largest:
                offset, largest = record
                if largest == header.max_timestamp:
                    break
        if offset >= 0:
            return TimestampOffset(offset, largest, header.leader_epoch)
    return None  # compaction has left only the header, or all records are from before 1970
