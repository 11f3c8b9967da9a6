"""Accepts TCP connections for the test hub (`Hub`) and for the HTTP services."""

import logging
from contextlib import suppress
from typing import TYPE_CHECKING

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.broker.server.server import ACCEPT_RETRY_S
from kbroker.common.containment import contained

if TYPE_CHECKING:
    import socket
    from collections.abc import Awaitable, Callable

log = logging.getLogger("kbroker.control")


async def serve_socket(
    listening: socket.socket,
    serve: Callable[[trio.SocketStream], Awaitable[None]],
    admit: Callable[[trio.socket.SocketType], Awaitable[int]] | None = None,
) -> None:
    """Serve each connection in a task until cancelled. An exception closes only its connection.

    `admit` gets the listening socket, waits, and returns how many connections may be accepted.
    """
    port = listening.getsockname()[1]
    listener = trio.SocketListener(trio.socket.from_stdlib_socket(listening))
    log_once = LogOnce(trio.current_time)

    async def serve_one(stream: trio.SocketStream) -> None:
        with stream.socket, contained(f"a connection to port {port}"):
            await serve(stream)

    async def accept(count_max: int) -> None:
        nursery.start_soon(serve_one, await listener.accept())
        # With one connection for each pass of a busy event loop, a burst would wait for long.
        with suppress(BlockingIOError, ConnectionError):
            for _ in range(count_max - 1):
                accepted = trio.socket.from_stdlib_socket(listening.accept()[0])
                nursery.start_soon(serve_one, trio.SocketStream(accepted))

    async with trio.open_nursery() as nursery:
        with listener.socket:
            while True:
                try:
                    await accept(1 if admit is None else await admit(listener.socket))
                except OSError as error:
                    if log_once.is_news(error.errno):
                        log.warning("cannot accept connections to port %d now: %s", port, error)
                    await trio.sleep(ACCEPT_RETRY_S)
