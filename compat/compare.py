"""Compare two responses field by field."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .tree import Tree

ABSENT = "(absent)"
UNHEARD = "(not answered)"  # the path of a step with no response on either side
FRAMES, NOTE = "frames", "note"  # stand for the API in a step that is not a request
NOT_REFUSED = "not refused"  # stands for any response without an authorization error
# The outcomes of a step that has no decoded response.
CLOSED, SILENT, GARBLED, ANSWERED = "closed", "silent", "garbled", "answered"


@dataclass(frozen=True)
class Difference:
    """One differing field of one step.

    `path` is empty if the outcomes are of different kinds, and UNHEARD if both are missing.
    """

    scenario: str
    step: str
    api: str
    version: int
    path: str
    left: Tree
    right: Tree


def unequal(left: Tree, right: Tree, path: str = "") -> Iterator[tuple[str, Tree, Tree]]:
    """Yield (path, left, right) for each field that differs."""
    if isinstance(left, dict) and isinstance(right, dict):
        for key in [*left, *(key for key in right if key not in left)]:
            below = path_below(path, key)
            yield from unequal(left.get(key, ABSENT), right.get(key, ABSENT), below)
    elif isinstance(left, list) and isinstance(right, list):
        if len(left) != len(right):
            yield path, left, right
            return
        for index, (one, other) in enumerate(zip(left, right, strict=True)):
            yield from unequal(one, other, path_below(path, index))
    elif left != right or type(left) is not type(right):
        yield path, left, right


def path_below(path: str, key: int | str) -> str:
    """Return the path of a list's entry, or of a struct's field."""
    return f"{path}[{key}]" if isinstance(key, int) else f"{path}.{key}" if path else key
