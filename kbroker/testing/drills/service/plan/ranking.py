"""Decides in which order to try cells, since a budget seldom has room for all. It does no I/O."""

from __future__ import annotations

from collections import Counter
from itertools import accumulate
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.drills.catalogue import NAMED
from kbroker.harness.control.drills.troubles.moments import Link, Phase, Site
from kbroker.harness.control.drills.troubles.profile import HEARTBEAT_S, TIMER_S
from kbroker.harness.control.drills.troubles.trouble import OUTAGE_S

from .planning import link_numbers

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.harness.control.drills.troubles.cells import Cell
    from kbroker.harness.control.drills.troubles.moments import Callee
    from kbroker.harness.control.drills.troubles.profile import Profile

BEFORE_CLUSTER: Final = 8  # the cells that are tried before those that need a cluster
BEFORE_CLUSTER_S: Final = 60  # by their estimates, which a slow service may exceed threefold
ROUND_S: Final = 0.5  # what a round costs besides the service's work and the trouble
NOVELTY: Final = 0.6  # what is left of a yield for each earlier cell with the same troubles

_PAIR_DIVISOR: Final = 8.0  # of the product of two promises: that of a common trouble
_LINK_WEIGHT: Final = 3.0
# A call that makes a result matters more than one that only reads or keeps the group alive.
_WEIGHTS: Final[dict[Callee, float]] = {Site.WRITE: 2, Site.END: 2, Site.FETCH: 0.3, Site.BUSY: 4}


def in_order(cells: Collection[Cell], profile: Profile) -> list[Cell]:
    """Put single troubles before pairs, and each by its yield for its cost.

    The best cell of each leading pair counts as a single trouble. The cells for a cluster stay
    together, since each change of brokers costs a start. They come early, so that even a slow
    service gets its rolling restart.
    """
    ranked = _ranked(cells, profile)
    # A kill that only drops its call, or a marker that only matters at a start, is one trouble.
    early = {cell for each in NAMED.values() for cell in each.cells}
    best = {each.troubles: each for each in reversed(ranked) if each.parts}
    early.update(cell for (first, *others), cell in best.items() if first in others[0].leads_with)
    singles = [each for each in ranked if not each.parts or each in early]
    pairs = [each for each in ranked if each.parts and each not in early]
    plain = [each for each in singles if not each.wants_cluster]
    ends_s = accumulate(cost_s(each, profile) for each in plain[:BEFORE_CLUSTER])
    count = sum(each <= BEFORE_CLUSTER_S for each in ends_s)
    return [
        *plain[:count],
        *(each for each in singles if each.wants_cluster),
        *plain[count:],
        *sorted(pairs, key=lambda each: each.wants_cluster),
    ]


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


def _ranked(cells: Collection[Cell], profile: Profile) -> list[Cell]:
    """Prefer a new kind of trouble to one that was tried already at another moment."""
    worth = {each: _yield(each, profile) / cost_s(each, profile) for each in cells}
    counts: Counter[object] = Counter()
    for each in sorted(worth, key=lambda each: -worth[each]):
        kind = (*each.troubles, each.moment.callee is Site.BUSY)
        worth[each] *= NOVELTY ** counts[kind]
        counts[kind] += 1
    return sorted(worth, key=lambda each: -worth[each])


def _yield(cell: Cell, profile: Profile) -> float:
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
    return weight / (_PAIR_DIVISOR if len(cell.troubles) > 1 else 1)
