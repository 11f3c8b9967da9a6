"""Runs the instances of a service, and restarts one that exits by itself."""

import signal
import subprocess
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.common.inputs import UserError
from kbroker.drills.options.templates import write_template
from kbroker.drills.processes import ending_text, run_shell, started
from kbroker.harness.control.link import plain_nursery
from kbroker.system.groups import open_group
from kbroker.system.groups.interface import KILLED_S
from kbroker.system.processes import SIGCONT, SIGKILL, SIGSTOP

from .environment import INSTANCE_VARIABLE

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.system.groups.posix import ProcessGroup

    from .environment import Launch

OUTPUT_BYTES_MAX: Final = 16 * 1024
RESTART_S: Final = 0.05
DRAIN_S: Final = 1.0  # a process that cannot be killed may keep the output open for ever
PASS_ON_S: Final = 0.25  # a parent that drains its workers takes all of it
SIGNAL_COMMAND_S: Final = 60.0


class Exit(NamedTuple):
    """An exit of a service's process that the drill did not ask for."""

    status: int
    text: str  # as `ending_text` has it


@dataclass(slots=True)
class _Instance:
    number: int
    is_restarted: bool
    is_wanted: bool = True
    group: ProcessGroup | None = None
    status: int | None = None  # of its last process
    ended: trio.Event = field(default_factory=trio.Event)


class Supervisor:
    """Runs up to two instances of a service, numbered 1 and 2, and restarts those that exit."""

    def __init__(
        self,
        launch: Callable[[int], Launch],
        signal_command: str | None,
        nursery: trio.Nursery,
        on_exit: Callable[[int, Exit], Awaitable[None]],
    ) -> None:
        """Create a supervisor.

        `launch` is given an instance's number, and `on_exit` is awaited before a restart.
        """
        self._launch = launch
        self._signal_command = signal_command
        self._nursery = nursery
        self._on_exit = on_exit
        self._instances: dict[int, _Instance] = {}
        self._output = bytearray()
        self._first_output = bytearray()

    @property
    def output(self) -> str:
        """The end of what all instances have printed."""
        return self._output.decode(errors="replace")

    @property
    def first_output(self) -> str:
        """The beginning of what the instances have printed, where a framework logs its name."""
        return self._first_output.decode(errors="replace")

    @property
    def running(self) -> list[int]:
        """The instances that run, or are about to be restarted."""
        return [number for number, each in self._instances.items() if each.is_wanted]

    def pids(self) -> list[int]:
        return [pid for each in self._instances.values() if each.group for pid in each.group.pids()]

    def has_ended(self, number: int) -> bool:
        """Return True if the instance was never started, or has exited and will not restart."""
        return number not in self._instances or self._instances[number].ended.is_set()

    @property
    def tells_instances_apart(self) -> bool:
        """False if a signal for one instance would reach the other too."""
        command = self._signal_command
        return command is None or "{instance}" in command or INSTANCE_VARIABLE in command

    async def start(self, number: int, *, is_restarted: bool = True) -> None:
        """Start an instance. Raises UserError if its command cannot be run."""
        assert number not in self.running, "an instance runs only once"
        self._instances[number] = _Instance(number, is_restarted)
        await self._nursery.start(self._supervise, self._instances[number])

    def set_restarted(self, number: int, is_restarted: bool) -> None:
        self._instances[number].is_restarted = is_restarted

    async def send(self, number: int, which: signal.Signals) -> bool:
        """Signal an instance. SIGTERM goes to its main process, other signals to all processes.

        Returns False if it did not run, or a process could not be signalled. Raises UserError if
        --signal-command fails while the instance runs.
        """
        group = self._instances[number].group
        if group is None or not group.is_alive():
            return False
        if self._signal_command is None:
            return self._terminate(group) if which == signal.SIGTERM else group.send(which)
        if failure := await self._run_signal_command(number, which):
            with trio.move_on_after(DRAIN_S):  # its container may have just ended
                await group.wait()
            if group.is_alive():
                raise UserError(f"--signal-command {failure}")
        return failure is None

    async def step(self, number: int, seconds: float) -> None:
        """Let a frozen instance run for `seconds`, and freeze it again.

        With --signal-command, it runs as briefly as that command allows. Raises UserError if that
        command fails.
        """
        if self._signal_command is not None:
            await self.send(number, SIGCONT)
            await self.send(number, SIGSTOP)
        elif (group := self._instances[number].group) is not None:
            group.step(seconds)

    async def begin_stop(self, number: int, which: signal.Signals) -> bool:
        """Send the signal that is to end an instance, which is then not restarted.

        Returns False if it did not run or could not be signalled. Raises UserError if
        --signal-command fails.
        """
        self._instances[number].is_wanted = False
        return await self.send(number, which)

    async def wait_passed_on(self, number: int) -> None:
        """Give a SIGTERM a moment to get through wrappers, such as `npm start`, to the service."""
        group = self._instances[number].group
        if group is not None and self._signal_command is None:
            with trio.move_on_after(PASS_ON_S):
                await group.pass_on_sigterm(until_delivered=True)

    async def wait_stopped(self, number: int, grace_s: float = KILLED_S) -> int | None:
        """Wait for an instance to exit, and send SIGKILL after `grace_s`.

        Returns the exit status, or None if SIGKILL was needed. Raises UserError if the instance
        survives that too.
        """
        instance = self._instances[number]
        with trio.move_on_after(grace_s):
            await instance.ended.wait()
            return instance.status
        if self._signal_command is not None:
            await self._run_signal_command(number, SIGKILL)
            with trio.move_on_after(KILLED_S):  # `docker run --rm` frees the container's name
                await instance.ended.wait()
        if instance.group is not None:
            instance.group.send(SIGKILL)
        with trio.move_on_after(2 * KILLED_S) as waiting:
            await instance.ended.wait()
        if waiting.cancelled_caught:
            raise UserError(
                "A process of the service cannot be killed. If it belongs to another user, "
                "pass a --signal-command that can signal it."
            )
        return None

    def _terminate(self, group: ProcessGroup) -> bool:
        if is_sent := group.terminate():
            self._nursery.start_soon(group.pass_on_sigterm)
        return is_sent

    async def _supervise(
        self, instance: _Instance, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
    ) -> None:
        try:
            while instance.is_wanted:
                printed = await self._run(instance, task_status)
                task_status = trio.TASK_STATUS_IGNORED
                if instance.is_wanted and instance.status is not None:
                    instance.is_wanted = instance.is_restarted
                    text = ending_text(instance.status, printed)
                    await self._on_exit(instance.number, Exit(instance.status, text))
                    await trio.sleep(RESTART_S)
        finally:
            instance.ended.set()

    async def _run(self, instance: _Instance, task_status: trio.TaskStatus[None]) -> bytes:
        """Run the command once, and return the end of what it has printed."""
        printed = bytearray()
        command, environment, files, directory = self._launch(instance.number)
        for path, template in files:
            write_template(path, template)
        kill = self._signalling(instance.number, SIGKILL)
        streams = (subprocess.PIPE, subprocess.STDOUT)
        opening = open_group(
            command, environment, *streams, kill, with_daemons=True, directory=directory
        )
        async with plain_nursery() as nursery:
            async with started(command[0], opening) as group:
                nursery.start_soon(self._collect, group, printed)
                instance.group = group
                task_status.started()
                try:
                    if instance.is_wanted:  # or it was stopped while it was being restarted
                        instance.status = await group.leader.wait()
                        if not instance.is_wanted:
                            await group.wait()  # a wrapper may end before the service has
                finally:
                    instance.group = None
                    if kill:
                        with trio.CancelScope(shield=True):  # fails if the container has ended
                            await self._run_signal_command(instance.number, SIGKILL)
            nursery.cancel_scope.deadline = trio.current_time() + DRAIN_S
        return bytes(printed)

    async def _collect(self, group: ProcessGroup, printed: bytearray) -> None:
        assert group.leader.stdout is not None
        async with group.leader.stdout as stream:
            async for chunk in stream:
                self._first_output += chunk[: OUTPUT_BYTES_MAX - len(self._first_output)]
                for tail in (printed, self._output):
                    tail += chunk
                    del tail[:-OUTPUT_BYTES_MAX]

    def _signalling(self, number: int, which: signal.Signals) -> str:
        command = self._signal_command or ""
        name = which.name.removeprefix("SIG")
        return command.replace("{signal}", name).replace("{instance}", str(number))

    async def _run_signal_command(self, number: int, which: signal.Signals) -> str | None:
        command, environment = self._signalling(number, which), self._launch(number).environment
        return (await run_shell(command, environment, SIGNAL_COMMAND_S)).failure
