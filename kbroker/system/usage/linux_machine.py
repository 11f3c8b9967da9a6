"""Finds the CPU and the memory that this process gets on Linux, also in a container."""

import os
import re
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from .interface import Machine

assert sys.platform == "linux"

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


def this_machine(root: Path = Path("/")) -> Machine:
    """Read the limits from /proc and /sys below `root`, for both versions of control groups."""
    cores = [float(len(os.sched_getaffinity(0)))]
    for folder in _groups(root, "cpu"):
        old = (_read(folder / f"cpu.cfs_{each}_us") for each in ("quota", "period"))
        with suppress(ValueError):  # the files are missing, or the quota is "max"
            quota, period = map(int, (_read(folder / "cpu.max") or " ".join(old)).split())
            cores += [quota / period] if quota > 0 else []
    free = [1024 * _number(root / "proc/meminfo", "MemAvailable:")]
    for folder in _groups(root, "memory"):
        limit = _read(folder / "memory.max") or _read(folder / "memory.limit_in_bytes")
        used = _read(folder / "memory.current") or _read(folder / "memory.usage_in_bytes")
        # The kernel drops this part of the page cache before it kills anything.
        cache = _number(folder / "memory.stat", "(?:total_)?inactive_file")
        with suppress(ValueError):
            free.append(max(int(limit) - int(used) + cache, 0))
    return Machine(min(cores), min(free))


def slowdown_meter(root: Path = Path("/")) -> Callable[[], float]:
    """Return a function that tells by what factor waits for a core have slowed this thread since.

    The factor is 1 if the system does not count them.
    """

    def times_ns() -> list[int]:
        return [*map(int, _read(root / "proc/thread-self/schedstat").split()[:2])] or [0, 0]

    def slowdown() -> float:
        ran_ns, waited_ns = (now - then for now, then in zip(times_ns(), before, strict=True))
        return 1 + waited_ns / ran_ns if ran_ns else 1.0

    before = times_ns()
    return slowdown


def _groups(root: Path, controller: str) -> Iterator[Path]:
    """Yield the folder of this process's group and those above it, whose limits apply too.

    In a container, the group's own folder is often mounted at the top.
    """
    for line in _read(root / "proc/self/cgroup").splitlines():
        _, controllers, group = line.split(":", 2)
        if not controllers or controller in controllers.split(","):
            top, below = root / "sys/fs/cgroup" / controllers, Path(group.lstrip("/"))
            yield from (top / each for each in (below, *below.parents))


def _number(path: Path, name: str) -> int:
    return max(map(int, re.findall(rf"(?m)^{name} +(\d+)", _read(path))), default=0)


def _read(path: Path) -> str:
    try:
        return os.fsdecode(path.read_bytes())
    except OSError:
        return ""
