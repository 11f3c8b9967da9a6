"""Estimates how long scenarios will take, and tracks how much of the search's time is left."""

import math
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.text import count_text
from kbroker.drills.plan.ranking import BACKLOG_S, ROUND_S, cost_s, is_long_wait

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from kbroker.drills.faults.profile import Profile
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.plan.schedule import Schedule

# The correction starts as if this much time had been estimated exactly, so that one slow round does
# not stretch all estimates.
TRUSTED_S: Final = 10.0
CLUSTER_S: Final = 8.0  # for its nodes to start and to end, on a quiet machine
JOBS_EXPONENT: Final = 0.6  # jobs share the CPU: six are about three times as fast as one


class Budget:
    """The time that --budget allows. Scenarios that every run must try do not start its clock."""

    def __init__(self, schedule: Schedule, profile: Profile, jobs: int, slowdown: float) -> None:
        """Create the time budget of a search.

        `slowdown` is the factor by which other load on the CPU slowed down the baseline run.
        """
        self._schedule, self._profile, self._jobs = schedule, profile, jobs
        self._slowdown = slowdown
        self._total_s = schedule.search_s
        self._began_s: float | None = None
        self._estimated_s = self._taken_s = TRUSTED_S

    @property
    def left_s(self) -> float:
        spent_s = 0.0 if self._began_s is None else trio.current_time() - self._began_s
        return self._total_s - spent_s

    @property
    def has_begun(self) -> bool:
        return self._began_s is not None

    def admits(self, scenario: Scenario) -> bool:
        """Return True if a scenario should end within the time budget, or every run must try it.

        The first call with an optional scenario starts the budget's clock.
        """
        if scenario in self._schedule.essential:
            return True
        if self._began_s is None:
            self._began_s = trio.current_time()
        return (
            self.round_s(scenario) + is_long_wait(scenario) * self._profile.pace.start_s
            <= self.left_s
        )

    def cut_s(self, scenario: Scenario) -> float:
        """Return the deadline for processing the input backlog of a scenario that begins now."""
        if scenario in self._schedule.essential or self.left_s == math.inf:
            return math.inf
        return trio.current_time() + min(self.left_s, BACKLOG_S if scenario.is_drawn else math.inf)

    def note_round(self, scenario: Scenario, seconds: float) -> None:
        """Record how long a scenario really took, to correct later estimates for this machine."""
        if not scenario.backlog_copies:  # its time says more about the service
            self._estimated_s += self._cost_s(scenario) - _own_wait_s(scenario)
            self._taken_s += max(seconds - _own_wait_s(scenario), 0.0)

    def round_s(self, scenario: Scenario) -> float:
        """Estimate a scenario's duration in seconds, corrected by how long earlier ones took."""
        wait_s, factor = _own_wait_s(scenario), max(self._taken_s / self._estimated_s, 1.0)
        return wait_s + (self._cost_s(scenario) - wait_s) * factor

    def forecast(self) -> str:
        """Return a message on how long the run will take, or "" if it has no scenarios."""
        schedule, sentences = self._schedule, []
        essential = schedule.essential
        others = [each for each in schedule.scenarios if each not in essential]
        again = (
            ""
            if schedule.order is None
            else f" --order {schedule.order} reruns them in this order."
        )
        if schedule.search_s == math.inf and schedule.scenarios:
            count = count_text(len(schedule.scenarios), "scenario")
            return f"Trying {count}, for about {self._time_text(schedule.scenarios)}.{again}"
        if essential:
            count = count_text(len(essential), "essential scenario")
            sentences.append(f"Trying {count}, for about {self._time_text(essential)}.")
        if others and schedule.search_s:
            count = count_text(len(others), "other scenario")
            sentences.append(f"The search has {schedule.search_s:g} s for {count}.{again}")
            if self._jobs == 1 and (long := sum(map(is_long_wait, others))):
                sentences.append(
                    f"With one job, scenarios that wait for minutes come last: {long} of them."
                )
        return " ".join(sentences)

    def progress(self, tried: Collection[Scenario], spent_s: Callable[[Scenario], float]) -> str:
        """Return sentences on how many scenarios have been tried, and how long the rest will take.

        `spent_s` returns the seconds that have already been spent on a scenario.
        """
        schedule = self._schedule
        is_whole = schedule.search_s == math.inf
        scenarios = schedule.scenarios if is_whole else schedule.essential
        if waiting := [each for each in scenarios if each not in tried]:
            count = count_text(len(scenarios), "scenario" if is_whole else "essential scenario")
            done, rest = len(scenarios) - len(waiting), self._time_text(waiting, spent_s)
            return f"Tried {done} of {count}. The rest takes about {rest}."
        if not is_whole and (not schedule.search_s or len(scenarios) == len(schedule.scenarios)):
            return "Tried all essential scenarios."
        done = sum(each in tried for each in schedule.scenarios)
        left = "" if is_whole or self.left_s < 1 else f" The search has {self.left_s:.0f} s left."
        return f"Tried {done} of {count_text(len(schedule.scenarios), 'scenario')}.{left}"

    def _cost_s(self, scenario: Scenario) -> float:
        """Estimate a scenario's duration in seconds from the baseline run alone.

        The service's speed was measured under the machine's load, so only kbroker's own overhead is
        multiplied by the slowdown.
        """
        return cost_s(scenario, self._profile.of(scenario.service)) + ROUND_S * (self._slowdown - 1)

    def _time_text(
        self, scenarios: Collection[Scenario], spent_s: Callable[[Scenario], float] = lambda _: 0.0
    ) -> str:
        """Estimate how long all jobs together need for these scenarios, as text such as "35 s"."""
        start_s = self._profile.pace.start_s
        cluster_s = start_s + CLUSTER_S * self._slowdown
        left_s = (self.round_s(e) + e.wants_cluster * cluster_s - spent_s(e) for e in scenarios)
        rounds_s = [max(each, ROUND_S * self._slowdown) for each in left_s]
        # Further jobs only use the time in which the CPU would be idle.
        speed = 1 + (math.pow(self._jobs, JOBS_EXPONENT) - 1) / self._slowdown
        seconds = start_s + max(sum(rounds_s) / speed, *rounds_s)
        return f"{5 * math.ceil(seconds / 5)} s"


def _own_wait_s(scenario: Scenario) -> float:
    """Return the seconds that a scenario waits on purpose, however fast the machine is."""
    return scenario.wait_s if scenario.is_long or scenario.load.wait_s else 0.0
