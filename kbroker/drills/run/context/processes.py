"""Stops, freezes and starts a service's instances for a fault, and restores them afterwards."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.events import SecondInstanceJoined
from kbroker.drills.faults.moments import Site
from kbroker.drills.faults.profile import HEARTBEAT_S, TIMER_S
from kbroker.drills.plan.waiting import AUTO_COMMIT_S, GAPS, SUSPECT_LOST_S, has_paused
from kbroker.drills.run.services import share_groups
from kbroker.drills.run.services.environment import INSTANCE_VARIABLE
from kbroker.drills.run.services.instances import FIRST, SECOND
from kbroker.harness.check.rules.producers_fence_each_other import TURNS
from kbroker.system.processes import SIGCONT, SIGKILL

if TYPE_CHECKING:
    import signal
    from collections.abc import Callable

    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.events.observations import Stopping
    from kbroker.drills.plan.waiting import State
    from kbroker.drills.run.services.live_service import LiveService
    from kbroker.drills.run.system.live_system import LiveSystem

    from .feed import RoundFeed

JOIN_S: Final = 15.0  # for a second instance, beyond a multiple of the first one's start
_OWN_THINGS: Final = (
    "If instances need a port, a directory or an id of their own, derive it from {port} or "
    f"{INSTANCE_VARIABLE}"
)


class RoundProcesses:
    def __init__(self, live: LiveSystem, feed: RoundFeed, remark: Callable[[str], None]) -> None:
        self.stopping: Stopping | None = None
        self.shares_no_group = False  # a second instance has read the input without a group
        self._live, self._feed, self.remark = live, feed, remark
        self._instances, self._reading = live.instances, live.reading
        self._pace = live.pace
        self._join_s = JOIN_S + GAPS * self._pace.start_s
        self._successors: set[str] = set()  # the members that have replaced the first instance

    async def stop(self, which: signal.Signals) -> None:
        if which != SIGKILL:
            await self._instances.terminate(FIRST, which)
        elif not await self._instances.kill(FIRST):
            raise Unreached("the service did not run, or SIGKILL did not end all its processes")

    async def send(self, which: signal.Signals) -> None:
        with trio.CancelScope(shield=which == SIGCONT):  # or it would stay frozen
            await self._instances.send(FIRST, which)

    async def finish_stop(self, number: int, service: LiveService | None = None) -> None:
        """Wait for an instance to exit after SIGTERM, and remove its members and transactions.

        `service` defaults to the one that the faults target.
        """
        service = service or self._live.target
        stopping = await service.instances.wait_terminated(number, self._live.grace_s(service))
        if service is self._live.target:
            self.stopping = self.stopping or stopping
        await service.instances.clear_away(number)

    async def shut_down(self, service: LiveService | None = None) -> None:
        if not await (service or self._live.target).instances.terminate(FIRST):
            raise Unreached("the service did not run")
        await self.finish_stop(FIRST, service)

    async def start(self, service: LiveService | None = None) -> None:
        await (service or self._live.target).instances.start(FIRST)
        self._live.progress.renew()
        await self._live.wait_reading()

    async def restart_to_find(self, where: TopicPartition) -> None:
        for service in self._live.unaware_of(where) or [self._live.target]:
            await self.shut_down(service)
            await self.start(service)

    async def restore(self) -> None:
        """Return to normal after a fault: only the first instance runs.

        If that instance must be restarted, input is written while it is down.
        """
        instances = self._instances
        if SECOND in instances.running:
            await instances.terminate(SECOND)
            await self.finish_stop(SECOND)
        instances.members.clear()
        if FIRST not in instances.running:
            if instances.is_terminating(FIRST):
                await self.finish_stop(FIRST)
            else:
                await instances.supervisor.wait_stopped(FIRST)
                await instances.clear_away(FIRST)
            await self._feed.write()
            await instances.start(FIRST)
        instances.supervisor.set_restarted(FIRST, True)
        self._live.progress.renew()

    async def add_second(self) -> None:
        if not self._reading.is_owned:  # a rolling deployment runs two instances in any case
            await self._add_without_group()
            return
        instances, reading = self._instances, self._reading
        first = {each.member_id: each.instance_id for each in reading.groups.members}
        instances.note_members(FIRST, first)

        def newcomers() -> dict[str, str | None]:
            return {
                e.member_id: e.instance_id
                for e in reading.groups.members
                if e.member_id not in first
            }

        await self._start_second(lambda: bool(newcomers()))
        instances.note_members(SECOND, newcomers())
        if shared := {*newcomers().values()} & {*first.values()} - {None}:
            await instances.kill(SECOND)
            await instances.kill(FIRST)  # it was fenced, and is not to blame
            raise Unreached(
                f"both instances have the group.instance.id {shared.pop()}. {_OWN_THINGS}"
            )
        self.remark(f"instance {SECOND} joined the group")

    async def wait_heartbeat(self) -> None:
        counts = self._live.round.calls
        before = counts[Site.HEARTBEAT]
        await self._live.progress.allow(
            lambda state: counts[Site.HEARTBEAT] > before or not state.is_rebalancing,
            HEARTBEAT_S + TIMER_S,
        )

    async def keep_both_busy(self) -> None:
        await self._feed_while_fencing()
        if self._feed.meanwhile:
            await self._feed.note_ends()
            await self._feed.write_at_once()
            await self._feed.wait_served(SUSPECT_LOST_S)

    async def replace_first(self) -> None:
        live, instances, reading = self._live, self._instances, self._reading
        await instances.clear_away(FIRST)
        await self._start_second(lambda: reading.is_reading)
        self.remark(f"instance {SECOND} took over")
        await share_groups.expire_locks(live.sandbox.hub, list(reading.groups.shared))
        await self._feed.write()
        # It may be unable to finish, because the zombie holds a lock in a database.
        await live.progress.allow(
            lambda state: has_paused(state, self._pace) or state.quiet_s >= SUSPECT_LOST_S,
            live.round.limits.stuck_s,
        )
        self._successors = {each.member_id for each in reading.groups.members}
        instances.note_members(SECOND, self._successors)
        instances.supervisor.set_restarted(FIRST, False)  # it could fence the second

    async def wait_first_back(self) -> None:
        def has_noticed(_: State) -> bool:
            has_joined = any(
                e.member_id not in self._successors for e in self._reading.groups.members
            )
            return has_joined or FIRST not in self._instances.running

        await self._live.progress.allow(has_noticed, AUTO_COMMIT_S + self._pace.work_s)

    async def _add_without_group(self) -> None:
        reading = self._reading
        known = set(reading.connections)
        up_s = trio.current_time() + 2 * self._pace.start_s + TIMER_S

        def is_up() -> bool:
            is_late = not reading.inputs and trio.current_time() >= up_s
            return is_late or not reading.connections <= known

        await self._start_second(is_up)
        self.shares_no_group = bool(reading.inputs)
        self.remark(f"instance {SECOND} worked beside the first")

    async def _feed_while_fencing(self) -> None:
        """Keep writing input while two instances fence each other, to see if they keep doing so."""
        live = self._live

        def are_both_back(state: State) -> bool:
            return len(self._reading.groups.members) > 1 and not state.is_rebalancing

        for left in range(TURNS + 1, 0, -1):
            await self._feed.write(1 / left)
            await live.wait_paused()
            if not (0 < live.round.summary.fencings < TURNS and self._feed.meanwhile):
                return
            await live.progress.allow(are_both_back, self._join_s)

    async def _start_second(self, has_joined: Callable[[], bool]) -> None:
        """Start the second instance, and wait until it has joined."""
        instances = self._instances
        if not instances.supervisor.tells_instances_apart:
            raise Unreached("a second instance needs {instance} in --signal-command")
        await instances.start(SECOND, is_restarted=False)
        await self._live.progress.allow(
            lambda _: has_joined() or SECOND not in instances.running, self._join_s
        )
        if SECOND not in instances.running:
            await instances.supervisor.wait_stopped(SECOND)
            how = "ended" if instances.last_exit is None else instances.last_exit.text
            raise Unreached(f"the second instance {how}. {_OWN_THINGS}")
        if not has_joined():
            await instances.kill(SECOND)
            await instances.clear_away(SECOND)
            raise Unreached(
                f"the second instance did not join in {self._join_s:.0f} s. {_OWN_THINGS}"
            )
        instances.supervisor.set_restarted(SECOND, True)
        self._live.log.add(SecondInstanceJoined(trio.current_time()))
