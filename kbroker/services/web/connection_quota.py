"""Keeps HTTP connections from taking the descriptors that logs and Kafka's clients need.

A client beyond the quota waits in the listen backlog, where it costs no descriptor. To admit it,
idle connections are closed, and so are those of HTTP/1 after their next response.
"""

import logging
import math
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.common import descriptors
from kbroker.system import sockets

if TYPE_CHECKING:
    from collections.abc import Iterator

CONNECTIONS_MAX: Final = 16_384  # of all services together
# Each service can always have this share of the quota, so that a busy broker responds to probes.
GUARANTEED_SHARE: Final = 1 / 64
# The memory for open requests of all services, without their bodies. `guards.py` limits those, but
# does not count the requests that it refuses, and one HTTP/2 connection can have thousands.
REQUEST_MEMORY_BYTES_MAX: Final = 256 << 20
IDLE_MIN_S: Final = 2.0  # until then, a connection's next request is likely to be on its way
RECHECK_S: Final = 0.1  # since nothing reports that logs or Kafka's clients have freed descriptors

log = logging.getLogger("kbroker.web")


def connections_max() -> int:
    """Return how many connections all HTTP services together may have."""
    if not sockets.ARE_DESCRIPTORS:
        return CONNECTIONS_MAX
    return min(CONNECTIONS_MAX, int(descriptors.limit() * descriptors.HTTP_SHARE_MAX))


@dataclass(slots=True, kw_only=True)
class _AllServices:
    connections: int = 0
    request_bytes: int = 0
    idle_since_s: dict[trio.CancelScope, float] = field(default_factory=dict)  # oldest first
    waiting_listeners: int = 0
    closed: trio.lowlevel.ParkingLot = field(default_factory=trio.lowlevel.ParkingLot)


_ALL: Final = trio.lowlevel.RunVar[_AllServices]("http_connections")


class ConnectionQuota:
    """One service's part of the quota. A connection is known by the cancel scope that closes it."""

    def __init__(self) -> None:
        self._all = _ALL.get(_AllServices())
        _ALL.set(self._all)
        self._connections = 0
        self.log_once = LogOnce(trio.current_time)

    async def admit(self, listening: trio.socket.SocketType) -> int:
        """Wait until there is a client that may be accepted. Return how many may be."""
        while True:
            await trio.lowlevel.wait_readable(listening)
            if (count := self._acceptable()) > 0:
                return count
            await self._free_one()

    def has_waiting_clients(self) -> bool:
        return self._all.waiting_listeners > 0

    @contextmanager
    def counted(self, connection: trio.CancelScope) -> Iterator[None]:
        self._connections += 1
        self._all.connections += 1
        try:
            yield
        finally:
            self._connections -= 1
            self._all.connections -= 1
            self._all.idle_since_s.pop(connection, None)
            self._all.closed.unpark()

    @contextmanager
    def counted_request(self, memory_bytes: int) -> Iterator[bool]:
        """Count a request's memory during the block. Yield True if it is within the limit."""
        self._all.request_bytes += memory_bytes
        try:
            yield self._all.request_bytes <= REQUEST_MEMORY_BYTES_MAX
        finally:
            self._all.request_bytes -= memory_bytes

    def mark_idle(self, connection: trio.CancelScope) -> None:
        self._all.idle_since_s[connection] = trio.current_time()

    def mark_busy(self, connection: trio.CancelScope) -> None:
        self._all.idle_since_s.pop(connection, None)

    def _acceptable(self) -> int:
        quota = connections_max()
        guaranteed = math.ceil(quota * GUARANTEED_SHARE)
        if self._connections < guaranteed:
            return guaranteed - self._connections
        if sockets.ARE_DESCRIPTORS and descriptors.is_short():
            return 0
        return min(guaranteed, quota - self._all.connections)  # few, and then check again

    async def _free_one(self) -> None:
        """Close the connection that has been idle longest, and wait briefly for any to end."""
        if self.log_once.is_news("full"):
            log.warning(
                "new HTTP clients must wait, since %d connections are open and this process may "
                "have %d file descriptors (ulimit -n, or LimitNOFILE= of systemd)",
                *(self._all.connections, descriptors.limit()),
            )
        if self._all.idle_since_s:
            oldest, since_s = next(iter(self._all.idle_since_s.items()))
            if trio.current_time() - since_s >= IDLE_MIN_S:
                oldest.cancel()
        self._all.waiting_listeners += 1
        try:
            with trio.move_on_after(RECHECK_S):
                await self._all.closed.park()
        finally:
            self._all.waiting_listeners -= 1
