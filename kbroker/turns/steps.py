"""`Steps` let code without I/O mark the places where its caller may pause.

Such a function is a generator with a bare `yield` for each entry of its work, and its return value
is the result. If one step stands for many entries, such as the members of a group, it yields their
number. That tells how large a request is, and never how long a turn lasts.

State may change during a pause. The functions here therefore read a short collection at once, and
work on a copy of a long one. They yield its size before they copy it, because a large response
waits there for its place.
"""

from collections.abc import Generator
from heapq import merge
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator

# It yields `int | None`, with which mypy refuses a bare `yield`.
type Steps[T] = Generator[Any, None, T]

ORDINARY_ENTRIES: Final = 128  # work of up to this size never pauses
LARGE_ENTRIES: Final = 1024  # a response with more is large
ENTRIES_A_STEP: Final = 64  # where one entry is too little work to read the clock for it


def at_once[T](steps: Steps[T]) -> T:
    """Run all steps without a pause, and return the result."""
    try:
        while True:
            next(steps)
    except StopIteration as end:
        result: T = end.value
        return result


def converted[T, R](items: Collection[T], convert: Callable[[T], R | None]) -> Steps[list[R]]:
    """Return `convert(item)` for each item, except where that is None."""
    if len(items) <= ORDINARY_ENTRIES:
        results = [result for each in items if (result := convert(each)) is not None]
        yield len(items)
        return results
    yield len(items)
    results = []
    for part in _taken(list(items), ENTRIES_A_STEP):
        results += [result for each in part if (result := convert(each)) is not None]
        yield 0  # they are counted already
    return results


def keep[T](items: list[T], is_kept: Callable[[T], bool]) -> Steps[None]:
    """Filter a list in place. The removed items are freed in steps too."""
    if not items:
        yield  # its caller may go through many empty lists
    left = items.copy()
    items.clear()
    for part in _taken(left, ENTRIES_A_STEP):
        items += filter(is_kept, part)
        yield len(part)


def in_order[T](items: Collection[T], key: Callable[[T], Any] | None = None) -> Steps[list[T]]:
    """Return `sorted(items, key=key)`."""
    if len(items) <= LARGE_ENTRIES:
        return sorted(items, key=key)  # type: ignore[type-var, arg-type]
    yield len(items)
    runs = []
    for part in _taken(list(items), LARGE_ENTRIES):
        runs.append(sorted(part, key=key))  # type: ignore[type-var, arg-type]
        yield
    merged = merge(*runs, key=key)  # type: ignore[arg-type]
    results: list[T] = []
    while part := list(islice(merged, ENTRIES_A_STEP)):
        results += part
        yield
    return results


def _taken[T](items: list[T], count: int) -> Iterator[list[T]]:
    """Empty a list from its start, `count` items at a time."""
    items.reverse()
    while items:
        part = items[: -count - 1 : -1]
        del items[-count:]
        yield part
