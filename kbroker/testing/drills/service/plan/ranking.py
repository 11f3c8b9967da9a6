"""Draws the order of the search, since a budget seldom has room for all cells. It does no I/O."""

from __future__ import annotations

import math
from collections import Counter
from dataclasses import replace
from statistics import fmean
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.drills.catalogue import NAMED
from kbroker.harness.control.drills.troubles.moments import Link, Phase, Site
from kbroker.harness.control.drills.troubles.profile import HEARTBEAT_S, TIMER_S, Pace
from kbroker.harness.control.drills.troubles.trouble import OUTAGE_S

from .hashing import HASHES, hash_of
from .planning import link_numbers

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.harness.control.drills.troubles.cells import Cell
    from kbroker.harness.control.drills.troubles.moments import Callee
    from kbroker.harness.control.drills.troubles.profile import Profile

ROUND_S: Final = 0.5  # what a round costs besides the service's work and the trouble
NOVELTY: Final = 0.6  # what is left of a yield for each earlier cell with the same troubles

_PAIR_DIVISOR: Final = 8.0  # of the product of two promises: that of a common trouble
_PLAIN_PAIR: Final = 0.25  # what is left of the yield of a pair that mostly repeats its parts
# The weights assume this pace. The measured one differs in each run, and so would the order.
_USUAL_PACE: Final = Pace(start_s=3.0, work_s=0.2, commit_s=1.0)
_LINK_WEIGHT: Final = 3.0
# A call that makes a result matters more than one that only reads or keeps the group alive.
_WEIGHTS: Final[dict[Callee, float]] = {Site.WRITE: 2, Site.END: 2, Site.FETCH: 0.3, Site.BUSY: 4}


def in_order(cells: Collection[Cell], profile: Profile, number: int) -> list[Cell]:
    """Shuffle the cells by a number. The chance to come next is a cell's yield for its cost.

    Each cell draws by its own name, so a calm run that plans one more does not move the others.
    The cells for a cluster stay together, since each change of brokers costs a start.
    """
    usual = replace(profile, pace=_USUAL_PACE)
    named = {cell for each in NAMED.values() for cell in each.cells}
    worth = {each: _yield(each, usual, each in named) / cost_s(each, usual) for each in cells}
    turns = {each: _draw(number, str(each)) / worth[each] for each in cells}
    # Prefer a new kind of trouble to one that was tried already at another moment.
    counts: Counter[object] = Counter()
    for each in sorted(turns, key=turns.__getitem__):
        kind = (*each.troubles, each.moment.callee is Site.BUSY)
        turns[each] /= NOVELTY ** counts[kind]
        counts[kind] += 1
    on_cluster = [worth[each] for each in cells if each.wants_cluster]
    together = _draw(number, "cluster") / fmean(on_cluster or [1.0])
    return sorted(cells, key=lambda e: (together if e.wants_cluster else turns[e], turns[e]))


def cost_s(cell: Cell, profile: Profile) -> float:
    """Estimate how long a round takes."""
    pace, callee = profile.pace, cell.moment.callee
    starts = any(each.restarts for each in cell.troubles) or cell.moment.phase
    rebalances = 2 * any(each.starts_second for each in cell.troubles)
    return (
        ROUND_S
        + pace.work_s * (cell.backlog_copies or 1)
        + _trouble_s(cell)
        + pace.start_s * (bool(starts) + bool(rebalances))
        + HEARTBEAT_S * (rebalances + (callee is Site.HEARTBEAT))
        + pace.commit_lag_s * (callee in (Site.COMMIT, Site.DUE_COMMIT))
        + OUTAGE_S * (cell.wants_cluster or callee is Site.BUSY)
    )


def _trouble_s(cell: Cell) -> float:
    is_cut_short = cell.kills and cell.fault is not None and cell.lasts_s <= OUTAGE_S
    return min(cell.lasts_s, TIMER_S) if is_cut_short else cell.lasts_s


def _draw(number: int, name: str) -> float:
    """Return an exponentially distributed time.

    If several are divided by weights, the chance to be the shortest is in proportion to the weight.
    """
    return -math.log((hash_of(f"{number} {name}") + 1) / HASHES)


def _yield(cell: Cell, profile: Profile, is_named: bool) -> float:
    moment = cell.moment
    weight = _WEIGHTS.get(moment.callee, 1.0)
    if isinstance(moment.callee, Link):
        count = profile.calls.get((moment.phase, moment.callee), 1)
        numbers = link_numbers(count, profile, moment.phase)
        weight = _LINK_WEIGHT / (1 + abs(numbers[0] - moment.number))
    if moment.phase in (Phase.START, Phase.STOP):
        weight /= 2 * _LINK_WEIGHT
    for each in cell.troubles:
        weight *= each.promise
    # A named pair, such as a kill that only drops its call, is one trouble.
    if cell.parts and not is_named and cell.troubles[0] not in cell.troubles[1].leads_with:
        weight *= _PLAIN_PAIR
    return weight / (_PAIR_DIVISOR if len(cell.troubles) > 1 else 1)
