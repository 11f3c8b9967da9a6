"""Cuts long work on the event loop into turns, so that requests are served in between."""

from __future__ import annotations

from math import ceil
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeVar

import trio

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.storage.record.incremental_compression import Steps

T = TypeVar("T")

TURN_COST: Final = 128 * 1024  # about 500 records, or two milliseconds
ELEMENT_COST: Final = TURN_COST // 2048  # of decoding or encoding one element of an array
TIMED_TURN_S: Final = 0.001  # for work whose cost cannot be counted


class Queue(Protocol):
    """Decides when work may go on, as `server/large_responses.py` does."""

    async def next_turn(self, turns: Turns) -> None: ...


class Turns:
    """Counts the cost of some work, and lets other tasks run whenever it reaches TURN_COST.

    A coroutine reports its cost with `spend`, `count` or `spend_time`. Code that cannot await is a
    generator that yields its costs (`Steps`), and is passed to `run` or `finish`.
    """

    __slots__ = ("_cost", "_ends_s", "_queue", "has_paused")

    def __init__(self, queue: Queue | None = None) -> None:
        """Begin the first turn. All later ones wait in `queue`, if there is one."""
        self.has_paused = False
        self._queue = queue
        self._cost = 0  # of the current turn so far
        self._ends_s: float | None = None  # set by `spend_time`

    @property
    def is_over(self) -> bool:
        """Whether the current turn is used up."""
        return self._cost >= TURN_COST

    def run(self, steps: Steps[T]) -> T | Coroutine[Any, Any, T]:
        """Return the result if the current turn is enough, or else a coroutine for it."""
        end = self._advance(steps)
        return self.finish(steps) if end is None else end[0]

    async def finish(self, steps: Steps[T]) -> T:
        """Return the result of the steps, after as many turns as they need."""
        while (end := self._advance(steps)) is None:
            await self.pause()
        return end[0]

    async def spend(self, cost: int) -> None:
        """Add to the cost of the current turn, and pause if that uses it up."""
        self._cost += cost
        if self._cost >= TURN_COST:
            await self.pause()

    async def count(self, items_a_turn: int) -> None:
        """Pause if the turn is over, and charge one of that many equal items. Call before each."""
        if self._cost >= TURN_COST:
            await self.pause()
        self._cost += ceil(TURN_COST / items_a_turn)

    async def spend_time(self, turn_s: float = TIMED_TURN_S) -> None:
        """Pause if the turn has lasted `turn_s`. Call before each of many short steps."""
        if self._ends_s is not None:
            if trio.current_time() < self._ends_s:
                return
            await self.pause()
        self._ends_s = trio.current_time() + turn_s

    async def pause(self) -> None:
        """Let other tasks run, and begin the next turn."""
        self._cost, self.has_paused = 0, True
        if self._queue is None:
            await trio.lowlevel.checkpoint()
        else:
            await self._queue.next_turn(self)

    def _advance(self, steps: Steps[T]) -> tuple[T] | None:
        """Run steps until the turn is over. Return their result in a tuple if they have ended."""
        try:
            while self._cost < TURN_COST:
                self._cost += next(steps)
        except StopIteration as end:
            return (end.value,)
        return None
