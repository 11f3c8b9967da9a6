"""Serves an ASGI application in the current Trio run."""

from __future__ import annotations

import logging
import os
import socket
from typing import TYPE_CHECKING, Any, Final, cast

import trio
from hypercorn.config import Config
from hypercorn.trio import serve

from kbroker.local.cluster.layout import HOST, dialled_host
from kbroker.local.inputs import UserError, address_text, parse_address

from .guards import is_loopback

if TYPE_CHECKING:
    from starlette.types import ASGIApp

# Longer than the idle time of common connection pools, which would race with the server's close.
KEEP_ALIVE_S: Final = 120


def listen_address(text: str, option: str) -> tuple[str, int]:
    """Parse [HOST:]PORT, where the host defaults to loopback. Raises UserError."""
    host, port = parse_address(text if ":" in text else f":{text}", option)
    return host or HOST, port


def loopback_address(text: str, option: str) -> tuple[str, int]:
    """Parse [HOST:]PORT. Raises UserError unless the host is a loopback address."""
    host, port = listen_address(text, option)
    if not is_loopback(host):
        raise UserError(f"{option} {text}: only a loopback address, such as {HOST}, is allowed.")
    return host, port


class WebServer:
    """An address that is taken at once, so that a busy port is noticed before a broker starts."""

    def __init__(self, host: str, port: int) -> None:
        """Port 0 takes a free one. Raises UserError."""
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        try:
            self._socket = socket.create_server((host, port), family=family)
        except OSError as error:
            reason = os.strerror(error.errno) if error.errno and error.errno > 0 else error.strerror
            raise UserError(f"Cannot listen on {address_text(host, port)}: {reason}.") from error
        host, port = self._socket.getsockname()[:2]
        self.url = f"http://{address_text(dialled_host(host), port)}"

    def close(self) -> None:
        self._socket.close()

    async def serve(
        self, app: ASGIApp, *, task_status: trio.TaskStatus[Any] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """Serve until cancelled."""
        config = Config()
        config.bind = [f"fd://{self._socket.detach()}"]
        config.errorlog = logging.getLogger("kbroker.web")
        config.errorlog.setLevel(logging.WARNING)  # without Hypercorn's "Running on ..."
        config.include_server_header = False
        config.keep_alive_timeout = KEEP_ALIVE_S
        config.graceful_timeout = 0
        await serve(cast("Any", app), config, mode="asgi", task_status=task_status)
