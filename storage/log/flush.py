"""Flushes of a log: they sync what was appended, and the recovery point moves.

A flush goes in three steps, so that the fsyncs can run beside the event loop. `begin_flush` notes
what must be synced for everything appended so far. `FlushPlan.run` writes the file of leader epochs
if it lags, does the fsyncs and nothing else, in a thread if the caller likes. `finish_flush` moves
the recovery point. One flush serves all that wait for an offset below its `end_offset`.
"""

from typing import TYPE_CHECKING

from kbroker.storage.errors import DiskError, DiskFull

if TYPE_CHECKING:
    from kbroker.storage.disk.flush_plan import FlushPlan

    from .unified_log import Log


def begin_flush(log: Log, up_to: int | None = None) -> FlushPlan:
    """Plan the syncs that make all offsets below `up_to` (None: all) durable.

    The log stays usable until `finish_flush`. Raises DiskError on failure. After DiskFull, no flush
    has begun.
    """
    if log.offline_error is not None:
        raise log.offline_error
    end_offset = log.log_end_offset if up_to is None else min(up_to, log.log_end_offset)
    with log.offline_after_error(but_disk_full=True):
        plan = log.durability.begin(log.segments, end_offset)
        # The file may lag behind the log only above the recovery point.
        plan.write_epochs = log.epochs.begin_flush(end_offset)
        return plan


def finish_flush(log: Log, plan: FlushPlan, now_ms: int | None = None) -> None:
    """Advance the recovery point after the plan has run, unless the log was truncated."""
    log.durability.finish(plan)
    log.checkpoint_queue[log] = None
    log.last_flush_ms = log.now_ms if now_ms is None else now_ms


def abandon_flush(log: Log, plan: FlushPlan) -> None:
    """Leave a plan that was not run, or that raised DiskFull, to the next flush."""
    log.durability.take_back(plan)


def flush(log: Log, now_ms: int | None = None) -> None:
    """Flush the log synchronously. Raises DiskError on failure, but survives DiskFull."""
    plan = begin_flush(log)
    try:
        plan.run()
    except DiskFull:
        abandon_flush(log, plan)
        raise
    except DiskError as error:
        log.fail(error)
        raise
    finish_flush(log, plan, now_ms)
