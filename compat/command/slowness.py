"""Tells a slow broker or machine from a wrong broker, so that slowness is no difference."""

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.compat.compare import SILENT
from kbroker.compat.marks import Timed
from kbroker.compat.reports.circumstances import errors_met
from kbroker.compat.reports.results import Obstacle

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType

    from kbroker.compat.reports.results import Check, Difference

SUITE = Path(__file__).resolve().parents[1]
TESTS = (str(SUITE / "behaviour"), str(SUITE / "clients"))
SESSION_S = 45  # Apache Kafka's default for consumer, share and streams groups
# The errors that a pause of the broker or of this machine can cause.
OF_A_MEMBER = "UNKNOWN_MEMBER_ID", "REBALANCE_IN_PROGRESS", "ILLEGAL_GENERATION"
OF_A_PAUSE = {"REQUEST_TIMED_OUT", "COORDINATOR_LOAD_IN_PROGRESS", *OF_A_MEMBER}


class Position:
    """Follows one test, to see how long it stays in one call."""

    def __init__(self, now: float) -> None:
        self._since = now
        self._place: object = None

    def stuck_for(self, frame: FrameType | None, now: float) -> float | None:
        """Return the seconds that the test or fixture has spent in its current call.

        Return None if `frame`, the innermost one, runs outside them, in pytest.
        """
        place: object = None
        callee = None
        while frame is not None:
            if frame.f_code.co_filename.startswith(TESTS):
                place = frame, frame.f_lineno, callee
            frame, callee = frame.f_back, frame
        if place != self._place:
            self._place, self._since = place, now
        return None if place is None else now - self._since


def after_a_pause(check: Check, seconds: float) -> Check:
    """Return a check without the differences that a pause during it may have caused."""

    def is_explained(one: Difference) -> bool:
        errors = errors_met(one).union(one.codes)
        # A stock client hides its requests, and a preparation may poll.
        is_opaque = one.is_preparation or (one.failure and check.id.startswith("clients."))
        is_late = Timed.FAILURE in one.marks or SILENT in (f.actual for f in one.fields)
        return is_late or bool(errors & OF_A_PAUSE if errors else is_opaque)

    return _without(check, is_explained, f"the broker or this machine paused for {seconds:.0f} s")


def outlasting_sessions(checks: list[Check], seconds: float) -> list[Check]:
    """Return a scenario's checks, without their differences if its members may have expired."""
    if seconds < SESSION_S or not any("GroupHeartbeat/" in check.id for check in checks):
        return checks
    reason = f"the scenario took longer than a member's session of {SESSION_S} s"
    return [_without(check, lambda one: one.actual != SILENT, reason) for check in checks]


def _without(check: Check, is_explained: Callable[[Difference], bool], reason: str) -> Check:
    steps = [one.step for one in check.differences if is_explained(one)]
    if not steps:
        return check
    kept = [one for one in check.differences if not is_explained(one)]
    check = replace(check, differences=kept, not_compared=check.not_compared + steps)
    check.obstacle = Obstacle.TOO_SLOW
    if kept:
        return check
    return check.excused(f"{Obstacle.TOO_SLOW}: {reason}")
