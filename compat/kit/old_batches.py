"""Build batches of formats 0 and 1. The builder is for tests and shares nothing with the reader."""

import struct
import zlib
from typing import NamedTuple

from kbroker.storage.record.compression import Codec, compress


class OldRecord(NamedTuple):
    """One message of formats 0 and 1; format 0 has no timestamps."""

    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None


def old_message(
    magic: int, record: OldRecord, attributes: int = 0, *, offset: int | None = None
) -> bytes:
    """Encode one message as it is stored in a segment."""
    body = bytes([magic, attributes])
    if magic:
        body += struct.pack(">q", record.timestamp)
    for field in (record.key, record.value):
        body += struct.pack(">i", -1 if field is None else len(field)) + (field or b"")
    message = struct.pack(">I", zlib.crc32(body)) + body
    offset = record.offset if offset is None else offset
    return struct.pack(">qi", offset, len(message)) + message


def old_set(magic: int, records: list[OldRecord], attributes: int = 0) -> bytes:
    """Encode uncompressed messages one after the other."""
    return b"".join(old_message(magic, record, attributes) for record in records)


def wrapped(
    magic: int,
    codec: Codec,
    records: list[OldRecord],
    *,
    append_time: int | None = None,
    key: bytes | None = None,
    lz4_header_is_wrong: bool | None = None,
) -> bytes:
    """Compress messages into one wrapper message, as old producers and brokers did."""
    base = records[0].offset if magic else 0
    inner = old_set(magic, [record._replace(offset=record.offset - base) for record in records])
    content = compress(codec, inner)
    if lz4_header_is_wrong is None:
        lz4_header_is_wrong = magic == 0
    if codec is Codec.LZ4 and lz4_header_is_wrong:
        content = content[:6] + bytes([content[6] ^ 0x55]) + content[7:]
    stamp = max(record.timestamp for record in records) if append_time is None else append_time
    attributes = codec | (0 if append_time is None else 8)
    return old_message(magic, OldRecord(records[-1].offset, stamp, key, content), attributes)
