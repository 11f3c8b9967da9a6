"""Makes all that describes a log agree with its segments, whenever it is opened or shortened.

The segments are the truth. After `reconcile`:

- log start offset <= high watermark <= log end offset. The last stable offset follows from the
  high watermark and the producers.
- The recovery point and the compacted part do not lie past the end.
- The leader epochs begin within the log, or at its end.
- The producers know no batch past the end. Those that are not loaded yet follow when they are.

No other code lowers any of these.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .log import Log


def reconcile(log: Log, end_offset: int) -> bool:
    """Fit the log's state to segments that end at `end_offset`, and tell its partition.

    Returns True if leader epochs were dropped at the end. The caller must then write them before
    the next append. Raises DiskError if the producers cannot be rebuilt.
    """
    active_base_offset = log.segments.active.base_offset
    assert active_base_offset <= end_offset, f"{log} has a segment behind offset {end_offset}"
    is_shortened = end_offset < log.log_end_offset
    if end_offset != log.log_end_offset:
        log.log_end_offset = end_offset
        log.durability.note_end(end_offset, active_base_offset)
    log.log_start_offset = min(log.log_start_offset, end_offset)
    if log.cleaned_to is not None:
        log.cleaned_to = min(log.cleaned_to, end_offset)
    log.checkpoint_queue[log] = None
    # An epoch at an unchanged end is that of a leader which has not written yet.
    drops_epochs = log.epochs.truncate_from_end(end_offset + (not is_shortened), write=False)
    log.epochs.truncate_from_start(log.log_start_offset)
    if log.on_reconciled is not None:
        log.on_reconciled()
    if (producers := log.loaded_producers) is not None:
        if producers.map_end_offset > end_offset:
            log.with_descriptors(partial(log.replay, producers))
        producers.on_log_start_offset_incremented(log.log_start_offset)
    return drops_epochs


def within(log: Log, offset: int) -> int:
    """Return the nearest offset from the log's start to its end, such as for a high watermark."""
    return max(min(offset, log.log_end_offset), log.log_start_offset)
