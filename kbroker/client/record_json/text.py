"""Prints the JSON of a key or value that has no schema: without spaces, and with every digit."""

from __future__ import annotations

import json
from decimal import Decimal
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError

if TYPE_CHECKING:
    from collections.abc import Iterator

CHARACTERS_MAX: Final = 64 * 1024 * 1024  # a Python test can put one object at many places
_PLACES_MAX: Final = 100  # a number with more decimal places may be written with an exponent
_encode: Final = json.JSONEncoder(ensure_ascii=False).encode


def json_bytes(content: object, where: str) -> bytes:
    """Return JSON in UTF-8. Raises UserError, whose message begins with `where`."""
    pieces, size = [], 0
    try:
        for piece in _pieces(content, where):
            pieces.append(piece)
            if (size := size + len(piece)) > CHARACTERS_MAX:
                raise UserError(f"{where} has more than {CHARACTERS_MAX} characters.")
    except RecursionError:
        raise UserError(f"{where} is nested too deeply.") from None
    return "".join(pieces).encode(errors="backslashreplace")  # JSON allows unpaired surrogates


def _pieces(content: object, where: str) -> Iterator[str]:
    match content:
        case None | str() | int():
            yield _encode(content)
        case dict():
            yield "{"
            for index, (name, member) in enumerate(content.items()):
                if not isinstance(name, str):
                    raise UserError(f"{where} must have strings as its keys, not {name!r:.60}.")
                yield f"{',' if index else ''}{_encode(name)}:"
                yield from _pieces(member, where)
            yield "}"
        case list() | tuple():
            yield "["
            for index, item in enumerate(content):
                yield "," if index else ""
                yield from _pieces(item, where)
            yield "]"
        case float() | Decimal():
            if not isinstance(exponent := Decimal(content).as_tuple().exponent, int):
                raise UserError(f"{where} contains {content}, which JSON cannot express.")
            is_plain = isinstance(content, Decimal) and -_PLACES_MAX <= exponent < 0
            yield f"{content:f}" if is_plain else str(content)
        case _:
            kind = type(content).__name__
            raise UserError(f"{where} contains {kind}, which JSON cannot express. Use a string.")
