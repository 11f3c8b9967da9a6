"""Queues the scenarios of a search, and hands them out to its parallel jobs.

Scenarios that wait for minutes have a queue of their own. A few jobs take them from the beginning
of the search, so that they end within the time budget and delay nothing else. The other jobs take
them only when no short scenario is left.
"""

from collections import deque
from contextlib import contextmanager
from itertools import islice
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.plan.ranking import is_long_wait

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Sequence

    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.run.services.description import System

    from .budget import Budget

JOBS_A_QUOTA: Final = 4  # one job in four may take long waits, and one in four may run a cluster
AHEAD_MAX: Final = 16  # scenarios that a job may skip to find another one for its running cluster


class Agenda:
    def __init__(
        self,
        system: System,
        scenarios: Sequence[Scenario],
        essential: Collection[Scenario],
        budget: Budget,
        is_foreseeable: Callable[[Scenario], bool],
    ) -> None:
        """Queue the scenarios in their order.

        A scenario for which `is_foreseeable` returns True, because a similar one has already
        failed, is moved to the end of its queue once.
        """
        self._jobs, self._turns = system.options.jobs, system.turns
        self._is_sequence = system.options.is_sequence
        self._essential, self._budget, self._is_foreseeable = essential, budget, is_foreseeable
        self._short = deque(each for each in scenarios if not self._is_long(each))
        self._long = deque(each for each in scenarios if self._is_long(each))
        self._postponed: set[Scenario] = set()
        self._quota = max(self._jobs // JOBS_A_QUOTA, 1)
        self._cluster_jobs: set[trio.lowlevel.Task] = set()
        self._waiting_jobs = 0

    def put_first(self, *scenarios: Scenario) -> None:
        for each in reversed(scenarios):
            self._queue_of(each).appendleft(each)

    def discard(self, scenario: Scenario) -> None:
        if scenario in (queue := self._queue_of(scenario)):
            queue.remove(scenario)

    def take(self, fits: Callable[[Scenario], bool]) -> Scenario | None:
        """Take the next scenario without a minutes-long wait that can end within the time budget.

        Returns None if there is none, or if `fits` says that the running service cannot run it.
        """
        while self._short:
            self._keep_to_own_brokers()
            if not self._budget.has_begun and not fits(self._short[0]):
                return None  # `admits` would start the budget's clock too early
            if self._keeps_first(self._short):
                return self._short.popleft() if fits(self._short[0]) else None
        return None

    def take_long(self) -> Scenario | None:
        """Take the next scenario that waits for minutes and can end within the budget.

        Returns None if there is none, or if the calling parallel job is needed for shorter ones.
        """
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
        """Count the calling job as busy with a minutes-long scenario during the `with` block."""
        self._waiting_jobs += 1
        try:
            yield
        finally:
            self._waiting_jobs -= 1

    def _is_long(self, scenario: Scenario) -> bool:
        return is_long_wait(scenario) and scenario not in self._essential and not self._is_sequence

    def _queue_of(self, scenario: Scenario) -> deque[Scenario]:
        return self._long if self._is_long(scenario) else self._short

    def _keeps_first(self, queue: deque[Scenario]) -> bool:
        """Return True if the first scenario of a queue should be run now.

        Otherwise drop the scenario if it would exceed the time budget, or move it to the end of the
        queue if a similar scenario has already failed.
        """
        scenario = queue[0]
        if not self._budget.admits(scenario):
            queue.popleft()
            return False
        if (
            scenario in self._postponed
            or scenario in self._essential
            or not self._is_foreseeable(scenario)
        ):
            return True
        self._postponed.add(scenario)
        queue.rotate(-1)
        return False

    def _keep_to_own_brokers(self) -> None:
        """Move to the front of the queue a scenario for the kind of brokers that the caller runs.

        Each parallel job runs a single broker or a cluster. Clusters are expensive, so only a few
        jobs get them: the first ones that find a cluster scenario at the head of the queue.
        """
        head, job = self._short[0], trio.lowlevel.current_task()
        if self._jobs - self._waiting_jobs == 1 or head in self._essential:
            return
        if head.wants_cluster and len(self._cluster_jobs) < self._quota:
            self._cluster_jobs.add(job)
        has_cluster = job in self._cluster_jobs
        ahead = islice(self._short, AHEAD_MAX if has_cluster else None)
        own = (each for each in ahead if each.wants_cluster == has_cluster)
        self._short.remove(scenario := next(own, head))
        self._short.appendleft(scenario)
