"""Starts the service, runs rounds on it and judges them, for the search and for its reruns."""

from __future__ import annotations

import math
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.judge.attribute.blame import Blame
from kbroker.drills.judge.inputs import Start
from kbroker.drills.judge.rounds import judge_round, judge_start
from kbroker.drills.plan.waiting import PATIENCE_S, Limits, limits_of
from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.run.rounds.round_runner import (
    conclude,
    is_fit_to_go_on,
    run_round,
    stop_services,
    wait_out,
)
from kbroker.drills.run.system.system_start import start_system
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN

from .baseline_run import learn_varying_fields
from .reproducing import Rerun

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.judge.compare.differences import Differences
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.run.services.description import System
    from kbroker.drills.run.system.live_system import LiveSystem

    AtLoss = Callable[["Rounds", Sequence[Verdict]], Awaitable[None]]

EXTRA_BASELINE_ROUNDS_MAX: Final = 3  # that show whether a wrong field only varies with time
SLOW_MARGIN: Final = 1.5  # times the longest silence from which the service has recovered


class Rounds:
    """Runs and judges one scenario after another on a service, without restarting it.

    Output may arrive late, so each scenario is judged twice: at once, to choose what to do next,
    and finally when the service has stopped.
    """

    def __init__(self, system: System, live: LiveSystem, detailed: Collection[Scenario]) -> None:
        self._system, self._reference, self._live = system, system.reference, live
        self._detailed = detailed
        self._observations: list[Observations] = []
        self._lacking: set[int] = set()  # the rounds that ended without all their results
        self._stopped_s = math.inf  # when the service was stopped
        self._is_waited_out = False  # results that are still missing can no longer come
        self.can_go_on = True
        self.verdicts: list[Verdict] = []  # the final ones, which `judge_finally` sets
        self.has_late_results = False  # a round's missing results have all come after its end

    @property
    def scenarios(self) -> list[Scenario]:
        return [each.scenario for each in self._observations]

    @property
    def longest_wait_s(self) -> float:
        return self._live.progress.longest_wait_s

    async def run_round(self, scenario: Scenario, cut_s: float = math.inf) -> Verdict:
        """Run a scenario, and return a provisional verdict that is based on the results so far.

        `cut_s` is the deadline for the service to process an input backlog. Raises UserError or
        ClientError.
        """
        observed = replace(await run_round(self._live, scenario, cut_s), earlier=self.scenarios)
        options = self._system.options
        differences = self._differences(self._live.ledger.last_changed)[observed.number]
        blame = Blame(options, self._reference, self._observed([*self._observations, observed]))
        verdict = self._slimmed(judge_round(options, observed, differences, blame))
        self._observations.append(verdict.observed)
        if differences.missing:
            self._lacking.add(observed.number)
        is_fit = self._system.can_share_start and is_fit_to_go_on(observed, differences)
        self.can_go_on = is_fit and not scenario.is_last
        return verdict

    def extend_last_wait(self) -> None:
        """Make `conclude` wait for missing output as long as a rerun that confirms a loss."""
        system, last = self._system, self._live.round
        thorough = limits_of(system.profile.pace, system.options.patience_s, is_thorough=True)
        limits = zip(last.limits, thorough, self._live.limits, strict=True)
        last.limits = Limits(*(own + long - short for own, long, short in limits))

    async def conclude(self, at_loss: AtLoss | None = None) -> None:
        """Wait for any output that is still missing, and stop the service.

        If results are missing before the stop, `at_loss` gets the verdicts so far.
        """
        self._observations = await conclude(self._live, self._observations)
        differences = self._differences(self._live.ledger.pages.values())
        if at_loss is not None and any(each.missing for each in differences.values()):
            await at_loss(self, self._judged())
        self._observations = await stop_services(self._live, self._observations)
        self._stopped_s = trio.current_time()

    async def wait_out(self) -> None:
        """Wait the whole patience for missing results, so that a loss need not recur to count."""
        system = self._system
        patience_s = (system.options.patience_s or PATIENCE_S) + system.profile.pace.start_s
        self._is_waited_out = await wait_out(self._live, self._observations, patience_s)

    def has_wrong_results(self) -> bool:
        """Return True if a field of any output differs from the baseline run's.

        This includes differences that the user's --invariant command allows.
        """
        differences = self._differences(self._live.ledger.pages.values())
        return any(each.wrong or each.other_extra for each in differences.values())

    def judge_finally(self) -> None:
        """Judge each scenario again, now with its late output, and set `self.verdicts`."""
        differences = self._differences(self._live.ledger.pages.values())
        self.has_late_results = any(not differences[each].missing for each in self._lacking)
        self.verdicts = [
            replace(each, evident=self._evident(each, differences[each.observed.number]))
            for each in self._judged()
        ]

    def _judged(self) -> list[Verdict]:
        start = self._observed(self._observations)
        return judge_start(self._system.options, self._reference, start)

    def _evident(self, verdict: Verdict, own: Differences) -> tuple[str, ...]:
        """Return the rules of a round's errors that neither slowness nor the time can explain."""
        if self._observations[-1].results_failures:
            return ()
        # Beside a wrong result, a missing or a duplicated one may be a field that varies with time.
        is_plain = not (own.wrong or own.additional or own.other_extra)
        has_ids = self._live.ledger.separates_copies
        found = {
            "lost": self._is_waited_out and not own.wrong,
            "duplicated": is_plain and has_ids and not own.missing,
        }
        return tuple(each.rule for each in verdict.errors if found.get(each.rule))

    def _differences(self, pages: Iterable[Page]) -> dict[int, Differences]:
        return self._reference.expected_results.differences_by_round(
            pages, self._live.readings.read_topics
        )

    def _observed(self, rounds: Sequence[Observations]) -> Start:
        """Bundle the rounds, output and logged events since the service started, for judging."""
        live = self._live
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
    """Starts a fresh service to run scenarios on, and adapts the timeouts to its speed."""

    def __init__(self, system: System, detailed: Collection[Scenario]) -> None:
        """Create a runner. Scenarios in `detailed` keep their event timeline even if they pass."""
        self._system, self._detailed = system, detailed
        pace, patience_s = system.profile.pace, system.options.patience_s
        self._limits = limits_of(pace, patience_s, is_thorough=False)
        self._thorough = limits_of(pace, patience_s, is_thorough=True)
        self._extra_baseline_rounds = 0
        self.has_late_results = False  # if so, a missing result is no reason to end a start early

    @asynccontextmanager
    async def start(
        self, first: Scenario, *, is_thorough: bool = False, at_loss: AtLoss | None = None
    ) -> AsyncIterator[Rounds]:
        """Run the service during the block, on the brokers that the scenario `first` needs.

        After the block, the service is stopped and the rounds have their final verdicts. Raises
        UserError.
        """
        system, limits = self._system, self._thorough if is_thorough else self._limits
        has_cluster = first.wants_cluster and system.options.allows_cluster
        nodes, settings = CLUSTER_NODES_MIN if has_cluster else None, first.broker_settings
        async with start_system(system, limits, nodes=nodes, settings=settings) as live:
            rounds = Rounds(system, live, self._detailed)
            yield rounds
            await rounds.conclude(at_loss)
        if self._extra_baseline_rounds < EXTRA_BASELINE_ROUNDS_MAX and rounds.has_wrong_results():
            self._extra_baseline_rounds += 1
            await learn_varying_fields(system)
        rounds.judge_finally()
        self.has_late_results |= rounds.has_late_results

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
