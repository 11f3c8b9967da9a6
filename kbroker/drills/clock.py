"""Gives the drills their one clock. They read it with `trio.current_time()`.

The brokers stamp the checker's events with `monotonic_s()`, also in other processes, and the drills
compare those times with their own. Trio's default clock adds a random offset to that clock, so a
drill's event loop runs on a `MachineClock`, which does not.
"""

import time

import trio

from kbroker.common.clock import monotonic_s


class MachineClock(trio.abc.Clock):
    """A Trio clock that shows the same time in all processes of a machine."""

    def start_clock(self) -> None:
        pass

    def current_time(self) -> float:
        return monotonic_s()

    def deadline_to_sleep_time(self, deadline: float) -> float:
        return deadline - monotonic_s()


def unix_time_s() -> float:
    """Return the wall-clock time, which HTTP dates, files and the journal of requests use."""
    return time.time()
