"""The gaps of a log: offsets between two segments whose records a start has found missing.

As in Apache Kafka, the log goes on with what is left, and readers skip a gap. A replica also
remembers its gaps in `kbroker.gaps`, until its leader has filled them (`gap_filling`) or they have
left the log. Apache Kafka and earlier releases ignore that file and may change the log, so each
start compares it with the segments.

A gap always ends at the base offset of a segment. Truncation and moves keep it so, and a log with
gaps is not compacted, since a cleaner would misjudge the transactions that cross them.
"""

from __future__ import annotations

import json
import logging
from itertools import pairwise
from typing import TYPE_CHECKING, NamedTuple

from . import names, walk
from .agreement import reconcile
from .aside import Aside
from .assigned_batches import append_assigned
from .builder import build_empty_batch
from .errors import CorruptBatch
from .flipped_bits import as_written
from .formats import header_of
from .origin import Origin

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


def report_loss(directory: str, from_offset: int, end_offset: int) -> None:
    """Log that the records from `from_offset` up to `end_offset` (exclusive) are gone."""
    logger.warning(
        "%s has lost the records from offset %d to %d: its segments no longer have them",
        *(directory, from_offset, end_offset - 1),
    )


def remember_changes(disk: Disk, directory: str, closed: ClosedLog) -> None:
    """Suspect the segments that have changed since a clean stop. Raises DiskError on failure.

    The log may be opened much later, and after a crash nothing would show the change.
    """
    write_gaps(disk, directory, [*read_gaps(disk, directory), *changed_ranges(closed)])


def changed_ranges(closed: ClosedLog) -> list[Gap]:
    """Return the offsets of each segment before the last that has changed since a clean stop."""
    return [Gap(base, end) for base, end in pairwise(closed.sizes) if base in closed.changed]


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
        start_offset = keep_whole_batches(disk, segment)
        if near := _overlapping(near, start_offset, behind.base_offset):
            gaps.append(
                Gap(
                    max(start_offset, min(each.start_offset for each in near)),
                    behind.base_offset,
                    is_certain=any(each.is_certain for each in near),
                )
            )
    return tuple(gaps)


def read_gaps(disk: Disk, directory: str) -> list[Gap]:
    """Read the remembered gaps, or none from a damaged file. Raises DiskError on failure."""
    path = f"{directory}/{names.GAPS}"
    try:
        return [
            Gap(int(start), int(end), bool(is_certain))
            for start, end, is_certain in json.loads(disk.read_file(path))
        ]
    except FileNotFoundError:
        return []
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
    gaps = (*copy.gaps, gap)
    write_gaps(copy.segments.active.disk, copy.directory.path, gaps, sync=False)
    copy.directory.note_unsynced(f"{copy.directory.path}/{names.GAPS}")
    copy.roll(now_ms, first_offset=gap.end_offset)
    copy.gaps = gaps
    reconcile(copy, gap.end_offset)


def write_behind_gap(log: Log, leader_epoch: int) -> None:
    """Append a batch without records if a new leader's log ends with a gap.

    A follower or consumer in the gap would otherwise never reach the end, and with too few replicas
    in sync no producer could write one. Raises DiskError on failure.
    """
    if log.gaps[-1].end_offset == log.log_end_offset:
        batch = memoryview(build_empty_batch(log.log_end_offset, leader_epoch))
        append_assigned(log, batch, leader_epoch=-1, now_ms=log.now_ms, origin=Origin.REPLICATION)


def give_up_gaps(log: Log) -> None:
    """Forget the gaps of a log that is to be compacted. Raises DiskError on failure."""
    write_gaps(log.segments.active.disk, log.directory.path, ())
    gaps, log.gaps = log.gaps, ()
    for gap in gaps:
        if gap.is_certain:
            logger.warning(
                "%s is compacted again, and the records from offset %d to %d stay lost. To copy "
                "it anew from another replica, stop this broker and delete that directory",
                *(log.directory.path, gap.start_offset, gap.end_offset - 1),
            )


def _overlapping(gaps: Sequence[Gap], start_offset: int, end_offset: int) -> list[Gap]:
    return [
        each
        for each in gaps
        if max(each.start_offset, start_offset) < min(each.end_offset, end_offset)
    ]


def keep_whole_batches(disk: Disk, segment: LogSegment) -> int:
    """Truncate a segment behind its last whole batch, and return the offset that comes next."""
    file = disk.open(segment.path(names.LOG))  # `segment.file` would check the indexes too early
    at, position, next_offset = 0, 0, segment.base_offset
    try:
        try:
            for at, header in walk.headers(file, 0, file.size, segment.base_offset):
                position, next_offset = at + header.size_bytes, header.next_offset
        except CorruptBatch as error:
            Aside(disk, segment.directory).copy_end(file, position, next_offset, error)
            disk.fsync_dir(segment.directory)
            file.truncate(position)
            file.fsync()
            segment.forget_size()
        if position and (last := as_written(memoryview(file.read_at(at, position - at)))):
            next_offset = header_of(last).next_offset  # a flipped bit must not hide a gap
    finally:
        file.close()
    segment.check_indexes()
    return next_offset
