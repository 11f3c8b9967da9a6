"""Signals, the parent and the limits of a process mean the same on every system."""

import runpy
import signal
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path
from types import ModuleType

import psutil
import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.system import processes
from kbroker.system.processes import SIGCONT, SIGKILL, SIGSTOP, send_signal
from kbroker.system.streams import has_input

ECHO = """
import os, signal, sys, threading, time
from kbroker.system.processes import accept_stop_requests
signal.signal(signal.SIGTERM, lambda *_: os._exit(42))
accept_stop_requests()
print(os.getpid(), flush=True)
threading.Thread(target=lambda: [print(flush=True) for _ in sys.stdin], daemon=True).start()
for _ in range(2400):
    time.sleep(0.05)
"""
WATCHER = """
import os, sys, time
from kbroker.system.processes import Parent
if sys.platform == "win32":  # under Wine, this process may get the lowest id
    import psutil
    psutil.pids = lambda: [os.getpid()]
parent = Parent()
print(parent.has_ended(), flush=True)
for _ in range(2400):
    if parent.has_ended():
        print("ended")
        break
    time.sleep(0.05)
"""
STARTER = """
import os, subprocess, sys
subprocess.Popen([sys.executable, "-c", sys.argv[1]], stdin=subprocess.DEVNULL, stdout=sys.stdout)
sys.stdin.read()
os._exit(0)
"""


@contextmanager
def python(*words):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
    with subprocess.Popen([sys.executable, "-c", *words], **pipes) as process:
        try:
            yield process
        finally:
            process.kill()


def test_sigterm_reaches_the_handler_of_a_process_that_accepts_stop_requests():
    with python(ECHO) as process:
        send_signal(int(process.stdout.readline()), signal.SIGTERM)
        assert process.wait(TIMEOUT_S) == 42


def test_a_killed_process_is_told_from_one_that_has_exited():
    with python(ECHO) as process:
        pid = int(process.stdout.readline())
        assert processes.is_running(pid)
        send_signal(pid, SIGKILL)
        assert processes.killing_signal(process.wait(TIMEOUT_S)) == "SIGKILL"
        until(lambda: not processes.is_running(pid), "it still counts as running")
        for number in (signal.SIGTERM, SIGKILL, SIGSTOP, SIGCONT):
            with pytest.raises(ProcessLookupError):
                send_signal(pid, number)
    assert processes.killing_signal(1) is None


@pytest.mark.parametrize("stops", [1, 3])
def test_a_stopped_process_does_nothing_until_it_is_continued_once(stops):
    with python(ECHO) as process:
        pid = int(process.stdout.readline())
        send_signal(pid, SIGCONT)  # this must not count against the next stop
        for _ in range(stops):
            send_signal(pid, SIGSTOP)
        has_input(process.stdout.fileno(), 0.2)  # its threads stop one after another
        process.stdin.write(b"\n")
        assert not has_input(process.stdout.fileno(), 0.3)
        send_signal(pid, SIGCONT)
        assert has_input(process.stdout.fileno(), 60)


def test_a_process_notices_the_end_of_its_parent():
    with python(STARTER, WATCHER) as parent:
        assert parent.stdout.readline().strip() == b"False"
        parent.stdin.close()
        assert parent.stdout.read().strip() == b"ended"


def parent_on_windows(monkeypatch, lineage):
    """Return Windows's `Parent` on any system, among made-up processes.

    `lineage` has the program and the start time of this process, of its parent, and so on.
    """

    class Process:
        def __init__(self, pid=1):
            if pid > len(lineage):
                raise psutil.NoSuchProcess(pid)
            self.pid = pid
            self._program, self._start_s = lineage[pid - 1]

        def ppid(self):
            return self.pid + 1

        def exe(self):
            return self._program

        def create_time(self):
            return self._start_s

        def is_running(self):
            return True

    with monkeypatch.context() as patch:
        for name in ("pywintypes", "win32api", "win32con", "win32event"):
            patch.setitem(sys.modules, name, ModuleType(name))
        patch.setattr(signal, "SIGBREAK", 21, raising=False)
        patch.setattr(sys, "platform", "win32")
        patch.setattr(psutil, "Process", Process)
        windows = runpy.run_path(str(Path(processes.__file__).with_name("windows.py")))
        return windows["Parent"]()


@pytest.mark.parametrize(
    ("ancestors", "has_ended"),
    [
        pytest.param([("cmd.exe", 4)], False, id="an earlier process"),
        pytest.param([("cmd.exe", 5)], False, id="one of the same clock tick"),
        pytest.param([("cmd.exe", 6)], True, id="a later process"),
        pytest.param([], True, id="no process"),
        pytest.param([("py.exe", 3), ("cmd.exe", 2)], False, id="one earlier than the launcher"),
        pytest.param([("py.exe", 3), ("cmd.exe", 4)], True, id="one later than the launcher"),
    ],
)
def test_on_windows_a_parent_has_ended_if_its_id_is_free_or_a_later_process_has_it(
    monkeypatch, ancestors, has_ended
):
    parent = parent_on_windows(monkeypatch, [("python.exe", 5), *ancestors])
    assert parent.has_ended() == has_ended


@pytest.mark.skipif(sys.platform not in ("linux", "win32"), reason="there is no /proc")
def test_a_process_measures_its_memory():
    assert processes.resident_bytes() > 1 << 20


def test_the_open_file_limit_is_raised_even_if_the_system_refuses_the_hard_limit(monkeypatch):
    resource = pytest.importorskip("resource")
    limits = [256, resource.RLIM_INFINITY]  # the defaults of macOS

    def set_limits(_, wanted):
        if not 0 < wanted[0] <= 10_240:
            raise ValueError("current limit exceeds maximum limit")
        limits[:] = wanted

    monkeypatch.setattr(resource, "getrlimit", lambda _: tuple(limits))
    monkeypatch.setattr(resource, "setrlimit", set_limits)
    monkeypatch.setattr("kbroker.system.processes.posix._inherited_limits", [])
    processes.raise_descriptor_limit()
    assert limits == [10_240, resource.RLIM_INFINITY]
    processes.raise_descriptor_limit()
    processes.restoring_descriptor_limit()()
    assert limits == [256, resource.RLIM_INFINITY]
