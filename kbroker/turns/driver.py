"""Decides when long work pauses: its size decides whether it may, and the clock decides when."""

from typing import TYPE_CHECKING, Any, Final

import trio
from trio import current_time

from .steps import ORDINARY_ENTRIES

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine

    from .steps import Steps


TURN_S: Final = 0.001
ORDINARY_LOGS: Final = 16  # in place of ORDINARY_ENTRIES, if each entry creates or reads files


class Turns:
    """The turns of one piece of work, each of which lasts TURN_S on Trio's clock.

    The clock is not read for the first `ordinary` entries, so work of that size never pauses,
    however busy the machine is. Pass 0 if a single step can take a good part of a turn.
    `between` is awaited between two turns, and must let other tasks run.
    """

    __slots__ = ("_between", "_ends_s", "_entries", "_ordinary")

    def __init__(
        self,
        ordinary: int = ORDINARY_ENTRIES,
        between: Callable[[], Awaitable[None]] = trio.lowlevel.checkpoint,
    ) -> None:
        self._between = between
        self._ordinary = ordinary
        self._entries = 0
        self._ends_s = None if ordinary else current_time() + TURN_S

    async def step(self, entries: int = 1) -> None:
        """Pause if the turn is over. A coroutine calls this where `Steps` would yield."""
        self._entries += entries
        if self.is_over():
            await self.pause()

    async def run[T](self, steps: Steps[T]) -> T:
        """Return the result of the steps, after as many turns as they need."""
        while (end := self._advance(steps)) is None:
            await self.pause()
        return end[0]

    def run_eagerly[T](self, steps: Steps[T]) -> T | Coroutine[Any, Any, T]:
        """Return the result if this turn is enough, or else a coroutine. Only for the hot APIs."""
        end = self._advance(steps)
        return self._run_later(steps) if end is None else end[0]

    async def pause(self) -> None:
        """Let other tasks run, and begin the next turn."""
        await self._wait()
        self._ends_s = current_time() + TURN_S

    def is_over(self) -> bool:
        """Return True if it is time to pause."""
        if self._ends_s is not None:
            return current_time() >= self._ends_s
        if self._entries > self._ordinary:
            self._ends_s = current_time() + TURN_S
        return False

    async def _wait(self) -> None:
        await self._between()

    def _advance[T](self, steps: Steps[T]) -> tuple[T] | None:
        """Run steps until the turn is over. Return their result in a tuple if they have ended."""
        try:
            while True:
                entries = next(steps)
                self._entries += 1 if entries is None else entries
                if self.is_over():
                    return None
        except StopIteration as end:
            return (end.value,)

    async def _run_later[T](self, steps: Steps[T]) -> T:
        await self.pause()
        return await self.run(steps)
