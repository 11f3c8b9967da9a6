"""Checks the batch that a leader is to append, and rewrites it if the topic's config demands that.

Kafka's ProduceRequest.validateRecords, UnifiedLog.analyzeAndValidateRecords and LogValidator, but
per batch. CRC and header are always checked. Records are checked only in three cases: a rule is
about each record (keys on a compacted topic, message.timestamp.before.max.ms,
max.decompressed.message.bytes), the header contradicts itself or its records, or the records are
decompressed anyway because the topic has another codec. So a batch with a right CRC and damaged
records may be stored, which Kafka refuses. It does no harm beyond itself: its record count is
bounded by its size, so it cannot use up offsets; recovery and producer state read only headers; and
a reader of its records gets InvalidRecord. With `strict_records`, the records of every client's
batch are checked.

Some clients write the last record's timestamp in place of the largest, so it is compared with the
records. The exception is a batch that is recent and dear to read: retention allows for its error.
"""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import (
    CorruptBatch,
    DecompressedBatchTooLarge,
    InvalidRecord,
    InvalidTimestamp,
    RecordError,
    RecordTooLarge,
)
from kbroker.storage.log_config import RECENT_MS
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
    payload,
    payload_up_to_oversized,
    set_max_timestamp,
    verify_crc,
)
from kbroker.storage.record.builder import BatchBuilder, encode_batch
from kbroker.storage.record.compression import Codec, codec_of
from kbroker.storage.record.crc import crc32c
from kbroker.storage.record.fast_scan import is_largest_delta, rising_deltas, timestamp_delta_range
from kbroker.storage.record.legacy_batch import LENGTH_MIN
from kbroker.storage.record.record import RECORD_BYTES_MAX, RECORD_BYTES_MIN, read_headers, spans
from kbroker.storage.record.varint import read_varint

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
_RECORD_ERRORS_MAX = 10_000
# Up to these sizes, reading the timestamps of a batch adds little to the cost of its request.
_CHEAP_RECORDS_MAX = 8
_CHEAP_COMPRESSED_BYTES_MAX = 2048


class Prepared:
    """A validated batch that needs only its base offset and leader epoch set in place.

    `batch` is writable and exactly one batch. It is the caller's own buffer unless its size had to
    change. `append_time_ms` is the LogAppendTime stamp, or -1. `is_unread` says that the header's
    largest timestamp is the client's unchecked claim.
    """

    __slots__ = ("append_time_ms", "batch", "header", "is_rebuilt", "is_unread")

    def __init__(
        self,
        batch: memoryview,
        header: BatchHeader,
        append_time_ms: int,
        is_rebuilt: bool,
        is_unread: bool = False,
    ) -> None:
        self.batch = batch
        self.header = header
        self.append_time_ms = append_time_ms
        self.is_rebuilt = is_rebuilt
        self.is_unread = is_unread


def prepare(
    view: memoryview,
    config: LogConfig,
    now_ms: int,
    origin: Origin = Origin.CLIENT,
) -> Prepared:
    """Validate the one batch in `view` for an append by CLIENT or COORDINATOR.

    Raises CorruptBatch, InvalidRecord, InvalidTimestamp, RecordTooLarge or UnsupportedCompression,
    in Kafka's order of checks. The Produce handler makes the checks that do not depend on the log,
    and passes a `view` of exactly one batch.
    """
    size = len(view)
    if size < HEADER:
        view = _only_batch(view)
    header = BatchHeader(view)
    if header.length + LOG_OVERHEAD != size or header.magic != MAGIC:
        view = _only_batch(view)
        size = len(view)
    attributes = header.attributes
    codec_id = attributes & CODEC_MASK
    is_client = origin is Origin.CLIENT
    if is_client and header.base_offset:
        raise InvalidRecord(f"the base offset of a batch must be 0, not {header.base_offset}")
    if size > config.max_message_bytes:
        raise too_large(size, config)
    if crc32c(view[ATTRIBUTES_AT:]) != header.crc:
        verify_crc(view)  # raises
    if not is_client and origin is Origin.VERBATIM:
        return Prepared(view, header, NO_TIMESTAMP, False)
    count = header.record_count
    if header.last_offset_delta != count - 1 or count <= 0:
        raise _wrong_count(header)
    max_timestamp = header.max_timestamp
    is_max_right = not is_client
    if is_client:
        if attributes & (CONTROL_MASK | TRANSACTIONAL_MASK) or header.producer_id >= 0:
            _check_producer(header)
        if codec_id:
            codec_of(codec_id)
            if count * RECORD_BYTES_MIN > config.max_decompressed_batch_bytes:
                raise DecompressedBatchTooLarge(config.max_decompressed_batch_bytes)
        elif count <= _CHEAP_RECORDS_MAX and is_largest_delta(
            view, HEADER, count, max_timestamp - header.base_timestamp
        ):
            is_max_right = True
        else:
            _check_first_record(view, size, count)
    if view.readonly:
        view = memoryview(bytearray(view))

    if (
        config.keeps_batches
        and not attributes & TIMESTAMP_TYPE_MASK
        and 0 <= header.base_timestamp <= max_timestamp
        and max_timestamp - now_ms <= config.message_timestamp_after_max_ms
    ):
        if is_max_right:
            return Prepared(view, header, NO_TIMESTAMP, False)
        if _stays_unread(header, now_ms):
            return Prepared(view, header, NO_TIMESTAMP, False, True)
    return _apply_config(view, header, config, now_ms, is_client)


def _apply_config(
    view: memoryview, header: BatchHeader, config: LogConfig, now_ms: int, is_client: bool
) -> Prepared:
    """Check the records of a valid batch, and rewrite it, as far as the topic demands."""
    attributes = header.attributes
    codec_wanted = codec_id = attributes & CODEC_MASK
    if config.compression_type != PRODUCER and not attributes & CONTROL_MASK:
        codec_wanted = _CODECS[config.compression_type]
    is_append_time = config.message_timestamp_type == LOG_APPEND_TIME
    max_timestamp = header.max_timestamp
    reads_records = codec_wanted != codec_id or (
        codec_id and config.max_decompressed_message_bytes < RECORD_BYTES_MAX
    )
    is_unread = False
    if is_client and not reads_records:
        if config.strict_records or config.compacts or attributes & TIMESTAMP_TYPE_MASK:
            reads_records = True
        elif not is_append_time:
            reads_records = (
                max_timestamp > now_ms + config.message_timestamp_after_max_ms
                or max_timestamp < header.base_timestamp
                or max_timestamp < NO_TIMESTAMP
                or config.message_timestamp_before_max_ms != INT64_MAX
            )
            is_unread = not reads_records and _stays_unread(header, now_ms)
            if not reads_records and not is_unread:
                try:
                    reads_records = not _has_right_max_timestamp(view, header, config)
                except DecompressedBatchTooLarge:
                    is_unread = True  # Kafka has no such limit, and stores the batch
    if reads_records:
        record_bytes_max = config.max_decompressed_message_bytes
        max_bytes = config.max_decompressed_batch_bytes
        content, count = payload_up_to_oversized(view, header, record_bytes_max, max_bytes)
        if count < header.record_count:
            raise oversized(count, record_bytes_max)
        found = _check_records(content, header, config, now_ms, is_client)
        max_timestamp = found.max_timestamp
        if config.strict_records and 0 != codec_id == codec_wanted and not found.is_sequential:
            raise InvalidRecord("the offset deltas of compressed records must be 0, 1, 2, ...")
        if codec_wanted != codec_id:
            view = _rebuild(content, header, config, Codec(codec_wanted), found)
            header = BatchHeader(view)
            if len(view) > config.max_message_bytes:
                raise too_large(len(view), config)
    if is_append_time:
        set_max_timestamp(view, TimestampType.LOG_APPEND_TIME, now_ms)
        return Prepared(view, BatchHeader(view), now_ms, codec_wanted != codec_id)
    if header.attributes & TIMESTAMP_TYPE_MASK or header.max_timestamp != max_timestamp:
        set_max_timestamp(view, TimestampType.CREATE_TIME, max_timestamp)
        header = BatchHeader(view)
    return Prepared(view, header, NO_TIMESTAMP, codec_wanted != codec_id, is_unread)


def _stays_unread(header: BatchHeader, now_ms: int) -> bool:
    """Return True if a batch is stored without comparing its largest timestamp with its records."""
    if now_ms - header.base_timestamp > RECENT_MS:
        return False
    if header.record_count > _CHEAP_RECORDS_MAX:
        return True
    if not header.attributes & CODEC_MASK:
        return False
    if header.record_count == 1:
        return header.max_timestamp == header.base_timestamp
    return header.length > _CHEAP_COMPRESSED_BYTES_MAX


def _has_right_max_timestamp(view: memoryview, header: BatchHeader, config: LogConfig) -> bool:
    """Compare the header's largest timestamp with the records. Raises InvalidRecord."""
    content: bytes | memoryview = view[HEADER:]
    if header.attributes & CODEC_MASK:
        content = payload(view, header, config.max_decompressed_batch_bytes)
    claimed = header.max_timestamp - header.base_timestamp
    rising = rising_deltas(content, header.record_count, claimed - 1)
    return [delta for _, _, delta in islice(rising, 2)] == [claimed]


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


def _check_first_record(view: memoryview, size: int, count: int) -> None:
    """Check that `count` records fit in the uncompressed batch, given the first's length."""
    room = size - HEADER
    if count * RECORD_BYTES_MIN > room:
        raise InvalidRecord(f"{count} records do not fit in {room} bytes")
    first = view[HEADER]
    if first >= 0x80:
        try:
            first, start = read_varint(view, HEADER)
        except ValueError as error:
            raise InvalidRecord(f"the length of the first record: {error}") from error
        taken = start - HEADER + first
    else:
        taken = 1 + (first >> 1)
        first = (first >> 1) ^ -(first & 1)
    left = room - taken
    if first < RECORD_BYTES_MIN - 1 or left < (count - 1) * RECORD_BYTES_MIN:
        raise InvalidRecord(f"a first record of {first} bytes, with {room} bytes for {count}")
    if left and count == 1:
        raise InvalidRecord(f"{left} bytes after the only record of a batch")


# Records.


class _Found(NamedTuple):
    max_timestamp: int
    is_sequential: bool  # the offset deltas are 0, 1, 2, ...


def _check_records(
    content: bytes, header: BatchHeader, config: LogConfig, now_ms: int, is_client: bool
) -> _Found:
    """Validate each record. Raises InvalidRecord or InvalidTimestamp listing the bad ones."""
    base_timestamp = header.base_timestamp
    append_time = header.max_timestamp if header.attributes & TIMESTAMP_TYPE_MASK else None
    is_append_time = config.message_timestamp_type == LOG_APPEND_TIME
    before_max_ms = config.message_timestamp_before_max_ms
    earliest = INT64_MIN if before_max_ms == INT64_MAX else now_ms - before_max_ms
    latest = now_ms + config.message_timestamp_after_max_ms
    needs_key = is_client and config.compacts
    deltas = timestamp_delta_range(content, header.record_count, needs_key=needs_key)
    if deltas is not None and append_time is None:
        oldest, newest = base_timestamp + deltas[0], base_timestamp + deltas[1]
        if newest <= INT64_MAX and (is_append_time or earliest <= oldest <= newest <= latest):
            return _Found(max(newest, NO_TIMESTAMP), True)
    max_timestamp = NO_TIMESTAMP
    is_sequential = True
    errors: list[RecordError] = []
    has_timestamp_error = False
    for index, span in enumerate(spans(content, header.record_count)):
        offset_delta, timestamp_delta, _, key_size, *_ = span
        timestamp = base_timestamp + timestamp_delta if append_time is None else append_time
        if timestamp > max_timestamp:
            max_timestamp = timestamp
        if offset_delta != index:
            is_sequential = False
        error = None
        if needs_key and key_size < 0:
            error = "a compacted topic cannot accept a record without a key"
        elif not is_client:
            pass
        elif is_append_time or timestamp == NO_TIMESTAMP:
            if append_time is not None:
                error = "a producer must not set the timestamp type to LogAppendTime"
                has_timestamp_error = True
        elif not earliest <= timestamp <= latest:
            error = f"timestamp {timestamp} is not within [{earliest}, {latest}]"
            has_timestamp_error = True
        if error is not None and len(errors) < _RECORD_ERRORS_MAX:
            errors.append(RecordError(index, error))
    if errors:
        kind = InvalidTimestamp if has_timestamp_error else InvalidRecord
        shown = "; ".join(f"{error.batch_index}: {error.message}" for error in errors[:3])
        raise kind(f"records of a batch were rejected, the first being {shown}", errors)
    if max_timestamp > INT64_MAX:
        raise InvalidRecord(f"timestamp {max_timestamp} is out of range")
    return _Found(max_timestamp, is_sequential)


def _rebuild(
    content: bytes, header: BatchHeader, config: LogConfig, codec: Codec, found: _Found
) -> memoryview:
    """Recompress the batch with `codec`, re-encoding records only if their deltas are off."""
    attributes = header.attributes & TRANSACTIONAL_MASK
    base_timestamp = header.base_timestamp
    if not found.is_sequential or header.attributes & TIMESTAMP_TYPE_MASK:
        builder = BatchBuilder()
        append_time = header.max_timestamp if header.attributes & TIMESTAMP_TYPE_MASK else None
        for span in spans(content, header.record_count):
            _, timestamp_delta, key_at, key_size, value_at, value_size, headers_at, headers = span
            timestamp = base_timestamp + timestamp_delta if append_time is None else append_time
            first = builder.base_timestamp if builder.record_count else timestamp
            if timestamp < INT64_MIN or not INT64_MIN <= timestamp - first <= INT64_MAX:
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
            max_timestamp=found.max_timestamp,
            producer_id=header.producer_id,
            producer_epoch=header.producer_epoch,
            base_sequence=header.base_sequence,
            record_count=header.record_count,
        )
    )
