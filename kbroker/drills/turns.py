"""Coordinates the parallel workers of `--jobs`, and lets one of them run alone.

Each worker, or job, runs its own copy of the service. A failure is confirmed while no other job is
running, so that no other job can be its cause.
"""

import math
from contextlib import asynccontextmanager, contextmanager
from itertools import count
from typing import TYPE_CHECKING, Final

import trio

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Iterator

# One may be chance. More would use up the confirmations that real failures need.
FALSE_ALARMS_MAX: Final = 2


class Turns:
    """Coordinates the parallel jobs: Trio tasks that each run one set of brokers and services."""

    def __init__(self, tell: Callable[[str], None] = lambda _: None) -> None:
        self._tell = tell
        self._numbers: set[int] = set()
        self.overlaps = 0  # the starts that were made while another was running
        self.is_serial = False  # jobs seem to disturb each other, so they take turns
        self._false_alarms = 0
        self._alone = trio.Lock()
        self._changed = trio.Event()
        self._giving_way: dict[trio.lowlevel.Task, tuple[trio.CancelScope, float]] = {}

    @property
    def should_leave(self) -> bool:
        """True if this worker should stop its service after this scenario, for another to run."""
        is_awaited = self._alone.locked() and not self._is_alone
        return is_awaited or (self.is_serial and len(self._numbers) > 1)

    async def wait_free(self) -> None:
        """Wait until this parallel worker may start a service. Yields to Trio only if it waits."""
        while not self._is_alone and (self._alone.locked() or (self.is_serial and self._numbers)):
            await self._changed.wait()

    @asynccontextmanager
    async def turn(self) -> AsyncIterator[int]:
        """Wait until a service may start, and hold the lowest free worker number, from 1."""
        await self.wait_free()
        self.overlaps += bool(self._numbers)
        number = next(each for each in count(1) if each not in self._numbers)
        self._numbers.add(number)
        try:
            yield number
        finally:
            self._numbers.remove(number)
            self._wake()

    @asynccontextmanager
    async def alone(self) -> AsyncIterator[None]:
        """Wait until all parallel workers stop their services, and hold them off for the block."""
        if self._is_alone:
            yield
            return
        try:
            async with self._alone:
                self._clear_the_way()
                while self._numbers:
                    await self._changed.wait()
                yield
        finally:
            self._wake()

    @contextmanager
    def giving_way(self, after_s: float = 0.0) -> Iterator[trio.CancelScope]:
        """Cancel the block `after_s` seconds after another parallel worker asks to run alone."""
        job = trio.lowlevel.current_task()
        try:
            with trio.CancelScope() as scope:
                self._giving_way[job] = scope, after_s
                yield scope
        finally:
            del self._giving_way[job]

    def hold_on(self) -> None:
        """Let this worker's `giving_way` block, if it is in one, run to its end."""
        if (job := trio.lowlevel.current_task()) in self._giving_way:
            scope, _ = self._giving_way[job]
            scope.deadline, self._giving_way[job] = math.inf, (scope, math.inf)

    def note_failed_start(self) -> None:
        if not self._is_alone:
            self._go_on_serially("the service did not start beside others")

    def note_false_alarm(self) -> None:
        """Count a failure that no rerun reproduced. After a few, workers run one at a time."""
        self._false_alarms += 1
        if self._false_alarms >= FALSE_ALARMS_MAX:
            self._go_on_serially("failures were seen only beside others")

    @property
    def _is_alone(self) -> bool:
        return self._alone.statistics().owner is trio.lowlevel.current_task()

    def _go_on_serially(self, reason: str) -> None:
        if self.overlaps and not self.is_serial:
            self.is_serial = True
            self._clear_the_way()
            self._tell(f"Going on with one job, because {reason}.")

    def _clear_the_way(self) -> None:
        for job, (scope, after_s) in self._giving_way.items():
            if job is not trio.lowlevel.current_task():
                scope.deadline = min(scope.deadline, trio.current_time() + after_s)

    def _wake(self) -> None:
        self._changed.set()
        self._changed = trio.Event()
