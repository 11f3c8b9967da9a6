"""Watches what a service uses during its baseline run: CPU, memory, ports, servers and files.

It takes samples. So it can miss a connection that lasts only a moment, and a file outside the
working directory that is open as briefly.

It works on Linux and macOS, where an open file counts only once it has changed. It cannot watch a
service in a container, or a working directory with more than `ENTRIES_MAX` files.
"""

import os
import re
from collections import deque
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.clock import unix_time_s
from kbroker.system.usage import Observer
from kbroker.system.usage.interface import OF_THE_SYSTEM

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

SAMPLE_S: Final = 0.25
ENTRIES_MAX: Final = 100_000  # of the working directory and the folders in it
_NO_STATE: Final = (".git", "__pycache__", "node_modules", "site-packages")


@dataclass(slots=True, kw_only=True)
class Usage:
    """What a service has used, besides the ports that kbroker has given it."""

    cpu_s: float = 0.0  # of one start, with that of kbroker and of the user's scripts
    memory_bytes: int = 0  # the peak of one instance
    is_seen: bool = False  # its processes were seen to connect to the brokers
    ports: set[int] = field(default_factory=set)  # on which it has listened
    servers: set[str] = field(default_factory=set)  # as in "port 5432", or a Unix socket's path
    files: set[str] = field(default_factory=set)  # that were written, as absolute paths
    has_all_files: bool = True  # False if the working directory has too many to look at


class Sampler:
    def __init__(
        self,
        usage: Usage,
        brokers: Collection[int],
        given: Collection[int],
        directories: Collection[str] = (),
    ) -> None:
        """Prepare to record in `usage` what the services use until they are stopped.

        `brokers` are the brokers' ports, and `given` the other ports that kbroker has assigned.
        Files are watched in the current directory, and in the services' own `directories`.
        """
        self._directories = directories
        self.usage = usage
        self._brokers, self._given = brokers, given
        self._began_ns, self._cpu_s = int(unix_time_s() * 1e9), _cpu_s()
        self._observer = Observer()
        self._peers: set[int] = set()

    async def run(self, pids: Callable[[], Collection[int]]) -> None:
        while True:
            await trio.to_thread.run_sync(self.sample, pids())
            await trio.sleep(SAMPLE_S)

    def sample(self, pids: Collection[int]) -> None:
        usage, sample = self.usage, self._observer.sample(pids)
        usage.memory_bytes = max(usage.memory_bytes, sample.memory_bytes)
        usage.files |= {each for each in sample.written if _can_be_shared(each, pids)}
        usage.servers |= {each for each in sample.unix_servers if not OF_THE_SYSTEM.match(each)}
        usage.ports |= sample.listening - {*self._given}
        for port, peer in sample.connections:
            if peer in self._brokers:
                usage.is_seen = True
            elif peer not in self._given and port not in {*self._given, *usage.ports}:
                self._peers.add(peer)

    def finish(self) -> None:
        """Add the CPU time, servers and changed files to `usage`, once the service has stopped."""
        usage = self.usage
        usage.cpu_s = max(usage.cpu_s, _cpu_s() - self._cpu_s)
        usage.servers |= {f"port {each}" for each in self._peers - usage.ports}
        here = Path.cwd()
        own = {Path(os.path.abspath(each)) for each in self._directories}
        usage.has_all_files = True
        for top in [here, *(each for each in own if not each.is_relative_to(here))]:
            changed, has_all = _changed_files(str(top), self._began_ns)
            usage.files |= changed
            usage.has_all_files &= has_all
        usage.files -= self._observer.sample([os.getpid()]).files  # such as our own log


def _cpu_s() -> float:
    return sum(os.times()[:4])


def _can_be_shared(path: str, pids: Collection[int]) -> bool:
    """Return True if parallel runs of the service might write to this same file.

    That excludes non-files, system files, and files with one of `pids` in their name.
    """
    is_own = any(int(each) in pids for each in re.findall(r"[0-9]+", os.path.basename(path)))
    return path.startswith("/") and not is_own and not OF_THE_SYSTEM.match(path)


def _changed_files(top: str, since_ns: int) -> tuple[set[str], bool]:
    """Return the files below a folder that have changed, and whether all were looked at."""
    changed, folders, count = set(), deque([top]), 0
    while folders and count < ENTRIES_MAX:
        with suppress(OSError), os.scandir(folders.popleft()) as entries:
            for each in entries:
                count += 1
                with suppress(OSError):  # it has just been removed
                    if each.is_dir(follow_symlinks=False):
                        folders += [] if each.name in _NO_STATE else [each.path]
                    elif each.stat(follow_symlinks=False).st_mtime_ns >= since_ns:
                        changed.add(each.path)
    return changed, not folders
