"""Checks the batch that a leader is to append, and rewrites it if the topic's config demands that.

Kafka's ProduceRequest.validateRecords, UnifiedLog.analyzeAndValidateRecords and LogValidator. Every
record of a client's batch is validated, and the header's largest timestamp is set from the records:
some clients write the last one there. A coordinator's records are read only if a setting needs it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import (
    CorruptBatch,
    InvalidRecord,
    InvalidTimestamp,
    RecordError,
    RecordTooLarge,
)
from kbroker.storage.record.batch import (
    ATTRIBUTES_AT,
    CODEC_MASK,
    CONTROL_MASK,
    HEADER,
    INT64_MAX,
    INT64_MIN,
    LENGTH_AT,
    LOG_OVERHEAD,
    MAGIC,
    MAGIC_AT,
    NO_LEADER_EPOCH,
    NO_TIMESTAMP,
    TIMESTAMP_TYPE_MASK,
    TRANSACTIONAL_MASK,
    BatchHeader,
    TimestampType,
    oversized,
    payload_up_to_oversized,
    set_max_timestamp,
    verify_crc,
)
from kbroker.storage.record.builder import BatchBuilder, encode_batch
from kbroker.storage.record.compression import Codec, codec_of
from kbroker.storage.record.crc import crc32c
from kbroker.storage.record.legacy_batch import LENGTH_MIN
from kbroker.storage.record.record import RECORD_BYTES_MAX, read_headers, spans
from kbroker.storage.record.scanning import MALFORMED, check, invalid_record, scanner

if TYPE_CHECKING:
    from kbroker.storage.log_config import LogConfig

LOG_APPEND_TIME = "LogAppendTime"
PRODUCER = "producer"
_CODECS = {
    "uncompressed": Codec.NONE,
    "gzip": Codec.GZIP,
    "snappy": Codec.SNAPPY,
    "lz4": Codec.LZ4,
    "zstd": Codec.ZSTD,
}
_CLIENT = Origin.CLIENT  # looking up the member of an enum is slow
_NO_KEY = "a compacted topic cannot accept a record without a key"


class ValidatedBatch:
    """A batch that needs only its base offset and leader epoch set in place.

    `batch` is writable and exactly one batch. It is the caller's own buffer unless its size had to
    change. `append_time_ms` is the LogAppendTime stamp, or -1.
    """

    __slots__ = ("append_time_ms", "batch", "header", "is_rebuilt", "origin")

    def __init__(
        self, batch: memoryview, header: BatchHeader, origin: Origin, is_rebuilt: bool
    ) -> None:
        self.batch = batch
        self.header = header
        self.origin = origin
        self.is_rebuilt = is_rebuilt
        self.append_time_ms = NO_TIMESTAMP

    def set_append_time(self, now_ms: int) -> None:
        """Stamp the batch with LogAppendTime."""
        set_max_timestamp(self.batch, TimestampType.LOG_APPEND_TIME, now_ms)
        self.header = BatchHeader(self.batch)
        self.append_time_ms = now_ms

    def renew_append_time(self, now_ms: int) -> None:
        """Update a LogAppendTime stamp after a wait, to keep the log's timestamps in order."""
        if self.append_time_ms != NO_TIMESTAMP:
            self.set_append_time(now_ms)

    def copy_buffer(self) -> None:
        """Move the batch into a buffer of its own."""
        self.batch = memoryview(bytearray(self.batch))


def validate(
    view: memoryview,
    config: LogConfig,
    now_ms: int,
    origin: Origin = Origin.CLIENT,
) -> ValidatedBatch:
    """Validate the one batch in `view` for a leader's append.

    Raises CorruptBatch, InvalidRecord, InvalidTimestamp, RecordTooLarge or UnsupportedCompression,
    in Kafka's order of checks. The Produce handler makes the checks that do not depend on the log,
    and passes a `view` of exactly one batch.
    """
    size = len(view)
    # The next two tests never hold for a Produce. They guard against the broker's own writers.
    if size < HEADER:
        view = _only_batch(view)
    header = BatchHeader(view)
    if header.length + LOG_OVERHEAD != size or header.magic != MAGIC:
        view = _only_batch(view)
        size = len(view)
    attributes = header.attributes
    is_client = origin is _CLIENT
    if is_client and header.base_offset:
        raise InvalidRecord(f"the base offset of a batch must be 0, not {header.base_offset}")
    if size > config.max_message_bytes:
        raise too_large(size, config)
    if crc32c(view[ATTRIBUTES_AT:]) != header.crc:
        verify_crc(view)  # raises
    if not is_client and origin is Origin.VERBATIM:
        return ValidatedBatch(view, header, origin, False)
    count = header.record_count
    if header.last_offset_delta != count - 1 or count <= 0:
        raise _wrong_count(header)
    if is_client and (attributes & (CONTROL_MASK | TRANSACTIONAL_MASK) or header.producer_id >= 0):
        _check_producer(header)
    if view.readonly:
        view = memoryview(bytearray(view))
    return _apply_config(view, header, config, now_ms, origin)


def _apply_config(
    view: memoryview, header: BatchHeader, config: LogConfig, now_ms: int, origin: Origin
) -> ValidatedBatch:
    """Check the records of a batch with a valid header, and rewrite it as the topic demands."""
    is_client = origin is _CLIENT
    attributes = header.attributes
    codec_wanted = codec_id = attributes & CODEC_MASK
    if config.compression_type != PRODUCER and not attributes & CONTROL_MASK:
        codec_wanted = _CODECS[config.compression_type]
    is_rebuilt = codec_wanted != codec_id
    max_timestamp, is_sequential = header.max_timestamp, True
    if is_client or is_rebuilt or config.max_decompressed_message_bytes < RECORD_BYTES_MAX:
        content = _decompressed(view, header, config) if codec_id else view[HEADER:].tobytes()
        if is_client:
            max_timestamp, is_sequential = _check_records(content, header, config, now_ms)
        if is_rebuilt:
            view = _rebuild(
                content, header, config, Codec(codec_wanted), max_timestamp, is_sequential
            )
            header = BatchHeader(view)
            if len(view) > config.max_message_bytes:
                raise too_large(len(view), config)
        elif codec_id and not is_sequential:
            raise InvalidRecord("the offset deltas of compressed records must be 0, 1, 2, ...")
    if config.message_timestamp_type == LOG_APPEND_TIME:
        validated = ValidatedBatch(view, header, origin, is_rebuilt)
        validated.set_append_time(now_ms)
        return validated
    if header.attributes & TIMESTAMP_TYPE_MASK or header.max_timestamp != max_timestamp:
        set_max_timestamp(view, TimestampType.CREATE_TIME, max_timestamp)
        header = BatchHeader(view)
    return ValidatedBatch(view, header, origin, is_rebuilt)


def stored_codec(config: LogConfig, sent: Codec) -> Codec:
    """Return the codec in which a topic stores records that were sent in the codec `sent`."""
    return sent if config.compression_type == PRODUCER else _CODECS[config.compression_type]


def compression_level(config: LogConfig, codec: Codec) -> int | None:
    """Return a topic's level for `codec`, or None if the codec has no levels."""
    return {
        Codec.GZIP: config.compression_gzip_level,
        Codec.LZ4: config.compression_lz4_level,
        Codec.ZSTD: config.compression_zstd_level,
    }.get(codec)


# The batch.


def _only_batch(view: memoryview) -> memoryview:
    """Extract the single batch from a `view` that it does not fill exactly.

    A trailing partial batch is ignored, as in Kafka. Raises InvalidRecord if there is no whole
    batch, or more than one.
    """
    size = _whole_batch_size(view)
    if size is None:
        raise InvalidRecord("a produce request must have at least one record batch per partition")
    magic = view[MAGIC_AT]
    if magic != MAGIC:
        raise InvalidRecord(f"only record batches of magic 2 are allowed, not of magic {magic}")
    if size < HEADER:
        raise CorruptBatch(
            f"record batch size {size} is smaller than the minimum overhead {HEADER}"
        )
    if _whole_batch_size(view[size:]) is not None:
        raise InvalidRecord("a produce request must have exactly one record batch per partition")
    return view[:size]


def _whole_batch_size(view: memoryview) -> int | None:
    """Return the first batch's size, or None if it is truncated.

    Raises CorruptBatch for a bad length or magic.
    """
    if len(view) < LOG_OVERHEAD:
        return None
    length = int.from_bytes(view[LENGTH_AT:LOG_OVERHEAD], "big", signed=True)
    if length < LENGTH_MIN:
        raise CorruptBatch(f"length {length} is less than the least of a record batch")
    if len(view) <= MAGIC_AT:
        return None
    if view[MAGIC_AT] > MAGIC:
        raise CorruptBatch(f"invalid magic in a record batch: {view[MAGIC_AT]}")
    size = length + LOG_OVERHEAD
    return size if size <= len(view) else None


def too_large(size: int, config: LogConfig) -> RecordTooLarge:
    """Build the error for a batch that exceeds max.message.bytes."""
    return RecordTooLarge(
        f"a record batch of {size} bytes exceeds the maximum of {config.max_message_bytes}"
    )


def _wrong_count(header: BatchHeader) -> InvalidRecord:
    return InvalidRecord(
        f"inconsistent record batch: {header.record_count} records, "
        f"last offset delta {header.last_offset_delta}"
    )


def _check_producer(header: BatchHeader) -> None:
    if header.is_control:
        raise InvalidRecord("clients are not allowed to write control records")
    if header.has_producer_id:
        if header.base_sequence < 0:
            raise InvalidRecord(
                f"invalid sequence number {header.base_sequence} of producer {header.producer_id}"
            )
    elif header.is_transactional:
        raise InvalidRecord("a transactional batch needs a producer id")


# Records.


def _decompressed(view: memoryview, header: BatchHeader, config: LogConfig) -> bytes:
    """Return the payload of a compressed batch, if it and its records are within their limits."""
    codec_of(header.attributes & CODEC_MASK)  # an unknown codec has an error of its own
    record_bytes_max = config.max_decompressed_message_bytes
    max_bytes = config.max_decompressed_batch_bytes
    content, count = payload_up_to_oversized(view, header, record_bytes_max, max_bytes)
    if count < header.record_count:
        raise oversized(count, record_bytes_max)
    return content


def _check_records(
    content: bytes, header: BatchHeader, config: LogConfig, now_ms: int
) -> tuple[int, bool]:
    """Return the records' largest timestamp, and whether their offset deltas are 0, 1, 2, ...

    Raises InvalidRecord or InvalidTimestamp, which list the rejected records unless one is
    malformed.
    """
    earliest, latest = INT64_MIN, INT64_MAX
    base_timestamp = 0  # with LogAppendTime, no timestamp can then be rejected
    if config.message_timestamp_type != LOG_APPEND_TIME:
        base_timestamp = header.base_timestamp
        before_max_ms = config.message_timestamp_before_max_ms
        after_max_ms = config.message_timestamp_after_max_ms
        latest = now_ms + after_max_ms
        # In Kafka, an age beyond 64 bits wraps around, and so exceeds the limit for the future.
        if after_max_ms != INT64_MAX or before_max_ms != INT64_MAX:
            earliest = now_ms - before_max_ms
    try:
        if header.attributes & TIMESTAMP_TYPE_MASK:
            return _check_stamped_records(content, header, config, earliest, latest)
        largest, is_sequential, rejected, has_invalid_timestamp = check(
            content, header.record_count, base_timestamp, earliest, latest, config.compacts
        )
    except MALFORMED as error:
        raise invalid_record(error) from error
    if rejected:
        errors = [
            RecordError(index, _NO_KEY if at is None else _out_of_range(at, earliest, latest))
            for index, at in rejected
        ]
        raise _rejection(errors, has_invalid_timestamp)
    if largest > INT64_MAX:
        raise InvalidRecord(f"timestamp {largest} is out of range")
    return largest, is_sequential


def _check_stamped_records(
    content: bytes, header: BatchHeader, config: LogConfig, earliest: int, latest: int
) -> tuple[int, bool]:
    """Check a batch that claims LogAppendTime, in which every record has the header's timestamp."""
    timestamp, count = header.max_timestamp, header.record_count
    # No timestamp delta lies outside of these limits, so only missing keys are rejected.
    _, is_sequential, keyless, _ = check(content, count, 0, INT64_MIN, INT64_MAX, config.compacts)
    messages = {index: _NO_KEY for index, _ in keyless}
    problem = None
    if config.message_timestamp_type == LOG_APPEND_TIME or timestamp == NO_TIMESTAMP:
        problem = "a producer must not set the timestamp type to LogAppendTime"
    elif not earliest <= timestamp <= latest:
        problem = _out_of_range(timestamp, earliest, latest)
    if problem is not None:
        listed = range(min(count, scanner.REJECTED_MAX))
        messages = {index: messages.get(index, problem) for index in listed}
    if messages:
        errors = [RecordError(*each) for each in messages.items()]
        raise _rejection(errors, problem in messages.values())
    return max(timestamp, NO_TIMESTAMP), is_sequential


def _out_of_range(timestamp: int, earliest: int, latest: int) -> str:
    return f"timestamp {timestamp} is not within [{earliest}, {latest}]"


def _rejection(errors: list[RecordError], has_invalid_timestamp: bool) -> InvalidRecord:
    kind = InvalidTimestamp if has_invalid_timestamp else InvalidRecord
    shown = "; ".join(f"{error.batch_index}: {error.message}" for error in errors[:3])
    return kind(f"records of a batch were rejected, the first being {shown}", errors)


def _rebuild(
    content: bytes,
    header: BatchHeader,
    config: LogConfig,
    codec: Codec,
    max_timestamp: int,
    is_sequential: bool,
) -> memoryview:
    """Recompress the batch with `codec`, re-encoding records only if their deltas are off."""
    attributes = header.attributes & TRANSACTIONAL_MASK
    base_timestamp = header.base_timestamp
    if not is_sequential or header.attributes & TIMESTAMP_TYPE_MASK:
        builder = BatchBuilder()
        append_time = header.max_timestamp if header.attributes & TIMESTAMP_TYPE_MASK else None
        for span in spans(content, header.record_count):
            _, timestamp_delta, key_at, key_size, value_at, value_size, headers_at, headers = span
            timestamp = base_timestamp + timestamp_delta if append_time is None else append_time
            first = builder.base_timestamp if builder.record_count else timestamp
            delta = timestamp - first
            if not (INT64_MIN <= timestamp <= INT64_MAX and INT64_MIN <= delta <= INT64_MAX):
                raise InvalidRecord(f"timestamp {timestamp} is out of range")
            builder.append(
                timestamp,
                content[key_at : key_at + key_size] if key_size >= 0 else None,
                content[value_at : value_at + value_size] if value_size >= 0 else None,
                read_headers(content, headers_at, headers),
            )
        content = bytes(builder.payload)
        base_timestamp = builder.base_timestamp
    return memoryview(
        encode_batch(
            content,
            base_offset=0,
            leader_epoch=NO_LEADER_EPOCH,
            attributes=attributes,
            codec=codec,
            level=compression_level(config, codec),
            last_offset_delta=header.last_offset_delta,
            base_timestamp=base_timestamp,
            max_timestamp=max_timestamp,
            producer_id=header.producer_id,
            producer_epoch=header.producer_epoch,
            base_sequence=header.base_sequence,
            record_count=header.record_count,
        )
    )
