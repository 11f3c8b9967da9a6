"""One HTTP connection, whose failure ends no other.

Hypercorn's own server logs the exceptions of malformed requests, which may quote a token, and
shields its writes, with which a client could prevent a stop. So this module reads and writes the
socket, and uses only Hypercorn's protocols. They are an inner API: only this module uses it, and
pyproject.toml caps Hypercorn's version.
"""

import logging
import math
import sys
from contextlib import suppress
from functools import cache
from traceback import walk_tb
from typing import TYPE_CHECKING, Any, Final, cast

import h11
import trio
from hypercorn.app_wrappers import ASGIWrapper
from hypercorn.config import Config
from hypercorn.events import Closed, Event, RawData
from hypercorn.protocol import ProtocolWrapper
from hypercorn.protocol.h2 import H2Protocol
from hypercorn.protocol.h11 import H11Protocol
from hypercorn.protocol.http_stream import HTTPStream
from hypercorn.trio.task_group import TaskGroup
from hypercorn.trio.worker_context import WorkerContext
from hypercorn.typing import ConnectionState
from hypercorn.utils import ClientDisconnectedError, UnexpectedMessageError, parse_socket_addr

from kbroker.broker.node.broker import leaves
from kbroker.common.containment import contain, contained
from kbroker.turns.driver import Turns

from .guards import PENDING_MAX
from .send_order import RoundRobin

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from starlette.types import ASGIApp, Message, Receive, Scope, Send

    from .connection_quota import ConnectionQuota

# Longer than the idle time of common connection pools, which would race with the server's close.
KEEP_ALIVE_S: Final = 120
SEND_TIMEOUT_S: Final = 120
# Java's client fails a call beyond this limit. It is above the service's, which responds with 503.
STREAMS_MAX: Final = 2 * PENDING_MAX
STREAMS_GUARANTEED: Final = 100  # a connection can have these even if the quota has no memory left
_REQUEST_BYTES: Final = 14 << 10  # measured: the objects of h2, Hypercorn and a task
_HEADER_BYTES: Final = 150  # the objects of one header
# A request can be as short as 13 bytes, and for each one h2 counts all open streams. With HPACK,
# one byte can stand for a header of 4 kB, of which h2 checks every character.
_HTTP2_STEP_BYTES: Final = 128
_HTTP2_PREFACE_BYTES: Final = 24  # RFC 9113, 3.4
_FRAME_HEADER_BYTES: Final = 9  # RFC 9113, 4.1
_FRAME_LENGTH_BYTES: Final = 3  # at the start of that header
# A busy stream is being closed by another task, or is about to be.
_GONE: Final = (trio.BrokenResourceError, trio.ClosedResourceError, trio.BusyResourceError)

log = logging.getLogger("kbroker.web")


async def serve_connection(app: ASGIApp, quota: ConnectionQuota, client: trio.SocketStream) -> None:
    """Serve the requests of one connection until it ends."""
    failure: BaseExceptionGroup[Exception] | None = None
    try:
        await _Connection(app, quota, client).run()
    except* Exception as group:
        failure = group  # not of the application: `_respond` contains those
    for error in leaves(failure) if failure else ():
        kind = type(error).__name__  # its text may quote the request with its token
        if not _is_hypercorns(error):
            error.__suppress_context__ = True  # that may quote the request too
            contain(cast("Exception", error), "an HTTP connection")
        elif quota.log_once.is_news(kind):
            log.warning("closed an HTTP connection whose request is malformed (%s)", kind)


def _is_hypercorns(error: BaseException) -> bool:
    """Return True if Hypercorn, and not our code that it calls, has made the call that failed."""
    modules = [frame.f_globals.get("__name__", "") for frame, _ in walk_tb(error.__traceback__)]
    callers = (each for each in reversed(modules) if each.startswith(("hypercorn.", "kbroker.")))
    return next(callers, "").startswith("hypercorn.")


def _memory_bytes(scope: Scope) -> int:
    """Estimate the memory that an open request takes without its body."""
    headers = sum(_HEADER_BYTES + len(name) + len(value) for name, value in scope["headers"])
    target = 2 * len(scope["raw_path"]) + len(scope["query_string"])  # the path is also decoded
    return _REQUEST_BYTES + headers + target + len(scope.get("method", ""))


@cache
def _config() -> Config:
    config = Config()
    config.errorlog = log
    config.include_server_header = False
    config.keep_alive_max_requests = sys.maxsize  # the quota decides when a connection ends
    config.h2_max_concurrent_streams = STREAMS_MAX
    return config


class _Http2Input:
    """Gives the input of an HTTP/2 connection to Hypercorn in turns.

    h2 parses only whole frames, so smaller steps within a frame would only cost time.
    """

    def __init__(self, handle: Callable[[Event], Awaitable[None]]) -> None:
        self._handle = handle
        self._missing_bytes = _HTTP2_PREFACE_BYTES  # of the preface, and then of the last frame
        self._held = b""  # the start of a frame whose length is not known yet

    async def handle(self, event: Event) -> None:
        if not isinstance(event, RawData):
            return await self._handle(event)
        turns, chunk = Turns(ordinary=0), self._held + event.data
        start, end = 0, self._missing_bytes
        while len(length := chunk[end : end + _FRAME_LENGTH_BYTES]) == _FRAME_LENGTH_BYTES:
            if end - start >= _HTTP2_STEP_BYTES:
                await self._handle(RawData(chunk[start:end]))
                await turns.step()
                start = end
            end += _FRAME_HEADER_BYTES + int.from_bytes(length)
        self._held, self._missing_bytes = chunk[end:], max(end - len(chunk), 0)
        await self._handle(RawData(chunk[start:end]))


class _Connection:
    """A connection that can always be cancelled, and that tells the quota when it is idle.

    A client that leaves does not interrupt an operation.
    """

    def __init__(self, app: ASGIApp, quota: ConnectionQuota, client: trio.SocketStream) -> None:
        self._app = app
        self._quota = quota
        self._client = client
        self._http: ProtocolWrapper  # its `protocol` changes with an upgrade to HTTP/2
        self._requests = 0
        self._lifetime = trio.CancelScope()
        self._reading = trio.CancelScope()
        self._writing = trio.Lock()
        self._is_closing_http2 = False

    async def run(self) -> None:
        socket = self._client.socket
        try:
            addresses = socket.getpeername(), socket.getsockname()
        except OSError:  # the client has left already
            return
        client, server = (parse_socket_addr(socket.family, each) for each in addresses)
        with self._quota.counted(self._lifetime), self._lifetime:
            self._become_idle()
            async with TaskGroup() as tasks:
                self._http = ProtocolWrapper(
                    ASGIWrapper(cast("Any", self._respond)),
                    _config(),
                    WorkerContext(None),
                    tasks,
                    ConnectionState({}),
                    ssl=False,
                    client=client,
                    server=server,
                    send=self._handle_output,
                )
                with self._reading:
                    await self._read()

    async def _read(self) -> None:
        while True:
            try:
                chunk = await self._client.receive_some()
            except trio.BrokenResourceError, trio.ClosedResourceError:
                return await self._close()
            await self._http.handle(RawData(bytes(chunk)))
            if not chunk:
                break
        protocol = self._http.protocol
        if not isinstance(protocol, H11Protocol):
            await self._close()  # or responses would wait for flow control, and keep their turns
        elif isinstance(protocol.stream, HTTPStream) and not protocol.stream.closed:
            # The client may still read its response. But if it has left, nothing else would tell.
            await protocol.stream.app_put({"type": "http.disconnect"})

    async def _handle_output(self, event: Event) -> None:
        if isinstance(event, RawData) and event.data:
            self._adapt_http2()
            await self._write(event.data)
        elif isinstance(event, Closed):
            await self._close()

    async def _close(self) -> None:
        # Hypercorn visits all of HTTP/2's streams for each caller, and each stream can be one.
        if self._is_closing_http2:
            return await trio.lowlevel.checkpoint()
        self._is_closing_http2 = isinstance(self._http.protocol, H2Protocol)
        try:
            with suppress(*_GONE):
                await self._client.send_eof()  # with unread input, a close alone is a reset
            await self._client.aclose()
            await self._http.handle(Closed())
        finally:
            self._is_closing_http2 = False
        self._reading.cancel()  # it may be paused before a pipelined request

    def _adapt_http2(self) -> None:
        """Set the order of HTTP/2's responses, and make it parse in turns.

        Its first frame is sent before it gets any input, even that left over from HTTP/1.
        """
        protocol = self._http.protocol
        if isinstance(protocol, H2Protocol) and not isinstance(protocol.priority, RoundRobin):
            # Hypercorn keeps a stream that has ended until its last frame is written.
            protocol.priority = cast("Any", RoundRobin(2 * STREAMS_MAX))
            protocol.handle = _Http2Input(protocol.handle).handle  # type: ignore[method-assign]

    async def _write(self, chunk: bytes) -> None:
        try:
            async with self._writing:
                await self._client.send_all(chunk)
        except _GONE:
            await self._close()

    def _become_idle(self) -> None:
        self._lifetime.deadline = trio.current_time() + KEEP_ALIVE_S
        self._quota.mark_idle(self._lifetime)

    async def _respond(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_in_time(message: Message) -> None:
            with trio.move_on_after(SEND_TIMEOUT_S):
                return await self._send(send, message)
            # A client that reads nothing would keep its turn in `guards.py`, and others waiting.
            await self._close()

        self._requests += 1
        self._lifetime.deadline = math.inf
        self._quota.mark_busy(self._lifetime)
        try:
            with (
                contained("an HTTP request"),
                self._quota.counted_request(_memory_bytes(scope)) as has_memory,
            ):
                if has_memory or self._requests <= STREAMS_GUARANTEED:
                    await self._app(scope, receive, send_in_time)
                else:
                    await self._close_for_memory()
            protocol = self._http.protocol
            if isinstance(protocol, H11Protocol) and protocol.connection.our_state is h11.SEND_BODY:
                await self._close()  # or the client would wait for the rest of a failed response
        finally:
            self._requests -= 1
            if self._requests == 0:
                self._become_idle()

    async def _close_for_memory(self) -> None:
        """Close the connection, since even a 503 takes memory until the client has read it."""
        if self._quota.log_once.is_news("memory"):
            log.warning(
                "closed an HTTP/2 connection with %d open requests, since the requests of all "
                "clients take too much memory",
                self._requests,
            )
        await self._close()

    async def _send(self, send: Send, message: Message) -> None:
        is_http1 = isinstance(self._http.protocol, H11Protocol)
        if (
            message["type"] == "http.response.start"
            and is_http1
            and self._quota.has_waiting_clients()
        ):
            headers = [*message.get("headers", ()), (b"connection", b"close")]
            message = {**message, "headers": headers}
        try:
            await send(message)
        except ClientDisconnectedError:
            await trio.lowlevel.checkpoint()  # the operation goes on without its client
        except UnexpectedMessageError:
            # Hypercorn has refused a WebSocket itself if its client sent data too early.
            if message["type"] != "websocket.close":
                raise
