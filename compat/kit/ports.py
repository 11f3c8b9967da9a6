"""Find free ports on loopback, for servers that must be told their port."""

from __future__ import annotations

import errno
import functools
import itertools
import os
import secrets
import socket
from typing import TYPE_CHECKING

from kbroker.common.network.binding import LOOPBACK_IPV4, bind_sockets

if TYPE_CHECKING:
    from collections.abc import Iterator

PORT_FIRST, PORTS_EACH, PORT_RANGES = 12_000, 1000, 20


def free_ports(count: int) -> list[int]:
    """Return loopback ports that were free a moment ago. Raises OSError if there are too few.

    They lie below the range that the kernel hands out, and each xdist worker has its own, so that
    no other test takes the port of a broker that is restarting.
    """
    ports = list(itertools.islice(filter(_is_free, itertools.islice(_ports(), PORTS_EACH)), count))
    if len(ports) < count:
        raise OSError(errno.EADDRINUSE, f"fewer than {count} ports are free")
    return ports


@functools.cache
def _ports() -> Iterator[int]:
    worker = os.environ.get("PYTEST_XDIST_WORKER", "").removeprefix("gw")
    first = PORT_FIRST + int(worker or os.getpid()) % PORT_RANGES * PORTS_EACH
    return (first + step % PORTS_EACH for step in itertools.count(secrets.randbelow(PORTS_EACH)))


def _is_free(port: int) -> bool:
    try:
        for each in bind_sockets(socket.socket, LOOPBACK_IPV4, port, both_families=True):
            each.close()
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        return False
    return True
