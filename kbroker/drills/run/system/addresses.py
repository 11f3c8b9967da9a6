"""Falls back to one bootstrap server for a service that cannot parse a list of them.

Many programs split their setting at its colon. They work with a single broker, and then never
connect to a cluster, or exit at once. One address is enough, since it tells a client the others.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kbroker.drills.plan.waiting import GAPS, SUSPECT_LOST_S
from kbroker.drills.run.services.instances import FIRST
from kbroker.system.processes import SIGKILL

if TYPE_CHECKING:
    from kbroker.drills.run.services.description import System
    from kbroker.drills.run.services.live_service import LiveService

    from .progress import Progress

EXITS_MIN: Final = 2  # one may be due to a cluster that has only just started
ONE_ADDRESS: Final = (
    "{} does not start with a list of bootstrap servers, so it gets only one address."
)


@dataclass(frozen=True, slots=True)
class FirstStart:
    """Watches a service's first instance, which has just been started, for a failure to connect."""

    system: System
    service: LiveService
    progress: Progress

    async def refuses_list(self) -> bool:
        """Return True if the service was given several bootstrap servers and does not connect."""
        # A fed service may connect only when it gets input.
        shows_start = (
            self.service.reading.inputs or self.system.profile_of(self.service.name).awaited
        )
        has_list = self.service.surroundings.has_list
        return bool(has_list and shows_start) and not await self._connects()

    async def repeat_with_one_address(self) -> None:
        """Restart the service with a single bootstrap server.

        The kill is not an injected fault, so it is not logged.
        """
        instances, system = self.service.instances, self.system
        await instances.supervisor.begin_stop(FIRST, SIGKILL)
        await instances.supervisor.wait_stopped(FIRST)
        instances.forget_exit()
        self.service.surroundings.give_one_address()
        self.progress.renew()
        await instances.start(FIRST)
        # If it is just as slow now, the machine is busy, and the next start gets the list again.
        name, known = self.service.name, system.takes_one_address
        if await self._connects() and name not in known:
            known.add(name)
            who = name if self.service.is_in_system else "The service"
            system.options.on_long_work(ONE_ADDRESS.format(who))

    async def _connects(self) -> bool:
        reading, instances = self.service.reading, self.service.instances
        exits = instances.exit_count + EXITS_MIN

        def is_connected() -> bool:
            return bool(reading.groups.members or reading.offsets.positions)

        start_s = self.system.profile.pace.start_s  # 0 until the baseline run has measured it
        limit_s = SUSPECT_LOST_S + GAPS * start_s if start_s else self.progress.stuck_s
        await self.progress.allow(
            lambda _: is_connected() or instances.exit_count >= exits, limit_s
        )
        return is_connected()
