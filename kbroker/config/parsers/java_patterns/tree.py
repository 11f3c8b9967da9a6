"""The parts of a parsed expression."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator

LOOKAROUND: Final = ("?=", "?!", "?<=", "?<!")


@dataclass(frozen=True, slots=True)
class OneOf:
    characters: int  # see `sets`


@dataclass(frozen=True, slots=True)
class Anchor:
    kind: str  # the letter of \A, \z, \Z, \b or \B, or the ^ or $ of multiline mode
    has_unix_lines: bool


@dataclass(frozen=True, slots=True)
class Reference:
    number: int
    ignores_case: bool


@dataclass(frozen=True, slots=True)
class Group:
    kind: str  # what follows the parenthesis in Python's syntax
    branches: list[list[Node]]
    number: int = 0  # if it captures


@dataclass(frozen=True, slots=True)
class Repeat:
    body: Node
    least: int
    most: int | None
    mode: str  # "?" if reluctant, "+" if possessive, else empty

    @property
    def counts(self) -> str:
        return f"{{{self.least},{'' if self.most is None else self.most}}}"


Node = OneOf | Anchor | Reference | Group | Repeat


def walk(root: Node) -> Iterator[Node]:
    """Yield a node and all nodes within it."""
    pending = [root]
    while pending:
        yield (node := pending.pop())
        if isinstance(node, Repeat):
            pending.append(node.body)
        elif isinstance(node, Group):
            pending.extend(each for branch in node.branches for each in branch)


def can_be_empty(node: Node) -> bool:
    """Return True if a node may match without taking a character."""
    match node:
        case Repeat():
            return node.least == 0 or can_be_empty(node.body)
        case Group() if node.kind not in LOOKAROUND:
            return any(all(map(can_be_empty, branch)) for branch in node.branches)
        case _:
            return not isinstance(node, OneOf)


def has_no_choice(node: Node) -> bool:
    """Return True if a node has no alternatives, and only exact counts."""
    match node:
        case Repeat():
            return node.least == node.most and has_no_choice(node.body)
        case Group() if node.kind not in LOOKAROUND:
            return len(node.branches) == 1 and all(map(has_no_choice, node.branches[0]))
        case _:
            return True


def is_always_optional(node: Node) -> bool:
    """Return True if a node can be empty at every position of a text."""
    match node:
        case Repeat() if node.mode != "+":
            return node.least == 0 or is_always_optional(node.body)
        case Group() if node.kind not in (*LOOKAROUND, "?>"):
            return any(all(map(is_always_optional, branch)) for branch in node.branches)
        case _:
            return False
