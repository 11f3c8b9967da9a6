"""Takes samples of processes from Linux's /proc."""

import os
import re
import socket
import struct
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from .interface import Sample

assert sys.platform == "linux"

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

_KERNEL_S: Final = 0.25  # for its response
_LISTENING: Final = "0A"
_SOCKET: Final = re.compile(r"socket:\[(\d+)\]")
# See sock_diag(7).
_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_DUMP_REQUEST: Final = 0x301
_SHOW_NAME_AND_PEER: Final = 0x5
_NAME, _PEER = 0, 2


class Observer:
    def __init__(self) -> None:
        self._known: set[int] = set()  # the inodes of sockets that need no further look

    def sample(self, pids: Collection[int]) -> Sample:
        """Look at processes. One that has just ended, or is another user's, is left out."""
        sample, sockets = Sample(), set()
        for pid in pids:
            with suppress(OSError):
                pages = int(Path(f"/proc/{pid}/statm").read_text("ascii").split()[1])
                sample.memory_bytes += pages * os.sysconf("SC_PAGE_SIZE")
            for target, is_written in _descriptors(pid):
                if found := _SOCKET.fullmatch(target):
                    sockets.add(int(found[1]))
                elif not target.endswith(" (deleted)"):
                    sample.files.add(target)
                    sample.written |= {target} if is_written else set()
        if sockets - self._known:
            self._add_tcp(sample, sockets)
        if sockets - self._known:
            self._add_unix(sample, sockets)
        return sample

    def _add_tcp(self, sample: Sample, sockets: set[int]) -> None:
        for inode, state, port, peer in _tcp_sockets(sockets - self._known):
            self._known.add(inode)
            if state == _LISTENING:
                sample.listening.add(port)
            else:
                sample.connections.add((port, peer))

    def _add_unix(self, sample: Sample, sockets: set[int]) -> None:
        try:
            table = _unix_sockets()
        except OSError:  # the kernel may lack the module, and then only TCP is seen
            return
        for inode in (sockets - self._known) & table.keys():
            name, peer = table[inode]
            if name:
                sample.written.add(name)
            if peer not in sockets and (server := table.get(peer, ("", 0))[0]):
                sample.unix_servers.add(server)
            if name or peer:
                self._known.add(inode)


def _descriptors(pid: int) -> Iterator[tuple[str, bool]]:
    """Yield what a process has open, and whether for writing."""
    with suppress(OSError), os.scandir(f"/proc/{pid}/fd") as entries:
        for each in entries:
            with suppress(OSError):  # it has just been closed
                yield os.readlink(each), bool(os.lstat(each).st_mode & 0o200)


def _tcp_sockets(inodes: Collection[int]) -> Iterator[tuple[int, str, int, int]]:
    """Yield the inode, the state, the port and the peer's port of each."""
    for name in ("tcp", "tcp6"):
        with suppress(OSError):  # IPv6 may be off
            for line in Path(f"/proc/net/{name}").read_text("ascii").splitlines()[1:]:
                _, local, remote, state, *rest = line.split()
                if (inode := int(rest[5])) in inodes:
                    yield inode, state, int(local[-4:], 16), int(remote[-4:], 16)


def _unix_sockets() -> Mapping[int, tuple[str, int]]:
    """Return each Unix socket's name and peer by its inode; /proc has no peers. Raises OSError."""
    request = struct.pack("=B3xIII8x", socket.AF_UNIX, 0xFFFFFFFF, 0, _SHOW_NAME_AND_PEER)
    header = struct.pack("=IHH8x", 16 + len(request), _SOCK_DIAG_BY_FAMILY, _DUMP_REQUEST)
    table: dict[int, tuple[str, int]] = {}
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel:
        kernel.settimeout(_KERNEL_S)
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
