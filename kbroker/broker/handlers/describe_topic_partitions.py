"""DescribeTopicPartitions (key 75), v0 (KIP-966): topics, sorted by name, page by page.

A page has at most `response_partition_limit` partitions, and at most
`max.request.partition.size.limit`. Its cursor says where the next page starts.
"""

from bisect import bisect_left
from typing import TYPE_CHECKING, NamedTuple

from kbroker.broker.errors import refusal
from kbroker.broker.requests.authorized_operations import TOPIC_OPERATIONS
from kbroker.broker.requests.cluster_view import NO_NODE, ClusterView, copies
from kbroker.controller.topic_names import INTERNAL_TOPICS, invalid_topic_name
from kbroker.turns.steps import converted, in_order, keep
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.describe_topic_partitions import (
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsRequestCursor,
    DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponseCursor,
    DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.cluster_view import PartitionCopy
    from kbroker.broker.requests.services import RequestContext
    from kbroker.controller.image.metadata_image import TopicImage
    from kbroker.turns.steps import Steps


class _Paged(NamedTuple):
    """A topic on a page, with copies of its partitions there. `topic` is None if it is unknown."""

    name: str
    topic: TopicImage | None
    partitions: dict[int, PartitionCopy]


async def handle(
    request: DescribeTopicPartitionsRequest,
    ctx: RequestContext,
    is_visible: Callable[[str], bool] | None = None,
) -> DescribeTopicPartitionsResponse:
    if request.cursor is not None:
        _check_cursor(request, request.cursor)
    start_name = "" if request.cursor is None else request.cursor.topic_name
    asked = dict.fromkeys(each.name for each in request.topics) or ctx.services.image.topics
    names = await ctx.turns.run(in_order(asked))
    del names[: bisect_left(names, start_name)]
    if is_visible is not None:
        await ctx.turns.run(keep(names, is_visible))
    # The page is of one moment, as in Kafka.
    view = ClusterView(ctx.services, ctx.connection)
    view.freeze()
    page, cursor = _page(names, request, ctx)
    response = DescribeTopicPartitionsResponse(next_cursor=cursor)
    for name, topic, partitions in page:
        try:
            entry = (
                _unknown(name)
                if topic is None
                else await ctx.turns.run(_known(topic, partitions, view))
            )
        except Exception as error:
            code = refusal(error, f"DescribeTopicPartitions of {name}").code
            entry = DescribeTopicPartitionsResponseTopic(name=name, error_code=code)
        response.topics.append(entry)
        await ctx.turns.step()
    return response


def refuse(
    request: DescribeTopicPartitionsRequest, version: int, code: ErrorCode, message: str | None
) -> DescribeTopicPartitionsResponse:
    return DescribeTopicPartitionsResponse(
        topics=[
            DescribeTopicPartitionsResponseTopic(name=topic.name, error_code=code)
            for topic in request.topics
        ]
    )


def _check_cursor(
    request: DescribeTopicPartitionsRequest, cursor: DescribeTopicPartitionsRequestCursor
) -> None:
    if request.topics and all(each.name != cursor.topic_name for each in request.topics):
        raise RequestError(
            ErrorCode.INVALID_REQUEST,
            "DescribeTopicPartitionsRequest topic list should contain the cursor topic: "
            + cursor.topic_name,
        )
    if cursor.partition_index < 0:
        raise RequestError(
            ErrorCode.INVALID_REQUEST,
            "DescribeTopicPartitionsRequest cursor partition must be valid: "
            f"{cursor.topic_name}-{cursor.partition_index}",
        )


def _page(
    names: list[str], request: DescribeTopicPartitionsRequest, ctx: RequestContext
) -> tuple[list[_Paged], DescribeTopicPartitionsResponseCursor | None]:
    """Copy the partitions of one page, and return them with the cursor of the next."""
    cursor = request.cursor
    limit = min(
        ctx.services.config.max_request_partition_size_limit, request.response_partition_limit
    )
    remaining = max(limit, 1)
    page: list[_Paged] = []
    for name in names:
        if remaining == 0:
            return page, DescribeTopicPartitionsResponseCursor(topic_name=name)
        topic = ctx.services.image.topics.get(name)
        if topic is None:
            if request.topics:  # or else it was deleted since the names were listed
                page.append(_Paged(name, None, {}))
            continue
        start = cursor.partition_index if cursor is not None and name == cursor.topic_name else 0
        count = len(topic.partitions)
        end = min(count, start + remaining)
        partitions = copies(topic.partitions[index] for index in range(start, end))
        page.append(_Paged(name, topic, dict(enumerate(partitions, start))))
        if end < count:
            return page, DescribeTopicPartitionsResponseCursor(topic_name=name, partition_index=end)
        remaining -= max(end - start, 0)
    return page, None


def _known(
    topic: TopicImage, partitions: dict[int, PartitionCopy], view: ClusterView
) -> Steps[DescribeTopicPartitionsResponseTopic]:
    entries = yield from converted(partitions, lambda i: _partition(i, partitions[i], view))
    return DescribeTopicPartitionsResponseTopic(
        name=topic.name,
        topic_id=topic.topic_id,
        is_internal=topic.name in INTERNAL_TOPICS,
        partitions=entries,
        topic_authorized_operations=TOPIC_OPERATIONS,
    )


def _unknown(name: str) -> DescribeTopicPartitionsResponseTopic:
    invalid = invalid_topic_name(name) is not None
    return DescribeTopicPartitionsResponseTopic(
        error_code=(
            ErrorCode.INVALID_TOPIC_EXCEPTION if invalid else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        ),
        name=name,
        is_internal=name in INTERNAL_TOPICS,
        topic_authorized_operations=TOPIC_OPERATIONS,
    )


def _partition(
    index: int, partition: PartitionCopy, view: ClusterView
) -> DescribeTopicPartitionsResponsePartition:
    leader = partition.leader
    return DescribeTopicPartitionsResponsePartition(
        partition_index=index,
        leader_id=NO_NODE if view.node(leader) is None else leader,
        leader_epoch=partition.leader_epoch,
        replica_nodes=partition.replicas,
        isr_nodes=partition.isr,
        eligible_leader_replicas=partition.elr,
        last_known_elr=partition.last_known_elr,
        offline_replicas=view.offline_replicas(partition),
    )
