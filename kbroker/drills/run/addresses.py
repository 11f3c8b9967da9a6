"""Gives one address to a service that cannot use a cluster's list of them.

Many programs split their setting at its colon. They work with a single broker, and then never
connect to a cluster, or exit at once. One address is enough, since it tells a client the others.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.drills.plan.waiting import GAPS, SUSPECT_LOST_S
from kbroker.system.processes import SIGKILL

from .instances import FIRST

if TYPE_CHECKING:
    from kbroker.drills.plan.waiting import State

    from .live_service import LiveService

EXITS_MIN: Final = 2  # one may be due to a cluster that has only just started
ONE_ADDRESS: Final = (
    "The service does not start with a list of bootstrap servers, so it gets only one address."
)


async def refuses_list(live: LiveService) -> bool:
    """Wait for a service that has just been started. Return True if it should get one address."""
    # A fed service may connect only when it gets input.
    shows_start = live.reading.inputs or live.profile.awaited
    return bool(live.surroundings.has_list and shows_start) and not await _connects(live)


async def start_with_one_address(live: LiveService) -> None:
    """Start the service again. That is no trouble of any round, so the log does not get it."""
    instances, service = live.instances, live.service
    await instances.supervisor.begin_stop(FIRST, SIGKILL)
    await instances.supervisor.wait_stopped(FIRST)
    instances.forget_exit()
    live.sandbox.monitor.begin_timeline()
    live.surroundings.give_one_address()
    live.progress.renew()
    await instances.start(FIRST)
    # If it is just as slow now, the machine is busy, and the next start gets the list again.
    if await _connects(live) and not service.learned.takes_one_address:
        service.learned.takes_one_address = True
        service.options.on_long_work(ONE_ADDRESS)


async def _connects(live: LiveService) -> bool:
    def is_connected() -> bool:
        return bool(live.reading.members or live.reading.positions)

    def is_over(state: State) -> bool:
        return is_connected() or state.exits >= EXITS_MIN

    start_s = live.profile.pace.start_s  # 0 until the calm run has measured it
    limit_s = SUSPECT_LOST_S + GAPS * start_s if start_s else live.limits.stuck_s
    await live.progress.allow(is_over, limit_s)
    return is_connected()
