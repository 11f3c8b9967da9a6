"""Decides which scenarios are possible for a service, given the calls of its baseline run."""

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.text import suggestion
from kbroker.drills.catalogue import (
    BASELINE,
    NAMED,
    common_faults,
    drill_named,
    drill_of,
    own_faults,
)
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.fault import Does, Nodes, Pairing, Spread, Target
from kbroker.drills.faults.moments import LOOKUPS, OF_ADMINS, CallMoment, Link, Phase, Site
from kbroker.drills.faults.names import (
    parse_scenario,
    split_service,
    why_misspelled,
    why_unknown_service,
)
from kbroker.drills.faults.scenarios import Scenario, why_illegal
from kbroker.drills.wording import BASELINE_IS_NEEDED
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN

from .targets import at_each_aim, variants, why_no_aim

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

    from kbroker.drills.catalogue import NamedDrill
    from kbroker.drills.faults.moments import Callee
    from kbroker.drills.faults.profile import Profile

MOMENTS_MAX: Final = 4  # of one link in one phase
WORK_PERCENT: Final = 30  # of the timed moment that is planned besides those of named drills

_NOT_CALLED: Final[dict[Callee, str]] = {
    Site.FETCH: "nothing was fetched",
    Site.WRITE: "nothing was produced",
    Site.COMMIT: "nothing was committed",
    **dict.fromkeys((Site.END, Site.ENLIST, Site.INIT), "no transaction was made"),
}


class Planned(NamedTuple):
    """A drill with only its possible scenarios. If none is possible, `reason` says why."""

    drill: NamedDrill
    reason: str | None = None


class Skipped:
    """The scenarios that --skip excludes: by their name, their service or their fault's drill."""

    def __init__(
        self, skip: Sequence[str], links: Collection[str], services: Collection[str]
    ) -> None:
        """Parse the names given to --skip. Raises InvalidArgument for an unknown name."""
        spared = {name: split_service(name)[0] for name in skip if _names_service(name)}
        for name in spared:
            _check_service(name, services)
        scenarios = (scenario_named(name, links, services) for name in skip if name not in spared)
        self._services, self._scenarios = set(spared.values()), set(filter(None, scenarios))
        drills = filter(None, map(drill_named, skip))
        self._faults = {(e.service, fault) for e in drills for fault in own_faults(e)}

    def __contains__(self, scenario: Scenario) -> bool:
        return self.has(scenario, None)

    def has(self, scenario: Scenario, drill: NamedDrill | None) -> bool:
        """Return True if --skip excludes a scenario, within `drill` if one is given.

        Skipping one drill does not remove the fault that defines another: `early-eviction` still
        runs if `eviction` is skipped.
        """
        if scenario.service in self._services or any(
            e.stands_for(scenario) for e in self._scenarios
        ):
            return True
        faults = {*scenario.plain.faults} - (common_faults(drill) if drill else set())
        return any((name, e) in self._faults for e in faults for name in ("", scenario.service))


def chosen_drills(
    only: Sequence[str], skip: Sequence[str], links: Collection[str], services: Collection[str] = ()
) -> list[NamedDrill]:
    """Return the drills that --only and --skip select. Raises InvalidArgument.

    This needs no baseline run, so it leaves out the drills that are derived from the service's
    calls.
    """
    if BASELINE.name in skip:
        raise InvalidArgument(BASELINE_IS_NEEDED)
    # A scenario has several spellings, such as lasts=2m and lasts=120s.
    scenarios = dict.fromkeys(scenario_named(name, links, services) for name in only)
    skipped = Skipped(skip, links, services)
    named = [each for each in NAMED.values() if each.name in only or not only]
    named += filter(None, (drill_named(name) for name in dict.fromkeys(only) if name not in NAMED))
    return [
        *(each for each in named if not _is_skipped(each, each.service, skip)),
        *(drill_of(each) for each in scenarios if each is not None and each not in skipped),
    ]


def plan(
    profile: Profile,
    only: Sequence[str],
    skip: Sequence[str],
    *,
    has_cluster: bool,
    more: Sequence[Scenario] = (),
) -> list[Planned]:
    """Return the drills that --only and --skip select, each with its possible scenarios.

    Without --only, every other possible scenario gets a drill of its own. That includes the
    scenarios in `more`, even if no fault's definition asks for them.
    """
    every = (profile, *profile.services.values())
    links = {str(callee) for each in every for _, callee in each.calls if isinstance(callee, Link)}
    skipped = Skipped(skip, links, profile.services)

    def is_possible(scenario: Scenario) -> bool:
        return why_impossible(scenario, profile, has_cluster) is None

    chosen = chosen_drills(only, skip, links, profile.services)
    drills = [_fitted(each, profile) for each in chosen if drill_named(each.name)]
    given = [each.scenarios[0] for each in chosen if not drill_named(each.name)]
    drills += map(drill_of, _in_sequence(given, profile, is_possible))
    if not only:
        taken = {
            scenario for each in NAMED.values() for scenario in _fitted(each, profile).scenarios
        }
        unwanted = {
            scenario
            for each in filter(None, map(drill_named, skip))
            for scenario in _fitted(each, profile).scenarios
        }
        # Skipping an input or a load skips it beside a restart and within a backlog too.
        wanted = (
            each
            for each in _of_each_service(profile, _scenarios)
            if not (each.unusual_input and any(e in unwanted or e in skipped for e in each.parts))
        )
        others = (e for e in dict.fromkeys([*wanted, *more]) if e not in taken and e not in skipped)
        drills += map(drill_of, filter(is_possible, others))
    found = []
    for each in drills:
        reasons = {
            scenario: _NOT_CALLED[Site.END]
            if each.needs_transactions and not profile.of(scenario.service).has_transactions
            else why_impossible(scenario, profile, has_cluster)
            for scenario in each.scenarios
        }
        possible = [scenario for scenario, reason in reasons.items() if reason is None]
        named = drill_named(each.name)
        scenarios = tuple(
            e for e in possible if not (skipped.has(e, named) or _is_skipped(each, e.service, skip))
        )
        reason = (
            None
            if scenarios
            else "--skip leaves it out"
            if possible
            else reasons[each.scenarios[0]]
        )
        found.append(Planned(each._replace(scenarios=scenarios), reason))
    return found


def why_impossible(scenario: Scenario, profile: Profile, has_cluster: bool) -> str | None:
    """Return why a scenario cannot happen to the service, or None if it can.

    With several services, `profile` must describe the whole system.
    """
    if not has_cluster and any(each.nodes is Nodes.CLUSTER_NEEDED for each in scenario.faults):
        return f"it needs a cluster: add --nodes {CLUSTER_NODES_MIN}"
    own = profile.of(scenario.service)
    if scenario.service and not own.reads and scenario.does(Does.START_SECOND):
        return "the service reads no topic, and so has no rebalance"
    return (
        _why_no_moment(scenario.moment, own)
        or why_no_aim(scenario.moment, own)
        or _why_no_fit_call(scenario, own)
        or next(_unmet_needs(scenario, profile), None)
    )


def _unmet_needs(scenario: Scenario, profile: Profile) -> Iterator[str]:
    for fault in scenario.faults:
        # A load comes with the system's input, whichever service meets the other faults.
        own = profile if fault.target is Target.LOAD else profile.of(scenario.service)
        for need in fault.needs:
            others = profile.services.values() if need.is_of_all else ()
            if not all(need.is_met(scenario, each) for each in (own, *others)):
                yield need.missing


def _why_no_moment(moment: CallMoment, profile: Profile) -> str | None:
    callee, phase = moment.callee, Phase.WORKING if moment.phase is Phase.FIRST else moment.phase
    if moment.is_timed:
        return None
    if moment.is_in_rejoin and (not profile.has_group or profile.has_streams_group):
        return "the service has no consumer group from which it can be evicted"
    if moment.is_in_rejoin or moment.is_in_fresh_start:
        phase = Phase.START  # it makes the calls that it made then
    if callee is Site.HEARTBEAT:
        return None if profile.has_group else "the service has no consumer group"
    if callee is Site.DUE_COMMIT:
        commits = profile.calls.get((phase, Site.COMMIT), 0)
        if commits >= profile.record_count or profile.has_transactions or profile.has_share_group:
            return "the service does not commit by a timer"
        callee = Site.COMMIT
    if profile.calls.get((phase, callee)):
        return None
    if phase is Phase.WORKING and callee in _NOT_CALLED:
        return _NOT_CALLED[callee]
    return "the baseline run made no such call"


def _why_no_fit_call(scenario: Scenario, profile: Profile) -> str | None:
    callee, call_fault = scenario.moment.callee, scenario.call_fault
    if callee is Site.WRITE and profile.acks == {0} and scenario.needs_acks:
        return "no write waited for its acknowledgement"
    is_to_leader = profile.has_share_group and callee in (Site.FETCH, Site.COMMIT)
    if (
        is_to_leader
        and call_fault
        and call_fault.condition
        and "ShareFetch" not in call_fault.condition.errors
    ):
        return "the fetches and acknowledgements of a share group do not get that error"
    if call_fault is None or not isinstance(callee, Link):
        return None
    if call_fault.link_effect(is_http=callee in profile.http_links) is None:
        return f"the calls to {callee} are not plain HTTP"
    if call_fault.spread is Spread.RECORD and callee not in profile.links_with_ids:
        return f"no call to {callee} shows an id of the seed file"
    return None


def scenario_named(
    name: str, links: Collection[str], services: Collection[str] = ()
) -> Scenario | None:
    """Parse a scenario's name, or return None if it names a drill. Raises InvalidArgument."""
    _check_service(name, services)
    service, rest = split_service(name)
    if _names_service(name):
        raise InvalidArgument(f"{name} needs a drill or a scenario, as in {name}deployment.")
    if service and rest in NAMED and all(each.hits_all for each in NAMED[rest].scenarios):
        raise InvalidArgument(f"The drill {rest} hits all services, and so names none.")
    if rest in NAMED or name == BASELINE.name:
        return None
    if (scenario := parse_scenario(name, links)) is None:
        choices = f" Name {BASELINE.name}, a scenario, or a drill that --service --list shows."
        hint = suggestion(rest, [BASELINE.name, *NAMED]) or choices
        reason = why_misspelled(name, links) or f"Unknown drill {rest[:200]!r}.{hint}"
        raise InvalidArgument(reason)
    if conflict := why_illegal(scenario):
        raise InvalidArgument(f"The parts of the scenario {name} do not go together: {conflict}.")
    return scenario


def _check_service(name: str, services: Collection[str]) -> None:
    if reason := why_unknown_service(name, services):
        raise InvalidArgument(reason)


def _names_service(name: str) -> bool:
    """Return True for a name such as `payments:`, which --skip takes for a whole service."""
    service, rest = split_service(name)
    return bool(service) and not rest


def _is_skipped(drill: NamedDrill, service: str, skip: Sequence[str]) -> bool:
    """Return True if --skip lists this built-in drill, for all services or for `service`."""
    name = split_service(drill.name)[1]
    return name in NAMED and (name in skip or f"{service}:{name}" in skip)


def _in_sequence(
    scenarios: Sequence[Scenario], profile: Profile, is_possible: Callable[[Scenario], bool]
) -> list[Scenario]:
    """Return the --only scenarios in order, once per service, group, producer or topic to target.

    A scenario that is possible for no target is kept once, so that the report can say why.
    """
    histories = variants(scenarios, profile)
    fitting = [list(filter(is_possible, each)) or each[:1] for each in zip(*histories, strict=True)]
    found = (e for each in histories for e, fit in zip(each, fitting, strict=True) if e in fit)
    return list(dict.fromkeys(found))


def _of_each_service(
    profile: Profile, scenarios_of: Callable[[Profile], Iterable[Scenario]], only: str = ""
) -> list[Scenario]:
    """Collect the scenarios that `scenarios_of` returns for each service, or just for `only`.

    Each scenario is expanded for every group, producer or topic that it can target. Scenarios that
    affect all services at once are derived from the `Profile` of the whole system.
    """
    if not profile.services:
        found = list(scenarios_of(profile))
    else:
        found = [
            scenario.in_service(name)
            for name in ([only] if only else profile.services)
            for scenario in scenarios_of(profile.of(name))
            if not scenario.hits_all
        ]
        found += (each for each in scenarios_of(profile) if each.hits_all and not only)
    return [each for scenario in found for each in at_each_aim(scenario, profile)]


def _fitted(drill: NamedDrill, profile: Profile) -> NamedDrill:
    """Adapt a built-in drill's scenarios to the services under test.

    This adds scenarios for calls through --link proxies, and drops those triggered by elapsed time
    if the service does not need them.
    """

    def scenarios_of(own: Profile) -> list[Scenario]:
        more = [Scenario(each, drill.at_links) for each in link_moments(own) if drill.at_links]
        kept = (
            e
            for e in drill.scenarios
            if e.moment.callee is not Site.WORK or own.needs_timed_moments
        )
        return [*kept, *more]

    return drill._replace(scenarios=tuple(_of_each_service(profile, scenarios_of, drill.service)))


def _scenarios(profile: Profile) -> Iterator[Scenario]:
    """Yield the legal scenarios that combine each fault with the baseline run's requests and calls.

    Each fault's definition says where it is worth injecting. The caller must still check which of
    the scenarios are possible for this service.
    """
    sites = (Site.IDLE, Site.BUSY, Site.HEARTBEAT, Site.DUE_COMMIT)
    moments = [
        *_moments(profile, Phase.WORKING),
        *map(CallMoment, sites),
        *[CallMoment(Site.WORK, WORK_PERCENT)] * profile.needs_timed_moments,
        *map(CallMoment, (Site.JOIN, Site.SYNC, Site.OFFSETS)),
        CallMoment(Site.COMMIT, phase=Phase.FIRST),
        *(CallMoment(each, phase=Phase.FIRST) for each in (Site.LIST_OFFSETS, Site.CREATE)),
        *_moments(profile, Phase.START),
        *_moments(profile, Phase.STOP),
    ]
    faults = FAULTS.values()
    others = [each for each in faults if each.target is Target.CALL or each.prepare]
    paired = [each for each in faults if each.pairing != Pairing()]
    for moment in moments:
        singles = [(each,) for each in faults if each.planned(moment)]
        pairs = [(a, b) for a in others for b in paired if b.pairing.planned(moment, a)]
        in_order = (tuple(sorted(each, key=lambda e: e.target.value)) for each in pairs)
        scenarios = (Scenario(moment, each) for each in (*singles, *in_order))
        yield from (each for each in scenarios if why_illegal(each) is None)
    # A fault before any input costs a new start, so plan only those that cannot happen later.
    early = (each for each in faults if Phase.WORKING not in each.phases)
    scenarios = (Scenario(CallMoment(Site.IDLE, phase=Phase.FIRST), (each,)) for each in early)
    yield from (each for each in scenarios if why_illegal(each) is None)


def _moments(profile: Profile, phase: Phase) -> Iterator[CallMoment]:
    for (of_phase, callee), count in profile.calls.items():
        if of_phase is phase and _comes_again(callee, phase, profile):
            numbers = link_numbers(count, profile, phase) if isinstance(callee, Link) else [1]
            yield from (CallMoment(callee, each, phase) for each in numbers)


def _comes_again(callee: Callee, phase: Phase, profile: Profile) -> bool:
    """Return True if a request seen in `phase` of the baseline run will recur in later runs."""
    if callee is Site.LIST_OFFSETS:  # a later start has committed offsets, unless it never commits
        return phase is Phase.START and profile.pace.commit_s is None
    if callee in OF_ADMINS:  # a later start may find its topics, and create none
        return phase is Phase.WORKING or (phase is Phase.START and callee is not Site.CREATE)
    if callee is Site.HEARTBEAT:  # with KIP-848 and in a share group, the first one joins
        return phase is Phase.START and profile.is_assigned_by_heartbeats
    if callee in LOOKUPS:
        return phase is (Phase.STOP if callee is Site.LEAVE else Phase.START)
    return (phase, callee) != (Phase.STOP, Site.FETCH)


def link_moments(profile: Profile) -> list[CallMoment]:
    """Return, for each proxied server (--link), one of the service's calls to inject a fault at.

    The call is one that the service makes while it processes input, and is the same in every run.
    If several records share a call, the first call is chosen, since the number of batches varies.
    """
    found = []
    for (phase, callee), count in profile.calls.items():
        if phase is Phase.WORKING and isinstance(callee, Link):
            is_batched = not round(count / profile.record_count)
            number = 1 if is_batched else link_numbers(count, profile, phase)[0]
            found.append(CallMoment(callee, number))
    return sorted(found, key=str)


def link_numbers(count: int, profile: Profile, phase: Phase) -> list[int]:
    """Return the ordinal numbers of the calls to a server at which to inject faults, last first.

    `count` is the number of calls in the baseline run. Storing one record may take several calls,
    such as BEGIN, INSERT and COMMIT. If each record has its own calls, those of the second record
    are chosen, so that some work is done and some is not.
    """
    if phase is not Phase.WORKING:
        # The calls of a stop are few, and those of a timer would only add to their count.
        return [1] if phase is Phase.STOP else list(dict.fromkeys([count, 1]))
    each = round(count / profile.record_count)
    last, size = (2 * each, each) if each and profile.record_count > 1 else (count, count)
    return list(range(last, last - min(size, MOMENTS_MAX), -1))
