"""Serves an ASGI application in the current Trio run."""

import socket
from functools import partial
from typing import TYPE_CHECKING, Any

import trio

from kbroker.common.inputs import UserError, address_text
from kbroker.common.network.binding import bind_sockets, failure_text, is_wildcard
from kbroker.common.network.local_hosts import is_loopback
from kbroker.harness.control.accepting import serve_socket
from kbroker.local.cluster.layout import HOST, dialled_host

from .connection import serve_connection
from .connection_quota import CONNECTIONS_MAX, ConnectionQuota
from .hosts import Hosts, parse_names

if TYPE_CHECKING:
    from starlette.types import ASGIApp


class WebServer:
    """An address that is taken at once, so that a busy port is noticed before a broker starts."""

    def __init__(self, host: str, port: int, allowed_hosts: str = "") -> None:
        """Bind both loopback addresses if the host is empty, and a free port for 0.

        Raises UserError.
        """
        both_families = not host or is_wildcard(host)
        host = host or HOST
        names = parse_names(allowed_hosts)
        self._sockets: list[socket.socket] = []
        try:
            self._sockets = bind_sockets(socket.socket, host, port, both_families=both_families)
            for each in self._sockets:
                each.listen(CONNECTIONS_MAX)  # the system lowers it to its own limit
        except OSError as error:
            self.close()
            raise UserError(f"Cannot listen on {failure_text(error, host, port)}.") from error
        is_local = all(is_loopback(each.getsockname()[0]) for each in self._sockets)
        self.hosts = Hosts(is_local, names if is_loopback(host) else (*names, host.lower()))
        # Every client can parse a URL with an IPv4 address.
        first = min(self._sockets, key=lambda each: each.family != socket.AF_INET)
        bound, port = first.getsockname()[:2]
        self.url = f"http://{address_text(dialled_host(bound), port)}"

    def close(self) -> None:
        for each in self._sockets:
            each.close()

    async def serve(
        self, app: ASGIApp, *, task_status: trio.TaskStatus[Any] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """Serve until cancelled."""
        sockets, self._sockets = self._sockets, []  # `close` may be called while they are served
        quota = ConnectionQuota()
        serve = partial(serve_connection, app, quota)
        try:
            async with trio.open_nursery() as nursery:
                for each in sockets:
                    nursery.start_soon(serve_socket, each, serve, quota.admit)
                task_status.started()
        finally:
            for each in sockets:
                each.close()
