"""Processes on Windows. `posix.py` says what each name means.

One process cannot send SIGTERM to another here. So a process that accepts stop requests waits for a
named event, and then raises SIGTERM in itself.
"""

import errno
import os
import signal
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress
from enum import IntEnum
from functools import cache
from typing import TYPE_CHECKING, Final, cast

import psutil
import pywintypes
import win32api
import win32con
import win32event

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

assert sys.platform == "win32"


class _Signals(IntEnum):
    """The signals that Python lacks here, with Linux's numbers."""

    SIGKILL = 9
    SIGCONT = 18
    SIGSTOP = 19


ESSENTIAL_VARIABLES: Final[frozenset[str]] = frozenset(("SYSTEMROOT",))  # for Winsock
HAS_FORKS_AND_SIGNALS: Final[bool] = False
KILL_COMMAND: Final = "taskkill /F /PID"
SIGCONT: Final = cast("signal.Signals", _Signals.SIGCONT)
SIGKILL: Final = cast("signal.Signals", _Signals.SIGKILL)
SIGSTOP: Final = cast("signal.Signals", _Signals.SIGSTOP)
STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGBREAK)

KILLED_STATUS: Final = 128 + SIGKILL
_EXIT_S: Final = 1.0
_SUSPENSIONS_MAX: Final = 127  # MAXIMUM_SUSPEND_COUNT
_DESCRIPTORS_MAX: Final = 8192  # of the C runtime
# Captured before tests can patch them.
_ESSENTIALS: Final = {
    name: text for name, text in os.environ.items() if name in ESSENTIAL_VARIABLES
}
_Popen = subprocess.Popen


def send_signal(pid: int, number: signal.Signals) -> None:
    with os_errors():
        process = psutil.Process(pid)
        try:
            if number == SIGSTOP:
                process.suspend()
            elif number == SIGCONT:
                # Windows counts a thread's suspensions, and ignores a resumption beyond them.
                for _ in range(_SUSPENSIONS_MAX):
                    process.resume()
            elif number == SIGKILL:
                handle = win32api.OpenProcess(win32con.PROCESS_TERMINATE, False, pid)
                win32api.TerminateProcess(handle, KILLED_STATUS)
            else:
                assert number == signal.SIGTERM
                _request_stop(process)
        except pywintypes.error, psutil.AccessDenied, OSError:
            # A process in the middle of its exit gives the same errors as one that refuses.
            with suppress(psutil.TimeoutExpired):
                process.wait(_EXIT_S)
                raise psutil.NoSuchProcess(pid) from None
            raise


def _request_stop(process: psutil.Process) -> None:
    try:
        name = _stop_event_name(process)
        win32event.SetEvent(win32event.OpenEvent(win32event.EVENT_MODIFY_STATE, False, name))
    except pywintypes.error:
        if not _is_launcher(process) or not (programs := _programs_of(process)):
            raise
        _request_stop(programs[0])


@cache
def accept_stop_requests() -> None:
    try:
        event = open_stop_event(os.getpid())
    except OSError as error:  # as in a sandbox
        print(f"kbroker: Only Ctrl-C can stop this process: {error.strerror}.", file=sys.stderr)
        return

    def wait() -> None:
        while win32event.WaitForSingleObject(event, win32event.INFINITE) == 0:
            signal.raise_signal(signal.SIGTERM)

    threading.Thread(target=wait, name="kbroker stop requests", daemon=True).start()


def open_stop_event(pid: int) -> int:
    """Create or open the event that stops a process. It lasts while a handle does.

    A parent holds it for a new child, so that no early request is lost. Raises OSError.
    """
    with os_errors():
        name = _stop_event_name(psutil.Process(pid))
        event: int = win32event.CreateEvent(None, False, False, name)
    return event


def _stop_event_name(process: psutil.Process) -> str:
    # Global reaches other sessions, such as those of SSH. By default only the same user and
    # administrators may set the event. With the time, nobody can take the name in advance.
    return f"Global\\kbroker-stop-{process.pid}-{process.create_time():.6f}"


@contextmanager
def os_errors() -> Iterator[None]:
    """Convert the exceptions of psutil and pywin32 to OSError."""
    try:
        yield
    except psutil.NoSuchProcess as error:
        raise ProcessLookupError(errno.ESRCH, os.strerror(errno.ESRCH)) from error
    except psutil.AccessDenied as error:
        raise PermissionError(errno.EACCES, os.strerror(errno.EACCES)) from error
    except pywintypes.error as error:
        raise OSError(0, error.strerror.rstrip("."), None, error.winerror) from error


def hang_up_signals() -> tuple[signal.Signals, ...]:
    return ()  # closing a console kills its processes


def killing_signal(status: int) -> str | None:
    return SIGKILL.name if status == KILLED_STATUS else None


def is_running(pid: int) -> bool:
    return bool(psutil.pid_exists(pid))


def leave_group() -> None:
    """Do nothing: a process cannot leave its job, and callers handle Ctrl-C."""


class Parent:
    """The process that started this one, or the launchers between them.

    kbroker.exe, py.exe and the python.exe of a virtual environment each start a child and wait for
    it. They outlive their own parent, so that one is watched too.
    """

    CHECK_S: Final = 0.25

    def __init__(self) -> None:
        self._ancestors: list[psutil.Process] = []
        self._has_ended = False
        child = psutil.Process()
        try:
            while child.ppid() and (not self._ancestors or _is_launcher(child)):
                # `parent()` gives None for the lowest id, which any process can get under Wine.
                parent = psutil.Process(child.ppid())
                if parent.create_time() > child.create_time():  # a later process has its id
                    self._has_ended = True
                    return
                self._ancestors.append(parent)
                child = parent
        except psutil.NoSuchProcess:
            self._has_ended = True

    def has_ended(self) -> bool:
        return self._has_ended or not all(each.is_running() for each in self._ancestors)


def _is_launcher(process: psutil.Process) -> bool:
    try:
        path = process.exe()
        if os.path.basename(path).lower() in ("kbroker.exe", "py.exe"):
            return True
        return _is_behind_launcher() and os.path.samefile(path, sys.executable)
    except psutil.AccessDenied, OSError:  # a launcher runs with our own rights
        return False


def _programs_of(launcher: psutil.Process) -> list[psutil.Process]:
    return [each for each in launcher.children() if each.name().lower() != "conhost.exe"]


def start_python(
    command: Sequence[str],
    environment: Mapping[str, str],
    streams: tuple[int, int, int],
    flags: int = 0,
) -> subprocess.Popen[bytes]:
    """Start a command of `sys.executable` without a console, so that Ctrl-C does not reach it.

    It inherits only its three streams. Raises OSError.
    """
    program, variables = command[0], {**_ESSENTIALS, **environment}
    if _is_behind_launcher():
        # As multiprocessing does, so that the id is that of Python, and not of its launcher.
        program, variables["__PYVENV_LAUNCHER__"] = _interpreter(), sys.executable
    return _Popen(
        [program, *command[1:]],
        env=variables,
        stdin=streams[0],
        stdout=streams[1],
        stderr=streams[2],
        creationflags=subprocess.DETACHED_PROCESS | subprocess.CREATE_NEW_PROCESS_GROUP | flags,
    )


def _interpreter() -> str:
    """Return the Python that runs this process, which a virtual environment's only starts."""
    return getattr(sys, "_base_executable", None) or sys.executable


def _is_behind_launcher() -> bool:
    is_other = _interpreter().lower() != sys.executable.lower()
    return is_other and sys.prefix != sys.base_prefix


def descriptor_limit() -> int | None:
    return _DESCRIPTORS_MAX


def raise_descriptor_limit() -> None:
    """Do nothing: the limit is fixed."""


def restoring_descriptor_limit() -> Callable[[], None] | None:
    return None


def count_descriptors() -> Iterator[int]:
    raise OSError(errno.ENOSYS, "Windows counts handles, of which threads and events have many")


def resident_bytes() -> int:
    with os_errors():
        return int(psutil.Process().memory_info().rss)


def disk_bytes() -> tuple[int, int]:
    raise OSError(errno.ENOSYS, "Windows also counts what the cache and the network transfer")


def trim_heap() -> None:
    """Do nothing: the heap returns free memory by itself."""
