"""Rules of the APIs of consumer groups (KIP-848). Source: KafkaApis."""

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.modern.sizes import check_subscription
from kbroker.broker.coordinators.group.types import CONSUMER
from kbroker.broker.handlers import consumer_group_heartbeat
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    DescribedGroup,
)

from .call import DENIED, DESCRIBE, GROUP, READ, TOPIC, Call
from .groups import describe_each

if TYPE_CHECKING:
    from kbroker.broker.requests.results import Result
    from kbroker.wire.message import Message
    from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest


def heartbeat(request: ConsumerGroupHeartbeatRequest, call: Call) -> Result:
    """Require Read on the group and Describe on each topic. A regex skips hidden topics."""
    if _is_disabled(call):
        return call.api.refuse(request, call.ctx.api_version, ErrorCode.UNSUPPORTED_VERSION, None)
    access = call.access
    if not access.allows(READ, GROUP, request.group_id):
        return call.refuse(request, GROUP)
    check_subscription(request.subscribed_topic_names, call.ctx.services.configs)
    if not all(
        access.allows(DESCRIBE, TOPIC, name) for name in request.subscribed_topic_names or ()
    ):
        return call.refuse(request, TOPIC)
    return consumer_group_heartbeat.handle(
        request, call.ctx, lambda name: access.has(DESCRIBE, TOPIC, name)
    )


async def describe(request: ConsumerGroupDescribeRequest, call: Call) -> Message | None:
    """Require Describe on each group, and on every topic that is assigned to its members."""

    if _is_disabled(call):
        return call.api.refuse(request, call.ctx.api_version, ErrorCode.UNSUPPORTED_VERSION, None)

    def checked(group: DescribedGroup) -> DescribedGroup:
        if all(
            call.access.allows(DESCRIBE, TOPIC, topic.topic_name)
            for member in group.members
            for assignment in (member.assignment, member.target_assignment)
            for topic in assignment.topic_partitions
        ):
            return group
        return DescribedGroup(
            group_id=group.group_id,
            error_code=DENIED[TOPIC],
            error_message="The group has described topic(s) that the client is not authorized to "
            "describe.",
        )

    response: ConsumerGroupDescribeResponse = await describe_each(request, "group_ids", call)
    for index, group in enumerate(response.groups):
        response.groups[index] = checked(group)
        await call.ctx.turns.step(1 + len(group.members))
    return response


def _is_disabled(call: Call) -> bool:
    """Return True if the consumer protocol is off, which Kafka reports before it checks rights."""
    services = call.ctx.services
    return not CONSUMER.is_enabled(services.config, services.image)
