"""Reads the parts of an expression that match one character: literals, escapes and classes."""

import re
import sys
import unicodedata
from contextlib import suppress
from functools import cache
from typing import Final

from kbroker.common.patterns import PatternError

from . import sets
from .tree import OneOf

# An expression may come from a request, so these limits bound the time and memory that it takes.
DEPTH_MAX: Final = 50
PROPERTIES_MAX: Final = 20
SET_BITS_MAX: Final = 1 << 26
_FOLDING_BITS: Final = 1 << 16  # a search for other cases takes about as long as a set of this size
_CONTROLS: Final = {"a": "\a", "e": "\x1b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}
_HEX: Final = "[0-9a-fA-F]"
_BLANK: Final = r"[ \t-\r#]"  # what (?x) skips, or the start of it
_compiled: Final = cache(re.compile)  # faster than the cache of `re`


class InvalidPattern(PatternError):
    """Java refuses the expression too."""


class Scanner:
    """A position in an expression, and the flags in force there. Methods raise PatternError."""

    def __init__(self, expression: str) -> None:
        self.flags: frozenset[str] = frozenset()
        self._text = re.sub(r"(?s)\\Q(.*?)(?:\\E|\Z)|\\.", _unquote, expression)
        self._position = 0
        self._bits = 0
        self._properties: set[str] = set()
        self._literals: dict[frozenset[str], dict[str, OneOf]] = {}

    def peek(self, pattern: str) -> re.Match[str] | None:
        return _compiled(pattern).match(self._text, self._position)

    def take(self, pattern: str) -> re.Match[str] | None:
        if found := self.peek(pattern):
            self._position = found.end()
        return found

    def skip_comments(self) -> None:
        if "x" in self.flags:
            ends = r"\n" if "d" in self.flags else r"\n\r\x85\u2028\u2029"
            self.take(rf"(?:[ \t-\r]|#[^\0{ends}]*)*")

    def end_number(self) -> None:
        """Refuse digits that Java would join to the number before them."""
        position = self._position
        self.skip_comments()
        if self._position > position and self.peek("[0-9]"):
            raise PatternError("with (?x), a space within a number is not supported")

    def literals(self) -> list[OneOf]:
        """Read any plain text without a quantifier. Long expressions consist mostly of that."""
        if "x" in self.flags or not (found := self.take(r"[\w-]+(?![?*+{])")):
            return []
        known = self._literals.setdefault(self.flags, {})
        for each in found[0]:
            if each not in known:
                known[each] = OneOf(self._counted(self._single(ord(each))))
        return [known[each] for each in found[0]]

    def characters(self) -> int:
        """Read a literal, an escape, a dot or a class, and return its set."""
        if self.take(r"\."):
            ends = sets.NEWLINE if "d" in self.flags else sets.LINE_ENDS
            return self._counted(-1 if "s" in self.flags else ~ends)
        if self.take(r"\["):
            return self._class(0)
        return self._counted(self._named() or self._single(self._code()))

    def _class(self, depth: int) -> int:
        if depth > DEPTH_MAX:
            raise PatternError("its character classes are nested too deeply")
        is_negated = self.take(r"\^")
        characters = self._union(depth)
        while self.take("&&"):
            if self.peek(r"\]"):
                raise PatternError("&& without characters after it is not supported")
            start = self._position
            characters &= self._union(depth)
            # Java's result for this depends on its version and on the order of the members.
            if re.search(r"(?<![\\&])&(?!&)", self._text[start : self._position]):
                raise PatternError("&& followed by a single & is not supported")
        self.take(r"\]")
        return ~characters if is_negated else characters

    def _union(self, depth: int) -> int:
        if self.peek("&&"):
            raise PatternError("&& without characters before it is not supported")
        characters = self._counted(self._member(depth))  # the first may be a plain ]
        while not self.peek(r"\]|&&"):
            characters = self._counted(characters | self._member(depth))
        return characters

    def _member(self, depth: int) -> int:
        if self.peek(r"\Z"):
            raise InvalidPattern("unclosed character class")
        if self.take(r"\["):
            return self._class(depth + 1)
        # In a range, \v is the vertical tab.
        if not self.peek(r"\\v-") and (characters := self._named()):
            return characters
        first = self._code()
        if not self.take(r"-(?=[^\[\]])"):
            return self._single(first)
        last = self._code()
        if last < first:
            raise InvalidPattern(f"illegal character range: {chr(first)}-{chr(last)}")
        return self._range(first, last)

    def _named(self) -> int | None:
        if found := self.take(r"\\([dhsvwDHSVW])"):
            characters = sets.ESCAPES[found[1].lower()]
        elif found := self.take(r"\\([pP])(?:\{([\w=]+)\}|(\w))"):
            self._properties.add(name := found[2] or found[3])
            if len(self._properties) > PROPERTIES_MAX:
                raise PatternError(f"it has more than {PROPERTIES_MAX} character properties")
            characters = sets.named(name, ignores_case="i" in self.flags)
        else:
            return None
        return ~characters if found[1].isupper() else characters

    def _code(self) -> int:
        if "x" in self.flags and self.peek(rf"(?:\\c)?{_BLANK}"):
            raise PatternError(r"with (?x), a space or # in a class or after \c is not supported")
        found = self.take(r"[^\\]|\\[^a-zA-Z0-9]")
        code = ord(found[0][-1]) if found else self._escape()
        if code > sys.maxunicode or 0xD800 <= code <= 0xDFFF:
            raise PatternError(f"U+{code:X} is not a character")
        return code

    def _escape(self) -> int:
        if found := self.take(r"\\([aefnrtv])"):
            return ord(_CONTROLS[found[1]])
        if found := self.take(r"\\0([0-3][0-7]{2}|[0-7]{1,2})"):
            self.end_number()
            return int(found[1], 8)
        if found := self.take(r"(?s)\\c(.)"):
            return ord(found[1]) ^ 64
        if found := self.take(rf"\\u([dD][89abAB]{_HEX}{{2}})\\u([dD][c-fC-F]{_HEX}{{2}})"):
            return ord(bytes.fromhex(found[1] + found[2]).decode("utf-16-be"))
        if found := self.take(rf"\\x{_HEX}{{2}}|\\x\{{{_HEX}+\}}|\\u{_HEX}{{4}}"):
            return int(found[0][2:].strip("{}"), 16)
        if found := self.take(r"\\N\{([ -z]+)\}"):
            with suppress(KeyError):
                character = unicodedata.lookup(found[1])[0]
                if unicodedata.name(character, "") == found[1].upper():  # Java has no aliases
                    return ord(character)
            raise PatternError(f"unknown character name: {found[1]}")
        escape = self._text[self._position : self._position + 2]
        if "x" not in self.flags and not self.peek(r"\\[GNRXpP]"):
            raise InvalidPattern(f"illegal escape sequence: {escape}")
        raise PatternError(f"illegal or unsupported escape sequence: {escape}")

    def _single(self, code: int) -> int:
        if self.flags >= {"i", "u"}:
            code = sets.folded(code)
        return self._range(code, code)

    def _range(self, first: int, last: int) -> int:
        if self.flags >= {"i", "u"}:
            self._bits += _FOLDING_BITS
            return sets.with_unicode_cases(first, last)
        characters = sets.span(first, last)
        return sets.with_ascii_cases(characters) if "i" in self.flags else characters

    def _counted(self, characters: int) -> int:
        self._bits += characters.bit_length()
        if self._bits > SET_BITS_MAX:
            raise PatternError("it is too large")
        return characters


def _unquote(found: re.Match[str]) -> str:
    r"""Replace \Q...\E with escapes, which Java also does before it parses."""
    if found[1] is None:
        return found[0]
    escaped = re.sub(r"[\0-/:-@\[-`{-\x7f]", r"\\\g<0>", found[1])
    return re.sub(r"\A[0-9]", r"\\x3\g<0>", escaped)  # or it would continue an earlier number
