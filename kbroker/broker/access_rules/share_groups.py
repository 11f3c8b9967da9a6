"""Rules of the APIs of share groups (KIP-932). Source: KafkaApis."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.broker.handlers.alter_share_group_offsets import topic_result
from kbroker.broker.requests.results import amended
from kbroker.broker.share_delivery.checks import check_enabled, is_member_id
from kbroker.common.security.acl import AclOperation
from kbroker.common.steps import ENTRY_COST, keep
from kbroker.wire.errors import RequestError
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages import delete_share_group_offsets as deletion
from kbroker.wire.messages import describe_share_group_offsets as description
from kbroker.wire.messages.share_group_describe import DescribedGroup

from .call import DENIED, DESCRIBE, GROUP, READ, TOPIC, Call, Order, changed
from .groups import describe_each

if TYPE_CHECKING:
    from kbroker.broker.requests.results import Result
    from kbroker.storage.record.incremental_compression import Steps
    from kbroker.wire.messages.alter_share_group_offsets import (
        AlterShareGroupOffsetsRequest,
        AlterShareGroupOffsetsRequestTopic,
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


def describe(request: ShareGroupDescribeRequest, call: Call) -> Result:
    """Require Describe on each group, and on every topic that is assigned to its members."""

    def hide(response: ShareGroupDescribeResponse) -> Steps[None]:
        for index, group in enumerate(response.groups):
            yield (1 + len(group.members)) * ENTRY_COST
            topics = (
                each for member in group.members for each in member.assignment.topic_partitions
            )
            if not all(call.access.allows(DESCRIBE, TOPIC, each.topic_name) for each in topics):
                response.groups[index] = DescribedGroup(
                    group_id=group.group_id,
                    error_code=TOPIC_DENIED,
                    error_message="The group has described topic(s) that the client is not "
                    "authorized to describe.",
                )

    return call.amended(describe_each(request, "group_ids", call), hide)


def describe_offsets(request: description.DescribeShareGroupOffsetsRequest, call: Call) -> Result:
    """Require Describe on each group and topic. Denied topics appear only if they were named."""

    def hide(response: description.DescribeShareGroupOffsetsResponse) -> Steps[None]:
        for asked, group in zip(request.groups, response.groups, strict=True):
            yield from keep(
                group.topics, lambda each: call.access.has(DESCRIBE, TOPIC, each.topic_name)
            )
            for topic in asked.topics or ():
                if not (group.error_code or call.access.allows(DESCRIBE, TOPIC, topic.topic_name)):
                    group.topics.append(_denied_offsets(topic))

    result = call.proceed_with_allowed(
        request,
        ("groups", "groups"),
        GROUP,
        lambda group: call.access.allows(DESCRIBE, GROUP, group.group_id),
        order=Order.AS_REQUESTED,
    )
    return call.amended(result, hide)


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


def alter_offsets(request: AlterShareGroupOffsetsRequest, call: Call) -> Result:
    """Require Read on the group and on each topic."""
    if not call.access.allows(READ, GROUP, request.group_id):
        return call.refuse(request, GROUP)
    return call.after_split(
        request.topics,
        lambda each: call.access.allows(READ, TOPIC, each.topic_name),
        partial(_alter_allowed, request, call),
    )


def _alter_allowed(
    request: AlterShareGroupOffsetsRequest,
    call: Call,
    allowed: list[AlterShareGroupOffsetsRequestTopic],
    denied: list[AlterShareGroupOffsetsRequestTopic],
) -> Result:
    refused = []
    for each in denied:
        known = call.ctx.services.image.topics.get(each.topic_name)
        topic_id = ZERO_UUID if known is None else known.topic_id
        refused.append(topic_result(each, topic_id, lambda _: TOPIC_DENIED))
    result = call.proceed(changed(request, topics=allowed))
    return amended(result, lambda response: response.responses.extend(refused))


def delete_offsets(request: deletion.DeleteShareGroupOffsetsRequest, call: Call) -> Result:
    """Require Delete on the group and Read on each topic."""
    if not call.access.allows(AclOperation.DELETE, GROUP, request.group_id):
        return call.refuse(request, GROUP)
    return call.after_split(
        request.topics,
        lambda each: call.access.allows(READ, TOPIC, each.topic_name),
        partial(_delete_allowed, request, call),
    )


def _delete_allowed(
    request: deletion.DeleteShareGroupOffsetsRequest,
    call: Call,
    allowed: list[deletion.DeleteShareGroupOffsetsRequestTopic],
    denied: list[deletion.DeleteShareGroupOffsetsRequestTopic],
) -> Result:
    refused = [
        deletion.DeleteShareGroupOffsetsResponseTopic(
            topic_name=each.topic_name, error_code=TOPIC_DENIED, error_message=TOPIC_DENIED.message
        )
        for each in denied
    ]
    result = call.proceed(changed(request, topics=allowed))
    return amended(result, lambda response: response.responses.extend(refused))
