"""Deletes the segments of a log that have outlived their topic's settings.

Kafka's UnifiedLog.deleteOldSegments. The log start offset always counts; size and time count if
`cleanup.policy` has `delete`. Segments are deleted oldest first, up to the first that stays, and
none at or above the high watermark. The time of a segment is its largest timestamp, even one in the
future; without timestamps it is when the file was last written. An active segment is rolled before
it is deleted.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .truncation import discard_segment, increment_log_start_offset

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator

    from .log import Log
    from .segment import LogSegment

    RetentionRule = Callable[[Log, int], Callable[[LogSegment], bool]]


def delete_old_segments(log: Log, now_ms: int, high_watermark: int | None = None) -> int:
    """Delete segments by retention and the log start offset, and return their number.

    Only whole segments below the high watermark (None: the log end) are deleted. Raises DiskError
    on failure. After DiskFull, the next call continues.
    """
    before = set(log.segments)
    for step in retention(log, now_ms, high_watermark):
        with log.offline_after_error(but_disk_full=True):
            step()
    return len(before.difference(log.segments))


def retention(
    log: Log, now_ms: int, high_watermark: int | None = None
) -> Iterator[Callable[[], None]]:
    """Do the work of `delete_old_segments`, and yield its syncs, which may run in a thread.

    The log stays in use meanwhile. If it has changed under the segments, the next call continues.
    The caller takes the log offline if a sync raises a DiskError other than DiskFull.
    """
    if log.offline_error is not None:
        raise log.offline_error
    limit = log.log_end_offset if high_watermark is None else high_watermark
    with log.offline_after_error(but_disk_full=True):
        if not log.is_tail_known:
            # Verifying opens the log, and a pass over all logs must not open every one.
            if not _has_outlived(log, now_ms, limit):
                return
            log.verify_tail()
            limit = min(limit, log.log_end_offset)
        for rule in _rules(log):
            outlived = _outlived(log, rule(log, now_ms), limit)
            if not outlived:
                continue
            if len(outlived) == len(log.segments):
                log.roll(now_ms)
            start_offset = log.end_of(outlived[-1])
            if not (yield from _sync_snapshot(log, start_offset)):
                return
            increment_log_start_offset(log, start_offset)
            for segment in outlived:
                discard_segment(log, segment, now_ms)


def _sync_snapshot(log: Log, offset: int) -> Generator[Callable[[], None], None, bool]:
    """Sync the snapshot at `offset`, which alone will know the producers of earlier segments.

    Returns False if the log was truncated, compacted, moved or taken offline meanwhile.
    """
    producers = log.producers
    plan = log.durability.plan_roll_sync(offset, producers.snapshots.path(offset))
    if plan is None or not producers.producers:
        return True
    path, segments = log.directory.path, list(log.segments)
    yield plan.run
    return (
        not log.is_offline
        and log.directory.path == path
        and log.durability.truncations == plan.truncations
        and list(log.segments)[: len(segments)] == segments
    )


def _has_outlived(log: Log, now_ms: int, high_watermark: int) -> bool:
    """Return True if any segment is due for deletion. Closed files stay closed."""
    return any(_outlived(log, rule(log, now_ms), high_watermark) for rule in _rules(log))


def _rules(log: Log) -> tuple[RetentionRule, ...]:
    if log.config.deletes:
        return (_below_log_start, _over_size, _over_age)
    return (_below_log_start,)


def _outlived(
    log: Log, is_outlived: Callable[[LogSegment], bool], high_watermark: int
) -> list[LogSegment]:
    """Return the leading segments below the high watermark that the rule would delete."""
    deletable: list[LogSegment] = []
    for segment in log.segments:
        behind = log.segments.after(segment)
        end_offset = log.log_end_offset if behind is None else behind.base_offset
        if end_offset > high_watermark or not is_outlived(segment):
            break
        if behind is None and not segment.size:
            break
        deletable.append(segment)
    return deletable


def _below_log_start(log: Log, now_ms: int) -> Callable[[LogSegment], bool]:
    def is_outlived(segment: LogSegment) -> bool:
        behind = log.segments.after(segment)
        return behind is not None and behind.base_offset <= log.log_start_offset

    return is_outlived


def _over_size(log: Log, now_ms: int) -> Callable[[LogSegment], bool]:
    limit = log.config.retention_bytes
    excess = log.size - limit if limit >= 0 else -1

    def is_outlived(segment: LogSegment) -> bool:
        nonlocal excess
        if excess < segment.size:
            return False
        excess -= segment.size
        return True

    return is_outlived


def _over_age(log: Log, now_ms: int) -> Callable[[LogSegment], bool]:
    retention_ms = log.config.retention_ms

    def is_outlived(segment: LogSegment) -> bool:
        if retention_ms < 0:
            return False
        was_open = segment.is_open
        age_ms = log.age_ms(segment, now_ms)
        if not was_open:
            segment.release()  # a retention pass must not leave every log open
        return age_ms > retention_ms

    return is_outlived
