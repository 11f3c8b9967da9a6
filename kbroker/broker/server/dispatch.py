"""Turns a frame into a response: parse the header, check the version, decode, handle, encode.

A frame with an unsupported API or version closes the connection, as in Kafka
(SocketServer.Processor: InvalidRequestException). Only ApiVersions responds to an unknown version.

A request with very many array elements is wide, and takes several turns: see `wide_requests`.
So does a large response: see `large_responses`.
"""

from __future__ import annotations

import logging
from dataclasses import dataclass
from functools import cached_property, partial
from inspect import CORO_CREATED, getcoroutinestate
from struct import Struct
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Protocol, cast

import trio

from kbroker.broker.errors import refusal
from kbroker.broker.log_once import LogOnce
from kbroker.broker.partitions.turns import Turns
from kbroker.broker.requests.delayed import DelayedOperation
from kbroker.broker.requests.services import CloseConnection, RequestContext
from kbroker.common.clock import stopwatch_s
from kbroker.common.security.principal import CONTROL
from kbroker.controller.decisions import DECISIONS
from kbroker.storage.disk.interface import FileRange
from kbroker.wire import codec, frame
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.errors import ErrorCode, ProtocolError, RequestError
from kbroker.wire.limits import NO_LIMITS

from .buffers import RequestMemory
from .metadata_cache import MetadataCache

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine, Iterable

    from kbroker.broker.requests.api import Api, Handle
    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import ControllerServices, Services
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.wire.limits import Limits
    from kbroker.wire.message import Blob, Message

    from .large_responses import LargeResponses, UnsentResponses
    from .metadata_cache import Key
    from .quotas import ClientQuotas
    from .wide_requests import WideRequests

    Answer = bytes | list[bytes | Blob]

log = logging.getLogger("kbroker.server")

# A response is copied into one buffer if it has at most this many bytes for each file range, and at
# most JOINED_BYTES_MAX in all. That costs less than the system calls and TCP segments of each.
READ_BYTES_MAX = 32 * 1024
JOINED_BYTES_MAX = 128 * 1024
# A frame of this size has at most some 30,000 array elements, so they need not be counted.
DECODED_AT_ONCE_BYTES_MAX = 128 * 1024

_SIZE_BYTES = 4
_METADATA = ApiKey.METADATA.value


class Meter(Protocol):
    """Counts the requests of one version of an API, while metrics are on."""

    requests: int
    next_timed: int  # requests are timed once `requests` has reached this

    def count(self, request: Message, response: Message | None, started_s: float) -> None: ...


@dataclass(slots=True, eq=False, repr=False)
class Deferred:
    """A response that must wait, and that blocks the connection's next request.

    The receiver must await `coroutine`, even if only to cancel it.
    """

    coroutine: Coroutine[object, object, Answer | None]


class LargeAnswer(list[Any]):
    """The chunks of a framed response, which a connection must send through `responses`."""

    def __init__(self, chunks: list[bytes], responses: UnsentResponses) -> None:
        super().__init__(chunks)
        self.responses = responses


class Pending:
    """A delayed response that blocks the connection's next request, and needs no task.

    The receiver must own `delayed`, or call `wait`.
    """

    __slots__ = ("_ctx", "_request", "_route", "answer", "delayed")

    def __init__(
        self, route: _Route, request: Message, ctx: RequestContext, delayed: DelayedOperation[Any]
    ) -> None:
        self._route = route
        self._request = request
        self._ctx = ctx
        self.delayed = delayed
        self.answer: Answer | None = None

    def complete(self, *, is_expired: bool) -> bool:
        """Set `answer` and return True, unless it must wait longer. Raises CloseConnection."""
        delayed = self.delayed
        try:
            if not delayed.try_complete(is_expired=is_expired):
                return False
            self.answer = _respond(self._route, self._request, self._ctx, delayed.result)
        except CloseConnection:
            raise
        except Exception as error:
            delayed.stop_watching()
            self.answer = _failed(self._route, self._request, self._ctx, error)
        return True

    async def wait(self) -> Answer | None:
        """Wait for the response in the calling task. Raises CloseConnection."""
        return await _finish(self._route, self._request, self._ctx, self.delayed)


class _Route:
    """One API at one version, with its codecs at hand."""

    __slots__ = (
        "api",
        "decode",
        "dispatcher",
        "encode_chunks",
        "handle",
        "header_bytes",
        "meter",
        "pack_head",
        "response",
    )

    def __init__(self, api: Api, version: int, dispatcher: Dispatcher) -> None:
        self.api = api
        self.dispatcher = dispatcher
        self.handle = api.handle
        self.meter: Meter | None = None
        # Kafka reads no further than the request's end, and librdkafka 2.x sends more (Metadata).
        self.decode = codec.decoder(api.request, version, exact=False, limits=dispatcher.limits)
        self.encode_chunks = codec.chunk_encoder(api.response, version)
        self.response = api.response
        # The frame's size, the correlation id, and an empty tagged section if the header has one.
        head = Struct(f">ii{len(frame.response_header_suffix(api.key, version))}x")
        self.pack_head = head.pack
        self.header_bytes = head.size - _SIZE_BYTES

    @property
    def large(self) -> LargeResponses:
        return self.dispatcher.large(self.api.key)

    async def next_turn(self, turns: Turns) -> None:
        """Wait for a large response's next turn. Implements Admission."""
        await self.large.next_turn(turns)


def _check_answered_as_leader(api_key: int, response: object) -> None:
    """Raise RequestError (NOT_CONTROLLER) if the response says that another controller leads.

    Apache Kafka's broker reads only the envelope's error, and would otherwise keep forwarding to
    this controller.
    """
    from kbroker.wire.response_errors import error_codes  # only clusters need it

    is_of_quorum = api_key == ApiKey.DESCRIBE_QUORUM
    code = ErrorCode.NOT_LEADER_OR_FOLLOWER if is_of_quorum else ErrorCode.NOT_CONTROLLER
    if code in error_codes(response):
        raise RequestError(ErrorCode.NOT_CONTROLLER)


def _is_for_clients(api: Api) -> bool:
    """Return True if brokers may forward this API from clients to the controller."""
    return api.key in DECISIONS and "broker" in API_TABLE[api.key].listeners


class Dispatcher:
    """Dispatches the frames of all connections of one broker."""

    def __init__(
        self,
        apis: Iterable[Api],
        request_bytes_max: int,
        services: Services | ControllerServices,
        limits: Limits = NO_LIMITS,
        *,
        enforces_quotas: bool = False,
        queued_request_bytes_max: int = -1,
    ) -> None:
        """Create a dispatcher that decodes requests within `limits`."""
        self.limits = limits
        self._enforces_quotas = enforces_quotas
        # Each table's handlers take the context that its services make.
        self._services = cast("Services", services)
        self.request_bytes_max = request_bytes_max
        self._routes: dict[int, _Route] = {}
        self._apis: dict[int, Api] = {api.key: api for api in apis}
        self._intercepts: dict[int, Intercept] = {}
        self._large: dict[int, LargeResponses] = {}
        self._log_once = LogOnce(trio.current_time)
        self._metadata = MetadataCache(self._services)
        self.create_meter: Callable[[Api, int], Meter] | None = None  # set before any request
        self.memory = RequestMemory(queued_request_bytes_max)  # the connections draw on it too

    @property
    def quotas(self) -> ClientQuotas | None:
        """The usage of this broker's clients, or None while no quota exists."""
        return self._quotas if self._enforces_quotas and self._services.image.kept.quotas else None

    @cached_property
    def _quotas(self) -> ClientQuotas:
        from .quotas import ClientQuotas

        return ClientQuotas(self._services)

    @cached_property
    def _wide(self) -> WideRequests:
        from .wide_requests import WideRequests

        return WideRequests(self.limits, self.memory)

    @cached_property
    def unsent(self) -> UnsentResponses:
        from .large_responses import UnsentResponses

        return UnsentResponses()

    def large(self, api_key: int) -> LargeResponses:
        """Return an API's own queue for large responses, so that none waits for dashboards."""
        if api_key not in self._large:
            from .large_responses import LargeResponses

            self._large[api_key] = LargeResponses()
        return self._large[api_key]

    def intercept(self, key: ApiKey, hook: Intercept | None) -> None:
        """Let `hook(request, ctx, begin)` answer every request of an API; None takes it away.

        `begin` may return a `DelayedOperation`, which the hook can return, or pass to `awaitable`.
        """
        if hook is None:
            self._intercepts.pop(key, None)
        else:
            self._intercepts[key] = hook

    def dispatch(
        self,
        view: memoryview,
        connection: ConnectionInfo,
        wide: Message | None = None,
        decoding_s: float = 0.0,
    ) -> Dispatched:
        """Handle one frame, given without its size prefix.

        `wide` is its request if that was decoded in turns, which took `decoding_s`. Returns the
        response, something to wait for, or None if there is no response. Raises CloseConnection if
        the frame is malformed or unsupported.
        """
        try:
            header = frame.parse_request_header(view, self.limits)
        except ProtocolError as error:
            raise CloseConnection(f"malformed request header: {error}") from error
        route = self._routes.get(header.api_key << 16 | header.api_version)
        if route is None:
            found = self._route(header.api_key, header.api_version)
            if found is None:
                return self._unsupported_api_versions(header.correlation_id)
            route = found
        has_quotas = self._enforces_quotas and self._services.image.kept.quotas
        started_s = trio.current_time() - decoding_s if has_quotas else 0.0
        meter = route.meter
        cache_key = None
        # Quotas, metrics and fault rules must see every request.
        if header.api_key == _METADATA and not (has_quotas or meter or self._intercepts):
            body = view[header.body_position :]
            cache_key = self._metadata.key(body, header.api_version, connection)
            cached = self._metadata.get(cache_key)
            if cached is not None:
                head, topics = cached
                size = route.header_bytes + len(head) + len(topics)
                if size > JOINED_BYTES_MAX:
                    return _frame_large(route, header.correlation_id, [head, topics])
                return route.pack_head(size, header.correlation_id) + head + topics
        try:
            if len(view) <= DECODED_AT_ONCE_BYTES_MAX:
                request = route.decode(view, header.body_position)
            elif wide is not None:
                request = wide
            elif isinstance(
                first := Turns().run(self._wide.decoding(route.api.request, header, view)),
                route.api.request,
            ):
                request = first
            else:  # it starts again on a copy, because the connection reuses its buffer
                first.close()  # type: ignore[union-attr]
                held = self._wide.hold(view)
                return Deferred(self._dispatch_wide(route, header, held, connection))
        except ProtocolError as error:
            raise _malformed(route, header, error) from error
        ctx = RequestContext(
            self._services,
            connection,
            header.api_key,
            header.api_version,
            header.correlation_id,
            header.client_id,
            wide is not None,
            route,
        )
        if meter is not None:
            ctx.started_s = stopwatch_s() if meter.requests >= meter.next_timed else 0.0
        if has_quotas:
            ctx.usage = self._quotas.usage(request, ctx, len(view), started_s)
        result: Result
        try:
            if header.api_key in self._intercepts:
                result = self._intercepts[header.api_key](request, ctx, route.handle)
            else:
                result = route.handle(request, ctx)
            if ctx.usage is not None:
                result = ctx.usage.finish(result)
            if wide is not None:
                from kbroker.broker.requests.results import completed  # a start does without it

                return Deferred(_finish(route, request, ctx, completed(result)))
            if type(result) is route.response:
                # `_respond`, without the cost of another call.
                if meter is not None and connection.principal is not CONTROL:
                    meter.count(request, result, ctx.started_s)
                answer = _frame(route, header.correlation_id, result)
                if cache_key is not None:
                    encoded = answer[_SIZE_BYTES + route.header_bytes :]
                    offset = self._services.image.offset
                    self._metadata.put(cache_key, result, [encoded], offset)  # type: ignore[arg-type, list-item]
                return answer
            if isinstance(result, DelayedOperation):
                return Pending(route, request, ctx, result)
            if type(result) is CoroutineType:
                if cache_key is not None and ctx.turns.is_over:
                    return Deferred(self._finish_metadata(route, request, ctx, result, cache_key))
                return Deferred(_finish(route, request, ctx, result))
            return _respond(route, request, ctx, result)  # type: ignore[arg-type]
        except CloseConnection:
            raise
        except Exception as error:
            return _failed(route, request, ctx, error)

    async def _dispatch_wide(
        self,
        route: _Route,
        header: frame.RequestHeader,
        held: memoryview,
        connection: ConnectionInfo,
    ) -> Answer | None:
        """Decode a frame in turns, and dispatch it again with its request.

        A method for the second half of `dispatch` would cost every small request a call.
        """
        try:
            request, decoding_s = await self._wide.decode(route.api.request, header, held)
        except ProtocolError as error:
            raise _malformed(route, header, error) from error
        outcome = self.dispatch(held, connection, request, decoding_s)
        assert not isinstance(outcome, Pending)
        return await outcome.coroutine if isinstance(outcome, Deferred) else outcome

    async def _finish_metadata(
        self,
        route: _Route,
        request: Message,
        ctx: RequestContext,
        coroutine: Coroutine[Any, Any, Message | None],
        key: Key,
    ) -> Answer | None:
        """Finish a large Metadata response, or use one that was cached while it waited.

        After a change, all clients ask at once, and only the first must pay for the response. The
        handler reads the topics only after its first pause.
        """
        try:
            await route.next_turn(ctx.turns)
            cached = self._metadata.get(key)
            if cached is not None:
                return _frame_large(route, ctx.correlation_id, list(cached))
            keep = partial(self._metadata.put, key, offset=self._services.image.offset)
            return await _finish(route, request, ctx, coroutine, keep)
        finally:
            route.large.leave(ctx.turns)
            if getcoroutinestate(coroutine) == CORO_CREATED:
                # Closing it would leave the coroutines that it wraps unawaited.
                with trio.CancelScope() as scope:
                    scope.cancel()
                    await coroutine

    async def answer_enveloped(self, view: memoryview, connection: ConnectionInfo) -> bytes:
        """Handle a forwarded request and return the response without its size prefix.

        Raises RequestError (NOT_CONTROLLER or INVALID_REQUEST) to reject the whole envelope.
        """
        try:
            header = frame.parse_request_header(view, self.limits)
            route = self._route(header.api_key, header.api_version)
            if route is None or not _is_for_clients(route.api):
                raise RequestError(ErrorCode.INVALID_REQUEST)
            request = route.decode(view, header.body_position)
        except (CloseConnection, ProtocolError) as error:
            raise RequestError(ErrorCode.INVALID_REQUEST, str(error)) from error
        ctx = RequestContext(
            self._services,
            connection,
            header.api_key,
            header.api_version,
            header.correlation_id,
            header.client_id,
        )
        try:
            result = route.handle(request, ctx)
            response = await result if type(result) is CoroutineType else result
            assert response is not None
            _check_answered_as_leader(header.api_key, response)
            answer: Answer | None = _frame(route, header.correlation_id, response)  # type: ignore[arg-type]
        except Exception as error:
            if isinstance(error, RequestError) and error.code is ErrorCode.NOT_CONTROLLER:
                raise
            answer = _failed(route, request, ctx, error)
        assert isinstance(answer, bytes), "no decision answers with records"
        return answer[_SIZE_BYTES:]

    def refuse(self, view: memoryview, code: ErrorCode, message: str) -> bytes:
        """Build the framed response that refuses a request, without handling or counting it.

        Returns no bytes if the request has no response, or is too large to decode in one turn.
        Raises CloseConnection if it is unsupported, and ProtocolError if it is malformed.
        """
        header = frame.parse_request_header(view, self.limits)
        key, version = header.api_key, header.api_version
        route = self._routes.get(key << 16 | version) or self._route(key, version)
        if route is None or len(view) > DECODED_AT_ONCE_BYTES_MAX:
            return b""
        request = route.decode(view, header.body_position)
        response = route.api.refuse(request, version, code, message)
        answer = b"" if response is None else _frame(route, header.correlation_id, response)
        assert isinstance(answer, bytes), "a refusal has no records"
        return answer

    def _route(self, key: int, version: int) -> _Route | None:
        """Build a route. Return None for an unknown ApiVersions version, which gets a response."""
        api = self._apis.get(key)
        if api is None:
            raise CloseConnection(f"API key {key} is not supported")
        if not api.min_version <= version <= api.max_version:
            if key == ApiKey.API_VERSIONS:
                return None
            if 0 <= version < api.min_version and self._log_once.is_news(key):
                # Many clients only reconnect, so that their commits or writes fail in silence.
                log.warning(
                    "a client sends %s in version %d, which Kafka has removed, so these requests "
                    "fail; upgrade the client, or try --as 3.9",
                    api.name,
                    version,
                )
            raise CloseConnection(
                # Not `api.versions`: Produce is advertised from version 0, as in Kafka.
                f"{api.name} is supported in versions {api.min_version}-{api.max_version}, "
                f"not {version}"
            )
        route = self._routes[key << 16 | version] = _Route(api, version, self)
        if self.create_meter is not None:
            route.meter = self.create_meter(api, version)
        return route

    def _unsupported_api_versions(self, correlation_id: int) -> Answer:
        from kbroker.broker.handlers import api_versions

        route = self._routes.get(ApiKey.API_VERSIONS << 16) or self._route(ApiKey.API_VERSIONS, 0)
        assert route is not None
        served = self._apis[ApiKey.API_VERSIONS]
        response = api_versions.unsupported_version(served.min_version, served.max_version)
        return _frame(route, correlation_id, response)


async def _finish(
    route: _Route,
    request: Message,
    ctx: RequestContext,
    coroutine: Awaitable[Message | None],
    keep: Callable[[Any, list[Any]], None] | None = None,
) -> Answer | None:
    """Wait for a response and encode it. `keep` gets it with its chunks, if that takes turns."""
    try:
        response = await coroutine
        turns = ctx.begun_turns
        is_large = turns is not None and turns.has_paused
        if response is None or not (is_large or ctx.is_wide):
            return _respond(route, request, ctx, response)
        from .large_responses import encode_in_turns, free_in_turns

        if turns is None or not is_large:
            turns = Turns()  # a wide Produce or Fetch must not queue behind large responses
        chunks: list[Any] = await encode_in_turns(response, ctx.api_version, turns)
        if keep is not None:
            keep(response, chunks)
        if route.meter is not None and ctx.connection.principal is not CONTROL:
            route.meter.count(request, response, ctx.started_s)
        if is_large:
            answer = _frame_large(route, ctx.correlation_id, chunks)
        else:
            answer = _frame(route, ctx.correlation_id, response, chunks)
        last_references = [response]
        del response
        await free_in_turns(last_references, turns)
        return answer
    except CloseConnection:
        raise
    except Exception as error:
        return _failed(route, request, ctx, error)
    finally:
        if ctx.begun_turns is not None and ctx.begun_turns.has_paused:
            route.large.leave(ctx.begun_turns)


def _respond(
    route: _Route, request: Message, ctx: RequestContext, response: Message | None
) -> Answer | None:
    """Count a finished request, unless the console or a scrape made it, and encode its response."""
    if route.meter is not None and ctx.connection.principal is not CONTROL:
        route.meter.count(request, response, ctx.started_s)
    return None if response is None else _frame(route, ctx.correlation_id, response)


def _frame_large(route: _Route, correlation_id: int, chunks: list[bytes]) -> Answer:
    """Frame an encoded response without records. Its chunks stay apart, unless they are short."""
    size = route.header_bytes + sum(map(len, chunks))
    framed = [route.pack_head(size, correlation_id) + chunks[0], *chunks[1:]]
    if size > JOINED_BYTES_MAX:
        return LargeAnswer(framed, route.dispatcher.unsent)
    return b"".join(framed)


def _frame(
    route: _Route, correlation_id: int, response: Message, encoded: list[Any] | None = None
) -> Answer:
    """Frame a response, whose chunks may be `encoded` already.

    A small one becomes one buffer, unless that would read from the disk.
    """
    chunks: list[Any] = encoded or route.encode_chunks(response)
    size = route.header_bytes
    if len(chunks) == 1:
        only: bytes = chunks[0]
        return route.pack_head(size + len(only), correlation_id) + only
    for chunk in chunks:
        size += chunk.size if type(chunk) is FileRange else len(chunk)
    chunks[0] = route.pack_head(size, correlation_id) + chunks[0]
    # Encoded fields and records alternate.
    if size > READ_BYTES_MAX * (len(chunks) // 2) or size > JOINED_BYTES_MAX:
        return chunks
    parts = []
    for chunk in chunks:
        part = chunk.read_resident() if type(chunk) is FileRange else chunk
        if part is None:
            return chunks
        parts.append(part)
    return b"".join(parts)


def _malformed(route: _Route, header: frame.RequestHeader, error: Exception) -> CloseConnection:
    return CloseConnection(f"malformed {route.api.name} v{header.api_version}: {error}")


def _failed(
    route: _Route, request: Message, ctx: RequestContext, error: Exception
) -> Answer | None:
    """Build an error response. Errors without a code are logged and become UNKNOWN_SERVER_ERROR."""
    refused = refusal(error, f"{route.api.name} v{ctx.api_version}")
    message = None if refused.code is ErrorCode.UNKNOWN_SERVER_ERROR else refused.message
    response = route.api.refuse(request, ctx.api_version, refused.code, message)
    if response is None:
        raise CloseConnection(
            f"{route.api.name} failed, and its response cannot carry an error"
        ) from error
    if ctx.usage is not None:
        ctx.usage.finish(response)
    return _respond(route, request, ctx, response)


if TYPE_CHECKING:
    Dispatched = Answer | Deferred | Pending | None
    Handler = Callable[[Message, RequestContext], Result]
    Intercept = Callable[[Message, RequestContext, Handle], Result]
