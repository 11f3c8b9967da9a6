"""Places the boxes of a directed graph in rows, so that its arrows point down where they can.

This is Sugiyama's method. An arrow that closes a cycle points up. A full row continues in a later
one. An arrow crosses a row in a gap, so it never runs behind a box. Sizes are pixels.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from itertools import pairwise
from statistics import fmean
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterable, Sequence

type Edge = tuple[int, int]  # from one box to another, by their indexes
type Point = tuple[float, float]

ROW_WIDTH_MAX: Final = 900  # of the boxes of one row
GAP: Final = 16  # between neighbours in a row
ROW_GAP_MIN, ROW_GAP_MAX = 24, 64  # the further an arrow goes sideways, the more room it gets
SWEEPS: Final = 6


class Layout(NamedTuple):
    width: float
    height: float
    corners: list[Point]  # the top left of each box
    routes: list[list[Point]]  # of each edge, from its start; it is vertical at each point


@dataclass(slots=True, eq=False)
class _Place:
    """A box in the diagram, or a gap between boxes through which arrows cross a row."""

    row: int
    width: float = 0
    height: float = 0
    x: float = 0  # of its middle
    above: list[_Place] = field(default_factory=list)
    below: list[_Place] = field(default_factory=list)


def layout_of(sizes: Sequence[Point], edges: Sequence[Edge], starts: Sequence[int] = ()) -> Layout:
    """Position one or more boxes of the given sizes, and route the arrows between them.

    No edge may lead from a box to itself. A cycle is entered from the boxes in `starts`.
    """
    downward = _without_cycles(len(sizes), edges, starts)
    numbers = _row_numbers([width for width, _ in sizes], downward)
    boxes = [_Place(row, *size) for row, size in zip(numbers, sizes, strict=True)]
    chains = _chains(boxes, edges, downward)
    rows: list[list[_Place]] = [[] for _ in range(max(numbers) + 1)]
    for each in dict.fromkeys([*boxes, *(place for chain in chains for place in chain)]):
        rows[each.row].append(each)
    width = max(sum(each.width + GAP for each in row) for row in rows)
    _arrange(rows, width)
    tops, bottoms = _heights(rows)

    def top_of(place: _Place) -> float:
        return (tops[place.row] + bottoms[place.row] - place.height) / 2

    ports = _ports(chains, [a == b for a, b in zip(edges, downward, strict=True)])
    routes = []
    for edge, down, chain, (first_x, last_x) in zip(edges, downward, chains, ports, strict=True):
        first, *gaps, last = chain
        route = [(first_x, top_of(first) + first.height), (first_x, bottoms[first.row])]
        route += [(each.x, y) for each in gaps for y in (tops[each.row], bottoms[each.row])]
        route += [(last_x, tops[last.row]), (last_x, top_of(last))]
        routes.append(list(dict.fromkeys(route if edge == down else route[::-1])))
    return Layout(width, bottoms[-1], [(e.x - e.width / 2, top_of(e)) for e in boxes], routes)


def _reached(starts: Iterable[int], edges: Sequence[Edge]) -> list[int]:
    """Return the boxes that can be reached from `starts`, in breadth-first order."""
    found = list(dict.fromkeys(starts))
    for box in found:
        found += dict.fromkeys(end for start, end in edges if start == box and end not in found)
    return found


def _without_cycles(count: int, edges: Sequence[Edge], starts: Sequence[int]) -> list[Edge]:
    """Turn around the edges that close a cycle, preferring those that lead back to the start."""
    trees = (_reached(each, edges) for each in [starts, *([box] for box in range(count))])
    order = list(dict.fromkeys(box for each in trees for box in each))
    downward = {each: each for each in edges if order.index(each[0]) < order.index(each[1])}
    for start, end in edges:
        if (start, end) not in downward:
            closes = start in _reached([end], [*downward.values()])
            downward[start, end] = (end, start) if closes else (start, end)
    return [downward[each] for each in edges]


def _row_numbers(widths: Sequence[float], edges: Sequence[Edge]) -> list[int]:
    """Return each box's row: the first that has room and is below all boxes that point to it."""
    above = [{start for start, end in edges if end == box} for box in range(len(widths))]
    below = [sorted({end for start, end in edges if start == box}) for box in range(len(widths))]
    rows: dict[int, int] = {}

    def has_room(row: int, box: int) -> bool:
        return sum(widths[e] + GAP for e in rows if rows[e] == row) + widths[box] <= ROW_WIDTH_MAX

    def put(box: int, first: int) -> None:
        free = max(rows.values(), default=-1) + 1
        rows[box] = next((row for row in range(first, free) if has_room(row, box)), free)

    sources = [box for box in range(len(widths)) if below[box] and not above[box]]
    ready = sources[::-1]
    while ready:  # depth first, so that a box stays close to the one before it
        box = ready.pop()
        put(box, max((rows[each] + 1 for each in above[box]), default=0))
        ready += [each for each in below[box][::-1] if above[each] <= rows.keys()]
    for box in sources:
        lower = range(min(rows[each] for each in below[box]) - 1, rows[box], -1)
        rows[box] = next((row for row in lower if has_room(row, box)), rows[box])
    last = max(rows.values(), default=-1)
    for box in range(len(widths)):
        if box not in rows:
            put(box, last + 1)
    used = sorted(set(rows.values()))
    return [used.index(rows[box]) for box in range(len(widths))]


def _chains(
    boxes: Sequence[_Place], edges: Sequence[Edge], downward: Sequence[Edge]
) -> list[list[_Place]]:
    """Return for each edge the boxes and gaps that it passes, from the top down.

    Edges that leave the same box, or arrive at the same box, share their gaps.
    """
    leaving, arriving = Counter(each[0] for each in edges), Counter(each[1] for each in edges)
    gaps: dict[Hashable, _Place] = {}
    chains = []
    for (start, end), (upper, lower) in zip(edges, downward, strict=True):
        bundle = ("from", start) if leaving[start] >= arriving[end] else ("to", end)
        crossed = range(boxes[upper].row + 1, boxes[lower].row)
        own = [gaps.setdefault((bundle, row), _Place(row)) for row in crossed]
        chains.append([boxes[upper], *own, boxes[lower]])
    for first, second in dict.fromkeys(pair for each in chains for pair in pairwise(each)):
        first.below.append(second)
        second.above.append(first)
    return chains


def _arrange(rows: Sequence[list[_Place]], width: float) -> None:
    """Move each box or gap towards its neighbours in the rows above and below, in turn."""
    for row in rows:
        _spread(row, dict.fromkeys(row, width / 2), width)
    for sweep in range(2 * SWEEPS + 1):
        is_down = sweep % 2 == 0
        for row in rows if is_down else rows[::-1]:
            wanted = {
                each: fmean(e.x for e in (each.above if is_down else each.below) or [each])
                for each in row
            }
            row.sort(key=wanted.__getitem__)
            _spread(row, wanted, width)


def _spread(row: Sequence[_Place], wanted: dict[_Place, float], width: float) -> None:
    """Put a row's boxes and gaps as near to their `wanted` x as their order and widths allow."""
    runs: list[list[float]] = []  # of places that touch: the shift that each of them wants
    taken = 0.0
    for each in row:
        each.x = taken + (each.width + GAP) / 2
        taken += each.width + GAP
        runs.append([wanted[each] - each.x])
        while runs[1:] and fmean(runs[-2]) > fmean(runs[-1]):
            runs[-2:] = [runs[-2] + runs[-1]]
    for each, shift in zip(row, (fmean(run) for run in runs for _ in run), strict=True):
        each.x += min(max(shift, 0), width - taken)


def _heights(rows: Sequence[Sequence[_Place]]) -> tuple[list[float], list[float]]:
    """Return the top and the bottom of each row."""
    tops, bottoms, y = [], [], 0.0
    for row in rows:
        tops.append(y)
        y += max(each.height for each in row)
        bottoms.append(y)
        sideways = max((abs(each.x - e.x) for each in row for e in each.below), default=0)
        y += min(ROW_GAP_MIN + sideways / 7, ROW_GAP_MAX)
    return tops, bottoms


def _ports(chains: Sequence[Sequence[_Place]], are_down: Sequence[bool]) -> list[Point]:
    """Return the x at which each arrow meets its upper box and its lower box."""
    sides: dict[tuple[_Place, bool], set[tuple[float, bool]]] = defaultdict(set)
    ends = [
        [((chain[0], True), (chain[1].x, is_down)), ((chain[-1], False), (chain[-2].x, is_down))]
        for chain, is_down in zip(chains, are_down, strict=True)
    ]
    for side, port in (end for pair in ends for end in pair):
        sides[side].add(port)

    def x_of(side: tuple[_Place, bool], port: tuple[float, bool]) -> float:
        box, ports = side[0], sorted(sides[side])
        step = min(GAP, (box.width - GAP) / len(ports))
        return box.x + (ports.index(port) - (len(ports) - 1) / 2) * step

    return [(x_of(*upper), x_of(*lower)) for upper, lower in ends]
