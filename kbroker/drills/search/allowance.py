"""Limits the time that the reruns of one failed round may take.

The limit never cancels a rerun, since a hang shows only when a whole timeout has passed. It only
decides whether another rerun begins, so a hang is usually confirmed by a single one. A failure that
recurs is never dropped for lack of time, because these may exceed the limit:

- the first full rerun of the scenario, or of a simpler form that has failed. After a stall, a rerun
  in which the service only crawls through a backlog is cut short.
- one replay of all rounds since the service started, unless the failure is a stall, and up to three
  more if that fails
- the reruns of a sequence of scenarios from a `[[keep]]` entry
"""

from typing import TYPE_CHECKING

import trio

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.drills.faults.scenarios import Scenario


class Allowance:
    def __init__(self, seconds: float, rerun_s: Callable[..., float]) -> None:
        """Allow `seconds` for reruns, counted from now.

        `rerun_s` estimates how long a rerun of the given scenarios takes if they pass.
        """
        self._deadline, self._rerun_s = trio.current_time() + seconds, rerun_s
        self.has_run_out = False  # a rerun was left out for lack of time

    @property
    def left_s(self) -> float:
        return self._deadline - trio.current_time()

    def admits(self, scenarios: Sequence[Scenario], least_s: float = 0.0) -> bool:
        """Return True if there is enough time left to rerun `scenarios`.

        The rerun is assumed to take at least `least_s` seconds.
        """
        fits = max(self._rerun_s(*scenarios), least_s) <= self.left_s
        self.has_run_out |= not fits
        return fits
