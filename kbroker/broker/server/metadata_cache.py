"""Encoded Metadata responses, kept until the next metadata record is applied.

Clients repeat the same request, and its response can be large. The cache holds only what the
handler and the codec have produced. The one field that differs between two responses is the
controller id, which is a random broker.
"""

from copy import copy
from functools import partial
from inspect import CORO_CREATED, getcoroutinestate
from struct import Struct
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.wire import codec

if TYPE_CHECKING:
    from collections.abc import Coroutine, Hashable

    from kbroker.broker.requests.services import RequestContext, Services
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.wire.messages.metadata import MetadataResponse

    from .encoding import ResponseFrame
    from .route import Dispatched, Route

    Key = tuple[bytes, int, str, tuple[str, int], Hashable]

# At either limit the cache starts again. Both requests and responses count as bytes.
BYTES_MAX: Final = 2 << 20
ENTRIES_MAX: Final = 1024

_INT32: Final = Struct(">i")


class CachingRoute:
    """Wraps a Metadata route. A request whose response is cached is not even decoded."""

    def __init__(self, route: Route, cache: MetadataCache) -> None:
        self.large_responses = route.large_responses
        self._route = route
        self._cache = cache

    def dispatch(self, frame: memoryview, body_position: int, ctx: RequestContext) -> Dispatched:
        """Do as `Route.dispatch` does."""
        key = self._cache.key(frame[body_position:], ctx.api_version, ctx.connection)
        cached = self._cache.get(key)
        if cached is not None:
            return self._route.encoder.frame(ctx, cached)
        route = copy(self._route)
        route.encode = partial(self._encode_and_keep, key)
        route.encode_later = partial(self._encode_later_and_keep, key, ctx.services.image.offset)
        return route.dispatch(frame, body_position, ctx)

    def _encode_and_keep(self, key: Key, ctx: RequestContext, response: Any) -> ResponseFrame:
        chunks = [codec.encode(response, ctx.api_version)]
        self._cache.put(key, response, chunks, ctx.services.image.offset)
        return self._route.encoder.frame(ctx, chunks)

    async def _encode_later_and_keep(
        self, key: Key, offset: int, ctx: RequestContext, handling: Coroutine[Any, Any, Any]
    ) -> ResponseFrame:
        """Finish the response to a request that arrived at the metadata offset `offset`.

        After a change, all clients ask at once, and only the first must pay for a large response.
        The others use the cache: the handler reads the topics only after its first pause.
        """
        encoder = self._route.encoder
        if not ctx.has_large_response:  # it is filtered in turns, or waits for a topic's creation
            keep = partial(self._cache.put, key, offset=offset)
            return await encoder.encode_later(ctx, handling, keep)
        try:
            await self.large_responses.next_turn(ctx.turns)
            cached = self._cache.get(key)
            if cached is not None:
                return encoder.frame(ctx, cached)
            keep = partial(self._cache.put, key, offset=ctx.services.image.offset)
            return await encoder.encode_later(ctx, handling, keep)
        finally:
            self.large_responses.leave(ctx.turns)
            if getcoroutinestate(handling) == CORO_CREATED:
                # Closing it would leave the coroutines that it wraps unawaited.
                with trio.CancelScope() as scope:
                    scope.cancel()
                    await handling


class MetadataCache:
    """The Metadata responses of one broker."""

    __slots__ = ("_bytes", "_entries", "_offset", "_services")

    def __init__(self, services: Services) -> None:
        self._services = services
        self._offset = services.image.offset
        # The bytes before the controller id, its possible values, and the bytes after it.
        self._entries: dict[Key, tuple[bytes, list[bytes], bytes]] = {}
        self._bytes = 0

    def key(self, body: memoryview, version: int, connection: ConnectionInfo) -> Key:
        """Return all that a response depends on, apart from the metadata image."""
        authorizer = self._services.authorizer
        access = None if authorizer is None else authorizer.access(connection)
        return body.tobytes(), version, connection.listener, connection.advertised, access

    def get(self, key: Key) -> list[bytes] | None:
        """Return the encoded response without its header, or None if it is not cached.

        It has two parts. The second has the topics, and is not copied.
        """
        services = self._services
        if self._offset != services.image.offset:
            self._clear()
        entry = self._entries.get(key)
        if entry is None:
            return None
        before, controller_ids, after = entry
        return [before + services.rng.choice(controller_ids), after]

    def put(self, key: Key, response: MetadataResponse, chunks: list[bytes], offset: int) -> None:
        """Keep a response, unless the metadata have changed since `get` missed at `offset`.

        Responses with topic errors are left out, since the next request may create the topic.
        """
        request, version = key[:2]
        size = len(request) + sum(map(len, chunks))
        if not offset == self._offset == self._services.image.offset:
            return
        if size > BYTES_MAX or any(t.error_code for t in response.topics):
            return
        encoded = b"".join(chunks)
        if self._bytes + size > BYTES_MAX or len(self._entries) >= ENTRIES_MAX:
            self._clear()
        start, end = _controller_id_span(response, version)
        ids = [_INT32.pack(broker.node_id)[: end - start] for broker in response.brokers]
        self._entries[key] = (encoded[:start], ids, encoded[end:])
        self._bytes += size

    def _clear(self) -> None:
        self._entries.clear()
        self._bytes = 0
        self._offset = self._services.image.offset


def _controller_id_span(response: MetadataResponse, version: int) -> tuple[int, int]:
    """Find the controller id by encoding two values. The span is empty if the version has none."""
    head = copy(response)
    head.topics = []  # they follow the controller id
    head.controller_id = 0
    zeros = codec.encode(head, version)
    head.controller_id = -1
    ones = codec.encode(head, version)
    different_bytes = (int.from_bytes(zeros) ^ int.from_bytes(ones)).bit_length() // 8
    start = len(zeros) - different_bytes
    return start, start + min(different_bytes, _INT32.size)
