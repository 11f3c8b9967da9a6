"""Slow the simulated clients down between faults.

Requests take most of a run's time, and those near the start or end of a fault find most bugs.
"""

from bisect import bisect
from typing import TYPE_CHECKING

import trio

if TYPE_CHECKING:
    from collections.abc import Iterable

    from tests.sim.faults.drawn import Fault

BUSY_BEFORE_S = 0.2
BUSY_AFTER_S = 0.4
REST_S_MAX = 1.5


class Lulls:
    """The quiet periods between the faults of a run that begins now."""

    def __init__(self, faults: Iterable[Fault]) -> None:
        now_s = trio.current_time()
        self._changes_s = sorted(
            now_s + fault.at_s + after_s for fault in faults for after_s in (0, fault.for_s)
        )

    def rest_s(self, time_s: float) -> float:
        """Return how much longer a client that would resume at Trio time `time_s` should wait."""
        coming = bisect(self._changes_s, time_s - BUSY_AFTER_S)
        if coming == len(self._changes_s):
            return 0.0
        return min(max(self._changes_s[coming] - BUSY_BEFORE_S - time_s, 0.0), REST_S_MAX)
