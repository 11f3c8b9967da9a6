"""Starts the service, runs rounds on it and judges them, for the search and for its reruns."""

from __future__ import annotations

import math
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults.fault import Exemption
from kbroker.drills.judge.attribute.blame import Blame
from kbroker.drills.judge.compare.additions import only_adds_fields, only_changes_constants
from kbroker.drills.judge.inputs import Start
from kbroker.drills.judge.rounds import judge_round, judge_start
from kbroker.drills.plan.waiting import PATIENCE_S, Limits, limits_of
from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.run.rounds import round_runner
from kbroker.drills.run.system.system_start import start_system
from kbroker.drills.seen_harm import Doubt, Reason, harms_in, outcome_of
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN

from .baseline_run import learn_varying_fields
from .reproducing import Rerun

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Collection, Iterable, Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.judge.compare.differences import Differences
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.judge.compare.outputs import Output
    from kbroker.drills.run.services.description import System
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.drills.seen_harm import SeenHarm

EXTRA_BASELINE_ROUNDS_MAX: Final = 3  # that show whether a wrong field only varies with time
SLOW_MARGIN: Final = 1.5  # times the longest silence from which the service has recovered


_OF_MISSING: Final = ("lost", "wrong")  # the harms that a late result can undo


class Driver:
    """Starts live services, and runs rounds on them. Tests of the search pass scripted ones."""

    start_system = staticmethod(start_system)
    run_round = staticmethod(round_runner.run_round)
    conclude = staticmethod(round_runner.conclude)
    wait_out = staticmethod(round_runner.wait_out)
    stop_services = staticmethod(round_runner.stop_services)
    learn_varying_fields = staticmethod(learn_varying_fields)


class Rounds:
    """Runs and judges one scenario after another on a service, without restarting it.

    Output may arrive late, so each scenario is judged twice: at once, to choose what to do next,
    and finally when the service has stopped.
    """

    def __init__(
        self, system: System, driver: Driver, live: LiveSystem, detailed: Collection[Scenario]
    ) -> None:
        self._system, self._reference, self._driver = system, system.reference, driver
        self.live, self._detailed = live, detailed
        self._observations: list[Observations] = []
        self._lacking: set[int] = set()  # the rounds that ended without all their results
        self._stopped_s = math.inf  # when the service was stopped
        self.can_go_on = True
        self.first_harms: list[SeenHarm] = []  # as they were at the end of each round
        self.verdicts: list[Verdict] = []  # the final ones, once the start has ended

    @property
    def scenarios(self) -> list[Scenario]:
        return [each.scenario for each in self._observations]

    @property
    def longest_wait_s(self) -> float:
        return self.live.progress.longest_wait_s

    def would_hide_results(self, scenario: Scenario) -> bool:
        """Return True if a scenario may stop the service, although results may still come late."""
        stops = (Exemption.STOPS, Exemption.STALLS, Exemption.EXITS)
        return bool(self._lacking) and any(map(scenario.exempts, stops))

    async def run_round(self, scenario: Scenario, cut_s: float = math.inf) -> Verdict:
        """Run a scenario, and return a provisional verdict that is based on the results so far.

        `cut_s` is the deadline for the service to process an input backlog. Raises UserError or
        ClientError.
        """
        options, live = self._system.options, self.live
        observed = await self._driver.run_round(live, scenario, cut_s)
        observed = replace(observed, earlier=self.scenarios)
        differences = self._differences(live.ledger.last_changed)[observed.number]
        blame = Blame(options, self._reference, self._observed([*self._observations, observed]))
        verdict = self._slimmed(judge_round(options, observed, differences, blame))
        verdict = self._with_harms(verdict, differences, Doubt.CUT_SHORT)
        self._observations.append(verdict.observed)
        self.first_harms += verdict.harms
        if differences.missing:
            self._lacking.add(observed.number)
        is_fit = round_runner.is_fit_to_go_on(observed, differences)
        self.can_go_on = is_fit and self._system.can_share_start and not scenario.is_last
        return verdict

    async def conclude(self) -> None:
        """Check that the service still works, and wait briefly for any output that is missing."""
        self._observations = await self._driver.conclude(self.live, self._observations)

    async def wait_out(self) -> None:
        """Wait as long as a rerun would, and for a result that nothing replaces even longer."""
        pace, patience_s = self._system.profile.pace, self._system.options.patience_s
        if any(each.missing[len(each.wrong) :] for each in self._all_differences().values()):
            patience_s = patience_s or PATIENCE_S
        limits = limits_of(pace, patience_s, is_thorough=True)
        self._observations = await self._driver.wait_out(self.live, self._observations, limits)

    async def stop(self) -> None:
        self._observations = await self._driver.stop_services(self.live, self._observations)
        self._stopped_s = trio.current_time()

    def lacks_anything(self) -> bool:
        """Return True if a result is missing, or the user's --invariant command has failed."""
        has_missing = any(each.missing for each in self._all_differences().values())
        return has_missing or self._observations[-1].violation is not None

    def has_late_results(self) -> bool:
        """Return True if a round's missing results have all come after its end."""
        differences = self._all_differences()
        return any(not differences[each].missing for each in self._lacking)

    def has_wrong_results(self) -> bool:
        """Return True if a field of any output differs from the baseline run's.

        This includes differences that the user's --invariant command allows.
        """
        return any(each.wrong or each.other_extra for each in self._all_differences().values())

    def may_be_chance(self) -> bool:
        """Return True if results are wrong, but only in fields that do not depend on the input."""
        expected = self._reference.expected_results.expected
        wrong = [each for each in self._all_differences().values() if each.wrong]
        return bool(wrong) and all(only_changes_constants(expected, each) for each in wrong)

    def judged(self, doubt: Doubt | None) -> list[Verdict]:
        """Judge each scenario again, now with its late output. `doubt` holds for all its harm."""
        differences, last = self._all_differences(), self._observations[-1]
        is_cut_short, start = last.is_void or last.results_failures, self._observations
        verdicts = []
        for each in judge_start(self._system.options, self._reference, self._observed(start)):
            own = differences[each.observed.number]
            own_doubt = Doubt.CUT_SHORT if is_cut_short and own.missing else doubt
            verdicts.append(self._with_harms(each, own, own_doubt))
        return verdicts

    def _with_harms(self, verdict: Verdict, own: Differences, doubt: Doubt | None) -> Verdict:
        """Add a verdict's harms. What a service only adds to its right results is not among them.

        Correct services have rare fields, and results that a timer writes. So those must recur.
        """
        observed, expected = verdict.observed, self._reference.expected_results.expected
        has_reread = any(each.summary.rewinds for each in observed.services.values())
        may_be_twice = own.duplicated or has_reread or observed.scenario.aborts_input
        is_addition = {
            "wrong": own.wrong and observed.violation is None and only_adds_fields(expected, own),
            "duplicated": own.additional
            and not (may_be_twice or any(map(self._names_record, own.additional))),
        }
        findings = (each for each in verdict.findings if not is_addition.get(each.rule))
        return replace(verdict, harms=harms_in(observed, findings, doubt))

    def _names_record(self, output: Output) -> bool:
        page, expected_results = self.live.ledger.page_of(output), self._reference.expected_results
        return page is not None and expected_results.owner_in(page, output) is not None

    def _all_differences(self) -> dict[int, Differences]:
        return self._differences(self.live.ledger.pages.values())

    def _differences(self, pages: Iterable[Page]) -> dict[int, Differences]:
        return self._reference.expected_results.differences_by_round(
            pages, self.live.readings.read_topics
        )

    def _observed(self, rounds: Sequence[Observations]) -> Start:
        """Bundle the rounds, output and logged events since the service started, for judging."""
        live = self.live
        return Start(
            rounds=rounds,
            ledger=live.ledger,
            steps={each.name: each.log.kept() for each in live.services},
            outside=live.outside.kept(),
            read_topics=live.readings.read_topics,
            observed_s=min(self._stopped_s, trio.current_time()),
        )

    def _slimmed(self, verdict: Verdict) -> Verdict:
        """Return a verdict without its timeline and service logs, unless the report will show them.

        Otherwise a long search would keep them in memory for thousands of scenarios.
        """
        observed = verdict.observed
        has_finding = any(each.level != "note" for each in verdict.findings)
        if observed.scenario in self._detailed or has_finding or observed.is_void:
            return verdict
        told = observed.transcript
        left_out = told.moments_left_out + len(told.timeline)
        transcript = replace(told, timeline=(), moments_left_out=left_out)
        services = {name: replace(each, output="") for name, each in observed.services.items()}
        return replace(
            verdict, observed=replace(observed, services=services, transcript=transcript)
        )


class ScenarioRunner:
    """Starts a fresh service to run scenarios on, and keeps the harm that any round has seen."""

    def __init__(self, system: System, driver: Driver, detailed: Collection[Scenario] = ()) -> None:
        """Create a runner. Scenarios in `detailed` keep their event timeline even if they pass."""
        self._system, self._driver, self._detailed = system, driver, detailed
        pace, patience_s = system.profile.pace, system.options.patience_s
        self._limits = limits_of(pace, patience_s, is_thorough=False)
        self._thorough = limits_of(pace, patience_s, is_thorough=True)
        self._extra_baseline_rounds = 0
        self.harms: list[SeenHarm] = []  # of all starts, whatever they were made for
        self.has_late_results = False  # if so, a missing result is no reason to end a start early

    @asynccontextmanager
    async def start(self, first: Scenario, *, is_thorough: bool = False) -> AsyncIterator[Rounds]:
        """Run the service during the block, on the brokers that the scenario `first` needs.

        After the block, the service is stopped, the rounds have their final verdicts, and their
        harm is in `self.harms`. Raises UserError.
        """
        system, limits = self._system, self._thorough if is_thorough else self._limits
        has_cluster = first.wants_cluster and system.options.allows_cluster
        nodes, settings = CLUSTER_NODES_MIN if has_cluster else None, first.broker_settings
        overlaps = system.turns.overlaps

        def doubt() -> Doubt | None:
            is_alone = system.turns.overlaps == overlaps
            return None if is_alone or system.seems_separate else Doubt.SHARED

        async with self._driver.start_system(
            system, limits, nodes=nodes, settings=settings
        ) as live:
            rounds = Rounds(system, self._driver, live, self._detailed)
            yield rounds
            await rounds.conclude()
            if rounds.lacks_anything() and self._has_new(rounds.judged(doubt()), _OF_MISSING):
                system.turns.hold_on()
                await rounds.wait_out()
            await rounds.stop()
        self.has_late_results |= rounds.has_late_results()
        final_doubt = doubt()
        await self._learn_varying_fields(rounds, final_doubt)
        rounds.verdicts = rounds.judged(final_doubt)
        self._note_harms(rounds)

    def is_new(self, harm: SeenHarm) -> bool:
        """Return True if a harm makes the verdict on its bug worse than it has been so far."""
        bug = harm.bug
        known = [e for e in self.harms if e.doubt is not Doubt.CUT_SHORT and e.bug == bug]
        return outcome_of([*known, harm]) != outcome_of(known)

    def _has_new(self, verdicts: Iterable[Verdict], rules: Collection[str]) -> bool:
        return any(self.is_new(e) for v in verdicts for e in v.harms if e.finding.rule in rules)

    async def _learn_varying_fields(self, rounds: Rounds, doubt: Doubt | None) -> None:
        """Make a further baseline run if results are wrong, since a field may vary by itself."""

        def is_due() -> bool:
            is_spare = self._extra_baseline_rounds < EXTRA_BASELINE_ROUNDS_MAX
            return rounds.has_wrong_results() and (
                is_spare or self._has_new(rounds.judged(doubt), ["wrong"])
            )

        def may_be_chance() -> bool:
            # A rerun must not pay for this again, and neither must harm that a fault allows.
            is_first = not self._extra_baseline_rounds and any(
                each.errors for each in rounds.judged(doubt)
            )
            return rounds.may_be_chance() and (
                is_first or self._has_new(rounds.judged(doubt), ["wrong"])
            )

        if is_due():
            self._system.turns.hold_on()
            # No other job may run, or a field that it has corrupted would be ignored from now on.
            async with self._system.turns.alone():
                if is_due():  # another job may have found the field meanwhile
                    await self._driver.learn_varying_fields(self._system, may_be_chance)
                    self._extra_baseline_rounds += 1

    def _note_harms(self, rounds: Rounds) -> None:
        """Add the harm of a start that has ended to `self.harms`, also that which has gone."""
        final = [harm for each in rounds.verdicts for harm in each.harms]
        left = {(v.observed.number, each.rule) for v in rounds.verdicts for each in v.findings}
        gone = [e for e in rounds.first_harms if (e.observed.number, e.finding.rule) not in left]
        self.harms += [*final, *(replace(each, reason=Reason.LATE) for each in gone)]
        if any(each.observed.violation for each in gone):
            self.wait_longer(rounds.longest_wait_s)

    async def rerun(
        self, *scenarios: Scenario, is_thorough: bool, cut_s: float = math.inf
    ) -> Rerun:
        """Run scenarios in order on one fresh service, and return the verdict on the last.

        If the service is still working through an input backlog at the time `cut_s`, the scenario
        ends as "not reached", which is neither a pass nor a failure.
        """
        async with self.start(scenarios[0], is_thorough=is_thorough) as rounds:
            for scenario in scenarios:
                if rounds.can_go_on:
                    await rounds.run_round(scenario, cut_s)
        last, wait_s = rounds.verdicts[-1], rounds.longest_wait_s
        # If an earlier round has ended the start, the last scenario has shown nothing.
        verdict = last if len(rounds.verdicts) == len(scenarios) else Verdict(last.observed)
        return Rerun(verdict, wait_s if wait_s >= min(self._limits) else None)

    def wait_longer(self, silence_s: float) -> None:
        """Raise the timeouts, since the service has recovered after `silence_s` of inactivity.

        The timeouts never exceed those that the user allows.
        """
        limits = zip(self._limits, self._thorough, strict=True)
        self._limits = Limits(*(min(max(a, SLOW_MARGIN * silence_s), b) for a, b in limits))
