"""The virtual time of a simulation and all that happens in it: one heap of events, in one order.

What runs in a world is deterministic: the same seed gives the same trace, in another process too.
"""

import heapq
import math
from random import Random
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from .trace import Trace


class Event:
    """A scheduled action, which can be cancelled."""

    __slots__ = ("action", "time_s")

    def __init__(self, time_s: float, action: Callable[[], object]) -> None:
        self.time_s = time_s
        self.action: Callable[[], object] | None = action

    def cancel(self) -> None:
        self.action = None


class World:
    """`now_s` is the time since the world began. It moves only between two events."""

    def __init__(self, seed: int, trace: Trace | None = None) -> None:
        self.seed = seed
        self.now_s = 0.0
        self.trace = trace
        self.pausing_share = 0.0  # of the steps that end their turn although time is left
        self._events: list[tuple[float, int, Event]] = []
        self._count = 0
        self._limit_s = math.inf

    def rng(self, name: str) -> Random:
        """Return a separate random generator for a part, so that parts do not affect each other."""
        return Random(f"{self.seed} {name}")

    def after(self, delay_s: float, action: Callable[[], object]) -> Event:
        return self.at(self.now_s + delay_s, action)

    def at(self, time_s: float, action: Callable[[], object]) -> Event:
        """Schedule an action. Actions for the same time run in the order of scheduling."""
        event = Event(time_s, action)
        self._count += 1
        heapq.heappush(self._events, (time_s, self._count, event))
        return event

    def is_idle_until(self, time_s: float) -> bool:
        """Return whether no event is due, and the simulation does not end, up to `time_s`."""
        return time_s <= self._limit_s and (not self._events or self._events[0][0] > time_s)

    def note(self, what: str) -> None:
        if self.trace is not None:
            self.trace.note(self.now_s, what)

    def run(self, is_over: Callable[[], bool], limit_s: float) -> None:
        """Run events until `is_over`. Raises TimeoutError after `limit_s` of virtual time."""
        self._limit_s = limit_s
        while not is_over():
            if not self._events:
                raise TimeoutError(f"nothing happens any more after {self.now_s:.3f} s")
            time_s, _, event = heapq.heappop(self._events)
            if event.action is None:
                continue
            if time_s > limit_s:
                raise TimeoutError(f"not over after {limit_s:g} s")
            self.now_s = max(self.now_s, time_s)
            event.action()
