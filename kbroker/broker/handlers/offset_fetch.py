"""OffsetFetch (key 9), v0-10: the offsets that groups have committed.

v0 needs ZooKeeper and is refused -
v2 all topics, an error code for the group - v5 leader epoch (KIP-320) - v7 require stable (KIP-447)
- v8 several groups (KIP-709) - v9 member of a consumer group (KIP-848) - v10 topic ids
"""

from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.group.errors import fetch_error
from kbroker.broker.errors import refusal
from kbroker.broker.requests.group_leadership import require_leadership
from kbroker.broker.requests.results import completed
from kbroker.turns.steps import at_once, converted, keep
from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
)

if TYPE_CHECKING:
    from collections.abc import Coroutine, Iterator

    from kbroker.broker.requests.services import RequestContext
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.turns.steps import Steps

    Answer = OffsetFetchResponseGroup | Coroutine[Any, Any, OffsetFetchResponseGroup]

VERSION_WITH_GROUPS: Final = 8
VERSION_WITH_TOPIC_IDS: Final = 10
INVALID_OFFSET: Final = -1


def handle(
    request: OffsetFetchRequest, ctx: RequestContext
) -> OffsetFetchResponse | Coroutine[Any, Any, OffsetFetchResponse]:
    if ctx.api_version == 0:
        return _refuse_version_0(request)
    if ctx.services.groups.runtime.is_syncing:
        return _fetch_after_syncs(request, ctx)
    return _fetch_as_leader(request, ctx)


async def _fetch_after_syncs(
    request: OffsetFetchRequest, ctx: RequestContext
) -> OffsetFetchResponse:
    await ctx.services.groups.runtime.wait_synced()
    response: OffsetFetchResponse = await completed(_fetch_as_leader(request, ctx))
    return response


def _fetch_as_leader(
    request: OffsetFetchRequest, ctx: RequestContext
) -> OffsetFetchResponse | Coroutine[Any, Any, OffsetFetchResponse]:
    if not ctx.services.groups.has_session():
        return _prove_and_fetch(request, ctx)
    return _fetch_all(request, ctx)


async def _prove_and_fetch(request: OffsetFetchRequest, ctx: RequestContext) -> OffsetFetchResponse:
    """Fetch offsets at a broker that may have been fenced. Raises CloseConnection."""
    await require_leadership([group.group_id for group in _groups(request, ctx.api_version)], ctx)
    response: OffsetFetchResponse = await completed(_fetch_all(request, ctx))
    return response


def _fetch_all(
    request: OffsetFetchRequest, ctx: RequestContext
) -> OffsetFetchResponse | Coroutine[Any, Any, OffsetFetchResponse]:
    left = iter(_groups(request, ctx.api_version))
    answers = _fetch_some(left, request, ctx)
    for answer in answers:
        if not isinstance(answer, OffsetFetchResponseGroup):
            return _wait(answers, left, request, ctx)
    return _respond(answers, ctx.api_version)  # type: ignore[arg-type]


def refuse(
    request: OffsetFetchRequest, version: int, code: ErrorCode, message: str | None
) -> OffsetFetchResponse:
    groups = _groups(request, version)
    return _respond([fetch_error(group, version, code) for group in groups], version)


def _refuse_version_0(request: OffsetFetchRequest) -> OffsetFetchResponse:
    """Refuse each partition once: this version reads offsets from ZooKeeper."""
    from kbroker.broker.coordinators.group.partition_maps import each_partition_once

    request.topics = each_partition_once(request.topics or (), attrgetter("partition_indexes"), int)
    return refuse(request, 0, ErrorCode.UNSUPPORTED_VERSION, None)


def _fetch_some(
    left: Iterator[OffsetFetchRequestGroup], request: OffsetFetchRequest, ctx: RequestContext
) -> list[Answer]:
    """Fetch groups until none is left, or until one needs the next turn and so is a coroutine."""
    answers = []
    for group in left:
        answers.append(answer := _fetch(group, ctx, require_stable=request.require_stable))
        if not isinstance(answer, OffsetFetchResponseGroup) and ctx.turns.is_over():
            break
    return answers


def _fetch(group: OffsetFetchRequestGroup, ctx: RequestContext, *, require_stable: bool) -> Answer:
    """Fetch the committed offsets of one group."""
    try:
        unknown = _name_topics(group, ctx)
        answer = ctx.services.groups.fetch_offsets(
            group, ctx.api_version, require_stable=require_stable, turns=ctx.turns
        )
        if isinstance(answer, OffsetFetchResponseGroup):
            if ctx.api_version >= VERSION_WITH_TOPIC_IDS:
                at_once(_complete(answer, unknown, ctx))
            return answer
        return _wait_for(answer, unknown, group, ctx)
    except Exception as error:
        return _refused(group, ctx, error)


async def _wait_for(
    answer: Coroutine[Any, Any, OffsetFetchResponseGroup],
    unknown: list[OffsetFetchResponseTopics],
    group: OffsetFetchRequestGroup,
    ctx: RequestContext,
) -> OffsetFetchResponseGroup:
    try:
        response = await answer
        if ctx.api_version >= VERSION_WITH_TOPIC_IDS:
            await ctx.turns.run(_complete(response, unknown, ctx))
        return response
    except Exception as error:
        return _refused(group, ctx, error)


def _refused(
    group: OffsetFetchRequestGroup, ctx: RequestContext, error: Exception
) -> OffsetFetchResponseGroup:
    refused = refusal(error, f"OffsetFetch of group {group.group_id!r}")
    return fetch_error(group, ctx.api_version, refused.code)


def _complete(
    group: OffsetFetchResponseGroup, unknown: list[OffsetFetchResponseTopics], ctx: RequestContext
) -> Steps[None]:
    """Add topic ids and the errors for unknown ids to a group's response, as v10 needs."""
    yield from keep(group.topics, partial(_give_id, ctx.services.image))
    if group.error_code == ErrorCode.NONE:
        group.topics += unknown


async def _wait(
    answers: list[Answer],
    left: Iterator[OffsetFetchRequestGroup],
    request: OffsetFetchRequest,
    ctx: RequestContext,
) -> OffsetFetchResponse:
    groups: list[OffsetFetchResponseGroup] = []
    while answers:
        groups += [a if isinstance(a, OffsetFetchResponseGroup) else await a for a in answers]
        answers = _fetch_some(left, request, ctx)
    if ctx.api_version >= VERSION_WITH_GROUPS:
        return OffsetFetchResponse(groups=groups)
    return await ctx.turns.run(_of_one_group(*groups))


def _respond(groups: list[OffsetFetchResponseGroup], api_version: int) -> OffsetFetchResponse:
    if api_version >= VERSION_WITH_GROUPS:
        return OffsetFetchResponse(groups=groups)
    return at_once(_of_one_group(*groups))


def _of_one_group(group: OffsetFetchResponseGroup) -> Steps[OffsetFetchResponse]:
    """Convert a group's response to the form before v8. The group gives up its topics."""
    response = OffsetFetchResponse(error_code=group.error_code)
    group.topics.reverse()
    while group.topics:
        topic = group.topics.pop()
        partitions = yield from converted(topic.partitions, _before_groups)
        response.topics.append(OffsetFetchResponseTopic(name=topic.name, partitions=partitions))
        yield
    return response


def _before_groups(partition: OffsetFetchResponsePartitions) -> OffsetFetchResponsePartition:
    return OffsetFetchResponsePartition(
        partition_index=partition.partition_index,
        committed_offset=partition.committed_offset,
        committed_leader_epoch=partition.committed_leader_epoch,
        metadata=partition.metadata,
        error_code=partition.error_code,
    )


def _groups(request: OffsetFetchRequest, api_version: int) -> list[OffsetFetchRequestGroup]:
    """Return the requested groups, converting a single-group request to the v8 form."""
    if api_version >= VERSION_WITH_GROUPS:
        return request.groups
    topics = None
    if request.topics is not None:
        topics = [
            OffsetFetchRequestTopics(name=topic.name, partition_indexes=topic.partition_indexes)
            for topic in request.topics
        ]
    return [OffsetFetchRequestGroup(group_id=request.group_id, topics=topics)]


def _name_topics(
    group: OffsetFetchRequestGroup, ctx: RequestContext
) -> list[OffsetFetchResponseTopics]:
    """Resolve topic ids to names (v10). Remove unknown topics and return their errors."""
    if ctx.api_version < VERSION_WITH_TOPIC_IDS or group.topics is None:
        return []
    known: list[OffsetFetchRequestTopics] = []
    unknown: list[OffsetFetchResponseTopics] = []
    for asked in group.topics:
        topic = ctx.services.image.topics_by_id.get(asked.topic_id)
        if topic is not None:
            asked.name = topic.name
            known.append(asked)
            continue
        unknown.append(
            OffsetFetchResponseTopics(
                topic_id=asked.topic_id,
                partitions=[
                    OffsetFetchResponsePartitions(
                        partition_index=index,
                        committed_offset=INVALID_OFFSET,
                        error_code=ErrorCode.UNKNOWN_TOPIC_ID,
                    )
                    for index in asked.partition_indexes
                ],
            )
        )
    group.topics = known
    return unknown


def _give_id(image: MetadataImage, topic: OffsetFetchResponseTopics) -> bool:
    """Fill in a topic's id (v10). Return False for a deleted topic, which has none."""
    if topic.topic_id == ZERO_UUID and topic.name in image.topics:
        topic.topic_id = image.topics[topic.name].topic_id
    return topic.topic_id != ZERO_UUID
