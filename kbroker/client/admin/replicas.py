"""Queries brokers about replicas: end offsets, sizes and eligible leaders.

A broker that does not respond quickly is omitted, because users often look at replicas when a
broker is down.
"""

from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import ClientError, Unsupported
from kbroker.client.records.reading import END
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from kbroker.wire.messages.describe_topic_partitions import (
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsRequestCursor,
    DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition,
    TopicRequest,
)
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)

from .cluster_state import list_reassignments
from .log_dirs import describe_log_dirs

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping

    from kbroker.client.cluster import Cluster, Partition, Topic, TopicPartition
    from kbroker.wire.message import Message

    from .cluster_state import Reassignment

    # The ids of brokers that have a replica of each partition.
    type Holders = Mapping[TopicPartition, Iterable[int]]
    # A value for each replica, by partition and broker id.
    type OfReplicas = dict[TopicPartition, dict[int, int]]
    # Queries one broker about its own replicas.
    type Ask = Callable[
        [Cluster, int, Collection[TopicPartition]], Awaitable[dict[TopicPartition, int]]
    ]

PATIENCE_S: Final = 2.0
# Kafka's DEBUGGING_REPLICA_ID, which may also query followers.
LOOKING_REPLICA_ID: Final = -2
MIN_ISR: Final = "min.insync.replicas"
TOPICS_A_REQUEST_MAX: Final = 500


async def end_offsets(cluster: Cluster, holders: Holders) -> OfReplicas:
    """Return the log end offset of each of these replicas."""
    return await _ask_brokers(cluster, holders, _end_offsets)


async def sizes(cluster: Cluster, holders: Holders) -> OfReplicas:
    """Return the size in bytes of each of these replicas."""
    return await _ask_brokers(cluster, holders, _sizes)


async def _ask_brokers(cluster: Cluster, holders: Holders, ask: Ask) -> OfReplicas:
    """Query all brokers concurrently, each about its own replicas."""
    of_broker: dict[int, list[TopicPartition]] = {}
    for partition, brokers in holders.items():
        for broker in brokers:
            of_broker.setdefault(broker, []).append(partition)
    found: OfReplicas = {partition: {} for partition in holders}

    async def ask_one(broker: int, partitions: list[TopicPartition]) -> None:
        with trio.move_on_after(PATIENCE_S):
            try:
                answers = await ask(cluster, broker, partitions)
            except ClientError:
                return  # treated like no response
            for partition, answer in answers.items():
                found[partition][broker] = answer

    async with trio.open_nursery() as nursery:
        for broker, partitions in of_broker.items():
            nursery.start_soon(ask_one, broker, partitions)
    return found


async def _end_offsets(
    cluster: Cluster, broker: int, partitions: Collection[TopicPartition]
) -> dict[TopicPartition, int]:
    topics: dict[str, ListOffsetsTopic] = {}
    for topic, index in partitions:
        topics.setdefault(topic, ListOffsetsTopic(name=topic)).partitions.append(
            ListOffsetsPartition(partition_index=index, timestamp=END)
        )
    request = ListOffsetsRequest(replica_id=LOOKING_REPLICA_ID, topics=list(topics.values()))
    response = await cluster.ask(broker, request, ListOffsetsResponse)
    return {
        (topic.name, found.partition_index): found.offset
        for topic in response.topics
        for found in topic.partitions
        if found.error_code == ErrorCode.NONE
    }


async def _sizes(
    cluster: Cluster, broker: int, partitions: Collection[TopicPartition]
) -> dict[TopicPartition, int]:
    return {
        (replica.topic, replica.partition): replica.size_bytes
        for directory in await describe_log_dirs(cluster, [broker], list(partitions))
        for replica in directory.replicas
        if not replica.is_future
    }


async def ask_being_added(cluster: Cluster) -> dict[TopicPartition, int]:
    """Fetch the reassignments and return `being_added` for them, or {} if that fails."""
    with trio.move_on_after(PATIENCE_S), suppress(ClientError):
        return being_added(await list_reassignments(cluster))
    return {}


def being_added(reassignments: Iterable[Reassignment]) -> dict[TopicPartition, int]:
    """Return the number of replicas that are being added to each partition."""
    return {(each.topic, each.partition): len(each.adding) for each in reassignments}


def replica_count(topic: Topic, partition: Partition, adding: Mapping[TopicPartition, int]) -> int:
    """Count a partition's replicas as Apache Kafka's tools do.

    Replicas that are being added are excluded, because they need not be in sync yet.
    """
    return len(partition.replicas) - adding.get((topic.name, partition.index), 0)


def is_under_replicated(
    topic: Topic, partition: Partition, adding: Mapping[TopicPartition, int]
) -> bool:
    return len(partition.isr) < replica_count(topic, partition, adding)


async def min_isrs(cluster: Cluster, topics: Iterable[str]) -> dict[str, int]:
    """Fetch min.insync.replicas for each topic."""
    found: dict[str, int] = {}
    left = iter(topics)
    while names := list(islice(left, TOPICS_A_REQUEST_MAX)):
        resources = [
            DescribeConfigsResource(
                resource_type=ResourceType.TOPIC, resource_name=name, configuration_keys=[MIN_ISR]
            )
            for name in names
        ]
        request = DescribeConfigsRequest(resources=resources)
        response = await _ask_any(cluster, request, DescribeConfigsResponse)
        for result in response.results:
            for config in result.configs:
                if config.name == MIN_ISR and config.value is not None:
                    found[result.resource_name] = int(config.value)
    return found


async def eligible_leaders(
    cluster: Cluster, partitions: Collection[TopicPartition]
) -> dict[TopicPartition, list[int]]:
    """Fetch each partition's eligible leader replicas (KIP-966), or {} if unsupported.

    These are outside the ISR, but have all acknowledged records.
    """
    described = await describe_partitions(cluster, partitions)
    return {name: each.eligible_leader_replicas or [] for name, each in described.items()}


async def describe_partitions(
    cluster: Cluster, partitions: Collection[TopicPartition]
) -> dict[TopicPartition, DescribeTopicPartitionsResponsePartition]:
    """Describe the partitions with DescribeTopicPartitions, or return {} if it is unsupported."""
    found: dict[TopicPartition, DescribeTopicPartitionsResponsePartition] = {}
    left = set(partitions)
    topics = [TopicRequest(name=name) for name in sorted({topic for topic, _ in partitions})]
    while left:
        topic, index = min(left)
        request = DescribeTopicPartitionsRequest(
            topics=topics,
            cursor=DescribeTopicPartitionsRequestCursor(topic_name=topic, partition_index=index),
        )
        try:
            response = await _ask_any(cluster, request, DescribeTopicPartitionsResponse)
        except Unsupported:
            return {}
        told = {
            (described.name or "", each.partition_index): each
            for described in response.topics
            for each in described.partitions
        }
        found.update((each, told[each]) for each in sorted(left & told.keys()))
        # If the cursor's partition is not in the response, it has been deleted.
        left -= {(topic, index), *told}
    return found


async def _ask_any[ResponseT: Message](
    cluster: Cluster, request: Message, response_class: type[ResponseT]
) -> ResponseT:
    return await cluster.retry(lambda: cluster.ask_any(request, response_class))
