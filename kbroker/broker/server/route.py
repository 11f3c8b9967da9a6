"""A route serves one version of one API: it decodes a request, handles it, encodes the response."""

from functools import partial
from types import CoroutineType
from typing import TYPE_CHECKING, Any

from kbroker.broker.errors import refusal
from kbroker.broker.requests.delayed import DelayedCoroutine, DelayedOperation
from kbroker.broker.requests.results import AWAITABLE, catch, completed
from kbroker.broker.requests.services import CloseConnection
from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import Message

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.broker.requests.api import Api, Handle
    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import RequestContext

    from .decoding import Decode, RequestDecoder
    from .encoding import ResponseEncoder, ResponseFrame

    Dispatched = ResponseFrame | DelayedOperation[ResponseFrame]


class Route:
    """The stages of a request. A feature that is on replaces a stage with its own wrapper."""

    def __init__(self, api: Api, decoder: RequestDecoder, encoder: ResponseEncoder) -> None:
        self.api = api
        self.encoder = encoder
        self.large_responses = encoder.large_responses
        self.decode: Decode = decoder.decode
        self.handle: Handle = api.handle
        self.encode: Callable[[RequestContext, Any], ResponseFrame] = encoder.encode
        self.encode_later: Callable[..., Awaitable[ResponseFrame]] = encoder.encode_later

    def dispatch(self, frame: memoryview, body_position: int, ctx: RequestContext) -> Dispatched:
        """Return the response's frame, or an operation that will produce it.

        An error of the handler becomes an error response. Raises CloseConnection.
        """
        request: Any = self.decode(frame, body_position, ctx)
        if type(request) is CoroutineType:  # a wide request takes several turns to decode
            return DelayedCoroutine(self._respond_to_wide(request, ctx))
        try:
            result: Any = self.handle(request, ctx)
            if isinstance(result, Message) or result is None:
                return self.encode(ctx, result)
            if type(result) is CoroutineType:  # the handler awaits something, as JoinGroup's does
                return DelayedCoroutine(self._respond_later(request, ctx, result))
            delayed: DelayedOperation[Any] = result  # it waits for replicas or for records
            # Add callbacks to it, which turn its result into a frame when it completes.
            delayed.then(partial(self.encode, ctx))
            delayed.catch(partial(self._refuse, request, ctx))
            return delayed
        except Exception as error:
            return self._refuse(request, ctx, error)

    async def _respond_later(
        self, request: Message, ctx: RequestContext, handling: Awaitable[Message | None]
    ) -> ResponseFrame:
        try:
            return await self.encode_later(ctx, handling)
        except Exception as error:
            return self._refuse(request, ctx, error)

    async def _respond_to_wide(
        self, decoding: Awaitable[Message], ctx: RequestContext
    ) -> ResponseFrame:
        async def handle() -> Any:
            return await completed(self.handle(request, ctx))

        request = await decoding
        return await self._respond_later(request, ctx, handle())

    def _refuse(self, request: Message, ctx: RequestContext, error: Exception) -> ResponseFrame:
        return self.encoder.encode(ctx, error_response(self.api, request, ctx, error))


def error_response(api: Api, request: Message, ctx: RequestContext, error: Exception) -> Message:
    """Build the response to a request whose handler has raised `error`.

    An error without a code is logged, and becomes UNKNOWN_SERVER_ERROR. Raises CloseConnection if
    the handler did, or if no response can carry the code.
    """
    if isinstance(error, CloseConnection):
        raise error
    refused = refusal(error, f"{api.name} v{ctx.api_version}")
    message = None if refused.code is ErrorCode.UNKNOWN_SERVER_ERROR else refused.message
    response = api.refuse(request, ctx.api_version, refused.code, message)
    if response is None:
        raise CloseConnection(
            f"{api.name} failed, and its response cannot carry an error"
        ) from error
    return response


def with_error_responses(api: Api, handle: Handle) -> Handle:
    """Return a handler that responds to its own errors, so that its wrappers see each response."""

    def handle_or_refuse(request: Message, ctx: RequestContext) -> Result:
        try:
            result = handle(request, ctx)
        except Exception as error:
            return error_response(api, request, ctx, error)
        if isinstance(result, AWAITABLE):
            return catch(result, partial(error_response, api, request, ctx))
        return result

    return handle_or_refuse
