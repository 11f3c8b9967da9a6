"""ShareGroupHeartbeat (key 76), v1: a member joins, stays in or leaves a share group (KIP-932)."""

from functools import partial
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.modern.sizes import check_subscription
from kbroker.broker.coordinators.group.types import SHARE
from kbroker.broker.requests.results import completed
from kbroker.broker.share_delivery.checks import check_enabled, check_member_id
from kbroker.wire.errors import RequestError
from kbroker.wire.messages.share_group_heartbeat import (
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
)

from .join_group import client_of

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext


async def handle(
    request: ShareGroupHeartbeatRequest, ctx: RequestContext
) -> ShareGroupHeartbeatResponse:
    services = ctx.services
    try:
        check_enabled(services.image)
        check_member_id(request.member_id)
    except RequestError as error:
        return ShareGroupHeartbeatResponse(error_code=error.code)
    check_subscription(request.subscribed_topic_names, services.configs)
    SHARE.rules_class.check_heartbeat(request)
    initialize = partial(services.shares.service.group_state.initialize_soon, request.group_id)
    result = services.groups.decide_modern(
        SHARE,
        request.group_id,
        lambda rules, now: rules.decide_heartbeat(request, client_of(ctx), initialize, now),
        ShareGroupHeartbeatResponse,
    )
    response: ShareGroupHeartbeatResponse = await completed(result)
    return response
