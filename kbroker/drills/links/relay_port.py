"""The port of a relay. It stays bound while it refuses connections, so that it is not lost."""

from __future__ import annotations

import socket
import time
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.inputs import UserError
from kbroker.common.network.binding import bind_sockets, failure_text
from kbroker.local.cluster.layout import HOST

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

FILLERS: Final = 4  # more connections than a backlog of 1 holds on any system
REBIND_S: Final = 5.0
_REBIND_PAUSE_S: Final = 0.001


class RelayPort:
    def __init__(self, nursery: trio.Nursery) -> None:
        """Bind a free port on both loopback addresses. Connections are served in `nursery`."""
        self._nursery = nursery
        self._sockets = _bound(0)
        self._accepting: trio.CancelScope | None = None
        self._fillers: list[socket.socket] = []
        self.number: int = self._sockets[0].getsockname()[1]

    def listen(self, serve: Callable[[trio.SocketStream], Awaitable[None]]) -> None:
        if self._accepting is not None:
            return
        if self._fillers:
            self.refuse()  # or they would be served
        scope = self._accepting = trio.CancelScope()
        for each in self._sockets:
            each.listen(socket.SOMAXCONN)
        listeners = [trio.SocketListener(each) for each in self._sockets]

        async def accept() -> None:
            with scope:
                await trio.serve_listeners(serve, listeners, handler_nursery=self._nursery)

        self._nursery.start_soon(accept)

    def refuse(self) -> None:
        """Refuse new connections until `listen`. Raises UserError if the port was taken."""
        self.close()
        self._sockets = _bound_again(self.number)  # a socket cannot stop listening

    def ignore(self) -> None:
        """Leave new connections without a response until `listen`. Raises UserError.

        The system drops a SYN while the backlog is full, so this fills it and accepts nothing.
        """
        self.refuse()
        for each in self._sockets:
            each.listen(1)
            for _ in range(FILLERS):
                self._fillers.append(filler := socket.socket(each.family))
                filler.setblocking(False)
                filler.connect_ex(each.getsockname())

    def close(self) -> None:
        if self._accepting is not None:
            self._accepting.cancel()
            self._accepting = None
        while self._fillers:
            self._fillers.pop().close()
        for each in self._sockets:
            each.close()


def _bound(port: int) -> list[trio.socket.SocketType]:
    bound = bind_sockets(socket.socket, HOST, port, both_families=True)
    return [trio.socket.from_stdlib_socket(each) for each in bound]


def _bound_again(port: int) -> list[trio.socket.SocketType]:
    """Bind a port that was just closed. Raises UserError.

    A process that another job is starting has a copy of the old socket until its `exec`. The wait
    for that blocks, since no other task may run before the outage has begun.
    """
    paused_s = 0.0
    while True:
        try:
            return _bound(port)
        except OSError as error:
            if paused_s > REBIND_S:
                cause = failure_text(error, HOST, port)
                raise UserError(f"The relay of a link has lost its address {cause}.") from error
        time.sleep(_REBIND_PAUSE_S)
        paused_s += _REBIND_PAUSE_S
