"""Converts the records that other tools export to the form that `json_records.py` describes.

The forms are those of kcat's json.c, of rpk's topic/consume.go, and of kafka-ui's Message.tsx and
TopicMessage. A record whose bytes an export has lost is refused. If an export does not tell whether
it has lost any, a note says so.
"""

from __future__ import annotations

import re
from base64 import b64decode
from typing import TYPE_CHECKING, Any, Final, TypeAlias

from kbroker.common.inputs import UserError

from .json_text import json_bytes

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from .notes import Notes

Fields: TypeAlias = dict[str, Any]

TOOL_FIELD: Final = "exported_by"  # marks a record that is converted
KCAT, RPK, KAFKA_UI, KAFKA_UI_FILE = "kcat", "rpk", "kafka-ui", "kafka-ui file"
NO_SCHEMA_ID: Final = 0  # for decoded JSON whose id is unknown. Registries begin at 1.
_PARTS: Final = ("key", "value")
_REPLACEMENT: Final = "\ufffd"
_EXACT_TOOLS: Final = "Export it with kcat -J or kbroker consume --json."
_KCAT_FIELDS: Final = frozenset(
    ("topic", "partition", "offset", "tstype", "ts", "broker", "headers", "key", "payload")
)
_RPK_ALWAYS: Final = frozenset(("topic", "timestamp", "partition", "offset"))
_RPK_FIELDS: Final = _RPK_ALWAYS | {"key", "value", "value_size", "headers"}
_FILE_FIELDS: Final = frozenset(("Value", "Offset", "Key", "Partition", "Headers", "Timestamp"))
_API_FIELDS: Final = frozenset(
    (
        *("content", "timestampType", "headersSize"),
        *(
            part + each
            for part in _PARTS
            for each in ("Format", "Size", "SchemaId", "Serde", "DeserializeProperties")
        ),
    )
)
_EVENT_FIELDS: Final = frozenset(("type", "message", "phase", "consuming", "cursor"))
_OTHER_EVENTS: Final = ("PHASE", "CONSUMING", "DONE", "EMIT_THROTTLING")
_SERDES: Final[dict[str, Callable[[str], bytes]]] = {
    "String": str.encode,
    "Fallback": str.encode,
    "Base64": lambda text: b64decode(text, validate=True),
    "Hex": lambda text: bytes.fromhex(re.sub(r"[-:,]", "", text)),
    "UUIDBinary": lambda text: bytes.fromhex(text.replace("-", "")),
    "Int32": lambda text: int(text).to_bytes(4, signed=True),
    "Int64": lambda text: int(text).to_bytes(8, signed=True),
    "UInt32": lambda text: int(text).to_bytes(4),
    "UInt64": lambda text: int(text).to_bytes(8),
}


def convert_all(
    objects: Iterable[tuple[str, object]], notes: Notes
) -> Iterator[tuple[str, object]]:
    """Convert objects, each given with its place. Skips kafka-ui's reports of its progress."""
    for where, fields in objects:
        if not (isinstance(fields, dict) and _event_type(fields) in _OTHER_EVENTS):
            yield where, convert(fields, where, notes)


def convert(fields: object, where: str, notes: Notes) -> object:
    """Return an exported record in our form, and anything else unchanged. Raises UserError."""
    if not isinstance(fields, dict) or TOOL_FIELD in fields or "timestamp_type" in fields:
        return fields
    if _event_type(fields) == "MESSAGE" and isinstance(fields.get("message"), dict):
        return _from_api(fields["message"], where)
    if is_from_kcat(fields):
        return _from_kcat(fields, where)
    if "offset" in fields and not _API_FIELDS.isdisjoint(fields):
        return _from_api(fields, where)
    if len(fields) > 1 and fields.keys() - {"topic"} <= _FILE_FIELDS:
        return _from_file(fields, where, notes) if fields.keys() & {"Value", "Offset"} else fields
    if fields.keys() >= _RPK_ALWAYS and ("value" in fields or fields.keys() <= _RPK_FIELDS):
        return _from_rpk(fields, where, notes)
    return fields


def is_from_kcat(fields: object) -> bool:
    if not isinstance(fields, dict) or "payload" not in fields or "value" in fields:
        return False
    return "offset" in fields or (len(fields) > 1 and fields.keys() <= _KCAT_FIELDS)


def _event_type(fields: Fields) -> object:
    return fields["type"] if "type" in fields and fields.keys() <= _EVENT_FIELDS else None


def _from_kcat(fields: Fields, where: str) -> Fields:
    if "key_error" in fields or "payload_error" in fields:
        raise UserError(
            f"{where}: kcat could not decode this record, and left out its bytes. Export it "
            "without -s."
        )
    names = {"payload": "value", "ts": "timestamp"}
    record = {names.get(n, n): v for n, v in fields.items() if n not in ("tstype", "broker")}
    for part in _PARTS:
        if f"{part}_schema_id" not in record:
            record[part] = _kcat_bytes(record.get(part), f"{where}: the {part}")
        elif record.get(part) is not None:  # decoded by -s avro, in Avro's own JSON
            record |= {part: json_bytes(record[part], f"{where}: the {part}"), "decimals": "bytes"}
    record["headers"] = [
        (name, _kcat_bytes(value, f"{where}: the header {name!r}"))
        for name, value in _kcat_headers(record.get("headers") or [], where)
    ]
    return record | {TOOL_FIELD: KCAT}


def _kcat_headers(headers: object, where: str) -> Iterable[tuple[object, object]]:
    if isinstance(headers, dict):
        listed = {name: v if isinstance(v, list) else [v] for name, v in headers.items()}
        return [(name, value) for name, values in listed.items() for value in values]
    if not isinstance(headers, list) or len(headers) % 2:
        raise UserError(f"{where}: kcat's headers must be [name, value, name, value, ...].")
    return zip(headers[::2], headers[1::2], strict=True)


def _kcat_bytes(text: object, subject: str) -> object:
    """Return the bytes of a string. kcat writes them unchanged, even if they are not UTF-8."""
    if not isinstance(text, str):
        return text
    try:
        content = text.encode(errors="surrogateescape")
    except UnicodeEncodeError:
        raise UserError(f"{subject} contains half of a surrogate pair.") from None
    is_binary = _REPLACEMENT in text and re.search("[\0-\x08\x0e-\x1a]", text)
    if is_binary and not re.search("[\udc80-\udcff]", text):
        raise UserError(
            f"{subject} is binary, and a program such as jq has replaced some of its bytes with "
            "U+FFFD. Use kcat's output unchanged."
        )
    return content


def _from_rpk(fields: Fields, where: str, notes: Notes) -> Fields:
    if "value_size" in fields:
        raise UserError(f"{where}: rpk has left out the value. Export it without --meta-only.")
    _check_nothing_replaced(fields, where, "rpk")
    if "value" not in fields:
        notes.add(
            "rpk value",
            f"{where} has no value, so it becomes a tombstone. Older releases of rpk also leave "
            'out an empty value: for that, add "value": "".',
        )
    headers = fields.get("headers")
    if isinstance(headers, list) and any(type(h) is dict and h.get("value") == "" for h in headers):
        notes.add(
            "rpk header",
            f"{where} has an empty header. rpk prints a null one in the same way: for that, "
            'replace "" with null.',
        )
    return {"value": None, **fields, TOOL_FIELD: RPK}


def _from_file(fields: Fields, where: str, notes: Notes) -> Fields:
    record = {name.lower(): value for name, value in fields.items()}
    _check_nothing_replaced(record, where, "kafka-ui")
    notes.add(
        "kafka-ui",
        f"{where}: kafka-ui saves the text that it shows, which differs from the record's bytes "
        "with a serde such as Int64 or Hex, and with binary or repeated headers. For such "
        "records, use kcat -J.",
    )
    return {"value": None, **record, TOOL_FIELD: KAFKA_UI_FILE}


def _from_api(fields: Fields, where: str) -> Fields:
    record = {name: value for name, value in fields.items() if name not in _API_FIELDS}
    record.setdefault("value", fields.get("content"))
    for part in _PARTS:
        if fields.get(f"{part}Serde") != "SchemaRegistry":
            record[part] = _api_bytes(fields, record.get(part), part, where)
            continue
        found = fields.get(f"{part}DeserializeProperties")
        schema_id = found.get("id", found.get("schemaId")) if isinstance(found, dict) else None
        record[f"{part}_schema_id"] = schema_id or NO_SCHEMA_ID
    headers, size = record.get("headers") or {}, fields.get("headersSize")
    if size is None:
        _check_nothing_replaced({"headers": headers}, where, "kafka-ui")
    elif size != sum(len(each.encode(errors="replace")) for each in _texts(headers)):
        raise UserError(
            f"{where}: kafka-ui has dropped a repeated header, or changed a binary one. "
            f'{_EXACT_TOOLS} To take the headers as shown, remove "headersSize".'
        )
    return record | {TOOL_FIELD: KAFKA_UI}


def _api_bytes(fields: Fields, text: object, part: str, where: str) -> object:
    """Undo a serde of kafka-ui, and check the result against the size that the record had."""
    serde, size = str(fields.get(f"{part}Serde") or "String"), fields.get(f"{part}Size")
    fix = f"Export it with {part}Serde=Base64."
    if text is None and type(size) is int and size > 0:
        raise UserError(f"{where}: the {part} had {size} bytes, but is missing. {fix}")
    if not isinstance(text, str):
        return text
    try:
        content = _SERDES[serde](text)
    except (KeyError, ValueError, OverflowError):
        raise UserError(
            f"{where}: the {part} cannot be restored from the text of kafka-ui's serde "
            f"{serde[:200]}. {fix}"
        ) from None
    if size is None:
        _check_nothing_replaced({part: text}, where, "kafka-ui")
    elif size != len(content):
        raise UserError(
            f"{where}: the {part} has {len(content)} bytes, but {part}Size is {size!r:.60}, so it "
            f'is binary or masked. {fix} If you have edited it, remove "{part}Size".'
        )
    return content


def _check_nothing_replaced(record: Fields, where: str, tool: str) -> None:
    for name in (*_PARTS, "headers"):
        content = record.get(name)
        texts = _texts(content) if name == "headers" or isinstance(content, str) else ()
        if any(_REPLACEMENT in each for each in texts):
            raise UserError(
                f"{where}: {tool} has replaced bytes of the {name} that are not UTF-8 with "
                f"U+FFFD. {_EXACT_TOOLS} If the record has this character, write its bytes as "
                '{"base64": "..."}.'
            )


def _texts(content: object, depth: int = 2) -> Iterator[str]:
    """Yield the strings in a value, or in any form of headers."""
    if isinstance(content, str):
        yield content
    elif depth and isinstance(content, dict | list):
        for each in [*content, *content.values()] if isinstance(content, dict) else content:
            yield from _texts(each, depth - 1)
