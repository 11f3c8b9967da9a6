"""Finds the records that a log has lost since its clean stop, and reports them.

As in Apache Kafka, the log goes on with what is left. It ends where its last segment does, and
readers skip a gap. Older segments are not recovered, because the later snapshots and transaction
indexes know more than a replay across the gap would.
"""

from __future__ import annotations

import logging
from itertools import pairwise
from typing import TYPE_CHECKING

from . import names, walk
from .aside import Aside
from .errors import CorruptBatch

if TYPE_CHECKING:
    from .closed_logs import ClosedLog
    from .disk import Disk
    from .segment import LogSegment

logger = logging.getLogger(__name__)


def report_loss(directory: str, from_offset: int, end_offset: int) -> None:
    """Log that the records from `from_offset` up to `end_offset` (exclusive) are gone."""
    logger.warning(
        "%s has lost the records from offset %d to %d: its segments no longer have them",
        *(directory, from_offset, end_offset - 1),
    )


def find_gaps(
    disk: Disk, segments: list[LogSegment], closed: ClosedLog, log_start_offset: int
) -> int | None:
    """Report the losses before the last segment. Return where the first gap begins, or None.

    A partial batch at the end of a segment is set aside. Raises DiskError on failure.
    """
    first_gap = None
    present = {segment.base_offset: segment for segment in segments}
    for base_offset, end_offset in pairwise(closed.sizes):
        if base_offset not in closed.changed or base_offset >= segments[-1].base_offset:
            continue
        segment = present.get(base_offset)
        whole_to = base_offset if segment is None else _keep_whole_batches(disk, segment)
        lost_from = max(whole_to, log_start_offset)
        if lost_from < end_offset:
            report_loss(segments[0].directory, lost_from, end_offset)
            if first_gap is None and base_offset >= segments[0].base_offset:
                first_gap = lost_from
    return first_gap


def _keep_whole_batches(disk: Disk, segment: LogSegment) -> int:
    """Truncate a segment behind its last whole batch, and return the offset that comes next."""
    file = disk.open(segment.path(names.LOG))  # `segment.file` would check the indexes too early
    position, next_offset = 0, segment.base_offset
    try:
        for at, header in walk.headers(file, 0, file.size, segment.base_offset):
            position, next_offset = at + header.size_bytes, header.next_offset
    except CorruptBatch as error:
        Aside(disk, segment.directory).copy_end(file, position, next_offset, error)
        disk.fsync_dir(segment.directory)
        file.truncate(position)
        file.fsync()
        segment.forget_size()
    finally:
        file.close()
    segment.check_indexes()
    return next_offset
