"""State batches: ranges of offsets that have the same delivery state and delivery count."""

import heapq
from itertools import pairwise
from typing import TYPE_CHECKING, Any, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable


AVAILABLE: Final = 0
ACQUIRED: Final = 1  # never stored
ACKNOWLEDGED: Final = 2
ARCHIVING: Final = 3  # on its way to the dead letter queue
ARCHIVED: Final = 4
FINISHED: Final = (ACKNOWLEDGED, ARCHIVED)


class StateBatch(NamedTuple):
    """A range of offsets. Both ends are inclusive."""

    first_offset: int
    last_offset: int
    delivery_state: int
    delivery_count: int


def from_wire(structs: Iterable[Any]) -> list[StateBatch]:
    """Convert the state batches of any request, response or record."""
    return [
        StateBatch(each.first_offset, each.last_offset, each.delivery_state, each.delivery_count)
        for each in structs
    ]


def to_wire[T](batches: Iterable[StateBatch], struct: Callable[..., T]) -> list[T]:
    """Convert state batches to the class that a request, response or record has for them."""
    return [
        struct(first_offset=first, last_offset=last, delivery_state=state, delivery_count=count)
        for first, last, state, count in batches
    ]


def combined(batches: Iterable[StateBatch], start_offset: int) -> list[StateBatch]:
    """Return sorted batches without overlaps, from `start_offset` on.

    Where batches overlap, the higher delivery count wins, and then the higher state. The order of
    the writes therefore does not matter, and neither does a repeated write.
    """
    waiting = sorted([each for each in batches if each.last_offset >= start_offset], reverse=True)
    edges = {max(edge, start_offset) for first, last, _, _ in waiting for edge in (first, last + 1)}
    covering: list[tuple[int, int, int]] = []  # a heap with the winner on top
    result: list[StateBatch] = []
    for first, end in pairwise(sorted(edges)):
        while waiting and waiting[-1].first_offset <= first:
            _, last, state, count = waiting.pop()
            heapq.heappush(covering, (-count, -state, last))
        while covering and covering[0][2] < first:
            heapq.heappop(covering)
        if covering:
            count, state = -covering[0][0], -covering[0][1]
            continues = result and result[-1][1:] == (first - 1, state, count)
            begin = result.pop().first_offset if continues else first
            result.append(StateBatch(begin, end - 1, state, count))
    return result
