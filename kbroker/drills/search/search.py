"""Runs the essential scenarios, which every run must try, and then others until time runs out.

Each job takes a scenario from the `Agenda`, has the `ScenarioRunner` start the service, and runs
further scenarios without a restart for as long as it can. Rounds with an error then go to the
`Confirmer`, which occupies one job.
"""

import math
from collections import Counter, deque
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.accepting.matching import spoils
from kbroker.drills.accepting.rechecking import scenarios_to_recheck
from kbroker.drills.round_verdicts import FinalVerdicts, Verdict
from kbroker.drills.seen_harm import outcome_of
from kbroker.harness.control.link import plain_nursery

from .agenda import Agenda
from .budget import Budget
from .confirmer import INTERRUPTED, Confirmer
from .reproducing import unconfirmed
from .suspicions import Suspicions
from .worklog import Worklog

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.plan.schedule import Schedule
    from kbroker.drills.run.services.description import System

    from .rounds import Rounds
    from .scenario_runner import ScenarioRunner
    from .suspicions import Ruling

ESSENTIAL_RETRIES: Final = 2  # a busy machine must not fail a service by making it miss a moment
GIVING_WAY_S: Final = 15.0  # that a job gets to stop its service when another must run alone


class Search:
    def __init__(
        self,
        system: System,
        schedule: Schedule,
        scenario_runner: ScenarioRunner,
        on_verdict: Callable[[Scenario], None],
    ) -> None:
        """Prepare to try the scenarios of a schedule in order.

        `on_verdict` is called with a scenario whenever its verdict is added or changed.
        """
        self.verdicts = FinalVerdicts()
        # The user's kept sequences of scenarios that have not been run in full, each with the
        # reason once it has been tried.
        self.missed_histories = {tuple(each): "" for each in schedule.histories}
        self._system, self._on_verdict = system, on_verdict
        self._essential = schedule.essential
        self._histories = deque(self.missed_histories)
        self._suspected: deque[Verdict] = deque()  # the first is being confirmed
        self._retried: Counter[Scenario] = Counter()  # how often each was put back after a miss
        # The rounds that await their final verdict, by their scenario and those before it. An
        # interrupted run reports them without reruns.
        self._unsettled: dict[tuple[Scenario, ...], Verdict] = {}

        in_histories = {scenario for each in schedule.histories for scenario in each}
        scenarios = [each for each in schedule.scenarios if each not in in_histories]
        self._budget = Budget(schedule, system.profile, system.options.jobs, system.slowdown)
        self._suspicions = Suspicions(self._essential, self.verdicts)
        self._agenda = Agenda(
            system, scenarios, self._essential, self._budget, self._suspicions.is_foreseeable
        )
        self._scenario_runner, self._worklog = scenario_runner, Worklog()
        self._confirmer = Confirmer(
            system,
            self._scenario_runner,
            self._suspicions,
            self.verdicts,
            self._budget,
            self._worklog,
            [*self._histories],
        )

    @property
    def left_s(self) -> float:
        """The seconds that are left of the search's time budget."""
        return self._budget.left_s

    async def run(self) -> None:
        """Try the scenarios, and collect their final verdicts in `self.verdicts`. Raises UserError.

        After a cancellation, `self.verdicts` covers the scenarios that were run until then.
        """
        options, tell = self._system.options, self._system.options.on_long_work
        if forecast := self._budget.forecast():
            tell(forecast)
        try:
            async with self._worklog.telling(tell, self._progress):
                async with plain_nursery() as jobs:
                    for _ in range(options.jobs):
                        jobs.start_soon(self._work)
                await self._recheck_accepted()
        finally:
            for (scenario, *earlier), verdict in list(self._unsettled.items()):
                final = self._confirmer.without_reruns(verdict, INTERRUPTED)
                self._confirmer.announcer.close(scenario, final, INTERRUPTED)
                self._settle(scenario, earlier, final)
            self._report_other_harm()

    def _report_other_harm(self) -> None:
        """Add each harm that counts to `self.verdicts`, unless they have such a failure already.

        They may lack harm that only a rerun has seen, or whose scenario has passed a second try.
        Harm without any fault fails the baseline run instead: see `harm_without_faults.py`.
        """
        harms = [each for each in self._scenario_runner.harms if each.observed.scenario.faults]
        verdicts = self.verdicts
        failed = {
            (error.rule, error.service)
            for scenario in verdicts
            for each in verdicts.on_rounds(scenario)
            for error in each.errors
        }
        for harm in sorted(harms, key=lambda each: each.doubt is not None):
            scenario, outcome = harm.observed.scenario, outcome_of([harm])
            if outcome == "ok" or (kind := (harm.finding.rule, harm.finding.service)) in failed:
                continue
            if outcome == "failed":
                failed.add(kind)
            elif scenario in verdicts and verdicts[scenario].is_inconclusive:
                continue
            verdict = Verdict(harm.observed, [harm.as_reported])
            verdicts.add_repeat(scenario, verdict, self._worklog.seconds(scenario))
            self._on_verdict(scenario)

    async def _recheck_accepted(self) -> None:
        """Rerun scenarios that passed although the user lists them as known failures.

        A single pass may be luck.
        """
        options, worklog = self._system.options, self._worklog
        for number in range(1, len(options.accepted) + 1):
            for scenarios in scenarios_to_recheck(options, number, self.verdicts):
                last = scenarios[-1]
                worklog.begin(last, f"checking that the accepted failure in {last} is gone")
                verdict = (await self._scenario_runner.rerun(*scenarios, is_thorough=False)).verdict
                worklog.end()
                if verdict.observed.scenario != last:  # an earlier round has ended the start
                    break
                self.verdicts.add_repeat(last, unconfirmed(verdict), worklog.seconds(last))
                self._on_verdict(last)

    def _progress(self) -> str:
        tried = {*self.verdicts, *(each[0] for each in self._unsettled)}
        return self._budget.progress(tried, self._worklog.seconds)

    async def _work(self) -> None:
        """Run one job: take scenarios from the agenda and run them, until none is left."""
        while True:
            if self._histories:
                await self._try_history(self._histories.popleft())
            elif (scenario := self._agenda.take_long()) is not None:
                await self._try_long(scenario)
            elif (scenario := self._agenda.take(lambda _: True)) is not None:
                await self._try(scenario)
            elif (scenario := self._agenda.take_long()) is not None:  # the short ones have run out
                await self._try_long(scenario)
            else:
                return
            await self._system.turns.wait_free()

    async def _try(self, first: Scenario) -> None:
        """Start the service, run `first`, and continue with scenarios that need no restart."""
        self._worklog.begin(first, f"trying {first}")
        if self._needs_to_be_alone(first):
            async with self._system.turns.alone():
                verdicts = await self._run_start([first])
        else:
            limit_s = math.inf if first in self._essential else GIVING_WAY_S
            verdicts = await self._run_giving_way(first, limit_s, takes_more=True)
        await self._settle_all(verdicts)

    async def _try_history(self, scenarios: tuple[Scenario, ...]) -> None:
        """Run a scenario sequence that the user wants in every run, without restarting the service.

        If the service needs a restart midway, the remaining scenarios are queued again, and the
        sequence is recorded as incomplete.
        """
        self._worklog.begin(scenarios[0], f"trying {scenarios[0]}")
        verdicts = await self._run_start(scenarios)
        await self._settle_all(verdicts)
        reasons = [e.observed.unreached for e in verdicts if not (e.errors or e.is_reached)]
        if left := scenarios[len(verdicts) :]:
            reasons.append(f"the service needed a new start after {verdicts[-1].observed.scenario}")
            self._agenda.put_first(*left)
        if reason := next(filter(None, reasons), None):
            self.missed_histories[scenarios] = reason
        else:
            self.missed_histories.pop(scenarios, None)

    async def _try_long(self, scenario: Scenario) -> None:
        """Start the service just for one scenario that waits for minutes, and run it.

        If another job needs the machine to itself meanwhile, the scenario is cancelled and queued
        again.
        """
        self._worklog.begin(scenario, f"trying {scenario}")
        with self._agenda.waiting():
            verdicts = await self._run_giving_way(scenario, 0.0, takes_more=False)
        await self._settle_all(verdicts)

    async def _run_giving_way(
        self, first: Scenario, limit_s: float, *, takes_more: bool
    ) -> list[Verdict]:
        """Start the service, run scenarios from `first` on, and return their verdicts.

        If another parallel job asks to run alone, the run is cancelled `limit_s` seconds later.
        Then only verdicts with an error or a lost record are returned, and the last two scenarios
        are queued again unless they have such a verdict. A run with new harm is never cancelled.
        """
        begun = [first]
        with self._system.turns.giving_way(limit_s):
            return await self._run_start([first], begun if takes_more else None)
        self._worklog.end()
        left = (
            self._unsettled.pop((scenario, *begun[:at]), None) for at, scenario in enumerate(begun)
        )
        harmed = {
            e.observed.scenario: e for e in left if e is not None and (e.errors or e.has_loss)
        }
        # The last scenario but one is run again too, since its harm may show only a round later.
        self._agenda.put_first(*(each for each in begun[-2:] if each not in harmed))
        return list(harmed.values())

    async def _run_start(
        self, scenarios: Sequence[Scenario], taken: list[Scenario] | None = None
    ) -> list[Verdict]:
        """Start the service, run scenarios until it needs a restart, and return their verdicts.

        If `taken` is a list, further scenarios are taken from the agenda, and are appended to it.
        """
        is_thorough = self._is_last_chance(scenarios[0])
        async with self._scenario_runner.start(scenarios[0], is_thorough=is_thorough) as rounds:
            for scenario in scenarios:
                if rounds.can_go_on:
                    verdict = await self._run_round(rounds, scenario)
            while taken is not None and (more := self._take_next(rounds, verdict)) is not None:
                taken.append(more)
                self._worklog.begin(more, f"trying {more}")
                # The user need not wait for the end of the start, unless a result may still come.
                if not (verdict.errors or verdict.has_loss):
                    self._settle(verdict.observed.scenario, verdict.observed.earlier, verdict)
                verdict = await self._run_round(rounds, more)
            last = rounds.scenarios[-1]
            self._worklog.begin(last, f"waiting for the last results of {last}")
        self._worklog.end()
        return rounds.verdicts

    async def _run_round(self, rounds: Rounds, scenario: Scenario) -> Verdict:
        """Run one scenario, keep its provisional verdict, and tell the budget how long it took."""
        began_s = trio.current_time()
        verdict = await rounds.run_round(scenario, self._budget.cut_s(scenario))
        self._note(verdict)
        if any(map(self._scenario_runner.is_new, verdict.harms)):
            self._system.turns.hold_on()  # only the end of the start shows whether it counts
        # A missing result may still come, and a start that ends now gets its final verdicts soon.
        if rounds.can_go_on and not verdict.has_loss:
            self._confirmer.announce(verdict)
        # A failed round waits until its time limit, which says nothing about the machine's speed.
        if not (verdict.errors or verdict.is_accepted):
            self._budget.note_round(scenario, trio.current_time() - began_s)
        return verdict

    def _take_next(self, rounds: Rounds, last: Verdict) -> Scenario | None:
        """Take the next scenario for the running service, or return None to have it stopped."""
        if rounds.is_full or not rounds.can_go_on or self._system.turns.should_leave:
            return None
        # A new error is confirmed at once, so that later rounds with that bug need no reruns.
        can_wait = self._suspected or self._scenario_runner.has_late_results
        if not can_wait and self._suspicions.is_new(last) and self._confirmer.time_s(last):
            return None
        return self._agenda.take(partial(self._can_follow, rounds))

    def _can_follow(self, rounds: Rounds, scenario: Scenario) -> bool:
        """Return True if a scenario can be run after the `rounds` so far without a restart."""
        options, earlier = self._system.options, rounds.scenarios
        first = earlier[0]
        if scenario.needs_new_broker or self._needs_to_be_alone(scenario):
            return False
        if spoils(options.accepted, earlier, scenario) or rounds.would_hide_results(scenario):
            return False
        # The essential scenarios get their final verdicts before the budget begins.
        is_past = first in self._essential and scenario not in self._essential
        if is_past and self._budget.left_s < math.inf:
            return False
        has_choice = options.nodes is None and options.allows_cluster
        return scenario.wants_cluster == first.wants_cluster or not has_choice

    def _needs_to_be_alone(self, scenario: Scenario) -> bool:
        """Return True if other parallel jobs must pause, since this retries a required scenario."""
        is_retry = scenario in self._retried and scenario in self._essential
        return (is_retry and self._system.options.jobs > 1) or self._is_last_chance(scenario)

    def _retries(self, scenario: Scenario) -> int:
        return ESSENTIAL_RETRIES if scenario in self._essential else 1

    def _is_last_chance(self, scenario: Scenario) -> bool:
        """Return True if this is the last retry of a required scenario whose fault never triggered.

        If the fault does not trigger this time either, the run fails. So this try waits as long as
        the user allows.
        """
        return self._retried[scenario] == ESSENTIAL_RETRIES

    async def _settle_all(self, verdicts: Sequence[Verdict]) -> None:
        """Record the final verdicts of finished rounds, after rerunning those with an error.

        A scenario whose fault did not happen may be queued again.
        """
        for each in verdicts:
            self._note(each)
        # Jobs often meet the same bug at once. Only one of them confirms, and the others search on.
        is_left_to_another = bool(self._suspected)
        # Of the scenarios with one bug, that with the fewest faults is confirmed.
        for each in sorted(verdicts, key=lambda each: len(each.observed.scenario.faults)):
            observed, scenario = each.observed, each.observed.scenario
            if each.errors:
                self._confirmer.announce(each)
                self._suspected.append(each)
                continue
            self._suspicions.note_cleared(scenario)
            self._settle(scenario, observed.earlier, each)
            self._retry_if_missed(each)
        while self._suspected and not is_left_to_another:
            was_serial, suspect = self._system.turns.is_serial, self._suspected[0]
            await self._confirmer.rule(suspect, partial(self._record, suspect))
            self._suspected.popleft()
            if self._system.turns.is_serial and not was_serial:
                self._rerun_suspected()

    def _retry_if_missed(self, verdict: Verdict) -> None:
        """Queue a verdict's scenario again if its fault was missed and it has retries left."""
        observed, scenario = verdict.observed, verdict.observed.scenario
        is_missed = scenario in self._essential and not (verdict.is_reached or verdict.errors)
        if (observed.is_void or is_missed) and self._retried[scenario] < self._retries(scenario):
            self._retried[scenario] += 1
            self._agenda.put_first(scenario)

    def _rerun_suspected(self) -> None:
        """Queue the optional scenarios that have unconfirmed errors again.

        This is called when parallel jobs switch to running one at a time. The jobs may have caused
        those errors by disturbing each other, and only a limited number of failures get reruns.
        """
        self._suspicions.doubts.clear()
        for each in reversed(list(self._suspected)):
            observed = each.observed
            # The essential ones always get their reruns.
            if observed.scenario not in self._essential and outcome_of(each.harms) != "failed":
                self._suspected.remove(each)
                self._unsettled.pop((observed.scenario, *observed.earlier), None)
                self._suspicions.note_cleared(observed.scenario)
                self._agenda.put_first(observed.scenario)

    def _record(self, suspect: Verdict, ruling: Ruling) -> None:
        """Record the confirmer's verdict on a round with an error."""
        (verdict, elsewhere), doubts = ruling, self._suspicions.doubts
        if elsewhere is not None:
            if not elsewhere.history:
                self._agenda.discard(elsewhere.observed.scenario)
            self._settle(elsewhere.observed.scenario, elsewhere.history, elsewhere)
        self._settle(suspect.observed.scenario, suspect.observed.earlier, verdict)
        self._retry_if_missed(verdict)
        if verdict.suspected and elsewhere is None:
            doubts.append(replace(suspect, repeats=verdict.repeats))
        # Earlier sightings of a bug that is now confirmed belong to it.
        for each in [each for each in doubts if not self._suspicions.is_new(each)]:
            doubts.remove(each)
            known = self._confirmer.without_reruns(each)
            self._settle(each.observed.scenario, each.observed.earlier, known)

    def _note(self, verdict: Verdict) -> None:
        """Keep a provisional verdict, which is reported if the run is interrupted."""
        self._unsettled[verdict.observed.scenario, *verdict.observed.earlier] = verdict
        self._suspicions.note_round(verdict)

    def _settle(self, scenario: Scenario, others: Sequence[Scenario], verdict: Verdict) -> None:
        """Record the verdict on a scenario. `others` are the scenarios run before it."""
        self._unsettled.pop((scenario, *others), None)
        if not verdict.is_interim:
            self._confirmer.announcer.close(scenario, verdict)
        self.verdicts.add(scenario, others, verdict, self._worklog.seconds(scenario))
        self._on_verdict(scenario)
