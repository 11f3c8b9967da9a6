"""Prints the JSON of a key or value that has no schema: without spaces, and with every digit."""

from __future__ import annotations

import json
from decimal import Decimal
from json.encoder import encode_basestring
from typing import Final

from kbroker.common.inputs import UserError

CHARACTERS_MAX: Final = 64 * 1024 * 1024  # a Python test can put one object at many places
_PLACES_MAX: Final = 100  # a number with more decimal places may be written with an exponent


def json_bytes(content: object, where: str) -> bytes:
    """Return JSON in UTF-8. Raises UserError, whose message begins with `where`."""
    try:
        text = _text(content, CHARACTERS_MAX, where)
    except RecursionError:
        raise UserError(f"{where} is nested too deeply.") from None
    return text.encode(errors="backslashreplace")  # JSON allows unpaired surrogates


def _text(content: object, room: int, where: str) -> str:
    """Return JSON of at most `room` characters."""
    if isinstance(content, str):
        text = encode_basestring(content)
    elif type(content) is int:
        text = str(content)
    elif isinstance(content, dict):
        parts, left = [], room - 1
        for name, member in content.items():
            if not isinstance(name, str):
                raise UserError(f"{where} must have strings as its keys, not {name!r:.60}.")
            name = encode_basestring(name)
            parts.append(part := f"{name}:{_text(member, left - len(name) - 1, where)}")
            left -= len(part) + 1
        text = f"{{{','.join(parts)}}}"
    elif isinstance(content, (list, tuple)):
        parts, left = [], room - 1
        for item in content:
            parts.append(part := _text(item, left, where))
            left -= len(part) + 1
        text = f"[{','.join(parts)}]"
    elif isinstance(content, (float, Decimal)):
        if not (exact := Decimal(content)).is_finite():
            raise UserError(f"{where} contains {content}, which JSON cannot express.")
        text = str(content)
        if "E" in text and -_PLACES_MAX <= int(exact.as_tuple().exponent) < 0:
            text = f"{content:f}"
    elif content is None or isinstance(content, int):
        text = json.dumps(content)
    else:
        kind = type(content).__name__
        raise UserError(f"{where} contains {kind}, which JSON cannot express. Use a string.")
    if len(text) > room:
        raise UserError(f"{where} has more than {CHARACTERS_MAX} characters.")
    return text
