"""Record batches of format 2 (magic 2): a view of the header, the CRC, and how to walk them.

Layout (KIP-98, DefaultRecordBatch): a header of 61 bytes, then the records, compressed as a whole
or not. The CRC-32C covers everything from the attributes on, so base offset, length, leader epoch
and magic can be set in place. A number in a batch is checked against the bytes that are there
before memory is allocated by it.
"""

import struct
from enum import IntEnum
from typing import TYPE_CHECKING

from kbroker.storage.errors import (
    CompressionError,
    CorruptBatch,
    InvalidRecord,
    UnsupportedCompression,
    UnsupportedForMessageFormat,
)

from .compression import DECOMPRESSED_BYTES_MAX, Codec, batch_error, codec_of, decompress, pieces
from .crc import crc32c
from .record import RECORD_BYTES_MAX, Span, read_headers, spans, up_to_oversized
from .record import Record as Record
from .scanning import MALFORMED, invalid_record, scanner

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .compression import Buffer
    from .scanner import Columns

HEADER = 61  # bytes before the records
LOG_OVERHEAD = 12  # base offset and length, which the length does not count
MAGIC = 2

# Where each field starts.
BASE_OFFSET_AT = 0
LENGTH_AT = 8
LEADER_EPOCH_AT = 12
MAGIC_AT = 16
CRC_AT = 17
ATTRIBUTES_AT = 21  # the CRC covers from here to the end
LAST_OFFSET_DELTA_AT = 23
BASE_TIMESTAMP_AT = 27
MAX_TIMESTAMP_AT = 35
PRODUCER_ID_AT = 43
PRODUCER_EPOCH_AT = 51
BASE_SEQUENCE_AT = 53
RECORD_COUNT_AT = 57

CODEC_MASK = 0x07
TIMESTAMP_TYPE_MASK = 0x08
TRANSACTIONAL_MASK = 0x10
CONTROL_MASK = 0x20
DELETE_HORIZON_MASK = 0x40
_OTHER_ATTRIBUTES = CODEC_MASK | TRANSACTIONAL_MASK | CONTROL_MASK | DELETE_HORIZON_MASK

NO_TIMESTAMP = -1
NO_PRODUCER_ID = -1
NO_PRODUCER_EPOCH = -1
NO_SEQUENCE = -1
NO_LEADER_EPOCH = -1

INT32_MAX = 2**31 - 1
INT64_MAX = 2**63 - 1
INT64_MIN = -(2**63)

HEADER_STRUCT = struct.Struct(">qiibIhiqqqhii")
_unpack_header = HEADER_STRUCT.unpack_from
# Sets the base offset, length and leader epoch, which the CRC does not cover.
pack_batch_start = struct.Struct(">qii").pack_into
_BASE_OFFSET = struct.Struct(">q")
_LEADER_EPOCH = struct.Struct(">i")
_CRC = struct.Struct(">I")
_ATTRIBUTES = struct.Struct(">h")
_MAX_TIMESTAMP = struct.Struct(">q")
_PRODUCER = struct.Struct(">qhi")


class TimestampType(IntEnum):
    """The meaning of a batch's timestamps (message.timestamp.type)."""

    NO_TIMESTAMP_TYPE = -1  # there are no timestamps: format 0
    CREATE_TIME = 0
    LOG_APPEND_TIME = 1


class ControlType(IntEnum):
    """The type in a control record's key (Kafka's ControlRecordType)."""

    UNKNOWN = -1
    ABORT = 0
    COMMIT = 1
    LEADER_CHANGE = 2
    SNAPSHOT_HEADER = 3
    SNAPSHOT_FOOTER = 4
    KRAFT_VERSION = 5
    KRAFT_VOTERS = 6


class BatchHeader:
    """The 61-byte header of a batch, read at `position`.

    Raises struct.error if it is incomplete. Nothing else is checked: see `check_header`.
    """

    __slots__ = (
        "attributes",
        "base_offset",
        "base_sequence",
        "base_timestamp",
        "crc",
        "last_offset_delta",
        "leader_epoch",
        "length",
        "magic",
        "max_timestamp",
        "producer_epoch",
        "producer_id",
        "record_count",
    )

    base_offset: int
    length: int
    leader_epoch: int
    magic: int
    crc: int
    attributes: int
    last_offset_delta: int
    base_timestamp: int
    max_timestamp: int
    producer_id: int
    producer_epoch: int
    base_sequence: int
    record_count: int

    def __init__(self, view: Buffer, position: int = 0) -> None:
        (
            self.base_offset,
            self.length,
            self.leader_epoch,
            self.magic,
            self.crc,
            self.attributes,
            self.last_offset_delta,
            self.base_timestamp,
            self.max_timestamp,
            self.producer_id,
            self.producer_epoch,
            self.base_sequence,
            self.record_count,
        ) = _unpack_header(view, position)

    def __repr__(self) -> str:
        fields = ", ".join(f"{name}={getattr(self, name)}" for name in BatchHeader.__slots__)
        return f"{type(self).__name__}({fields})"

    @property
    def size_bytes(self) -> int:
        """The size of the whole batch, including the header."""
        return self.length + LOG_OVERHEAD

    @property
    def last_offset(self) -> int:
        """The batch's last offset (inclusive)."""
        return self.base_offset + self.last_offset_delta

    @property
    def next_offset(self) -> int:
        """The offset after this batch."""
        return self.base_offset + self.last_offset_delta + 1

    @property
    def codec(self) -> Codec:
        """The compression codec. Raises UnsupportedCompression if it is unknown."""
        return codec_of(self.attributes & CODEC_MASK)

    @property
    def is_compressed(self) -> bool:
        return self.attributes & CODEC_MASK != 0

    @property
    def timestamp_type(self) -> TimestampType:
        if self.attributes & TIMESTAMP_TYPE_MASK:
            return TimestampType.LOG_APPEND_TIME
        return TimestampType.CREATE_TIME

    @property
    def is_transactional(self) -> bool:
        return self.attributes & TRANSACTIONAL_MASK != 0

    @property
    def is_control(self) -> bool:
        return self.attributes & CONTROL_MASK != 0

    @property
    def has_producer_id(self) -> bool:
        return self.producer_id > NO_PRODUCER_ID

    @property
    def delete_horizon_ms(self) -> int | None:
        """When the cleaner may drop the tombstones (KIP-534); stored as the base timestamp."""
        return self.base_timestamp if self.attributes & DELETE_HORIZON_MASK else None

    @property
    def last_sequence(self) -> int:
        """Sequence of the last record, wrapping after 2^31-1; NO_SEQUENCE where there is none."""
        if self.base_sequence == NO_SEQUENCE:
            return NO_SEQUENCE
        return increment_sequence(self.base_sequence, self.last_offset_delta)


def increment_sequence(sequence: int, increment: int) -> int:
    """Add to a sequence number, wrapping from 2^31-1 to 0."""
    return (sequence + increment) & INT32_MAX


def decrement_sequence(sequence: int, decrement: int) -> int:
    """Subtract from a sequence number, wrapping from 0 to 2^31-1."""
    return (sequence - decrement) & INT32_MAX


def batch_crc(batch: memoryview) -> int:
    """Compute the CRC of exactly one batch."""
    return crc32c(batch[ATTRIBUTES_AT:])


def verify_crc(batch: memoryview) -> None:
    """Check the stored CRC of exactly one batch. Raises CorruptBatch if it is wrong."""
    computed = crc32c(batch[ATTRIBUTES_AT:])
    (stored,) = _CRC.unpack_from(batch, CRC_AT)
    if computed != stored:
        raise CorruptBatch(
            f"record batch is corrupt (stored crc = {stored}, computed crc = {computed})"
        )


def check_header(header: BatchHeader) -> None:
    """Validate a header's length and magic.

    Raises UnsupportedForMessageFormat for magic 0 or 1, and CorruptBatch for other bad values.
    """
    if header.magic != MAGIC:
        if header.magic in (0, 1):
            raise UnsupportedForMessageFormat(
                f"record batches of magic {header.magic} are not supported"
            )
        raise CorruptBatch(f"invalid magic in a record batch: {header.magic}")
    if header.length < HEADER - LOG_OVERHEAD:
        raise CorruptBatch(
            f"record batch size {header.size_bytes} is smaller than the minimum overhead {HEADER}"
        )


def batches(
    view: memoryview, *, check_crc: bool = False, partial_tail: bool = False
) -> Iterator[tuple[BatchHeader, memoryview]]:
    """Yield the header and bytes of each batch in `view`.

    Raises CorruptBatch for a bad length or magic, or with `check_crc` a bad CRC. Trailing bytes are
    corrupt too unless `partial_tail` is set, since a fetch may end inside a batch.
    """
    position = 0
    size = len(view)
    while position < size:
        if size - position < HEADER:
            if partial_tail:
                return
            raise CorruptBatch(f"{size - position} bytes after the last record batch")
        header = BatchHeader(view, position)
        check_header(header)
        end = position + header.length + LOG_OVERHEAD
        if end > size:
            if partial_tail:
                return
            raise cut_off(header, size - position)
        batch = view[position:end]
        if check_crc:
            verify_crc(batch)
        yield header, batch
        position = end


def cut_off(header: BatchHeader, size: int) -> CorruptBatch:
    """Build the error for a batch that is truncated after `size` bytes."""
    return CorruptBatch(f"record batch of {header.size_bytes} bytes is cut off after {size}")


# Setting fields in place. `batch` is writable and starts at the batch's first byte.


def set_base_offset(batch: memoryview | bytearray, base_offset: int) -> None:
    """Set the base offset, which the CRC does not cover."""
    _BASE_OFFSET.pack_into(batch, BASE_OFFSET_AT, base_offset)


def set_leader_epoch(batch: memoryview | bytearray, leader_epoch: int) -> None:
    """Set the leader epoch, which the CRC does not cover."""
    _LEADER_EPOCH.pack_into(batch, LEADER_EPOCH_AT, leader_epoch)


def set_max_timestamp(batch: memoryview, timestamp_type: TimestampType, max_timestamp: int) -> None:
    """Set the timestamp type and the maximum timestamp.

    If either changes, the CRC is recomputed and unused attribute bits are cleared, as in Kafka.
    """
    (attributes,) = _ATTRIBUTES.unpack_from(batch, ATTRIBUTES_AT)
    (current,) = _MAX_TIMESTAMP.unpack_from(batch, MAX_TIMESTAMP_AT)
    flag = TIMESTAMP_TYPE_MASK if timestamp_type is TimestampType.LOG_APPEND_TIME else 0
    if attributes & TIMESTAMP_TYPE_MASK == flag and current == max_timestamp:
        return
    _ATTRIBUTES.pack_into(batch, ATTRIBUTES_AT, attributes & _OTHER_ATTRIBUTES | flag)
    _MAX_TIMESTAMP.pack_into(batch, MAX_TIMESTAMP_AT, max_timestamp)
    _CRC.pack_into(batch, CRC_AT, batch_crc(batch))


def set_producer(
    batch: memoryview | bytearray,
    producer_id: int,
    producer_epoch: int,
    base_sequence: int,
    *,
    is_transactional: bool,
) -> None:
    """Set the producer fields and recompute the CRC."""
    (attributes,) = _ATTRIBUTES.unpack_from(batch, ATTRIBUTES_AT)
    flag = TRANSACTIONAL_MASK if is_transactional else 0
    _ATTRIBUTES.pack_into(batch, ATTRIBUTES_AT, attributes & ~TRANSACTIONAL_MASK | flag)
    _PRODUCER.pack_into(batch, PRODUCER_ID_AT, producer_id, producer_epoch, base_sequence)
    _CRC.pack_into(batch, CRC_AT, batch_crc(memoryview(batch)))


# Records.


def payload(
    batch: memoryview, header: BatchHeader, max_bytes: int = DECOMPRESSED_BYTES_MAX
) -> bytes:
    """Return the decompressed records section of `batch`.

    Raises InvalidRecord if the codec is unknown, the stream is corrupt, or it exceeds `max_bytes`.
    """
    if not header.attributes & CODEC_MASK:
        return bytes(batch[HEADER : header.size_bytes])  # nothing expands, so no limit applies
    try:
        return decompress(header.codec, batch[HEADER : header.size_bytes], max_bytes)
    except (CompressionError, UnsupportedCompression) as error:
        raise batch_error(error, max_bytes) from error


def payload_up_to_oversized(
    batch: memoryview, header: BatchHeader, record_bytes_max: int, max_bytes: int
) -> tuple[bytes, int]:
    """Return the payload and record count up to the first record over `record_bytes_max`.

    The limit applies only to compressed batches. Raises InvalidRecord like `payload`.
    """
    if record_bytes_max >= RECORD_BYTES_MAX or header.codec is Codec.NONE:
        return payload(batch, header, max_bytes), header.record_count
    found = pieces(header.codec, batch[HEADER : header.size_bytes], max_bytes)
    try:
        return up_to_oversized(found, header.record_count, record_bytes_max)
    except CompressionError as error:
        raise batch_error(error, max_bytes) from error


def records(
    batch: memoryview,
    header: BatchHeader | None = None,
    max_bytes: int = DECOMPRESSED_BYTES_MAX,
) -> Iterator[Record]:
    """Yield the records of exactly one batch, decompressing it if needed.

    With LogAppendTime every record has the batch's maximum timestamp. Raises InvalidRecord if the
    stream is corrupt or exceeds `max_bytes`, or on reaching a corrupt record.
    """
    if header is None:
        header = BatchHeader(batch)
    yield from records_in(payload(batch, header, max_bytes), header)


def records_in(data: bytes, header: BatchHeader, *, with_headers: bool = True) -> Iterator[Record]:
    """Yield the records in a decompressed payload. Raises InvalidRecord at a corrupt one."""
    base_offset = header.base_offset
    base_timestamp, append_time = time_base(header)
    for (
        offset_delta,
        timestamp_delta,
        key_at,
        key_size,
        value_at,
        value_size,
        headers_at,
        header_count,
    ) in spans(data, header.record_count, with_headers=with_headers):
        timestamp = base_timestamp + timestamp_delta if append_time is None else append_time
        if not INT64_MIN <= timestamp <= INT64_MAX:
            raise InvalidRecord(f"timestamp {timestamp} of a record is out of range")
        yield Record(
            base_offset + offset_delta,
            timestamp,
            data[key_at : key_at + key_size] if key_size >= 0 else None,
            data[value_at : value_at + value_size] if value_size >= 0 else None,
            read_headers(data, headers_at, header_count) if header_count else (),
        )


def columns_in(data: bytes, header: BatchHeader) -> Columns:
    """Decode a decompressed payload at once, which is faster than `records_in`.

    Raises InvalidRecord if any record is corrupt.
    """
    base_timestamp, append_time = time_base(header)
    try:
        columns = scanner.split(data, header.record_count, header.base_offset, base_timestamp)
    except MALFORMED as error:
        raise invalid_record(error) from error
    times = columns[1]
    if append_time is not None:
        times[:] = [append_time] * len(times)
    elif times and not INT64_MIN <= min(times) <= max(times) <= INT64_MAX:
        raise InvalidRecord("the timestamp of a record is out of range")
    return columns


def timestamps(
    batch: memoryview,
    header: BatchHeader | None = None,
    record_bytes_max: int = RECORD_BYTES_MAX,
    max_bytes: int = DECOMPRESSED_BYTES_MAX,
    since: int | None = None,
) -> Iterator[tuple[int, int]]:
    """Yield (offset, timestamp) for each record of `batch`.

    With `since`, records may be passed over if they are older than that, or no newer than one
    before them. Only their lengths and timestamps are checked.
    Raises InvalidRecord like `records`, and also if a compressed record exceeds `record_bytes_max`.
    """
    if header is None:
        header = BatchHeader(batch)
    base_offset = header.base_offset
    base_timestamp, append_time = time_base(header)
    data, count = payload_up_to_oversized(batch, header, record_bytes_max, max_bytes)
    found = spans(data, count)
    if since is not None and append_time is None:
        found = _rising_spans(data, count, since - base_timestamp - 1)
    for span in found:
        timestamp = base_timestamp + span[1] if append_time is None else append_time
        if not INT64_MIN <= timestamp <= INT64_MAX:
            raise InvalidRecord(f"timestamp {timestamp} of a record is out of range")
        yield base_offset + span[0], timestamp
    if count < header.record_count:
        raise oversized(count, record_bytes_max)


def _rising_spans(data: bytes, count: int, floor: int) -> Iterator[Span]:
    """Yield each record whose timestamp delta exceeds `floor` and all earlier deltas."""
    end = 0
    try:
        while (newer := scanner.find_newer(data, end, count, floor)) is not None:
            start, end, count = newer
            (span,) = spans(data[start:end], 1)
            floor = span[1]
            yield span
    except MALFORMED as error:
        raise invalid_record(error) from error


def oversized(index: int, record_bytes_max: int) -> InvalidRecord:
    """Build the error for an oversized record in a compressed batch."""
    return InvalidRecord(f"record {index} of a batch takes over {record_bytes_max} bytes")


KeyValue = tuple[int, bytes | None, bytes | None]  # offset, key, value


def key_values(data: bytes, header: BatchHeader) -> Iterator[KeyValue]:
    """Yield (offset, key, value) for each record in a payload. Raises like `records`."""
    base_offset = header.base_offset
    for offset_delta, _, key_at, key_size, value_at, value_size, _, _ in spans(
        data, header.record_count
    ):
        yield (
            base_offset + offset_delta,
            data[key_at : key_at + key_size] if key_size >= 0 else None,
            data[value_at : value_at + value_size] if value_size >= 0 else None,
        )


def time_base(header: BatchHeader) -> tuple[int, int | None]:
    """Return the base timestamp, and the log append time or None."""
    if header.attributes & TIMESTAMP_TYPE_MASK:
        return header.base_timestamp, header.max_timestamp
    return header.base_timestamp, None


# Control records.

_CONTROL_KEY = struct.Struct(">hh")  # version, type
_END_TRANSACTION_VALUE = struct.Struct(">hi")  # version, coordinator epoch


def control_type(key: bytes | None) -> ControlType:
    """Parse the type in a control record's key. Raises InvalidRecord if malformed."""
    if key is None or len(key) < _CONTROL_KEY.size:
        raise InvalidRecord("the key of a control record is too short")
    version, type_id = _CONTROL_KEY.unpack_from(key)
    if version < 0:
        raise InvalidRecord(f"invalid version of a control record: {version}")
    try:
        return ControlType(type_id)
    except ValueError:
        return ControlType.UNKNOWN


def control_key(type_: ControlType) -> bytes:
    """Encode the key of a control record."""
    return _CONTROL_KEY.pack(0, type_)


def end_transaction_value(coordinator_epoch: int) -> bytes:
    """Encode the value of a COMMIT or ABORT marker (EndTxnMarker version 0)."""
    return _END_TRANSACTION_VALUE.pack(0, coordinator_epoch)


def end_transaction_coordinator_epoch(value: bytes | None) -> int:
    """Parse a marker's coordinator epoch. Raises InvalidRecord if it is malformed."""
    if value is None or len(value) < _END_TRANSACTION_VALUE.size:
        raise InvalidRecord("the value of a transaction marker is too short")
    version, coordinator_epoch = _END_TRANSACTION_VALUE.unpack_from(value)
    if version < 0:
        raise InvalidRecord(f"invalid version of a transaction marker: {version}")
    return int(coordinator_epoch)
