"""Converts records to rows of a bounded size, and to the lines of an export."""

from base64 import b64encode
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.client.record_json.forms import LineFormat

from .operand import parse_json
from .parts import Part

if TYPE_CHECKING:
    from kbroker.harness.control.messages import Fields

    from .parts import Selected


class Limits(NamedTuple):
    """How much of a record is sent to the browser."""

    field_bytes: int
    headers: int
    header_bytes: int


PREVIEW: Final = Limits(field_bytes=512, headers=4, header_bytes=64)
DETAIL: Final = Limits(field_bytes=1 << 20, headers=200, header_bytes=4096)
_FORMAT: Final = LineFormat(", ", ": ")
_SCHEMA_TYPES: Final = {"AVRO": "Avro", "PROTOBUF": "Protobuf", "JSON": "JSON Schema"}


def table_row(limits: Limits, found: Selected) -> Fields:
    record = found.record
    return {
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": record.timestamp_ms,
        "key": _field(found.key, limits.field_bytes),
        "value": _field(found.value, limits.field_bytes),
        "header_count": len(record.headers),
        "headers": [
            [name[: limits.header_bytes], _field(Part(content), limits.header_bytes)]
            for name, content in record.headers[: limits.headers]
        ],
    }


def export_line(found: Selected) -> str:
    """Return a record as `kbroker consume --decode --json` prints it."""
    record, schema_fields = found.record, {}
    if (key := found.key.decoded) is not None:
        record, schema_fields = replace(record, key=key.text.encode()), key.schema_fields("key")
    if (value := found.value.decoded) is not None:
        record = replace(record, value=value.text.encode())
        schema_fields |= value.schema_fields("value")
    return _FORMAT.line(record, schema_fields)


def _field(part: Part, bytes_max: int) -> Fields | None:
    if part.content is None:
        return None
    field: Fields = {
        "size": len(part.content),
        "base64": b64encode(part.content[:bytes_max]).decode(),
        "is_truncated": part.size > bytes_max,
        "format": _format(part),
    }
    if part.decoded is not None:
        field |= {"decoded": part.decoded.text[:bytes_max], "schema_id": part.decoded.schema_id}
    if part.number is not None:
        field["number"] = str(part.number)  # JavaScript would round a long
    return field if part.error is None else field | {"error": part.error[:bytes_max]}


def _format(part: Part) -> str:
    if part.decoded is not None:
        return _SCHEMA_TYPES[part.decoded.schema_type]
    if part.is_binary:
        return "binary"
    return "JSON" if isinstance(parse_json(part.text or ""), dict | list) else "text"
