"""Finds the part of a compacted log that needs cleaning (Kafka's LogCleanerManager).

The dirty part begins where the last cleaning ended. It ends before the first segment that is
active, has records above the last stable offset, or is protected by `min.compaction.lag.ms`.
"""

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.segment.log_segment import LogSegment


class DirtyPart(NamedTuple):
    """A range to clean. `ratio` is its share of the log's bytes up to `end_offset`."""

    start_offset: int
    end_offset: int
    ratio: float


def dirty_part(log: Log, last_stable_offset: Callable[[], int], now_ms: int) -> DirtyPart | None:
    """Return the range to clean, or None if cleaning is not due.

    `min.cleanable.dirty.ratio` and `max.compaction.lag.ms` decide. The log is opened only if
    cleaning may be due. Raises DiskError on failure.
    """
    if not log.config.compacts or len(log.segments) < 2:
        return None
    start_offset = log.log_start_offset
    if log.cleaned_to is not None and start_offset <= log.cleaned_to <= log.log_end_offset:
        start_offset = log.cleaned_to
    closed = list(log.segments)[:-1]
    found = _part(log, closed, start_offset, log.segments.active.base_offset, now_ms)
    if found is None:
        return None
    log.verify_tail()
    limit = min(last_stable_offset(), found.end_offset)
    end_offset = _before_lag(log, closed, start_offset, limit, now_ms)
    return _part(log, closed, start_offset, end_offset, now_ms)


def whole_part(log: Log, limit: int, now_ms: int) -> DirtyPart | None:
    """Return all that may be cleaned below `limit`, dirty or not. Raises DiskError."""
    log.verify_tail()
    closed = list(log.segments)[:-1]
    start_offset = log.log_start_offset
    limit = _before_lag(log, closed, start_offset, limit, now_ms)
    ends = [end for end in map(log.end_of, closed) if start_offset < end <= limit]
    return DirtyPart(start_offset, ends[-1], 1.0) if ends else None


def _before_lag(
    log: Log, closed: list[LogSegment], start_offset: int, limit: int, now_ms: int
) -> int:
    """Lower `limit` to the first segment that `min.compaction.lag.ms` protects."""
    lag_ms = log.config.min_compaction_lag_ms
    if lag_ms > 0:
        for segment in closed:
            if log.end_of(segment) <= start_offset:
                continue
            segment.check_indexes()
            if log.age_ms(segment, now_ms) < lag_ms:
                return min(limit, segment.base_offset)
    return limit


def _part(
    log: Log, closed: list[LogSegment], start_offset: int, limit: int, now_ms: int
) -> DirtyPart | None:
    whole = [segment for segment in closed if log.end_of(segment) <= limit]
    dirty = [segment for segment in whole if log.end_of(segment) > start_offset]
    dirty_bytes = sum(segment.size for segment in dirty)
    if not dirty_bytes:
        return None
    ratio = dirty_bytes / sum(segment.size for segment in whole)
    if ratio <= log.config.min_cleanable_dirty_ratio and not _is_overdue(log, dirty, now_ms):
        return None
    return DirtyPart(start_offset, log.end_of(dirty[-1]), ratio)


def _is_overdue(log: Log, dirty: list[LogSegment], now_ms: int) -> bool:
    """Return True if records have waited for longer than `max.compaction.lag.ms`."""
    oldest_ms = now_ms - log.config.max_compaction_lag_ms
    return oldest_ms > 0 and any(
        0 < (segment.first_timestamp() or 0) < oldest_ms + log.ages.added_ms(segment.base_offset)
        for segment in dirty
    )
