"""Runs a Java expression from a request with RE2, which matches whole texts in linear time.

RE2 has no possessive quantifiers, and its `$` does not match before a last line break. Whether that
matters depends on the characters that can come next, so an expression is written from its end.
"""

from __future__ import annotations

from typing import Final

from kbroker.common.patterns import Pattern, PatternError

from .parser import parse
from .sets import LINE_ENDS, class_text, span
from .tree import LOOKAROUND, Anchor, Group, Node, OneOf, Repeat, walk

_NEEDS_BACKTRACKING: Final = (
    "RE2 has no atomic groups or backreferences. Of lookaround, only (?!...) at the start and"
    " (?<!...) at the end of the whole expression are supported."
)
_HIGH: Final = LINE_ENDS.bit_length()


def compile_java(expression: str) -> Pattern:
    """Compile a Java expression. Raises PatternError if it is invalid or RE2 cannot express it.

    RE2 has no lookaround. Its usual use is to exclude a prefix or a suffix, as in `(?!test-).*`,
    and a second expression can do that.
    """
    root = parse(expression)
    excluded = []
    if len(root.branches) == 1:
        (parts,) = root.branches
        prefixes = _pop_lookaround(parts, 0, ("?!", "A"))
        suffixes = _pop_lookaround(parts, -1, ("?<!", "z", "Z", "$"))
        alphabet = _alphabet(root)  # a text with other characters does not match anyway
        excluded += [f"{_write(each, alphabet)[0]}(?s:.*)" for each in prefixes]
        excluded += [f"(?s:.*){_write(each, 0)[0]}" for each in suffixes]
    return Pattern(_write(root, 0)[0], Pattern("|".join(excluded)) if excluded else None)


def _pop_lookaround(parts: list[Node], index: int, kinds: tuple[str, ...]) -> list[Group]:
    """Remove the anchors and groups of some kinds from one end, and return the groups' contents."""
    contents = []
    while parts and isinstance(part := parts[index], Anchor | Group) and part.kind in kinds:
        del parts[index]
        if isinstance(part, Group):
            contents.append(Group("?:", part.branches))
    return contents


def _write(node: Node, following: int) -> tuple[str, int]:
    """Return a node in RE2's syntax, and the characters with which it or what follows can start."""
    match node:
        case OneOf():
            return class_text(node.characters, r"\x{{{:x}}}".format), _coarse(node.characters)
        case Anchor("^"):
            raise PatternError("^ after (?m) is not supported")
        case Anchor("Z" | "$"):
            if following & LINE_ENDS:
                raise PatternError(r"$ is not supported where a line break can follow; use \z")
            return r"(?:\z)", following
        case Anchor():
            return rf"(?:\{node.kind})", following
        case Repeat():
            return _write_repeat(node, following)
        case Group() if node.kind not in (*LOOKAROUND, "?>"):
            texts, first = [], 0
            for branch in node.branches:
                text, start = _write_branch(branch, following)
                texts.append(text)
                first |= start
            return f"(?:{'|'.join(texts)})", first
        case _:
            raise PatternError(_NEEDS_BACKTRACKING)


def _write_branch(branch: list[Node], following: int) -> tuple[str, int]:
    texts = []
    for node in reversed(branch):
        text, following = _write(node, following)
        texts.append(text)
    return "".join(reversed(texts)), following


def _write_repeat(node: Repeat, following: int) -> tuple[str, int]:
    own = _alphabet(node.body)
    is_like_greedy = isinstance(node.body, OneOf) and not own & following
    if node.mode == "+" and not is_like_greedy:
        raise PatternError(
            "a possessive quantifier is supported only on characters that cannot follow it"
        )
    text, first = _write(node.body, following if node.most == 1 else following | own)
    return text + node.counts, first if node.least else first | following


def _alphabet(node: Node) -> int:
    characters = 0
    for each in walk(node):
        if isinstance(each, OneOf):
            characters |= _coarse(each.characters)
    return characters


def _coarse(characters: int) -> int:
    """Keep a set small, by letting one bit stand for all characters above the line ends."""
    if characters.bit_length() <= _HIGH:
        return characters
    return characters & span(0, _HIGH) | 1 << _HIGH
