"""Handles unknown topics in OffsetCommit and TxnOffsetCommit, without asking the coordinator."""

from operator import attrgetter
from typing import TYPE_CHECKING, Final

from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
)

from .parts import each_once

if TYPE_CHECKING:
    from kbroker.wire.messages.offset_commit import (
        OffsetCommitRequestPartition,
        OffsetCommitRequestTopic,
    )

    from .services import RequestContext

NAME_AND_ID: Final = attrgetter("name", "topic_id")


def take_out_unknown(
    request: OffsetCommitRequest, ctx: RequestContext, *, by_id: bool
) -> list[OffsetCommitResponseTopic]:
    """Remove unknown partitions from the request and return their errors.

    The remaining topics get both name and id. A topic without partitions is left out of the
    response.
    """
    image = ctx.services.image
    unknown: list[OffsetCommitResponseTopic] = []
    known: list[OffsetCommitRequestTopic] = []
    for asked in request.topics:
        topic = image.topics_by_id.get(asked.topic_id) if by_id else image.topics.get(asked.name)
        if topic is None:
            error = ErrorCode.UNKNOWN_TOPIC_ID if by_id else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            unknown.append(_failed(asked, asked.partitions, error))
            continue
        asked.name = topic.name
        asked.topic_id = topic.topic_id
        partitions = topic.partitions
        missing = [p for p in asked.partitions if p.partition_index not in partitions]
        if missing:
            unknown.append(_failed(asked, missing, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
            asked.partitions = [p for p in asked.partitions if p.partition_index in partitions]
        if asked.partitions:
            known.append(asked)
    if len(known) < len(request.topics):
        request.topics = known
    return unknown


def _failed(
    topic: OffsetCommitRequestTopic,
    partitions: list[OffsetCommitRequestPartition],
    error: ErrorCode,
) -> OffsetCommitResponseTopic:
    return OffsetCommitResponseTopic(
        name=topic.name,
        topic_id=topic.topic_id,
        partitions=[
            OffsetCommitResponsePartition(partition_index=p.partition_index, error_code=error)
            for p in partitions
        ],
    )


def merge(
    unknown: list[OffsetCommitResponseTopic], response: OffsetCommitResponse
) -> OffsetCommitResponse:
    """Merge `unknown` into the response by topic, errors first (OffsetCommitResponse.Builder)."""
    if not unknown:
        return response
    return OffsetCommitResponse(topics=each_once((*unknown, *response.topics), NAME_AND_ID))
