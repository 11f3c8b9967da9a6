"""Fail a test in which one of the product's tasks blocks the event loop.

A turn is the work of a task between two checkpoints. It is too long at 100 ms of CPU time in user
mode, or proportionally more while the CPU is slow. Garbage collection does not count. Waiting uses
no CPU time, so calls that may wait are forbidden in a turn: name look-ups, fsyncs, sleeps and
subprocesses. File reads and writes are allowed, since they hit the page cache. The tasks of tests
themselves are not checked.

With KBROKER_TURNS=wall, 100 ms of wall time is also too long. That needs an idle machine.
The check is off on Windows, whose clock of CPU time has steps of 16 ms and counts virus scanners.
"""

import gc
import os
import sys
import threading
import time
from functools import partial
from importlib.machinery import SourceFileLoader
from typing import TYPE_CHECKING, Any

import trio
import trio.testing
from _pytest.assertion.rewrite import AssertionRewritingHook

from kbroker.storage.disk.os_disk import OsDisk, OsFile
from kbroker.turns import driver

from .sim.simulator.disk import SimDisk, SimFile
from .sim.simulator.loop_syncs import MAY_SYNC, OURS, ROOT, forbidden_callers, real_path

if TYPE_CHECKING:
    from collections.abc import Callable

TURN_S_MAX = 0.1
VIRTUAL_TURN_STEPS = 16
ADDITIONS = 100_000
ADDITIONS_S = 0.004  # on a machine for which TURN_S_MAX is meant
WALL = os.environ.get("KBROKER_TURNS") == "wall"
OFF = os.environ.get("KBROKER_TURNS") == "off" or sys.platform == "win32"
# Tasks that block no client: a command's, and the one that starts and stops a broker.
ALONE = tuple(
    f"{ROOT}/kbroker/{name}"
    for name in (
        "cli/",
        "client/",
        "container/scripts/",
        "drills/",
        "system/groups/",  # only drills use it
        "testing/",
        "harness/control/agent/agent.py",
    )
)
# Events of sys.addaudithook.
WAITING_EVENTS = frozenset(
    (
        *("socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr"),
        *("socket.getnameinfo", "subprocess.Popen", "os.system", "os.posix_spawn"),
        *("os.fork", "shutil.rmtree", "urllib.Request"),
    )
)
# Calls without an audit event. Disk methods are listed, so that a simulated disk counts too.
WAITING_FUNCTIONS = (
    (time, "sleep"),
    *((OsFile, "fsync"), (OsDisk, "fsync_dir")),
    *((SimFile, "fsync"), (SimDisk, "fsync_dir")),
)
# Waiting is allowed below these functions, or anywhere in these files.
MAY_WAIT = MAY_SYNC | frozenset(
    (
        # Before any client is served: moves between log directories go on after a restart.
        "storage/log_dir/log_dir.py:LogDir.promote_found_future",
        "kbroker/broker/log_dirs/moves.py:Moves.resume",
        # Trio looks up numbers at once, which waits for nothing, and names in a thread.
        "kbroker/common/network/transport.py:SocketNetwork.open_stream",
        # It binds the numeric address that it had before.
        "kbroker/harness/control/agent/network.py:_Listener._bind",
    )
)
# time.thread_time also counts what the machine does to a thread: page faults, the reclaiming of
# memory, and pauses of a virtual machine. Any of them can charge 100 ms to a turn that does almost
# nothing. This clock of Linux counts only the timer ticks that find the thread in user mode.
THREAD_USER_TICKS = -3  # MAKE_THREAD_CPUCLOCK(0, CPUCLOCK_VIRT)
user_time: Callable[[], float] = (
    partial(time.clock_gettime, THREAD_USER_TICKS) if sys.platform == "linux" else time.thread_time
)


def slowness(cpu_s: float) -> float:
    """Return how many times slower than the reference this machine is now.

    It is measured only after a turn that may have been too long.
    """
    if cpu_s <= TURN_S_MAX:
        return 1.0
    began = time.thread_time()
    total = 0
    for number in range(ADDITIONS):
        total += number
    return max((time.thread_time() - began) / ADDITIONS_S, 1.0)


class TurnClock:
    """The clock by which turns end. Virtual time stands still during work, so it counts steps."""

    def __init__(self) -> None:
        self._looks = 0

    def current_time(self) -> float:
        clock = trio.lowlevel.current_clock()
        if not isinstance(clock, trio.testing.MockClock):
            return clock.current_time()
        self._looks += 1
        # Half a step less, so that rounding never decides.
        return self._looks * driver.TURN_S / (VIRTUAL_TURN_STEPS - 0.5)


class _Turn(threading.local):
    """The turn that this thread is in, if it is one of a task of ours."""

    task: trio.lowlevel.Task | None = None
    excused_s = 0.0
    collecting_since = 0.0


class Turns(trio.abc.Instrument):
    """Collects the faults of all event loops in the session, once `watch` is called."""

    def __init__(self) -> None:
        self.faults: list[str] = []
        self._turn = _Turn()
        self._started = threading.local()

    def before_task_step(self, task: trio.lowlevel.Task) -> None:
        if is_ours(task):
            turn = self._turn
            turn.task = task
            turn.excused_s = 0.0
            started = self._started
            started.wall, started.user = time.perf_counter(), user_time()
            started.thread = time.thread_time()

    def after_task_step(self, task: trio.lowlevel.Task) -> None:
        turn = self._turn
        if turn.task is None:
            return
        turn.task = None
        started = self._started
        thread_s = time.thread_time() - started.thread
        # On a busy core, a thread is charged whole ticks of which others used a part.
        cpu_s = min(user_time() - started.user - turn.excused_s, thread_s)
        wall_s = time.perf_counter() - started.wall - turn.excused_s
        if cpu_s > TURN_S_MAX * slowness(cpu_s) or (WALL and wall_s > TURN_S_MAX):
            self.faults.append(
                f"{task.name}: a turn of {cpu_s * 1000:.0f} ms of CPU time and "
                f"{wall_s * 1000:.0f} ms in all, without {turn.excused_s * 1000:.0f} ms for "
                f"imports and garbage collection; its thread ran for {thread_s * 1000:.0f} ms"
            )

    def waits(self, what: str) -> None:
        """Report a call that may wait, unless it is made where that is allowed."""
        task = self._turn.task
        if task is not None:
            self._turn.task = None  # the calls below are the checker's own
            if (callers := forbidden_callers(MAY_WAIT)) is not None:
                self.faults.append(f"{task.name} calls {what}: {callers}")
            self._turn.task = task

    def _collects(self, phase: str, info: dict[str, int]) -> None:
        turn = self._turn
        if phase == "start":
            turn.collecting_since = user_time()
        else:
            turn.excused_s += user_time() - turn.collecting_since

    def _importing(self, load: Callable[..., Any]) -> Callable[..., Any]:
        """Leave a first import out of its turn: the cost depends on which tests ran before."""

        def call(*args: Any) -> Any:
            turn = self._turn
            excused_s, began_s = turn.excused_s, user_time()
            try:
                return load(*args)
            finally:
                turn.excused_s = excused_s + user_time() - began_s

        return call

    def watch(self) -> None:
        """Watch every event loop that this process starts from now on. This cannot be undone."""
        driver.current_time = TurnClock().current_time
        if OFF:
            return
        run: Callable[..., Any] = trio.run

        def run_watched(*args: Any, instruments: Any = (), **options: Any) -> Any:
            return run(*args, instruments=[*instruments, self], **options)

        # Even `id` is an event, and Python calls a function three times as fast as a method here.
        def audit(event: str, arguments: tuple[Any, ...]) -> None:
            if event in WAITING_EVENTS and self._turn.task is not None:
                self.waits(f"{event}{arguments!r:.80}")

        trio.run = run_watched  # type: ignore[assignment]
        # kbroker is a pytest plugin, so pytest's own loader imports its modules.
        for loader in (SourceFileLoader, AssertionRewritingHook):
            loader.exec_module = self._importing(loader.exec_module)
        sys.addaudithook(audit)
        gc.callbacks.append(self._collects)
        for owner, name in WAITING_FUNCTIONS:
            setattr(owner, name, self._told(name, getattr(owner, name)))

    def _told(self, name: str, function: Callable[..., Any]) -> Callable[..., Any]:
        def call(*args: Any) -> Any:
            self.waits(name)
            return function(*args)

        return call


def is_ours(task: trio.lowlevel.Task) -> bool:
    """Return whether the task runs a function of the product, rather than of a test."""
    code = getattr(task.coro, "cr_code", None)
    if code is None:
        return False
    path = real_path(code.co_filename)
    return path.startswith(OURS) and not path.startswith(ALONE)
