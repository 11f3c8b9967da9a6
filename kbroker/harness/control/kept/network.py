"""A network of socket pairs among the nodes of one process.

No other program can connect to it, and no address in the nodes' data is ever dialled.
"""

import itertools
import socket
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.network.transport import SocketTransport, TransportStream
from kbroker.local.cluster.layout import HOST

if TYPE_CHECKING:
    from kbroker.common.network.transport import Listener, Stream, Transport

BACKLOG: Final = 128


class PrivateNetwork:
    def __init__(self) -> None:
        self._listeners: dict[tuple[str, int], _Listener] = {}
        self._client_ports = itertools.count(1)

    def bind(self, host: str, port: int, *, both_families: bool = False) -> list[Listener]:
        listener = self._listeners[host, port] = _Listener((host, port))
        return [listener]

    async def open_stream(self, host: str, port: int, receive_buffer: int = -1) -> Stream:
        await trio.lowlevel.checkpoint()
        listener = self._listeners.get((host, port))
        if listener is None or not listener.is_started:
            raise ConnectionRefusedError("no node listens there")
        near, far = socket.socketpair()
        client = HOST, next(self._client_ports)
        await listener.arrivals.send(_Transport(far, listener.address, client))
        return TransportStream(_Transport(near, client, listener.address))

    def look_up(self, host: str) -> list[str]:
        return [HOST]


class _Listener:
    def __init__(self, address: tuple[str, int]) -> None:
        self.address = address
        self.is_started = False
        self.arrivals, self._waiting = trio.open_memory_channel[_Transport](BACKLOG)

    def start(self, backlog: int) -> None:
        self.is_started = True

    async def accept(self) -> Transport:
        return await self._waiting.receive()

    def close(self) -> None:
        self.is_started = False
        self._waiting.close()


class _Transport(SocketTransport):
    """One end of a socket pair, which has neither addresses nor the options of TCP."""

    def __init__(self, sock: socket.socket, local: tuple[str, int], peer: tuple[str, int]) -> None:
        sock.setblocking(False)
        self._socket, self._fd = sock, sock.fileno()
        self.local_address, self.peer_address = local, peer
