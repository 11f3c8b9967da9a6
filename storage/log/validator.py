"""Checks the batch that a leader is to append, and rewrites it if the topic's config demands that.

Kafka's UnifiedLog.analyzeAndValidateRecords and LogValidator. Every record of a client's batch is
validated, and the header's largest timestamp is set from the records: some clients write the last
one there. A coordinator's records are read only if a setting needs it.

A batch of ordinary size is validated in one step, and a larger one is streamed through a window.
The framing of its stream tells which it is, before anything is decompressed.
"""

from typing import TYPE_CHECKING

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import (
    CompressionError,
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
    LOG_OVERHEAD,
    MAGIC,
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
from kbroker.storage.record.compression import Codec, batch_error, codec_of, pieces
from kbroker.storage.record.crc import crc32c
from kbroker.storage.record.expected_size import expected_bytes
from kbroker.storage.record.recompression import recompress, step_bytes
from kbroker.storage.record.record import RECORD_BYTES_MAX, up_to_oversized
from kbroker.storage.record.scanning import MALFORMED, check, invalid_record, scanner
from kbroker.turns.steps import ENTRIES_A_STEP, at_once

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.storage.log_config import LogConfig
    from kbroker.storage.record.scanner import Checked, Rejected, Rules
    from kbroker.turns.steps import Steps

# A batch is of ordinary size if it decompresses to at most this, in under ENTRIES_A_STEP pieces.
ORDINARY_BYTES = 1 << 20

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

    `batch` is writable and exactly one batch. It may be the caller's own buffer. `append_time_ms`
    is the LogAppendTime stamp, or -1. `work_bytes` is its share of ORDINARY_BYTES, if it was
    validated in one step.
    """

    __slots__ = ("append_time_ms", "batch", "header", "origin", "work_bytes")

    def __init__(
        self, batch: memoryview, header: BatchHeader, origin: Origin, work_bytes: int = 0
    ) -> None:
        self.batch = batch
        self.header = header
        self.origin = origin
        self.work_bytes = work_bytes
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


def validate(
    view: memoryview, config: LogConfig, now_ms: int, origin: Origin = Origin.CLIENT
) -> ValidatedBatch:
    """Validate a batch without a pause. Raises the errors of `validate_if_ordinary`."""
    if origin is _CLIENT:
        ordinary = validate_if_ordinary(view, config, now_ms)
        return ordinary or at_once(validate_in_steps(view, config, now_ms))
    header = _checked_header(view, config, origin)
    if origin is Origin.VERBATIM:
        return ValidatedBatch(view, header, origin)
    if view.readonly:
        view = memoryview(bytearray(view))
    is_rebuilt = config.compression_type != PRODUCER and _has_other_codec(header, config)
    record_bytes_max = config.max_decompressed_message_bytes
    if is_rebuilt or record_bytes_max < RECORD_BYTES_MAX:
        limit = config.max_decompressed_batch_bytes
        content, count = payload_up_to_oversized(view, header, record_bytes_max, limit)
        if count < header.record_count:
            raise oversized(count, record_bytes_max)
        if is_rebuilt:
            view = at_once(_rebuild(content, header, config, is_sequential=True))
            header = BatchHeader(view)
    return _stamped(view, header, config, now_ms, header.max_timestamp, origin)


def validate_if_ordinary(view: memoryview, config: LogConfig, now_ms: int) -> ValidatedBatch | None:
    """Validate a client's batch in one step, or return None if it needs `validate_in_steps`.

    Raises CorruptBatch, InvalidRecord, InvalidTimestamp, RecordTooLarge or UnsupportedCompression,
    in Kafka's order of checks. The Produce handler makes the checks that do not depend on the log,
    and passes a `view` of exactly one batch.
    """
    header = _checked_header(view, config, _CLIENT)
    is_rebuilt = config.compression_type != PRODUCER and _has_other_codec(header, config)
    weight = _recompression_weight(config) if is_rebuilt else 1
    content = _ordinary_payload(view, header, config, is_rebuilt, ORDINARY_BYTES // weight)
    if content is None:
        return None
    base, earliest, latest, needs_key = _rules(header, config, now_ms)
    try:
        checked = check(content, header.record_count, base, earliest, latest, needs_key)
    except MALFORMED as error:
        raise invalid_record(error) from error
    max_timestamp, is_sequential = _accepted(checked, header, config, now_ms, is_rebuilt)
    work_bytes = (header.length + (len(content) if header.attributes & CODEC_MASK else 0)) * weight
    if is_rebuilt:
        if not is_sequential or header.attributes & TIMESTAMP_TYPE_MASK:
            return None  # each record must be encoded again, which is slow
        view = at_once(_rebuild(content, header, config, is_sequential))
        header = BatchHeader(view)
    elif view.readonly:
        view = memoryview(bytearray(view))
    return _stamped(view, header, config, now_ms, max_timestamp, _CLIENT, work_bytes)


def validate_in_steps(view: memoryview, config: LogConfig, now_ms: int) -> Steps[ValidatedBatch]:
    """Validate a client's batch for which `validate_if_ordinary` has returned None.

    That has checked the header and the CRC. Raises its other errors.
    """
    # Not at the top: most brokers never need it.
    from kbroker.storage.record.stream_check import WINDOW_BYTES, Window, check_stream

    header = BatchHeader(view)
    is_rebuilt = config.compression_type != PRODUCER and _has_other_codec(header, config)
    bytes_max = config.max_decompressed_message_bytes if header.is_compressed else RECORD_BYTES_MAX
    rules = _rules(header, config, now_ms)
    content = bytearray()
    try:
        # Pieces of the window's size stay in the CPU's cache while they are copied and checked.
        found = _pieces(view, header, config, is_rebuilt, WINDOW_BYTES)
        window = Window(_copied(found, content) if is_rebuilt else found)
        checked = yield from check_stream(window, header.record_count, bytes_max, rules)
    except CompressionError as error:
        raise batch_error(error, config.max_decompressed_batch_bytes) from error
    except MALFORMED as error:
        raise invalid_record(error) from error
    max_timestamp, is_sequential = _accepted(checked, header, config, now_ms, is_rebuilt)
    if is_rebuilt:
        view = yield from _rebuild(content, header, config, is_sequential)
        header = BatchHeader(view)
    elif view.readonly:
        view = memoryview(bytearray(view))
    return _stamped(view, header, config, now_ms, max_timestamp, _CLIENT)


def _stamped(
    view: memoryview,
    header: BatchHeader,
    config: LogConfig,
    now_ms: int,
    max_timestamp: int,
    origin: Origin,
    work_bytes: int = 0,
) -> ValidatedBatch:
    """Give a valid batch the topic's timestamp type and its largest timestamp."""
    if config.message_timestamp_type == LOG_APPEND_TIME:
        validated = ValidatedBatch(view, header, origin, work_bytes)
        validated.set_append_time(now_ms)
        return validated
    if header.attributes & TIMESTAMP_TYPE_MASK or header.max_timestamp != max_timestamp:
        set_max_timestamp(view, TimestampType.CREATE_TIME, max_timestamp)
        header = BatchHeader(view)
    return ValidatedBatch(view, header, origin, work_bytes)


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


def _checked_header(view: memoryview, config: LogConfig, origin: Origin) -> BatchHeader:
    size = len(view)
    # The next two tests never hold for a Produce. They guard against the broker's own writers.
    if size < HEADER:
        raise CorruptBatch(f"{size} bytes are too few for a record batch")
    header = BatchHeader(view)
    if header.length + LOG_OVERHEAD != size or header.magic != MAGIC:
        raise CorruptBatch(f"{size} bytes are not exactly one record batch of magic {MAGIC}")
    attributes = header.attributes
    is_client = origin is _CLIENT
    if is_client and header.base_offset:
        raise InvalidRecord(f"the base offset of a batch must be 0, not {header.base_offset}")
    if size > config.max_message_bytes:
        raise too_large(size, config)
    if crc32c(view[ATTRIBUTES_AT:]) != header.crc:
        verify_crc(view)  # raises
    if not is_client and origin is Origin.VERBATIM:
        return header
    count = header.record_count
    if header.last_offset_delta != count - 1 or count <= 0:
        raise _wrong_count(header)
    if is_client and (attributes & (CONTROL_MASK | TRANSACTIONAL_MASK) or header.producer_id >= 0):
        _check_producer(header)
    return header


def _has_other_codec(header: BatchHeader, config: LogConfig) -> bool:
    """Return True if a topic that names a codec must recompress the batch."""
    codec = _CODECS[config.compression_type]
    return codec != header.attributes & CODEC_MASK and not header.is_control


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


def _ordinary_payload(
    view: memoryview, header: BatchHeader, config: LogConfig, is_rebuilt: bool, bytes_max: int
) -> bytes | None:
    """Return the payload, or None if it is too much for one step. Raises InvalidRecord."""
    stream, codec_id = view[HEADER:], header.attributes & CODEC_MASK
    if not codec_id:
        return stream.tobytes() if len(stream) <= bytes_max else None
    if len(stream) > bytes_max or expected_bytes(codec_id, stream) > bytes_max:
        return None
    found, size = [], 0
    try:
        for piece in _pieces(view, header, config, is_rebuilt, bytes_max + 1):
            found.append(piece)
            size += len(piece)
            if size > bytes_max or len(found) == ENTRIES_A_STEP:
                return None  # its framing has understated it
    except CompressionError as error:
        raise batch_error(error, config.max_decompressed_batch_bytes) from error
    if (record_bytes_max := config.max_decompressed_message_bytes) < RECORD_BYTES_MAX:
        _, count = up_to_oversized(found, header.record_count, record_bytes_max)
        if count < header.record_count:
            raise oversized(count, record_bytes_max)
    return b"".join(found)


def _pieces(
    view: memoryview, header: BatchHeader, config: LogConfig, is_rebuilt: bool, piece_bytes: int
) -> Iterator[bytes]:
    """Return the pieces of a batch's payload, which raise CompressionError.

    kbroker.max.decompressed.batch.bytes limits the batch only if it must be in memory at once: for
    recompression, or later for the cleaner.
    """
    codec = codec_of(header.attributes & CODEC_MASK)
    limit = config.max_decompressed_batch_bytes
    is_limited = codec and (is_rebuilt or config.compacts)
    max_bytes = limit if is_limited else INT64_MAX
    return pieces(
        codec,
        view[HEADER:],
        max_bytes,
        checks_gzip_tail=True,
        block_bytes_max=limit,
        piece_bytes=piece_bytes,
    )


def _recompression_weight(config: LogConfig) -> int:
    """Return how many times a recompressed byte counts, so that one step uses up a turn."""
    codec = _CODECS[config.compression_type]
    return max(ORDINARY_BYTES // step_bytes(codec, compression_level(config, codec)), 1)


def _copied(found: Iterator[bytes], content: bytearray) -> Iterator[bytes]:
    """Yield the pieces, and also add them to `content`."""
    for piece in found:
        content += piece
        yield piece


def _rules(header: BatchHeader, config: LogConfig, now_ms: int) -> Rules:
    """Return the rules by which the scanner rejects a record of this batch."""
    if config.message_timestamp_type == LOG_APPEND_TIME or header.attributes & TIMESTAMP_TYPE_MASK:
        # No timestamp delta lies outside of these limits, so only missing keys are rejected.
        return 0, INT64_MIN, INT64_MAX, config.compacts
    earliest, latest = _allowed_timestamps(config, now_ms)
    return header.base_timestamp, earliest, latest, config.compacts


def _allowed_timestamps(config: LogConfig, now_ms: int) -> tuple[int, int]:
    """Return the earliest and the latest timestamp that a topic with CreateTime accepts."""
    before_max_ms = config.message_timestamp_before_max_ms
    after_max_ms = config.message_timestamp_after_max_ms
    # In Kafka, an age beyond 64 bits wraps around, and so exceeds the limit for the future.
    is_limited = after_max_ms != INT64_MAX or before_max_ms != INT64_MAX
    return now_ms - before_max_ms if is_limited else INT64_MIN, now_ms + after_max_ms


def _accepted(
    checked: Checked, header: BatchHeader, config: LogConfig, now_ms: int, is_rebuilt: bool
) -> tuple[int, bool]:
    """Return the records' largest timestamp, and whether their offset deltas are 0, 1, 2, ...

    Raises InvalidRecord or InvalidTimestamp, which list any rejected records.
    """
    max_timestamp, is_sequential, rejected, _ = checked
    if header.attributes & TIMESTAMP_TYPE_MASK:
        max_timestamp = _check_stamped_records(rejected, header, config, now_ms)
    elif rejected:
        raise _rejected_records(checked, config, now_ms)
    elif max_timestamp > INT64_MAX:
        raise InvalidRecord(f"timestamp {max_timestamp} is out of range")
    if not is_sequential and header.is_compressed and not is_rebuilt:
        raise InvalidRecord("the offset deltas of compressed records must be 0, 1, 2, ...")
    return max_timestamp, is_sequential


def _rejected_records(checked: Checked, config: LogConfig, now_ms: int) -> InvalidRecord:
    """Build the error that lists the records which the scanner has rejected."""
    _, _, rejected, has_invalid_timestamp = checked
    earliest, latest = _allowed_timestamps(config, now_ms)
    errors = [
        RecordError(index, _NO_KEY if at is None else _out_of_range(at, earliest, latest))
        for index, at in rejected
    ]
    return _rejection(errors, has_invalid_timestamp)


def _check_stamped_records(
    keyless: list[Rejected], header: BatchHeader, config: LogConfig, now_ms: int
) -> int:
    """Check a batch that claims LogAppendTime, and return the timestamp of all its records."""
    timestamp, count = header.max_timestamp, header.record_count
    earliest, latest = _allowed_timestamps(config, now_ms)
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
    return max(timestamp, NO_TIMESTAMP)


def _out_of_range(timestamp: int, earliest: int, latest: int) -> str:
    return f"timestamp {timestamp} is not within [{earliest}, {latest}]"


def _rejection(errors: list[RecordError], has_invalid_timestamp: bool) -> InvalidRecord:
    kind = InvalidTimestamp if has_invalid_timestamp else InvalidRecord
    shown = "; ".join(f"{error.batch_index}: {error.message}" for error in errors[:3])
    return kind(f"records of a batch were rejected, the first being {shown}", errors)


def _rebuild(
    content: bytes | bytearray, header: BatchHeader, config: LogConfig, is_sequential: bool
) -> Steps[memoryview]:
    """Recompress a batch with the topic's codec. Raises RecordTooLarge if it grows too much."""
    codec = _CODECS[config.compression_type]
    level = compression_level(config, codec)
    view = yield from recompress(content, header, codec, level, is_sequential)
    if len(view) > config.max_message_bytes:
        raise too_large(len(view), config)
    return view
