"""The types that the functions for usage return."""

import re
from dataclasses import dataclass, field
from typing import Final, NamedTuple

# Paths that any number of processes can use at once. The last two are of macOS.
OF_THE_SYSTEM: Final = re.compile(
    r"/(dev/(?!shm/)|proc/|sys/|(var/)?run/(nscd|systemd|dbus)/"
    r"|(private/)?var/(db/|run/(mDNSResponder|syslog)$))"
)


class Machine(NamedTuple):
    cores: float
    free_bytes: int  # 0 if that is not known


@dataclass(slots=True, kw_only=True)
class Sample:
    """What some processes have at one moment. A socket may be missing if an earlier one had it."""

    memory_bytes: int = 0
    files: set[str] = field(default_factory=set)  # the paths of those that are open
    written: set[str] = field(default_factory=set)  # some of those, and bound Unix sockets
    listening: set[int] = field(default_factory=set)  # TCP ports
    connections: set[tuple[int, int]] = field(default_factory=set)  # its port, and the peer's
    unix_servers: set[str] = field(default_factory=set)  # the sockets of other processes
