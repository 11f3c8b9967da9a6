"""OffsetDelete (key 47), v0 (KIP-496): deletes the committed offsets of topics that no member of
the group reads.
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.group_leadership import require_leadership
from kbroker.broker.requests.parts import NAME, each_once
from kbroker.broker.requests.results import completed
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestTopic,
    OffsetDeleteResponse,
    OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext


async def handle(request: OffsetDeleteRequest, ctx: RequestContext) -> OffsetDeleteResponse:
    """Ask the coordinator even if no topic exists, since a group error takes precedence."""
    await require_leadership([request.group_id], ctx)
    image = ctx.services.image
    unknown: list[OffsetDeleteResponseTopic] = []
    known: list[OffsetDeleteRequestTopic] = []
    for asked in request.topics:
        topic = image.topics.get(asked.name)
        partitions = topic.partitions if topic is not None else {}
        missing = [p for p in asked.partitions if p.partition_index not in partitions]
        if missing or topic is None:
            errors = [
                OffsetDeleteResponsePartition(
                    partition_index=p.partition_index,
                    error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
                )
                for p in missing
            ]
            unknown.append(OffsetDeleteResponseTopic(name=asked.name, partitions=errors))
            present = [p for p in asked.partitions if p.partition_index in partitions]
            if present:
                known.append(OffsetDeleteRequestTopic(name=asked.name, partitions=present))
        elif asked.partitions:
            known.append(asked)
    request.topics = known
    return _merge(unknown, await completed(ctx.services.groups.delete_offsets(request)))


def _merge(
    unknown: list[OffsetDeleteResponseTopic], response: OffsetDeleteResponse
) -> OffsetDeleteResponse:
    """Merge the unknown partitions into the response, first, unless it has a group error."""
    if response.error_code != ErrorCode.NONE or not unknown:
        return response
    return OffsetDeleteResponse(topics=each_once((*unknown, *response.topics), NAME))
