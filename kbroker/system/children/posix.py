"""Children on Linux, macOS and the BSDs, where each is a fork."""

import os
import signal
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.system import libc

assert sys.platform != "win32"

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

_HELD_BACK: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)
_PR_SET_PDEATHSIG: Final = 1
# proc(5), `stat`: arg_start, arg_end, env_start, env_end, counted from behind the program's name.
_ARGUMENTS: Final = slice(45, 49)


class Child:
    """A child as its parent sees it. `output` is the pipe, which the parent closes."""

    def __init__(self, pid: int, output: int) -> None:
        self.pid = pid
        self.output = output

    async def read(self) -> bytes:
        """Return some of its output, or b"" once it has exited."""
        await trio.lowlevel.wait_readable(self.output)
        return os.read(self.output, 4096)

    def wait(self) -> int:
        """Wait for its exit, and return its status as `subprocess` does."""
        return os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])


def start_detached(
    command: Sequence[str], environment: Mapping[str, str], log: int
) -> Child | None:
    """Start a child that outlives this process. Return None in a fork. Raises OSError.

    `command` and `environment` are for a system without forks. Call this before starting a thread
    or an event loop, which a fork would not copy.
    """
    if (child := _fork(log)) is None:
        # A test runner may wait until its pipes are closed.
        for fd in map(int, os.listdir("/dev/fd") if os.path.isdir("/dev/fd") else ()):
            with suppress(OSError):  # the descriptor of the listing itself is closed already
                if fd > 2 and os.get_inheritable(fd):
                    os.close(fd)
    return child


def start_bound(command: Sequence[str], environment: Mapping[str, str], log: int) -> Child | None:
    """Start a child as `start_detached` does, but one that stops when this process ends.

    On Linux a fork then gets SIGTERM, if Python has ctypes. A command must watch its parent itself.
    """
    parent = os.getpid()
    if (child := _fork(log)) is None and sys.platform == "linux":
        libc.call_if_present("prctl", _PR_SET_PDEATHSIG, signal.SIGTERM)
        if os.getppid() != parent:  # it has ended already
            os.kill(os.getpid(), signal.SIGTERM)
    return child


def _fork(log: int) -> Child | None:
    reader, writer = os.pipe()
    if pid := os.fork():
        os.close(writer)
        return Child(pid, reader)
    os.close(reader)
    os.setsid()  # so that Ctrl-C reaches only the parent
    nothing = os.open(os.devnull, os.O_RDONLY)
    for standard, mine in enumerate((nothing, writer, log)):
        os.dup2(mine, standard)
        os.close(mine)
    return None


def hold_back_signals() -> None:
    """Delay the signals that end a process, also in its forks, until `release_signals`."""
    signal.pthread_sigmask(signal.SIG_BLOCK, _HELD_BACK)


def release_signals() -> None:
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _HELD_BACK)


def show_command(words: Sequence[str]) -> None:
    """Set the command line that `ps` and `pgrep -f` show on Linux, truncated to fit.

    The kernel shows the memory that held the process's arguments. If that does not end with a zero
    byte, it continues into the environment after it, which setproctitle also relies on. Where
    that memory cannot be found, the command line stays as it is.
    """
    if sys.platform != "linux":
        return
    try:
        import ctypes

        with open("/proc/self/stat", "rb") as file:
            # The program name may contain anything, and ends at the last parenthesis.
            fields = file.read().rpartition(b")")[2].split()
        begin, arguments_end, environment, end = map(int, fields[_ARGUMENTS])
    except ImportError, OSError, ValueError:  # no ctypes, no /proc, or QEMU's shorter file
        return
    if not 0 < begin < arguments_end == environment < end:
        return  # the kernel hides the addresses
    for name, value in os.environ.items():
        if name:  # a process can inherit a variable without a name, but not set one
            os.putenv(name, value)  # moves C's copy out of the memory overwritten below
    text = os.fsencode(" ".join(words))[: end - begin - 1]
    ctypes.memset(begin, 0, end - begin)
    ctypes.memset(arguments_end - 1, ord(" "), 1)
    ctypes.memmove(begin, text, len(text))
