"""Reads for a consumer, without the empty batches that compaction leaves at the starts of epochs.

Only followers need them. kafka-go panics at two empty batches in a row, and goes back to the start
of the log if a response has only one. A fetch sends one range of a file, so that range begins
behind such batches and ends before the next.
"""

from __future__ import annotations

from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Final

from kbroker.storage.disk.interface import FileRange
from kbroker.storage.errors import CorruptBatch
from kbroker.storage.record.batch import HEADER, MAGIC, NO_PRODUCER_ID

if TYPE_CHECKING:
    from kbroker.storage.log.reader import FetchSlice
    from kbroker.storage.log.unified_log import Log

# Each bounds a read to some tens of milliseconds. A longer run of empty batches is sent.
SKIPPED_MAX: Final = 10_000
EPOCHS_A_READ_MAX: Final = 100


def read_past_epoch_starts(
    log: Log, offset: int, max_bytes: int, *, end_offset: int, high_watermark: int, min_one: bool
) -> FetchSlice:
    """Read and raise like `Log.read`.

    The batch that ends at the high watermark is always sent, so that the consumer gets there.
    """
    found = log.read(offset, max_bytes, end_offset=end_offset, min_one=min_one)
    start = log.epochs.next_start(offset)
    begins_empty = found.first_batch_bytes == HEADER  # its epoch may start before `offset`
    if found.records is None or not (begins_empty or (start is not None and start < end_offset)):
        return found
    behind = offset
    with suppress(CorruptBatch):  # the read that gets to the damage reports it
        behind = log.with_descriptors(lambda: _skip(log, offset, found, high_watermark))
    if behind > offset:
        found = log.read(behind, max_bytes, end_offset=end_offset, min_one=min_one)
    with suppress(CorruptBatch):
        _end_before_next(log, behind, found)
    return found


def _skip(log: Log, offset: int, found: FetchSlice, high_watermark: int) -> int:
    """Return the offset behind the empty epoch starts with which a read of `offset` begins."""
    headers = (
        header
        for segment in log.segments.from_offset(found.segment_base_offset)
        for _, header in segment.headers(
            found.position if segment.base_offset == found.segment_base_offset else 0
        )
    )
    for header in islice(headers, SKIPPED_MAX):
        start = log.epochs.next_start(header.base_offset)  # within the batch, if the log starts so
        is_empty = header.magic == MAGIC and not header.record_count
        if (
            not is_empty
            or header.leader_epoch <= 0
            or header.producer_id != NO_PRODUCER_ID
            or header.next_offset >= high_watermark
            or start is None
            or start > header.last_offset
        ):
            break
        offset = header.next_offset
    return offset


def _end_before_next(log: Log, offset: int, found: FetchSlice) -> None:
    """Shorten `found`, a read of `offset`, so that it includes no later empty epoch start."""
    records, segment = found.records, log.segments.floor(found.segment_base_offset)
    if records is None or segment is None:
        return
    for left in reversed(range(EPOCHS_A_READ_MAX)):
        start = log.epochs.next_start(offset + 1)
        if start is None or start >= log.end_of(segment):
            return
        position, size = segment.locate(start) or (segment.size, 0)
        if position >= found.position + records.size:
            return
        if position > found.position and (size == HEADER or not left):
            found.records = FileRange(records.file, found.position, position - found.position)
            return
        offset = start
