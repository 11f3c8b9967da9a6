"""Works out which essential faults, scenarios, groups, producers and services a run covered."""

from collections import Counter
from typing import TYPE_CHECKING, get_args

from kbroker.drills.faults.fault import Does, Target
from kbroker.drills.faults.moments import Party
from kbroker.drills.faults.profile import Profile
from kbroker.drills.judge.compare.differences import Exemption
from kbroker.drills.options.services import UNNAMED
from kbroker.drills.report_types import (
    EssentialResult,
    EssentialState,
    PartResult,
    PromiseName,
    PromiseResult,
    ServiceResult,
)
from kbroker.drills.round_verdicts import BROKEN, HELD
from kbroker.drills.wording import names_text

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.options import Options
    from kbroker.drills.options.services import ServiceOptions
    from kbroker.drills.plan.fixed import Fixed
    from kbroker.drills.plan.schedule import Schedule
    from kbroker.drills.round_verdicts import Account, FinalVerdicts, Verdict


def never_hit(profile: Profile, happened: Collection[Scenario]) -> list[str]:
    """List the groups and transactional producers that no fault has hit.

    Each item is a phrase such as "the group audit of payments". If the drill has one service with
    only one group or producer, that one is left out, since the drills' own results show whether it
    was hit.
    """
    found = []
    for service, own in (profile.services or {UNNAMED: profile}).items():
        scenarios = [each for each in happened if each.service == service]
        for party, names in ((Party.GROUP, own.groups), (Party.PRODUCER, own.producers)):
            if len(names) > 1:
                hit = {each.moment.aim for each in scenarios if each.moment.party is party}
            elif not service or any(_concerns(each, party) for each in scenarios):
                continue
            else:
                hit = set()
            owner = f" of {service}" if service else ""
            found += [f"the {party} {each}{owner}" for each in names if each not in hit]
    return found


def _concerns(scenario: Scenario, party: Party) -> bool:
    """Return True if a scenario's faults hit this kind of client, or the whole service."""
    return scenario.moment.party is party or scenario.of(Target.SYSTEM) is not None


def essential_results(
    schedule: Schedule,
    verdicts: Mapping[Scenario, Verdict],
    interrupted: str,
    missed_histories: Mapping[tuple[Scenario, ...], str] | None = None,
    reached: Collection[Scenario] = (),
) -> list[EssentialResult]:
    """Return for each fault that every run must try whether it was injected, or why not.

    These include the user's `[[keep]]` scenarios. `reached` has the scenarios whose faults happened
    in at least one try, even if `verdicts` shows another try.
    """
    found = []
    missed = {
        scenario
        for scenario, each in verdicts.items()
        if each.observed.unreached is not None and scenario not in reached
        if not (each.errors or each.is_reached)
    }
    for each in schedule.fixed:
        state, reason = _state(each, schedule, verdicts, missed)
        if each.is_kept and missed_histories and each.scenarios in missed_histories:
            reason = missed_histories[each.scenarios]
            state = "not reached" if reason else "untried"
        to_skip = (
            scenario for scenario in each.scenarios if state == "not reached" and scenario in missed
        )
        result = EssentialResult(
            name=each.name,
            scenarios=[str(scenario) for scenario in each.scenarios],
            state=state,
            reason=(interrupted or reason) if state == "untried" else reason,
            is_kept=each.is_kept,
            to_skip=",".join(map(str, to_skip)),
        )
        found.append(result)
    return found


def part_results(scenarios: Sequence[Scenario], tried: Collection[Scenario]) -> list[PartResult]:
    """Count the planned and the tried scenarios and faults, in two groups.

    The groups are the faults that the application must handle, and the faults that its client
    library should handle alone.
    """

    def faults_in(some: Sequence[Scenario], is_absorbed: bool) -> int:
        return len({t.plain for each in some for t in each.faults if t.is_absorbed == is_absorbed})

    found = []
    for is_absorbed in (False, True):
        planned = [each for each in scenarios if each.is_absorbed == is_absorbed]
        done = [each for each in planned if each in tried]
        result = PartResult(
            name="library" if is_absorbed else "application",
            faults=faults_in(planned, is_absorbed),
            faults_tried=faults_in(done, is_absorbed),
            scenarios=len(planned),
            scenarios_tried=len(done),
        )
        found.append(result)
    return found


def _state(
    fixed: Fixed,
    schedule: Schedule,
    verdicts: Mapping[Scenario, Verdict],
    missed: Collection[Scenario],
) -> tuple[EssentialState, str]:
    """Return whether the required fault `fixed` was injected in this run, and if not, why."""
    if fixed in schedule.elsewhere:
        return "other shard", "another shard runs it"
    if not fixed.scenarios:
        return "not applicable", fixed.reason
    if skipped := [str(each) for each in fixed.scenarios if each not in schedule.essential]:
        return "skipped", f"--only or --skip left out {names_text(skipped)}"
    for scenario in fixed.scenarios:
        if (verdict := verdicts.get(scenario)) is None:
            return "untried", f"{scenario} was not tried"
        if scenario in missed:
            # A correct service may be unable to start while its frozen instance holds a lock.
            is_due = fixed.is_kept or not scenario.does(Does.TAKE_OVER)
            return "not reached" if is_due else "not applicable", verdict.observed.unreached or ""
    return "happened", ""


def service_results(options: Options, whole: Profile) -> list[ServiceResult]:
    """Return the topics and servers that each service of a multi-service system uses."""
    found = []
    for each in options.services if options.named_services else ():
        profile = whole.services.get(each.name, Profile())
        result = ServiceResult(
            name=each.name,
            reads=sorted(profile.reads),
            writes=sorted(profile.writes),
            calls=sorted({*each.callees.values()}),
            links=[name for name in each.links if name not in each.callees],
            has_results=each.results is not None,
            takes_input=bool(profile.calls) and not profile.is_downstream,
        )
        found.append(result)
    return found


def promised_by(options: Options) -> list[PromiseName]:
    """Return the delivery guarantees, such as "ordered", that the options demand of any output."""
    holders: tuple[Options | ServiceOptions, ...] = (options, *options.services)
    stated: dict[PromiseName, object] = {
        "at-least-once": True,
        "exactly-once": options.exactly_once or any(e.expect == "exactly-once" for e in holders),
        "ordered": any(each.is_ordered for each in holders),
    }
    return [name for name, is_stated in stated.items() if is_stated]


def promise_results(verdicts: FinalVerdicts) -> list[PromiseResult]:
    """Add up over all rounds how often each delivery guarantee held, broke or was not checked."""
    total: Counter[tuple[PromiseName, str, str]] = Counter()
    for each in (verdict for scenario in verdicts for verdict in verdicts.on_rounds(scenario)):
        total.update(each.account)
    found = []
    for promise in get_args(PromiseName):
        counts = Counter[str]()
        for (name, state, _), count in total.items():
            if name == promise:
                counts[state] += count
        if rest := dict((+counts).most_common()):
            result = PromiseResult(
                name=promise,
                held=rest.pop(HELD, 0),
                broken=rest.pop(BROKEN, 0),
                not_checked=rest,
                is_unverified=_is_unverified(promise, total),
            )
            found.append(result)
    return found


def _is_unverified(promise: PromiseName, account: Account) -> bool:
    """Return True if a guarantee could not be checked for some topic or `--results` command.

    That happens when the user's --invariant check replaces all comparisons of that output with the
    run without faults.
    """
    checked = {at for name, state, at in account if name == promise and state in (HELD, BROKEN)}
    hidden = {(name, at) for name, state, at in account if state == Exemption.INVARIANT}
    if promise == "ordered":  # a place may have no order to check, even in the baseline run
        return bool(hidden) and not checked
    # The invariant itself takes the place of at-least-once.
    return promise != "at-least-once" and any(
        n == promise and at not in checked for n, at in hidden
    )
