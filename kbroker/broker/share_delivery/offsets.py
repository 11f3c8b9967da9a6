"""Describes the start offsets and the lag of share groups."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.coordinators.group.share.group import by_topic
from kbroker.broker.coordinators.runtime.peers import until_replaced
from kbroker.broker.coordinators.share.apis import SUMMARY
from kbroker.broker.coordinators.share.shard import UNSET
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsResponsePartition as PartitionResult,
)
from kbroker.wire.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsResponseTopic as TopicResult,
)
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsTopic,
)
from kbroker.wire.messages.read_share_group_state_summary import PartitionData

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.share.group import PartitionId
    from kbroker.controller.image.metadata_image import TopicImage
    from kbroker.wire.messages.describe_share_group_offsets import (
        DescribeShareGroupOffsetsRequestGroup,
    )

    from .context import ShareContext
    from .group_state import GroupState
    from .persister import Persister

    Ends = dict[PartitionId, int | RequestError]

LATEST_TIMESTAMP: Final = -1


class ShareOffsets:
    """Joins the summaries of share coordinators with the end offsets of partition leaders."""

    def __init__(
        self, context: ShareContext, persister: Persister, group_state: GroupState
    ) -> None:
        self._context = context
        self._persister = persister
        self._group_state = group_state

    async def describe(self, group: DescribeShareGroupOffsetsRequestGroup) -> list[TopicResult]:
        """Describe the named partitions, or all that have state. Raises RequestError."""
        image = self._context.image
        if group.topics is None:
            return await self._describe(
                group.group_id, await self._group_state.initialized(group.group_id)
            )
        wanted: dict[bytes, list[int]] = {}
        unknown = []
        for topic in group.topics:
            if known := image.topics.get(topic.topic_name):
                wanted.setdefault(known.topic_id, []).extend(topic.partitions)
            else:
                partitions = [
                    PartitionResult(partition_index=each, start_offset=UNSET)
                    for each in topic.partitions
                ]
                unknown.append(TopicResult(topic_name=topic.topic_name, partitions=partitions))
        return await self._describe(group.group_id, wanted) + unknown

    async def _describe(self, group_id: str, wanted: dict[bytes, list[int]]) -> list[TopicResult]:
        known = self._context.image.topics_by_id
        topics = {each: known[each] for each in wanted if each in known}
        parts = {
            (each, index): PartitionData(partition=index)
            for each in topics
            for index in wanted[each]
        }
        if parts and not group_id:
            raise RequestError(ErrorCode.INVALID_GROUP_ID)
        summaries = await self._persister.send(SUMMARY, group_id, parts)
        started = [
            place
            for place, each in summaries.items()
            if not each.error_code
            and UNSET not in (each.start_offset, each.delivery_complete_count)
        ]
        ends: Ends = {}
        await self._find_ends(ends, topics, started)
        results = {
            each: TopicResult(topic_name=topics[each].name, topic_id=each) for each in topics
        }
        for (topic_id, index), summary in summaries.items():
            result = PartitionResult(partition_index=index)
            end = ends.get((topic_id, index))
            if isinstance(end, RequestError):
                result.error_code, result.error_message = end.code, end.code.message
            elif summary.error_code:
                result.start_offset = UNSET
            else:
                result.start_offset, result.leader_epoch = (
                    summary.start_offset,
                    summary.leader_epoch,
                )
                if end is not None:
                    lag = end - summary.start_offset - summary.delivery_complete_count
                    result.lag = (lag + 2**63) % 2**64 - 2**63  # a start offset can be any int64
            results[topic_id].partitions.append(result)
        return list(results.values())

    async def _find_ends(
        self, ends: Ends, topics: dict[bytes, TopicImage], places: list[PartitionId]
    ) -> None:
        """Put the partitions' end offsets into `ends`. All leaders are asked at once."""
        ends |= dict.fromkeys(places, RequestError(ErrorCode.LEADER_NOT_AVAILABLE))
        remote: dict[int, list[PartitionId]] = {}
        for place in places:
            replica = self._context.table.get_by_id(*place)
            if replica is not None and replica.is_leader:
                if not replica.is_behind:
                    ends[place] = replica.high_watermark
            elif (leader := self._context.leader_of(place)) >= 0:
                remote.setdefault(leader, []).append(place)

        async def ask(leader: int, led: list[PartitionId]) -> None:
            def is_replaced() -> bool:
                return any(self._context.leader_of(each) != leader for each in led)

            with until_replaced(self._context.peers, is_replaced):
                try:
                    ends.update(await self._ask_leader(leader, topics, led))
                except RequestError as error:
                    ends.update(dict.fromkeys(led, error))
            if is_replaced():
                await self._find_ends(ends, topics, led)

        async with trio.open_nursery() as nursery:
            for leader, led in remote.items():
                nursery.start_soon(ask, leader, led)

    async def _ask_leader(
        self, leader: int, topics: dict[bytes, TopicImage], places: list[PartitionId]
    ) -> Ends:
        request = ListOffsetsRequest(replica_id=-1)
        for topic_id, indexes in by_topic(places):
            partitions = [
                ListOffsetsPartition(partition_index=each, timestamp=LATEST_TIMESTAMP)
                for each in indexes
            ]
            request.topics.append(
                ListOffsetsTopic(name=topics[topic_id].name, partitions=partitions)
            )
        response = await self._context.peers.ask(leader, request)
        ids = {topic.name: topic_id for topic_id, topic in topics.items()}
        return {
            (ids[topic.name], each.partition_index): (
                RequestError(ErrorCode(each.error_code)) if each.error_code else each.offset
            )
            for topic in response.topics
            for each in topic.partitions
        }
