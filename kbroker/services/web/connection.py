"""One HTTP connection, whose failure ends no other.

`hypercorn.trio.serve` runs all connections in one nursery, and some malformed requests raise an
exception there. So kbroker accepts connections itself, and gives each to Hypercorn's `TCPServer`.
"""

from __future__ import annotations

from contextlib import suppress
from socket import SHUT_WR
from typing import TYPE_CHECKING, Any, cast

import trio
from hypercorn.app_wrappers import ASGIWrapper
from hypercorn.trio.tcp_server import TCPServer
from hypercorn.trio.worker_context import WorkerContext
from hypercorn.typing import ConnectionState

from kbroker.broker.node.broker import leaves

if TYPE_CHECKING:
    from hypercorn.config import Config
    from starlette.types import ASGIApp, Message, Receive, Scope, Send


async def serve_connection(app: ASGIApp, config: Config, stream: trio.SocketStream) -> None:
    """Serve the requests of one connection until it ends."""
    try:
        await _Connection(app, stream).run(config)
    except BaseExceptionGroup as group:
        # Hypercorn switches to HTTP/2 with an exception that quotes the request, token included.
        for error in leaves(group):
            error.__suppress_context__ = True
        raise


class _Connection:
    """The stream that Hypercorn gets, which ends all waiting for a client that has gone.

    Hypercorn would keep an HTTP/2 socket until it has been idle for long, and would wait forever to
    send a response on it. That request would count toward the limit in `guards.py` for good.
    """

    def __init__(self, app: ASGIApp, stream: trio.SocketStream) -> None:
        self._app = app
        self._stream = stream
        self._context = WorkerContext(None)
        self._sending: list[trio.CancelScope] = []
        self.socket = stream.socket
        self.send_all = stream.send_all

    async def run(self, config: Config) -> None:
        app = ASGIWrapper(cast("Any", self._respond))
        server = TCPServer(app, config, self._context, ConnectionState({}), cast("Any", self))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._close_when_cancelled)
            await server.run()
            nursery.cancel_scope.cancel()

    async def receive_some(self, max_bytes: int) -> bytes:
        received = b""
        try:
            received = await self._stream.receive_some(max_bytes)
        finally:
            if not received:
                await self._stop_waiting()
        return received

    async def send_eof(self) -> None:
        # The stream's own method would make a concurrent `send_all` raise BusyResourceError.
        with suppress(OSError):  # the client has gone
            self.socket.shutdown(SHUT_WR)
        await trio.lowlevel.checkpoint()

    async def aclose(self) -> None:
        await self._stop_waiting()
        await self._stream.aclose()

    async def _stop_waiting(self) -> None:
        for sending in self._sending:
            sending.cancel()
        await self._context.terminated.set()

    async def _close_when_cancelled(self) -> None:
        """End Hypercorn's shielded writes, or a client that reads nothing would prevent a stop."""
        async with self._stream:
            await trio.sleep_forever()

    async def _respond(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_unless_gone(message: Message) -> None:
            with trio.CancelScope() as sending:
                self._sending.append(sending)
                try:
                    if not self._context.terminated.is_set():
                        await send(message)
                finally:
                    self._sending.remove(sending)

        await self._app(scope, receive, send_unless_gone)
