"""A record as JSON, for `consume --json`, `produce --json`, seed files and the test operations.

{"topic": "t", "partition": 0, "offset": 5, "timestamp": 1700000000000,
 "timestamp_type": "CreateTime", "key": "k", "value": "v", "headers": [["name", "text"]]}

Bytes are a string if they are UTF-8, {"base64": "..."} if not, and null if there are none. When a
line is read back, only `value` is required. The timestamp may be ISO 8601, and an object or array
without a schema is stored as JSON. An offset marks a record as exported, so that its schema ids are
those of another registry. `exports/` converts the records of other tools to this form.

A key or value with a schema is JSON, or bytes that hold JSON text. The fields in SCHEMA_FIELDS name
the schema. Parsing leaves such a part in `unencoded`, for the registry's encoder. A part that names
no schema and has no schema id is for its topic's subject, unless the record is `raw`.

An unknown field of a file's record, or of an exported one, is ignored with a warning. The record is
refused if it has no value, if the field is a misspelling of one that it lacks, or if it may hold a
key or value that it lacks. In an export, a field that is null, false or [] causes no warning.
Records in a program have no unknown fields.
"""

import binascii
import json
from base64 import b64decode, b64encode
from contextlib import suppress
from decimal import Decimal
from enum import Enum, auto
from functools import lru_cache, partial
from json.encoder import encode_basestring
from typing import TYPE_CHECKING, Any, NamedTuple

from kbroker.client.records.schema_ids import (
    HEADER_SUFFIX,
    has_schema_id,
    may_be_number,
    schema_header_name,
    schema_id_in,
)
from kbroker.common.inputs import PARTITION_COUNT_MAX, UserError
from kbroker.common.text import cut, suggestion
from kbroker.storage.record.batch import TimestampType
from kbroker.storage.record.scanning import scanner

from .exports import FORM_FIELDS, convert
from .exports.field_names import part_held_by, without_key
from .exports.redpanda_console import is_wrapper
from .exports.source import PARTS as PARTS
from .exports.source import TOOL_FIELD, Tool
from .text import json_bytes

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping

    from kbroker.client.records.reading import ConsumedRecord
    from kbroker.storage.record.scanner import New

    from .notes import Notes

    Headers = list[tuple[str, bytes | None]]

TIMESTAMP_MAX = (1 << 63) - 1
_SECONDS = range(10**8, 10**11)
_NUMBER_MAX = (1 << 31) - 1  # of a schema's id or version
_LIKELY_ID_MAX = (1 << 24) - 1  # other binary data may also begin with a zero
EXPORT_FIELDS = ("offset", "timestamp_type", TOOL_FIELD, "key_schema_hash", "value_schema_hash")
_PRINTED_FIELDS = ("topic", "partition", "offset", "timestamp", "timestamp_type", *PARTS, "headers")
_ORIGINAL_FIELDS = ("key_bytes", "value_bytes")
_FIELDS_OF = {
    part: tuple(
        f"{part}_{each}" for each in ("subject", "version", "schema_id", "message", "branches")
    )
    for part in PARTS
}
SCHEMA_FIELDS = frozenset((*_FIELDS_OF["key"], *_FIELDS_OF["value"], "decimals", "skip_rules"))
RECORD_FIELDS = frozenset(
    (
        *("topic", "partition", "timestamp", "key", "value", "headers", "keep_schema_ids", "raw"),
        *(*EXPORT_FIELDS, *SCHEMA_FIELDS, *FORM_FIELDS, *_ORIGINAL_FIELDS),
    )
)
# A record is stored in the same way without the others, so it does no harm to misspell them.
_STORED_FIELDS = RECORD_FIELDS - {"topic", "offset", "timestamp_type"}
# Exports have these, and they say nothing about what a producer sends.
_UNUSED_FIELDS = ("timestampType", "leaderEpoch", "leader_epoch", "decode_error")
# The first and the last line of `kbroker topics export`.
EXPORT_BEGIN = {"export": "begin"}
EXPORT_END = {"export": "end"}
DECIMAL_FORMS = ("text", "bytes")
TIMESTAMP_TYPES = {
    TimestampType.NO_TIMESTAMP_TYPE: "NoTimestampType",
    TimestampType.CREATE_TIME: "CreateTime",
    TimestampType.LOG_APPEND_TIME: "LogAppendTime",
}


class SchemaName(NamedTuple):
    """A version of a subject, by default the latest, or else an id or a GUID.

    Exported bytes that name a subject also have the id that they came with.
    """

    subject: str | None
    version: int | None = None
    id: int | str | None = None

    def __str__(self) -> str:
        if self.subject is None:
            return f"schema {self.id}"
        version = "" if self.version is None else f"version {self.version} of "
        return f"{version}subject {self.subject[:200]!r}"


class Form(Enum):
    """What is known of a part's schema. The registry's `Chooser` settles all but NAMED."""

    NAMED = auto()
    JSON = auto()  # an object or array, for its topic's subject if there is one
    SHOWN = auto()  # text that is JSON if its topic has a subject: the user's, or a tool's
    TEXT = auto()  # exported text, which a tool has decoded only if it was told to
    DECODED = auto()  # JSON with the id that it had in another registry
    FRAMED = auto()  # bytes with such an id

    @property
    def is_implied(self) -> bool:
        return self in (Form.JSON, Form.SHOWN, Form.TEXT)

    @property
    def is_bytes(self) -> bool:
        """Whether the content is never encoded."""
        return self in (Form.TEXT, Form.FRAMED)


class JsonPart(NamedTuple):
    """A key or value that has a schema, or may have one."""

    name: str  # "key" or "value"
    content: object  # bytes hold JSON text
    schema: SchemaName
    message: str | None  # of Protobuf
    branches: dict[str, str]  # of Avro unions, by JSON Pointer
    where: str
    position: int  # among the objects of a seed
    decimals: str | None = None  # one of DECIMAL_FORMS, for the strings of Avro decimals
    form: Form = Form.NAMED
    topic: str = ""
    subjects: tuple[str, ...] = ()  # of that topic, and of the one that it was exported from
    schema_hash: str | None = None
    original: bytes | None = None  # the payload, if decoding has left out some of it
    skips_rules: bool = False  # of the schema's data contract
    advice: str = ""  # the last sentence of a refusal


class SchemaContext(NamedTuple):
    """How the keys and values of a topic get their schemas."""

    topic: str
    has_registry: bool  # so that JSON without a subject is for TOPIC-key or TOPIC-value
    defaults: Mapping[str, object] = {}  # for SCHEMA_FIELDS that a record lacks
    encodes_values: bool = False  # even text is for TOPIC-value
    position: int = 0
    keeps_ids: bool = False  # those of exported records are this registry's
    stores_json: bool = True  # an object or array needs no schema
    is_file: bool = False  # its records may have unknown fields
    is_raw: bool = False  # the topic's subjects do not apply, unless a record says otherwise
    # The parts for which the topic has a subject, or may have one. Their text is not just stored.
    subject_parts: Collection[str] = ()


class GivenRecord(NamedTuple):
    """A record to produce. The timestamp and partition are None if the line omits them."""

    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]
    timestamp_ms: int | None
    partition: int | None
    unencoded: tuple[JsonPart, ...] = ()  # these parts are None until they are encoded


# Makes a GivenRecord of a tuple of all its fields, three times as fast as the constructor.
given_record: Callable[[New], GivenRecord] = partial(tuple.__new__, GivenRecord)


def record_fields(record: ConsumedRecord) -> dict[str, Any]:
    """Return the fields of a record, with bytes as they are."""
    return {
        "topic": record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": record.timestamp_ms,
        "timestamp_type": TIMESTAMP_TYPES[record.timestamp_type],
        "key": record.key,
        "value": record.value,
        "headers": [[name, value] for name, value in record.headers] if record.headers else [],
    }


class LineFormat:
    """Prints `record_fields` as a line, in a third of the time that a JSONEncoder takes."""

    def __init__(self, comma: str, colon: str) -> None:
        self._comma = comma
        self._template = "{" + comma.join(f'"{name}"{colon}%s' for name in _PRINTED_FIELDS) + "%s}"
        separators = (comma, colon)
        encoder = json.JSONEncoder(ensure_ascii=False, separators=separators, default=bytes_json)
        self._encode = encoder.encode

    def line(self, record: ConsumedRecord, schema_fields: Mapping[str, object] | None) -> str:
        return self._template % (
            encode_basestring(record.topic),
            record.partition,
            record.offset,
            record.timestamp_ms,
            encode_basestring(TIMESTAMP_TYPES[record.timestamp_type]),
            "null" if record.key is None else self._encode(bytes_json(record.key)),
            self._encode(bytes_json(record.value)),
            self._encode(record.headers) if record.headers else "[]",
            self._comma + self._encode(schema_fields)[1:-1] if schema_fields else "",
        )


def parse_json(text: str | bytes, where: str) -> Any:
    """Parse JSON. Raises UserError, whose message begins with `where`."""
    try:
        return json.loads(text)
    except (ValueError, RecursionError) as error:
        raise UserError(f"{where} is not JSON: {error}.") from error


def plain_runs(
    objects: list[object], context: SchemaContext, partition_max: int = PARTITION_COUNT_MAX
) -> Iterator[list[GivenRecord] | int]:
    """Convert a chunk's plain records, which need no other form, schema, warning or refusal.

    Yields each run of them as a list, and the index of each other object, for `own_fields`.
    """
    for run in plain_tuples(objects, context, partition_max):
        yield run if isinstance(run, int) else list(map(given_record, run))


def plain_tuples(
    objects: list[object], context: SchemaContext, partition_max: int = PARTITION_COUNT_MAX
) -> Iterator[list[New] | int]:
    """Do as `plain_runs`, but yield tuples, which cost less and are all that a producer needs."""

    def read_part(content: object) -> bytes | None:
        may_have_schema = context.has_registry or not context.stores_json
        if is_json(content) and (may_have_schema or is_wrapper(content)):
            raise _NotPlain
        part = _content(content, "")
        if not context.keeps_ids and part and part[0] == 0 and _framed_id(part, [], ""):
            raise _NotPlain
        return part

    def read_headers(given: object) -> Headers:
        headers = _headers(given, "")
        if not context.keeps_ids and any(name.endswith(HEADER_SUFFIX) for name, _ in headers):
            raise _NotPlain
        return headers

    index = 0
    while index < len(objects):
        found: list[New] = []
        if not (context.defaults or context.encodes_values or context.subject_parts):
            with suppress(_NotPlain, UserError, UnicodeError):  # `parse_record` words the refusal
                scanner.take_plain(objects, index, partition_max, read_part, read_headers, found)
        if found:
            yield found
        if (index := index + len(found)) < len(objects):
            yield index
        index += 1


class _NotPlain(Exception):
    """Ends a run of plain records."""


def own_fields(
    record: object,
    where: str,
    context: SchemaContext,
    defaults: Mapping[str, object],
    notes: Notes,
    replaced: Mapping[str, object] | None = None,
) -> dict[str, Any]:
    """Return a record that a user gives, in any tool's form, as `parse_record` takes it.

    `defaults` may name the form, and `replaced` has fields that take the place of the record's.
    Raises UserError for a field that may be needed, but is unknown.
    """
    if not isinstance(record, dict):
        raise _not_a_record(where)
    if replaced and "key" in replaced:
        record = without_key(record)
    fields = convert(record, where, context.topic, defaults, notes)
    if replaced:
        fields = {**fields, **replaced}
    if not fields.keys() <= RECORD_FIELDS:
        _check_unknown(fields, where, context, notes)
    return fields


def _check_unknown(
    fields: dict[str, Any], where: str, context: SchemaContext, notes: Notes
) -> None:
    """Raise UserError for unknown fields, or warn of those that the record seems not to need."""
    unknown = {str(name)[:200]: each for name, each in fields.items() if name not in RECORD_FIELDS}
    if is_exported(fields):
        unknown = {
            name: each
            for name, each in unknown.items()
            if not (each is False or each in (None, []) or name in _UNUSED_FIELDS)
        }
    if fields == EXPORT_BEGIN:
        raise UserError(f"{where} begins a seed. Load it with `kbroker topics load`.")
    for name, content in unknown.items():
        if "value" not in fields or not (context.is_file or is_exported(fields)):
            hint = suggestion(name, sorted(RECORD_FIELDS))
            hint += "" if "value" in fields else ' A value goes into {"value": ...}.'
            hint = hint or " Remove it if the record does not need it."
            raise UserError(f"{where}: Unknown field {name!r}.{hint}")
        # A null may have been filled in, because the export has the value under another name.
        meant = _misspelled_field(name)
        if meant and content is not None and fields.get(meant) is None:
            raise UserError(f"{where}: Unknown field {name!r}. Did you mean {meant}?")
        if (part := part_held_by(name, content)) and fields.get(part) is None:
            raise UserError(
                f"{where}: the unknown field {name!r} may hold the {part}, which the record lacks. "
                f'Rename it to "{part}" if it is text, or to "{part}_base64", or remove it.'
            )
    if unknown:
        names = cut(", ".join(unknown), 1000)
        notes.add(("fields", *unknown), f"{where}: unknown fields are ignored: {names}.")


@lru_cache(maxsize=1024)  # the records of a file have the same fields
def _misspelled_field(name: str) -> str | None:
    """Return the field that differs from `name` only in case, underscores and one typing error.

    `suggestion` is too generous for a refusal: it takes "message_id" for "key_message".
    """
    letters = name.lower().replace("_", "")
    for field in sorted(_STORED_FIELDS):
        given, meant = letters, field.replace("_", "")
        while given and given[0] == meant[:1]:
            given, meant = given[1:], meant[1:]
        while given and given[-1] == meant[-1:]:
            given, meant = given[:-1], meant[:-1]
        if max(len(given), len(meant)) <= 1 or (len(given) == 2 and given == meant[::-1]):
            return field
    return None


def parse_record(
    record: dict[str, Any], where: str, context: SchemaContext | None = None
) -> GivenRecord:
    """Check the fields of a record. Raises UserError, whose message begins with `where`."""
    if "value" not in record:
        raise _not_a_record(where)
    headers = _headers(record.get("headers") or [], where)
    unencoded = () if context is None else json_parts(record, headers, where, context)
    if unencoded:
        record = record | {each.name: None for each in unencoded}
    read = _content if context is None or context.stores_json else _bytes
    if (timestamp := record.get("timestamp")) == -1 and is_exported(record):
        timestamp = None  # Kafka's value for a record that has none
    return GivenRecord(
        read(record.get("key"), f"{where}: key"),
        read(record["value"], f"{where}: value"),
        headers,
        parse_timestamp(timestamp, f"{where}: timestamp"),
        _number(record.get("partition"), f"{where}: partition", PARTITION_COUNT_MAX),
        unencoded,
    )


def parse_timestamp(value: object, where: str) -> int | None:
    """Return milliseconds since 1970, given as a number or as ISO 8601. Raises UserError.

    A number with a decimal point is seconds, if that makes it a time from 1973 to 5138.
    """
    if value is None or (type(value) is int and 0 <= value <= TIMESTAMP_MAX):
        return value
    if isinstance(value, float | Decimal) and Decimal(value).is_finite():
        number = Decimal(str(value))
        if _SECONDS.start <= number <= TIMESTAMP_MAX:
            return int(number * 1000 if number < _SECONDS.stop else number)
    from datetime import UTC, datetime, timedelta

    # Python would read some milliseconds in quotes as a date in the 18th century.
    text = value.upper() if isinstance(value, str) and not value.isdigit() else ""
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        raise UserError(
            f"{where} must be a whole number from 0 to {TIMESTAMP_MAX}, in milliseconds since "
            '1970, or a time such as "2026-01-31T12:00:00Z".'
        ) from None
    if moment.tzinfo is None:  # a local time would differ between machines
        raise UserError(f'{where} needs a time zone. For UTC, write "{moment.isoformat()}Z".')
    if (time_ms := (moment - datetime(1970, 1, 1, tzinfo=UTC)) // timedelta(milliseconds=1)) < 0:
        raise UserError(f"{where} must not be before 1970.")
    return time_ms


def is_exported(record: Mapping[str, object]) -> bool:
    return not record.keys().isdisjoint(EXPORT_FIELDS)


def likely_schema_id(record: GivenRecord) -> int | None:
    """Return the numeric schema id that a record's key or value probably has."""
    for name, content in zip(PARTS, (record.key, record.value), strict=True):
        is_framed = content is not None and not may_be_number(content)
        if is_framed and (found := _framed_id(content, record.headers, name)):
            return found
    return None


def without_schema(record: GivenRecord, part: JsonPart) -> GivenRecord:
    """Put a part into its record as it was given. Raises UserError."""
    content = _content(part.content, f"{part.where}: {part.name}")
    rest = tuple(each for each in record.unencoded if each.name != part.name)
    if part.name == "key":
        return record._replace(key=content, unencoded=rest)
    return record._replace(value=content, unencoded=rest)


def _not_a_record(where: str) -> UserError:
    return UserError(f'{where} is not a record: it must be an object with a "value".')


def json_parts(
    record: dict[str, Any], headers: Headers, where: str, context: SchemaContext
) -> tuple[JsonPart, ...]:
    """Return the parts of a record that have a schema. Raises UserError."""
    is_named = context.defaults or context.encodes_values or not SCHEMA_FIELDS.isdisjoint(record)
    if not is_named and not context.has_registry:
        return ()
    parts = (_json_part(record, headers, name, where, context) for name in PARTS)
    return tuple(each for each in parts if each is not None)


def _json_part(
    record: dict[str, Any], headers: Headers, name: str, where: str, context: SchemaContext
) -> JsonPart | None:
    if (content := record.get(name)) is None:
        return None
    fields = _FIELDS_OF[name]
    # A record that names another subject needs neither the default version nor the message.
    is_other = record.get(fields[0]) not in (None, context.defaults.get(fields[0]))
    defaults = {} if is_other else context.defaults
    given = [defaults.get(f) if record.get(f) is None else record[f] for f in fields]
    subject, version, schema_id, message, branches = given
    is_named = given.count(None) < len(given) or (context.encodes_values and name == "value")
    if not is_named and not context.has_registry:
        return None
    if not is_json(content):
        content = _bytes(content, f"{where}: {name}")
    if not isinstance(keeps_ids := record.get("keep_schema_ids", context.keeps_ids), bool):
        raise UserError(f"{where}: keep_schema_ids must be true or false.")
    if (is_raw := record.get("raw")) is None:
        is_raw = context.is_raw
    if not isinstance(is_raw, bool):
        raise UserError(f"{where}: raw must be true or false.")
    old_id = _framed_id(content, headers, name) if is_exported(record) else None
    if old_id and schema_id is None:
        form = None if keeps_ids else Form.FRAMED
    elif not is_named:
        form = None if is_raw else _implied_form(record, headers, name, content, context)
    elif subject is None and version is None and schema_id is not None:
        form = Form.DECODED if is_exported(record) and not keeps_ids else Form.NAMED
    else:
        form = Form.NAMED
    if form is None:
        return None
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
    if (skips_rules := record.get("skip_rules")) is None:
        skips_rules = context.defaults.get("skip_rules", False)
    if not isinstance(skips_rules, bool):
        raise UserError(f"{where}: skip_rules must be true or false.")
    if not isinstance(schema_hash := record.get(f"{name}_schema_hash"), str | None):
        raise UserError(f"{where}: {name}_schema_hash must be a string.")
    original = None
    if schema_hash is not None and (in_base64 := record.get(f"{name}_bytes")) is not None:
        original = _bytes({"base64": in_base64}, f"{where}: {name}_bytes")
    topics = [each for each in (context.topic, record.get("topic")) if isinstance(each, str)]
    subjects = tuple(dict.fromkeys(f"{each}-{name}" for each in topics))
    if form is Form.FRAMED:
        schema = SchemaName(str(subject or subjects[0]) if is_named else None, version, old_id)
    elif subject is None and version is None and schema_id is not None:
        schema = SchemaName(None, None, schema_id)
    else:
        schema = SchemaName(str(subject or subjects[0]), version)
    message = None if message is None else str(message)
    return JsonPart(
        *(name, content, schema, message, branches, where, context.position, decimals),
        *(form, context.topic, subjects, schema_hash if form is Form.DECODED else None, original),
        skips_rules,
    )


def _implied_form(
    record: dict[str, Any], headers: Headers, name: str, content: object, context: SchemaContext
) -> Form | None:
    """Return the form of a part that names no schema, or None if it has none."""
    if not isinstance(content, bytes):
        is_storable = context.stores_json and isinstance(content, dict | list | tuple)
        return Form.JSON if is_storable else Form.NAMED
    if (tool := record.get(TOOL_FIELD)) in (Tool.KAFKA_UI_FILE, Tool.KAFKACTL):
        return Form.SHOWN
    if name in context.subject_parts or context.is_raw:  # a raw input looks up no subjects
        if has_schema_id(content, dict(headers).get(schema_header_name(name))):
            return None
        # An export may have the bytes that were stored, and a copy must not change those unasked.
        return Form.TEXT if is_exported(record) else Form.SHOWN
    return (
        Form.TEXT
        if tool in (Tool.RPK, Tool.KAF, Tool.UNKNOWN) and content.startswith(b"{")
        else None
    )


def _framed_id(content: object, headers: Headers, name: str) -> int | None:
    """Return the numeric schema id of bytes. A GUID means the same schema in every registry."""
    if not isinstance(content, bytes):
        return None
    header = dict(headers).get(schema_header_name(name))
    found = schema_id_in(content if header is None else header)
    return found if isinstance(found, int) and 0 < found <= _LIKELY_ID_MAX else None


def is_json(content: object) -> bool:
    """Return True unless a key or value has one of the forms of bytes."""
    if isinstance(content, dict):
        return len(content) != 1 or "base64" not in content
    return content is not None and not isinstance(content, (str, bytes))


def bytes_json(data: bytes | None) -> Any:
    if data is None:
        return None
    try:
        return data.decode()
    except UnicodeDecodeError:
        return {"base64": b64encode(data).decode()}


def _content(value: object, where: str) -> bytes | None:
    if not is_json(value):
        return _bytes(value, where)
    if isinstance(value, dict | list | tuple):
        return json_bytes(value, where)
    raise UserError(
        f'{where} must be a string, an object, an array, null or {{"base64": "..."}}. To store a '
        "number or a boolean as text, put it in quotes."
    )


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
    is_bare = isinstance(value, dict | list | tuple) and is_json(value) and where.endswith(PARTS)
    hint = ' Other JSON goes into {"value": ...}.' if is_bare else ""
    raise UserError(f'{where} must be a string, null or {{"base64": "..."}}.{hint}')


def _headers(headers: object, where: str) -> Headers:
    if not isinstance(headers, dict | list):
        raise UserError(f"{where}: headers must be [[name, value], ...] or an object.")
    listed = headers.items() if isinstance(headers, dict) else headers
    return [_header(header, where) for header in listed]


def _header(header: object, where: str) -> tuple[str, bytes | None]:
    if isinstance(header, dict) and header.keys() == {"key", "value"}:
        header = header["key"], header["value"]
    if isinstance(header, (list, tuple)) and len(header) == 2 and isinstance(header[0], str):
        _bytes(header[0], f"{where}: the name of a header")
        return header[0], _bytes(header[1], f"{where}: header {header[0]!r}")
    raise UserError(f"{where}: each header must be [name, value].")


def _number(value: object, where: str, maximum: int) -> int | None:
    if value is None:
        return None
    if type(value) is int and 0 <= value <= maximum:
        return value
    raise UserError(f"{where} must be a whole number from 0 to {maximum}.")
