"""The output of `kafka-topics --describe`."""

from typing import TYPE_CHECKING

from kbroker.client.admin.cluster_state import list_reassignments
from kbroker.client.admin.configs import Resource, describe_configs
from kbroker.client.admin.replicas import (
    MIN_ISR,
    being_added,
    describe_partitions,
    is_under_replicated,
    replica_count,
)
from kbroker.client.errors import BrokerError
from kbroker.common.java_order import hash_map_order, string_hash
from kbroker.wire.codes import ConfigSource, ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.uuids import uuid_text

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.client.admin.cluster_state import Reassignment
    from kbroker.client.admin.configs import Config
    from kbroker.client.cluster import Cluster, Partition, Topic, TopicPartition


async def print_topics(
    cluster: Cluster,
    topics: Sequence[Topic],
    filters: Sequence[str],
    *,
    only_overrides: bool,
    with_elr: bool,
) -> None:
    """Describe topics, or if there are `filters`, the partitions that pass any of them."""
    resources = [Resource(ResourceType.TOPIC, topic.name) for topic in topics]
    configs = await describe_configs(cluster, resources, by_name=False)
    partitions = [(topic.name, each.index) for topic in topics for each in topic.partitions]
    described = await describe_partitions(cluster, partitions if with_elr else ())
    moves = await _reassignments(cluster)
    adding = being_added(moves.values())
    for topic in hash_map_order(topics, lambda each: string_hash(each.name), len(topics)):
        keys = configs[Resource(ResourceType.TOPIC, topic.name)]
        overrides = _overrides(keys)
        if not filters and (overrides or not only_overrides):
            print(
                f"Topic: {topic.name}\tTopicId: {uuid_text(topic.topic_id)}"
                f"\tPartitionCount: {len(topic.partitions)}"
                f"\tReplicationFactor: {replica_count(topic, topic.partitions[0], adding)}"
                f"\tConfigs: {overrides}"
            )
        min_isr = next((int(key.value) for key in keys if key.name == MIN_ISR and key.value), 1)
        for partition in () if only_overrides else topic.partitions:
            passes = {
                "under-replicated-partitions": is_under_replicated(topic, partition, adding),
                "under-min-isr-partitions": partition.leader < 0 or len(partition.isr) < min_isr,
                "at-min-isr-partitions": len(partition.isr) == min_isr,
                "unavailable-partitions": partition.leader not in cluster.node_ids,
            }
            if filters and not any(passes[name] for name in filters):
                continue
            name = (topic.name, partition.index)
            found = described.get(name)
            elr = "N/A" if found is None else _ids(found.eligible_leader_replicas or ())
            last_elr = "N/A" if found is None else _ids(found.last_known_elr or ())
            line = _partition_line(topic, partition, moves.get(name))
            print(f"{line}\tElr: {elr}\tLastKnownElr: {last_elr}")


async def _reassignments(cluster: Cluster) -> dict[TopicPartition, Reassignment]:
    """Return the ongoing reassignments, or none if the user may describe topics only."""
    try:
        return {(each.topic, each.partition): each for each in await list_reassignments(cluster)}
    except BrokerError as error:
        if error.code is not ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
            raise
        return {}


def _overrides(configs: Sequence[Config]) -> str:
    return ",".join(
        f"{config.name}={'null' if config.value is None else config.value}"
        for config in hash_map_order(configs, lambda each: string_hash(each.name))
        if config.source is not ConfigSource.DEFAULT_CONFIG
    )


def _partition_line(topic: Topic, partition: Partition, move: Reassignment | None) -> str:
    line = (
        f"\tTopic: {topic.name}\tPartition: {partition.index}"
        f"\tLeader: {'none' if partition.leader < 0 else partition.leader}"
        f"\tReplicas: {_ids(partition.replicas)}\tIsr: {_ids(partition.isr)}"
    )
    if move is not None:
        line += f"\tAdding Replicas: {_ids(move.adding)}\tRemoving Replicas: {_ids(move.removing)}"
    return line


def _ids(brokers: Iterable[int]) -> str:
    return ",".join(map(str, brokers))
