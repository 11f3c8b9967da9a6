"""Limits the time that the reruns of one failed round may take.

It never cancels a rerun, since a hang shows only at the end of a whole wait. It only decides
whether another one begins.

So a hang is usually confirmed by a single rerun. The limit never drops a failure that recurs, and
these may exceed it:

- the first full rerun of the scenario, or of a simpler form that has failed. After a stall, a rerun
  in which the service only crawls through a backlog is cut short.
- one replay of all rounds since the service's start, unless the failure is a stall, and up to three
  more if that fails
- with several jobs, the wait for their rounds to end, and up to six reruns without them
- the reruns of a kept sequence of scenarios
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import trio

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.drills.faults.scenarios import Scenario


class Allowance:
    def __init__(self, seconds: float, rerun_s: Callable[..., float]) -> None:
        """Allow `seconds` from now on. `rerun_s` estimates a rerun of scenarios in which they
        pass.
        """
        self._deadline, self._rerun_s = trio.current_time() + seconds, rerun_s
        self.has_run_out = False  # a rerun was left out for lack of time

    @property
    def left_s(self) -> float:
        return self._deadline - trio.current_time()

    def admits(self, scenarios: Sequence[Scenario], least_s: float = 0.0) -> bool:
        """Return True if a rerun of scenarios, which takes at least `least_s`, should end in
        time.
        """
        fits = max(self._rerun_s(*scenarios), least_s) <= self.left_s
        self.has_run_out |= not fits
        return fits
