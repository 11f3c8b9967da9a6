"""Usage through psutil, for macOS. `linux.py` and `linux_machine.py` say what each name means.

It asks only about single processes: without root, macOS refuses the list of all connections, and
tells nothing of another user's process. Without psutil, as on the BSDs, nothing is seen.
"""

import os
import time
from contextlib import suppress
from typing import TYPE_CHECKING

from .interface import Machine, Sample

if TYPE_CHECKING:
    from collections.abc import Callable, Collection


class Observer:
    def __init__(self) -> None:
        self._began_ns = time.time_ns()

    def sample(self, pids: Collection[int]) -> Sample:
        sample = Sample()
        try:
            import psutil
        except ImportError:
            return sample
        for pid in pids:
            # All or nothing, so that a process whose files are hidden does not seem to have none.
            try:
                process = psutil.Process(pid)
                memory, files = process.memory_info(), process.open_files()
                tcp, unix = process.net_connections("tcp"), process.net_connections("unix")
            except psutil.Error, OSError, RuntimeError:  # it has just ended, or is another user's
                continue
            sample.memory_bytes += memory.rss
            sample.files |= {each.path for each in files}
            sample.listening |= {e.laddr.port for e in tcp if e.status == psutil.CONN_LISTEN}
            sample.connections |= {(e.laddr.port, e.raddr.port) for e in tcp if e.laddr and e.raddr}
            sample.written |= {each.laddr for each in unix if each.laddr}
            sample.unix_servers |= {each.raddr for each in unix if each.raddr}
        sample.unix_servers -= sample.written
        # On macOS, psutil does not tell whether a file is open for writing.
        for path in sorted(sample.files):
            with suppress(OSError):  # it has just been removed
                if os.stat(path).st_mtime_ns >= self._began_ns:
                    sample.written.add(path)
        return sample


def this_machine() -> Machine:
    cores = os.cpu_count() or 1
    try:
        import psutil
    except ImportError:
        return Machine(cores, 0)
    return Machine(cores, psutil.virtual_memory().available)


def slowdown_meter() -> Callable[[], float]:
    return lambda: 1.0  # only Linux counts the waits for a core
