"""The TCP relay of a link. It needs no protocol, and of a payload it keeps only the seed's ids.

A call is what the service sends on a connection until the server sends something back. That holds
for SQL, Redis and HTTP/1, with or without TLS. Requests that are pipelined count as one call.
A call that is plain HTTP/1 can also be refused, since that is how such servers usually fail.
Without a fault, each side gets all that the other has sent, and then its half-close or reset.
"""

from __future__ import annotations

import re
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, TypeAlias

import trio

from kbroker.harness.control.drills.troubles.trouble import OUTAGE_S
from kbroker.harness.control.link import plain_nursery
from kbroker.local.cluster.layout import HOST

from .peer import CHUNK_BYTES, Peer

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Collection

    from kbroker.harness.control.drills.troubles.events import LinkEffect

OnCall: TypeAlias = "Callable[[Collection[int], bool], Awaitable[LinkEffect]]"
IdsIn: TypeAlias = "Callable[[bytes], Collection[int]]"

CONNECTIONS_MAX: Final = 1000  # further ones are reset
CONNECT_S: Final = 30.0
REST_S: Final = 0.02  # for the rest of a call that fails, which is on its way if there is any
BODY_S: Final = 0.02  # for the body of an HTTP request, whose ids may decide what happens to it
_REQUEST_LINE: Final = re.compile(rb"[A-Z]{3,7} \S+ HTTP/1\.[01]\r\n")
_HAS_BODY: Final = re.compile(rb"\r\ncontent-length: *[1-9]", re.IGNORECASE)
_REFUSAL: Final = b"HTTP/1.1 %d %s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"


@dataclass(slots=True, eq=False)
class _Connection:
    service: Peer
    scope: trio.CancelScope = field(default_factory=trio.CancelScope)
    is_in_call: bool = False
    loses_response: bool = False


class Relay:
    def __init__(self, target: tuple[str, int], port: int, on_call: OnCall, ids_in: IdsIn) -> None:
        """Create a relay. Each call waits for `on_call`, which says what happens to it.

        That is given the ids in the call, and whether it is HTTP. The ids in its later chunks are
        added to the same set.
        """
        self.address = (HOST, port)
        self.call_count = 0
        self.failure: str | None = None  # of the last attempt to reach the target
        self._target = target
        self._on_call = on_call
        self._ids_in = ids_in
        self._connections: set[_Connection] = set()
        self._is_down = False

    def set_down(self, is_down: bool) -> None:
        """Reset all connections, and each new one, until the link is up again."""
        self._is_down = is_down
        for each in self._connections if is_down else ():
            each.scope.cancel()

    async def serve(self, service: trio.SocketStream) -> None:
        connection = _Connection(Peer(service))
        connection.service.is_reset_at_close = True  # unless both sides end it cleanly
        is_admitted = not self._is_down and len(self._connections) < CONNECTIONS_MAX
        self._connections.add(connection)
        try:
            with connection.scope:
                if is_admitted and (stream := await self._connect()) is not None:
                    with closing(Peer(stream)) as server:
                        await self._pass_on(connection, server)
        finally:
            self._connections.remove(connection)
            connection.service.close()

    async def _connect(self) -> trio.SocketStream | None:
        try:
            with trio.fail_after(CONNECT_S):
                server = await trio.open_tcp_stream(*self._target)
        except trio.TooSlowError:
            self.failure = f"no connection within {CONNECT_S:g} s"
        except OSError as error:
            cause = error.__cause__
            first = cause.exceptions[0] if isinstance(cause, BaseExceptionGroup) else error
            self.failure = getattr(first, "strerror", None) or str(first)
        else:
            self.failure = None
            return server
        return None

    async def _pass_on(self, connection: _Connection, server: Peer) -> None:
        async def carry(
            pump: Callable[[_Connection, Peer], Awaitable[None]], source: Peer, sink: Peer
        ) -> None:
            try:
                await pump(connection, server)
            except trio.BrokenResourceError:
                source.broken.set()
            else:
                await sink.send_eof()
            source.has_ended = True
            if sink.has_ended and not (source.broken.is_set() or sink.broken.is_set()):
                connection.service.is_reset_at_close = False
            else:
                # Only now, so that a response that was sent before a reset is not lost to it.
                await source.broken.wait()
                await sink.flush()
                sink.is_reset_at_close = True
            connection.scope.cancel()

        async with trio.open_nursery() as nursery:
            nursery.start_soon(carry, self._pump_calls, connection.service, server)
            nursery.start_soon(carry, self._pump_responses, server, connection.service)

    async def _pump_calls(self, connection: _Connection, server: Peer) -> None:
        ids: set[int] = set()
        searched = 0  # bytes of the present call
        while chunk := await connection.service.receive():
            if server.broken.is_set():
                continue  # the service may read the response only once its upload has ended
            if not connection.is_in_call:
                if _is_head(chunk):
                    with trio.move_on_after(BODY_S):
                        chunk += await connection.service.receive()
                ids, searched = set(), 0
            if searched < CHUNK_BYTES:
                ids.update(self._ids_in(chunk))
                searched += len(chunk)
            if not connection.is_in_call:
                self.call_count += 1
                effect = await self._on_call(ids, _REQUEST_LINE.match(chunk) is not None)
                if effect.status is not None:
                    await self._refuse(connection, server, ids, HTTPStatus(effect.status))
                    return
                if effect.resets:
                    # A client may send a statement and its values in separate writes.
                    with trio.move_on_after(REST_S):
                        rest = await connection.service.receive()
                        ids.update(self._ids_in(rest))
                    connection.scope.cancel()
                    return
                connection.is_in_call = True
                if effect.loses_response:
                    connection.loses_response = True
                    # A call that has no response must not take that of a later round's call.
                    connection.scope.deadline = trio.current_time() + OUTAGE_S
            await server.send(chunk)

    async def _refuse(
        self, connection: _Connection, server: Peer, ids: set[int], status: HTTPStatus
    ) -> None:
        """Respond in the server's place, and drop the rest of the request."""
        await connection.service.send(_REFUSAL % (status, status.phrase.encode()))
        await server.send_eof()
        # A close with unread bytes would be a reset, which can overtake the response.
        connection.scope.deadline = trio.current_time() + OUTAGE_S
        while rest := await connection.service.receive():
            ids.update(self._ids_in(rest))

    async def _pump_responses(self, connection: _Connection, server: Peer) -> None:
        while chunk := await server.receive():
            if connection.loses_response:
                connection.scope.cancel()
                return
            connection.is_in_call = False
            await connection.service.send(chunk)


def _is_head(chunk: bytes) -> bool:
    """Return True for the head of an HTTP request whose body has yet to come."""
    is_whole = _REQUEST_LINE.match(chunk) and chunk.endswith(b"\r\n\r\n")
    return bool(is_whole and _HAS_BODY.search(chunk))


@asynccontextmanager
async def open_relay(
    target: tuple[str, int], on_call: OnCall, ids_in: IdsIn
) -> AsyncIterator[Relay]:
    """Relay a free loopback port to `target` during the block."""
    (listener,) = await trio.open_tcp_listeners(0, host=HOST)
    relay = Relay(target, listener.socket.getsockname()[1], on_call, ids_in)
    async with listener, plain_nursery() as nursery:
        nursery.start_soon(trio.serve_listeners, relay.serve, [listener])
        yield relay
        nursery.cancel_scope.cancel()
