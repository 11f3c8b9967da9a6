"""Parses Java's .properties format as java.util.Properties does, for meta.properties and configs.

A comment starts with # or !. A key ends at the first unescaped =, : or blank. A backslash at the
end of a line continues it. \\t \\n \\r \\f \\uXXXX are escapes; any other backslash is dropped.
"""

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

ESCAPES = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}
_BLANKS = " \t\f"
# A character always follows: a backslash at the end of a line was taken as a continuation.
_ESCAPE = r"(?s)\\(?:u([0-9a-fA-F]{4})|(.))"


class MalformedEscape(ValueError):
    """A \\u that gives no character. The message omits its digits: they may be of a password."""


def parse(text: str) -> dict[str, str]:
    """Return the keys and values; a repeated key's last value wins. Raises MalformedEscape."""
    return dict(_split(line) for line in _logical_lines(text))


def _logical_lines(text: str) -> Iterator[str]:
    """Yield lines with their continuations joined, skipping blank lines and comments."""
    joined = ""
    for natural in text.replace("\r\n", "\n").replace("\r", "\n").split("\n"):
        line = natural.lstrip(_BLANKS)
        # The continuation of an empty line counts as a new line.
        if not joined and (not line or line[0] in "#!"):
            continue
        backslashes = len(line) - len(line.rstrip("\\"))
        continues = backslashes % 2 == 1
        joined += line[:-1] if continues else line
        if not continues:
            yield joined
            joined = ""
    if joined:
        yield joined


def _split(line: str) -> tuple[str, str]:
    end = 0
    while end < len(line) and line[end] not in "=:" and line[end] not in _BLANKS:
        end += 2 if line[end] == "\\" else 1
    value = line[end:].lstrip(_BLANKS)
    if value[:1] in ("=", ":"):
        value = value[1:].lstrip(_BLANKS)
    return _unescape(line[:end]), _unescape(value)


def _unescape(text: str) -> str:
    if "\\" not in text:
        return text
    # A pair of \\u escapes may be the two halves of one character.
    units = re.sub(_ESCAPE, _character, text).encode("utf-16", "surrogatepass")
    try:
        return units.decode("utf-16")
    except UnicodeDecodeError:
        raise MalformedEscape(
            "The properties have half of a \\uxxxx surrogate pair, or bytes that are not text."
        ) from None


def _character(escape: re.Match[str]) -> str:
    digits, letter = escape.groups()
    if letter == "u":
        raise MalformedEscape(
            "Malformed \\uxxxx escape in the properties. Write a backslash as \\\\."
        )
    return chr(int(digits, 16)) if digits else ESCAPES.get(letter, letter)
