"""A broker's network with support for injected faults.

It keeps the broker's ports across restarts, can refuse connections, and can isolate the broker from
other nodes. Isolation stalls the connections that this node opens; the other nodes stall theirs.
"""

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.network.transport import WatchedStream, has_ended
from kbroker.system.sockets import has_hung_up

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.common.network.transport import Listener, Network, Stream, Transport

PRUNE_MIN: Final = 64  # closed connections are forgotten each time the table has doubled


class ControlledNetwork:
    """Wraps a `Network` to inject connection faults and keep a broker's ports across restarts."""

    def __init__(self, inner: Network) -> None:
        self._inner = inner
        self._bound: list[list[_Listener]] = []  # in the order in which each run binds them
        self._binders: list[Callable[[int], Sequence[Listener]]] = []  # each takes a port
        self._handed_out = 0
        self._cut_ports: Collection[int] = ()
        self._cut_changed = trio.Event()
        self._accepted: dict[tuple[str, int, str, int], Transport] = {}
        self._prune_at = PRUNE_MIN

    @property
    def ports(self) -> list[int]:
        return [listeners[0].address[1] for listeners in self._bound]

    def begin_run(self) -> None:
        """Prepare for a start of the broker, so that its listeners reuse their previous ports."""
        self._handed_out = 0

    def close(self) -> None:
        for listeners in self._bound:
            for each in listeners:
                each.release()

    def change_ports(self, ports: Mapping[int, int]) -> dict[int, int]:
        """Rebind a stopped broker's listeners. `ports` maps old ports to new, with 0 for any.

        Returns the new port for each old one. Raises OSError.
        """
        changed = {}
        for at, old in enumerate(self._bound):
            port = old[0].address[1]
            if port in ports:
                new = self._binders[at](ports[port])
                changed[port] = new[0].address[1]
                self._bound[at] = [_Listener(each, self._inner, self) for each in new]
                for each in old:
                    each.release()
        return changed

    def refuse(self, ports: Collection[int]) -> None:
        """Refuse new connections to these ports, and only to these."""
        for listeners in self._bound:
            for each in listeners:
                each.set_refusing(each.address[1] in ports)

    def cut(self, ports: Collection[int]) -> None:
        """Stall all traffic with these ports of other nodes, and resume it for all other ports."""
        self._cut_ports = ports
        self._cut_changed.set()
        self._cut_changed = trio.Event()

    async def wait_reachable(self, port: int) -> None:
        while port in self._cut_ports:
            await self._cut_changed.wait()

    def is_connected(self, connection: ConnectionInfo) -> bool:
        """Return whether the client is still there, even if the broker has not read from it."""
        local = (connection.local_host, connection.local_port)
        key = (*local, connection.peer_host, connection.peer_port)
        return key in self._accepted and not _has_hung_up(self._accepted[key])

    def note_accepted(self, transport: Transport) -> None:
        if len(self._accepted) >= self._prune_at:
            self._accepted = {k: each for k, each in self._accepted.items() if each.fileno() >= 0}
            self._prune_at = max(PRUNE_MIN, 2 * len(self._accepted))
        self._accepted[*transport.local_address, *transport.peer_address] = transport

    def bind(self, host: str, port: int, *, both_families: bool = False) -> Sequence[Listener]:
        if self._handed_out == len(self._bound):
            binder = partial(self._inner.bind, host, both_families=both_families)
            self._bound.append([_Listener(each, self._inner, self) for each in binder(port)])
            self._binders.append(binder)
        self._handed_out += 1
        return self._bound[self._handed_out - 1]

    async def open_stream(self, host: str, port: int, receive_buffer: int = -1) -> Stream:
        await self.wait_reachable(port)
        return _Stream(await self._inner.open_stream(host, port, receive_buffer), port, self)

    def look_up(self, host: str) -> Iterable[str]:
        return self._inner.look_up(host)


class _Listener:
    """A listener that keeps its port bound while it refuses clients, so that nobody takes it."""

    def __init__(self, bound: Listener, inner: Network, network: ControlledNetwork) -> None:
        self.address = bound.address
        self._bound = bound
        self._is_bound = True
        self._inner = inner
        self._network = network
        self._backlog: int | None = None  # None while the broker does not want clients
        self._is_refusing = False
        self._listening = trio.Event()

    def start(self, backlog: int) -> None:
        self._backlog = backlog
        self._update()

    def close(self) -> None:
        self._backlog = None
        self._update()

    def set_refusing(self, is_refusing: bool) -> None:
        self._is_refusing = is_refusing
        self._update()

    def release(self) -> None:
        self._bound.close()

    async def accept(self) -> Transport:
        while True:
            while not self._listening.is_set():
                await self._listening.wait()
            bound = self._bound
            try:
                transport = await bound.accept()
            except trio.ClosedResourceError, OSError:
                if bound is self._bound and self._is_bound:
                    raise
            else:
                self._network.note_accepted(transport)
                return transport

    def _update(self) -> None:
        if self._backlog is not None and not self._is_refusing:
            self._bind()
            self._bound.start(self._backlog)
            self._listening.set()
        elif self._listening.is_set():
            # A socket cannot stop listening, so a new one takes its place.
            self._listening = trio.Event()
            self._bound.close()
            self._is_bound = False
            with suppress(OSError):  # a fork may still hold the port; `start` tries again
                self._bind()

    def _bind(self) -> None:
        if not self._is_bound:
            (self._bound,) = self._inner.bind(*self.address)
            self._is_bound = True


class _Stream(WatchedStream):
    def __init__(self, inner: Stream, port: int, network: ControlledNetwork) -> None:
        self._inner = inner
        self._port = port
        self._network = network

    async def send_all(self, data: bytes) -> None:
        await self._network.wait_reachable(self._port)
        await self._inner.send_all(data)

    async def receive_some(self) -> bytes:
        received = await self._inner.receive_some()
        await self._network.wait_reachable(self._port)
        return received

    def has_ended(self) -> bool:
        return has_ended(self._inner)

    async def aclose(self) -> None:
        await self._inner.aclose()


def _has_hung_up(transport: Transport) -> bool:
    """Return whether the peer has closed the connection.

    If unread requests are still buffered, only Linux can tell.
    """
    return transport.is_at_end() or (transport.fileno() >= 0 and has_hung_up(transport.fileno()))
