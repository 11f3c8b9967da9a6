"""Tells connections when there is something to read.

On Linux all sockets are registered once, in one epoll set for which one task waits. So an idle
connection costs a descriptor and an object, and no request costs a call or a task to wait for the
next. Elsewhere, and for a transport without a descriptor, each has a task that waits.
"""

from __future__ import annotations

import select
from typing import TYPE_CHECKING, Protocol

import trio

if TYPE_CHECKING:
    from kbroker.network.transport import Transport

# How long connections are served in a row before other tasks have their turn.
TURN_S = 0.002


class Reader(Protocol):
    """Who is told."""

    def read(self, now_s: float) -> None:
        """There is something to read, or the end of it. Trio's time is `now_s`."""
        ...


class Readiness:
    """Of one server, whose tasks are in `nursery`."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self._nursery = nursery
        self._readers: dict[int, Reader] = {}  # by descriptor
        self._tasks: dict[Transport, trio.CancelScope] = {}
        self._epoll = select.epoll() if hasattr(select, "epoll") else None
        if self._epoll is not None:
            nursery.start_soon(self._watch_all, self._epoll)

    def add(self, transport: Transport, reader: Reader) -> None:
        """Tell `reader` of what is there and of what comes, until `remove`."""
        number = transport.fileno()
        if self._epoll is None or number < 0:
            scope = self._tasks[transport] = trio.CancelScope()
            self._nursery.start_soon(self._watch, transport, reader, scope)
        else:
            self._readers[number] = reader
            self._epoll.register(number, select.EPOLLIN)

    def remove(self, transport: Transport) -> None:
        """Tell nothing of it any more. Must be called before the transport is closed."""
        scope = self._tasks.pop(transport, None)
        if scope is not None:
            scope.cancel()
        else:
            assert self._epoll is not None
            number = transport.fileno()
            del self._readers[number]
            self._epoll.unregister(number)

    async def _watch_all(self, epoll: select.epoll) -> None:
        readers = self._readers
        number = epoll.fileno()
        now_s = trio.current_time
        while True:
            await trio.lowlevel.wait_readable(number)
            turn_end_s = now_s() + TURN_S
            for each, _ in epoll.poll(0):
                time_s = now_s()
                if time_s > turn_end_s:
                    await trio.lowlevel.checkpoint()
                    turn_end_s = now_s() + TURN_S
                reader = readers.get(each)
                if reader is not None:  # it has not been removed meanwhile
                    reader.read(time_s)

    async def _watch(self, transport: Transport, reader: Reader, scope: trio.CancelScope) -> None:
        with scope:
            while True:
                await transport.wait_readable()
                if scope.cancel_called:  # after what it waited for had come
                    return
                reader.read(trio.current_time())
