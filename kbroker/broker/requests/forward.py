"""Sends to the controller the requests that it decides."""

from itertools import chain, islice
from typing import TYPE_CHECKING, Any

from kbroker.broker.errors import refusal
from kbroker.broker.requests.services import ControllerServices
from kbroker.controller.channel import Caller
from kbroker.turns.steps import LARGE_ENTRIES
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.services import NodeContext
    from kbroker.wire.message import Message, Request


async def forward[ResponseT: Message](request: Request[ResponseT], ctx: NodeContext) -> ResponseT:
    """Forward a request to the controller, as the handler of any API that it decides alone.

    `controller/decisions.py` names the function that decides.
    """
    response = await ctx.services.controller.forward(request, _caller(ctx, ctx.api_version))
    # A small request can have a large response, which is then encoded in turns too.
    results = islice(chain(*_struct_lists(response)), LARGE_ENTRIES + 1)  # enough to tell
    for result in results:
        await ctx.turns.step(1 + sum(map(len, _struct_lists(result))))
    return response


async def forward_or_refuse[ResponseT: Message](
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


# No fault injection: it is a part of encoding the whole response.
def _struct_lists(struct: Any) -> list[list[Any]]:
    from kbroker.wire.freeing import struct_arrays  # a start does without it

    return [getattr(struct, name) or [] for name in struct_arrays(struct.__class__)]


def _caller(ctx: NodeContext, version: int | None) -> Caller:
    connection = ctx.connection
    is_forwarded = ctx.services.is_broker or connection.is_enveloped
    client_id = ctx.client_id or ""
    return Caller(connection.principal, connection.peer_host, client_id, version, is_forwarded)
