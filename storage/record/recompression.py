"""Rewrites a valid batch of format 2 with another codec, in short steps."""

from typing import TYPE_CHECKING

from kbroker.storage.errors import InvalidRecord

from .batch import INT64_MAX, INT64_MIN, NO_LEADER_EPOCH, TRANSACTIONAL_MASK, time_base
from .builder import BatchBuilder, encode_batch
from .compression import LZ4_LEVEL_DEFAULT, ZSTD_LEVEL_DEFAULT, Codec, compress
from .incremental_compression import Compressor
from .varint import VARLONG_BYTES_MAX, read_varint

if TYPE_CHECKING:
    from kbroker.turns.steps import Steps

    from .batch import BatchHeader


def step_bytes(codec: Codec, level: int | None) -> int:
    """Return the size of the largest payload that is compressed in one step."""
    is_fast = (
        level is None
        or (codec is Codec.ZSTD and level <= ZSTD_LEVEL_DEFAULT)
        or (codec is Codec.LZ4 and level == LZ4_LEVEL_DEFAULT)
    )
    return 1 << 20 if is_fast else 128 << 10


def recompress(
    content: bytes | bytearray,
    header: BatchHeader,
    codec: Codec,
    level: int | None,
    is_sequential: bool,
) -> Steps[memoryview]:
    """Build a batch from the payload `content`, which may be used up.

    Records are encoded again only if their deltas are off. Raises InvalidRecord if a timestamp then
    does not fit. The batch keeps the largest timestamp of `header`.
    """
    base_timestamp, append_time = time_base(header)
    if not is_sequential or append_time is not None:
        builder = yield from _renumbered(_mutable(content), header)
        content, base_timestamp = builder.payload, builder.base_timestamp
    stream: bytes | bytearray
    if len(content) <= step_bytes(codec, level):
        stream = compress(codec, content, level)
    else:
        compressor = Compressor(codec, level, len(content))
        compressor.pending = _mutable(content)
        stream = yield from compressor.finish()
    batch = encode_batch(
        stream,
        base_offset=0,
        leader_epoch=NO_LEADER_EPOCH,
        attributes=header.attributes & TRANSACTIONAL_MASK | codec,
        codec=Codec.NONE,  # the records are compressed already
        level=None,
        last_offset_delta=header.last_offset_delta,
        base_timestamp=base_timestamp,
        max_timestamp=header.max_timestamp,
        producer_id=header.producer_id,
        producer_epoch=header.producer_epoch,
        base_sequence=header.base_sequence,
        record_count=header.record_count,
    )
    return memoryview(batch)


def _mutable(content: bytes | bytearray) -> bytearray:
    return content if isinstance(content, bytearray) else bytearray(content)


def _renumbered(content: bytearray, header: BatchHeader) -> Steps[BatchBuilder]:
    """Move the records into a builder, which gives them new deltas."""
    base_timestamp, append_time = time_base(header)
    builder = BatchBuilder()
    for _ in range(header.record_count):
        length, start = read_varint(content, 0)
        delta, at = read_varint(content, start + 1, VARLONG_BYTES_MAX)
        _, key_size_at = read_varint(content, at)
        timestamp = base_timestamp + delta if append_time is None else append_time
        delta = timestamp - builder.base_timestamp if builder.record_count else 0
        if not (INT64_MIN <= timestamp <= INT64_MAX and INT64_MIN <= delta <= INT64_MAX):
            raise InvalidRecord(f"timestamp {timestamp} is out of range")
        builder.append_copied(timestamp, memoryview(content)[key_size_at : start + length])
        del content[: start + length]
        yield
    return builder
