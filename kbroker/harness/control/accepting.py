"""Accepts TCP connections for the test hub (`Hub`) and for the HTTP services."""

from __future__ import annotations

import logging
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
    listening: socket.socket, serve: Callable[[trio.SocketStream], Awaitable[None]]
) -> None:
    """Serve each connection in a task until cancelled. An exception closes only its connection."""
    port = listening.getsockname()[1]
    listener = trio.SocketListener(trio.socket.from_stdlib_socket(listening))
    log_once = LogOnce(trio.current_time)

    async def serve_one(stream: trio.SocketStream) -> None:
        with stream.socket, contained(f"a connection to port {port}"):
            await serve(stream)

    async with trio.open_nursery() as nursery:
        with listener.socket:
            while True:
                try:
                    nursery.start_soon(serve_one, await listener.accept())
                except OSError as error:
                    if log_once.is_news(error.errno):
                        log.warning("cannot accept connections to port %d now: %s", port, error)
                    await trio.sleep(ACCEPT_RETRY_S)
