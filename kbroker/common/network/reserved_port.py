"""A port that is ours and refuses connections, until a server listens on it.

A test's process imports this, and cannot import Trio if gevent has patched it.
"""

import _socket
import socket
from contextlib import ExitStack
from typing import TYPE_CHECKING

from kbroker.system.sockets import refuse_connections

from .binding import bind_socket, bind_sockets

if TYPE_CHECKING:
    from collections.abc import Callable


def reserve_port[Socket: _socket.socket](
    create: Callable[[int, int], Socket], host: str, port: int, *, both_families: bool = False
) -> list[ReservedPort[Socket]]:
    """Reserve a port on each address that `bind_sockets` binds. Raises OSError."""
    with ExitStack() as on_failure:
        bound = bind_sockets(create, host, port, both_families=both_families)
        for each in bound:
            on_failure.callback(each.close)
        reserved = []
        for each in bound:
            reserved.append(ReservedPort(create, each))
            on_failure.callback(reserved[-1].close)
        on_failure.pop_all()
    return reserved


class ReservedPort[Socket: _socket.socket]:
    """The port on one address. `listen` may replace its `socket`."""

    def __init__(self, create: Callable[[int, int], Socket], bound: Socket) -> None:
        self.socket = bound
        self.address = bound.getsockname()
        self._create = create
        self._peer = refuse_connections(bound, create)

    def listen(self, backlog: int) -> None:
        """Start listening, or change the backlog. Raises OSError."""
        if self._peer is not None:
            # A connected socket cannot listen. It holds the port until its successor has it.
            successor = self._create(self.socket.family, socket.SOCK_STREAM)
            try:
                bind_socket(successor, self.address)
            except OSError:
                successor.close()
                raise
            self.close()
            self.socket = successor
        self.socket.listen(backlog)

    def close(self) -> None:
        if self._peer is not None:
            self._peer.close()  # first, which resets the connection, so that it does not linger
            self._peer = None
        self.socket.close()
