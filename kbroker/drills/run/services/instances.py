"""Starts and stops a service's instances, and removes a dead one's members and transactions."""

import signal
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import ClientError
from kbroker.common.inputs import UserError
from kbroker.drills.faults.events import AllInstancesEnded, ProcessChange, ProcessChanged
from kbroker.drills.options.services import UNNAMED
from kbroker.drills.timeline import Noted
from kbroker.harness.control.errors import ControlError
from kbroker.system.processes import SIGKILL

from . import leftovers
from .supervisor import Supervisor

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from kbroker.drills.events.log import EventLog
    from kbroker.drills.events.observations import Stopping
    from kbroker.drills.events.reading import Reading
    from kbroker.drills.sandbox import Sandbox

    from .environment import Launch
    from .supervisor import Exit

FIRST: Final = 1  # the instance that runs between rounds
SECOND: Final = 2


class Instances:
    """Controls a service's processes through a `Supervisor`. Logs each start, signal and exit."""

    def __init__(
        self,
        sandbox: Sandbox,
        reading: Reading,
        launch: Callable[[int], Launch],
        signal_command: str | None,
        log: EventLog,
        nursery: trio.Nursery,
        service: str = UNNAMED,
    ) -> None:
        self.supervisor = Supervisor(launch, signal_command, nursery, self._on_exit)
        self.exit_count = 0  # of the exits that no round has caused
        self.last_exit: Exit | None = None
        self.members: dict[int, set[str]] = {}  # the member ids of each instance, while two run
        self._sandbox = sandbox
        self._reading = reading
        self._log = log
        self._service = service
        self._leaves: dict[int, int] = {}  # `Reading.leaves` at each instance's SIGTERM

    @property
    def running(self) -> list[int]:
        return self.supervisor.running

    def note_members(self, number: int, member_ids: Iterable[str]) -> None:
        """Record an instance's group member ids, so that only they are evicted when it dies."""
        self.members[number] = set(member_ids)

    def forget_exit(self) -> None:
        self.last_exit = None

    def note(
        self, number: int, change: ProcessChange | str, text: str = "", failure: str | None = None
    ) -> None:
        now_s = trio.current_time()
        self._log.add(ProcessChanged(now_s, number, change, text))
        actor = f"{self._service} instance {number}".strip()
        noted = Noted(now_s, "process", actor, text or str(change), failure)
        self._sandbox.monitor.timeline.add(noted)

    async def start(self, number: int, *, is_restarted: bool = True) -> None:
        try:
            await self.supervisor.start(number, is_restarted=is_restarted)
        except UserError as error:
            if self._service != UNNAMED:
                raise UserError(f"{self._service}: {error}") from error
            raise
        self.note(number, ProcessChange.START)

    async def send(self, number: int, which: signal.Signals) -> bool:
        """Freeze or thaw an instance. Return True if the signal has reached all its processes.

        A signal that had no effect is not logged, so that it does not count as an injected fault.
        """
        if is_sent := await self.supervisor.send(number, which):
            self.note(number, _change_by(which))
        return is_sent

    async def kill(self, number: int) -> bool:
        """Kill an instance. Return True if it ran, and the signal has ended all its processes."""
        if is_sent := await self.supervisor.begin_stop(number, SIGKILL):
            self.note(number, ProcessChange.SIGKILL)
        self._leaves.pop(number, None)
        return await self.supervisor.wait_stopped(number) is not None and is_sent

    async def terminate(self, number: int, which: signal.Signals = signal.SIGTERM) -> bool:
        """Begin to stop an instance. Return True if its main process has got the signal."""
        self._leaves[number] = self._reading.groups.leaves
        if is_sent := await self.supervisor.begin_stop(number, which):
            self.note(number, _change_by(which))
            if which == signal.SIGTERM:
                await self.supervisor.wait_passed_on(number)
        return is_sent

    def is_terminating(self, number: int) -> bool:
        """Return True between `terminate` and `wait_terminated`."""
        return number in self._leaves

    async def wait_terminated(self, number: int, grace_s: float) -> Stopping | None:
        """Wait for an instance to exit after `terminate`, and kill it after `grace_s`.

        Returns what was wrong with its shutdown, or None.
        """
        status = await self.supervisor.wait_stopped(number, grace_s)
        await self._sandbox.catch_up()
        has_left = self._reading.groups.leaves != self._leaves.pop(number)
        if status is None:
            self.note(number, ProcessChange.SIGKILL, f"SIGKILL after {grace_s:g} s")
            return "ignored"
        if status == -signal.SIGTERM and not has_left:
            return "unhandled"
        return "unclosed" if self._reading.is_owned and not has_left else None

    async def clear_away(self, number: int) -> None:
        """Evict the group members of a dead or frozen instance, and abort its transactions.

        Raises WaitTimeout.
        """
        hub, own = self._sandbox.hub, self.members.pop(number, set())
        reading = self._reading
        groups = reading.group_ids if reading.is_in_system else None
        producers = reading.transactional_ids if reading.is_in_system else None
        if any(each != number for each in self.running):
            async with self._sandbox.clearing_away():
                await leftovers.evict(hub, own.__contains__, groups)
            with suppress(ClientError):  # then the transaction waits for its timeout
                await leftovers.abort_abandoned(hub, producers)
            return
        async with self._sandbox.clearing_away():
            await leftovers.evict(hub, lambda _: True, groups)
        await leftovers.abort_all(hub, producers)
        await self._sandbox.catch_up()
        self._log.add(AllInstancesEnded(trio.current_time()))

    async def _on_exit(self, number: int, how: Exit) -> None:
        self.note(number, ProcessChange.EXIT, how.text, "an exit" if how.status else None)
        with suppress(ControlError):  # the brokers are restarting, so its session must expire
            await self.clear_away(number)
        self.last_exit = how
        self.exit_count += 1


def _change_by(which: signal.Signals) -> ProcessChange | str:
    return next((each for each in ProcessChange if each == which.name), which.name)
