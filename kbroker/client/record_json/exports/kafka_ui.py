"""Converts the JSON of kafka-ui, whose forms are those of its Message.tsx and TopicMessage.

Their limits:

- kafka-ui's file has only the text that was shown, so it causes a warning. Text in which bytes were
  replaced is refused.
- kafka-ui's API: the serdes String, Base64, Hex, UUIDBinary, SchemaRegistry and those for integers
  are undone. Others are refused, as is a record whose sizes show that bytes or headers were lost.
"""

import re
from base64 import b64decode
from typing import TYPE_CHECKING, Final

from .commands import CAPITALIZED, KAFKACTL_ORDER, renamed, with_schema_ids
from .source import EXACT_TOOLS, PARTS, TOOL_FIELD, Tool, is_in_order, texts_in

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
    return _is_unlike_kafkactl(fields) or not is_in_order(fields, KAFKACTL_ORDER)


def from_kafka_ui(fields: Fields, source: Source) -> Fields:
    if _event_type(fields) == "MESSAGE" and isinstance(fields.get("message"), dict):
        return _from_api(fields["message"], source)
    if fields.keys().isdisjoint(CAPITALIZED):
        return _from_api(fields, source)
    record = renamed(fields, {each: each.lower() for each in CAPITALIZED})
    record = source.with_intact_bytes(source.with_nulls(record), "kafka-ui")
    source.note(
        "kafka-ui",
        "kafka-ui saves the text that it shows, which differs from the record's bytes with a serde "
        "such as Int64 or Hex, and with binary or repeated headers. For such records, use kcat -J.",
    )
    if TOOL_FIELD not in source.named and not _is_unlike_kafkactl(fields):
        source.check_encoded(record)
    return record | {TOOL_FIELD: Tool.KAFKA_UI_FILE}


def _is_unlike_kafkactl(fields: Fields) -> bool:
    """Return True for a file that kafkactl cannot have printed, although it has the same names.

    kafkactl always prints a value, and never a null key or empty headers. The order of the fields
    tells only if no program has sorted them.
    """
    if "Value" not in fields or fields.get("Key", "") is None or fields.get("Headers") == {}:
        return True
    return is_in_order(fields, CAPITALIZED)


def _event_type(fields: Fields) -> object:
    return fields["type"] if "type" in fields and fields.keys() <= _EVENT_FIELDS else None


def _from_api(fields: Fields, source: Source) -> Fields:
    record = {name: value for name, value in fields.items() if name not in _API_FIELDS}
    # A value with a size is no tombstone. One without is, if the export has sizes.
    size = fields.get("valueSize")
    if "content" in fields or size or (size is None and "headersSize" in fields):
        record.setdefault("value", fields.get("content"))
    record = source.with_nulls(record)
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
    except KeyError, ValueError, OverflowError:
        raise source.refusal(
            f"the {part} cannot be restored from the text of kafka-ui's serde {serde[:200]}. {fix}"
        ) from None
    if size not in (None, len(content)):
        raise source.refusal(
            f"the {part} has {len(content)} bytes, but {part}Size is {size!r:.60}, so it is "
            f'binary or masked. {fix} If you have edited it, remove "{part}Size".'
        )
    return content
