"""A TCP relay that injects faults between a service and a server that it calls (a link).

It works with any protocol, and logs nothing of a payload but the ids of input records in it.

A call is what the service sends on a connection until the server sends something back. That holds
for SQL, Redis and HTTP/1, with or without TLS. Pipelined requests count as one call. A plain HTTP/1
call can also get an error status, since that is how such servers usually fail. Without a fault,
each side gets all that the other has sent, and then its half-close or reset.
"""

from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass, field
from itertools import pairwise
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.clock import unix_time_s
from kbroker.drills.faults.events import LinkEffect
from kbroker.drills.faults.fault import OUTAGE_S
from kbroker.harness.control.link import plain_nursery
from kbroker.local.cluster.layout import HOST
from kbroker.system.sockets import error_text

from . import http_messages
from .http_messages import Message
from .peer import CHUNK_BYTES, Peer
from .reframing import Reframing
from .relay_port import RelayPort

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Collection

type OnCall = Callable[[Collection[int], str, bool], Awaitable[LinkEffect]]
type IdsIn = Callable[[bytes], Collection[int]]

CONNECTIONS_MAX: Final = 1000  # further ones are reset
CONNECT_S: Final = 30.0
REST_S: Final = 0.02  # for the rest of a call that fails, which is on its way if there is any
BODY_S: Final = 0.02  # for the body of an HTTP request, whose ids may decide what happens to it
HEAD_S: Final = 5.0  # for the rest of an HTTP head, which otherwise passes unread
SLOW_CHUNKS: Final = 2  # of a slow response, since a head and a body often come apart
PIECES: Final = 16  # of each of those chunks


@dataclass(slots=True, eq=False)
class _Connection:
    service: Peer
    scope: trio.CancelScope = field(default_factory=trio.CancelScope)
    is_in_call: bool = False
    # A body that follows an interim response is a call of its own, so that its ids can be hit.
    is_body_due: bool = False
    ids: set[int] = field(default_factory=set)  # of the present call
    effect: LinkEffect = field(default_factory=LinkEffect)  # that the next response has yet to get
    request: Message = field(default_factory=Message)  # of the present call
    reframing: Reframing | None = None  # of the present response
    slow_chunks: int = 0  # of the present response, that have yet to come in pieces
    is_silent: bool = False  # nothing reaches the service any more, not even a close
    is_spent: bool = False  # the service was told that it takes no further call


class Relay:
    def __init__(
        self, target: tuple[str, int], port: RelayPort, on_call: OnCall, ids_in: IdsIn
    ) -> None:
        """Create a relay to `target`. Each call waits for `on_call`, which chooses its fault.

        `on_call` is given the ids of input records in the call, its method if it is HTTP, and
        whether it has a precondition. Ids in the call's later chunks are added to the same set.
        """
        self.address = (HOST, port.number)
        self.call_count = 0
        self.failure: str | None = None  # of the last attempt to reach the target
        # Gets the ids of each call whose caller is sent a response that asks for no retry.
        self.on_success: Callable[[Collection[int]], None] | None = None
        self._target = target
        self._port = port
        self._on_call = on_call
        self._ids_in = ids_in
        self._connections: set[_Connection] = set()
        self._is_down = False

    def begin_outage(self, effect: LinkEffect) -> None:
        """Reset, refuse or ignore connections until `end_outage`, as `effect` says."""
        self._is_down = effect.is_down
        for each in self._connections if effect.is_down else ():
            each.scope.cancel()
        if effect.refuses_connections:
            self._port.refuse()
        elif effect.ignores_connections:
            self._port.ignore()

    def end_outage(self) -> None:
        """Accept connections again, and reset those left hanging, as a restarted host does."""
        self._is_down = False
        self._port.listen(self.serve)
        for each in self._connections:
            if each.is_silent:
                each.scope.cancel()

    def close_idle(self) -> int:
        """Close idle connections cleanly, without a reset, and return their count."""
        idle = [each for each in self._connections if not each.is_in_call]
        for each in idle:
            each.service.is_reset_at_close = False
            each.scope.cancel()
        return len(idle)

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
            self.failure = error_text(first) if isinstance(first, OSError) else str(first)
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
        searched = 0  # bytes of the present call
        while chunk := await connection.service.receive():
            if server.broken.is_set():
                continue  # the service may read the response only once its upload has ended
            begins_call = not connection.is_in_call or connection.is_body_due
            if connection.is_body_due:
                connection.ids, connection.is_body_due = set(connection.ids), False
            elif begins_call:
                connection.request = await _message_from(connection.service, chunk)
                chunk, connection.ids, searched = connection.request.raw, set(), 0
            if searched < CHUNK_BYTES:
                connection.ids.update(self._ids_in(chunk))
                searched += len(chunk)
            if begins_call:
                if connection.is_spent:
                    connection.scope.cancel()
                    return
                self.call_count += 1
                request = connection.request
                effect = await self._on_call(connection.ids, request.method, request.is_conditional)
                connection.is_in_call, connection.is_silent = True, effect.is_silent
                if not effect.is_carried_out:
                    await self._turn_away(connection, server, effect)
                    return
                _expect_response(connection, effect)
            await server.send(chunk)
        if connection.is_silent:
            connection.scope.cancel()

    async def _turn_away(self, connection: _Connection, server: Peer, effect: LinkEffect) -> None:
        """Fail a call without forwarding it to the server, and discard its remaining bytes."""
        service, ids = connection.service, connection.ids
        if effect.resets and not (effect.closes or effect.is_silent):
            # A client may send a statement and its values in separate writes.
            with trio.move_on_after(REST_S):
                ids.update(self._ids_in(await service.receive()))
            connection.scope.cancel()
            return
        if effect.status is not None:
            await service.send(http_messages.refusal(connection.request, effect, unix_time_s()))
        if not effect.is_silent:
            await service.send_eof()
            await server.send_eof()
            # A close with unread bytes would be a reset, which can overtake the response.
            connection.scope.deadline = trio.current_time() + OUTAGE_S
        while rest := await service.receive():
            ids.update(self._ids_in(rest))
        if effect.is_silent:
            connection.scope.cancel()

    async def _pump_responses(self, connection: _Connection, server: Peer) -> None:
        rest = b""  # that came behind an interim response
        try:
            while chunk := rest or await server.receive():
                rest, ids, ends_call = b"", connection.ids, connection.is_in_call
                if connection.is_silent:
                    continue
                response = await _message_from(server, chunk) if ends_call else Message(chunk)
                if ends_call and response.is_interim:  # the effect is for the final response
                    rest, connection.is_body_due = response.rest, not any(connection.effect)
                    await connection.service.send(response.head)
                elif not await _respond(connection, response):
                    return
                elif self.on_success and ends_call and not response.may_ask_for_retry:
                    self.on_success(ids)
        except trio.BrokenResourceError:
            if not connection.is_silent:
                raise
        if connection.is_silent:
            await trio.sleep_forever()


async def _message_from(peer: Peer, chunk: bytes) -> Message:
    """Return the message that begins with `chunk`, after waiting for the rest of an HTTP head."""
    message, deadline = Message(chunk), trio.current_time() + HEAD_S
    # The caller passes on the bytes that have come, and meets a reset at its next read.
    with trio.CancelScope() as scope, suppress(trio.BrokenResourceError):
        while message.is_head_partial or message.may_continue:
            wait_s = HEAD_S if message.is_head_partial else BODY_S
            scope.deadline = min(deadline, trio.current_time() + wait_s)
            if not (chunk := await peer.receive()):
                break
            message = Message(message.raw + chunk)
    return message


def _expect_response(connection: _Connection, effect: LinkEffect) -> None:
    connection.effect = effect
    connection.slow_chunks = SLOW_CHUNKS if effect.slow_s else 0
    connection.reframing = Reframing(connection.request) if effect.is_reframed else None
    if effect.loses_response and not effect.is_silent:
        # A call that has no response must not take that of a later round's call.
        connection.scope.deadline = trio.current_time() + OUTAGE_S


async def _respond(connection: _Connection, response: Message) -> bool:
    """Send a response chunk to the service, with the call's fault applied.

    Returns False if nothing more may be forwarded on the connection.
    """
    service, effect, chunk = connection.service, connection.effect, response.raw
    if effect.loses_response:
        is_orderly = effect.closes or effect.status is not None
        if effect.status is not None:
            await service.send(http_messages.refusal(connection.request, effect, unix_time_s()))
        elif effect.cuts_response:
            beginning, is_orderly = http_messages.cut_short(response)
            await service.send(beginning)
            await service.flush()
        if not is_orderly:
            connection.scope.cancel()
        return False
    if connection.reframing is not None:
        chunk = connection.reframing.changed(chunk)
    if effect.is_last and response.status >= 200:
        chunk = http_messages.as_last(Message(chunk))
        connection.is_spent = True
    if effect.has_interim and connection.request.version == b"1.1":  # HTTP/1.0 has no 1xx
        chunk = http_messages.CONTINUE + chunk
    if connection.slow_chunks:
        connection.slow_chunks -= 1
        # Protocols begin with a type or a length, so the first pieces are single bytes.
        ends = {*range(1, PIECES // 2), *(len(chunk) * n // PIECES for n in range(0, PIECES, 2))}
        starts = sorted(each for each in ends | {len(chunk) - 1} if each < len(chunk))
        for start, end in pairwise(starts):
            await service.send(chunk[start:end])
            await trio.sleep(effect.slow_s / SLOW_CHUNKS / len(starts))
        chunk = chunk[starts[-1] :]
    elif any(effect):
        connection.effect = LinkEffect()
    connection.is_in_call = connection.is_body_due = False
    await service.send(chunk)
    return True


@asynccontextmanager
async def open_relay(
    target: tuple[str, int], on_call: OnCall, ids_in: IdsIn
) -> AsyncIterator[Relay]:
    """Relay a free loopback port to `target` during the block."""
    async with plain_nursery() as nursery:
        with closing(RelayPort(nursery)) as port:
            relay = Relay(target, port, on_call, ids_in)
            port.listen(relay.serve)
            yield relay
        nursery.cancel_scope.cancel()
