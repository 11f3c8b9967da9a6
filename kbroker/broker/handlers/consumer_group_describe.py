"""ConsumerGroupDescribe (key 69), v0-1: the epochs, members and assignments of consumer groups
(KIP-848).

v1 the protocol of each member (KIP-1099)
"""

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.types import CONSUMER
from kbroker.broker.requests.authorized_operations import set_group_operations
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    DescribedGroup,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext


async def handle(
    request: ConsumerGroupDescribeRequest, ctx: RequestContext
) -> ConsumerGroupDescribeResponse:
    services = ctx.services
    if not CONSUMER.is_enabled(services.config, services.image):
        return refuse(request, ctx.api_version, ErrorCode.UNSUPPORTED_VERSION, None)
    groups = await services.groups.describe_modern(
        CONSUMER,
        request.group_ids,
        lambda rules, group_id, committed_end: rules.describe(group_id, committed_end),
        DescribedGroup,
        ctx.turns,
    )
    if request.include_authorized_operations:
        set_group_operations(groups, ctx.services.config.release)
    return ConsumerGroupDescribeResponse(groups=groups)


def refuse(
    request: ConsumerGroupDescribeRequest, version: int, code: ErrorCode, message: str | None
) -> ConsumerGroupDescribeResponse:
    groups = [DescribedGroup(group_id=each, error_code=code) for each in request.group_ids]
    return ConsumerGroupDescribeResponse(groups=groups)
