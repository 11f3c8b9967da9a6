"""Passes on what nodes ask a controller for themselves, and tells it which have connections."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, TypeVar, cast

from kbroker.requests.forward import forward

if TYPE_CHECKING:
    from collections.abc import Coroutine
    from typing import Any

    from kbroker.requests.services import ControllerContext
    from kbroker.wire.message import Message, Request
    from kbroker.wire.messages.broker_heartbeat import (
        BrokerHeartbeatRequest,
        BrokerHeartbeatResponse,
    )
    from kbroker.wire.messages.fetch import FetchRequest, FetchResponse

    ResponseT = TypeVar("ResponseT", bound=Message)


async def ask_quorum(request: Request[ResponseT], ctx: ControllerContext) -> ResponseT:
    """The handler of Vote (KIP-595) and its like: `controller/rpcs` reads and writes them, and
    `controller/raft` answers.
    """
    return cast(
        "ResponseT",
        await ctx.services.answer_peer(request, ctx.connection.listener, ctx.api_version),
    )


def fetch_metadata(
    request: FetchRequest, ctx: ControllerContext
) -> Coroutine[Any, Any, FetchResponse]:
    """`ask_quorum` for the request that every node of the cluster repeats."""
    # From version 15 on the id stands in the state.
    _note_sender(max(request.replica_id, request.replica_state.replica_id), ctx, beats=False)
    return ask_quorum(request, ctx)


def forward_heartbeat(
    request: BrokerHeartbeatRequest, ctx: ControllerContext
) -> Coroutine[Any, Any, BrokerHeartbeatResponse]:
    _note_sender(request.broker_id, ctx, beats=True)
    return forward(request, ctx)


def _note_sender(node_id: int, ctx: ControllerContext, *, beats: bool) -> None:
    """From the first such request on, the connection is that node's."""
    connection = ctx.connection
    if connection.on_close is None and node_id >= 0:
        ctx.services.connected(node_id, beats=beats)
        connection.when_lost("quorum", partial(ctx.services.disconnected, node_id, beats=beats))
