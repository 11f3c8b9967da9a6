"""One HTTP connection, whose failure ends no other.

Some malformed requests raise an exception that ends `hypercorn.trio.serve` with all its
connections. And `serve` cannot be cancelled while it writes to a client that reads nothing. So each
connection has its own `serve`, behind a proxy that can always disconnect from it. `serve` takes
only listening sockets, so the proxy reaches it through a loopback port.
"""

from __future__ import annotations

import logging
import sys
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Final, cast

import trio
from hypercorn.config import Config
from hypercorn.trio import serve

from kbroker.broker.node.broker import leaves

if TYPE_CHECKING:
    from collections.abc import Iterator

    from starlette.types import ASGIApp, Message, Receive, Scope, Send

# Longer than the idle time of common connection pools, which would race with the server's close.
KEEP_ALIVE_S: Final = 120
LAST_REQUEST_S: Final = 0.1  # for Hypercorn to read what a client sent just before it closed
SHUTDOWN_S: Final = 1.0  # for Hypercorn to close its socket, once no request is in progress

log = logging.getLogger("kbroker.web")


async def serve_connection(app: ASGIApp, client: trio.SocketStream) -> None:
    """Serve the requests of one connection until it ends."""
    with trio.socket.socket() as listening, trio.socket.socket() as connecting:
        await listening.bind(("127.0.0.1", 0))
        listening.listen()
        await connecting.connect(listening.getsockname())
        connection = _Connection(app, client, trio.SocketStream(connecting))
        try:
            await connection.run(_config(listening.detach()))
        except BaseExceptionGroup as group:
            # Hypercorn switches to HTTP/2 with an exception that quotes the request and its token.
            for error in leaves(group):
                error.__suppress_context__ = True
            raise


def _config(descriptor: int) -> Config:
    config = Config()
    config.bind = [f"fd://{descriptor}"]
    config.errorlog = log
    config.include_server_header = False
    config.graceful_timeout = SHUTDOWN_S
    config.keep_alive_timeout = KEEP_ALIVE_S
    # At this limit, Hypercorn ends an HTTP/2 connection without responding to its last request.
    config.keep_alive_max_requests = sys.maxsize
    return config


class _Connection:
    """The proxy between a client and its Hypercorn server."""

    def __init__(self, app: ASGIApp, client: trio.SocketStream, server: trio.SocketStream) -> None:
        self._app = app
        self._client = client
        self._server = server
        self._requests = _Calls()
        self._http2_sends = _Calls()
        self._ended = trio.Event()

    async def run(self, config: Config) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._forward_requests)
            nursery.start_soon(self._forward_responses)
            await self._serve(config)
            # The client may still be reading the last response.
            nursery.cancel_scope.deadline = trio.current_time() + KEEP_ALIVE_S

    async def _serve(self, config: Config) -> None:
        app = cast("Any", self._respond)
        try:
            # A cancelled `serve` leaves its sockets open, so a cancellation sets `_ended` instead.
            with trio.CancelScope(shield=True):
                await serve(app, config, mode="asgi", shutdown_trigger=self._ended.wait)
        except* trio.BusyResourceError:
            log.debug("Hypercorn has closed a connection while it was writing to it")

    async def _forward_requests(self) -> None:
        try:
            await _copy(self._client, self._server)
            with suppress(trio.BrokenResourceError, trio.ClosedResourceError):
                await self._server.send_eof()
            # These would wait forever, and count toward the limit in `guards.py` for good.
            self._http2_sends.cancel()
            await trio.sleep(LAST_REQUEST_S)
            await self._requests.wait()  # a client that leaves must not interrupt an operation
        finally:
            self._requests.cancel()
            self._ended.set()

    async def _forward_responses(self) -> None:
        async with self._client, self._server:
            await _copy(self._server, self._client)

    async def _respond(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_http2(message: Message) -> None:
            with self._http2_sends.track():
                # After one cancelled message, `send` would refuse the next.
                await trio.lowlevel.checkpoint_if_cancelled()
                try:
                    await send(message)
                except trio.BusyResourceError:  # Hypercorn is closing, as after a client's GOAWAY
                    self._http2_sends.cancel()

        if scope["type"] == "lifespan":  # of this connection, and not of the application
            for phase in ("startup", "shutdown"):
                await receive()
                await send({"type": f"lifespan.{phase}.complete"})
            return
        with self._requests.track():
            await self._app(scope, receive, send_http2 if scope["http_version"] == "2" else send)


class _Calls:
    """Calls that run in Hypercorn's tasks, and that the proxy can cancel or wait for."""

    def __init__(self) -> None:
        self._running: dict[trio.CancelScope, trio.Event] = {}
        self._is_cancelled = False

    @contextmanager
    def track(self) -> Iterator[None]:
        with trio.CancelScope() as call:
            if self._is_cancelled:
                call.cancel()
            self._running[call] = trio.Event()
            try:
                yield
            finally:
                self._running.pop(call).set()

    def cancel(self) -> None:
        """Cancel the running calls and all later ones."""
        self._is_cancelled = True
        for call in self._running:
            call.cancel()

    async def wait(self) -> None:
        while self._running:
            await next(iter(self._running.values())).wait()


async def _copy(source: trio.SocketStream, target: trio.SocketStream) -> None:
    """Copy bytes until either stream ends."""
    with suppress(trio.BrokenResourceError, trio.ClosedResourceError):
        async for chunk in source:
            await target.send_all(chunk)
