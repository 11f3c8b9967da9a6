"""Cuts long work on the event loop into turns, so that requests are served in between."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, Generic, Protocol, TypeVar

import trio

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.storage.record.incremental_compression import Steps

T = TypeVar("T")

TURN_COST: Final = 128 * 1024  # about 500 records, or two milliseconds


class Turn:
    """Yields to other tasks after a fixed number of steps."""

    __slots__ = ("_left", "_steps")

    def __init__(self, steps: int) -> None:
        self._left = self._steps = steps

    async def next(self) -> None:
        """Yield if the turn is over. Call before each step."""
        if self._left == 0:
            self._left = self._steps
            await trio.lowlevel.checkpoint()
        self._left -= 1


class TimedTurn:
    """Yields to other tasks after a fixed time."""

    __slots__ = ("_ends", "_seconds")

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._ends = trio.current_time() + seconds

    async def next(self) -> None:
        """Yield if the turn is over. Call between steps that are much shorter than a turn."""
        if trio.current_time() >= self._ends:
            await trio.lowlevel.checkpoint()
            self._ends = trio.current_time() + self._seconds


class Work(Generic[T]):
    """Runs `Steps` in turns of TURN_COST. `result` is set once they have ended."""

    __slots__ = ("_has_ended", "_steps", "cost", "result")

    result: T
    cost: int  # of the turn in which the steps ended

    def __init__(self, steps: Steps[T]) -> None:
        self._steps = steps
        self._has_ended = False

    def take_turn(self, cost: int = 0) -> bool:
        """Work for one turn, and return True if the steps have ended. Raises their errors.

        `cost` is the part of the turn that other work has used.
        """
        try:
            while cost < TURN_COST:
                cost += next(self._steps)
        except StopIteration as end:
            self.result, self.cost, self._has_ended = end.value, cost, True
        return self._has_ended

    async def finish(self) -> T:
        """Do the remaining work, if any. Other tasks run before each turn."""
        while not self._has_ended:
            await trio.lowlevel.checkpoint()
            self.take_turn()
        return self.result

    def now_or_later(self) -> T | Coroutine[Any, Any, T]:
        """Return the result if one turn is enough, or else a coroutine for it, as handlers do."""
        return self.result if self.take_turn() else self.finish()


class Admission(Protocol):
    """Decides when a large response may go on: see `server/large_responses.py`."""

    async def next_turn(self, turns: ResponseTurns) -> None: ...


class ResponseTurns:
    """The turns that all `Work` on one response shares: its handler's, its rule's and its codec's.

    The response is large if the first turn is not enough. Only then does it wait for `admission`.
    """

    __slots__ = ("_admission", "_cost", "is_large")

    def __init__(self, admission: Admission | None = None) -> None:
        self.is_large = False
        self._admission = admission
        self._cost = 0  # of the current turn so far

    @property
    def is_over(self) -> bool:
        """Whether the current turn is used up."""
        return self._cost >= TURN_COST

    def run(self, steps: Steps[T]) -> T | Coroutine[Any, Any, T]:
        """Return the result if the current turn is enough, or else a coroutine for it."""
        work = Work(steps)
        if work.take_turn(self._cost):
            self._cost = work.cost
            return work.result
        self._cost = TURN_COST
        return self._resume(work)

    async def finish(self, steps: Steps[T]) -> T:
        """Return the result of the steps, after as many turns as they need."""
        return await self._resume(Work(steps))

    async def spend(self, cost: int) -> None:
        """Count work that is no `Steps`, and begin the next turn if this one is over."""
        self._cost += cost
        if self._cost >= TURN_COST:
            self._cost, self.is_large = 0, True
            if self._admission is None:
                await trio.lowlevel.checkpoint()
            else:
                await self._admission.next_turn(self)

    async def _resume(self, work: Work[T]) -> T:
        while not work.take_turn(self._cost):
            await self.spend(TURN_COST)
        self._cost = work.cost
        return work.result
