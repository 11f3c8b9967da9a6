"""Estimates how long cells will take, and tracks how much of the search's time is left."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.text import count_text
from kbroker.drills.plan.ranking import BACKLOG_S, ROUND_S, cost_s, is_long_wait

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from kbroker.drills.plan.schedule import Schedule
    from kbroker.drills.troubles.cells import Cell
    from kbroker.drills.troubles.profile import Profile

# The correction starts as if this much time had been estimated exactly, so that one slow round does
# not stretch all estimates.
TRUSTED_S: Final = 10.0
CLUSTER_S: Final = 8.0  # for its nodes to start and to end, on a quiet machine
JOBS_EXPONENT: Final = 0.6  # jobs share the CPU: six are about three times as fast as one


class Budget:
    """The time that --budget gives the search. It starts with the first non-essential cell."""

    def __init__(self, schedule: Schedule, profile: Profile, jobs: int, slowdown: float) -> None:
        """Create a budget. Work took `slowdown` times as long in the calm run as on a free CPU."""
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

    def admits(self, cell: Cell) -> bool:
        """Return True if a cell is essential, or its round should end within the budget.

        The first call with a cell that is not essential starts the budget's clock.
        """
        if cell in self._schedule.essential:
            return True
        if self._began_s is None:
            self._began_s = trio.current_time()
        return self.round_s(cell) + is_long_wait(cell) * self._profile.pace.start_s <= self.left_s

    def cut_s(self, cell: Cell) -> float:
        """Return the time at which a round that begins now must stop waiting for its backlog."""
        if cell in self._schedule.essential or self.left_s == math.inf:
            return math.inf
        return trio.current_time() + min(self.left_s, BACKLOG_S if cell.is_drawn else math.inf)

    def note_round(self, cell: Cell, seconds: float) -> None:
        """Correct later estimates by how long a round has really taken on this machine."""
        if not cell.backlog_copies:  # its time says more about the service
            self._estimated_s += self._cost_s(cell) - _own_wait_s(cell)
            self._taken_s += max(seconds - _own_wait_s(cell), 0.0)

    def round_s(self, cell: Cell) -> float:
        """Estimate the seconds that a cell's round will take, given the speed of earlier ones."""
        wait_s, factor = _own_wait_s(cell), max(self._taken_s / self._estimated_s, 1.0)
        return wait_s + (self._cost_s(cell) - wait_s) * factor

    def forecast(self) -> str:
        """Return sentences on how long the run will take, or an empty string without cells."""
        schedule, sentences = self._schedule, []
        essential = schedule.essential
        others = [each for each in schedule.cells if each not in essential]
        again = (
            ""
            if schedule.order is None
            else f" --order {schedule.order} reruns them in this order."
        )
        if schedule.search_s == math.inf and schedule.cells:
            count = count_text(len(schedule.cells), "cell")
            return f"Trying {count}, for about {self._time_text(schedule.cells)}.{again}"
        if essential:
            count = count_text(len(essential), "essential cell")
            sentences.append(f"Trying {count}, for about {self._time_text(essential)}.")
        if others and schedule.search_s:
            count = count_text(len(others), "other cell")
            sentences.append(f"The search has {schedule.search_s:g} s for {count}.{again}")
            if self._jobs == 1 and (long := sum(map(is_long_wait, others))):
                sentences.append(
                    f"With one job, cells that wait for minutes come last: {long} of them."
                )
        return " ".join(sentences)

    def progress(self, tried: Collection[Cell], spent_s: Callable[[Cell], float]) -> str:
        """Return sentences on how many cells have been tried, and how long the rest will take.

        `spent_s` returns the seconds that have already been spent on a cell.
        """
        schedule = self._schedule
        is_whole = schedule.search_s == math.inf
        cells = schedule.cells if is_whole else schedule.essential
        if waiting := [each for each in cells if each not in tried]:
            count = count_text(len(cells), "cell" if is_whole else "essential cell")
            done, rest = len(cells) - len(waiting), self._time_text(waiting, spent_s)
            return f"Tried {done} of {count}. The rest takes about {rest}."
        if not is_whole and (not schedule.search_s or len(cells) == len(schedule.cells)):
            return "Tried all essential cells."
        done = sum(each in tried for each in schedule.cells)
        left = "" if is_whole or self.left_s < 1 else f" The search has {self.left_s:.0f} s left."
        return f"Tried {done} of {count_text(len(schedule.cells), 'cell')}.{left}"

    def _cost_s(self, cell: Cell) -> float:
        """Estimate the seconds of a round from the calm run alone.

        The service's pace was measured under the machine's load, so only kbroker's own part is
        multiplied by the slowdown.
        """
        return cost_s(cell, self._profile.of(cell.service)) + ROUND_S * (self._slowdown - 1)

    def _time_text(
        self, cells: Collection[Cell], spent_s: Callable[[Cell], float] = lambda _: 0.0
    ) -> str:
        """Estimate how long all jobs together need for these cells, as text such as "35 s"."""
        start_s = self._profile.pace.start_s
        cluster_s = start_s + CLUSTER_S * self._slowdown
        left_s = (self.round_s(e) + e.wants_cluster * cluster_s - spent_s(e) for e in cells)
        rounds_s = [max(each, ROUND_S * self._slowdown) for each in left_s]
        # Further jobs only use the time in which the CPU would be idle.
        speed = 1 + (math.pow(self._jobs, JOBS_EXPONENT) - 1) / self._slowdown
        seconds = start_s + max(sum(rounds_s) / speed, *rounds_s)
        return f"{5 * math.ceil(seconds / 5)} s"


def _own_wait_s(cell: Cell) -> float:
    """Return the seconds that a cell waits on purpose, which no faster machine would shorten."""
    return cell.wait_s if cell.is_long or cell.load.wait_s else 0.0
