"""Finds the records that a log has lost between two of its segments, and reports them.

As in Apache Kafka, the log goes on with what is left, and readers skip a gap. Nothing fetches the
records again: a replica that inserted them could not tell which ones its own compaction had
removed, or how their transactions had ended. The operator has the replica copied anew instead.
"""

import json
import logging
from itertools import pairwise
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage import file_names
from kbroker.storage.disk.quarantine import Aside
from kbroker.storage.errors import CorruptBatch
from kbroker.storage.segment import batch_scan
from kbroker.storage.segment.summary import summarize

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.segment.log_segment import LogSegment

    from .clean_shutdown_sizes import ClosedLog

logger = logging.getLogger("kbroker.storage.lost_records")

_LOST = "%s has lost the records from offset %d to %d: its segments no longer have them"


class Gap(NamedTuple):
    """The offsets from `start_offset` up to `end_offset` (exclusive)."""

    start_offset: int
    end_offset: int


def report_lost_end(directory: str, from_offset: int, end_offset: int) -> None:
    """Warn that a log ends at `from_offset`, although it once reached `end_offset`."""
    logger.warning(_LOST, directory, from_offset, end_offset - 1)


def report_gaps(
    segments: Sequence[LogSegment], suspected: Sequence[Gap], log_start_offset: int
) -> None:
    """Warn of the parts of the `suspected` ranges that no segment has. Raises DiskError."""
    for before, behind in pairwise([None, *segments]):
        assert behind is not None
        start_offset = max(log_start_offset, 0 if before is None else before.base_offset)
        near = _overlapping(suspected, start_offset, behind.base_offset)
        if near and before is not None:
            start_offset = max(start_offset, keep_whole_batches(before))
            near = _overlapping(near, start_offset, behind.base_offset)
        if near:
            logger.warning(
                _LOST + ". What is left has %s. If another replica is in the ISR, have this one "
                "copied anew: stop this broker, move that directory out of the log directory, and "
                "start the broker again",
                behind.directory,
                max(start_offset, min(each.start_offset for each in near)),
                behind.base_offset - 1,
                summarize(behind.disk, behind.directory),
            )


def shortened_ranges(closed: ClosedLog) -> list[Gap]:
    """Return the offsets of each segment before the last that has shrunk since a clean stop."""
    shortened = closed.shortened
    return [Gap(*offsets) for offsets in pairwise(closed.sizes) if offsets[0] in shortened]


def read_certain_gaps(disk: Disk, directory: str) -> list[Gap]:
    """Read the gaps in `kbroker.gaps` that compaction cannot have left. Raises DiskError."""
    path = f"{directory}/{file_names.GAPS}"
    try:
        listed = json.loads(disk.read_file(path))
        return [Gap(int(start), int(end)) for start, end, is_certain in listed if is_certain]
    except (ValueError, TypeError) as error:
        logger.warning("%s is damaged, so the gaps that it lists are unknown: %r", path, error)
        return []


def keep_whole_batches(segment: LogSegment) -> int:
    """Truncate a segment behind its last whole batch, and return the offset that comes next."""
    disk = segment.disk
    # `segment.file` would check the indexes too early.
    file = disk.open(segment.path(file_names.LOG))
    position, next_offset = 0, segment.base_offset
    try:
        for at, header in batch_scan.headers(file, 0, file.size, segment.base_offset):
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


def _overlapping(gaps: Sequence[Gap], start_offset: int, end_offset: int) -> list[Gap]:
    return [
        each
        for each in gaps
        if max(each.start_offset, start_offset) < min(each.end_offset, end_offset)
    ]
