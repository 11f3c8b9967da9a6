"""Converts the JSON of web consoles.

The forms are those of kafka-ui's Message.tsx and TopicMessage, and of Redpanda Console's
save-messages-dialog.tsx.

Their limits:

- Redpanda Console: without "Include raw data", binary data is refused, and JSON loses its spaces
  and has its long numbers in quotes, with a warning.
- kafka-ui's file has only the text that was shown, so it causes a warning. Text in which bytes were
  replaced is refused.
- kafka-ui's API: the serdes String, Base64, Hex, UUIDBinary, SchemaRegistry and those for integers
  are undone. Others are refused, as is a record whose sizes show that bytes or headers were lost.
"""

from __future__ import annotations

import json
import re
from base64 import b64decode
from contextlib import suppress
from typing import TYPE_CHECKING, Final, TypeGuard

from kbroker.client.json_text import json_bytes

from .commands import CAPITALIZED, renamed, with_schema_ids
from .source import EXACT_TOOLS, PARTS, TOOL_FIELD, Tool, is_base64, is_in_order, texts_in

if TYPE_CHECKING:
    from collections.abc import Callable

    from .source import Fields, Source

NO_SCHEMA_ID: Final = 0  # for decoded JSON whose id is unknown. Registries begin at 1.
_API_FIELDS: Final = frozenset(
    (
        *("content", "headersSize"),
        *(p + each for p in PARTS for each in ("Format", "Size", "Serde", "DeserializeProperties")),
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
_WRAPPER_FIELDS: Final = frozenset(
    (
        *("payload", "rawPayload", "encoding", "isPayloadNull", "schemaId", "size"),
        *("normalizedPayload", "troubleshootReport"),
    )
)
_RAW_DATA: Final = 'Save it with "Include raw data".'


def is_progress(fields: object) -> bool:
    """Return True for the events between the records of kafka-ui's stream."""
    return isinstance(fields, dict) and _event_type(fields) in _OTHER_EVENTS


def is_from_kafka_ui(fields: Fields) -> bool:
    if _event_type(fields) == "MESSAGE":
        return isinstance(fields.get("message"), dict)
    if "offset" in fields:
        return not _API_FIELDS.isdisjoint(fields)
    if "Offset" not in fields or len(fields) < 2 or not fields.keys() <= {*CAPITALIZED, "topic"}:
        return False
    # kafkactl has the same names. But it always prints a value, never prints a null key or empty
    # headers, and begins with the partition.
    is_unlike = (
        "Value" not in fields or fields.get("Key", "") is None or fields.get("Headers") == {}
    )
    return is_unlike or is_in_order(fields, CAPITALIZED)


def is_from_redpanda_console(fields: Fields) -> bool:
    value = fields.get("value")
    return _is_wrapper(value) and ("partitionID" in fields or "isPayloadNull" in value)


def note_wrapper(fields: Fields, source: Source) -> None:
    """Warn of a value that has only fields which both Redpanda Console and other JSON have."""
    if _is_wrapper(value := fields.get("value")) and {"payload"} < value.keys() <= _WRAPPER_FIELDS:
        source.note(
            "wrapper",
            'the value is stored with its fields "payload" and "encoding". If Redpanda Console '
            f"has added them, {source.advise(TOOL_FIELD, Tool.REDPANDA_CONSOLE.value)}. The form "
            "kbroker omits this warning.",
        )


def from_kafka_ui(fields: Fields, source: Source) -> Fields:
    if _event_type(fields) == "MESSAGE" and isinstance(fields.get("message"), dict):
        return _from_api(fields["message"], source)
    if fields.keys().isdisjoint(CAPITALIZED):
        return _from_api(fields, source)
    record = renamed(fields, {each: each.lower() for each in CAPITALIZED}, (), source)
    record = source.with_intact_bytes({"value": None, **record}, "kafka-ui")
    source.note(
        "kafka-ui",
        "kafka-ui saves the text that it shows, which differs from the record's bytes with a serde "
        "such as Int64 or Hex, and with binary or repeated headers. For such records, use kcat -J.",
    )
    return record | {TOOL_FIELD: Tool.KAFKA_UI_FILE}


def from_redpanda_console(fields: Fields, source: Source) -> Fields:
    unused = ("compression", "isTransactional", "keyJson", "valueJson")
    record = renamed(fields, {"partitionID": "partition"}, unused, source)
    for part in PARTS:
        if not _is_wrapper(wrapper := record.get(part)):
            continue
        is_decoded = wrapper.get("schemaId") and wrapper.get("payload") not in (None, "")
        if is_decoded and not wrapper.get("rawPayload"):
            record[part] = json_bytes(wrapper["payload"], f"{source.where}: the {part}")
            record[f"{part}_schema_id"] = wrapper["schemaId"]
        else:
            record[part] = _unwrapped(wrapper, part, source)
    if isinstance(headers := record.get("headers"), list):
        record["headers"] = [
            each | {"value": _unwrapped(each["value"], "header", source)}
            if isinstance(each, dict) and _is_wrapper(each.get("value"))
            else each
            for each in headers
        ]
    return source.with_intact_bytes(record, "Redpanda Console")


def _event_type(fields: Fields) -> object:
    return fields["type"] if "type" in fields and fields.keys() <= _EVENT_FIELDS else None


def _from_api(fields: Fields, source: Source) -> Fields:
    record = {name: value for name, value in fields.items() if name not in _API_FIELDS}
    record.setdefault("value", fields.get("content"))
    for part in PARTS:
        if (serde := fields.get(f"{part}Serde")) is not None:
            record.pop(f"{part}SchemaId", None)  # older releases have it in place of a serde
        if serde == "SchemaRegistry":
            found = fields.get(f"{part}DeserializeProperties")
            schema_id = found.get("id", found.get("schemaId")) if isinstance(found, dict) else None
            record[f"{part}_schema_id"] = schema_id or NO_SCHEMA_ID
        elif not record.get(f"{part}SchemaId"):
            record[part] = _api_bytes(fields, record.get(part), part, source)
    record, size = with_schema_ids(record), fields.get("headersSize")
    if size is None:
        return source.with_intact_bytes(record, "kafka-ui")
    headers = record.pop("headers", None) or {}
    if size != sum(len(each.encode(errors="replace")) for each in texts_in(headers)):
        raise source.refusal(
            f"kafka-ui has dropped a repeated header, or changed a binary one. {EXACT_TOOLS} To "
            'take the headers as shown, remove "headersSize".'
        )
    return source.with_intact_bytes(record, "kafka-ui") | {"headers": headers}


def _api_bytes(fields: Fields, text: object, part: str, source: Source) -> object:
    """Undo a serde of kafka-ui, and check the result against the size that the record had."""
    serde, size = str(fields.get(f"{part}Serde") or "String"), fields.get(f"{part}Size")
    fix = f"Export it with {part}Serde=Base64."
    if text is None and type(size) is int and size > 0:
        raise source.refusal(f"the {part} had {size} bytes, but is missing. {fix}")
    if not isinstance(text, str) or (size is None and _SERDES.get(serde) is str.encode):
        return text
    try:
        content = _SERDES[serde](text)
    except (KeyError, ValueError, OverflowError):
        raise source.refusal(
            f"the {part} cannot be restored from the text of kafka-ui's serde {serde[:200]}. {fix}"
        ) from None
    if size not in (None, len(content)):
        raise source.refusal(
            f"the {part} has {len(content)} bytes, but {part}Size is {size!r:.60}, so it is "
            f'binary or masked. {fix} If you have edited it, remove "{part}Size".'
        )
    return content


def _is_wrapper(content: object) -> TypeGuard[Fields]:
    return isinstance(content, dict) and isinstance(content.get("encoding"), str)


def _unwrapped(wrapper: Fields, part: str, source: Source) -> object:
    """Return the content of a key, value or header of Redpanda Console. Raises UserError."""
    encoding, payload, size = wrapper["encoding"], wrapper.get("payload"), wrapper.get("size")
    if wrapper.get("rawPayload"):
        return {"base64": wrapper["rawPayload"]}
    for name in wrapper:
        if wrapper[name] and name not in _WRAPPER_FIELDS:
            raise source.refusal(f"the {part} has the unknown field {name[:200]!r}. {_RAW_DATA}")
    if wrapper.get("isPayloadNull") or encoding == "null":
        return None
    if size == 0:
        return b""
    if encoding not in ("json", "text", "utf8WithControlChars"):
        raise source.refusal(
            f"Redpanda Console has not kept the bytes of this {encoding[:200]} {part}. {_RAW_DATA}"
        )
    if encoding == "utf8WithControlChars" and is_base64(payload):  # which has no such characters
        return {"base64": payload}
    as_json = json_bytes(payload, f"{source.where}: the {part}")
    if encoding == "json":
        if size != len(as_json):  # most saved files have no sizes
            source.note(
                "console json",
                f"the {part} may differ from the record's. Redpanda Console drops the spaces of "
                f"JSON, and puts long numbers in quotes. {_RAW_DATA}",
            )
        return payload if isinstance(payload, dict | list) and "base64" not in payload else as_json
    # It parses text that is JSON, and puts headers in quotes. The size tells which has happened.
    readings = [payload] if isinstance(payload, str) else []
    with suppress(ValueError):
        if readings and readings[0].startswith('"'):
            readings.append(json.loads(readings[0]))
    for each in (*readings, as_json.decode()):
        if size in (None, len(each.encode(errors="replace"))):
            return each
    fix = EXACT_TOOLS if part == "header" else _RAW_DATA
    raise source.refusal(
        f"the {part} had {size!r:.60} bytes, which its text does not have. {fix} If you have "
        'edited it, remove "size".'
    )
