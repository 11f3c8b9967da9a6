"""Describes and encodes record batches whose on-disk layout a test chooses. It does no I/O.

Each layout can occur in an Apache Kafka log. Compacted batches are as in MemoryRecords.filterTo: a
batch keeps its base offset and its last offset, whichever records remain.

Of the topic's settings, only the size limits apply to such a batch.
"""

import zlib
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.storage.record.batch import (
    CONTROL_MASK,
    DELETE_HORIZON_MASK,
    HEADER,
    MAGIC,
    NO_LEADER_EPOCH,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_SEQUENCE,
    NO_TIMESTAMP,
    TIMESTAMP_TYPE_MASK,
    TRANSACTIONAL_MASK,
)
from kbroker.storage.record.builder import append_record, encode_batch
from kbroker.storage.record.compression import Codec, compress

if TYPE_CHECKING:
    from kbroker.client.record_json.forms import GivenRecord

RAW_SNAPPY: Final = "snappy-raw"  # one bare block, as librdkafka writes it
CODECS: Final = {each.name.lower(): each for each in Codec} | {RAW_SNAPPY: Codec.SNAPPY}
_MARKER_PRODUCER_ID: Final = 1 << 62  # far above the ids that a broker hands out
_EMPTY_BLOCK: Final = b"\x00\x00\x00\xff\xff"  # of deflate, as a flush writes it (RFC 1951)


class Batch(NamedTuple):
    """Records to store as one batch per partition, and the on-disk layout of those batches."""

    records: list[GivenRecord]
    partition: int = 0  # of the records without a key or a partition, or of an empty batch
    compression: str = "none"  # one of CODECS
    skipped: int = 0  # offsets before it, which belong to no batch
    # Its own offsets without records: before the first, between any two, and after the last.
    removed_first: int = 0
    removed_between: int = 0
    removed_last: int = 0
    append_time_ms: int | None = None
    delete_horizon_ms: int | None = None  # KIP-534
    has_timestamps: bool = True
    padded_bytes: int = 0  # gzip's empty blocks bring it up to 4 bytes short of this size
    is_marker: bool = False  # an empty control batch, which is left of a transaction's marker
    format: int = MAGIC  # the leader converts it to 0 or 1, once it knows the offsets

    @property
    def offset_count(self) -> int:
        between = self.removed_between * max(len(self.records) - 1, 0)
        return self.removed_first + len(self.records) + between + self.removed_last


def encode(batch: Batch, now_ms: int) -> bytes:
    """Encode all records as one batch. Those without a timestamp get `now_ms`."""
    times = [now_ms if each.timestamp_ms is None else each.timestamp_ms for each in batch.records]
    if not batch.has_timestamps:
        times = [NO_TIMESTAMP] * len(times)
    # Without records, a time would hide the record with the highest one from a search for it.
    base_ms, max_ms = next(iter(times), NO_TIMESTAMP), max(times, default=NO_TIMESTAMP)
    attributes = CODECS[batch.compression].value
    if batch.append_time_ms is not None:
        attributes, max_ms = attributes | TIMESTAMP_TYPE_MASK, batch.append_time_ms
    if batch.delete_horizon_ms is not None:
        attributes, base_ms = attributes | DELETE_HORIZON_MASK, batch.delete_horizon_ms
    if batch.is_marker:
        attributes |= CONTROL_MASK | TRANSACTIONAL_MASK
    payload = bytearray()
    for at, (each, time_ms) in enumerate(zip(batch.records, times, strict=True)):
        offset_delta = batch.removed_first + at * (1 + batch.removed_between)
        append_record(payload, offset_delta, time_ms - base_ms, each.key, each.value, each.headers)
    encoded = encode_batch(
        _compressed(batch, bytes(payload)),
        base_offset=0,
        leader_epoch=NO_LEADER_EPOCH,
        attributes=attributes,
        codec=Codec.NONE,  # the payload is compressed already
        level=None,
        last_offset_delta=batch.offset_count - 1,
        base_timestamp=base_ms,
        max_timestamp=max_ms,
        producer_id=_MARKER_PRODUCER_ID if batch.is_marker else NO_PRODUCER_ID,
        producer_epoch=0 if batch.is_marker else NO_PRODUCER_EPOCH,
        base_sequence=NO_SEQUENCE,
        record_count=len(batch.records),
    )
    return bytes(encoded)


def _compressed(batch: Batch, payload: bytes) -> bytes:
    if batch.compression == RAW_SNAPPY:
        import snappy

        block: bytes = snappy.compress(payload)
        return block
    if not batch.padded_bytes:
        return compress(CODECS[batch.compression], payload)
    gzip = zlib.compressobj(wbits=16 + zlib.MAX_WBITS)
    start, end = gzip.compress(payload) + gzip.flush(zlib.Z_SYNC_FLUSH), gzip.flush()
    lacking = batch.padded_bytes - HEADER - len(start) - len(end)
    return start + _EMPTY_BLOCK * (lacking // len(_EMPTY_BLOCK)) + end
