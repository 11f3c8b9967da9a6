"""Converts what a producer sends in format 0 or 1 into one batch of format 2.

The checks and their order are those of Kafka 3's UnifiedLog.analyzeAndValidateRecords and
LogValidator. A producer sends any number of uncompressed messages, or one compressed wrapper. The
offsets in them are ignored.
"""

import struct
from typing import TYPE_CHECKING

from kbroker.storage.errors import CorruptBatch, InvalidRecord, InvalidTimestamp
from kbroker.storage.record import legacy_batch
from kbroker.storage.record.any_format import check_header, read_header, verify_crc
from kbroker.storage.record.batch import (
    HEADER,
    INT64_MAX,
    LOG_OVERHEAD,
    MAGIC,
    MAGIC_AT,
    NO_LEADER_EPOCH,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_SEQUENCE,
    NO_TIMESTAMP,
    BatchHeader,
    TimestampType,
)
from kbroker.storage.record.builder import append_record, encode_batch
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.incremental_compression import Compressor, decompressed, entries_in

from .validator import LOG_APPEND_TIME, compression_level, stored_codec, too_large

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.storage.log_config import LogConfig
    from kbroker.turns.steps import Steps

_LENGTH = struct.Struct(">8xi")


def to_format_2(view: memoryview, config: LogConfig, now_ms: int) -> Steps[memoryview | None]:
    """Return the batch to append, in the topic's codec, or None if `view` has no whole message.

    A batch of format 2 is returned as it is. Raises CorruptBatch, InvalidRecord, InvalidTimestamp,
    RecordTooLarge or UnsupportedCompression.
    """
    count, codec = 0, Codec.NONE
    for message in _framed(view):
        if len(message) > config.max_message_bytes:
            raise too_large(len(message), config)
        header = _checked_header(message)
        codec = header.codec or codec
        count += 1
        yield entries_in(len(message))
    if not count:
        return None
    first = next(_framed(view))
    magic = first[MAGIC_AT]
    if count > 1 and (codec or magic == MAGIC):
        raise InvalidRecord("a compressed batch, or one of format 2, must be the only one")
    if magic == MAGIC:
        return first
    batch = _NewBatch(config, stored_codec(config, codec), now_ms)
    if codec:
        yield from _add_wrapped(batch, first, config.max_decompressed_batch_bytes)
    else:
        for message in _framed(view):
            header = _header_of_format(magic, message)
            yield from batch.add(message, header.max_timestamp, header.timestamp_type)
            batch.check()
    return (yield from batch.finish())


def _add_wrapped(batch: _NewBatch, wrapper: memoryview, max_bytes: int) -> Steps[None]:
    """Add the messages in a compressed one."""
    outer = legacy_batch.LegacyHeader(wrapper)
    codec = legacy_batch.codec_of_wrapper(outer)
    _, value = legacy_batch.key_and_value(wrapper)
    if value is None:
        raise InvalidRecord("a compressed batch without a value")
    content = yield from decompressed(codec, value, max_bytes, checks_lz4_header=outer.magic > 0)
    kind = outer.timestamp_type
    inner = None
    for message in _framed(memoryview(content)):
        inner = _header_of_format(outer.magic, message)
        if inner.is_compressed:
            raise InvalidRecord("a compressed message is inside a compressed batch")
        legacy_batch.verify_crc(message)
        stamped = outer if kind is TimestampType.LOG_APPEND_TIME else inner
        yield from batch.add(message, stamped.max_timestamp, kind)
    if inner is None:
        raise InvalidRecord("a compressed batch contains no message")
    # Old librdkafka leaves the wrapper's offset at 0.
    if outer.magic and 0 != outer.base_offset < inner.base_offset:
        raise InvalidRecord(
            f"a compressed batch has offset {outer.base_offset}, but its last message has "
            f"offset {inner.base_offset}"
        )
    batch.check()


def _framed(view: memoryview) -> Iterator[memoryview]:
    """Yield the whole messages, and ignore a partial last one. Raises CorruptBatch."""
    position = 0
    while len(view) - position >= LOG_OVERHEAD:
        (length,) = _LENGTH.unpack_from(view, position)
        if length < legacy_batch.LENGTH_MIN:
            raise CorruptBatch(f"a message of {length} bytes is smaller than any format allows")
        if len(view) - position > MAGIC_AT and view[position + MAGIC_AT] > MAGIC:
            raise CorruptBatch(f"invalid magic in a message: {view[position + MAGIC_AT]}")
        end = position + LOG_OVERHEAD + length
        if end > len(view):
            return
        yield view[position:end]
        position = end


def _checked_header(message: memoryview) -> BatchHeader:
    """Parse a header of any format. Raises CorruptBatch if the length or the CRC is wrong."""
    header = read_header(bytes(message[:HEADER]))
    check_header(header)
    verify_crc(message)
    return header


def _header_of_format(magic: int, message: memoryview) -> BatchHeader:
    if message[MAGIC_AT] != magic:
        raise InvalidRecord(f"a message of format {message[MAGIC_AT]} among those of {magic}")
    header = legacy_batch.LegacyHeader(message)
    legacy_batch.check_header(header)
    return header


class _NewBatch:
    """Checks messages against the topic's rules, and collects them in a batch of format 2."""

    def __init__(self, config: LogConfig, codec: Codec, now_ms: int) -> None:
        self._config = config
        self._codec = codec
        self._records = Compressor(codec, compression_level(config, codec))
        self._count = 0
        self._base_timestamp = self._max_timestamp = NO_TIMESTAMP
        self._earliest = max(0, now_ms - config.message_timestamp_before_max_ms)
        self._latest = min(INT64_MAX - 1, now_ms + config.message_timestamp_after_max_ms)
        self._error: InvalidRecord | None = None

    def add(self, message: memoryview, timestamp: int, kind: TimestampType) -> Steps[None]:
        """Add a message. If it breaks a rule, `check` raises the error."""
        key, value = legacy_batch.key_and_value(message)
        if key is None and self._config.compacts:
            self._error = self._error or InvalidRecord(
                "a compacted topic cannot accept a record without a key"
            )
        elif problem := self._timestamp_problem(timestamp, kind):
            self._error = InvalidTimestamp(problem)  # Kafka prefers this error to the other
        elif self._records.size_bytes <= self._config.max_message_bytes:  # or it will be refused
            if not self._count:
                self._base_timestamp = timestamp
            self._max_timestamp = max(self._max_timestamp, timestamp)
            delta = timestamp - self._base_timestamp
            append_record(self._records.pending, self._count, delta, key, value)
            self._count += 1
            yield from self._records.drain()
        yield

    def check(self) -> None:
        """Raise InvalidRecord or InvalidTimestamp if a message has broken a rule."""
        if self._error is not None:
            raise self._error

    def finish(self) -> Steps[memoryview]:
        """Encode the batch. Raises RecordTooLarge if it exceeds max.message.bytes."""
        records = yield from self._records.finish()
        if HEADER + len(records) > self._config.max_message_bytes:
            raise too_large(HEADER + len(records), self._config)
        batch = encode_batch(
            records,
            base_offset=0,
            leader_epoch=NO_LEADER_EPOCH,
            attributes=self._codec,
            codec=Codec.NONE,  # the records are compressed already
            level=None,
            last_offset_delta=self._count - 1,
            base_timestamp=self._base_timestamp,
            max_timestamp=self._max_timestamp,
            producer_id=NO_PRODUCER_ID,
            producer_epoch=NO_PRODUCER_EPOCH,
            base_sequence=NO_SEQUENCE,
            record_count=self._count,
        )
        return memoryview(batch)

    def _timestamp_problem(self, timestamp: int, kind: TimestampType) -> str | None:
        if self._config.message_timestamp_type != LOG_APPEND_TIME and timestamp != NO_TIMESTAMP:
            if not self._earliest <= timestamp <= self._latest:
                return f"timestamp {timestamp} is not within [{self._earliest}, {self._latest}]"
        elif kind is TimestampType.LOG_APPEND_TIME:
            return "a producer must not set the timestamp type to LogAppendTime"
        elif not NO_TIMESTAMP <= timestamp < INT64_MAX:
            return f"timestamp {timestamp} is out of range"
        return None
