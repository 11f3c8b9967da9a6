"""Runs conversions between record formats on the event loop, in turns."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Generic, TypeVar

import trio

if TYPE_CHECKING:
    from kbroker.storage.stepwise import Steps

T = TypeVar("T")

TURN_COST: Final = 128 * 1024  # about 500 records, or two milliseconds


class Conversion(Generic[T]):
    """A conversion in progress. `result` is set once it has ended."""

    result: T

    def __init__(self, steps: Steps[T]) -> None:
        self._steps = steps

    def take_turn(self) -> bool:
        """Work for one turn, and return True if the conversion has ended. Raises its errors."""
        cost = 0
        try:
            while cost < TURN_COST:
                cost += next(self._steps)
        except StopIteration as end:
            self.result = end.value
            return True
        return False

    async def finish(self) -> T:
        """Do the remaining work. Other tasks run before each turn."""
        while True:
            await trio.lowlevel.checkpoint()
            if self.take_turn():
                return self.result
