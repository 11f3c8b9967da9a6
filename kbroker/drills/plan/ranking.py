"""Puts scenarios in a weighted random order, since the time budget seldom covers them all.

Favoring faults that made the service send a new sequence of calls did not find known bugs sooner.
Moving their variants forward took 1.2 times as long, though it helped with a bug that needs a pair
of faults. Only postponing the variants of other faults took 1.1 times as long. (Geometric means
over three buggy Python services that were not used for tuning, from 40 orders simulated with
`cost_s`. 366 scenarios had recorded outcomes and calls, and the others took those of similar
scenarios.)
"""

import math
from collections import Counter
from dataclasses import replace
from itertools import accumulate
from typing import TYPE_CHECKING, Final

from kbroker.drills.catalogue import NAMED
from kbroker.drills.faults.fault import OUTAGE_S, Does, Target
from kbroker.drills.faults.moments import Link, Phase, Site
from kbroker.drills.faults.profile import HEARTBEAT_S, TIMER_S, Pace

from .hashing import HASHES, hash_of
from .planning import link_numbers

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from kbroker.drills.faults.moments import Callee
    from kbroker.drills.faults.profile import Profile
    from kbroker.drills.faults.scenarios import Scenario

ROUND_S: Final = 0.5  # what a round costs besides the service's work and the fault
NOVELTY: Final = 0.6  # what is left of a yield for each earlier scenario with the same faults
LARGER_SHARE: Final = 0.5  # of the time after the plain kinds, for sizes that have not come yet
LONG_WAIT_S: Final = 55.0  # from just below the timeouts of a minute
CLUSTER_SCENARIOS: Final = 4  # on one start
BACKLOG_S: Final = 60.0  # for which a search follows a drawn backlog, if the service works on
RECORD_S: Final = 0.0002  # for kbroker to make and to judge a record of a backlog

_ALIKE_MAX: Final = 100  # so that the power of NOVELTY stays above 0
_DRAWN: Final = 0.3  # what is left of a yield with a smaller size, with a load, or for a sized pair
_PAIR_DIVISOR: Final = 8.0  # of the product of two promises: that of a common fault
_PLAIN_PAIR: Final = 0.25  # what is left of the yield of a pair that mostly repeats its parts
# The weights assume this pace. The measured one differs in each run, and so would the order.
_USUAL_PACE: Final = Pace(start_s=3.0, work_s=0.2, busy_s=0.02, commit_s=1.0)
_LINK_WEIGHT: Final = 3.0
# A call that makes a result matters more than one that only reads or keeps the group alive.
_WEIGHTS: Final[dict[Callee, float]] = {Site.WRITE: 2, Site.END: 2, Site.FETCH: 0.3, Site.BUSY: 4}


def in_order(
    scenarios: Collection[Scenario], profile: Profile, number: int, tried: Collection[Scenario] = ()
) -> list[Scenario]:
    """Shuffle the scenarios with the random seed `number`.

    Scenarios whose faults the Kafka client library should handle by itself come last.
    """
    own, absorbed = ([e for e in scenarios if e.is_absorbed == wanted] for wanted in (False, True))
    return [*_shuffled(own, profile, number, tried), *_shuffled(absorbed, profile, number, tried)]


def _shuffled(
    scenarios: Collection[Scenario], profile: Profile, number: int, tried: Collection[Scenario]
) -> list[Scenario]:
    """Return the scenarios in a weighted random order that tries each kind of fault early.

    First comes one scenario of each kind that is not in `tried`. Faults with larger parameters,
    such as a longer outage, follow, mixed with all other scenarios. The weight is the estimated
    chance per second of finding a bug. The random numbers are hashes of `number` and each name, so
    adding a scenario hardly moves the others.
    """
    usual = replace(profile, pace=_USUAL_PACE)
    named = {scenario for each in NAMED.values() for scenario in each.scenarios}
    costs = {each: cost_s(each, usual) for each in scenarios}
    yields = {each: _yield(each, usual, each in named) for each in scenarios}
    turns = {each: _draw(number, str(each)) / yields[each] for each in scenarios}
    # A long wait has a job of its own, so it costs the other scenarios nothing.
    long = {each: turns[each] for each in scenarios if is_long_wait(each)}
    # Whatever they cost, or the largest sizes would never be drawn.
    firsts = _firsts(sorted((e for e in scenarios if e not in long), key=turns.__getitem__), tried)
    plain = {e: _spread(number, e) * costs[e] / yields[e] for e in firsts if e == e.plain}
    larger = {each: turns[each] * costs[each] for each in firsts if each not in plain}
    # A smaller size is not preferred to the default for being cheaper.
    others = (e for e in scenarios if e not in plain and e not in larger and e not in long)
    rest = {each: turns[each] * max(costs[each], cost_s(each.plain, usual)) for each in others}
    # Each list is laid out on the time that it may take, and then they are merged.
    due: dict[Scenario, float] = {}
    parts = (_by_turn(larger, _sizes), _by_turn(rest, _faults))
    for ordered, share in zip(parts, (LARGER_SHARE, 1 - LARGER_SHARE), strict=True):
        due.update(zip(ordered, accumulate(costs[each] / share for each in ordered), strict=True))
    return [
        *with_clusters_together(sorted(plain, key=plain.__getitem__)),
        *with_clusters_together(sorted(due, key=due.__getitem__)),
        *_by_turn(long, _faults),
    ]


def _firsts(scenarios: Sequence[Scenario], tried: Collection[Scenario]) -> list[Scenario]:
    """Return the first scenario of each kind of fault that is not in `tried`.

    If a fault is then still in no chosen or tried scenario, one that contains it is added.
    """
    by_kind: dict[object, Scenario | None] = dict.fromkeys([None, *map(_kind, tried)])
    for each in scenarios:
        by_kind.setdefault(_kind(each), each)
    firsts = [each for each in by_kind.values() if each is not None]
    met = {fault.plain for each in (*tried, *firsts) for fault in each.faults}
    for each in scenarios:
        if not (each.is_drawn or met.issuperset(each.faults)):
            firsts.append(each)
            met.update(each.faults)
    return firsts


def is_long_wait(scenario: Scenario) -> bool:
    return scenario.wait_s >= LONG_WAIT_S


def _kind(scenario: Scenario) -> tuple[object, ...] | None:
    """Return a key that groups scenarios by their fault, and by which parameters are enlarged.

    Faults in calls to different servers get different keys, since different code handles them.
    Returns None for a parameter below its default. Also returns None for several faults together,
    except for a pair with unusual input that is marked to be tried early.
    """
    if (
        scenario.unusual_input
        and scenario.leads
        and scenario == scenario.plain
        and not scenario.faults[2:]
    ):
        return scenario.faults
    fault, *others = scenario.faults
    is_smaller = any(value < size.default for size, value in fault.chosen.items())
    link = (
        scenario.moment.callee
        if isinstance(scenario.moment.callee, Link) and fault.call_fault
        else None
    )
    return None if others or is_smaller else (fault.plain, link, *fault.chosen)


def _faults(scenario: Scenario) -> object:
    usual = scenario.parts[0] if scenario.parts and scenario.of(Target.LOAD) else scenario
    return usual.plain.faults, scenario.moment.callee is Site.BUSY


def _sizes(scenario: Scenario) -> object:
    """Return the names of a scenario's non-default fault parameters.

    Scenarios with equal names, such as all with a longer duration, are spread out in the order, so
    that they do not use up one parallel job's time.
    """
    return tuple(size.name for each in scenario.faults for size in each.chosen)


def _by_turn(
    turns: Mapping[Scenario, float], likeness: Callable[[Scenario], object]
) -> list[Scenario]:
    """Sort scenarios by their value in `turns`, but postpone those that resemble earlier ones.

    Two scenarios resemble each other if `likeness` returns the same key for both.
    """
    counts: Counter[object] = Counter()
    later = {}
    for each in sorted(turns, key=turns.__getitem__):
        alike = likeness(each)
        later[each] = turns[each] / NOVELTY ** min(counts[alike], _ALIKE_MAX)
        counts[alike] += 1
    return sorted(later, key=later.__getitem__)


def with_clusters_together(scenarios: Sequence[Scenario]) -> list[Scenario]:
    """Reorder scenarios so that those that want a multi-node cluster come in small batches.

    Switching between one broker and a cluster requires a restart.
    """
    places = {each: at for at, each in enumerate(scenarios)}
    on_cluster = [each for each in scenarios if each.wants_cluster]
    for at, each in enumerate(on_cluster):
        places[each] = places[on_cluster[at - at % CLUSTER_SCENARIOS]]
    return sorted(scenarios, key=places.__getitem__)


def cost_s(scenario: Scenario, profile: Profile) -> float:
    """Estimate how many seconds it takes to run a scenario once."""
    pace, callee = profile.pace, scenario.moment.callee
    starts = scenario.does(Does.RESTART) or scenario.moment.phase
    rebalances = 2 * scenario.does(Does.START_SECOND)
    return (
        ROUND_S
        + pace.work_s
        + min(scenario.backlog_copies * (pace.busy_s + RECORD_S * profile.seed_records), BACKLOG_S)
        + _fault_s(scenario)
        + scenario.load.wait_s
        + pace.start_s * (bool(starts) + bool(rebalances) + scenario.is_last)
        + HEARTBEAT_S * (rebalances + (callee is Site.HEARTBEAT))
        + pace.commit_lag_s * (callee in (Site.COMMIT, Site.DUE_COMMIT))
        + OUTAGE_S * (scenario.wants_cluster or callee is Site.BUSY)
    )


def _fault_s(scenario: Scenario) -> float:
    is_cut_short = (
        scenario.kills and scenario.call_fault is not None and scenario.lasts_s <= OUTAGE_S
    )
    return min(scenario.lasts_s, TIMER_S) if is_cut_short else scenario.lasts_s


def _draw(number: int, name: str) -> float:
    """Return an exponentially distributed number, derived from the random seed and a name.

    If such numbers are divided by weights, each one's chance to be the smallest is in proportion to
    its weight.
    """
    return -math.log((hash_of(f"{number} {name}") + 1) / HASHES)


def _spread(number: int, scenario: Scenario) -> float:
    """Return a pseudo-random factor from 1 to 2, so that short runs vary in the faults they try."""
    return 1 + hash_of(f"{number} spread {scenario}") / HASHES


def _yield(scenario: Scenario, profile: Profile, is_named: bool) -> float:
    if scenario.is_drawn:
        simpler = (
            scenario.parts[0] if scenario.parts and scenario.of(Target.LOAD) else scenario.plain
        )
        return _yield(simpler, profile, is_named) * (1.0 if _kind(scenario) else _DRAWN)
    moment = scenario.moment
    weight = _WEIGHTS.get(moment.callee, 1.0)
    if isinstance(moment.callee, Link):
        count = profile.calls.get((moment.phase, moment.callee), 1)
        numbers = link_numbers(count, profile, moment.phase)
        weight = _LINK_WEIGHT / (1 + abs(numbers[0] - moment.number))
    if moment.phase in (Phase.START, Phase.STOP):
        weight /= 2 * _LINK_WEIGHT
    for each in scenario.faults:
        weight *= each.promise
    # A named pair, such as a kill that only drops its call, is one fault.
    if scenario.parts and not is_named and not scenario.leads:
        weight *= _PLAIN_PAIR
    return weight / (_PAIR_DIVISOR if len(scenario.faults) > 1 else 1)
