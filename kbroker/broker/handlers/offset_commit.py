"""OffsetCommit (key 8), v0-10: a group, or a consumer without a group, commits its positions.

v0 needs ZooKeeper and is refused - v1 has a commit time for each partition -
v2-4 have a retention time of their own - v6 leader epoch (KIP-320) - v7 static members (KIP-345) -
v9 GROUP_ID_NOT_FOUND - v10 topic ids (KIP-848)
"""

from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.group.errors import commit_error
from kbroker.broker.errors import refusal
from kbroker.broker.requests.committed_topics import merge, take_out_unknown
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.broker.requests.services import RequestContext, Services
    from kbroker.wire.messages.offset_commit import OffsetCommitResponseTopic

VERSION_WITH_TOPIC_IDS: Final = 10


def handle(
    request: OffsetCommitRequest, ctx: RequestContext
) -> OffsetCommitResponse | Coroutine[Any, Any, OffsetCommitResponse]:
    if ctx.api_version == 0 and _names_a_known_partition(request, ctx):
        raise RequestError(ErrorCode.UNSUPPORTED_VERSION)
    unknown = take_out_unknown(request, ctx, by_id=ctx.api_version >= VERSION_WITH_TOPIC_IDS)
    if not request.topics:
        # Nothing is left to ask the group.
        return merge(unknown, OffsetCommitResponse())
    try:
        answer = ctx.services.groups.commit_offsets(request, ctx.api_version)
    except Exception as error:
        return merge(unknown, _refused(request, error))
    if isinstance(answer, OffsetCommitResponse):
        return merge(unknown, answer)
    ctx.connection.may_overlap = may_overlap(request, ctx.api_version, ctx.services)
    return _wait_and_merge(unknown, request, answer) if unknown else answer


def may_overlap(request: OffsetCommitRequest, version: int, services: Services) -> bool:
    """Return whether the commit waits for a default sync."""
    partition = services.partitions.get(
        CONSUMER_OFFSETS, services.groups.partition_for(request.group_id)
    )
    return partition is not None and partition.log.config.syncs_by_default


def refuse(
    request: OffsetCommitRequest, version: int, code: ErrorCode, message: str | None
) -> OffsetCommitResponse:
    return commit_error(request, code)


def _names_a_known_partition(request: OffsetCommitRequest, ctx: RequestContext) -> bool:
    topics = ctx.services.image.topics
    return any(
        each.partition_index in topics[asked.name].partitions
        for asked in request.topics
        if asked.name in topics
        for each in asked.partitions
    )


def _refused(request: OffsetCommitRequest, error: Exception) -> OffsetCommitResponse:
    """Fail the partitions left in the request. Removed ones keep their own errors."""
    return commit_error(request, refusal(error, f"OffsetCommit of group {request.group_id!r}").code)


async def _wait_and_merge(
    unknown: list[OffsetCommitResponseTopic],
    request: OffsetCommitRequest,
    answer: Coroutine[Any, Any, OffsetCommitResponse],
) -> OffsetCommitResponse:
    try:
        response = await answer
    except Exception as error:
        response = _refused(request, error)
    return merge(unknown, response)
