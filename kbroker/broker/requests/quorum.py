"""Passes nodes' own requests to the controller, and tracks which nodes are connected."""

from functools import partial
from typing import TYPE_CHECKING, cast

from kbroker.broker.requests.forward import forward
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Coroutine
    from typing import Any

    from kbroker.broker.requests.services import ControllerContext
    from kbroker.wire.message import Message, Request
    from kbroker.wire.messages.broker_heartbeat import (
        BrokerHeartbeatRequest,
        BrokerHeartbeatResponse,
    )
    from kbroker.wire.messages.fetch import FetchRequest, FetchResponse


RAFT_FETCH_SINCE = 12  # KIP-595


async def ask_quorum[ResponseT: Message](
    request: Request[ResponseT], ctx: ControllerContext
) -> ResponseT:
    """Handle Vote (KIP-595) and the other Raft requests.

    `controller/rpcs` converts them, and `controller/raft` responds.
    """
    return cast(
        "ResponseT",
        await ctx.services.answer_peer(request, ctx.connection.listener, ctx.api_version),
    )


def fetch_metadata(
    request: FetchRequest, ctx: ControllerContext
) -> Coroutine[Any, Any, FetchResponse]:
    """Handle a Fetch of the metadata log, and record its sender as connected."""
    if ctx.api_version < RAFT_FETCH_SINCE:
        # These are advertised, but their responses cannot name the leader or a diverging epoch.
        raise RequestError(ErrorCode.UNSUPPORTED_VERSION)
    # From v15 on, the id is in replica_state.
    _note_sender(max(request.replica_id, request.replica_state.replica_id), ctx, beats=False)
    return ask_quorum(request, ctx)


def forward_heartbeat(
    request: BrokerHeartbeatRequest, ctx: ControllerContext
) -> Coroutine[Any, Any, BrokerHeartbeatResponse]:
    _note_sender(request.broker_id, ctx, beats=True)
    return forward(request, ctx)


def _note_sender(node_id: int, ctx: ControllerContext, *, beats: bool) -> None:
    """Associate the connection with the node on its first such request."""
    connection = ctx.connection
    if connection.on_close is None and node_id >= 0:
        ctx.services.connected(node_id, beats=beats)
        connection.when_lost("quorum", partial(ctx.services.disconnected, node_id, beats=beats))
