"""Waits for a condition by polling, and says what was missing if the time runs out."""

from typing import TYPE_CHECKING, Final

import trio

from .errors import WaitTimeout

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

SETTLE_S: Final = 30.0  # for a change to reach all nodes
# The time allowed for the first check of a condition, even with a shorter timeout.
LOOK_S: Final = 3.0
POLL_MIN_S: Final = 0.002
POLL_MAX_S: Final = 0.05


async def wait_until(missing: Callable[[], Awaitable[str | None]], limit_s: float) -> None:
    """Poll until `missing` returns None. Raises WaitTimeout with the last reason it returned."""
    deadline = trio.current_time() + limit_s
    pause_s = POLL_MIN_S
    reason: str | None = "a leader or coordinator has not responded"
    with trio.move_on_after(max(limit_s, LOOK_S)) as scope:
        while (reason := await missing()) is not None:
            scope.deadline = deadline
            await trio.sleep(pause_s)
            pause_s = min(2 * pause_s, POLL_MAX_S)
        return
    raise WaitTimeout(f"Timed out after {limit_s:g} s: {reason}.")
