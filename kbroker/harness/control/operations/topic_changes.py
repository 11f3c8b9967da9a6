"""Changes a topic that exists, by Kafka's own admin requests."""

from typing import Annotated

from kbroker.client.admin import topics
from kbroker.client.admin.configs import Change, Resource, alter_configs, describe_configs
from kbroker.client.cluster import Cluster
from kbroker.client.errors import BrokerError
from kbroker.client.records.reading import END, offsets_for
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.signatures import About
from kbroker.wire.codes import ConfigOperation, ConfigSource, ResourceType
from kbroker.wire.errors import ErrorCode

from .parameters import OnlyPartition, Topic
from .records import partitions_of
from .waits import for_topic


async def add_partitions(
    hub: Hub,
    topic: Topic,
    more: Annotated[int, About("how many partitions to add", 1, 10_000)] = 1,
) -> None:
    """Add partitions to a topic, and wait until they have leaders."""
    async with hub.changing_metadata() as cluster:
        total = len(await partitions_of(cluster, topic, None)) + more
        await topics.add_partitions(cluster, topic, total)
    await for_topic(hub, topic, total)


async def delete_records(
    hub: Hub,
    topic: Topic,
    partition: OnlyPartition = None,
    before: Annotated[int | None, About("only those below this offset; all if left out")] = None,
) -> None:
    """Delete the oldest records of a topic, as kafka-delete-records.sh does."""
    await hub.wait_for_leaders()
    async with hub.client() as cluster:
        partitions = await partitions_of(cluster, topic, partition)
        ends = await offsets_for(cluster, dict.fromkeys(partitions, END))
        for (_, index), end in ends.items():
            if before is not None and before > end:
                raise InvalidArgument(f"{topic}-{index} ends at offset {end}, below {before}.")
        wanted = ends if before is None else dict.fromkeys(partitions, before)
        for failure in (await topics.delete_records(cluster, wanted)).failures:
            raise failure


async def recreate(hub: Hub, topic: Topic) -> None:
    """Delete a topic, and create it again: empty, with a new id, and otherwise as it was."""
    resource = Resource(ResourceType.TOPIC, topic)
    async with hub.changing_metadata() as cluster:
        old = await cluster.topic(topic, needs_leaders=False)
        if old.is_internal:
            raise InvalidArgument(f"Topic {topic!r} is internal. Use reset.")
        configs = await own_configs(cluster, topic)
        replicas = [each.replicas for each in old.partitions]
        await topics.delete_topic(cluster, topic)
        try:
            await topics.create_topic(cluster, topic, None, None, configs, assignment=replicas)
        except BrokerError as error:
            if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
                raise
            await hub.spread_metadata()
            await _complete(cluster, resource, len(replicas), configs)
    await for_topic(hub, topic, len(replicas))


async def own_configs(cluster: Cluster, topic: str) -> dict[str, str]:
    """Return the configs that are set on a topic itself."""
    resource = Resource(ResourceType.TOPIC, topic)
    return {
        each.name: each.value or ""
        for each in (await describe_configs(cluster, [resource]))[resource]
        if each.source is ConfigSource.DYNAMIC_TOPIC_CONFIG
    }


async def _complete(cluster: Cluster, topic: Resource, count: int, configs: dict[str, str]) -> None:
    """Add the missing partitions and configs to a topic that a client auto-created first."""
    if len(await partitions_of(cluster, topic.name, None)) < count:
        await topics.add_partitions(cluster, topic.name, count)
    if changes := [Change(ConfigOperation.SET, key, value) for key, value in configs.items()]:
        await alter_configs(cluster, topic, changes, validate_only=False)
