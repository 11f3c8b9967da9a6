"""Starts the service for the search and for its reruns, and keeps the list of all harm seen."""

import math
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults.scenarios import Scenario
from kbroker.drills.plan.waiting import Limits, limits_of
from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.seen_harm import Doubt, outcome_of
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN

from .reproducing import Rerun
from .rounds import OF_MISSING, Rounds

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Collection, Iterable

    from kbroker.drills.run.services.description import System
    from kbroker.drills.seen_harm import SeenHarm

    from .rounds import Driver

EXTRA_BASELINE_ROUNDS_MAX: Final = 3  # that show whether a wrong field only varies with time
CHANCE_S: Final = 20.0  # of rounds that look for a field which changes by chance
SLOW_MARGIN: Final = 1.5  # times the longest silence from which the service has recovered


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
        async with self._start(first, is_thorough=is_thorough, learns=False) as rounds:
            yield rounds

    @asynccontextmanager
    async def _start(
        self, first: Scenario, *, is_thorough: bool, learns: bool
    ) -> AsyncIterator[Rounds]:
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
            rounds = Rounds(system, self._driver, live, self._detailed, learns=learns)
            yield rounds
            await rounds.conclude()
            if rounds.lacks_anything() and self._has_new(rounds.judged(doubt()), OF_MISSING):
                system.turns.hold_on()
                await rounds.wait_out()
            await rounds.stop()
        self.has_late_results |= rounds.has_late_results()
        final_doubt = doubt()
        if not learns:
            await self._learn_varying_fields(rounds, final_doubt)
        rounds.verdicts = rounds.judged(final_doubt)
        former = rounds.former_harms()
        self.harms += [*(harm for each in rounds.verdicts for harm in each.harms), *former]
        if any(each.observed.violation for each in former):
            self.wait_longer(rounds.longest_wait_s)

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
                    await self._run_without_faults(may_be_chance)
                    self._extra_baseline_rounds += 1

    async def _run_without_faults(self, may_be_chance: Callable[[], bool]) -> None:
        """Run the input without faults, and stop comparing the fields that change by themselves.

        One round shows a field such as the current minute. A field that changes by chance may need
        many, so further ones follow while `may_be_chance`. A backlog would give more results, but
        a field that it corrupts would then pass for chance.
        """
        deadline = trio.current_time() + CHANCE_S

        def is_open() -> bool:
            return trio.current_time() < deadline and may_be_chance()

        while True:
            async with self._start(Scenario(), is_thorough=True, learns=True) as rounds:
                await rounds.run_round(Scenario())
                while rounds.can_go_on and is_open():
                    await rounds.run_round(Scenario())
            if not is_open():
                return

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
