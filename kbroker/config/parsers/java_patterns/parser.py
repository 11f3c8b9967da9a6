"""Parses the structure of an expression: alternatives, groups, flags, anchors and quantifiers.

Source: the documentation of java.util.regex.Pattern, and comparisons with a JVM.
"""

from itertools import chain
from typing import Final

from kbroker.common.patterns import PatternError

from .scanner import DEPTH_MAX, InvalidPattern, Scanner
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

# Each repeated group and lookbehind is analysed as a whole, so their nesting multiplies the time.
ANALYSED_PARTS_MAX: Final = 1 << 16
_COUNT_MAX: Final = 2**31 - 1
_QUANTIFIERS: Final = {"?": (0, 1), "*": (0, None), "+": (1, None)}
_NAME: Final = "<([a-zA-Z][a-zA-Z0-9]*)>"


def parse(expression: str) -> Group:
    """Parse an expression. Raises PatternError."""
    scanner = Scanner(expression)
    branches = _Parser(scanner).branches(0)
    if scanner.peek(r"\)"):
        raise InvalidPattern("unmatched closing )")
    return Group("?:", branches)


class _Parser:
    def __init__(self, scanner: Scanner) -> None:
        self._scanner = scanner
        self._groups = 0
        self._analysed_parts = 0
        self._numbers: dict[str, int] = {}

    def branches(self, depth: int) -> list[list[Node]]:
        """Read alternatives up to a closing parenthesis or the end."""
        if depth > DEPTH_MAX:
            raise PatternError("its groups are nested too deeply")
        scanner = self._scanner
        branches: list[list[Node]] = [[]]
        scanner.skip_comments()
        while not scanner.peek(r"\)|\Z"):
            if scanner.take(r"\|"):
                branches.append([])
            elif literals := scanner.literals():
                branches[-1] += literals
            elif not self._take_flags(r"\)"):
                branches[-1].append(self._quantified(self._atom(depth)))
            scanner.skip_comments()
        return branches

    def _take_flags(self, ending: str) -> bool:
        found = self._scanner.take(rf"\(\?([a-zA-Z]*)(?:-([a-zA-Z]*))?{ending}")
        if found is None:
            return False
        added, removed = map(set, found.groups(""))
        if unknown := (added | removed) - set("dimsux"):
            raise PatternError(f"unknown or unsupported flag: {min(unknown)}")
        self._scanner.flags = (self._scanner.flags | added) - removed
        return True

    def _atom(self, depth: int) -> Node:
        scanner = self._scanner
        if scanner.peek(r"\("):
            return self._group(depth)
        if found := scanner.peek(r"\{[0-9][0-9, ]*\}|(?<=\\b)\{g\}"):
            raise PatternError(f"{found[0]} is not supported in this form or place")
        if found := scanner.peek("[*+?{]"):
            raise InvalidPattern(f"illegal repetition: unexpected {found[0]}")
        if found := scanner.take(r"[$^]|\\[AzZbB]"):
            kind = found[0][-1]
            if "m" not in scanner.flags:
                kind = {"^": "A", "$": "Z"}.get(kind, kind)
            return Anchor(kind, "d" in scanner.flags)
        if number := self._referenced():
            if scanner.flags >= {"i", "u"}:
                raise PatternError("a backreference after (?iu) is not supported")
            return Reference(number, "i" in scanner.flags)
        return OneOf(scanner.characters())

    def _referenced(self) -> int | None:
        scanner = self._scanner
        if found := scanner.take(rf"\\k{_NAME}"):
            if found[1] not in self._numbers:
                raise InvalidPattern(f"no earlier group is named {found[1]}")
            return self._numbers[found[1]]
        if not (found := scanner.take(r"\\([1-9])")):
            return None
        digits = found[1]
        while (digit := scanner.peek("[0-9]")) and int(digits + digit[0]) <= self._groups:
            digits += digit[0]
            scanner.take(".")
        scanner.end_number()
        return int(digits)

    def _group(self, depth: int) -> Group:
        scanner = self._scanner
        outer_flags = scanner.flags
        kind, number = self._opening()
        group = Group(kind, self.branches(depth + 1), number)
        if not scanner.take(r"\)"):
            raise InvalidPattern("unclosed group")
        scanner.flags = outer_flags
        if kind.startswith("?<"):
            self._count_parts(group)
            if not all(map(_has_obvious_length, chain(*group.branches))) and not _has_one_run(
                group
            ):
                raise PatternError("a lookbehind has no obvious maximum length")
        return group

    def _count_parts(self, group: Group) -> None:
        self._analysed_parts += sum(
            len(each.branches) if isinstance(each, Group) else 1 for each in walk(group)
        )
        if self._analysed_parts > ANALYSED_PARTS_MAX:
            raise PatternError("its nested groups are too large")

    def _opening(self) -> tuple[str, int]:
        if self._take_flags(":"):
            return "?:", 0
        if found := self._scanner.take(r"\((\?<?[=!]|\?>)"):
            return found[1], 0
        if not (found := self._scanner.take(rf"\(\?{_NAME}|\((?!\?)")):
            raise PatternError("unknown kind of group, or a name other than letters and digits")
        self._groups += 1
        if (name := found[1]) is None:
            return "", self._groups
        if self._numbers.setdefault(name, self._groups) != self._groups:
            raise InvalidPattern(f"two groups are named {name}")
        return f"?P<{name}>", self._groups

    def _quantified(self, body: Node) -> Node:
        scanner = self._scanner
        scanner.skip_comments()
        found = scanner.take(r"[?*+]|\{([0-9]{1,10})(?:,([0-9]{0,10}))?\}")
        if found is None:
            return body
        if found[0] in _QUANTIFIERS:
            least, most = _QUANTIFIERS[found[0]]
        else:
            least, most = int(found[1]), None if found[2] == "" else int(found[2] or found[1])
        if not least <= (least if most is None else most) <= _COUNT_MAX:
            raise InvalidPattern(f"illegal repetition range: {found[0]}")
        if isinstance(body, Group):
            self._count_parts(body)
            # Java ends a loop at the first empty match, even before its least count.
            if least > 1 and _is_empty_in_places(body):
                raise PatternError(
                    f"{found[0]} after a group that can be empty only in places is not supported"
                )
        scanner.skip_comments()
        mode = scanner.take("[?+]")
        return Repeat(body, least, most, mode[0] if mode else "")


def _is_empty_in_places(group: Group) -> bool:
    """Return True if a group may be empty at one position, and need characters at another."""
    return can_be_empty(group) and not has_no_choice(group) and not is_always_optional(group)


def _has_obvious_length(node: Node) -> bool:
    match node:
        case Repeat(body, 0, 1):
            return _has_obvious_length(body)
        case Repeat(body):
            return node.most is not None and has_no_choice(body) and _has_obvious_length(body)
        case Group() if node.kind not in LOOKAROUND:
            return all(map(_has_obvious_length, chain(*node.branches)))
        case _:
            return not isinstance(node, Reference)


def _has_one_run(lookbehind: Group) -> bool:
    """Return True for characters of which one repeats, as in `-[0-9]+`. Java allows that too."""
    match [
        [each for each in branch if not isinstance(each, OneOf)] for branch in lookbehind.branches
    ]:
        case [[Repeat(OneOf(), 0 | 1, None, "")]]:
            return True
        case _:
            return False
