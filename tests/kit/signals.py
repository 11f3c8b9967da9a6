"""Let tests send signals to the processes that they start."""

import itertools
import os
import signal
import subprocess
import sys
from contextlib import suppress

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S, attempts
from kbroker.system.processes import send_signal

IS_WINDOWS = sys.platform == "win32"
# Options of Popen for a process that gets Ctrl-C apart from the tests.
APART = (
    {"creationflags": subprocess.CREATE_NO_WINDOW} if IS_WINDOWS else {"start_new_session": True}
)
_PRESS_CTRL_C = """
import sys, win32api, win32console
win32console.FreeConsole()
win32console.AttachConsole(int(sys.argv[1]))
win32api.SetConsoleCtrlHandler(None, True)
win32console.GenerateConsoleCtrlEvent(0, 0)
"""


def needs_posix(means: str) -> pytest.MarkDecorator:
    """Skip a test on Windows, which lacks something that the test itself uses."""
    return pytest.mark.skipif(IS_WINDOWS, reason=f"the test uses {means}")


def needs_file(path: str) -> pytest.MarkDecorator:
    """Skip a test on a system that lacks a file in /dev or /proc."""
    is_missing = IS_WINDOWS or not os.path.exists(path)
    return pytest.mark.skipif(is_missing, reason=f"the test uses {path}")


def python_pid(process: subprocess.Popen) -> int:
    """Return the id of a running Python, which on Windows may be the child of a launcher."""
    if not IS_WINDOWS or sys.prefix == sys.base_prefix:
        return process.pid
    import psutil

    children = psutil.Process(process.pid).children()
    return next(each.pid for each in children if each.name() != "conhost.exe")


def send(process: subprocess.Popen, number: signal.Signals) -> None:
    """Signal a Python process, unless it has ended. For SIGINT it must have been started APART."""
    if not IS_WINDOWS:
        process.send_signal(number)
    elif process.poll() is not None:
        return
    elif number == signal.SIGINT:
        subprocess.run([sys.executable, "-c", _PRESS_CTRL_C, str(process.pid)], **APART)
    else:
        with suppress(ProcessLookupError):
            send_signal(process.pid, number)


def signal_until_it_ends(process: subprocess.Popen, *numbers: signal.Signals) -> str:
    """Send these signals in turn, and return the standard error."""
    turns = itertools.cycle(numbers)
    for _ in attempts("it has not stopped", interval_s=0.002):
        if process.poll() is not None:
            break
        send(process, next(turns))
    return process.communicate(timeout=TIMEOUT_S)[1]


def stop(process: subprocess.Popen) -> None:
    """Ask a process that was started APART to stop, as a user of this system would."""
    send(process, signal.SIGINT if IS_WINDOWS else signal.SIGTERM)


def restore_signals() -> None:
    """Restore SIGINT and SIGHUP, which background jobs and nohup ignore for all their children."""
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    if IS_WINDOWS:
        import win32api

        win32api.SetConsoleCtrlHandler(None, False)  # a new process group begins without Ctrl-C
    if hasattr(signal, "SIGHUP") and signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        signal.signal(signal.SIGHUP, signal.SIG_DFL)
