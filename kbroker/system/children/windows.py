"""Children on Windows, where each is a command. `posix.py` says what each name means."""

import os
import subprocess
import sys
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING

import trio

from kbroker.system.processes import windows as processes

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

assert sys.platform == "win32"


class Child:
    def __init__(self, process: subprocess.Popen[bytes], output: int) -> None:
        self.pid = process.pid
        self.output = output
        self._process = process
        with suppress(OSError):  # it has ended, or meets the same error and reports it
            self._stop_event = processes.open_stop_event(self.pid)

    async def read(self) -> bytes:
        # Only a thread can wait for an anonymous pipe.
        return await trio.to_thread.run_sync(
            os.read, self.output, 4096, abandon_on_cancel=True, limiter=trio.CapacityLimiter(inf)
        )

    def wait(self) -> int:
        return self._process.wait()


def start_detached(
    command: Sequence[str], environment: Mapping[str, str], log: int
) -> Child | None:
    try:
        # An SSH server, for one, kills what is left in its job when the session ends.
        return _start(command, environment, log, subprocess.CREATE_BREAKAWAY_FROM_JOB)
    except PermissionError:  # the job does not allow that
        return _start(command, environment, log, 0)


def start_bound(command: Sequence[str], environment: Mapping[str, str], log: int) -> Child | None:
    return _start(command, environment, log, 0)


def _start(command: Sequence[str], environment: Mapping[str, str], log: int, flags: int) -> Child:
    reader, writer = os.pipe()
    try:
        process = processes.start_python(
            command, environment, (subprocess.DEVNULL, writer, log), flags
        )
    except OSError:
        os.close(reader)
        raise
    finally:
        os.close(writer)
    return Child(process, reader)


def hold_back_signals() -> None:
    """Do nothing: Windows cannot, and bound children notice when their parent ends."""


def release_signals() -> None:
    """Do nothing, since none is held back."""


def show_command(words: Sequence[str]) -> None:
    """Do nothing: a child has its own command line."""
