"""Decides which scenarios a run tries: first those that every run must try, then the others."""

import math
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from kbroker.drills.catalogue import drill_of
from kbroker.drills.faults.fault import Does, Target

from .drawing import drawn_scenarios
from .fixed import fixed_part
from .hashing import hash_of
from .planning import Planned, Skipped, plan, why_impossible
from .round_robin import in_fair_order

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.drills.faults.profile import Profile
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.options import Options
    from kbroker.drills.options.values import Shard

    from .fixed import Fixed


@dataclass(frozen=True, slots=True, kw_only=True)
class Schedule:
    scenarios: Sequence[Scenario]  # of this shard, in their order
    search_s: float  # for those that are not essential
    essential: Collection[Scenario] = ()  # with the kept ones
    histories: Sequence[
        Sequence[Scenario]
    ] = ()  # kept failures that take several rounds of one start
    order: int | None = None  # the number that has shuffled the scenarios, if it matters
    drills: Sequence[Planned] = ()  # those to report
    fixed: Sequence[Fixed] = ()
    elsewhere: Collection[Fixed] = ()  # those of the `fixed` that are left to other shards


def schedule_of(options: Options, profile: Profile, drawn: int) -> Schedule:
    """Return the scenarios and drills of a run, in order. Raises InvalidArgument.

    `drawn` is a random number that shuffles the search unless the user has given --order.
    """
    has_cluster, only = options.allows_cluster, options.only
    whole = fixed_part(profile, options.kept, options.link_names, has_cluster=has_cluster)
    more = [scenario for each in whole for scenario in each.scenarios]
    drills = plan(profile, only, options.skip, has_cluster=has_cluster, more=more)
    chosen = dict.fromkeys(scenario for each in drills for scenario in each.drill.scenarios)
    fixed = [each._replace(scenarios=_of_shard(each, options)) for each in whole]
    # A service whose rebalance is skipped may be unable to run twice, which a takeover needs too.
    rebalances = (e for e in more if e.does(Does.START_SECOND) and not e.does(Does.TAKE_OVER))
    single = {each.service for each in rebalances if each not in chosen}
    essential = dict.fromkeys(
        scenario
        for each in fixed
        for scenario in each.scenarios
        if scenario in chosen
        if only
        or each.is_kept
        or not (scenario.does(Does.TAKE_OVER) and scenario.service in single)
    )
    own = [each for each in chosen if each in essential or _is_in_shard(each, options.shard)]
    is_sequence, search_s = options.is_sequence, options.search_s
    others = [each for each in own if each not in essential]
    # Without a limit all scenarios run, and the same order makes a run easier to compare.
    order = drawn if options.order is None and search_s < math.inf else options.order
    if search_s and not only:
        varied = _varied(options, profile, own, chosen, order or 0)
        others, drills = [*others, *varied], [*drills, *(Planned(drill_of(e)) for e in varied)]
    if not is_sequence:
        # A cluster costs a start, and the search goes on with the brokers that it finds.
        # With several jobs its round begins first, since it takes longest.
        first = sorted(essential, key=lambda each: each.wants_cluster == (options.jobs == 1))
        own = [*first, *in_fair_order(others, profile, order or 0, essential)]
    histories = (each.scenarios for each in fixed if each.is_kept and len(each.scenarios) > 1)
    return Schedule(
        scenarios=own,
        search_s=search_s,
        essential=essential.keys(),
        histories=[] if is_sequence else [e for e in histories if essential.keys() >= set(e)],
        order=order if others and search_s and not is_sequence else None,
        drills=_narrowed(drills, set(own if search_s else essential), has_search=search_s > 0),
        fixed=fixed,
        elsewhere=[a for a, b in zip(fixed, whole, strict=True) if b.scenarios and not a.scenarios],
    )


def _varied(
    options: Options,
    profile: Profile,
    own: Sequence[Scenario],
    chosen: Collection[Scenario],
    number: int,
) -> list[Scenario]:
    """Return variants of this shard's scenarios with other fault parameters or added load.

    Variants that --skip excludes are left out.
    """
    alone = (each.faults[0] for each in chosen if not each.is_drawn)
    loads = [each for each in alone if each.target is Target.LOAD]
    skipped = Skipped(options.skip, options.link_names, profile.services)

    def fits(scenario: Scenario) -> bool:
        is_free = scenario not in skipped and scenario not in chosen
        return is_free and why_impossible(scenario, profile, options.allows_cluster) is None

    return drawn_scenarios(own, loads, number, fits)


def _is_in_shard(scenario: Scenario, shard: Shard | None) -> bool:
    """Return True if a scenario belongs to the shard, by a hash of the scenario's name.

    Each shard has its own baseline run, which may count calls differently or find other names for
    groups, producers and topics. So the hash leaves out the call's number and those names.
    Otherwise two shards could each leave a scenario to the other.
    """
    if shard is None:
        return True
    name = str(replace(scenario, moment=replace(scenario.moment, number=1, aim="")))
    return hash_of(name) % shard.total == shard.number - 1


def _of_shard(fixed: Fixed, options: Options) -> tuple[Scenario, ...]:
    """Return those scenarios of `fixed` that belong to this run's shard.

    A sequence that the user has listed stays together, in the shard of its first scenario.
    """
    deciding = [fixed.scenarios[0] if fixed.is_kept else each for each in fixed.scenarios]
    pairs = zip(fixed.scenarios, deciding, strict=True)
    return tuple(scenario for scenario, decides in pairs if _is_in_shard(decides, options.shard))


def _narrowed(
    drills: Sequence[Planned], scenarios: set[Scenario], *, has_search: bool
) -> list[Planned]:
    """Restrict the drills to `scenarios`, and drop those that thereby become empty."""
    found = []
    for each in drills:
        left = tuple(scenario for scenario in each.drill.scenarios if scenario in scenarios)
        if left or (has_search and not each.drill.scenarios):
            found.append(each._replace(drill=each.drill._replace(scenarios=left)))
    return found
