"""Reruns a failed scenario on fresh services, to decide whether the failure is real.

This module skips bugs that are already confirmed, limits the time for each failure (`Allowance`),
and tries milder faults, such as a shorter outage (`reducing.py`). The reruns themselves, and the
counting of their failures, are in `reproducing.py`.

The other parallel jobs go on meanwhile. They pause only for one last rerun of a failure, which
shows that they are not its cause.
"""

from __future__ import annotations

import math
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.bug_keys import bug_of
from kbroker.drills.faults.scenarios import why_illegal
from kbroker.drills.plan.planning import why_impossible
from kbroker.drills.plan.ranking import is_long_wait
from kbroker.drills.plan.waiting import PATIENCE_S

from .allowance import Allowance
from .announcing import Announcer
from .reducing import smaller_backlogs, smallest
from .reproducing import (
    RERUNS,
    is_stall,
    recurs,
    reproduce,
    reproduce_history,
    rerun_count,
    unconfirmed,
)
from .suspicions import Ruling

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from kbroker.drills.bug_keys import BugKey
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.report_types import DrillFinding
    from kbroker.drills.round_verdicts import Verdict
    from kbroker.drills.run.services.description import System

    from .budget import Budget
    from .reproducing import Rerun, Rerunner
    from .scenario_runner import ScenarioRunner
    from .suspicions import Suspicions
    from .worklog import Worklog

# A suspicion has time to wait out the patience once, but not for a second time.
PATIENCES: Final = 1.5


class Confirmer:
    def __init__(
        self,
        system: System,
        scenario_runner: ScenarioRunner,
        suspicions: Suspicions,
        verdicts: Mapping[Scenario, Verdict],
        budget: Budget,
        worklog: Worklog,
        kept: Collection[tuple[Scenario, ...]],
    ) -> None:
        """Create a confirmer. `kept` has scenario sequences that the user wants in every run."""
        self.announcer, self._kept = Announcer(system.options.on_long_work), kept
        self._system, self._scenario_runner, self._suspicions = system, scenario_runner, suspicions
        self._verdicts, self._budget, self._worklog = verdicts, budget, worklog

    def time_s(self, suspect: Verdict) -> float:
        """Return how many seconds the reruns of a failed round may take, or 0 if it gets none."""
        scenario, earlier = suspect.observed.scenario, suspect.observed.earlier
        # A regression test must not pass because its earlier rounds take long.
        if earlier and any(each[: len(earlier) + 1] == (*earlier, scenario) for each in self._kept):
            return math.inf
        # A short --patience makes no rerun that passes any faster.
        patience_s = max(self._system.options.patience_s or 0.0, PATIENCE_S)
        return min(
            PATIENCES * patience_s + RERUNS * self._rerun_s(scenario),
            self._suspicions.time_to_confirm_s(
                suspect, self._needed_s(scenario), self._budget.left_s
            ),
        )

    def announce(self, suspect: Verdict) -> None:
        """Tell the user of a round's new errors at once, if they will get reruns."""
        new = _without(self._known_bugs(suspect), suspect)
        if new.errors and self.time_s(new):
            self.announcer.announce(new)

    async def rule(self, suspect: Verdict) -> Ruling:
        """Rerun a round that has an error, and return its final verdict. Raises UserError.

        Errors of bugs that are already confirmed need no reruns. Any other error becomes a warning
        unless a rerun fails too.
        """
        scenario, known = suspect.observed.scenario, self._suspicions.known_errors(suspect)
        if len(known) == len(suspect.errors):
            self._suspicions.note_known(scenario)
            return Ruling(self.without_reruns(suspect))
        # A known bug would fail every rerun, and so seem to confirm the round's other errors too.
        old = self._known_bugs(suspect)
        new = _without(old, suspect)
        ruling = Ruling(unconfirmed(new))
        if limit_s := self.time_s(new):
            self.announcer.announce(new)
            allowance = Allowance(limit_s, self._rerun_s)
            ruling = await self._confirm(new, self._rerunner(new, old, allowance), allowance)
            self._suspicions.note_attempt(scenario, ruling, self._budget.left_s)
        self.announcer.close(scenario, has_failed=bool(ruling.verdict.errors or ruling.elsewhere))
        return ruling._replace(verdict=_with_known(known, ruling.verdict))

    def without_reruns(self, suspect: Verdict) -> Verdict:
        """Return a round's final verdict without rerunning it.

        Errors of bugs that are already confirmed stay errors, and all others become warnings.
        """
        known = self._suspicions.known_errors(suspect)
        return _with_known(known, unconfirmed(_without(self._known_bugs(suspect), suspect)))

    def _known_bugs(self, suspect: Verdict) -> set[BugKey]:
        return {
            bug_of(suspect.observed, each) for each, _ in self._suspicions.known_errors(suspect)
        }

    def _rerunner(
        self, suspect: Verdict, bugs: Collection[BugKey], allowance: Allowance
    ) -> Rerunner:
        """Return a function that reruns scenarios and ignores errors of the known `bugs`."""

        async def rerun(*scenarios: Scenario, is_thorough: bool) -> Rerun:
            # What looked like a stall may be a crawl through a backlog, which can go on for hours.
            # The rerun still gets well past the point at which the suspect has stalled.
            crawl_s = max(allowance.left_s, 2 * suspect.observed.transcript.seconds)
            cut_s = trio.current_time() + crawl_s if is_stall(suspect) else math.inf
            again = await self._scenario_runner.rerun(
                *scenarios, is_thorough=is_thorough, cut_s=cut_s
            )
            return again._replace(verdict=_without(bugs, again.verdict))

        return rerun

    async def _confirm(self, suspect: Verdict, rerun: Rerunner, allowance: Allowance) -> Ruling:
        """Rerun a failed scenario and return the final verdict.

        If it passes by itself, it is rerun together with the scenarios that had preceded it.
        """
        scenario, earlier, blamed = suspect.observed.scenario, suspect.observed.earlier, None
        turns, before_s = self._system.turns, self._worklog.seconds(scenario)
        self._worklog.begin(scenario, f"confirming the failure in {scenario}")
        overlaps = turns.overlaps
        found, slow_s = await self._confirm_smallest(suspect, rerun, allowance)
        if slow_s is not None:
            self._scenario_runner.wait_longer(slow_s)
        elif earlier and not found.errors:
            blamed = await reproduce_history(suspect, found.repeats, rerun, allowance)
            if blamed is None and allowance.has_run_out:
                found = unconfirmed(replace(suspect, repeats=found.repeats), is_out_of_time=True)
        failure = blamed or found
        if failure.errors and turns.overlaps > overlaps:
            async with turns.alone():
                if not await recurs(failure, rerun):
                    found, blamed = unconfirmed(replace(suspect, repeats=failure.repeats)), None
        self._worklog.end()
        if blamed is not None and blamed.history:
            spent_s = self._worklog.seconds(scenario) - before_s
            self._worklog.hand_over(spent_s, scenario, blamed.observed.scenario)
            return self._suspicions.blame_history(suspect, found, blamed)
        found = blamed or found
        if not found.errors and slow_s is None:
            turns.note_false_alarm()
        return self._suspicions.rule(suspect, found)

    async def _confirm_smallest(
        self, suspect: Verdict, rerun: Rerunner, allowance: Allowance
    ) -> Rerun:
        """Rerun a failure with the mildest fault that showed it, such as the shortest outage.

        If that passes its reruns, the original scenario is rerun instead.
        """
        least, passed = await self._reduce(suspect, rerun, allowance)
        for each in [least, suspect] if least is not suspect else [suspect]:
            parts = (e for e in each.observed.scenario.parts if e not in {*self._verdicts, *passed})
            cheap = [e for e in parts if self._is_possible(e) and not is_long_wait(e)]
            if (found := await reproduce(each, cheap, rerun, allowance)).verdict.errors:
                break
        return found

    async def _reduce(
        self, suspect: Verdict, rerun: Rerunner, allowance: Allowance
    ) -> tuple[Verdict, set[Scenario]]:
        """Retry a failed scenario with a smaller backlog and, if time allows, milder faults.

        Returns the verdict on the mildest variant that fails in the same way, and the variants that
        did not.
        """
        scenario, least, passed = suspect.observed.scenario, suspect, set()

        async def fails(other: Scenario, deadline: float = math.inf) -> bool:
            nonlocal least
            if self._has_passed(other) or not self._is_possible(other):
                return False
            if trio.current_time() + self._rerun_s(other) > deadline:
                return False
            again = (await rerun(other, is_thorough=False)).verdict
            if again.errors and _shows_harm_of(least, again.errors[0]):
                least = again
                return True
            passed.add(other)
            return False

        # Less input makes each rerun faster, so it is tried even if the budget has no time left.
        for each in smaller_backlogs(scenario) if self._suspicions.may_reduce(scenario) else ():
            if not allowance.admits([each, scenario]) or await fails(each):
                break
        needed_s = self._needed_s(least.observed.scenario)
        time_s = min(
            self._suspicions.time_to_reduce_s(scenario, needed_s, self._budget.left_s),
            allowance.left_s - needed_s,
        )
        if time_s > 0:
            with trio.move_on_after(time_s) as scope:
                await smallest(least.observed.scenario, partial(fails, deadline=scope.deadline))
        return least, passed

    def _needed_s(self, scenario: Scenario) -> float:
        """Estimate how many seconds all reruns of a scenario will take."""
        return rerun_count(scenario) * self._rerun_s(scenario)

    def _rerun_s(self, *scenarios: Scenario) -> float:
        """Estimate how many seconds it takes to start the service and run scenarios once."""
        return self._system.profile.pace.start_s + sum(map(self._budget.round_s, scenarios))

    def _has_passed(self, scenario: Scenario) -> bool:
        verdict = self._verdicts.get(scenario)
        return verdict is not None and not (verdict.errors or verdict.observed.unreached)

    def _is_possible(self, scenario: Scenario) -> bool:
        profile, has_cluster = self._system.profile, self._system.options.allows_cluster
        return not (why_illegal(scenario) or why_impossible(scenario, profile, has_cluster))


def _shows_harm_of(suspect: Verdict, error: DrillFinding) -> bool:
    """Return True if `error`, seen with a milder fault, is the same failure as in `suspect`.

    It must be of the same kind, such as "lost". If `suspect` is a stall on an input backlog, lost
    or wrong output counts too, since the stall may have hidden it.
    """
    is_hidden = suspect.observed.scenario.backlog_copies and is_stall(suspect)
    return error.rule in (suspect.errors[0].rule, *(("lost", "wrong") if is_hidden else ()))


def _with_known(known: Sequence[tuple[DrillFinding, Scenario]], found: Verdict) -> Verdict:
    """Return the verdict `found` plus the `known` errors, which earlier scenarios confirmed."""
    if not known:
        return found
    others = found.findings[len(found.errors) :]
    return replace(
        found,
        findings=[*found.errors, *(each for each, _ in known), *others],
        same_as=found.same_as if found.errors else str(known[0][1]),
    )


def _without(bugs: Collection[BugKey], verdict: Verdict) -> Verdict:
    """Return a verdict without the errors that belong to any of `bugs`."""
    gone = [each for each in verdict.errors if bug_of(verdict.observed, each) in bugs]
    return replace(verdict, findings=[each for each in verdict.findings if each not in gone])
