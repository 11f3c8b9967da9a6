"""Builds, filters and sorts the lists of a response in steps, so that its caller can pause.

State may change during a pause. A function therefore reads a short collection at once, and works on
a copy of a long one. It pauses before it makes that copy, because a large response may have to wait
there for its place.

Entries that belong together are copied first: all of a Metadata response, a page of
DescribeTopicPartitions, a group's offsets, the ACLs, and the transactions of a coordinator's
partition. A group or a producer is read within one step, so a group with thousands of members still
takes one long turn. A coordinator that resigns during a pause responds with NOT_COORDINATOR, or
leaves its partition out of a list.
"""

from __future__ import annotations

from collections.abc import Generator
from heapq import merge
from itertools import islice
from typing import TYPE_CHECKING, Any, Final, TypeVar

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator

T = TypeVar("T")
R = TypeVar("R")
# The same type as in `storage`, which the controller may not import. Each step yields its cost.
Steps = Generator[int, None, T]

STEP_COST_MAX: Final = 128 * 1024  # the broker's TURN_COST, so a step of this cost ends the turn
ENTRIES_A_STEP: Final = 1024
ENTRY_COST: Final = STEP_COST_MAX // ENTRIES_A_STEP  # of building one small struct
CHANGE_COST: Final = 8 * ENTRY_COST  # of checking or making one change that a request asks for


def converted(
    items: Collection[T], convert: Callable[[T], R | None], cost: int = ENTRY_COST
) -> Steps[list[R]]:
    """Return `convert(item)` for each item, except where that is None. `cost` is for each."""
    count = STEP_COST_MAX // cost
    if len(items) <= count:
        results = [result for each in items if (result := convert(each)) is not None]
        yield len(items) * cost
        return results
    yield STEP_COST_MAX
    results = []
    for part in _taken(list(items), count):
        results += [result for each in part if (result := convert(each)) is not None]
        yield len(part) * cost
    return results


def keep(items: list[T], is_kept: Callable[[T], bool]) -> Steps[None]:
    """Filter a list in place. The removed items are freed in steps too."""
    if not items:
        yield ENTRY_COST  # its caller may go through many empty lists
    left = items.copy()
    items.clear()
    for part in _taken(left, ENTRIES_A_STEP):
        items += filter(is_kept, part)
        yield len(part) * ENTRY_COST


def in_order(items: Collection[T], key: Callable[[T], Any] | None = None) -> Steps[list[T]]:
    """Return `sorted(items, key=key)`."""
    if len(items) <= ENTRIES_A_STEP:
        return sorted(items, key=key)  # type: ignore[type-var, arg-type]
    yield STEP_COST_MAX
    runs = []
    for part in _taken(list(items), ENTRIES_A_STEP):
        runs.append(sorted(part, key=key))  # type: ignore[type-var, arg-type]
        yield len(part) * ENTRY_COST
    merged = merge(*runs, key=key)  # type: ignore[arg-type]
    results: list[T] = []
    while part := list(islice(merged, ENTRIES_A_STEP)):
        results += part
        yield len(part) * ENTRY_COST
    return results


def _taken(items: list[T], count: int) -> Iterator[list[T]]:
    """Empty a list from its start, `count` items at a time."""
    items.reverse()
    while items:
        part = items[: -count - 1 : -1]
        del items[-count:]
        yield part
