"""Deletes the segments of a log that have outlived their topic's settings.

Kafka's UnifiedLog.deleteOldSegments. The log start offset always counts; size and time count if
`cleanup.policy` has `delete`. Segments are deleted oldest first, up to the first that stays, and
none at or above the high watermark. The time of a segment is its largest timestamp, even one in the
future; without timestamps it is when the file was last written. An active segment is rolled before
it is deleted.
"""

import logging
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from kbroker.storage.checkpoint.leader_epoch_cache import write_if_possible
from kbroker.storage.errors import CorruptBatch, DiskFull

from .truncation import discard_segment, increment_log_start_offset

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator

    from kbroker.storage.disk.flush_plan import FlushPlan
    from kbroker.storage.segment.log_segment import LogSegment

    from .unified_log import Log

    RetentionRule = Callable[[Log, int], Callable[[LogSegment], bool]]

logger = logging.getLogger("kbroker.storage.retention")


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
    log: Log,
    now_ms: int,
    high_watermark: int | None = None,
    on_deleting: Callable[[int, int | None], None] | None = None,
) -> Iterator[Callable[[], None]]:
    """Do the work of `delete_old_segments`, and yield the steps that may run in a thread.

    The log stays in use meanwhile. If it has changed under the segments, the next call continues.
    The caller takes the log offline if a step raises a DiskError other than DiskFull.
    `on_deleting` gets the new log start offset, and the newest timestamp if the reason is age.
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
            if rule is _over_age and not all(segment.indexes.is_age_known for segment in outlived):
                if not (yield from _verify_ages(log, outlived)):
                    return
                outlived = _outlived(log, rule(log, now_ms), limit)[: len(outlived)]
            if _must_save_epochs(log, outlived) and (
                write := log.epochs.begin_flush(log.log_end_offset)
            ):
                # Only the deletion can free the space that this takes.
                save = partial(write_if_possible, partial(log.spend_reserve_on, write))
                if not (yield from _unchanged_by(log, save)):
                    return
                outlived = _outlived(log, rule(log, now_ms), limit)[: len(outlived)]
            if _must_save_epochs(log, outlived):
                outlived.pop()  # the disk is full, and the earlier segments can free some space
            if not outlived:
                continue
            if len(outlived) == len(log.segments):
                log.roll(now_ms)
            plan = _save_producers(log, outlived)
            if plan is not None and not (yield from _unchanged_by(log, plan.run)):
                return
            if on_deleting is not None and rule is not _below_log_start:
                with outlived[-1].briefly_open():
                    newest_ms = outlived[-1].largest_timestamp() if rule is _over_age else None
                on_deleting(log.end_of(outlived[-1]), newest_ms)
            increment_log_start_offset(log, log.end_of(outlived[-1]))
            for segment in outlived:
                discard_segment(log, segment, now_ms)


def _must_save_epochs(log: Log, outlived: list[LogSegment]) -> bool:
    """Return True if deleting these segments needs a roll that would wait for the disk."""
    return len(outlived) == len(log.segments) and log.needs_epoch_save


def _verify_ages(log: Log, segments: list[LogSegment]) -> Generator[Callable[[], None], None, bool]:
    """Rebuild the time indexes that make their segments look too old.

    Returns False if the log has changed meanwhile.
    """
    for segment in segments:
        if segment.indexes.is_age_known:
            continue
        is_wrong: list[bool] = []
        check = partial(_note, is_wrong, log.with_descriptors(segment.plan_age_check))
        if not (yield from _unchanged_by(log, check)):
            return False
        if is_wrong[0]:
            logger.warning("%s: rebuilding the incomplete index", segment.indexes.time.path)
            with suppress(CorruptBatch):  # the file's modification time counts then
                segment.rebuild_indexes()
        segment.indexes.is_age_known = True
    return True


def _note(results: list[bool], check: Callable[[], bool]) -> None:
    results.append(check())


def _save_producers(log: Log, outlived: list[LogSegment]) -> FlushPlan | None:
    """Call `save_producers`. On a full disk, shorten `outlived` to end at an existing snapshot."""
    from .retained_producers import save_producers  # a start does without it

    try:
        return save_producers(log, log.end_of(outlived[-1]))
    except DiskFull:
        offsets = log.producers.snapshots.offsets
        outlived.pop()
        while outlived and log.end_of(outlived[-1]) not in offsets:
            outlived.pop()
        if not outlived:
            raise
        return save_producers(log, log.end_of(outlived[-1]))


def _unchanged_by(log: Log, step: Callable[[], None]) -> Generator[Callable[[], None], None, bool]:
    """Yield `step`. Return False if the log was truncated, compacted, moved or taken offline."""
    path, segments, truncations = log.directory.path, list(log.segments), log.durability.truncations
    yield step
    return (
        not log.is_offline
        and log.directory.path == path
        and log.durability.truncations == truncations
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
        with segment.briefly_open():  # a retention pass must not leave every log open
            return log.age_ms(segment, now_ms) > retention_ms

    return is_outlived
