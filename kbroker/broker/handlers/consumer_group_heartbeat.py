"""ConsumerGroupHeartbeat (key 68), v0-1: a member joins, stays in or leaves a consumer group, and
learns its assignment (KIP-848).

v1 regular expressions, and member ids that the client generates (KIP-1082)
"""

from typing import TYPE_CHECKING, Any

from kbroker.broker.coordinators.group.modern.sizes import check_subscription
from kbroker.broker.coordinators.group.types import CONSUMER
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from kbroker.wire.uuids import random_uuid, uuid_text

from .join_group import client_of

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from kbroker.broker.requests.services import RequestContext


def handle(
    request: ConsumerGroupHeartbeatRequest,
    ctx: RequestContext,
    may_describe: Callable[[str], bool] = lambda topic: True,
) -> ConsumerGroupHeartbeatResponse | Coroutine[Any, Any, ConsumerGroupHeartbeatResponse]:
    """Serve a heartbeat. `may_describe` limits the topics that a regular expression matches."""
    services = ctx.services
    if not CONSUMER.is_enabled(services.config, services.image):
        return ConsumerGroupHeartbeatResponse(error_code=ErrorCode.UNSUPPORTED_VERSION)
    check_subscription(request.subscribed_topic_names, services.configs)
    CONSUMER.rules_class.check_heartbeat(request, ctx.api_version, services.config)
    if not request.member_id and request.member_epoch == 0:
        request.member_id = uuid_text(random_uuid(services.rng))
    return services.groups.decide_modern(
        CONSUMER,
        request.group_id,
        lambda rules, now: rules.decide_heartbeat(request, client_of(ctx), may_describe, now),
        ConsumerGroupHeartbeatResponse,
    )
