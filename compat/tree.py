"""Convert messages to plain data, by the field names of one version.

Records become what they say, batch by batch, so that a difference names the field that differs.
"""

from functools import cache
from typing import TYPE_CHECKING

from kbroker.storage.errors import StorageError
from kbroker.storage.record import legacy_batch
from kbroker.storage.record.batch import ATTRIBUTES_AT, HEADER, BatchHeader, TimestampType, records
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.crc import crc32c
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import PartitionData
from kbroker.wire.messages.produce import PartitionProduceData
from kbroker.wire.schema import tagged, untagged

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.wire.message import Struct
    from kbroker.wire.schema import Field

    Tree = None | bool | int | float | str | Sequence["Tree"] | Mapping[str, "Tree"]

RECORDS_SHOWN_MAX = 50
# Before these versions, the field `records` has messages of formats 0 and 1.
FORMAT_2_VERSIONS = {PartitionProduceData: 3, PartitionData: 4}


def tree_of(struct: Struct, version: int) -> dict[str, Tree]:
    """Convert the fields that this version has. Bytes become hex, and error codes names."""
    cls: type = type(struct)  # mypy takes a type[Struct] for unhashable
    tree = {
        field.name: _value(field, getattr(struct, field.name), version)
        for field in fields_in(cls, version)
    }
    held = getattr(struct, "records", None)
    if version < FORMAT_2_VERSIONS.get(cls, 0) and held is not None:
        tree["records"] = _old_messages(memoryview(bytes(held)))
    return tree


@cache
def fields_in(cls: type[Struct], version: int) -> tuple[Field, ...]:
    """Return the fields of a version in the order of their encoding."""
    return (*untagged(cls, version), *tagged(cls, version))


def _value(field: Field, value: object, version: int) -> Tree:
    if value is None:
        return None
    if field.is_array:
        assert isinstance(value, list)
        return [_element(field, element, version) for element in value]
    return _element(field, value, version)


def _element(field: Field, value: object, version: int) -> Tree:
    if not isinstance(field.element, str):
        return tree_of(value, version)  # type: ignore[arg-type]
    if field.element == "records":
        return _batches(bytes(value))  # type: ignore[call-overload]
    if isinstance(value, int):
        return error_name(value) if field.name.endswith("error_code") else value
    if isinstance(value, (str, float)):
        return value
    assert isinstance(value, (bytes, bytearray, memoryview)), value
    return value.hex()


@cache
def error_name(code: int) -> str:
    try:
        return ErrorCode(code).name
    except ValueError:
        return str(code)


def _batches(data: bytes) -> list[Tree]:
    """Convert the complete batches, and count the bytes of a truncated one."""
    found: list[Tree] = []
    view = memoryview(data)
    while len(view) >= HEADER:
        header = BatchHeader(view)
        size = header.size_bytes
        if size > len(view) or size < HEADER:
            break
        found.append(_batch(header, view[:size]))
        view = view[size:]
    if view:
        found.append({"cut_off_bytes": len(view)})
    return found


def _batch(header: BatchHeader, view: memoryview) -> Tree:
    stamped = header.timestamp_type is TimestampType.LOG_APPEND_TIME
    try:
        shown: list[Tree] = [
            {
                "offset": record.offset,
                # Where the broker stamped the batch, its clock is named once.
                "timestamp": "of the batch" if stamped else record.timestamp,
                "key": _hex(record.key),
                "value": _hex(record.value),
                "headers": [[key, _hex(value)] for key, value in record.headers],
            }
            for record, _ in zip(records(view), range(RECORDS_SHOWN_MAX), strict=False)
        ]
    except StorageError as error:
        shown = [type(error).__name__, bytes(view[HEADER:]).hex()]
    return {
        "size_bytes": header.size_bytes,
        "base_offset": header.base_offset,
        "leader_epoch": header.leader_epoch,
        "magic": header.magic,
        "crc": "right" if header.crc == crc32c(view[ATTRIBUTES_AT:]) else "wrong",
        "attributes": header.attributes,
        "last_offset_delta": header.last_offset_delta,
        "base_timestamp": header.base_timestamp,
        "max_timestamp": header.max_timestamp,
        "producer_id": header.producer_id,
        "producer_epoch": header.producer_epoch,
        "base_sequence": header.base_sequence,
        "record_count": header.record_count,
        "records": shown,
    }


def _old_messages(view: memoryview) -> list[Tree]:
    """Convert messages of formats 0 and 1, and then whatever follows them."""
    found: list[Tree] = []
    is_compressed = False
    while len(view) >= legacy_batch.SIZE_MIN and legacy_batch.is_legacy(view):
        header = legacy_batch.LegacyHeader(view)
        if not legacy_batch.SIZE_MIN <= header.size_bytes <= len(view):
            break
        found.append(_old_message(header, view[: header.size_bytes]))
        is_compressed |= header.is_compressed
        view = view[header.size_bytes :]
    # The size of the rest depends on how well the messages before it were compressed.
    return found if is_compressed else found + _batches(bytes(view))


def _old_message(header: BatchHeader, view: memoryview) -> Tree:
    stamped = header.timestamp_type is TimestampType.LOG_APPEND_TIME
    try:
        legacy_batch.verify_crc(view)
        shown: list[Tree] = [
            {
                "offset": record.offset,
                "timestamp": "of the batch" if stamped else record.timestamp,
                "key": _hex(record.key),
                "value": _hex(record.value),
            }
            for record in legacy_batch.records(view, header, check_crc=True)
        ]
        if header.codec is Codec.LZ4:
            _, compressed = legacy_batch.key_and_value(view)
            assert compressed is not None  # its records were just read
            shown.append({"lz4_header": _hex(compressed[:7])})
    except StorageError as error:
        shown = [type(error).__name__]
    return {
        "size_bytes": header.size_bytes,
        "last_offset": header.last_offset,
        "magic": header.magic,
        "attributes": header.attributes,
        "max_timestamp": header.max_timestamp,
        "records": shown[-RECORDS_SHOWN_MAX:],
    }


def _hex(data: bytes | memoryview | None) -> str | None:
    return None if data is None else bytes(data).hex()
