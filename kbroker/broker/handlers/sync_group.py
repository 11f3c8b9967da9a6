"""SyncGroup (key 14), v0-5: the leader of a classic group hands in the assignment, and every
member gets its part of it.

v3 static members (KIP-345) - v5 protocol type and name, which are mandatory (KIP-559)
"""

from typing import TYPE_CHECKING, Final

from kbroker.broker.requests.results import completed
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.sync_group import SyncGroupRequest, SyncGroupResponse

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext

VERSION_WITH_PROTOCOL: Final = 5


async def handle(request: SyncGroupRequest, ctx: RequestContext) -> SyncGroupResponse:
    if ctx.api_version >= VERSION_WITH_PROTOCOL and (
        request.protocol_type is None or request.protocol_name is None
    ):
        return SyncGroupResponse(error_code=ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    response: SyncGroupResponse = await completed(ctx.services.groups.sync_group(request))
    return response
