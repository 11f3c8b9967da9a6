"""Serves an ASGI application in the current Trio run."""

from __future__ import annotations

import logging
import socket
from typing import TYPE_CHECKING, Any, Final, cast

import trio
from hypercorn.config import Config
from hypercorn.trio import serve

from kbroker.common.inputs import UserError, address_text
from kbroker.local.cluster.layout import HOST, dialled_host
from kbroker.system.sockets import error_text

from .hosts import Hosts, is_loopback, parse_names

if TYPE_CHECKING:
    from starlette.types import ASGIApp

# Longer than the idle time of common connection pools, which would race with the server's close.
KEEP_ALIVE_S: Final = 120


class WebServer:
    """An address that is taken at once, so that a busy port is noticed before a broker starts."""

    def __init__(self, host: str, port: int, allowed_hosts: str = "") -> None:
        """Bind to loopback if the host is empty, and to a free port for 0. Raises UserError."""
        host = host or HOST
        names = parse_names(allowed_hosts)
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        has_both = host == "::" and socket.has_dualstack_ipv6()
        try:
            self._socket = socket.create_server(
                (host, port), family=family, dualstack_ipv6=has_both
            )
        except OSError as error:
            reason = error_text(error)
            raise UserError(f"Cannot listen on {address_text(host, port)}: {reason}.") from error
        bound, port = self._socket.getsockname()[:2]
        is_local = is_loopback(bound)
        self.hosts = Hosts(is_local, names if is_loopback(host) else (*names, host.lower()))
        self.url = f"http://{address_text(dialled_host(bound), port)}"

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
