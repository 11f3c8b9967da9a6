"""Watches what a service uses during its calm run: CPU, memory, ports, servers and files.

It takes samples from Linux's /proc. So it can miss a connection that lasts only a moment, and a
file outside the working directory that is open as briefly.
"""

from __future__ import annotations

import os
import re
import socket
import struct
import time
from collections import deque
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.descendants import PROC

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping

SAMPLE_S: Final = 0.25
ENTRIES_MAX: Final = 100_000  # of the working directory and the folders in it
_NO_STATE: Final = (".git", "__pycache__", "node_modules", "site-packages")
# Any number of processes can use these at once.
_OF_THE_SYSTEM: Final = re.compile(r"/(dev/(?!shm/)|proc/|sys/|(var/)?run/(nscd|systemd|dbus)/)")
_LISTENING: Final = "0A"
_SOCKET: Final = re.compile(r"socket:\[(\d+)\]")
# See sock_diag(7).
_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_DUMP_REQUEST: Final = 0x301
_SHOW_NAME_AND_PEER: Final = 0x5
_NAME, _PEER = 0, 2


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
    def __init__(self, usage: Usage, brokers: Collection[int], given: Collection[int]) -> None:
        """Watch one start. `brokers` are its brokers' ports, and `given` its other own ports."""
        self.usage = usage
        self._brokers, self._given = brokers, given
        self._began_ns, self._cpu_s = time.time_ns(), _cpu_s()
        self._sockets: set[int] = set()  # the inodes that need no further look
        self._peers: set[int] = set()

    async def run(self, pids: Callable[[], Collection[int]]) -> None:
        while True:
            await trio.to_thread.run_sync(self.sample, pids())
            await trio.sleep(SAMPLE_S)

    def sample(self, pids: Collection[int]) -> None:
        usage, sockets, pages = self.usage, set(), 0
        for pid in pids:
            with suppress(OSError):  # it has just ended, or is another user's
                pages += int(Path(f"{PROC}/{pid}/statm").read_text("ascii").split()[1])
            for target, is_written in _descriptors(pid):
                if found := _SOCKET.fullmatch(target):
                    sockets.add(int(found[1]))
                elif is_written and _can_be_shared(target, pids):
                    usage.files.add(target)
        usage.memory_bytes = max(usage.memory_bytes, pages * os.sysconf("SC_PAGE_SIZE"))
        if new := sockets - self._sockets:
            self._note_tcp(new)
        if new := sockets - self._sockets:
            self._note_unix(new, sockets, pids)

    def finish(self) -> None:
        """Add what can be told once the service has stopped."""
        usage = self.usage
        usage.cpu_s = max(usage.cpu_s, _cpu_s() - self._cpu_s)
        usage.servers |= {f"port {each}" for each in self._peers - usage.ports}
        changed, usage.has_all_files = _changed_files(os.getcwd(), self._began_ns)
        usage.files |= changed
        usage.files -= {target for target, _ in _descriptors(os.getpid())}  # such as our own log

    def _note_tcp(self, inodes: Collection[int]) -> None:
        usage = self.usage
        rows = sorted(_tcp_sockets(inodes), key=lambda row: row[1] != _LISTENING)
        for inode, state, port, peer in rows:
            self._sockets.add(inode)
            if state == _LISTENING:
                usage.ports |= {port} - {*self._given}
            elif peer in self._brokers:
                usage.is_seen = True
            elif peer not in self._given and port not in {*self._given, *usage.ports}:
                self._peers.add(peer)

    def _note_unix(self, new: set[int], own: Collection[int], pids: Collection[int]) -> None:
        try:
            table = _unix_sockets()
        except OSError:  # the kernel may lack the module, and then only TCP is seen
            return
        for inode in new & table.keys():
            name, peer = table[inode]
            if name and _can_be_shared(name, pids):
                self.usage.files.add(name)
            server = "" if peer in own else table.get(peer, ("", 0))[0]
            if server and not _OF_THE_SYSTEM.match(server):
                self.usage.servers.add(server)
            if name or peer:
                self._sockets.add(inode)


def _cpu_s() -> float:
    return sum(os.times()[:4])


def _can_be_shared(path: str, pids: Collection[int]) -> bool:
    """Return False for what is no file, has no name any more, or is named after its process."""
    is_own = any(int(each) in pids for each in re.findall(r"[0-9]+", os.path.basename(path)))
    is_file = path.startswith("/") and not path.endswith(" (deleted)")
    return is_file and not is_own and not _OF_THE_SYSTEM.match(path)


def _descriptors(pid: int) -> Iterator[tuple[str, bool]]:
    """Yield what a process has open, and whether for writing."""
    with suppress(OSError), os.scandir(f"{PROC}/{pid}/fd") as entries:
        for each in entries:
            with suppress(OSError):  # it has just been closed
                yield os.readlink(each), bool(os.lstat(each).st_mode & 0o200)


def _tcp_sockets(inodes: Collection[int]) -> Iterator[tuple[int, str, int, int]]:
    """Yield the inode, the state, the port and the peer's port of each."""
    for name in ("tcp", "tcp6"):
        with suppress(OSError):  # IPv6 may be off
            for line in Path(f"{PROC}/net/{name}").read_text("ascii").splitlines()[1:]:
                _, local, remote, state, *rest = line.split()
                if (inode := int(rest[5])) in inodes:
                    yield inode, state, int(local[-4:], 16), int(remote[-4:], 16)


def _unix_sockets() -> Mapping[int, tuple[str, int]]:
    """Return each Unix socket's name and peer by its inode; /proc has no peers. Raises OSError."""
    request = struct.pack("=B3xIII8x", socket.AF_UNIX, 0xFFFFFFFF, 0, _SHOW_NAME_AND_PEER)
    header = struct.pack("=IHH8x", 16 + len(request), _SOCK_DIAG_BY_FAMILY, _DUMP_REQUEST)
    table: dict[int, tuple[str, int]] = {}
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel:
        kernel.settimeout(SAMPLE_S)
        kernel.send(header + request)
        while True:
            for kind, message in _parts(kernel.recv(1 << 16), "=IH10x"):
                if kind != _SOCK_DIAG_BY_FAMILY:  # the end, or an error
                    return table
                fields = dict(_parts(message[16:], "=HH"))
                name = os.fsdecode(fields.get(_NAME, b"").rstrip(b"\0")).replace("\0", "@")
                (inode,), (peer,) = (
                    struct.unpack("=I", each)
                    for each in (message[4:8], fields.get(_PEER, bytes(4)))
                )
                table[inode] = name, peer


def _parts(content: bytes, header: str) -> Iterator[tuple[int, bytes]]:
    """Split netlink messages or attributes, each of which begins with its size and its type."""
    start = 0
    while start < len(content):
        size, kind = struct.unpack_from(header, content, start)
        yield kind, content[start + struct.calcsize(header) : start + size]
        start += (size + 3) & ~3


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
