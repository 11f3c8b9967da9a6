"""DeleteGroups (key 42), v0-3 (KIP-229): deletes empty groups and their offsets.

v3 a message beside each error (KIP-1331), which only a plugin of a broker fills
"""

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.types import SHARE
from kbroker.broker.errors import refusal
from kbroker.broker.requests.group_leadership import require_leadership
from kbroker.wire.messages.delete_groups import (
    DeletableGroupResult,
    DeleteGroupsRequest,
    DeleteGroupsResponse,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.errors import ErrorCode


async def handle(request: DeleteGroupsRequest, ctx: RequestContext) -> DeleteGroupsResponse:
    """Delete the state of the share groups first. A group stays if its state does."""
    await require_leadership(request.groups_names, ctx)
    errors: dict[str, ErrorCode] = {}
    for group_id in ctx.services.groups.of_type(SHARE, request.groups_names):
        try:
            outcomes = await ctx.services.shares.service.group_state.delete(group_id, None) or {}
            if any(outcomes.values()):
                errors[group_id] = max(outcomes.values())
        except Exception as error:
            errors[group_id] = refusal(error, f"DeleteGroups of {group_id!r}").code
    results = await ctx.services.groups.delete_groups(
        [each for each in request.groups_names if each not in errors]
    )
    results += [DeletableGroupResult(group_id=each, error_code=errors[each]) for each in errors]
    return DeleteGroupsResponse(results=results)


def refuse(
    request: DeleteGroupsRequest, version: int, code: ErrorCode, message: str | None
) -> DeleteGroupsResponse:
    return DeleteGroupsResponse(
        results=[
            DeletableGroupResult(group_id=group, error_code=code) for group in request.groups_names
        ]
    )
