"""Checks a log's leader epochs against its batches, and rebuilds them from the batch headers.

A checkpoint that is missing, empty or an older copy is valid in form. With it, a diverged replica
would never truncate. Epochs only rise, so the last batch shows whether any are missing at the end.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING

from . import names
from .errors import CorruptBatch

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from .leader_epochs import LeaderEpochCache
    from .segment import LogSegment

logger = logging.getLogger(__name__)


def lacks_last_epoch(
    epochs: LeaderEpochCache, segments: Sequence[LogSegment], log_start_offset: int
) -> bool:
    """Return True, with a warning, if `epochs` contradict the last batch of `segments`."""
    last = None
    segment = next((each for each in reversed(segments) if each.size), None)
    if segment is not None:
        with suppress(CorruptBatch), segment.briefly_open():  # a reader reports that
            last = segment.last_header()
    if last is None or last.leader_epoch < 0 or last.last_offset < log_start_offset:
        return False
    if epochs.epoch_for_offset(last.last_offset) == last.leader_epoch:
        return False
    logger.warning(
        "%s: rebuilding the file: it lacks leader epoch %d of offset %d",
        *(epochs.path, last.leader_epoch, last.last_offset),
    )
    return True


def read_epochs(segments: Iterable[LogSegment]) -> list[tuple[int, int]]:
    """Return the (leader epoch, start offset) pairs of the segments' batches."""
    found: list[tuple[int, int]] = []
    for segment in segments:
        try:
            with segment.briefly_open():
                for _, header in segment.headers():
                    if header.leader_epoch > (found[-1][0] if found else -1):
                        found.append((header.leader_epoch, header.base_offset))
        except CorruptBatch as error:
            logger.warning("%s: %s", segment.path(names.LOG), error)
    return found
