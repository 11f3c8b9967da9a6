"""The port of a relay. It stays bound while it refuses connections, so that it is not lost."""

from __future__ import annotations

import socket
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.network.binding import bind_sockets
from kbroker.local.cluster.layout import HOST

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

FILLERS: Final = 4  # more connections than a backlog of 1 holds on any system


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
        """Refuse new connections until `listen`. Raises OSError if the port was taken."""
        self.close()
        self._sockets = _bound(self.number)  # a socket cannot stop listening

    def ignore(self) -> None:
        """Leave new connections without a response until `listen`. Raises OSError.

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
