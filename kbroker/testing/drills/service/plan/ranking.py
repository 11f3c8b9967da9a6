"""Decides in which order to try cells, since a budget seldom has room for all. It does no I/O."""

from __future__ import annotations

from collections import Counter
from itertools import accumulate
from typing import TYPE_CHECKING, Final

from kbroker.testing.drills.service.events.habits import TIMER_S
from kbroker.testing.drills.service.troubles.cells import (
    BACKLOG_COPIES,
    FLAKY_S,
    LONG_OUTAGE_S,
    NEED_A_CLUSTER,
    OUTAGE_S,
    CallFault,
    Incident,
    Link,
    Oddity,
    Phase,
    Site,
)
from kbroker.testing.drills.service.troubles.named import NAMED

from .planning import link_numbers
from .waiting import HEARTBEAT_S

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.testing.drills.service.events.habits import Habits
    from kbroker.testing.drills.service.troubles.cells import Callee, Cell

BEFORE_CLUSTER: Final = 8  # the cells that are tried before those that need a cluster
BEFORE_CLUSTER_S: Final = 60  # by their estimates, which a slow service may exceed threefold
ROUND_S: Final = 0.5  # what a round costs besides the service's work and the trouble
NOVELTY: Final = 0.6  # what is left of a yield for each earlier cell with the same troubles

_F: Final = CallFault
_I: Final = Incident
# How likely each trouble is to expose a bug, relative to the others. These are estimates and not
# measurements, and decide only the order.
_YIELDS: Final[dict[object, float]] = {
    **{_F.DOWN: 8, _F.RESET: 4, _F.LOST_RESPONSE: 3, _F.DELAYED: 2, _F.PARTITION_DOWN: 2},
    **{_F.SPLIT: 2, _F.LONG_DOWN: 12, _F.RECORD_DOWN: 6, _F.FLAKY: 8},
    **{_I.SIGKILL: 8, _I.SIGTERM: 8, _I.ROLLING_RESTART: 20, _I.MOVE: 3, _I.EVICTION: 4},
    **{_I.SECOND_INSTANCE: 6, _I.FREEZE: 2, _I.REJECTION: 8, _I.BLACKOUT: 20},
    **{Oddity.UNREADABLE: 2, Oddity.BACKLOG: 40},
}
_LINK_WEIGHT: Final = 3.0
# A call that makes a result matters more than one that only reads or keeps the group alive.
_WEIGHTS: Final[dict[Callee, float]] = {Site.WRITE: 2, Site.END: 2, Site.FETCH: 0.3, Site.BUSY: 4}
# These reach code that neither trouble reaches alone, such as a retry that a stop cuts short.
_LEADING_PAIRS: Final = {
    *((_F.DOWN, each) for each in (_I.SIGTERM, _I.SECOND_INSTANCE, _I.REJECTION)),
    *((_F.RECORD_DOWN, each) for each in (_I.SIGTERM, _I.SIGKILL)),
    *((_F.FLAKY, each) for each in (_I.SIGTERM, _I.SECOND_INSTANCE)),
}


def in_order(cells: Collection[Cell], habits: Habits) -> list[Cell]:
    """Put single troubles before pairs, and each by its yield for its cost.

    The best cell of each leading pair counts as a single trouble. The cells for a cluster stay
    together, since each change of brokers costs a start. They come early, so that even a slow
    service gets its rolling restart.
    """
    ranked = _ranked(cells, habits)
    # A kill that only drops its call, or a marker that only matters at a start, is one trouble.
    early = {cell for each in NAMED.values() for cell in each.cells}
    best = {(each.fault, each.incident): each for each in reversed(ranked)}
    early.update(best[each] for each in _LEADING_PAIRS & best.keys())
    singles = [each for each in ranked if not each.parts or each in early]
    pairs = [each for each in ranked if each.parts and each not in early]
    plain = [each for each in singles if not wants_cluster(each)]
    ends_s = accumulate(cost_s(each, habits) for each in plain[:BEFORE_CLUSTER])
    count = sum(each <= BEFORE_CLUSTER_S for each in ends_s)
    return [
        *plain[:count],
        *filter(wants_cluster, singles),
        *plain[count:],
        *sorted(pairs, key=wants_cluster),
    ]


def wants_cluster(cell: Cell) -> bool:
    return cell.incident in (*NEED_A_CLUSTER, _I.ROLLING_RESTART)


def cost_s(cell: Cell, habits: Habits) -> float:
    """Estimate how long a round takes."""
    pace, callee = habits.pace, cell.moment.callee
    starts = cell.incident in (_I.SIGKILL, _I.SIGTERM) or cell.moment.phase
    rebalances = {_I.SECOND_INSTANCE: 2, _I.FREEZE: 2}.get(cell.incident, 0)
    return (
        ROUND_S
        + pace.work_s * (BACKLOG_COPIES if cell.oddity is Oddity.BACKLOG else 1)
        + _trouble_s(cell)
        + pace.start_s * (bool(starts) + bool(rebalances))
        + HEARTBEAT_S * (rebalances + (callee is Site.HEARTBEAT))
        + pace.commit_lag_s * (callee in (Site.COMMIT, Site.DUE_COMMIT))
        + OUTAGE_S * (wants_cluster(cell) or callee is Site.BUSY)
    )


def _trouble_s(cell: Cell) -> float:
    if cell.is_long:
        return LONG_OUTAGE_S
    if cell.fault is _F.FLAKY:
        return FLAKY_S
    if cell.fault.is_outage or cell.fault is _F.DELAYED or cell.incident is _I.REJECTION:
        return TIMER_S if cell.incident is _I.SIGKILL else OUTAGE_S
    return 0.0


def _ranked(cells: Collection[Cell], habits: Habits) -> list[Cell]:
    """Prefer a new kind of trouble to one that was tried already at another moment."""
    worth = {each: _yield(each, habits) / cost_s(each, habits) for each in cells}
    counts: Counter[object] = Counter()
    for each in sorted(worth, key=lambda each: -worth[each]):
        kind = (*each.troubles, each.moment.callee is Site.BUSY)
        worth[each] *= NOVELTY ** counts[kind]
        counts[kind] += 1
    return sorted(worth, key=lambda each: -worth[each])


def _yield(cell: Cell, habits: Habits) -> float:
    moment = cell.moment
    weight = _WEIGHTS.get(moment.callee, 1.0)
    if isinstance(moment.callee, Link):
        count = habits.calls.get((moment.phase, moment.callee), 1)
        numbers = link_numbers(count, habits, moment.phase)
        weight = _LINK_WEIGHT / (1 + abs(numbers[0] - moment.number))
    if moment.phase in (Phase.START, Phase.STOP):
        weight /= 2 * _LINK_WEIGHT
    for each in cell.troubles:
        weight *= _YIELDS.get(each, 1.0)
    return weight / (_YIELDS[_F.DOWN] if len(cell.troubles) > 1 else 1)
