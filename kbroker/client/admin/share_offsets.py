"""Reads, sets and deletes the start offsets of share groups. The functions raise ClientError."""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.client.errors import check
from kbroker.wire.messages import alter_share_group_offsets as alteration
from kbroker.wire.messages import delete_share_group_offsets as deletion
from kbroker.wire.messages import describe_share_group_offsets as description

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kbroker.client.cluster import Cluster, TopicPartition


class ShareProgress(NamedTuple):
    """How far a share group is in a partition. Both are None before the first acknowledgement."""

    start_offset: int | None
    lag: int | None


async def share_progress(cluster: Cluster, group_id: str) -> dict[TopicPartition, ShareProgress]:
    """Return the progress in each partition for which the group has state."""
    wanted = description.DescribeShareGroupOffsetsRequestGroup(group_id=group_id, topics=None)
    what = f"Cannot fetch the offsets of group {group_id!r}"

    async def fetch() -> dict[TopicPartition, ShareProgress]:
        response = await cluster.ask(
            await cluster.coordinator(group_id),
            description.DescribeShareGroupOffsetsRequest(groups=[wanted]),
            description.DescribeShareGroupOffsetsResponse,
        )
        (group,) = response.groups
        check(group.error_code, what, group.error_message)
        found = {}
        for topic in group.topics:
            for each in topic.partitions:
                # A partition without a leader has an error, which must not hide the others.
                is_known = each.start_offset >= 0 and not each.error_code
                found[topic.topic_name, each.partition_index] = ShareProgress(
                    each.start_offset if is_known else None, each.lag if each.lag >= 0 else None
                )
        return found

    return await cluster.retry(fetch)


def start_offsets(progress: Mapping[TopicPartition, ShareProgress]) -> dict[TopicPartition, int]:
    """Return the start offsets that are known."""
    return {where: start for where, (start, _) in progress.items() if start is not None}


async def set_start_offsets(
    cluster: Cluster, group_id: str, offsets: Mapping[TopicPartition, int]
) -> None:
    """Set the start offsets of a group without members."""
    topics: dict[str, alteration.AlterShareGroupOffsetsRequestTopic] = {}
    for (name, index), offset in offsets.items():
        topic = topics.setdefault(
            name, alteration.AlterShareGroupOffsetsRequestTopic(topic_name=name)
        )
        topic.partitions.append(
            alteration.AlterShareGroupOffsetsRequestPartition(
                partition_index=index, start_offset=offset
            )
        )
    response = await cluster.ask(
        await cluster.coordinator(group_id),
        alteration.AlterShareGroupOffsetsRequest(group_id=group_id, topics=list(topics.values())),
        alteration.AlterShareGroupOffsetsResponse,
    )
    what = f"Cannot set offsets of group {group_id!r}"
    check(response.error_code, what, response.error_message)
    for result in response.responses:
        for each in result.partitions:
            check(each.error_code, what, each.error_message)


async def delete_start_offsets(cluster: Cluster, group_id: str, names: Iterable[str]) -> None:
    """Delete the state that a group without members has for some topics."""
    topics = [deletion.DeleteShareGroupOffsetsRequestTopic(topic_name=each) for each in names]
    response = await cluster.ask(
        await cluster.coordinator(group_id),
        deletion.DeleteShareGroupOffsetsRequest(group_id=group_id, topics=topics),
        deletion.DeleteShareGroupOffsetsResponse,
    )
    what = f"Cannot delete offsets of group {group_id!r}"
    check(response.error_code, what, response.error_message)
    for each in response.responses:
        check(each.error_code, f"{what} for {each.topic_name}", each.error_message)
