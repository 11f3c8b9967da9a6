"""Prints the JSON of a key or value that has no schema: without spaces, and with every digit."""

from decimal import Decimal
from json.encoder import encode_basestring
from typing import Final

from kbroker.common.inputs import UserError

CHARACTERS_MAX: Final = 64 * 1024 * 1024  # a Python test can put one object at many places
_LITERALS: Final = {None: "null", True: "true", False: "false"}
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
    elif content is None or isinstance(content, bool):
        text = _LITERALS[content]
    elif isinstance(content, int):
        text = int.__repr__(content)  # also of an enum
    elif isinstance(content, dict):
        parts, left = [], room - 1
        for name, member in content.items():
            if not isinstance(name, str):
                raise UserError(f"{where} must have strings as its keys, not {name!r:.60}.")
            # Most members are strings, and a call costs as much as printing one.
            text = encode_basestring(member) if type(member) is str else _text(member, left, where)
            parts.append(part := f"{encode_basestring(name)}:{text}")
            if (left := left - len(part) - 1) < 0:
                break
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
    else:
        kind = type(content).__name__
        raise UserError(f"{where} contains {kind}, which JSON cannot express. Use a string.")
    if len(text) > room:
        raise UserError(f"{where} has more than {CHARACTERS_MAX} characters.")
    return text
