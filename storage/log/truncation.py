"""Truncates a log at either end: a follower's divergent tail, or deleted records.

Kafka's UnifiedLog.truncateTo, truncateFullyAndStartAt and maybeIncrementLogStartOffset. Leader
epochs and producers are rebuilt from the rest. Truncation of the tail is synced before the caller
can append again, so that a crash cannot bring back removed bytes, segments or snapshots after newer
batches.

The tail is truncated in steps, for callers that must not block. Each yielded step blocks and may
run in a thread. The log may be read meanwhile, but not appended to. A step that raises DiskFull may
be retried. After any other DiskError the caller takes the log offline (`Log.fail`).
"""

from functools import partial
from typing import TYPE_CHECKING

from kbroker.storage.disk.interface import syncing
from kbroker.storage.errors import OffsetOutOfRange

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.storage.segment.log_segment import LogSegment

    from .unified_log import Log


def truncate_to(log: Log, offset: int, now_ms: int) -> bool:
    """Drop the batches that end at or above `offset`. Return False if there are none.

    The caller must checkpoint the recovery point before appending again. Raises DiskError on
    failure.
    """
    if log.offline_error is not None:
        raise log.offline_error
    log.verify_tail()
    cuts = offset < log.log_end_offset
    with log.offline_after_error():
        for step in truncation(log, offset, now_ms):
            step()
    return cuts


def truncation(log: Log, offset: int, now_ms: int) -> Iterator[Callable[[], None]]:
    """Yield the blocking steps of `truncate_to`. Raises DiskError on failure."""
    if log.offline_error is not None:
        raise log.offline_error
    log.verify_tail()
    if offset >= log.log_end_offset:
        # An epoch that began here without a record may contradict the leader's.
        if log.epochs.truncate_from_end(log.log_end_offset, write=False):
            yield log.epochs.begin_write()
        return
    if offset < log.segments.first.base_offset:
        yield from restart(log, offset, now_ms)
        return
    log.begin_cut()
    _ = log.producers  # loaded while all segments are there
    behind = [segment for segment in log.segments if segment.base_offset > offset]
    for segment in reversed(behind):
        discard_segment(log, segment, now_ms)
    if behind:
        # A segment that reappeared after a crash could hide the truncation from recovery.
        yield partial(_sync, log.directory.sync)
        if offset < log.segments.first.base_offset:  # retention has taken the rest meanwhile
            yield from restart(log, offset, now_ms)
            return
    active = log.segments.active
    if log.reconcile(log.with_descriptors(partial(active.truncate_to, offset, now_ms))):
        yield log.epochs.begin_write()
    yield partial(_sync, active.file.fsync)
    yield partial(_sync, log.directory.sync)
    if log.with_descriptors(log.segments.active.next_offset) < log.log_end_offset:
        # The log ends in a gap, which only a segment behind it can show to the next start. Without
        # one, the replica would end below offsets that it has acknowledged to its leader.
        if log.needs_epoch_save:
            yield log.epochs.begin_write()
        log.with_descriptors(partial(log.roll, now_ms))
        yield partial(_sync, log.directory.sync)


def truncate_fully_and_start_at(
    log: Log, offset: int, now_ms: int, *, log_start_offset: int | None = None
) -> None:
    """Empty the log and restart it at `offset`. Raises DiskError on failure."""
    with log.offline_after_error():
        for step in restart(log, offset, now_ms, log_start_offset=log_start_offset):
            step()


def restart(
    log: Log, offset: int, now_ms: int, *, log_start_offset: int | None = None
) -> Iterator[Callable[[], None]]:
    """Yield the steps of `truncate_fully_and_start_at`. Raises DiskError on failure."""
    if log.offline_error is not None:
        raise log.offline_error
    log.begin_cut()
    for segment in reversed(list(log.segments)):
        discard_segment(log, segment, now_ms)
    had_epochs = log.epochs.clear(write=False)
    log.producers.truncate_fully_and_start_at(offset)
    create = partial(log.directory.create_segment, offset, log.config, now_ms)
    log.segments.add(log.with_descriptors(create))
    log.log_start_offset = offset if log_start_offset is None else log_start_offset
    log.cleaned_to = None
    log.is_tail_known = True
    log.epochs.verify = None
    log.reconcile(offset)
    if had_epochs:
        yield log.epochs.begin_write()
    yield partial(_sync, log.directory.sync)
    log.durability.note_start(offset)
    log.checkpoint_queue[log] = None


def _sync(sync: Callable[[], None]) -> None:
    with syncing():
        sync()


def increment_log_start_offset(log: Log, offset: int) -> bool:
    """Advance the log start offset, as for DeleteRecords. Return True if it moved.

    The caller must cap `offset` at the high watermark. Raises OffsetOutOfRange if it is above the
    log end, and DiskError if the disk fails.
    """
    if log.offline_error is not None:
        raise log.offline_error
    log.verify_tail()
    if offset > log.log_end_offset:
        raise OffsetOutOfRange(offset, log.log_start_offset, log.log_end_offset)
    if offset <= log.log_start_offset:
        return False
    with log.offline_after_error(but_disk_full=True):
        _ = log.producers  # load them before anything changes
    # The recovery point stays: deletions are durable only after a flush, and a segment that
    # reappears after a power loss must be checked.
    log.log_start_offset = offset
    log.reconcile(log.log_end_offset)
    return True


def discard_segment(log: Log, segment: LogSegment, now_ms: int) -> None:
    """Remove a segment from the log, and its files after `file.delete.delay.ms`.

    Raises DiskError on failure.
    """
    producers = log.producers  # loaded while the segment is there
    log.segments.remove(segment)
    due_ms = now_ms + log.config.file_delete_delay_ms
    log.checkpoint_queue[log] = None
    log.directory.discard_segment(segment, due_ms)
    snapshot = producers.snapshots.release(segment.base_offset)
    if snapshot is not None:
        log.directory.discard_snapshot(snapshot, due_ms)
