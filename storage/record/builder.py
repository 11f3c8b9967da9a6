"""Makes record batches of format 2: for what the broker writes, for recompression, for the tools.

`build_batch` takes all records at once. `BatchBuilder` collects records up to a size. Control
batches (leader change, snapshot header and footer, transaction markers) are ordinary batches with
`is_control` and keys from `batch.control_key`.
"""

import sys
from typing import TYPE_CHECKING

from .batch import (
    ATTRIBUTES_AT,
    CONTROL_MASK,
    CRC_AT,
    DELETE_HORIZON_MASK,
    HEADER,
    HEADER_STRUCT,
    INT32_MAX,
    LOG_OVERHEAD,
    MAGIC,
    NO_LEADER_EPOCH,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_SEQUENCE,
    NO_TIMESTAMP,
    TIMESTAMP_TYPE_MASK,
    TRANSACTIONAL_MASK,
    ControlType,
    TimestampType,
    control_key,
    end_transaction_value,
)
from .compression import Codec, compress
from .crc import crc32c
from .scanning import scanner
from .varint import append_varint

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from .compression import Buffer


class NewRecord:
    """A record to be written; its offset follows from its place in the batch."""

    __slots__ = ("headers", "key", "timestamp", "value")

    def __init__(
        self,
        timestamp: int,
        key: bytes | None,
        value: bytes | None,
        headers: Sequence[tuple[str, bytes | None]] = (),
    ) -> None:
        self.timestamp = timestamp
        self.key = key
        self.value = value
        self.headers = headers


def record_size(
    offset_delta: int,
    timestamp_delta: int,
    key: bytes | None,
    value: bytes | None,
    headers: Sequence[tuple[str, bytes | None]] = (),
) -> int:
    """Return the size of a record in an uncompressed batch."""
    return len(scanner.encode_record(offset_delta, timestamp_delta, key, value, headers))


def append_record(
    out: bytearray,
    offset_delta: int,
    timestamp_delta: int,
    key: bytes | None,
    value: bytes | None,
    headers: Sequence[tuple[str, bytes | None]] = (),
) -> None:
    """Add a record to the uncompressed payload of a batch."""
    out += scanner.encode_record(offset_delta, timestamp_delta, key, value, headers)


class BatchBuilder:
    """Collects the records of one batch. `size_bytes` is the batch's size so far, uncompressed."""

    __slots__ = ("base_timestamp", "max_timestamp", "payload", "record_count")

    def __init__(self) -> None:
        self.payload = bytearray()
        self.base_timestamp = NO_TIMESTAMP
        self.max_timestamp = NO_TIMESTAMP
        self.record_count = 0

    @property
    def size_bytes(self) -> int:
        return HEADER + len(self.payload)

    def append(
        self,
        timestamp: int,
        key: bytes | None,
        value: bytes | None,
        headers: Sequence[tuple[str, bytes | None]] = (),
    ) -> int:
        """Add a record and return its offset delta."""
        offset_delta = self.record_count
        if offset_delta == INT32_MAX:
            raise ValueError("a batch is full")
        scanner.append(self, sys.maxsize, timestamp, key, value, headers)
        return offset_delta

    def append_copied(self, timestamp: int, content: Buffer) -> None:
        """Add a record from another batch, given its bytes from the key length on."""
        if not self.record_count:
            self.base_timestamp = timestamp
        if timestamp > self.max_timestamp:
            self.max_timestamp = timestamp
        head = bytearray(1)  # attributes
        append_varint(head, timestamp - self.base_timestamp)
        append_varint(head, self.record_count)
        append_varint(self.payload, len(head) + len(content))
        self.payload += head
        self.payload += content
        self.record_count += 1

    def build(
        self,
        *,
        base_offset: int = 0,
        leader_epoch: int = NO_LEADER_EPOCH,
        codec: Codec = Codec.NONE,
        level: int | None = None,
        timestamp_type: TimestampType = TimestampType.CREATE_TIME,
        append_time_ms: int | None = None,
        producer_id: int = NO_PRODUCER_ID,
        producer_epoch: int = NO_PRODUCER_EPOCH,
        base_sequence: int = NO_SEQUENCE,
        is_control: bool = False,
        is_transactional: bool = False,
    ) -> bytes:
        """Encode the batch. Raises ValueError if it has no records.

        `append_time_ms` becomes the maximum timestamp, the only one that LogAppendTime readers use.
        """
        if not self.record_count:
            raise ValueError("a batch needs at least one record")
        attributes = 0
        if timestamp_type is TimestampType.LOG_APPEND_TIME:
            attributes |= TIMESTAMP_TYPE_MASK
        if is_control:
            attributes |= CONTROL_MASK
        if is_transactional:
            attributes |= TRANSACTIONAL_MASK
        batch = encode_batch(
            self.payload,
            base_offset=base_offset,
            leader_epoch=leader_epoch,
            attributes=attributes,
            codec=codec,
            level=level,
            last_offset_delta=self.record_count - 1,
            base_timestamp=self.base_timestamp,
            max_timestamp=self.max_timestamp if append_time_ms is None else append_time_ms,
            producer_id=producer_id,
            producer_epoch=producer_epoch,
            base_sequence=base_sequence,
            record_count=self.record_count,
        )
        return bytes(batch)


def build_batch(
    records: Iterable[NewRecord],
    *,
    base_offset: int = 0,
    leader_epoch: int = NO_LEADER_EPOCH,
    codec: Codec = Codec.NONE,
    level: int | None = None,
    timestamp_type: TimestampType = TimestampType.CREATE_TIME,
    append_time_ms: int | None = None,
    producer_id: int = NO_PRODUCER_ID,
    producer_epoch: int = NO_PRODUCER_EPOCH,
    base_sequence: int = NO_SEQUENCE,
    is_control: bool = False,
    is_transactional: bool = False,
) -> bytes:
    """Encode `records` as one batch. Raises ValueError if there are none."""
    builder = BatchBuilder()
    for record in records:
        builder.append(record.timestamp, record.key, record.value, record.headers)
    return builder.build(
        base_offset=base_offset,
        leader_epoch=leader_epoch,
        codec=codec,
        level=level,
        timestamp_type=timestamp_type,
        append_time_ms=append_time_ms,
        producer_id=producer_id,
        producer_epoch=producer_epoch,
        base_sequence=base_sequence,
        is_control=is_control,
        is_transactional=is_transactional,
    )


def build_marker(
    producer_id: int,
    producer_epoch: int,
    *,
    is_commit: bool,
    coordinator_epoch: int,
    timestamp: int,
) -> bytearray:
    """Build the control batch that ends a transaction in one partition."""
    key = control_key(ControlType.COMMIT if is_commit else ControlType.ABORT)
    return bytearray(
        build_batch(
            [NewRecord(timestamp, key, end_transaction_value(coordinator_epoch))],
            producer_id=producer_id,
            producer_epoch=producer_epoch,
            is_control=True,
            is_transactional=True,
        )
    )


def encode_batch(
    payload: Buffer,
    *,
    base_offset: int,
    leader_epoch: int,
    attributes: int,
    codec: Codec,
    level: int | None,
    last_offset_delta: int,
    base_timestamp: int,
    max_timestamp: int,
    producer_id: int,
    producer_epoch: int,
    base_sequence: int,
    record_count: int,
) -> bytearray:
    """Encode a batch from an uncompressed payload. `attributes` excludes the codec bits."""
    if attributes & DELETE_HORIZON_MASK and base_timestamp < 0:
        raise ValueError("a delete horizon is a time")
    body = compress(codec, payload, level) if codec else payload
    batch = bytearray(HEADER)
    batch += body
    HEADER_STRUCT.pack_into(
        batch,
        0,
        base_offset,
        len(batch) - LOG_OVERHEAD,
        leader_epoch,
        MAGIC,
        0,  # the CRC, which covers the fields after it
        attributes | codec,
        last_offset_delta,
        base_timestamp,
        max_timestamp,
        producer_id,
        producer_epoch,
        base_sequence,
        record_count,
    )
    batch[CRC_AT:ATTRIBUTES_AT] = crc32c(memoryview(batch)[ATTRIBUTES_AT:]).to_bytes(4)
    return batch
