"""Reads the fields whose names say what they hold, whichever tool has exported the record."""

import re
from base64 import b64decode
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from .source import PARTS

if TYPE_CHECKING:
    from .source import Fields, Source

_WORD: Final = re.compile("[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
# A field with one of these in its name only describes a key or value.
_DESCRIBING: Final = frozenset(
    (
        *("size", "length", "len", "type", "format", "encoding", "serde", "deserializer"),
        *("schema", "subject", "version", "hash", "checksum"),
    )
)


def with_named_encodings(fields: Fields, source: Source) -> Fields:
    """Decode kcl's `key_base64` and `value_base64`, also in headers. Raises UserError.

    A header's `stringValue` becomes its value too.
    """
    if isinstance(headers := fields.get("headers"), list) and headers:
        fields = fields | {"headers": [_header(each, source) for each in headers]}
    return _decoded(fields, source)


def part_held_by(name: str, content: object) -> str | None:
    """Return "key" or "value" if an unknown field may hold it."""
    words = _words(name)
    if content in (None, "") or isinstance(content, bool) or not words.isdisjoint(_DESCRIBING):
        return None
    return next((part for part in PARTS if part in words), None)


def without_key(fields: Fields) -> Fields:
    """Drop all that a record says about its key, but keep the fields that show its tool."""
    return {
        name: each if name.lower() != "key" or each is None else ""
        for name, each in fields.items()
        if name.lower() == "key" or "key" not in _words(name)
    }


@lru_cache(maxsize=1024)  # the records of a file have the same fields
def _words(name: str) -> frozenset[str]:
    return frozenset(map(str.lower, _WORD.findall(name)))


def _header(header: object, source: Source) -> object:
    match header:
        case {"key": name, "stringValue": text, **rest} if not rest:
            return {"key": name, "value": text}
        case dict():
            return _decoded(header, source)
    return header


def _decoded(fields: Fields, source: Source) -> Fields:
    for part in PARTS:
        if (text := fields.get(name := f"{part}_base64")) is None:
            continue
        try:
            content = b64decode(text, validate=True)
        except ValueError, TypeError:
            raise source.refusal(f"{name} is not valid base64.") from None
        # An empty one beside text is unused. The order of the fields helps to tell the tool.
        content = content or fields.get(part, content)
        fields = {part if each == name else each: v for each, v in fields.items()} | {part: content}
    return fields
