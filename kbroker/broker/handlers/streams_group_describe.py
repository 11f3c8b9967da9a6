"""StreamsGroupDescribe (key 89), v0-1: the topologies, members and tasks of streams groups
(KIP-1071).

v1 the assignor's name (KIP-1357), and the topology description of a plugin (KIP-1331)
"""

from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.types import STREAMS
from kbroker.broker.requests.authorized_operations import set_group_operations
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.streams_group_describe import (
    DescribedGroup,
    StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext

DESCRIPTION_NOT_STORED: Final = 1


async def handle(
    request: StreamsGroupDescribeRequest, ctx: RequestContext
) -> StreamsGroupDescribeResponse:
    services = ctx.services
    if not STREAMS.is_enabled(services.config, services.image):
        return refuse(request, ctx.api_version, ErrorCode.UNSUPPORTED_VERSION, None)
    groups = await services.groups.describe_modern(
        STREAMS, request.group_ids, STREAMS.rules_class.describe, DescribedGroup, ctx.turns
    )
    if request.include_authorized_operations:
        set_group_operations(groups, ctx.services.config.release)
    if request.include_topology_description:
        for group in groups:
            if group.error_code == ErrorCode.NONE:
                group.topology_description_status = DESCRIPTION_NOT_STORED
    return StreamsGroupDescribeResponse(groups=groups)


def refuse(
    request: StreamsGroupDescribeRequest, version: int, code: ErrorCode, message: str | None
) -> StreamsGroupDescribeResponse:
    groups = [DescribedGroup(group_id=each, error_code=code) for each in request.group_ids]
    return StreamsGroupDescribeResponse(groups=groups)
