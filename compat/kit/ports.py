"""Find free ports on loopback, for servers that must be told their port."""

import atexit
import errno
import functools
import itertools
import os
import secrets
import socket
from contextlib import ExitStack
from typing import TYPE_CHECKING

from kbroker.common.network.binding import LOOPBACK_IPV4, TAKEN, bind_sockets

if TYPE_CHECKING:
    from collections.abc import Iterator

PORT_FIRST, PORTS_EACH, PORT_RANGES = 12_000, 1000, 20


def free_ports(count: int) -> list[int]:
    """Return loopback ports that were free a moment ago. Raises OSError if there are too few.

    They lie below the range that the kernel hands out, and each process has its own, so that no
    other test takes a port that must stay closed, or that of a broker that is restarting.
    """
    once_round = itertools.islice(_ports(), PORTS_EACH - 1)
    ports = list(itertools.islice(filter(_is_free, once_round), count))
    if len(ports) < count:
        raise OSError(errno.EADDRINUSE, f"fewer than {count} ports are free")
    return ports


@functools.cache
def _ports() -> Iterator[int]:
    """Go round the ports of one range. It is shared only if other processes hold all ranges."""
    firsts = range(PORT_FIRST, PORT_FIRST + PORT_RANGES * PORTS_EACH, PORTS_EACH)
    first = next(filter(_claim, firsts), firsts[os.getpid() % PORT_RANGES])
    own = range(first + 1, first + PORTS_EACH)
    return itertools.islice(itertools.cycle(own), secrets.randbelow(len(own)), None)


def _claim(port: int) -> bool:
    """Hold the first port of a range until this process ends. Return False if it is taken."""
    with ExitStack() as stack:
        claim = stack.enter_context(socket.socket())
        try:
            claim.bind((LOOPBACK_IPV4, port))  # without SO_REUSEADDR, so a second bind fails
        except OSError as error:
            if error.errno not in TAKEN:
                raise
            return False
        atexit.register(stack.pop_all().close)
    return True


def _is_free(port: int) -> bool:
    try:
        for each in bind_sockets(socket.socket, LOOPBACK_IPV4, port, both_families=True):
            each.close()
    except OSError as error:
        if error.errno not in TAKEN:
            raise
        return False
    return True
