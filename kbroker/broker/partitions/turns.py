"""Cuts long work on the event loop into turns, so that requests are served in between."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar

import trio

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.storage.stepwise import Steps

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

    __slots__ = ("_has_ended", "_steps", "result")

    result: T

    def __init__(self, steps: Steps[T]) -> None:
        self._steps = steps
        self._has_ended = False

    def take_turn(self) -> bool:
        """Work for one turn, and return True if the steps have ended. Raises their errors."""
        cost = 0
        try:
            while cost < TURN_COST:
                cost += next(self._steps)
        except StopIteration as end:
            self.result, self._has_ended = end.value, True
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
