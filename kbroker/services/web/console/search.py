"""Searches for text as it is stored, and as `static/format.js` shows it.

A search ignores case, the amount of white space, and any white space beside JSON's punctuation.
"""

import json
import re
import unicodedata
from functools import cache
from typing import Final

import re2

from .operand import Operand

# `may_be_in` looks for only so much of a long search, which bounds its patterns.
PIECES_MAX: Final = 4
PIECE_CHARACTERS_MAX: Final = 64

_SPACES: Final = " \t\n\r\f"
_PUNCTUATION: Final = "{}[]:,"
_OTHER_SPACING: Final = re.compile(f"[{_SPACES}]{{2,}}|[{_SPACES[1:]}]")
_ESCAPES: Final = re.compile(r'(?:\\u[0-9a-fA-F]{4}|\\["\\/bfnrt])++')
_ONE_ESCAPE: Final = re.compile(
    r"(\\u(?i:d[89ab][0-9a-f]{2})\\u(?i:d[c-f][0-9a-f]{2})|\\u[0-9a-fA-F]{4})|\\."
)
_SHORT_ESCAPES: Final = dict(zip('"\\/\b\f\n\r\t', '"\\/bfnrt', strict=True))
_INVISIBLE: Final = ("Cc", "Cf", "Co", "Cs", "Zl", "Zp", "Zs")
_HEX: Final = re.compile(r"[0-9a-f]{1,2}( [0-9a-f]{1,2})*")
_NUMBER: Final = re.compile(r"(-?[0-9]{1,19})( \([0-9a-f )]*)?")  # as in 7 (00 00 00 07)
_CASED_END: Final = 0x20000  # no later code point has a case


class Search:
    """Text to find in a key, in a value, or in headers that are listed as `a=1, b=2`."""

    def __init__(self, text: str) -> None:
        self.operand = Operand(text)
        wanted = _respaced(text.casefold()).strip(" ")
        self._wanted = wanted.removesuffix("…").rstrip(" ") or wanted  # the table adds it
        self._is_shortened = wanted != self._wanted
        self._word = max(re.split(f"[ {re.escape(_PUNCTUATION)}]", self._wanted), key=len)
        # Each piece is within one key, value, or header's name or value.
        pieces = [each.strip(" ") for each in re.split("[,=]", self._wanted)]
        # A binary number is found only by all its digits, which tell `may_be_in` its bytes.
        self.numbers = {int(found[1]) for found in map(_NUMBER.fullmatch, pieces) if found}
        longest = sorted(pieces, key=len, reverse=True)[:PIECES_MAX]
        self._patterns = [
            bytes_pattern(_pattern(each[:PIECE_CHARACTERS_MAX].strip(" "))) for each in longest
        ]

    def is_in(self, text: str) -> bool:
        """Search a text as it is, without JSON's escapes, and with those that the page shows."""
        if self._is_plainly_in(text):
            return True
        if "\\" not in text:
            return False
        if self._is_plainly_in(_ESCAPES.sub(lambda m: json.loads(f'"{m[0]}"'), text)):
            return True
        return "\\u" in text and self._is_plainly_in(_ONE_ESCAPE.sub(_if_visible, text))

    def is_shortened_from(self, text: str) -> bool:
        """Return True if this is the beginning of a text with the "…" that the table adds."""
        if not self._is_shortened:
            return False
        spellings = (text, _ONE_ESCAPE.sub(_if_visible, text))
        folded = (_respaced(each.casefold()).lstrip("\ufeff ") for each in spellings)
        return any(each.startswith(self._wanted) for each in folded)

    def may_be_in(self, payload: bytes) -> bool:
        """Return False only if `is_in` is false for all parts of these bytes, as UTF-8 or hex."""
        return all(each.search(payload) for each in self._patterns)

    def _is_plainly_in(self, text: str) -> bool:
        folded = text.casefold()
        return self._word in folded and self._wanted in _respaced(folded)  # the quick test first


def bytes_pattern(pattern: str) -> re.Pattern[bytes]:
    """Compile a regular expression that searches any bytes in linear time."""
    options = re2.Options()
    options.encoding = re2.Options.Encoding.LATIN1
    options.log_errors = False
    compiled: re.Pattern[bytes] = re2.compile(pattern.encode(), options)
    return compiled


def _respaced(text: str) -> str:
    text = _OTHER_SPACING.sub(" ", text)
    if " " in text:
        for mark in _PUNCTUATION:
            text = text.replace(f" {mark}", mark).replace(f"{mark} ", mark)
    return text


def _if_visible(escape: re.Match[str]) -> str:
    character: str = json.loads(f'"{escape[1]}"') if escape[1] else ""
    is_kept = character.isascii() or unicodedata.category(character) in _INVISIBLE
    return escape[0] if is_kept else character


def _pattern(piece: str) -> str:
    """Build a regular expression for all bytes that `Search.is_in` takes for `piece`."""
    space, pattern, previous = _spellings(_SPACES), "", None
    for character in piece:
        sources = _folded_from().get(character, "")
        if previous and (previous in _PUNCTUATION or character in _PUNCTUATION):
            pattern += f"{space}*"
        pattern += f"{space}+" if character == " " else _spellings(character + sources)
        if previous and any(previous + character in each.casefold() for each in sources):
            pattern += "?"  # one character may have become both, as ß becomes ss
        previous = character
    if _HEX.fullmatch(piece):
        pattern += "|" + "".join(rf"\x{each}" for each in piece.split() if len(each) == 2)
    if number := _NUMBER.fullmatch(piece):
        pattern += "|" + "".join(rf"\x{each:02x}" for each in (int(number[1]) % 2**32).to_bytes(4))
    return pattern


def _spellings(characters: str) -> str:
    """Build a regular expression for any of these characters, in UTF-8 or escaped for JSON."""
    found = []
    for each in characters:
        found.append("".join(rf"\x{byte:02x}" for byte in each.encode(errors="surrogatepass")))
        units = each.encode("utf-16-be", "surrogatepass").hex(" ", 2).split()
        found.append("".join(rf"\\u(?i:{unit})" for unit in units))
        if each in _SHORT_ESCAPES:
            found.append(re.escape(f"\\{_SHORT_ESCAPES[each]}"))
        if each == "\N{REPLACEMENT CHARACTER}":
            found.append(r"[\x80-\xff]{1,3}")
    return f"(?:{'|'.join(found)})"


@cache
def _folded_from() -> dict[str, str]:
    """Map each character to the others whose case folding contains it."""
    sources: dict[str, str] = {}
    for source in (each for each in map(chr, range(_CASED_END)) if each.casefold() != each):
        for each in source.casefold():
            sources[each] = sources.get(each, "") + source
    return sources
