"""A timer for deadlines that are set often and seldom reached."""

from math import inf
from typing import TYPE_CHECKING

import trio

if TYPE_CHECKING:
    from collections.abc import Callable


class Alarm:
    """Calls `ring` at the earliest time that was set since it last rang.

    A cancel scope for each request costs more than decoding the request. Setting an alarm that
    rings earlier anyway costs a comparison. In return, `ring` must check what is due, and set the
    alarm again for what is not.
    """

    __slots__ = ("_at_s", "_ring", "_scope")

    def __init__(self, ring: Callable[[], None]) -> None:
        self._ring = ring
        self._at_s = inf
        self._scope = trio.CancelScope()

    def set(self, at_s: float) -> None:
        """Ring no later than at `at_s` of Trio's clock, and never within this call."""
        if at_s < self._at_s:
            self._at_s = self._scope.deadline = at_s

    async def run(self) -> None:
        """Ring whenever it is time, until cancelled."""
        while True:
            with self._scope:
                await trio.sleep_forever()
            self._at_s = inf
            self._scope = trio.CancelScope()
            self._ring()
