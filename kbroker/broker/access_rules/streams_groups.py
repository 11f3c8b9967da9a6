"""Rules of the APIs of streams groups (KIP-1071). Source: KafkaApis."""

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.streams.topology import named_topics
from kbroker.broker.coordinators.group.streams.validation import check_size, check_topic_names
from kbroker.broker.handlers import streams_group_heartbeat
from kbroker.wire.messages.streams_group_describe import (
    DescribedGroup,
    StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
)

from .call import DENIED, DESCRIBE, GROUP, READ, TOPIC, Call
from .groups import describe_each
from .topics import may_create

if TYPE_CHECKING:
    from kbroker.broker.requests.results import Result
    from kbroker.wire.message import Message
    from kbroker.wire.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest


def heartbeat(request: StreamsGroupHeartbeatRequest, call: Call) -> Result:
    """Require Read on the group, Describe on each topic, and Create for missing internal topics."""
    if not call.access.allows(READ, GROUP, request.group_id):
        return call.refuse(request, GROUP)
    check_size(request, call.ctx.services.configs)
    check_topic_names(request.topology)  # Kafka reports an invalid name before a denied one
    if not _may_describe(named_topics(request.topology), call):
        return call.refuse(request, TOPIC)
    return streams_group_heartbeat.handle(request, call.ctx, lambda name: may_create(name, call))


async def describe(request: StreamsGroupDescribeRequest, call: Call) -> Message | None:
    """Require Describe on each group, and on every topic of its topology."""
    response: StreamsGroupDescribeResponse = await describe_each(request, "group_ids", call)
    for index, group in enumerate(response.groups):
        topics = named_topics(group.topology)
        await call.ctx.turns.step(1 + len(topics))
        if not _may_describe(topics, call):
            response.groups[index] = DescribedGroup(
                group_id=group.group_id,
                error_code=DENIED[TOPIC],
                error_message="The described group uses topics that the client is not "
                "authorized to describe.",
            )
    return response


def _may_describe(topics: list[str], call: Call) -> bool:
    return all(call.access.allows(DESCRIBE, TOPIC, name) for name in topics)
