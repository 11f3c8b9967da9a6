"""Runs a Java expression from a request with RE2, which matches whole texts in linear time.

RE2 has no possessive quantifiers, and its `$` does not match before a last line break. Whether that
matters depends on the characters that can come next, so an expression is written from its end.
"""

from functools import lru_cache
from itertools import takewhile
from typing import Final

from kbroker.common.patterns import Pattern, PatternError

from .parser import parse
from .sets import LINE_ENDS, class_text, span
from .tree import LOOKAROUND, Anchor, Group, Node, OneOf, Repeat, can_be_empty, walk

_NEEDS_BACKTRACKING: Final = (
    "RE2 has no atomic groups or backreferences. Of lookaround, only (?!...) at the start and"
    " (?<!...) at the end of the whole expression are supported."
)
_AMBIGUOUS: Final = (
    "a possessive quantifier is supported only where the next character decides each of its choices"
)
_HIGH: Final = LINE_ENDS.bit_length()
_LOW_CHARACTERS: Final = span(0, _HIGH - 1)
_LINE_START: Final = 2 << _HIGH  # among the characters that can follow, this stands for (?m)^
_LINE_START_TEXT: Final = "(?:^)"


@lru_cache(maxsize=8)  # a node validates an expression, and then applies it
def compile_java(expression: str) -> Pattern:
    """Compile a Java expression. Raises PatternError if it is invalid or RE2 cannot express it.

    RE2 has no lookaround. Its usual use is to exclude a prefix or a suffix, as in `(?!test-).*`,
    and a second expression can do that.
    """
    root = parse(expression)
    excluded = []
    if len(root.branches) == 1:
        (parts,) = root.branches
        prefixes = _pop_lookaround(parts, 1, ("?!", "A", "^"))
        suffixes = _pop_lookaround(parts, -1, ("?<!", "z", "Z", "$"))
        # A text with other characters does not match anyway.
        alphabet = _alphabet(root) if prefixes else 0
        excluded += [f"{_write(each, alphabet)[0]}(?s:.*)" for each in prefixes]
        excluded += [f"(?s:.*){_write(each, 0)[0]}" for each in suffixes]
    if any(_LINE_START_TEXT in each for each in excluded):
        raise PatternError("(?m)^ is not supported in lookaround")
    text, _ = _write(root, 0)
    # Java finds no line in an empty text. Nor does RE2 find a \b there.
    if _LINE_START_TEXT in text and not Pattern(text.replace(_LINE_START_TEXT, r"\b")).matches(""):
        excluded.append("")
    return Pattern(text, Pattern("|".join(excluded)) if excluded else None)


def _pop_lookaround(parts: list[Node], step: int, kinds: tuple[str, ...]) -> list[Group]:
    """Pass over the parts of `kinds` at one end. Remove the groups, and return their contents."""
    inward = parts[::step]
    end = [*takewhile(lambda each: isinstance(each, Anchor | Group) and each.kind in kinds, inward)]
    inward[: len(end)] = [each for each in end if isinstance(each, Anchor)]
    parts[:] = inward[::step]
    return [Group("?:", each.branches) for each in end if isinstance(each, Group)]


def _write(node: Node, following: int, is_possessive: bool = False) -> tuple[str, int]:
    """Return a node in RE2's syntax, and the characters with which it or what follows can start.

    `is_possessive` means that the node is under a possessive quantifier.
    """
    match node:
        case OneOf():
            if following >= _LINE_START and node.characters & LINE_ENDS:
                raise PatternError("(?m)^ is not supported where it can follow a line break")
            return _write_set(node.characters)
        case Anchor("^"):
            return _LINE_START_TEXT, following | _LINE_START
        case Anchor("Z" | "$"):
            if following & LINE_ENDS:
                raise PatternError(r"$ is not supported where a line break can follow; use \z")
            return r"(?:\z)", following
        case Anchor():
            return rf"(?:\{node.kind})", following
        case Repeat():
            return _write_repeat(node, following, is_possessive or node.mode == "+")
        case Group() if node.kind not in (*LOOKAROUND, "?>"):
            return _write_group(node, following, is_possessive)
        case _:
            raise PatternError(_NEEDS_BACKTRACKING)


@lru_cache(maxsize=128)
def _write_set(characters: int) -> tuple[str, int]:
    return class_text(characters, r"\x{{{:x}}}".format), _coarse(characters)


def _write_group(group: Group, following: int, is_possessive: bool) -> tuple[str, int]:
    texts, first = [], 0
    for branch in group.branches:
        text, start = _write_branch(branch, following, is_possessive)
        if is_possessive:
            hides_later_ones = branch is not group.branches[-1] and all(map(can_be_empty, branch))
            if first & start or hides_later_ones:
                raise PatternError(_AMBIGUOUS)
        texts.append(text)
        first |= start
    return f"(?:{'|'.join(texts)})", first


def _write_branch(branch: list[Node], following: int, is_possessive: bool) -> tuple[str, int]:
    texts = []
    required = following  # without optional runs: in `a++.*`, the `.*` never needs an `a`
    for node in reversed(branch):
        if isinstance(node, Repeat) and isinstance(node.body, OneOf):
            text, first = _write(node, required, is_possessive)
            if node.least:
                following = required = first
            else:
                following |= first
        else:
            text, following = _write(node, following, is_possessive)
            required = following
        texts.append(text)
    return "".join(reversed(texts)), following


def _write_repeat(node: Repeat, following: int, is_possessive: bool) -> tuple[str, int]:
    own, _ = _first(node.body)
    may_stop_early = node.least != node.most and (node.mode == "?" or own & following)
    if is_possessive and may_stop_early:
        raise PatternError(_AMBIGUOUS)
    text, first = _write(node.body, following if node.most == 1 else following | own, is_possessive)
    return text + node.counts, first if node.least else first | following


def _first(node: Node) -> tuple[int, bool]:
    """Return the characters with which a node can start, and whether it can be empty."""
    match node:
        case OneOf():
            return _coarse(node.characters), False
        case Repeat():
            characters, is_optional = _first(node.body)
            return characters, is_optional or node.least == 0
        case Group():
            characters, is_optional = 0, False
            for branch in node.branches:
                for start, can_be_passed in map(_first, branch):
                    characters |= start
                    if not can_be_passed:
                        break
                else:
                    is_optional = True
            return characters, is_optional
        case Anchor("^"):
            return _LINE_START, True
        case _:
            return 0, True


def _alphabet(node: Node) -> int:
    characters = 0
    for each in walk(node):
        if isinstance(each, OneOf):
            characters |= _coarse(each.characters)
    return characters


def _coarse(characters: int) -> int:
    """Keep a set small, by letting one bit stand for all characters above the line ends."""
    low = characters & _LOW_CHARACTERS
    return low if low == characters else low | 1 << _HIGH
