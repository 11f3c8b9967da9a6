"""Sets of characters, as integers with a bit for each code point. A complement is negative."""

import re
import sys
from array import array
from functools import cache
from typing import TYPE_CHECKING, Final

from kbroker.common.patterns import PatternError

if TYPE_CHECKING:
    from collections.abc import Callable


def span(first: int, last: int) -> int:
    return (2 << last) - (1 << first)


def _listed(ranges: str) -> int:
    """Return the set of characters and ranges that do not overlap, such as `a-z_`."""
    return sum(span(ord(each[0]), ord(each[-1])) for each in re.findall("(?s).-.|.", ranges))


NEWLINE: Final = _listed("\n")
LINE_ENDS: Final = _listed("\n\r\x85\u2028\u2029")
ESCAPES: Final = {
    "d": _listed("0-9"),
    "h": _listed(" \t\xa0\u1680\u180e\u2000-\u200a\u202f\u205f\u3000"),
    "s": _listed(" \t-\r"),
    "v": _listed("\n-\r\x85\u2028\u2029"),
    "w": _listed("a-zA-Z0-9_"),
}
POSIX: Final = {
    "Alnum": _listed("a-zA-Z0-9"),
    "Alpha": _listed("a-zA-Z"),
    "ASCII": _listed("\0-\x7f"),
    "Blank": _listed(" \t"),
    "Cntrl": _listed("\0-\x1f\x7f"),
    "Digit": ESCAPES["d"],
    "Graph": _listed("!-~"),
    "Lower": _listed("a-z"),
    "Print": _listed(" -~"),
    "Punct": _listed("!-/:-@[-`{-~"),
    "Space": ESCAPES["s"],
    "Upper": _listed("A-Z"),
    "XDigit": _listed("0-9a-fA-F"),
}
_CASED_END: Final = 0x1F000  # no later character has a case
# Not C, in which Java counts unassigned code points and RE2 does not.
_CATEGORY: Final = r"(?:Is|gc=|general_category=)?([LMNPSZ][a-z]?|C[cfo])"
_SCRIPT: Final = r"(?:Is|sc=|script=)(?!(?i:any)\Z)(\w{3,}|Yi)"


def class_text(characters: int, escape: Callable[[int], str]) -> str:
    """Write a set as a character class, or as its only character."""
    if characters in (0, -1):
        return f"[{'' if characters else '^'}{escape(0)}-{escape(sys.maxunicode)}]"
    if characters > 0 and characters.bit_count() == 1:
        return escape(characters.bit_length() - 1)
    runs = re.finditer("11*", f"{max(characters, ~characters):b}"[::-1])
    ranges = "".join(f"{escape(run.start())}-{escape(run.end() - 1)}" for run in runs)
    return f"[{'^' if characters < 0 else ''}{ranges}]"


def with_ascii_cases(characters: int) -> int:
    distance = ord("a") - ord("A")
    upper, lower = characters & POSIX["Upper"], characters & POSIX["Lower"]
    return characters | upper << distance | lower >> distance


def with_unicode_cases(first: int, last: int) -> int:
    """Return a range and the characters whose upper case, or its lower case, is in it."""
    characters = span(first, last)
    for code, (upper, lower) in _cases().items():
        if (first <= upper <= last or first <= lower <= last) and not first <= code <= last:
            characters |= 1 << code
    return characters


def folded(code: int) -> int:
    """Return the lower case of a character's upper case, by which Java compares characters."""
    return _cases().get(code, (code, code))[1]


@cache
def _cases() -> dict[int, tuple[int, int]]:
    cases = {}
    for each in map(chr, range(_CASED_END)):
        if each.upper() != each.lower():
            # Java maps one character to one, where Python may give several.
            upper = next(text for text in (each.upper(), each.title(), each) if len(text) == 1)
            cases[ord(each)] = (ord(upper), ord(upper.lower()[0]))
    return cases


def named(name: str, *, ignores_case: bool) -> int:
    r"""Return the set of \p{name}. Raises PatternError."""
    if name in POSIX:
        return with_ascii_cases(POSIX[name]) if ignores_case else POSIX[name]
    import re2  # it has Unicode's scripts, which Python lacks

    refusal = PatternError(f"unknown or unsupported character property: {name}")
    found = re.fullmatch(_CATEGORY, name) or re.fullmatch(_SCRIPT, name)
    if found is None:
        raise refusal
    cased = ("Lu", "Ll", "Lt")
    names = cased if ignores_case and found[1] in cased else (found[1].title(),)
    try:
        return sum(map(_unicode_set, names))
    except re2.error:
        raise refusal from None


@cache
def _unicode_set(name: str) -> int:
    import re2

    options = re2.Options()
    options.log_errors = False
    pattern = re2.compile(rf"\p{{{name}}}+".encode(), options)
    runs = (each[0].decode() for each in pattern.finditer(_all_characters()))
    return sum(span(ord(run[0]), ord(run[-1])) for run in runs)


@cache
def _all_characters() -> bytes:
    codes = array("I", range(sys.maxunicode + 1))
    return codes.tobytes().decode("utf-32", "ignore").encode()  # without the surrogates
