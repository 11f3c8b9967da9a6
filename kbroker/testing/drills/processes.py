"""Runs a command in a process group of its own, and leaves nothing of it behind.

Signals go to the whole group, because `npm start`, `go run` and shell scripts do not pass them on.
A guard kills the group if kbroker itself is killed.
"""

from __future__ import annotations

import os
import signal
import subprocess
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.common.inputs import UserError
from kbroker.common.text_files import FILE_BYTES_MAX

from .printed import error_in

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Mapping, Sequence

SHELL: Final = "/bin/sh"
POLL_S: Final = 0.01
POLL_S_MAX: Final = 0.2
KILLED_S: Final = 10.0  # for killed processes to vanish
# `read` fails when the pipe closes without a line, which happens only if kbroker has died.
_GUARD: Final = 'read -r _ || { (eval "$2"); kill -s KILL -- "-$1"; }'


class ProcessGroup:
    """A process and all its descendants that have not left its group."""

    def __init__(self, leader: trio.Process) -> None:
        self.leader = leader
        self._is_gone = False  # from then on, its id may be another group's

    def send(self, number: signal.Signals) -> None:
        if self.is_alive():
            with suppress(ProcessLookupError, PermissionError):  # it has just ended
                os.killpg(self.leader.pid, number)

    def is_alive(self) -> bool:
        if not self._is_gone and self.leader.returncode is not None:
            # The id of a group that has members is given to no new process.
            self._is_gone = _exists(self.leader.pid) or not _has_live_member(self.leader.pid)
        return not self._is_gone

    async def wait(self) -> None:
        """Wait until all processes have ended, not only the first."""
        await self.leader.wait()
        pause_s = POLL_S
        while self.is_alive():  # nothing reports the end of a grandchild
            await trio.sleep(pause_s)
            pause_s = min(1.5 * pause_s, POLL_S_MAX)


@asynccontextmanager
async def process_group(
    words: Sequence[str],
    environment: Mapping[str, str],
    stdout: int | IO[bytes],
    stderr: int | IO[bytes],
    last_resort: str = "",
    stdin: int | IO[bytes] = subprocess.DEVNULL,
) -> AsyncIterator[ProcessGroup]:
    """Run a command during the block, and kill what is left of it afterwards.

    `last_resort` is a shell command that runs if kbroker dies. Raises UserError if the command
    cannot be started.
    """
    quiet = subprocess.DEVNULL
    guard = None
    try:
        with trio.CancelScope(shield=True):
            leader = await _start(words, environment, stdin, stdout, stderr)
    except OSError as error:
        raise UserError(f"Cannot run {words[0]}: {error.strerror}.") from error
    group = ProcessGroup(leader)
    try:
        with trio.CancelScope(shield=True):
            guarding = [SHELL, "-c", _GUARD, "kbroker-guard", str(leader.pid), last_resort]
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


class Ran(NamedTuple):
    """How a shell command has ended."""

    printed: bytes
    failure: str | None  # a clause, such as "exited with status 1: no such table"


@asynccontextmanager
async def shell_command(
    command: str, environment: Mapping[str, str], limit_s: float, given: bytes = b""
) -> AsyncIterator[Ran]:
    """Run a shell command to its end, with `given` as its standard input.

    What it has started in the background lasts for the block.
    """
    with TemporaryFile() as stdin, TemporaryFile() as stdout, TemporaryFile() as stderr:
        os.pwrite(stdin.fileno(), given, 0)
        words = [SHELL, "-c", command]
        async with process_group(words, environment, stdout, stderr, stdin=stdin) as group:
            with trio.move_on_after(limit_s):
                await group.leader.wait()
            status = group.leader.returncode
            printed = os.pread(stdout.fileno(), _size(stdout, FILE_BYTES_MAX + 1), 0)
            if status is None:
                ran = Ran(b"", f"did not finish within {limit_s:g} s")
            elif len(printed) > FILE_BYTES_MAX:
                ran = Ran(b"", f"printed more than {FILE_BYTES_MAX} bytes")
            elif status:
                errors = os.pread(stderr.fileno(), _size(stderr, FILE_BYTES_MAX), 0)
                ran = Ran(printed, ending_text(status, errors or printed))
            else:
                ran = Ran(printed, None)
            if group.is_alive():
                yield ran
                return
    # Without the group and its guard, because the block may outlast the group's claim to its id.
    yield ran


async def run_shell(
    command: str, environment: Mapping[str, str], limit_s: float, given: bytes = b""
) -> Ran:
    async with shell_command(command, environment, limit_s, given) as ran:
        return ran


def ending_text(status: int, printed: bytes = b"") -> str:
    """Say how a process has ended, with the error that it printed."""
    if status >= 0:
        how = f"exited with status {status}"
    else:
        how = f"was ended by {next((s.name for s in signal.Signals if s == -status), 'a signal')}"
    return f"{how}: {error}" if (error := error_in(printed)) else how


async def _start(
    words: Sequence[str],
    environment: Mapping[str, str],
    stdin: int | IO[bytes],
    stdout: int | IO[bytes],
    stderr: int | IO[bytes],
) -> trio.Process:
    # In a session of its own, so that Ctrl-C reaches only kbroker, which then cleans up.
    return await trio.lowlevel.open_process(
        words, env=environment, stdin=stdin, stdout=stdout, stderr=stderr, start_new_session=True
    )


def _size(file: IO[bytes], size_max: int) -> int:
    return min(os.fstat(file.fileno()).st_size, size_max)


def _exists(pid: int) -> bool:
    try:
        os.getpgid(pid)
    except ProcessLookupError:
        return False
    return True


def _has_live_member(group_id: int) -> bool:
    try:
        os.killpg(group_id, 0)
    except (ProcessLookupError, PermissionError):  # macOS refuses to signal a group of zombies
        return False
    # On Linux, zombies count too, and the first process of a container may never reap them.
    if not Path("/proc/self/stat").exists():
        return True
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError, IndexError):  # the process has just ended
            fields = path.read_bytes().rpartition(b")")[2].split()
            state, group, threads = fields[0], int(fields[2]), int(fields[17])
            if group == group_id and (state != b"Z" or threads > 1):
                return True
    return False
