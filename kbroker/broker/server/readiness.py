"""The poller: calls a connection's `read` when its socket has input.

All sockets are registered once, in one epoll set (Linux) or kqueue (macOS) for which one task
waits. So an idle connection costs a descriptor and an object, and no request costs a call or a task
to wait for the next. Without either (Windows), and for a transport without a descriptor, each
connection has a task that waits.

Either way, `_serve` does the rest: it lets the readers handle their input, sends their responses in
groups (`held_responses.py`), and then sends the delayed responses that have become due.
"""

from collections import deque
from typing import TYPE_CHECKING, Protocol

import trio

from kbroker.system.sockets import open_poller

from .held_responses import HELD_MAX, SERVING_S, send_all

if TYPE_CHECKING:
    from kbroker.common.network.transport import Transport
    from kbroker.system.sockets.interface import Poller

    from .held_responses import Send
    from .purgatory import Purgatory

    Key = int | Transport  # a descriptor in the poller, or a transport that has a task
    Event = tuple[Key, int]  # a readable connection, and the poller's flags


class Reader(Protocol):
    """A connection that is notified when its socket is readable."""

    def read(self, now_s: float) -> Send | None:
        """Handle available data or end of stream. `now_s` is Trio's current time.

        May return a function that sends a response, to be called before the next await.
        """
        ...


class ReadinessSource(Protocol):
    """`Readiness`, or the stand-in for it that a TLS connection has."""

    def add(self, transport: Transport, reader: Reader) -> None: ...

    def remove(self, transport: Transport) -> None: ...


class Readiness:
    """Watches a server's transports, using tasks in `nursery`."""

    def __init__(self, nursery: trio.Nursery, purgatory: Purgatory) -> None:
        self._purgatory = purgatory
        self._nursery = nursery
        self._now_s = trio.lowlevel.current_clock().current_time
        self._readers: dict[Key, Reader] = {}
        self._tasks: dict[Transport, trio.CancelScope] = {}  # of those that are not in the poller
        self._poller, self._readable = open_poller()
        if self._poller is not None:
            nursery.start_soon(self._watch_all, self._poller)

    def add(self, transport: Transport, reader: Reader) -> None:
        """Notify `reader` whenever the transport is readable, until `remove`."""
        descriptor = transport.fileno()
        if self._poller is None or descriptor < 0:
            self._readers[transport] = reader
            scope = self._tasks[transport] = trio.CancelScope()
            self._nursery.start_soon(self._watch_one, transport, scope)
        else:
            self._readers[descriptor] = reader
            self._poller.register(descriptor, self._readable)

    def remove(self, transport: Transport) -> None:
        """Stop watching the transport. Must be called before it is closed."""
        if transport in self._tasks:
            del self._readers[transport]
            self._tasks.pop(transport).cancel()
        else:
            assert self._poller is not None
            descriptor = transport.fileno()
            del self._readers[descriptor]
            self._poller.unregister(descriptor)

    async def _watch_all(self, poller: Poller) -> None:
        while True:
            await trio.lowlevel.wait_readable(poller.fileno())
            await self._serve(deque(poller.poll(0)))

    async def _watch_one(self, transport: Transport, scope: trio.CancelScope) -> None:
        with scope:
            # A removed transport may be closed, and would raise before the cancellation is seen.
            while not scope.cancel_called:
                await transport.wait_readable()
                if not scope.cancel_called:  # else it was removed after it became readable
                    await self._serve(deque([(transport, self._readable)]))

    async def _serve(self, events: deque[Event]) -> None:
        """Serve the readable connections, and let other tasks run between two turns."""
        while True:
            self._purgatory.call_then_complete_due(self._read_for_a_turn, events)
            if not events:
                return
            await trio.lowlevel.checkpoint()

    def _read_for_a_turn(self, events: deque[Event]) -> None:
        """Take events from the queue and call their readers, for up to SERVING_S."""
        held: list[Send] = []
        now_s = self._now_s()
        turn_end_s = now_s + SERVING_S
        while events and now_s <= turn_end_s:
            key, _ = events.popleft()
            reader = self._readers.get(key)  # None if it has been removed meanwhile
            if reader is not None and (send := reader.read(now_s)) is not None:
                held.append(send)
                if len(held) == HELD_MAX:
                    send_all(held)
            if events:
                now_s = self._now_s()
        send_all(held)
