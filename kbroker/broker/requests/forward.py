"""Sends to the controller the requests that it decides."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, TypeVar

from kbroker.broker.errors import refusal
from kbroker.broker.requests.services import ControllerServices
from kbroker.controller.channel import Caller
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from kbroker.broker.requests.services import NodeContext
    from kbroker.wire.message import Message, Request

    ResponseT = TypeVar("ResponseT", bound=Message)


def forward(request: Request[ResponseT], ctx: NodeContext) -> Coroutine[Any, Any, ResponseT]:
    """Forward a request to the controller, as the handler of any API that it decides alone.

    `controller/decisions.py` names the function that decides.
    """
    return ctx.services.controller.forward(request, _caller(ctx, ctx.api_version))


async def forward_or_refuse(
    request: Request[ResponseT],
    ctx: NodeContext,
    refuse: Callable[[Any, int, ErrorCode, str | None], ResponseT],
    what: str,
    *,
    version: int | None,
) -> ResponseT:
    """`forward` for a handler that asks the controller for some of the parts of its own request.

    If that fails, the response is what `refuse` makes, so that only these parts fail. `what` names
    for the log what has failed. `version`: as in Caller.

    A controller that is not active refuses the whole request with RequestError NOT_CONTROLLER. A
    broker that has sent it in an envelope looks for the active one only then.
    """
    try:
        channel = ctx.services.controller
        return await channel.forward(request, _caller(ctx, version))
    except Exception as error:
        refused = refusal(error, what)
        if refused.code is ErrorCode.NOT_CONTROLLER and isinstance(
            ctx.services, ControllerServices
        ):
            raise
        return refuse(request, request.MAX_VERSION, refused.code, refused.message)


def _caller(ctx: NodeContext, version: int | None) -> Caller:
    connection = ctx.connection
    is_forwarded = ctx.services.is_broker or connection.is_enveloped
    client_id = ctx.client_id or ""
    return Caller(connection.principal, connection.peer_host, client_id, version, is_forwarded)
