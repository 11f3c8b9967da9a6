"""Converts the JSON that Redpanda Console saves, in which bytes are wrapped in objects.

The form is that of its save-messages-dialog.tsx and message-converters.ts. Only "Include raw data"
keeps the bytes of keys and values. Without it, the console has changed them:

- It parses all text that is JSON, which drops spaces and the quotes around a string. Up to release
  3.2 that rounds long numbers, and later releases put them in quotes.
- It leaves out a payload of more than 20 KiB, and the bytes of binary data.
- It puts every header in quotes, except in releases before 2.4.

From release 3.3 on, a size shows whether text is the original. Other text causes a warning, or is
refused if it is known to differ.
"""

import json
import re
from contextlib import suppress
from typing import TYPE_CHECKING, Final, TypeGuard

from kbroker.client.record_json.text import json_bytes

from .commands import renamed
from .source import EXACT_TOOLS, PARTS, TOOL_FIELD, Tool, is_base64

if TYPE_CHECKING:
    from .source import Fields, Source

_WRAPPER_FIELDS: Final = frozenset(
    (
        *("payload", "rawPayload", "encoding", "isPayloadNull", "schemaId", "size"),
        *("normalizedPayload", "troubleshootReport"),
    )
)
_UNUSED_FIELDS: Final = ("compression", "isTransactional", "keyJson", "valueJson")
_TEXT_ENCODINGS: Final = ("json", "text", "utf8WithControlChars")
_RAW_DATA: Final = 'Save it with "Include raw data".'
_CONSOLE: Final = "Redpanda Console"
_QUOTED_NUMBER: Final = re.compile(r'"(-?[0-9]{16,})"(?!:)')


def is_from_redpanda_console(fields: Fields) -> bool:
    value = fields.get("value")
    return is_wrapper(value) and ("partitionID" in fields or "isPayloadNull" in value)


def note_wrapper(fields: Fields, source: Source) -> None:
    """Warn of a key or value that has only fields which both the console and other JSON have."""
    for part in PARTS:
        content = fields.get(part)
        if is_wrapper(content) and {"payload", "encoding"} <= content.keys() <= _WRAPPER_FIELDS:
            source.note(
                "wrapper",
                f'the {part} is stored with its fields "payload" and "encoding". If Redpanda '
                f"Console has added them, {source.advise(TOOL_FIELD, Tool.REDPANDA_CONSOLE.value)}"
                ". The form kbroker omits this warning.",
            )


def from_redpanda_console(fields: Fields, source: Source) -> Fields:
    record = renamed(fields, {"partitionID": "partition"}, _UNUSED_FIELDS)
    wrappers = {part: each for part in PARTS if is_wrapper(each := record.get(part))}
    has_raw_data = any(each.get("rawPayload") for each in wrappers.values())
    for part, wrapper in wrappers.items():
        if wrapper.get("payload") == "" and not wrapper.get("rawPayload") and not has_raw_data:
            _check_empty(wrapper, part, source)
        is_decoded = wrapper.get("schemaId") and wrapper.get("payload") not in (None, "")
        if is_decoded and not wrapper.get("rawPayload"):
            record[part] = json_bytes(wrapper["payload"], f"{source.where}: the {part}")
            record[f"{part}_schema_id"] = wrapper["schemaId"]
            source.check_numbers(record[part].decode(), part, _CONSOLE, _RAW_DATA)
        else:
            record[part] = _unwrapped(wrapper, part, source)
    if isinstance(headers := record.get("headers"), list):
        record["headers"] = _headers(headers, source)
        source.note_empty_header(record, _CONSOLE)
    return source.with_intact_bytes(record, _CONSOLE)


def is_wrapper(content: object) -> TypeGuard[Fields]:
    if not isinstance(content, dict):
        return False
    if content.keys() <= _WRAPPER_FIELDS:  # an encoding that the console cannot name is left out
        return not content.keys().isdisjoint(("payload", "rawPayload", "encoding"))
    return "payload" in content and isinstance(content.get("encoding"), str)


def _headers(headers: list[object], source: Source) -> list[object]:
    """Unwrap headers. If one lacks the quotes, they are all from a release that adds none."""
    wrapped = {
        index: each
        for index, each in enumerate(headers)
        if isinstance(each, dict) and is_wrapper(each.get("value"))
    }
    texts = {index: _unquoted(each["value"].get("payload")) for index, each in wrapped.items()}
    are_quoted, unwrapped = None not in texts.values(), list(headers)
    for index, header in wrapped.items():
        content = _unwrapped(
            header["value"], "header", source, texts[index] if are_quoted else None
        )
        unwrapped[index] = header | {"value": content}
    return unwrapped


def _unquoted(payload: object) -> str | None:
    with suppress(ValueError):
        if isinstance(payload, str) and payload.startswith('"'):
            return str(json.loads(payload))
    return None


def _unwrapped(wrapper: Fields, part: str, source: Source, unquoted: str | None = None) -> object:
    """Return the content of a key, value or header. Raises UserError."""
    encoding, payload, size = wrapper.get("encoding"), wrapper.get("payload"), wrapper.get("size")
    if wrapper.get("rawPayload"):
        return {"base64": wrapper["rawPayload"]}
    for name in wrapper:
        if wrapper[name] and name not in _WRAPPER_FIELDS:
            raise source.refusal(f"the {part} has the unknown field {name[:200]!r}. {_RAW_DATA}")
    if wrapper.get("isPayloadNull") or encoding == "null":
        return None
    if size == 0:
        return ""
    if "payload" not in wrapper or (payload == "" and (size or encoding != "text")):
        raise source.refusal(
            f"the export lacks the {part}. Redpanda Console leaves out a large one. {_RAW_DATA}"
        )
    if encoding not in _TEXT_ENCODINGS:
        raise source.refusal(
            f"Redpanda Console has not kept the bytes of this {encoding or 'binary'!s:.200} "
            f"{part}. {_RAW_DATA}"
        )
    if encoding == "utf8WithControlChars" and is_base64(payload):  # which has no such characters
        return {"base64": payload}
    as_json = json_bytes(payload, f"{source.where}: the {part}").decode()
    source.check_numbers(as_json, part, _CONSOLE, _RAW_DATA)
    # The texts that the console may have changed into this payload, the most likely first.
    readings = [each for each in (unquoted, payload, as_json) if isinstance(each, str)]
    text = next((each for each in readings if len(each.encode(errors="replace")) == size), None)
    if text is None:
        text = as_json if encoding == "json" else readings[0]
        _check_unconfirmed(wrapper, text, part, source)
    if encoding != "json":
        return text
    # JSON that stays an object can be encoded with its topic's schema.
    is_object = isinstance(payload, dict | list) and "base64" not in payload
    return payload if is_object else text.encode(errors="backslashreplace")


def _check_unconfirmed(wrapper: Fields, text: str, part: str, source: Source) -> None:
    """Warn of text that no size confirms. Raises UserError if it is known to differ."""
    if wrapper.get("size") is not None and wrapper["encoding"] != "json":
        fix = EXACT_TOOLS if part == "header" else _RAW_DATA
        raise source.refusal(
            f"the {part} had {wrapper['size']!r:.60} bytes, which its text does not have. {fix} If "
            'you have edited it, remove "size".'
        )
    size, quoted = wrapper.get("size"), _QUOTED_NUMBER.search(text)
    if quoted and type(size) is int and size < len(text.encode(errors="replace")):
        source.refuse_number(
            f"{_CONSOLE} has probably put the number {quoted[1][:40]} in the {part} in quotes. "
            f"{_RAW_DATA}"
        )
    if part != "header" and text:
        source.note(
            "console text",
            f"the {part} may differ from the record's. Redpanda Console drops the spaces of JSON "
            f"and the quotes around a string, and changes long numbers. {_RAW_DATA}",
        )


def _check_empty(wrapper: Fields, part: str, source: Source) -> None:
    """Warn of an empty key, and refuse such a value, if it may as well have been too large."""
    is_text = wrapper.get("encoding") == "text" and not wrapper.get("isPayloadNull")
    if not is_text or wrapper.get("size") is not None or f"{part}_encoding" in source.named:
        return
    sentence = (
        f"the export may lack the {part}, since Redpanda Console saves a large one as empty. "
        f"{_RAW_DATA} If it is empty, {source.advise(f'{part}_encoding', 'text')}."
    )
    if part == "value":
        raise source.refusal(sentence)
    source.note("empty key", sentence)
