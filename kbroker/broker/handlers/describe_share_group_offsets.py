"""DescribeShareGroupOffsets (key 90), v0-1: the start offsets of share groups (KIP-932).

v1 the lag (KIP-1226)
"""

from typing import TYPE_CHECKING

from kbroker.broker.errors import refusal
from kbroker.broker.share_delivery.checks import check_enabled
from kbroker.wire.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponseGroup,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.errors import ErrorCode


async def handle(
    request: DescribeShareGroupOffsetsRequest, ctx: RequestContext
) -> DescribeShareGroupOffsetsResponse:
    check_enabled(ctx.services.image)
    response = DescribeShareGroupOffsetsResponse()
    for group in request.groups:
        result = DescribeShareGroupOffsetsResponseGroup(group_id=group.group_id)
        try:
            result.topics = await ctx.services.shares.service.offsets.describe(group)
        except Exception as failure:
            error = refusal(failure, f"DescribeShareGroupOffsets of {group.group_id!r}")
            result.error_code, result.error_message = error.code, error.code.message
        response.groups.append(result)
        await ctx.turns.step(1 + sum(len(each.partitions) for each in result.topics))
    return response


def refuse(
    request: DescribeShareGroupOffsetsRequest, version: int, code: ErrorCode, message: str | None
) -> DescribeShareGroupOffsetsResponse:
    groups = [
        DescribeShareGroupOffsetsResponseGroup(
            group_id=each.group_id, error_code=code, error_message=message
        )
        for each in request.groups
    ]
    return DescribeShareGroupOffsetsResponse(groups=groups)
