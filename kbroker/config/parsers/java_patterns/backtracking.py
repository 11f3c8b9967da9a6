"""Runs a Java expression with Python's `re`, which has lookaround and groups."""

import re
from dataclasses import replace
from itertools import dropwhile
from typing import TYPE_CHECKING, Final, TypeGuard

from kbroker.common.patterns import PatternError

from .parser import parse
from .sets import class_text
from .tree import (
    LOOKAROUND,
    Anchor,
    Group,
    Node,
    OneOf,
    Reference,
    Repeat,
    can_be_empty,
    has_no_choice,
    is_always_optional,
    walk,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator

_REFERENCE_MAX: Final = 99  # Python reads three digits as an octal escape
_LINE_END: Final = r"[\n\r\x85\u2028\u2029]"
_NOT_IN_CRLF: Final = r"(?!(?<=\r)\n)"
_ANCHORS: Final = {
    "A": r"\A",
    "z": r"\Z",
    "b": r"\b",
    "B": r"\B",
    "Z": rf"{_NOT_IN_CRLF}(?=(?:\r\n|{_LINE_END})?\Z)",
    "$": rf"{_NOT_IN_CRLF}(?={_LINE_END}|\Z)",
    "^": rf"{_NOT_IN_CRLF}(?:\A|(?<={_LINE_END}))(?!\Z)",
}
_UNIX_ANCHORS: Final = _ANCHORS | {"Z": "$", "$": "(?m:$)", "^": r"(?m:^)(?!\Z)"}


def compile_trusted(expression: str, used_groups: Collection[int] = ()) -> re.Pattern[str]:
    """Compile a Java expression from the user's own file or command line. Raises PatternError.

    The result backtracks, so it is not for requests. Only `used_groups` are sure to capture what
    they do in Java.
    """
    root = parse(expression)
    referenced = {each.number for each in walk(root) if isinstance(each, Reference)}
    if max(referenced, default=0) > _REFERENCE_MAX:
        raise PatternError(f"a backreference beyond group {_REFERENCE_MAX} is not supported")
    for number, place in _unreliable_groups(root, has_references=bool(referenced)):
        if number in referenced or number in used_groups:
            raise PatternError(f"a reference to group {number} is not supported: it is {place}")
    try:
        return re.compile(_text(root), re.ASCII)
    except re.error as error:
        raise PatternError(error.msg) from error  # its position is in the translation


def replace_all(pattern: re.Pattern[str], text: str, expand: Callable[[re.Match[str]], str]) -> str:
    """Replace each match, as Java's `String.replaceAll` does."""
    parts, end = [], 0
    for found in _find_all(pattern, text):
        parts += [text[end : found.start()], expand(found)]
        end = found.end()
    return "".join(parts) + text[end:]


def split(pattern: re.Pattern[str], text: str) -> list[str]:
    """Split as Java's `Pattern.split` does: without groups, and without empty parts at the end."""
    parts, end = [], 0
    for found in _find_all(pattern, text):
        if found.end() > 0:
            parts.append(text[end : found.start()])
            end = found.end()
    parts.append(text[end:])
    while text and parts and not parts[-1]:
        parts.pop()
    return parts


def _find_all(pattern: re.Pattern[str], text: str) -> Iterator[re.Match[str]]:
    """Yield the matches. After an empty one Java moves on, where Python looks for a longer one."""
    position = 0
    while position <= len(text) and (found := pattern.search(text, position)):
        yield found
        position = found.end() + (not found[0])


def _unreliable_groups(root: Group, *, has_references: bool) -> Iterator[tuple[int, str]]:
    """Yield the groups in which Java or Python may keep the text of an abandoned attempt."""
    for node in walk(root):
        inner = walk(node)
        match node:
            case Group(kind) if kind in (*LOOKAROUND, "?>"):
                if _always_captures(node, root):
                    continue
                place = "in lookaround or an atomic group that a match can bypass"
            case Repeat(mode="+") if not _is_tried_once(node, root):
                place = "under a possessive quantifier"
            case Repeat(least=0, most=1):
                continue
            case Repeat(body) if can_be_empty(body):
                # Python goes on after an empty match, which only a backreference can notice.
                if _is_empty_last(node) and not (has_references and node.least > 1):
                    continue
                place = "in a repeated group that can be empty"
            case Repeat(body) if has_no_choice(body):
                inner = (each for each in inner if each is not body)
                place = "inside a repeated group of fixed length"
            case _:
                continue
        yield from ((each.number, place) for each in inner if _captures(each))


def _is_empty_last(loop: Repeat) -> bool:
    """Return True if an empty match is always the last of several choices in a loop."""
    body = loop.body
    return is_always_optional(body) and not has_no_choice(body) and not _prefers_empty(loop)


def _is_tried_once(node: Node, root: Group) -> bool:
    """Return True if no choice lies between the start of the text and a node."""
    match root.branches:
        case [[Anchor("A"), *parts]]:
            return next(dropwhile(has_no_choice, parts), None) is node
        case _:
            return False


def _captures(node: Node) -> TypeGuard[Group]:
    return isinstance(node, Group) and node.number > 0


def _always_captures(group: Group, root: Group) -> bool:
    """Return True if every match of `root` passes through all capturing groups in `group`."""
    certain = {each.number for each in _certain_groups(root)}
    return all(each.number in certain for each in walk(group) if _captures(each))


def _certain_groups(node: Node) -> Iterator[Group]:
    if isinstance(node, Group) and not node.kind.endswith("!"):
        yield node
        if len(node.branches) == 1:
            for each in node.branches[0]:
                yield from _certain_groups(each)


def _prefers_empty(node: Node) -> bool:
    """Return True if a node may try an empty match before a longer one."""
    match node:
        case Repeat() if can_be_empty(node):
            return node.mode == "?" or _prefers_empty(node.body)
        case Group() if node.kind not in LOOKAROUND and can_be_empty(node):
            *earlier, last = node.branches
            return can_be_empty(Group("?:", earlier)) or any(map(_prefers_empty, last))
        case _:
            return False


def _text(node: Node) -> str:
    match node:
        case OneOf():
            return class_text(node.characters, r"\U{:08x}".format)
        case Anchor():
            return f"(?:{(_UNIX_ANCHORS if node.has_unix_lines else _ANCHORS)[node.kind]})"
        case Reference():
            return rf"(?{'i' if node.ignores_case else ''}:\{node.number})"
        case Group():
            return f"({node.kind}{'|'.join(''.join(map(_text, each)) for each in node.branches)})"
        case Repeat(mode="+"):
            return f"(?>(?>{_text(node.body)}){node.counts})"
        case Repeat():
            return f"{_text(node.body)}{_counts(node)}{node.mode}"


def _counts(loop: Repeat) -> str:
    """Write a loop's counts. An empty match ends it in Java, but in Python only after the least."""
    is_plain = loop.least == 0 or (loop.least == 1 and loop.most in (1, None))
    if is_plain or not _prefers_empty(loop.body):
        return loop.counts
    if loop.mode == "?" or not is_always_optional(loop.body):
        raise PatternError(
            f"{loop.counts}{loop.mode} after a group that first tries to be empty is not supported"
        )
    return replace(loop, least=0).counts
