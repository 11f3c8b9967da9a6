"""Gives each job of a search its next cell.

Long waits have a queue of their own. A few jobs take them from the beginning, so that they end
within the budget and hold up nothing. The other jobs take them only when no short cell is left.
"""

from __future__ import annotations

from collections import deque
from contextlib import contextmanager
from itertools import islice
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.plan.ranking import is_long_wait

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Sequence

    from kbroker.drills.run.system import System
    from kbroker.drills.troubles.cells import Cell

    from .budget import Budget

JOBS_A_QUOTA: Final = 4  # one of so many jobs takes long waits, and likewise starts a cluster
AHEAD_MAX: Final = 16  # cells that a job passes over to stay with its cluster


class Agenda:
    def __init__(
        self,
        system: System,
        cells: Sequence[Cell],
        essential: Collection[Cell],
        budget: Budget,
        is_foreseeable: Callable[[Cell], bool],
    ) -> None:
        """Queue cells in their order. One whose outcome `is_foreseeable` goes to the end, once."""
        self._jobs, self._turns = system.options.jobs, system.turns
        self._is_sequence = system.options.is_sequence
        self._essential, self._budget, self._is_foreseeable = essential, budget, is_foreseeable
        self._short = deque(each for each in cells if not self._is_long(each))
        self._long = deque(each for each in cells if self._is_long(each))
        self._postponed: set[Cell] = set()
        self._quota = max(self._jobs // JOBS_A_QUOTA, 1)
        self._cluster_jobs: set[trio.lowlevel.Task] = set()
        self._waiting_jobs = 0

    def put_first(self, *cells: Cell) -> None:
        for each in reversed(cells):
            self._queue_of(each).appendleft(each)

    def discard(self, cell: Cell) -> None:
        if cell in (queue := self._queue_of(cell)):
            queue.remove(cell)

    def take(self, fits: Callable[[Cell], bool]) -> Cell | None:
        """Take the next short cell for which there is time, if it `fits` the running service."""
        while self._short:
            self._keep_to_own_brokers()
            if not self._budget.has_begun and not fits(self._short[0]):
                return None  # asking the budget would begin its time
            if self._keeps_first(self._short):
                return self._short.popleft() if fits(self._short[0]) else None
        return None

    def take_long(self) -> Cell | None:
        """Take the next long wait for which there is time, if short cells can spare this job."""
        has_room = self._jobs > 1 and not self._turns.is_serial and self._waiting_jobs < self._quota
        is_needed = trio.lowlevel.current_task() in self._cluster_jobs
        if self._short and (self._short[0] in self._essential or is_needed or not has_room):
            return None
        while self._long:
            if self._keeps_first(self._long):
                return self._long.popleft()
        return None

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Count this job among those in a long wait during the block."""
        self._waiting_jobs += 1
        try:
            yield
        finally:
            self._waiting_jobs -= 1

    def _is_long(self, cell: Cell) -> bool:
        return is_long_wait(cell) and cell not in self._essential and not self._is_sequence

    def _queue_of(self, cell: Cell) -> deque[Cell]:
        return self._long if self._is_long(cell) else self._short

    def _keeps_first(self, queue: deque[Cell]) -> bool:
        """Return True if the first cell of a queue is due. Otherwise drop it, or postpone it."""
        cell = queue[0]
        if not self._budget.admits(cell):
            queue.popleft()
            return False
        if cell in self._postponed or cell in self._essential or not self._is_foreseeable(cell):
            return True
        self._postponed.add(cell)
        queue.rotate(-1)
        return False

    def _keep_to_own_brokers(self) -> None:
        """Bring a cell forward, so that only the jobs that first meet a cluster's start one."""
        head, job = self._short[0], trio.lowlevel.current_task()
        if self._jobs - self._waiting_jobs == 1 or head in self._essential:
            return
        if head.wants_cluster and len(self._cluster_jobs) < self._quota:
            self._cluster_jobs.add(job)
        has_cluster = job in self._cluster_jobs
        ahead = islice(self._short, AHEAD_MAX if has_cluster else None)
        own = (each for each in ahead if each.wants_cluster == has_cluster)
        self._short.remove(cell := next(own, head))
        self._short.appendleft(cell)
