"""Reruns a failed scenario on fresh services, to see whether and how often it fails again.

This module skips bugs that are already confirmed, limits the time for each failure (`Allowance`),
and tries milder faults, such as a shorter outage (`reducing.py`). The reruns themselves, and the
counting of their failures, are in `reproducing.py`.

A failure is confirmed by one rerun with long waits, for which the other parallel jobs pause, so
that they cannot be its cause. It is reported at once, and then reduced while they go on.
"""

import math
from contextlib import nullcontext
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
from .reproducing import RERUNS, Reproduction, has_harm_of, is_stall, rerun_count, unconfirmed
from .suspicions import Ruling

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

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
OUT_OF_TIME: Final = " before the time to confirm it ran out"
INTERRUPTED: Final = " before the run was interrupted"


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
        self.announcer, self._kept = Announcer(system.options.on_suspicion), kept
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

    async def rule(self, suspect: Verdict, on_ruling: Callable[[Ruling], None]) -> None:
        """Rerun a round that has an error, and pass its verdict to `on_ruling`. Raises UserError.

        An interim verdict comes as soon as the failure is confirmed, and the final one also after a
        cancellation. Errors of bugs that are already confirmed need no reruns. If no rerun
        fails, `unconfirmed` says what becomes of the others.
        """
        scenario, known = suspect.observed.scenario, self._suspicions.known_errors(suspect)
        # A known bug would fail every rerun, and so seem to confirm the round's other errors too.
        old = self._known_bugs(suspect)
        if not (new := _without(old, suspect)).errors:
            self._suspicions.note_known(scenario)
        if not (new.errors and self.time_s(new)):
            on_ruling(Ruling(self.without_reruns(suspect)))
            return
        self.announcer.announce(new)
        allowance = Allowance(self.time_s(new), self._rerun_s)
        reruns = Reproduction(new, self._rerunner(new, old, allowance), allowance)
        before_s, until = self._worklog.seconds(scenario), INTERRUPTED
        self._worklog.begin(scenario, f"confirming the failure in {scenario}")
        try:
            if failure := await self._confirm(reruns):
                self.announcer.confirm(failure)
                self._worklog.begin(scenario, f"reducing the failure in {scenario}")
                if not failure.history:  # else the count decides which scenario is to blame
                    on_ruling(Ruling(replace(_with_known(known, failure), is_interim=True)))
                    await self._reduce(reruns, failure)
                await reruns.count_failures()
            until = OUT_OF_TIME if allowance.has_run_out else ""
        finally:
            self._worklog.end()
            found = reruns.failure or reruns.without_failure(until)
            if found.history:
                spent_s = self._worklog.seconds(scenario) - before_s
                self._worklog.hand_over(spent_s, scenario, found.observed.scenario)
                ruling = self._suspicions.blame_history(new, reruns.without_failure(), found)
            else:
                ruling = self._suspicions.rule(new, found)
            self._suspicions.note_attempt(scenario, ruling, self._budget.left_s)
            self.announcer.close(scenario, found, until)
            on_ruling(ruling._replace(verdict=_with_known(known, ruling.verdict)))

    def without_reruns(self, suspect: Verdict, until: str = "") -> Verdict:
        """Return a round's final verdict without rerunning it. Known bugs stay errors."""
        known = self._suspicions.known_errors(suspect)
        return _with_known(known, unconfirmed(_without(self._known_bugs(suspect), suspect), until))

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
            async with self._system.turns.alone() if is_thorough else nullcontext():
                cut_s = trio.current_time() + crawl_s if is_stall(suspect) else math.inf
                again = await self._scenario_runner.rerun(
                    *scenarios, is_thorough=is_thorough, cut_s=cut_s
                )
            return again._replace(verdict=_without(bugs, again.verdict))

        return rerun

    async def _confirm(self, reruns: Reproduction) -> Verdict | None:
        """Rerun a failed scenario, and return the first rerun that confirms it, or None.

        If it passes by itself, it is rerun together with the scenarios that had preceded it.
        """
        smaller = await self._with_less_input(reruns)
        if (smaller and await reruns.confirm(smaller)) or await reruns.confirm(reruns.suspect):
            return reruns.failure
        if reruns.slow and reruns.slow.slow_s:
            self._scenario_runner.wait_longer(reruns.slow.slow_s)
            return None
        if reruns.suspect.observed.earlier:
            await reruns.confirm_history()
        if reruns.failure is None:
            self._system.turns.note_false_alarm()
        return reruns.failure

    async def _with_less_input(self, reruns: Reproduction) -> Verdict | None:
        """Return the suspect's failure with a smaller backlog, which is quicker to confirm."""
        suspect, scenario = reruns.suspect, reruns.suspect.observed.scenario
        # A stall on a backlog may have hidden lost or wrong output.
        rules = (suspect.errors[0].rule, *(("lost", "wrong") if is_stall(suspect) else ()))
        for each in smaller_backlogs(scenario) if self._suspicions.may_reduce(scenario) else ():
            if self._may_fail(each) and reruns.allowance.admits([each, scenario]):
                again = await reruns.probe(each)
                if again.errors and again.errors[0].rule in rules:
                    return again
        return None

    async def _reduce(self, reruns: Reproduction, failure: Verdict) -> None:
        """Retry a confirmed failure with milder and fewer faults, and confirm the simplest form."""
        least, tried = failure, set(self._verdicts)
        # This has its own time limit, since confirming a hang uses up most of the first.
        allowance = Allowance(self.time_s(reruns.suspect), self._rerun_s)

        async def fails(other: Scenario, deadline: float = math.inf) -> bool:
            nonlocal least
            if not self._may_fail(other) or trio.current_time() + self._rerun_s(other) > deadline:
                return False
            tried.add(other)
            if has_harm_of(failure, again := await reruns.probe(other)):
                least = again
            return least is again

        scenario = reruns.suspect.observed.scenario
        needed_s = self._needed_s(failure.observed.scenario)
        time_s = self._suspicions.time_to_reduce_s(scenario, needed_s, self._budget.left_s)
        if (time_s := min(time_s, allowance.left_s - needed_s)) > 0:
            with trio.move_on_after(time_s) as scope:
                await smallest(failure.observed.scenario, partial(fails, deadline=scope.deadline))
        for part in least.observed.scenario.parts:
            is_cheap = not is_long_wait(part) and allowance.admits([part])
            if part not in tried and is_cheap and await fails(part):
                break
        if least is not failure:
            reruns.allowance = allowance
            await reruns.confirm(least)

    def _needed_s(self, scenario: Scenario) -> float:
        """Estimate how many seconds all reruns of a scenario will take."""
        return rerun_count(scenario) * self._rerun_s(scenario)

    def _rerun_s(self, *scenarios: Scenario) -> float:
        """Estimate how many seconds it takes to start the service and run scenarios once."""
        return self._system.profile.pace.start_s + sum(map(self._budget.round_s, scenarios))

    def _may_fail(self, scenario: Scenario) -> bool:
        """Return True if a scenario is possible for the service, and has not passed already."""
        verdict = self._verdicts.get(scenario)
        if verdict is not None and not (verdict.errors or verdict.observed.unreached):
            return False
        profile, has_cluster = self._system.profile, self._system.options.allows_cluster
        return not (why_illegal(scenario) or why_impossible(scenario, profile, has_cluster))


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
    return replace(
        verdict,
        findings=[each for each in verdict.findings if each not in gone],
        harms=[each for each in verdict.harms if each.finding not in gone],
    )
