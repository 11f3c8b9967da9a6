"""Reads for a consumer, without the empty batches that only kbroker's compaction leaves.

They start a leader epoch or record a batch that its producer may retry, and only followers need
them. kafka-go panics at two empty batches in a row, and goes back to the start of the log if a
response has only one. So the other empty batches next to them are left out too. A fetch sends one
range of a file, so that range begins behind such a run of empty batches and ends before the next.
"""

import struct
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Final

from kbroker.storage.disk.interface import FileRange
from kbroker.storage.errors import CorruptBatch
from kbroker.storage.record.batch import HEADER, LOG_OVERHEAD, MAGIC, NO_PRODUCER_ID, BatchHeader

if TYPE_CHECKING:
    from kbroker.storage.log.reader import FetchSlice
    from kbroker.storage.log.unified_log import Log

# Bounds a read to some tens of milliseconds. A longer run of empty batches is sent.
SKIPPED_MAX: Final = 10_000
# The search for the next run has to read the range, so a response ends soon after these limits.
SEARCHED_BYTES_MAX: Final = 1 << 20
UNCACHED_BYTES_MAX: Final = 64 << 10
CHUNK_BYTES: Final = 16 << 10
_LENGTH_AND_MAGIC: Final = struct.Struct(">8xi4xb")


def read_for_consumer(
    log: Log, offset: int, max_bytes: int, *, end_offset: int, high_watermark: int, min_one: bool
) -> FetchSlice:
    """Read and raise like `Log.read`.

    The batch that ends at the high watermark is always sent, so that the consumer gets there.
    """
    found = log.read(offset, max_bytes, end_offset=end_offset, min_one=min_one)
    if found.first_batch_bytes == HEADER:
        behind = offset
        with suppress(CorruptBatch):  # the read that gets to the damage reports it
            behind = log.with_descriptors(lambda: _skip(log, offset, found, high_watermark))
        if behind > offset:
            found = log.read(behind, max_bytes, end_offset=end_offset, min_one=min_one)
    records = found.records
    if records is not None and (log.config.compacts or log.cleaned_to is not None):
        with log.offline_after_error():
            size = _size_before_next_run(log, records, found.first_batch_bytes, high_watermark)
        if size < records.size:
            found.records = FileRange(records.file, records.position, size)
            found.may_grow = False
    return found


def _is_only_for_followers(log: Log, empty: BatchHeader) -> bool:
    if empty.producer_id == NO_PRODUCER_ID:
        start = log.epochs.next_start(empty.base_offset)  # within the batch, if the log starts so
        return empty.leader_epoch > 0 and start is not None and start <= empty.last_offset
    if empty.is_transactional:
        return False
    # Apache Kafka keeps a producer's last batch too.
    producer = log.producers.producers.get(empty.producer_id)
    return producer is None or any(x.last_offset > empty.last_offset for x in producer.batches)


def _skip(log: Log, offset: int, found: FetchSlice, high_watermark: int) -> int:
    """Return the offset behind the run with which a read of `offset` begins, if it is left out."""
    headers = (
        header
        for segment in log.segments.from_offset(found.segment_base_offset)
        for _, header in segment.headers(
            found.position if segment.base_offset == found.segment_base_offset else 0
        )
    )
    behind, is_left_out = offset, False
    for header in islice(headers, SKIPPED_MAX):
        if header.magic != MAGIC or header.record_count:
            break
        is_left_out = is_left_out or _is_only_for_followers(log, header)
        if header.next_offset >= high_watermark:
            break
        behind = header.next_offset
    return behind if is_left_out else offset


def _size_before_next_run(
    log: Log, records: FileRange, first_batch_bytes: int, high_watermark: int
) -> int:
    """Return how much of `records` was searched and precedes any later run that is left out."""
    file, position = records.file, records.position
    at = run_at = 0 if first_batch_bytes == HEADER else first_batch_bytes
    limit = min(records.size, SEARCHED_BYTES_MAX)
    if records.size > UNCACHED_BYTES_MAX and not file.is_resident(position, limit):
        file.prefetch(position, limit)  # for the next fetch
        limit = UNCACHED_BYTES_MAX
    # Empty batches at the start need the next batch behind them.
    while at < (limit if run_at else SEARCHED_BYTES_MAX) and at + HEADER <= records.size:
        begin, size = at, min(records.size - at, CHUNK_BYTES)
        known = records.content
        chunk = file.read_at(position + at, size) if known is None else known[at : at + size]
        last = begin + len(chunk) - HEADER
        while at <= last:
            length, magic = _LENGTH_AND_MAGIC.unpack_from(chunk, at - begin)
            if length <= 0:
                return records.size  # the read that gets to the damage reports it
            end = at + LOG_OVERHEAD + length
            if end - at != HEADER or magic != MAGIC:
                run_at = end
            elif run_at:
                empty = BatchHeader(chunk, at - begin)
                if empty.next_offset < high_watermark and _is_only_for_followers(log, empty):
                    return run_at
            at = end
        if at == begin:
            return records.size  # likewise: the file is too short
    return at if at + HEADER <= records.size else records.size
