"""AlterShareGroupOffsets (key 91), v0: sets the start offsets of an empty share group (KIP-932).

This also erases the delivery counts and acknowledgements of these partitions.
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.refusal import refuse_with_message
from kbroker.broker.share_delivery.checks import check_enabled
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsRequestTopic,
    AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.services import RequestContext

refuse = refuse_with_message


async def handle(
    request: AlterShareGroupOffsetsRequest, ctx: RequestContext
) -> AlterShareGroupOffsetsResponse:
    check_enabled(ctx.services.image)
    if not request.group_id:
        raise RequestError(ErrorCode.INVALID_GROUP_ID)
    ids, offsets = {}, {}
    for topic in request.topics:
        if known := ctx.services.image.topics.get(topic.topic_name):
            ids[known.name] = known.topic_id
            for each in topic.partitions:
                if each.partition_index in known.partitions:
                    offsets[known.topic_id, each.partition_index] = each.start_offset
    errors = await ctx.services.shares.service.group_state.reset(
        request.group_id, ids.values(), offsets
    )

    def outcome(place: tuple[bytes, int]) -> ErrorCode:
        if place not in offsets:
            return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        return errors.get(place, ErrorCode.NONE)

    results: dict[str, AlterShareGroupOffsetsResponseTopic] = {}
    turns = Turns()
    for topic in request.topics:
        await turns.step(len(topic.partitions))
        result = topic_result(topic, ids.get(topic.topic_name, ZERO_UUID), outcome)
        if topic.topic_name in results:
            results[topic.topic_name].partitions += result.partitions
        elif result.partitions:
            results[topic.topic_name] = result
    return AlterShareGroupOffsetsResponse(responses=list(results.values()))


def topic_result(
    topic: AlterShareGroupOffsetsRequestTopic,
    topic_id: bytes,
    outcome: Callable[[tuple[bytes, int]], ErrorCode],
) -> AlterShareGroupOffsetsResponseTopic:
    """Build the result of one topic from the outcome of each of its partitions."""
    result = AlterShareGroupOffsetsResponseTopic(topic_name=topic.topic_name, topic_id=topic_id)
    for each in topic.partitions:
        code = outcome((topic_id, each.partition_index))
        result.partitions.append(
            AlterShareGroupOffsetsResponsePartition(
                partition_index=each.partition_index,
                error_code=code,
                error_message=code.message if code else None,
            )
        )
    return result
