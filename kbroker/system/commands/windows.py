"""Commands on Windows, and lines for PowerShell. `posix.py` says what each name means."""

import errno
import os
import signal
import subprocess
import sys
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Final

import psutil
import win32api
import win32con
import win32job

from kbroker.system.processes import windows as processes

from . import quoting

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Mapping, Sequence

    import trio

    from .interface import Job

assert sys.platform == "win32"

TERMINAL_SIGNALS: Final = (signal.SIGINT, signal.SIGBREAK)
USER_SIGNALS: Final[tuple[signal.Signals, ...]] = ()
_PROGRAMS: Final = (".com", ".exe")
_BATCH_FILES: Final = (".bat", ".cmd")
_POLL_S: Final = 0.02
_KILLED_S: Final = 10.0  # for killed processes to vanish

quote = quoting.quote
quote_unprintable = quoting.quote_unprintable
join = quoting.join
split = quoting.split
export_line = quoting.export_line


def command_line(words: Sequence[str], environment: Mapping[str, str]) -> Sequence[str]:
    # CreateProcess would not find npm.cmd as npm, and would let cmd.exe interpret the arguments.
    program = _find(words[0], environment)
    if program.lower().endswith(_BATCH_FILES):
        shell = os.path.join(win32api.GetSystemDirectory(), "cmd.exe")
        return quoting.batch_line(shell, program, words[1:])
    return [program, *words[1:]]


def _find(name: str, environment: Mapping[str, str]) -> str:
    """Search as PowerShell does: the working directory counts only for a name such as .\\mvnw."""
    path = next((text for key, text in environment.items() if key.upper() == "PATH"), "")
    folders = [""] if os.path.dirname(name) else [e.strip('"') for e in path.split(";") if e]
    kinds = (*_PROGRAMS, *_BATCH_FILES)
    # Beside npm.cmd lies npm, a script for other systems.
    names = [name] if name.lower().rstrip(". ").endswith(kinds) else [name + e for e in kinds]
    for folder in folders:
        for each in names:
            if os.path.lexists(found := os.path.join(folder, each)) and not os.path.isdir(found):
                return os.path.abspath(found)  # without final dots, which would hide a batch file
    if os.path.dirname(name) and os.path.exists(name):
        raise OSError(errno.ENOEXEC, "It is no .exe, .com, .bat or .cmd file")
    raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))


class Starter:
    def __init__(self) -> None:
        self.environment = dict(os.environ)

    async def start(self, words: Sequence[str], environment: Mapping[str, str]) -> trio.Process:
        """Start a user's command with this process's streams. Raises OSError."""
        import trio

        return await trio.lowlevel.open_process(command_line(words, environment), env=environment)


def exit_status(returncode: int) -> int:
    # Python can exit only with a signed number, and a crash gives one such as 0xC0000005.
    return returncode - (1 << 32) if returncode >= 1 << 31 else returncode


def kill(process: trio.Process) -> None:
    # With its descendants, since the command is often only a batch file or a launcher.
    with suppress(ProcessLookupError), processes.os_errors():
        for each in [process, *psutil.Process(process.pid).children(recursive=True)]:
            with suppress(ProcessLookupError):
                processes.send_signal(each.pid, processes.SIGKILL)


def pass_on(process: trio.Process, number: int) -> None:
    if number not in TERMINAL_SIGNALS:  # which the console gives to all its processes
        kill(process)


class _Job:
    """A job object, whose processes Windows kills if this process ends."""

    def __init__(self) -> None:
        self.leader: trio.Process
        with processes.os_errors():
            self.handle = win32job.CreateJobObject(None, "")
            kind = win32job.JobObjectExtendedLimitInformation
            limits = win32job.QueryInformationJobObject(self.handle, kind)
            flags = win32job.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
            limits["BasicLimitInformation"]["LimitFlags"] = flags
            win32job.SetInformationJobObject(self.handle, kind, limits)

    def add(self, pid: int) -> None:
        with processes.os_errors():
            rights = win32con.PROCESS_SET_QUOTA | win32con.PROCESS_TERMINATE
            win32job.AssignProcessToJobObject(self.handle, win32api.OpenProcess(rights, False, pid))

    def send(self, number: signal.Signals) -> bool:
        """Kill all, whatever the signal: Windows cannot ask just any program to stop."""
        with processes.os_errors():
            win32job.TerminateJobObject(self.handle, processes.KILLED_STATUS)
        return True

    async def wait(self) -> None:
        import trio

        await self.leader.wait()
        kind = win32job.JobObjectBasicAccountingInformation
        # A job's handle is not signalled when its last process ends, so this polls.
        while win32job.QueryInformationJobObject(self.handle, kind)["ActiveProcesses"]:  # noqa: ASYNC110
            await trio.sleep(_POLL_S)


@asynccontextmanager
async def open_job(words: Sequence[str], environment: Mapping[str, str]) -> AsyncIterator[Job]:
    """Run a command during the block, and kill what is left of it afterwards. Raises OSError."""
    import trio

    job = _Job()
    with trio.CancelScope(shield=True):
        # Suspended, so that it starts nothing outside the job. Ctrl-C is off in a new group.
        job.leader = await trio.lowlevel.open_process(
            command_line(words, environment),
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            creationflags=win32con.CREATE_SUSPENDED | subprocess.CREATE_NEW_PROCESS_GROUP,
        )
    try:
        job.add(job.leader.pid)
        processes.send_signal(job.leader.pid, processes.SIGCONT)
        yield job
    finally:
        job.send(processes.SIGKILL)
        job.leader.kill()  # it may not have joined
        with trio.CancelScope(shield=True, deadline=trio.current_time() + _KILLED_S):
            await job.wait()
