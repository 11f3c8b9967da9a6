"""LeaveGroup (key 13), v0-5: members leave a classic group, or an administrator removes them.

v3 several members, static ones by their instance id (KIP-345) - v5 reason (KIP-800)
"""

from typing import TYPE_CHECKING, Final

from kbroker.broker.requests.results import completed
from kbroker.wire.messages.leave_group import (
    LeaveGroupRequest,
    LeaveGroupResponse,
    MemberIdentity,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext

VERSION_WITH_MEMBERS: Final = 3


async def handle(request: LeaveGroupRequest, ctx: RequestContext) -> LeaveGroupResponse:
    has_members = ctx.api_version >= VERSION_WITH_MEMBERS
    members = request.members if has_members else [MemberIdentity(member_id=request.member_id)]
    response: LeaveGroupResponse = await completed(
        ctx.services.groups.leave_group(request, members)
    )
    return response if has_members else _flatten(response)


def _flatten(response: LeaveGroupResponse) -> LeaveGroupResponse:
    """Move the single member's error to the top level, for versions before v3."""
    for member in response.members:
        return LeaveGroupResponse(error_code=member.error_code)
    return response
