"""Slows a service down, so that its auto-commit timer fires while it is processing records.

In production, a slow record or the garbage collector does that some day. The service is frozen, and
runs only in short steps. So it does not matter how fast it works, or how late kbroker acts.
"""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.plan.waiting import AUTO_COMMIT_S
from kbroker.drills.run.services.instances import FIRST
from kbroker.system.processes import SIGCONT, SIGSTOP

if TYPE_CHECKING:
    from kbroker.drills.run.services.interceptor import Trap
    from kbroker.drills.run.system.live_system import LiveSystem

    from .feed import RoundFeed

STEP_S: Final = 0.002
FETCH_PAUSE_S: Final = 0.02  # between two steps, until the service has been sent its input
TIMER_MARGIN_S: Final = 0.3
STEPS_A_TIMER: Final = 4
SLOW_S_MIN: Final = 3.0  # on a busy machine, a service gets no CPU in some steps


async def work_slowly(
    live: LiveSystem, feed: RoundFeed, trap: Trap, limit_s: float, *, is_last: bool
) -> None:
    """Write input, and run the service in short bursts until `trap` holds one of its calls.

    Gives up after about two auto-commit intervals, or if the service does not fetch within
    `limit_s`. With `is_last`, the service stays frozen once a call is held, so that it cannot
    finish its work before it is killed.
    """
    supervisor, pace = live.instances.supervisor, live.profile.pace
    timer_s = min(pace.commit_lag_s, AUTO_COMMIT_S) + TIMER_MARGIN_S
    stays_frozen = False
    await supervisor.send(FIRST, SIGSTOP)
    try:
        await feed.begin_work()
        deadline = trio.current_time() + limit_s
        while not await feed.wait_served(FETCH_PAUSE_S):
            if trio.current_time() >= deadline:
                return
            await supervisor.step(FIRST, STEP_S)
        deadline = trio.current_time() + max(2 * timer_s, SLOW_S_MIN)
        while trap.call is None and trio.current_time() < deadline:
            await supervisor.step(FIRST, STEP_S)
            await trap.wait(timer_s / STEPS_A_TIMER)
        stays_frozen = is_last and trap.call is not None
    finally:
        if not stays_frozen:
            with trio.CancelScope(shield=True):
                await supervisor.send(FIRST, SIGCONT)
