"""Finds out whether a service duplicates or loses records without any fault.

The baseline run takes only seconds, so it misses damage done by a slow timer in the service. The
fault that is being injected when the timer fires then gets the blame. So if the search has seen a
loss or duplicates that the fault does not explain, a fresh service is run without faults for as
long as the problem took to appear.
"""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.catalogue import BASELINE
from kbroker.drills.commands import history_command
from kbroker.drills.faults.fault import Exemption
from kbroker.drills.faults.scenarios import Scenario
from kbroker.drills.judge.explain.findings import with_cause
from kbroker.drills.judge.grade.facts import Fact
from kbroker.drills.judge.grade.levels import regraded
from kbroker.drills.own_findings import worst_first
from kbroker.drills.report_building.drills import baseline_result
from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.seen_harm import outcome_of

from .scenario_runner import ScenarioRunner

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillFinding, DrillResult
    from kbroker.drills.round_verdicts import FinalVerdicts
    from kbroker.drills.run.services.description import System
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.drills.seen_harm import SeenHarm

    from .rounds import Driver

FAULTLESS_S_MAX: Final = 90.0  # enough for a timer of a minute
MARGIN: Final = 1.25
MARGIN_S: Final = 3.0  # for results that came while the service was being stopped
ROUND_S_MIN: Final = 0.25  # between the beginnings of two rounds, which bounds their number
_OF_TIMERS: Final = {"lost", "duplicated"}  # the harms after which these rounds are run
_VERBS: Final = {
    "lost": "loses",
    "wrong": "gives wrong results for",
    "duplicated": "duplicates",
    "reordered": "reorders",
}


@dataclass(frozen=True, slots=True)
class HarmWithoutFaults:
    """Harm to the results that happened in rounds without any fault."""

    verdict: Verdict  # on its first round with that harm, which is its only error
    repeat: str  # the shell command with which the user can see this failure again

    def in_place_of(self, system: System, baseline: Verdict) -> DrillResult:
        """Return a result that fails the baseline run for losing or duplicating records.

        In the report, it replaces the passing result `baseline`.
        """
        own = self.verdict.observed
        transcript = replace(own.transcript, unchecked=baseline.observed.transcript.unchecked)
        observed = replace(own, transcript=transcript, unreached=None)
        findings = [*self.verdict.findings, *baseline.findings]
        result = baseline_result(
            system.options,
            system.reference,
            replace(self.verdict, observed=observed, findings=findings),
        )
        return replace(result, repeat=self.repeat, confirmed_in=None)

    def clear(self, verdicts: FinalVerdicts) -> None:
        """Remove from `verdicts` the losses or duplicates that also happen without any fault.

        A scenario keeps such an error if it failed in every rerun, and sooner after the service
        started than the problem appeared without a fault.
        """
        rule, baseline = self.verdict.errors[0].rule, self.verdict.observed
        sure = {
            str(scenario)
            for scenario, each in verdicts.items()
            if any(error.rule == rule for error in each.errors) and each.failures
            if not _is_doubtful(each)
            and each.observed.age_s < baseline.began_s - baseline.started_s
        }

        def cleared(verdict: Verdict) -> Verdict:
            observed = verdict.observed
            if sure & {str(observed.scenario), verdict.same_as} or _rereads(observed):
                return verdict
            kept = [e for e in verdict.findings if e.rule != rule or e.level == "note"]
            if len(kept) == len(verdict.findings):
                return verdict
            suspected = [each for each in verdict.suspected if each.rule != rule]
            verdict = replace(verdict, findings=kept, suspected=suspected)
            if verdict.errors:
                return verdict
            reason = f"the service {_VERBS[rule]} records even without any fault"
            return Verdict(replace(observed, unreached=reason), kept, suspected=suspected)

        verdicts.revise(cleared)


async def try_without_fault(
    system: System, driver: Driver, verdicts: FinalVerdicts, seen: Iterable[SeenHarm] = ()
) -> HarmWithoutFaults | None:
    """Run the service without faults if a round has an unexplained loss or duplicates.

    Returns the harm that this run shows, or None if it passes or is not needed. It is not needed if
    the harm that the search has `seen` includes a failure without any fault. Raises UserError.
    """
    if worst := _worst_failure(each for each in seen if not each.observed.scenario.faults):
        found = _failed(worst.observed, worst.finding, is_by_timer=False)
        return HarmWithoutFaults(found, history_command(system.options, [BASELINE.name]))
    suspects = [
        e for scenario in verdicts for e in verdicts.on_rounds(scenario) if _is_unexplained(e)
    ]
    if not suspects:
        return None
    first = min(suspects, key=lambda each: each.observed.age_s)
    if first.observed.age_s > FAULTLESS_S_MAX and len(suspects) == 1:
        return None  # a timer that fires within that limit would have done harm more often
    seconds = min(MARGIN * first.observed.age_s + MARGIN_S, FAULTLESS_S_MAX)
    options = system.options
    options.on_long_work(
        f"Playing baseline rounds for {seconds:.0f} s, to see whether the harm in "
        f"{first.observed.scenario} needs any fault."
    )
    timed = await _first_harm(system, driver, seconds)
    return None if timed is None else HarmWithoutFaults(timed, _repeat_command(options, first))


def _worst_failure(harms: Iterable[SeenHarm]) -> SeenHarm | None:
    failing = (each for each in harms if outcome_of([each]) == "failed")
    return min(failing, key=lambda each: worst_first(each.finding), default=None)


def _is_unexplained(verdict: Verdict) -> bool:
    """Return True if a round has lost or duplicated records, perhaps not because of its fault."""
    observed = verdict.observed
    if _rereads(observed):
        return False
    if _is_doubtful(verdict):
        return any(each.rule in _OF_TIMERS for each in (*verdict.errors, *verdict.suspected))
    is_disturbed = any(
        e.summary.has_failures or e.exit is not None for e in observed.services.values()
    )
    if (
        is_disturbed
        or observed.scenario.exempts(Exemption.DUPLICATES)
        or observed.scenario.aborts_input
    ):
        return False
    return any(each.rule == "duplicated" and each.level != "note" for each in verdict.findings)


def _is_doubtful(verdict: Verdict) -> bool:
    """Return True if a scenario failed only after other scenarios, or in only some reruns."""
    return bool(verdict.history) or verdict.failures < verdict.repeats


def _rereads(observed: Observations) -> bool:
    """Return True if a service read its input again, in a new consumer group or without any."""
    return any(each.has_new_group or each.shares_no_group for each in observed.services.values())


async def _first_harm(system: System, driver: Driver, seconds: float) -> Verdict | None:
    """Run a fresh service without faults for `seconds`, and look for harm to its results.

    Returns a failed verdict for the worst harm, or else for the first unexplained duplicates, or
    else None.
    """
    runner = ScenarioRunner(system, driver, [Scenario()])
    async with runner.start(Scenario(), is_thorough=True) as rounds:
        live, deadline = rounds.live, trio.current_time() + seconds
        so_far: list[Verdict] = []
        has_duplicates = False
        while rounds.can_go_on and not has_duplicates and trio.current_time() < deadline:
            next_s = trio.current_time() + ROUND_S_MIN
            so_far.append(await rounds.run_round(Scenario()))
            has_duplicates = _needless_duplicates(live, so_far) is not None
            await trio.sleep_until(next_s)
        if not system.can_share_start and live.has_read:  # its timers run without input too
            await trio.sleep_until(deadline)
    if worst := _worst_failure(runner.harms):
        return _failed(worst.observed, worst.finding)
    for count, verdict in enumerate(rounds.verdicts, 1):
        if duplicated := _needless_duplicates(live, rounds.verdicts[:count]):
            return _failed(verdict.observed, duplicated)
    return None


def _needless_duplicates(live: LiveSystem, verdicts: list[Verdict]) -> DrillFinding | None:
    """Return the finding about duplicate records in the last of `verdicts`, or None.

    Also returns None if a failed request or an exit of the service explains the duplicates.
    """
    last = verdicts[-1]
    found = next((e for e in last.findings if e.rule == "duplicated" and e.level != "note"), None)
    if found is None:
        return None
    # A busy machine can make a request fail, and duplicates may come only in the next round.
    has_failures = any(
        own.summary.has_failures for e in verdicts[-2:] for own in e.observed.services.values()
    )
    if found.level != "error" and (has_failures or live.exit_count):
        return None
    # The same rule covers results of another kind, such as totals that a timer writes.
    return found if live.differences_by_round()[last.observed.number].duplicated else None


def _failed(observed: Observations, finding: DrillFinding, *, is_by_timer: bool = True) -> Verdict:
    """Return a verdict whose only error is `finding`, reworded to say that it needs no fault."""
    opening = f"The service {_VERBS[finding.rule]} records without any fault"
    when = "once it has run for a while" if is_by_timer else "though not in every run"
    error = regraded(finding, Fact.NEEDS_NO_FAULT)
    error = replace(error, message=f"{opening}, {when}. {finding.message}")
    if is_by_timer:
        error = with_cause(
            error,
            "A timer or a counter of the service does this, since kbroker did nothing to it.",
            "look at what it does periodically, such as a seek, a new consumer or a flush. If it "
            "is meant to write results again, declare their topic as compacted in the seed",
        )
    return Verdict(observed, [error], failures=1, repeats=1)


def _repeat_command(options: Options, suspect: Verdict) -> str:
    """Return the shell command that reruns a failed scenario after those that preceded it."""
    scenarios = suspect.history or [*suspect.observed.earlier, suspect.observed.scenario]
    return history_command(options, [str(each) for each in scenarios])
