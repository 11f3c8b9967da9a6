"""Rules of the APIs of share groups (KIP-932). Source: KafkaApis."""

from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.group.modern.sizes import check_subscription
from kbroker.broker.handlers.alter_share_group_offsets import topic_result
from kbroker.broker.requests.results import completed
from kbroker.broker.share_delivery.checks import check_enabled, is_member_id
from kbroker.common.security.acl import AclOperation
from kbroker.turns.steps import keep
from kbroker.wire.errors import RequestError
from kbroker.wire.message import ZERO_UUID, Message
from kbroker.wire.messages import delete_share_group_offsets as deletion
from kbroker.wire.messages import describe_share_group_offsets as description
from kbroker.wire.messages.share_group_describe import DescribedGroup

from .call import DENIED, DESCRIBE, GROUP, READ, TOPIC, Call, Order, changed
from .groups import describe_each

if TYPE_CHECKING:
    from kbroker.broker.requests.results import Result
    from kbroker.wire.messages.alter_share_group_offsets import (
        AlterShareGroupOffsetsRequest,
    )
    from kbroker.wire.messages.share_acknowledge import ShareAcknowledgeRequest
    from kbroker.wire.messages.share_fetch import ShareFetchRequest
    from kbroker.wire.messages.share_group_describe import (
        ShareGroupDescribeRequest,
        ShareGroupDescribeResponse,
    )
    from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest

TOPIC_DENIED: Final = DENIED[TOPIC]


def heartbeat(request: ShareGroupHeartbeatRequest, call: Call) -> Result:
    """Require Read on the group and Describe on each topic."""
    if not call.access.allows(READ, GROUP, request.group_id):
        return call.refuse(request, GROUP)
    check_subscription(request.subscribed_topic_names, call.ctx.services.configs)
    names = request.subscribed_topic_names or ()
    if is_member_id(request.member_id) and not all(
        call.access.allows(DESCRIBE, TOPIC, name) for name in names
    ):
        return call.refuse(request, TOPIC)
    return call.proceed(request)


def exchange(request: ShareFetchRequest | ShareAcknowledgeRequest, call: Call) -> Result:
    """Require Read on the group, and on the topic of each partition in the share session."""

    def check(topic: str, _index: int) -> None:
        if not call.access.allows(READ, TOPIC, topic):
            raise RequestError(TOPIC_DENIED)

    check_enabled(call.ctx.services.image)
    if request.group_id is not None and not call.access.allows(READ, GROUP, request.group_id):
        return call.refuse(request, GROUP)
    call.ctx.add_partition_check(check)
    return call.proceed(request)


async def describe(request: ShareGroupDescribeRequest, call: Call) -> Message | None:
    """Require Describe on each group, and on every topic that is assigned to its members."""
    response: ShareGroupDescribeResponse = await describe_each(request, "group_ids", call)
    for index, group in enumerate(response.groups):
        await call.ctx.turns.step(1 + len(group.members))
        topics = (each for member in group.members for each in member.assignment.topic_partitions)
        if not all(call.access.allows(DESCRIBE, TOPIC, each.topic_name) for each in topics):
            response.groups[index] = DescribedGroup(
                group_id=group.group_id,
                error_code=TOPIC_DENIED,
                error_message="The group has described topic(s) that the client is not "
                "authorized to describe.",
            )
    return response


async def describe_offsets(
    request: description.DescribeShareGroupOffsetsRequest, call: Call
) -> Message | None:
    """Require Describe on each group and topic. Denied topics appear only if they were named."""
    result = call.proceed_with_allowed(
        request,
        ("groups", "groups"),
        GROUP,
        lambda group: call.access.allows(DESCRIBE, GROUP, group.group_id),
        order=Order.AS_REQUESTED,
    )
    response: description.DescribeShareGroupOffsetsResponse = await completed(result)
    for asked, group in zip(request.groups, response.groups, strict=True):
        await call.ctx.turns.run(
            keep(group.topics, lambda each: call.access.has(DESCRIBE, TOPIC, each.topic_name))
        )
        for topic in asked.topics or ():
            if not (group.error_code or call.access.allows(DESCRIBE, TOPIC, topic.topic_name)):
                group.topics.append(_denied_offsets(topic))
    return response


def _denied_offsets(
    topic: description.DescribeShareGroupOffsetsRequestTopic,
) -> description.DescribeShareGroupOffsetsResponseTopic:
    partitions = [
        description.DescribeShareGroupOffsetsResponsePartition(
            partition_index=index,
            start_offset=-1,
            error_code=TOPIC_DENIED,
            error_message=TOPIC_DENIED.message,
        )
        for index in topic.partitions
    ]
    return description.DescribeShareGroupOffsetsResponseTopic(
        topic_name=topic.topic_name, partitions=partitions
    )


async def alter_offsets(request: AlterShareGroupOffsetsRequest, call: Call) -> Any:
    """Require Read on the group and on each topic."""
    if not call.access.allows(READ, GROUP, request.group_id):
        return call.refuse(request, GROUP)
    allowed, denied = await call.split(
        request.topics, lambda each: call.access.allows(READ, TOPIC, each.topic_name)
    )
    refused = []
    for each in denied:
        known = call.ctx.services.image.topics.get(each.topic_name)
        topic_id = ZERO_UUID if known is None else known.topic_id
        refused.append(topic_result(each, topic_id, lambda _: TOPIC_DENIED))
    response = await completed(call.proceed(changed(request, topics=allowed)))
    response.responses += refused
    return response


async def delete_offsets(request: deletion.DeleteShareGroupOffsetsRequest, call: Call) -> Any:
    """Require Delete on the group and Read on each topic."""
    if not call.access.allows(AclOperation.DELETE, GROUP, request.group_id):
        return call.refuse(request, GROUP)
    allowed, denied = await call.split(
        request.topics, lambda each: call.access.allows(READ, TOPIC, each.topic_name)
    )
    refused = [
        deletion.DeleteShareGroupOffsetsResponseTopic(
            topic_name=each.topic_name, error_code=TOPIC_DENIED, error_message=TOPIC_DENIED.message
        )
        for each in denied
    ]
    response = await completed(call.proceed(changed(request, topics=allowed)))
    response.responses += refused
    return response
