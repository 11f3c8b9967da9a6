"""JoinGroup (key 11), v0-9: a member joins the next generation of a classic group.

v1 rebalance timeout - v4 MEMBER_ID_REQUIRED (KIP-394) - v5 static members (KIP-345) - v7 protocol
type (KIP-559) - v8 reason (KIP-800) - v9 skip assignment (KIP-814)
"""

from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.classic.join_rules import Client
from kbroker.broker.requests.results import completed
from kbroker.common.network.connection_info import java_host_address
from kbroker.wire.messages.join_group import JoinGroupRequest, JoinGroupResponse

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.errors import ErrorCode

VERSION_WITH_NULL_PROTOCOL: Final = 7


async def handle(request: JoinGroupRequest, ctx: RequestContext) -> JoinGroupResponse:
    response = await completed(ctx.services.groups.join_group(request, client_of(ctx)))
    return _fit(response, ctx.api_version)


def client_of(ctx: RequestContext) -> Client:
    """Return the client of a request as a group records it."""
    return Client(
        # Kafka takes a null client id for an empty one (RequestHeader.parse).
        ctx.client_id or "",
        java_address(ctx.connection.peer_host),
        ctx.api_version,
    )


def refuse(
    request: JoinGroupRequest, version: int, code: ErrorCode, message: str | None
) -> JoinGroupResponse:
    return _fit(JoinGroupResponse(error_code=code), version)


def _fit(response: JoinGroupResponse, api_version: int) -> JoinGroupResponse:
    """Set a missing protocol name to null from v7, and to "" before (JoinGroupResponse)."""
    has_null = api_version >= VERSION_WITH_NULL_PROTOCOL
    response.protocol_name = response.protocol_name or (None if has_null else "")
    return response


def java_address(host: str) -> str:
    """Format an address like Java's InetAddress.toString: "/127.0.0.1", "/0:0:0:0:0:0:0:1"."""
    return f"/{java_host_address(host)}"
