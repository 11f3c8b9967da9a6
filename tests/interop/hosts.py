"""Hosts of their own for the nodes of a cluster, so that they can be cut off from each other.

They are network namespaces of Linux, joined by a bridge, and all of it is gone with the process. A
program that uses them calls `in_own_network` first, which takes root or user namespaces.
"""

import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

_ENTERED: Final = "COMPAT_OWN_NETWORK"
_ADDRESS: Final = "10.77.0.{}"
_BRIDGE: Final = 254  # where this process is
_NOWHERE: Final = "02:00:00:00:00:ff"  # no host has this link address


def is_in_own_network() -> bool:
    return bool(os.environ.get(_ENTERED))


def in_own_network(module: str) -> bool:
    """Restart the program in a new network namespace. Return False if that is not possible here."""
    if is_in_own_network():
        _ip("link", "set", "lo", "up")
        return True
    command = ["unshare", "--net"]
    if not hasattr(os, "geteuid") or shutil.which("ip") is None:
        return False
    if os.geteuid():
        command.append("--map-root-user")
    if subprocess.run([*command, "true"], check=False, capture_output=True).returncode:
        return False
    command += [sys.executable, "-m", module, *sys.argv[1:]]
    os.execvpe(command[0], command, {**os.environ, _ENTERED: "1"})


@dataclass(frozen=True, slots=True)
class Host:
    """A network namespace. `pid` is a process that holds it."""

    number: int
    pid: int

    @property
    def address(self) -> str:
        return _ADDRESS.format(self.number)

    def within(self, *command: str) -> list[str]:
        """Wrap a command so that it runs on this host, with the same pid."""
        return ["nsenter", "--target", str(self.pid), "--net", *command]


@contextmanager
def hosts(count: int) -> Iterator[list[Host]]:
    """Create `count` hosts, numbered from 1, which reach each other and this process."""
    if not count:
        yield []
        return
    _ip("link", "add", "name", "hub", "type", "bridge")
    _ip("address", "add", f"{_ADDRESS.format(_BRIDGE)}/24", "dev", "hub")
    _ip("link", "set", "hub", "up")
    holders: list[subprocess.Popen[bytes]] = []
    try:
        found = []
        for number in range(1, count + 1):
            # It says when it is in its namespace, and ends with this process.
            holder = subprocess.Popen(
                ["unshare", "--net", "sh", "-c", "echo; read _"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
            )
            holders.append(holder)
            assert holder.stdout is not None
            holder.stdout.readline()
            host = Host(number, holder.pid)
            port = f"port{number}"
            _ip(*f"link add {port} type veth peer name eth0 netns {host.pid}".split())
            _ip("link", "set", port, "master", "hub", "up")
            _ip("link", "set", "lo", "up", on=host)
            _ip("address", "add", f"{host.address}/24", "dev", "eth0", on=host)
            _ip("link", "set", "eth0", "up", on=host)
            found.append(host)
        yield found
    finally:
        for holder in holders:
            holder.communicate()
        _ip("link", "delete", "hub")


def cut(senders: Iterable[Host], receivers: Sequence[Host]) -> None:
    """Silently drop everything that `senders` send to `receivers`."""
    for sender in senders:
        for receiver in receivers:
            words = f"neighbour replace {receiver.address} lladdr {_NOWHERE} dev eth0 nud permanent"
            _ip(*words.split(), on=sender)


def heal(every: Sequence[Host]) -> None:
    """Undo all cuts between these hosts."""
    for host in every:
        _ip("neighbour", "flush", "dev", "eth0", "nud", "permanent", on=host)


def _ip(*words: str, on: Host | None = None) -> None:
    command = ["ip", *words]
    subprocess.run(command if on is None else on.within(*command), check=True)
