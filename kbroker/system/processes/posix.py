"""Processes on Linux, macOS and the BSDs."""

import os
import resource
import signal
import sys
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.system import libc

assert sys.platform != "win32"

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

ESSENTIAL_VARIABLES: Final[frozenset[str]] = frozenset()  # without which no process works
HAS_FORKS_AND_SIGNALS: Final[bool] = True
KILL_COMMAND: Final = "kill -9"  # for users, before a process id
SIGCONT: Final = signal.SIGCONT
SIGKILL: Final = signal.SIGKILL
SIGSTOP: Final = signal.SIGSTOP
STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)

_MACOS_OPEN_MAX: Final = 10_240
_inherited_limits: list[tuple[int, int]] = []  # on open files, once they have been raised
_kill = os.kill  # captured before tests can patch it


def send_signal(pid: int, number: signal.Signals) -> None:
    """Signal a process of kbroker. Raises ProcessLookupError if it has ended, and OSError."""
    _kill(pid, number)


def accept_stop_requests() -> None:
    """Let SIGTERM from `send_signal` reach this process. Here it always does."""


def hang_up_signals() -> tuple[signal.Signals, ...]:
    """Return the signal of a closed terminal, unless `nohup` has made this process ignore it."""
    return () if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else (signal.SIGHUP,)


def killing_signal(status: int) -> str | None:
    """Return the name of the signal that has ended a process, from its `returncode`."""
    return signal.Signals(-status).name if status < 0 else None


def is_running(pid: int) -> bool:
    with suppress(OSError):
        _kill(pid, 0)
        return True
    return False


def leave_group() -> None:
    """Avoid the signals that are sent to the caller's whole process group."""
    with suppress(PermissionError):  # it leads a group of its own already
        os.setsid()


class Parent:
    """The process that started this one. Create it before any change of session."""

    CHECK_S: Final = 0.25  # how often to ask

    def __init__(self) -> None:
        self._pid: int | None = os.getppid()
        # If the parent ended while Python started, this process was reparented. The real parent
        # is in our session, unless it gave us a new one.
        session = os.getsid(0)
        try:
            if session not in (os.getpid(), os.getsid(self._pid)):
                self._pid = None
        except PermissionError, ProcessLookupError:  # `has_ended` can still compare the ids
            pass

    def has_ended(self) -> bool:
        return os.getppid() != self._pid


def descriptor_limit() -> int | None:
    """Return this process's limit on open file descriptors, or None if it has none."""
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return None if soft == resource.RLIM_INFINITY else soft


def raise_descriptor_limit() -> None:
    """Raise the limit as far as the system allows, as the JVM does for Apache Kafka."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    # macOS starts with 256, and may name an unlimited hard limit that it does not grant.
    for wanted in (hard, max(soft, _MACOS_OPEN_MAX)):
        with suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
            if wanted != soft and not _inherited_limits:
                _inherited_limits.append((soft, hard))
            return


def restoring_descriptor_limit() -> Callable[[], None] | None:
    """Return the `preexec_fn` that gives a user's program the limit which this process inherited.

    Some programs close every possible descriptor, or use `select`. The function takes no lock, so
    it is safe in the fork of a process with threads.
    """
    if not _inherited_limits:
        return None
    return partial(resource.setrlimit, resource.RLIMIT_NOFILE, _inherited_limits[0])


def count_descriptors() -> Iterator[int]:
    """Yield numbers whose sum is that of the open descriptors. Raises OSError without /proc."""
    with os.scandir("/proc/self/fd") as descriptors:
        for _ in descriptors:
            yield 1


def resident_bytes() -> int:
    """Return the physical memory of this process. Raises OSError without /proc."""
    with open("/proc/self/statm", encoding="ascii") as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def disk_bytes() -> tuple[int, int]:
    """Return what this process has read from disks and written. Raises OSError without /proc."""
    with open("/proc/self/io", encoding="ascii") as file:
        counts = dict(line.split(":") for line in file)
    return int(counts["read_bytes"]), int(counts["write_bytes"])


def trim_heap() -> None:
    """Return free memory to the system. Only glibc keeps it, and can be asked to."""
    libc.call_if_present("malloc_trim", 0)
