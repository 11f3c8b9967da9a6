"""Converts stored batches to format 0 or 1, for consumers from before Kafka 0.11.

Source: Kafka 3's RecordsUtil and LazyDownConversionRecords. The old formats have no headers,
producers or transaction markers, and format 0 has no timestamps, so these are dropped. A batch
keeps its codec. The result has the size of the stored bytes, or of the first converted batch if
that is larger: it is cut off, or filled up with a message that looks cut off (KIP-283).
"""

import struct
import zlib
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.errors import CorruptBatch, InvalidRecord, UnsupportedCompression

from . import any_format, legacy_batch
from .batch import HEADER, LOG_OVERHEAD, MAGIC, NO_TIMESTAMP, TIMESTAMP_TYPE_MASK, records_in
from .compression import Codec
from .incremental_compression import Compressor, decompressed, entries_in
from .lz4_frame import xxh32

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.turns.steps import Steps

    from .batch import BatchHeader
    from .compression import Buffer
    from .record import Record

_OFFSET_LENGTH = struct.Struct(">qi")
_OFFSET_LENGTH_CRC = struct.Struct(">qiI")
_HEAD_OF_FORMAT_1 = struct.Struct(">bBq")
_CRC_BYTES = 4
_NULL = b"\xff\xff\xff\xff"
_LZ4_CHECKSUM_AT = 6


class Converted(NamedTuple):
    """`messages` is empty if no batch has a record. `end_offset` is None without a whole batch."""

    messages: bytes
    end_offset: int | None


def to_old_format(
    stored: memoryview,
    magic: int,
    first_offset: int,
    max_bytes: int,
    is_enough: Callable[[], bool] = lambda: False,
) -> Steps[Converted]:
    """Convert the whole batches in `stored`. None may decompress to more than `max_bytes`.

    Records below `first_offset` are dropped, unless they share a compressed batch with later ones.
    Once `is_enough` returns True, the result ends with the current batch, and is not filled up. It
    also ends before a batch that cannot be converted. If that leaves nothing, this raises
    UnsupportedCompression for zstd, and CorruptBatch or InvalidRecord for damage.
    """
    messages = bytearray()
    size = len(stored)
    end_offset = None
    try:
        for header, batch in any_format.batches(stored, check_crc=True, partial_tail=True):
            yield entries_in(len(batch))
            is_first = not messages
            messages += yield from _convert(header, batch, magic, first_offset, max_bytes)
            end_offset = header.next_offset
            if is_first:
                size = max(size, len(messages))
            if messages and is_enough():
                size = min(size, len(messages))
            if len(messages) >= size:
                break
    except CorruptBatch, InvalidRecord, UnsupportedCompression:
        if not messages:
            raise
    if messages:
        messages += filler(size - len(messages))
    return Converted(bytes(memoryview(messages)[:size]), end_offset)


def filler(size: int) -> bytes:
    """Return the first `size` bytes of a message that is longer, which a consumer discards."""
    if size <= 0:
        return b""
    return _OFFSET_LENGTH.pack(-1, max(size + 1, HEADER))[:size] + bytes(
        max(0, size - LOG_OVERHEAD)
    )


def _convert(
    header: BatchHeader, batch: memoryview, magic: int, first_offset: int, max_bytes: int
) -> Steps[Buffer]:
    if header.is_control:
        return b""
    codec = header.codec
    if codec is Codec.ZSTD:
        raise UnsupportedCompression("the formats before 2 cannot be compressed with zstd")
    if header.magic <= magic:
        return batch
    records = yield from _records(header, batch, max_bytes)
    attributes = header.attributes & TIMESTAMP_TYPE_MASK if magic else 0
    messages = Compressor(codec)
    first = last = None
    base_offset = 0
    max_timestamp = NO_TIMESTAMP
    for record in records:
        yield
        if not codec and record.offset < first_offset:
            continue
        if last is not None and record.offset <= last.offset:
            raise InvalidRecord(f"offset {record.offset} follows offset {last.offset} in a batch")
        if first is None:
            first = record
            base_offset = record.offset if codec and magic else 0
        last = record
        max_timestamp = max(max_timestamp, record.timestamp)
        messages.pending += _message(
            record.offset - base_offset,
            _head(magic, attributes, record.timestamp) + _sized(record.key) + _sized(record.value),
        )
        if messages.is_due:
            yield from messages.drain()
    if last is None or last.offset < first_offset:
        # If compaction took the end of a batch, a consumer would fetch its start again forever.
        return b""
    content = yield from messages.finish()
    if not codec:
        return content
    if codec is Codec.LZ4 and not magic:
        # Consumers of format 0 expect a checksum that wrongly covers the magic too (KAFKA-3160).
        content[_LZ4_CHECKSUM_AT] = xxh32(bytes(content[:_LZ4_CHECKSUM_AT])) >> 8 & 0xFF
    head = _head(magic, attributes | codec, max_timestamp)
    return _message(last.offset, head + _NULL + _sized(content))


def _records(header: BatchHeader, batch: memoryview, max_bytes: int) -> Steps[Iterator[Record]]:
    if header.magic < MAGIC:
        return (yield from legacy_batch.records_in_steps(batch, header, max_bytes))
    if header.is_compressed:
        content = yield from decompressed(header.codec, batch[HEADER:], max_bytes)
    else:
        content = bytes(batch[HEADER:])
    return records_in(content, header, with_headers=False)  # one record can have millions


def _head(magic: int, attributes: int, timestamp: int) -> bytes:
    return _HEAD_OF_FORMAT_1.pack(1, attributes, timestamp) if magic else bytes((0, attributes))


def _sized(field: Buffer | None) -> bytes:
    return _NULL if field is None else len(field).to_bytes(4) + field


def _message(offset: int, body: bytes) -> bytes:
    """Encode a message, given its bytes from the magic on."""
    return _OFFSET_LENGTH_CRC.pack(offset, _CRC_BYTES + len(body), zlib.crc32(body)) + body
