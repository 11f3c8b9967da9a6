"""Tells connections when there is something to read.

All sockets are registered once, in one epoll set (Linux) or kqueue (macOS) for which one task
waits. So an idle connection costs a descriptor and an object, and no request costs a call or a task
to wait for the next. Without either (Windows), and for a transport without a descriptor, each
connection has a task that waits.

Connections that are readable together are handled in groups (`held_responses.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

import trio

from kbroker.system.sockets import open_poller

from .held_responses import HELD_MAX, TURN_S, send_all

if TYPE_CHECKING:
    from kbroker.common.network.transport import Transport
    from kbroker.system.sockets.interface import Poller

    from .held_responses import Send
    from .purgatory import Purgatory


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
    """Watches a server's transports, using tasks in `nursery`.

    These tasks also send the responses in `purgatory` that their requests have made due.
    """

    def __init__(self, nursery: trio.Nursery, purgatory: Purgatory) -> None:
        self._purgatory = purgatory
        self._nursery = nursery
        self._readers: dict[int, Reader] = {}  # by descriptor
        self._tasks: dict[Transport, trio.CancelScope] = {}
        self._poller, self._readable = open_poller()
        if self._poller is not None:
            nursery.start_soon(self._watch_all, self._poller)

    def add(self, transport: Transport, reader: Reader) -> None:
        """Notify `reader` whenever the transport is readable, until `remove`."""
        number = transport.fileno()
        if self._poller is None or number < 0:
            scope = self._tasks[transport] = trio.CancelScope()
            self._nursery.start_soon(self._watch, transport, reader, scope)
        else:
            self._readers[number] = reader
            self._poller.register(number, self._readable)

    def remove(self, transport: Transport) -> None:
        """Stop watching the transport. Must be called before it is closed."""
        scope = self._tasks.pop(transport, None)
        if scope is not None:
            scope.cancel()
        else:
            assert self._poller is not None
            number = transport.fileno()
            del self._readers[number]
            self._poller.unregister(number)

    async def _watch_all(self, poller: Poller) -> None:
        readers, purgatory = self._readers, self._purgatory
        number = poller.fileno()
        now_s = trio.lowlevel.current_clock().current_time
        held: list[Send] = []
        while True:
            await trio.lowlevel.wait_readable(number)
            purgatory.attend()
            turn_end_s = now_s() + TURN_S
            for each, _ in poller.poll(0):
                time_s = now_s()
                if time_s > turn_end_s:
                    send_all(held)
                    purgatory.serve()
                    await trio.lowlevel.checkpoint()
                    purgatory.attend()
                    turn_end_s = now_s() + TURN_S
                reader = readers.get(each)  # None if it has been removed meanwhile
                if reader is not None and (send := reader.read(time_s)) is not None:
                    held.append(send)
                    if len(held) == HELD_MAX:
                        send_all(held)
            send_all(held)
            purgatory.serve()

    async def _watch(self, transport: Transport, reader: Reader, scope: trio.CancelScope) -> None:
        with scope:
            # A removed transport may be closed, and would raise before the cancellation is seen.
            while not scope.cancel_called:
                await transport.wait_readable()
                if scope.cancel_called:  # cancelled after it became readable
                    return
                self._purgatory.attend()
                read_and_send(reader)
                self._purgatory.serve()


def read_and_send(reader: Reader) -> None:
    """Serve one readable connection by itself."""
    send = reader.read(trio.current_time())
    if send is not None:
        send()
