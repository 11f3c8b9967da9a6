"""Runs a command in a session of its own, and leaves nothing of it behind.

A guard kills its processes if kbroker itself is killed.
"""

import os
import secrets
import signal
import subprocess
import sys
from contextlib import asynccontextmanager
from typing import IO, TYPE_CHECKING, Final

import trio

from kbroker.system.processes import restoring_descriptor_limit

from . import posix_descendants as descendants
from .interface import KILLED_S, SHELL

assert sys.platform != "win32"

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Mapping, Sequence

POLL_S: Final = 0.01
POLL_S_MAX: Final = 0.2
TRAP_S: Final = 5.0  # for a shell that traps SIGTERM to end
_SHELLS: Final = ("sh", "ash", "bash", "dash", "ksh", "zsh")
# `read` fails when the pipe closes without a line, which happens only if kbroker has died.
_GUARD: Final = 'read -r _ || { (eval "$1"); shift; exec "$@"; }'


class ProcessGroup:
    """A process and its descendants. `mark` and `pipe` are as for `Descendants`."""

    def __init__(self, leader: trio.Process, mark: str = "", pipe: int = 0) -> None:
        self.leader = leader
        self._descendants = descendants.Descendants(leader.pid, mark, pipe)
        self._is_gone = False
        self._terminated: dict[tuple[int, float], float] = {}  # when each process got SIGTERM

    def send(self, number: signal.Signals) -> bool:
        """Signal all processes. Return False if there is none, or one could not be signalled."""
        if self.leader.returncode is not None and not self.is_alive():
            return False
        return self._descendants.send(number)

    def step(self, seconds: float) -> None:
        """Let processes that are frozen run for a moment, during which this blocks."""
        self._descendants.step(seconds)

    def terminate(self) -> bool:
        """Send SIGTERM only to the main process, as Docker does. Return True if it got it."""
        return self._terminate([each for each in self._find() if each.pid == self.leader.pid])

    async def pass_on_sigterm(self, *, until_delivered: bool = False) -> None:
        """After `terminate`, send SIGTERM to the processes that wrappers have kept it from.

        `sh -c`, `npm start` and `go run` end and leave their child running. A shell with a trap
        runs it only after the command in its foreground. Returns when all processes have ended,
        or with `until_delivered` when none that got the signal has a child.
        """
        pause_s = POLL_S
        while found := self._find():
            self._terminate(self._left_waiting(found))
            signalled = {each.pid for each in found if each.identity in self._terminated}
            if until_delivered and not any(each.parent in signalled for each in found):
                return
            await trio.sleep(pause_s)
            pause_s = min(1.5 * pause_s, POLL_S_MAX)

    def pids(self) -> list[int]:
        return [each.pid for each in self._find()]

    def is_alive(self) -> bool:
        return self.leader.returncode is None or bool(self._find())

    async def wait(self) -> None:
        """Wait until all processes have ended, not only the first."""
        await self.leader.wait()
        pause_s = POLL_S
        while self.is_alive():  # nothing reports the end of a grandchild
            await trio.sleep(pause_s)
            pause_s = min(1.5 * pause_s, POLL_S_MAX)

    def _find(self) -> list[descendants.Process]:
        if self._is_gone:
            return []
        self._descendants.has_leader = has_leader = self.leader.returncode is None
        # A second look, since a listing misses a child whose parent forks and ends during it.
        found = self._descendants.find() or self._descendants.find()
        self._is_gone = not found and not has_leader
        return found

    def _left_waiting(self, found: list[descendants.Process]) -> list[descendants.Process]:
        """Return the processes that have yet to get SIGTERM, and will not get it from a parent."""
        pids, now = {each.pid for each in found}, trio.current_time()
        shells = [each for each in found if each.name in _SHELLS or each.name.endswith(".sh")]
        stuck = {e.pid for e in shells if now - self._terminated.get(e.identity, now) > TRAP_S}
        has_main = self.leader.pid in pids
        return [
            each
            for each in found
            if each.identity not in self._terminated
            if each.parent in stuck or not (has_main or each.parent in pids)
        ]

    def _terminate(self, processes: list[descendants.Process]) -> bool:
        self._terminated |= {each.identity: trio.current_time() for each in processes}
        return descendants.signal_each(processes, signal.SIGTERM)


@asynccontextmanager
async def open_group(
    words: Sequence[str],
    environment: Mapping[str, str],
    stdout: int | IO[bytes],
    stderr: int | IO[bytes],
    last_resort: str = "",
    stdin: int | IO[bytes] = subprocess.DEVNULL,
    *,
    with_daemons: bool = False,
    directory: str | None = None,
) -> AsyncIterator[ProcessGroup]:
    """Run a command during the block, and kill what is left of it afterwards.

    A process that starts its own session belongs to it only `with_daemons`, since others may rely
    on a daemon such as Gradle's. `last_resort` is a shell command that runs if kbroker dies.
    Raises OSError if the command cannot be started.
    """
    quiet = subprocess.DEVNULL
    guard = None
    mark = secrets.token_hex(8) if with_daemons else ""
    marked = {**environment, descendants.MARK_VARIABLE: mark} if mark else environment
    with trio.CancelScope(shield=True):
        leader = await _start(words, marked, stdin, stdout, stderr, directory)
    output = leader.stdout
    pipe = os.fstat(output.fileno()).st_ino if isinstance(output, trio.lowlevel.FdStream) else 0
    group = ProcessGroup(leader, mark, pipe)
    try:
        with trio.CancelScope(shield=True):
            guarding = _guarding(leader.pid, last_resort, mark, pipe)
            guard = await _start(guarding, environment, subprocess.PIPE, quiet, quiet)
        yield group
    finally:
        group.send(signal.SIGKILL)
        with trio.CancelScope(shield=True, deadline=trio.current_time() + KILLED_S):
            await group.wait()
        if guard is not None:
            guard.kill()
            with trio.CancelScope(shield=True):
                await guard.wait()
                assert guard.stdin is not None
                await guard.stdin.aclose()


class ShellSession:
    """A shell command and its descendants, even daemons, for a caller that does not use Trio."""

    def __init__(self, command: str, environment: Mapping[str, str], output: IO[bytes]) -> None:
        mark = secrets.token_hex(8)
        self.leader = subprocess.Popen(
            [SHELL, "-c", command],
            env={**environment, descendants.MARK_VARIABLE: mark},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
        self._descendants = descendants.Descendants(self.leader.pid, mark)
        guarding = _guarding(self.leader.pid, mark=mark)
        self._guard = subprocess.Popen(guarding, stdin=subprocess.PIPE, start_new_session=True)

    def send(self, number: signal.Signals) -> None:
        if self.is_alive():
            self._descendants.send(number)

    def is_alive(self) -> bool:
        self._descendants.has_leader = has_leader = self.leader.poll() is None
        # A second look, since a listing misses a child whose parent forks and ends during it.
        return has_leader or bool(self._descendants.find() or self._descendants.find())

    def close(self) -> None:
        """Dismiss the guard, once the processes have been killed."""
        self._guard.kill()
        self._guard.communicate()


def _guarding(leader: int, last_resort: str = "", mark: str = "", pipe: int = 0) -> list[str]:
    """Return the command of a guard, which kills the descendants when its input closes."""
    killing = [sys.executable, "-I", "-S", descendants.__file__, str(leader), mark, str(pipe)]
    return [SHELL, "-c", _GUARD, "kbroker-guard", last_resort, *killing]


async def _start(
    words: Sequence[str],
    environment: Mapping[str, str],
    stdin: int | IO[bytes],
    stdout: int | IO[bytes],
    stderr: int | IO[bytes],
    directory: str | None = None,
) -> trio.Process:
    # In a session of its own, so that Ctrl-C reaches only kbroker, which then cleans up.
    return await trio.lowlevel.open_process(
        words,
        env=environment,
        stdin=stdin,
        stdout=stdout,
        stderr=stderr,
        cwd=directory,
        start_new_session=True,
        preexec_fn=restoring_descriptor_limit(),
    )
