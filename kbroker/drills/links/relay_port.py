"""The TCP relay's listening port, which stays reserved during a simulated outage."""

import socket
import time
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.inputs import UserError
from kbroker.common.network.binding import failure_text
from kbroker.common.network.reserved_port import ReservedPort, reserve_port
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
        self._reserved = _reserve(0)
        self._listening: list[trio.socket.SocketType] = []
        self._accepting: trio.CancelScope | None = None
        self._fillers: list[socket.socket] = []
        self.number: int = self._reserved[0].address[1]

    def listen(self, serve: Callable[[trio.SocketStream], Awaitable[None]]) -> None:
        if self._accepting is not None:
            return
        if self._fillers:
            self.refuse()  # or they would be served
        scope = self._accepting = trio.CancelScope()
        for each in self._reserved:
            each.listen(socket.SOMAXCONN)
        self._listening = [trio.socket.from_stdlib_socket(each.socket) for each in self._reserved]
        listeners = [trio.SocketListener(each) for each in self._listening]

        async def accept() -> None:
            with scope:
                await trio.serve_listeners(serve, listeners, handler_nursery=self._nursery)

        self._nursery.start_soon(accept)

    def refuse(self) -> None:
        """Refuse new connections until `listen`. Raises UserError if the port was taken."""
        self.close()
        self._reserved = _reserve_again(self.number)  # a socket cannot stop listening

    def ignore(self) -> None:
        """Leave new connections without a response until `listen`. Raises UserError.

        The system drops a SYN while the backlog is full, so this fills it and accepts nothing.
        """
        self.refuse()
        for each in self._reserved:
            each.listen(1)
            for _ in range(FILLERS):
                self._fillers.append(filler := socket.socket(each.socket.family))
                filler.setblocking(False)
                filler.connect_ex(each.address)

    def close(self) -> None:
        if self._accepting is not None:
            self._accepting.cancel()
            self._accepting = None
        while self._fillers:
            self._fillers.pop().close()
        while self._listening:
            self._listening.pop().close()  # which wakes the tasks that wait for it
        for each in self._reserved:
            each.close()


def _reserve(port: int) -> list[ReservedPort[socket.socket]]:
    return reserve_port(socket.socket, HOST, port, both_families=True)


def _reserve_again(port: int) -> list[ReservedPort[socket.socket]]:
    """Bind a port that was just closed, with retries. Raises UserError if it stays taken.

    A child process that another task has just forked holds the old socket until its `exec`. The
    wait blocks the event loop, since no other task may run before the outage has begun.
    """
    paused_s = 0.0
    while True:
        try:
            return _reserve(port)
        except OSError as error:
            if paused_s > REBIND_S:
                cause = failure_text(error, HOST, port)
                raise UserError(f"The relay of a link has lost its address {cause}.") from error
        time.sleep(_REBIND_PAUSE_S)
        paused_s += _REBIND_PAUSE_S
