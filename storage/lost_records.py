"""The gaps of a log: offsets between two segments whose records a start has found missing.

As in Apache Kafka, the log goes on with what is left, and readers skip a gap. A replica also
remembers its gaps in `kbroker.gaps`, until its leader has filled them (`gap_filling`) or they have
left the log. Apache Kafka and earlier releases ignore that file and may change the log, so each
start compares it with the segments.

A gap always ends at the base offset of a segment. Compaction, truncation and moves keep it so.
"""

from __future__ import annotations

import json
import logging
from itertools import pairwise
from typing import TYPE_CHECKING, NamedTuple

from . import names, walk
from .agreement import reconcile
from .aside import Aside
from .errors import CorruptBatch

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .closed_logs import ClosedLog
    from .disk import Disk
    from .log import Log
    from .segment import LogSegment

logger = logging.getLogger(__name__)


class Gap(NamedTuple):
    """The offsets from `start_offset` up to `end_offset` (exclusive), of which a log has none."""

    start_offset: int
    end_offset: int
    # False if compaction may have left it: after a crash, only another replica can tell.
    is_certain: bool = True
    # True if the producers and transaction indexes behind it were built without its records.
    is_replayed: bool = False


def report_loss(directory: str, from_offset: int, end_offset: int) -> None:
    """Log that the records from `from_offset` up to `end_offset` (exclusive) are gone."""
    logger.warning(
        "%s has lost the records from offset %d to %d: its segments no longer have them",
        *(directory, from_offset, end_offset - 1),
    )


def changed_ranges(disk: Disk, segments: list[LogSegment], closed: ClosedLog) -> list[Gap]:
    """Return the offsets of each segment before the last that has changed since a clean stop.

    A partial batch at the end of such a segment is set aside. Raises DiskError on failure.
    """
    last = segments[-1]
    for segment in segments:
        if segment.base_offset in closed.changed and segment is not last:
            _keep_whole_batches(disk, segment)
    return [
        Gap(base_offset, end_offset)
        for base_offset, end_offset in pairwise(closed.sizes)
        if base_offset in closed.changed and base_offset < last.base_offset
    ]


def find_gaps(
    disk: Disk, segments: list[LogSegment], suspected: Sequence[Gap], log_start_offset: int
) -> tuple[Gap, ...]:
    """Return the parts of the `suspected` ranges that lie between two segments.

    Raises DiskError on failure.
    """
    gaps = []
    for segment, behind in pairwise(segments):
        near = _overlapping(suspected, segment.base_offset, behind.base_offset)
        if not near or behind.base_offset <= log_start_offset:
            continue
        start_offset = _keep_whole_batches(disk, segment)
        if near := _overlapping(near, start_offset, behind.base_offset):
            gaps.append(
                Gap(
                    max(start_offset, min(each.start_offset for each in near)),
                    behind.base_offset,
                    is_certain=any(each.is_certain for each in near),
                    is_replayed=any(each.is_replayed for each in near),
                )
            )
    return tuple(gaps)


def read_gaps(disk: Disk, directory: str) -> list[Gap]:
    """Read the remembered gaps, or none from a damaged file. Raises DiskError on failure."""
    path = f"{directory}/{names.GAPS}"
    try:
        return [
            Gap(int(start), int(end), bool(is_certain), bool(is_replayed))
            for start, end, is_certain, is_replayed in json.loads(disk.read_file(path))
        ]
    except (ValueError, TypeError) as error:
        logger.warning("%s is damaged, so the gaps of this log are forgotten: %r", path, error)
        return []


def write_gaps(disk: Disk, directory: str, gaps: Sequence[Gap], *, sync: bool = True) -> None:
    """Remember `gaps` in place of the earlier ones. Raises DiskError on failure."""
    path = f"{directory}/{names.GAPS}"
    if gaps:
        disk.write_file_atomic(path, json.dumps(gaps).encode(), sync=sync)
    else:
        disk.unlink(path)


def copy_gap(copy: Log, gap: Gap, now_ms: int) -> None:
    """Let the copy of a log go on behind a gap of the original. Raises DiskError on failure."""
    gaps = (*copy.gaps, gap._replace(is_replayed=True))
    write_gaps(copy.segments.active.disk, copy.directory.path, gaps, sync=False)
    copy.directory.note_unsynced(f"{copy.directory.path}/{names.GAPS}")
    copy.roll(now_ms, first_offset=gap.end_offset)
    copy.gaps = gaps
    reconcile(copy, gap.end_offset)


def _overlapping(gaps: Sequence[Gap], start_offset: int, end_offset: int) -> list[Gap]:
    return [
        each
        for each in gaps
        if max(each.start_offset, start_offset) < min(each.end_offset, end_offset)
    ]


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
