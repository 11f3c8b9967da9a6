"""Text from and for people: byte order marks in the files they save, and parts of messages."""

from __future__ import annotations

import codecs
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Collection

LISTED_MAX: Final = 20  # names in a suggestion
# UTF-32 comes first: its little-endian mark starts with that of UTF-16.
BYTE_ORDER_MARKS: Final = {
    codecs.BOM_UTF32_LE: "utf-32-le",
    codecs.BOM_UTF32_BE: "utf-32-be",
    codecs.BOM_UTF16_LE: "utf-16-le",
    codecs.BOM_UTF16_BE: "utf-16-be",
    codecs.BOM_UTF8: "utf-8",
}


def split_byte_order_mark(content: bytes) -> tuple[str | None, bytes]:
    """Return the encoding that a byte order mark names, or None, and the content without it."""
    for mark, encoding in BYTE_ORDER_MARKS.items():
        if content.startswith(mark):
            return encoding, content[len(mark) :]
    return None, content


def count_text(number: int, noun: str, plural: str | None = None) -> str:
    """Return "1 record" or "2 records". `plural` is for words that do not just add an s."""
    return f"{number} {noun if number == 1 else plural or noun + 's'}"


def cut(text: str, characters_max: int) -> str:
    """Return the start of a long text, and say how much is left out."""
    more = len(text) - characters_max
    if more <= 0:
        return text
    return f"{text[:characters_max]}... ({count_text(more, 'more character')})"


def printable(text: str) -> str:
    """Escape line breaks and terminal codes, which clients can put into their ids and groups."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else repr(each)[1:-1] for each in text)


def printable_lines(text: str) -> str:
    """Escape all that is not printable, except line feeds."""
    return "\n".join(map(printable, text.split("\n")))


def suggestion(name: str, known: Collection[str]) -> str:
    """Return a suggestion from `known` to append to an error message, or an empty string."""
    from difflib import get_close_matches

    by_letters = {_letters(each): each for each in known}
    for close in get_close_matches(_letters(name[:200]), by_letters, n=1):
        return f" Did you mean {by_letters[close]}?"
    if 0 < len(known) <= LISTED_MAX:
        return f" Use one of: {', '.join(known)}."
    return ""


def _letters(name: str) -> str:
    return name.lower().replace("_", "")
