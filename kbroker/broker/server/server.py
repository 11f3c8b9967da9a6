"""The listeners of one broker and the connections they accept."""

import errno
import logging
from contextlib import ExitStack
from typing import TYPE_CHECKING

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.common.containment import contain, contained
from kbroker.common.jobs import keep_running
from kbroker.common.network.connection_info import ConnectionInfo

from .buffers import BufferPool
from .connection import Connection, Shared
from .heap import HeapTrimmer
from .purgatory import Purgatory
from .readiness import Readiness

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from kbroker.common.network.transport import Listener, Transport
    from kbroker.security.authentication.sides import ListenerSecurity

    from .binding import BoundListeners, ListenerSettings
    from .dispatch import Dispatcher
    from .limits import ConnectionLimits
    from .securing import Securing

log = logging.getLogger("kbroker.server")

# The pause after accept(2) fails for lack of descriptors or memory, or with a network error.
# Existing connections are still served.
ACCEPT_RETRY_S = 0.1
# Advice for the operator, by errno.
HINTS = {
    errno.EMFILE: "; raise the limit (ulimit -n, or LimitNOFILE= of systemd)",
    errno.ENFILE: "; raise the limit of the whole system (fs.file-max)",
}
# Connections accepted before yielding. A burst must not overflow socket.listen.backlog.size,
# because a dropped client retries only after a second.
ACCEPTS_A_TURN_MAX = 32
# Threads that read response data missing from the page cache. More would not speed up the disk, and
# each competes for the GIL.
DISK_THREADS_MAX = 8


class Server:
    """Accepts the clients of one broker, and serves them until it is told to stop."""

    def __init__(
        self,
        listeners: BoundListeners,
        dispatcher: Dispatcher,
        limits: ConnectionLimits,
        *,
        grace_s: float,
        heap: HeapTrimmer | None = None,
        on_serving: Callable[[Purgatory], None] = lambda purgatory: None,
    ) -> None:
        self._on_serving = on_serving
        self._listeners = listeners
        self._dispatcher = dispatcher
        self._limits = limits
        self._grace_s = grace_s
        self._buffers = BufferPool()
        self._disk_threads = trio.CapacityLimiter(DISK_THREADS_MAX)
        self._connections: dict[Connection, None] = {}
        self._last_closed = trio.Event()  # after `stop`
        self._heap = heap or HeapTrimmer()
        self._stopping = trio.Event()
        self._accepted = 0
        self._securing: Securing  # once it runs, if a listener has TLS or SASL
        self._is_suspended = False
        for settings, _ in listeners:
            limits.add_listener(settings.name)

    def limits_changed(self, keys: Iterable[str]) -> None:
        """Apply the changed `keys`, and close connections above a lowered limit."""
        self._limits.changed(keys)
        self._limits.cut_excess(self._connections)

    def connection_counts(self) -> dict[str, int]:
        """Return the number of connections of each listener."""
        return self._limits.counts()

    def idle_connections(self) -> list[Connection]:
        """Return the connections that wait for their next request."""
        return [each for each in self._connections if each.is_idle]

    def set_suspended(self, is_suspended: bool) -> None:
        """Close all connections and every new one, or serve new connections again."""
        self._is_suspended = is_suspended
        if is_suspended:
            for connection in list(self._connections):
                connection.close()

    def stop(self) -> None:
        """Stop accepting connections and requests. `run` ends after those in flight complete."""
        self._stopping.set()

    async def run(
        self, backlog: int, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """Serve until `stop`. Raises OSError if a bound address cannot be listened on."""
        try:
            await self._limits.overrides.settle()
            for _, listener in self._listeners:
                listener.start(backlog)
            async with trio.open_nursery() as serving:
                purgatory = Purgatory(serving)
                self._on_serving(purgatory)
                shared = Shared(
                    dispatcher=self._dispatcher,
                    buffers=self._buffers,
                    memory=self._dispatcher.memory,
                    disk_threads=self._disk_threads,
                    readiness=Readiness(serving, purgatory),
                    purgatory=purgatory,
                    unsent=self._dispatcher.unsent,
                    closed=self._closed,
                )
                if any(settings.security for settings, _ in self._listeners):
                    from .securing import Securing

                    self._securing = Securing(self._dispatcher, shared, serving)
                async with trio.open_nursery() as accepting:
                    accepting.start_soon(
                        keep_running,
                        "closing idle connections",
                        self._limits.close_idle,
                        self._connections,
                    )
                    accepting.start_soon(self._limits.overrides.run)
                    accepting.start_soon(keep_running, "trimming the heap", self._heap.run)
                    for settings, listener in self._listeners:
                        accepting.start_soon(self._accept, settings, listener, shared, accepting)
                    task_status.started()
                    await self._stopping.wait()
                    accepting.cancel_scope.cancel()
                self._listeners.close()
                with trio.move_on_after(self._grace_s):
                    await self._stop_all()
                serving.cancel_scope.cancel()
        finally:
            self._listeners.close()
            for connection in list(self._connections):
                connection.close()

    async def _stop_all(self) -> None:
        for connection in list(self._connections):
            connection.stop()
        while self._connections:
            self._last_closed = trio.Event()
            await self._last_closed.wait()

    async def _accept(
        self, settings: ListenerSettings, listener: Listener, shared: Shared, nursery: trio.Nursery
    ) -> None:
        log_once = LogOnce(trio.current_time)
        in_a_row = 0
        while True:
            try:
                transport = await listener.accept()
            except OSError as error:
                if log_once.is_news(error.errno):
                    log.warning(
                        "cannot accept connections to %s now: %s%s",
                        *(settings.name, error.strerror, HINTS.get(error.errno or 0, "")),
                    )
                await trio.sleep(ACCEPT_RETRY_S)
                continue
            try:
                await self._limits.wait_for_turn(settings.name)
                self._admit(settings, transport, shared, nursery)
            except trio.Cancelled:
                transport.close()
                raise
            except Exception as error:
                transport.close()
                contain(error, f"accepting a connection to {settings.name}", log)
            in_a_row += 1
            if in_a_row == ACCEPTS_A_TURN_MAX:
                in_a_row = 0
                await trio.lowlevel.checkpoint()

    def _admit(
        self,
        settings: ListenerSettings,
        transport: Transport,
        shared: Shared,
        nursery: trio.Nursery,
    ) -> None:
        """Serve a new connection, or close it if it exceeds a limit."""
        limits, peer_host = self._limits, transport.peer_address[0]
        quotas = None if limits.is_protected(settings.name) else self._dispatcher.quotas
        if quotas is not None and not quotas.addresses.admit(transport, nursery):
            log.debug("a connection to %s exceeds connection_creation_rate", settings.name)
        elif not self._is_suspended and limits.admit(settings.name, peer_host):
            try:
                self._serve(settings, transport, shared, nursery)
            except Exception:
                limits.release(settings.name, peer_host)
                raise
            with contained("closing excess connections"):
                limits.cut_excess(self._connections)
        else:
            transport.close()

    def _serve(
        self,
        settings: ListenerSettings,
        transport: Transport,
        shared: Shared,
        nursery: trio.Nursery,
    ) -> None:
        host, port = transport.local_address
        peer_host, peer_port = transport.peer_address
        self._accepted += 1
        info = ConnectionInfo(
            connection_id=f"{host}:{port}-{peer_host}:{peer_port}-{self._accepted}",
            listener=settings.name,
            local_host=host,
            local_port=port,
            peer_host=peer_host,
            advertised=settings.address_of((host, port)),
            peer_port=peer_port,
        )
        if settings.security is None:
            self._add(transport, info, shared)
        else:
            nursery.start_soon(self._secure, settings.security, transport, info)

    async def _secure(
        self, security: ListenerSecurity, transport: Transport, info: ConnectionInfo
    ) -> None:
        """Serve a connection after its TLS handshake, during which it counts toward the limits."""
        with contained(f"the connection {info.connection_id}"), ExitStack() as unless_served:
            unless_served.callback(self._limits.release, info.listener, info.peer_host)
            unless_served.callback(transport.close)
            secured = await self._securing.secure(security, transport, info)
            if secured is not None and not self._is_suspended:
                self._add(secured[0], info, secured[1])
                unless_served.pop_all()

    def _add(self, transport: Transport, info: ConnectionInfo, shared: Shared) -> None:
        self._connections[Connection(transport, info, shared)] = None
        self._heap.count(len(self._connections))

    def _closed(self, connection: Connection) -> None:
        info = connection.info
        del self._connections[connection]
        with contained("reporting a closed connection"):
            info.lost()
        self._heap.count(len(self._connections))
        self._limits.release(info.listener, info.peer_host)
        if not self._connections:
            self._last_closed.set()
