"""CPU time and resident memory of a process with its children, from /proc."""

import os
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Self

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import TracebackType

_LOOK_S = 0.5
_QUIET_CORES, _QUIET_WAIT_S = 0.2, 120
_TICKS_PER_S = os.sysconf("SC_CLK_TCK")

# Fields of /proc/PID/stat after the command's closing parenthesis, counted from 0 (proc(5) has +3).
_PARENT = 1
_CHILD_UTIME, _CHILD_STIME = 13, 14


def cpu_s(pid: int) -> float:
    """Return the CPU seconds of a process and its children, living or reaped."""
    return cpu_clock(pid)()


def cpu_clock(pid: int) -> Callable[[], float]:
    """Return a quick `cpu_s`, which looks for the children only once."""
    family = _family(pid)
    return lambda: sum(map(_own_cpu_s, family))


def jit_cpu_s(pid: int) -> float:
    """Return the CPU seconds of a JVM's compiler threads, or 0 for another program."""
    used_ns = 0
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
            if "CompilerThre" in (thread / "comm").read_text():
                used_ns += int((thread / "schedstat").read_text().split()[0])
    return used_ns / 1e9


def wait_until_quiet() -> None:
    """Wait for a second in which the machine is nearly idle. Raises TimeoutError if none comes."""
    for _ in range(_QUIET_WAIT_S):
        before_s = _busy_s()
        time.sleep(1)
        if (cores := _busy_s() - before_s) <= _QUIET_CORES:
            return
    raise TimeoutError(f"other work keeps {cores:.1f} cores busy, so the figures would be wrong")


def _busy_s() -> float:
    user, nice, system = Path("/proc/stat").read_text().split()[1:4]
    return (int(user) + int(nice) + int(system)) / _TICKS_PER_S


def pin(pid: int, core: int) -> None:
    """Keep all threads of a process on one core."""
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(ProcessLookupError):  # the thread has ended
            os.sched_setaffinity(int(thread.name), {core})


def rss_bytes(pid: int) -> int:
    """Return the resident memory of a process and its living children."""
    return sum(_own_rss_bytes(member) for member in _family(pid))


class RssOverTime:
    """A context manager that samples a process's resident memory."""

    def __init__(self, pid: int) -> None:
        self._pid = pid
        self.points: list[tuple[float, float]] = []  # (seconds, MB)
        self._done = threading.Event()
        self._thread = threading.Thread(target=self._look)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._done.set()
        self._thread.join()

    def _look(self) -> None:
        began = time.monotonic()
        while not self._done.is_set():
            self.points.append((time.monotonic() - began, rss_bytes(self._pid) / 1e6))
            self._done.wait(_LOOK_S)


def _own_cpu_s(pid: int) -> float:
    fields = _stat(pid)
    reaped_s = sum(int(fields[i]) for i in (_CHILD_UTIME, _CHILD_STIME)) / _TICKS_PER_S
    # The clock of clock_getcpuclockid(3), which Python lacks. /proc counts in ticks of 10 ms.
    return time.clock_gettime(~pid << 3 | 2) + reaped_s


def _own_rss_bytes(pid: int) -> int:
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1]) * 1024
    raise ValueError(f"/proc/{pid}/status has no VmRSS")


def _family(pid: int) -> list[int]:
    parents: dict[int, int] = {}
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                parents[int(entry.name)] = int(_stat(int(entry.name))[_PARENT])
            except FileNotFoundError, ProcessLookupError:
                continue  # it ended while we looked
    family = [pid]
    for member in family:  # grows while it is walked
        family += [child for child, parent in parents.items() if parent == member]
    return family


def _stat(pid: int) -> list[str]:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
