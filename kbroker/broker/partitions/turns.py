"""Cuts long work on the event loop into turns, so that requests are served in between."""

from __future__ import annotations

import trio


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
