"""A record as JSON, for `consume --json`, `produce --json`, seed files and the test operations.

{"topic": "t", "partition": 0, "offset": 5, "timestamp": 1700000000000,
 "timestamp_type": "CreateTime", "key": "k", "value": "v", "headers": [["name", "text"]]}

Bytes are a string if they are UTF-8, {"base64": "..."} if not, and null if there are none. When a
line is read back, only `value` is required; topic, offset and timestamp_type are ignored.

A key or value with a schema is JSON, or bytes that hold JSON text. The fields in SCHEMA_FIELDS name
the schema. Parsing leaves such a part in `unencoded`, for the registry's encoder.
"""

from __future__ import annotations

import binascii
import json
from base64 import b64decode, b64encode
from typing import TYPE_CHECKING, Any, NamedTuple

from kbroker.common.inputs import PARTITION_COUNT_MAX, UserError
from kbroker.storage.batch import TimestampType

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from .records import ConsumedRecord

TIMESTAMP_MAX = (1 << 63) - 1
_NUMBER_MAX = (1 << 31) - 1  # of a schema's id or version
PARTS = ("key", "value")
_FIELDS_OF = {
    part: tuple(
        f"{part}_{each}" for each in ("subject", "version", "schema_id", "message", "branches")
    )
    for part in PARTS
}
SCHEMA_FIELDS = frozenset((*_FIELDS_OF["key"], *_FIELDS_OF["value"], "decimals"))
DECIMAL_FORMS = ("text", "bytes")
_TIMESTAMP_TYPES = {
    TimestampType.NO_TIMESTAMP_TYPE: "NoTimestampType",
    TimestampType.CREATE_TIME: "CreateTime",
    TimestampType.LOG_APPEND_TIME: "LogAppendTime",
}


class SchemaName(NamedTuple):
    """A version of a subject, by default the latest, or else an id or a GUID."""

    subject: str | None
    version: int | None = None
    id: int | str | None = None

    def __str__(self) -> str:
        if self.subject is None:
            return f"schema {self.id}"
        version = "" if self.version is None else f"version {self.version} of "
        return f"{version}subject {self.subject[:200]!r}"


class JsonPart(NamedTuple):
    """A key or value to encode with a schema."""

    name: str  # "key" or "value"
    content: object  # bytes hold JSON text
    schema: SchemaName
    message: str | None  # of Protobuf
    branches: dict[str, str]  # of Avro unions, by JSON Pointer
    where: str
    position: int  # among the objects of a seed
    decimals: str | None = None  # one of DECIMAL_FORMS, for the strings of Avro decimals


class SchemaContext(NamedTuple):
    """How the keys and values of a topic get their schemas."""

    topic: str
    has_registry: bool  # so that JSON without a subject is for TOPIC-key or TOPIC-value
    defaults: Mapping[str, object] = {}  # for SCHEMA_FIELDS that a record lacks
    encodes_values: bool = False  # even text is for TOPIC-value
    position: int = 0


class GivenRecord(NamedTuple):
    """A record to produce. The timestamp and partition are None if the line omits them."""

    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]
    timestamp_ms: int | None
    partition: int | None
    unencoded: tuple[JsonPart, ...] = ()  # these parts are None until they are encoded


def record_fields(
    record: ConsumedRecord, show: Callable[[bytes | None], object] = lambda content: content
) -> dict[str, Any]:
    """Return the fields of a record, with its byte strings converted by `show`."""
    return {
        "topic": record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": record.timestamp_ms,
        "timestamp_type": _TIMESTAMP_TYPES[record.timestamp_type],
        "key": show(record.key),
        "value": show(record.value),
        "headers": [[name, show(value)] for name, value in record.headers],
    }


def parse_json(text: str | bytes, where: str) -> Any:
    """Parse JSON. Raises UserError, whose message begins with `where`."""
    try:
        return json.loads(text)
    except (ValueError, RecursionError) as error:
        raise UserError(f"{where} is not JSON: {error}.") from error


def parse_record(record: object, where: str, context: SchemaContext | None = None) -> GivenRecord:
    """Check the fields of a record. Raises UserError, whose message begins with `where`."""
    if not isinstance(record, dict) or "value" not in record:
        raise UserError(f'{where} is not a record: it must be an object with a "value".')
    headers = record.get("headers") or []
    if isinstance(headers, dict):
        headers = list(headers.items())
    if not isinstance(headers, list):
        raise UserError(f"{where}: headers must be [[name, value], ...] or an object.")
    unencoded = () if context is None else json_parts(record, where, context)
    if unencoded:
        record = record | {each.name: None for each in unencoded}
    return GivenRecord(
        _bytes(record.get("key"), f"{where}: key"),
        _bytes(record["value"], f"{where}: value"),
        [_header(header, where) for header in headers],
        _number(record.get("timestamp"), f"{where}: timestamp", TIMESTAMP_MAX),
        _number(record.get("partition"), f"{where}: partition", PARTITION_COUNT_MAX),
        unencoded,
    )


def json_parts(record: dict[str, Any], where: str, context: SchemaContext) -> tuple[JsonPart, ...]:
    """Return the parts of a record that have a schema. Raises UserError."""
    is_named = context.defaults or context.encodes_values or not SCHEMA_FIELDS.isdisjoint(record)
    if not is_named and not context.has_registry:
        return ()
    parts = (_json_part(record, name, where, context) for name in PARTS)
    return tuple(each for each in parts if each is not None)


def _json_part(
    record: dict[str, Any], name: str, where: str, context: SchemaContext
) -> JsonPart | None:
    if (content := record.get(name)) is None:
        return None
    fields = _FIELDS_OF[name]
    # A record that names another subject needs neither the default version nor the message.
    is_other = record.get(fields[0]) not in (None, context.defaults.get(fields[0]))
    defaults = {} if is_other else context.defaults
    given = [defaults.get(f) if record.get(f) is None else record[f] for f in fields]
    is_implied = context.has_registry and is_json(content)
    if given.count(None) == len(given) and not (
        is_implied or (context.encodes_values and name == "value")
    ):
        return None
    subject, version, schema_id, message, branches = given
    for field, text in ((fields[0], subject), (fields[3], message)):
        if text is not None and not (isinstance(text, str) and text and text.isprintable()):
            raise UserError(f"{where}: {field} must be a name.")
    if version is not None and not (type(version) is int and 0 < version <= _NUMBER_MAX):
        raise UserError(f"{where}: {fields[1]} must be a whole number from 1 to {_NUMBER_MAX}.")
    if not isinstance(schema_id, str):
        schema_id = _number(schema_id, f"{where}: {fields[2]}", _NUMBER_MAX)
    branches = {} if branches is None else branches
    if not isinstance(branches, dict) or not all(type(each) is str for each in branches.values()):
        raise UserError(f"{where}: {fields[4]} must be an object of strings.")
    if (decimals := record.get("decimals")) is None:
        decimals = context.defaults.get("decimals")
    if decimals not in (None, *DECIMAL_FORMS):
        raise UserError(f'{where}: decimals must be "text" or "bytes".')
    if subject is None and version is None and schema_id is not None:
        schema = SchemaName(None, None, schema_id)
    else:
        schema = SchemaName(str(subject or f"{context.topic}-{name}"), version)
    if not is_json(content):
        content = _bytes(content, f"{where}: {name}")
    message = None if message is None else str(message)
    return JsonPart(name, content, schema, message, branches, where, context.position, decimals)


def is_json(content: object) -> bool:
    """Return True unless a key or value has one of the forms of bytes."""
    if isinstance(content, dict):
        return len(content) != 1 or "base64" not in content
    return content is not None and not isinstance(content, str | bytes)


def bytes_json(data: bytes | None) -> Any:
    if data is None:
        return None
    try:
        return data.decode()
    except UnicodeDecodeError:
        return {"base64": b64encode(data).decode()}


def _bytes(value: object, where: str) -> bytes | None:
    if value is None or isinstance(value, bytes):
        return value
    if isinstance(value, str):
        try:
            return value.encode()
        except UnicodeEncodeError as error:
            raise UserError(f"{where} contains half of a surrogate pair.") from error
    if isinstance(value, dict) and list(value) == ["base64"] and isinstance(value["base64"], str):
        try:
            return b64decode(value["base64"], validate=True)
        except (binascii.Error, ValueError) as error:
            raise UserError(f"{where} is not valid base64: {error}.") from error
    is_part = isinstance(value, dict) and where.endswith(PARTS)
    hint = " Other JSON needs a schema registry, and a subject in it." if is_part else ""
    raise UserError(f'{where} must be a string, null or {{"base64": "..."}}.{hint}')


def _header(header: object, where: str) -> tuple[str, bytes | None]:
    if isinstance(header, (list, tuple)) and len(header) == 2 and isinstance(header[0], str):
        return header[0], _bytes(header[1], f"{where}: header {header[0]!r}")
    raise UserError(f"{where}: each header must be [name, value].")


def _number(value: object, where: str, maximum: int) -> int | None:
    if value is None:
        return None
    if type(value) is int and 0 <= value <= maximum:
        return value
    raise UserError(f"{where} must be a whole number from 0 to {maximum}.")
