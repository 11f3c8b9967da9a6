"""Record batches of the formats before 2 (magic 0 and 1), as Kafka wrote them before 0.11.

Such a batch is one message: offset, length, CRC-32 of all that follows, magic, attributes, from
format 1 on a timestamp, then key and value, each after its size (LegacyRecord). If the attributes
name a codec, the value is compressed messages, and the batch has the offset of the last of them
(AbstractLegacyRecordBatch). In format 0 these have offsets of their own. In format 1 theirs count
from the first one's, and with LogAppendTime all have the timestamp of the batch. Such batches are
read and served, but never appended: see `up_conversion` and `down_conversion`.
"""

import struct
import zlib
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.errors import CorruptBatch, InvalidRecord, UnsupportedCompression
from kbroker.turns.steps import at_once

from .batch import (
    CODEC_MASK,
    LOG_OVERHEAD,
    NO_LEADER_EPOCH,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_SEQUENCE,
    NO_TIMESTAMP,
    TIMESTAMP_TYPE_MASK,
    BatchHeader,
    TimestampType,
)
from .compression import DECOMPRESSED_BYTES_MAX, Codec
from .incremental_compression import decompressed
from .record import RECORD_BYTES_MAX, Record

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.turns.steps import Steps

    from .compression import Buffer

LENGTH_MIN = 14  # of format 0, without key and value
SIZE_MIN = LOG_OVERHEAD + LENGTH_MIN
NO_COUNT = -1  # legacy batches have no record count

_MAGIC_AT = 16
_TIMESTAMP_AT = 18
_KEY_SIZE_AT = (18, 26)  # by magic
_LENGTHS_MIN = (14, 22)

_HEADER = struct.Struct(">qiIbB")
_OFFSET_LENGTH = struct.Struct(">qi")
_CRC = struct.Struct(">I")
_CRC_AT = 12
_TIMESTAMP = struct.Struct(">q")
_SIZE = struct.Struct(">i")


class LegacyHeader(BatchHeader):
    """The header of a batch of format 0 or 1, presented as a BatchHeader.

    `base_offset` is the offset of the last record, the only one in the header: see `first_offset`.
    There is no producer and no epoch. Raises struct.error if the header is truncated.
    """

    __slots__ = ()

    def __init__(self, view: Buffer, position: int = 0) -> None:
        self.base_offset, self.length, self.crc, self.magic, self.attributes = _HEADER.unpack_from(
            view, position
        )
        self.base_timestamp = NO_TIMESTAMP
        if self.magic:
            (self.base_timestamp,) = _TIMESTAMP.unpack_from(view, position + _TIMESTAMP_AT)
        self.attributes &= CODEC_MASK | TIMESTAMP_TYPE_MASK
        self.max_timestamp = self.base_timestamp
        self.last_offset_delta = 0
        self.leader_epoch = NO_LEADER_EPOCH
        self.producer_id = NO_PRODUCER_ID
        self.producer_epoch = NO_PRODUCER_EPOCH
        self.base_sequence = NO_SEQUENCE
        self.record_count = NO_COUNT

    @property
    def timestamp_type(self) -> TimestampType:
        if not self.magic:
            return TimestampType.NO_TIMESTAMP_TYPE
        return super().timestamp_type


def is_legacy(view: Buffer, position: int = 0) -> bool:
    """Return True if the batch has format 0 or 1. Needs its first 17 bytes."""
    return view[position + _MAGIC_AT] < 2


def check_header(header: BatchHeader) -> None:
    """Raise CorruptBatch if the length is too small for the batch's format."""
    if header.length < _LENGTHS_MIN[header.magic]:
        raise CorruptBatch(
            f"a batch of magic {header.magic} has {header.length} bytes, but needs at least "
            f"{_LENGTHS_MIN[header.magic]}"
        )


def verify_crc(batch: memoryview) -> None:
    """Check the stored CRC of exactly one batch. Raises CorruptBatch if it is wrong."""
    computed = zlib.crc32(batch[_MAGIC_AT:])
    (stored,) = _CRC.unpack_from(batch, _CRC_AT)
    if computed != stored:
        raise CorruptBatch(
            f"record batch is corrupt (stored crc = {stored}, computed crc = {computed})"
        )


def records(
    batch: memoryview,
    header: BatchHeader,
    max_bytes: int = DECOMPRESSED_BYTES_MAX,
    *,
    check_crc: bool = False,
) -> Iterator[Record]:
    """Yield the records of exactly one batch, decompressing it if needed.

    Raises InvalidRecord if a message or the stream is corrupt, or the stream exceeds `max_bytes`.
    With `check_crc`, raises CorruptBatch if an inner message has a wrong CRC.
    """
    yield from _records(_messages(batch, header, max_bytes), check_crc=check_crc)


def records_in_steps(
    batch: memoryview, header: BatchHeader, max_bytes: int
) -> Steps[Iterator[Record]]:
    """Decompress a batch in steps, and return what `records` yields with `check_crc`."""
    messages = yield from _messages_in_steps(batch, header, max_bytes, RECORD_BYTES_MAX)
    return _records(messages, check_crc=True)


def _records(messages: Iterable[_Message], *, check_crc: bool) -> Iterator[Record]:
    for message in messages:
        if check_crc:
            verify_crc(message.bytes)
        key, value = key_and_value(message.bytes)
        yield Record(message.offset, message.timestamp, key, value)


def timestamps(
    batch: memoryview,
    header: BatchHeader,
    message_bytes_max: int = RECORD_BYTES_MAX,
    max_bytes: int = DECOMPRESSED_BYTES_MAX,
) -> Iterator[tuple[int, int]]:
    """Yield (offset, timestamp) for each record of `batch`.

    Raises InvalidRecord like `records`, and also if a compressed message exceeds
    `message_bytes_max`.
    """
    for message in _messages(batch, header, max_bytes, message_bytes_max):
        yield message.offset, message.timestamp


def first_offset(batch: memoryview, header: BatchHeader) -> int:
    """Return the first record's offset. Raises InvalidRecord if the batch is corrupt."""
    return next(timestamps(batch, header))[0]


class _Message(NamedTuple):
    """One message; `bytes` from its offset field on."""

    offset: int
    timestamp: int
    bytes: memoryview


def _messages(
    batch: memoryview,
    header: BatchHeader,
    max_bytes: int,
    message_bytes_max: int = RECORD_BYTES_MAX,
) -> Iterable[_Message]:
    return at_once(_messages_in_steps(batch, header, max_bytes, message_bytes_max))


def _messages_in_steps(
    batch: memoryview, header: BatchHeader, max_bytes: int, message_bytes_max: int
) -> Steps[Iterable[_Message]]:
    """Check the framing of all messages in a batch, and return them with their real offsets."""
    codec = codec_of_wrapper(header)
    if codec is Codec.NONE:
        return [_Message(header.base_offset, header.max_timestamp, batch)]
    _, value = key_and_value(batch)
    if value is None:
        raise InvalidRecord("a compressed batch without a value")
    content = yield from decompressed(codec, value, max_bytes, checks_lz4_header=header.magic > 0)
    # The messages are parsed twice, because their offsets depend on the last one's, and a list of
    # small messages would take ten times the memory that `max_bytes` allows.
    last_offset = None
    for message in _inner(memoryview(content), header, message_bytes_max, 0):
        last_offset = message.offset
        yield
    if last_offset is None:
        raise InvalidRecord("a compressed batch contains no message")
    # Old librdkafka wrote 0 there, and the offsets then count from 0.
    shift = header.base_offset - last_offset if header.magic and header.base_offset else 0
    if shift < 0:
        raise InvalidRecord(
            f"a compressed batch has offset {header.base_offset}, but its last message has "
            f"offset {last_offset}"
        )
    return _inner(memoryview(content), header, message_bytes_max, shift)


def codec_of_wrapper(header: BatchHeader) -> Codec:
    """Return a batch's codec. Raises InvalidRecord unless the old formats have it."""
    try:
        codec = header.codec
    except UnsupportedCompression as error:
        raise InvalidRecord(f"failed to decompress a record batch: {error}") from error
    if codec is Codec.ZSTD:
        raise InvalidRecord(f"a batch of magic {header.magic} cannot be compressed with zstd")
    return codec


def _inner(
    content: memoryview, wrapper: BatchHeader, message_bytes_max: int, shift: int
) -> Iterator[_Message]:
    """Yield inner messages, adding `shift` to offsets. Like Java, ignore a partial last one."""
    is_append_time = wrapper.timestamp_type is TimestampType.LOG_APPEND_TIME
    position = 0
    while len(content) - position >= LOG_OVERHEAD:
        offset, length = _OFFSET_LENGTH.unpack_from(content, position)
        if length < LENGTH_MIN:
            raise InvalidRecord(f"a message has {length} bytes, but needs at least {LENGTH_MIN}")
        if length > message_bytes_max:
            raise InvalidRecord(f"a message of {length} bytes exceeds {message_bytes_max}")
        end = position + LOG_OVERHEAD + length
        if end > len(content):
            return
        message = content[position:end]
        magic = message[_MAGIC_AT]
        if magic > 1:
            raise InvalidRecord(
                f"a message of magic {magic} is in a batch of magic {wrapper.magic}"
            )
        if message[_MAGIC_AT + 1] & CODEC_MASK:
            raise InvalidRecord("a compressed message is inside a compressed batch")
        timestamp = NO_TIMESTAMP
        if magic:
            if length < _LENGTHS_MIN[1]:
                raise InvalidRecord(f"a message of magic 1 has only {length} bytes")
            (timestamp,) = _TIMESTAMP.unpack_from(message, _TIMESTAMP_AT)
            if is_append_time:
                timestamp = wrapper.max_timestamp
        yield _Message(offset + shift, timestamp, message)
        position = end


def key_and_value(message: memoryview) -> tuple[bytes | None, bytes | None]:
    """Parse a whole message's key and value. Raises InvalidRecord if they overrun it."""
    key, position = _sized(message, _KEY_SIZE_AT[message[_MAGIC_AT]])
    value, _ = _sized(message, position)
    return key, value


def _sized(message: memoryview, position: int) -> tuple[bytes | None, int]:
    """Read a length-prefixed field (negative: null). Return it and the next position."""
    start = position + _SIZE.size
    if start > len(message):
        raise InvalidRecord(f"a message of {len(message)} bytes ends within a size field")
    (size,) = _SIZE.unpack_from(message, position)
    if size < 0:
        return None, start
    end = start + size
    if end > len(message):
        raise InvalidRecord(
            f"a field of {size} bytes at position {start} exceeds a message of {len(message)} bytes"
        )
    return bytes(message[start:end]), end
