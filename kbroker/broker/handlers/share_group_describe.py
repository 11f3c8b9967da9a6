"""ShareGroupDescribe (key 77), v1: the epochs, members and assignments of share groups."""

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.types import SHARE
from kbroker.broker.requests.authorized_operations import set_group_operations
from kbroker.broker.share_delivery.checks import check_enabled
from kbroker.wire.messages.share_group_describe import (
    DescribedGroup,
    ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.errors import ErrorCode


async def handle(
    request: ShareGroupDescribeRequest, ctx: RequestContext
) -> ShareGroupDescribeResponse:
    check_enabled(ctx.services.image)
    groups = await ctx.services.groups.describe_modern(
        SHARE, request.group_ids, SHARE.rules_class.describe, DescribedGroup, ctx.turns
    )
    if request.include_authorized_operations:
        set_group_operations(groups, ctx.services.config.release)
    return ShareGroupDescribeResponse(groups=groups)


def refuse(
    request: ShareGroupDescribeRequest, version: int, code: ErrorCode, message: str | None
) -> ShareGroupDescribeResponse:
    groups = [DescribedGroup(group_id=each, error_code=code) for each in request.group_ids]
    return ShareGroupDescribeResponse(groups=groups)
