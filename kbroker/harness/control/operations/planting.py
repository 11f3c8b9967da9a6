"""Creates the topics of the seed (the file of initial records), and writes its records."""

import logging
from typing import Final

from kbroker.client.admin.configs import Change, Resource, alter_configs, describe_configs
from kbroker.client.admin.retention import expires_soon, retention_by_timestamp
from kbroker.client.admin.topics import add_partitions
from kbroker.client.cluster import Cluster, TopicPartition
from kbroker.client.records.reading import BEGINNING, END, offsets_for
from kbroker.common.clock import SystemClock
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.seed import Extent, Seed
from kbroker.wire.codes import ConfigOperation, ConfigSource, ResourceType

from .records import partitions_of
from .topics import create_all
from .writing import offsets_needed, write_entries

_COARSE_RETENTIONS: Final = ("log.retention.hours", "log.retention.minutes")
_EXPIRED: Final = (
    "The records of topic %r have expired or were deleted, and it is not seeded again. To seed it, "
    'delete the topic. To keep its records, give it "configs": {"retention.ms": -1} in the seed.'
)
_INCOMPLETE: Final = (
    "The seed is incomplete: topic %r has only %s of the %s offsets that the seed fills. An "
    "earlier start failed or was interrupted, or the seed has grown since. To seed it, delete the "
    "topic and start again. That also deletes the records that clients have written to it."
)
_SKIPPED: Final = (
    "The seed's records were not written to the topics that already have records: %s. If you have "
    "edited them, delete the topic and start again."
)

logger = logging.getLogger("kbroker.seed")


async def plant_seed(hub: Hub) -> None:
    """Create the topics of the seed (the file of initial records), and write its records.

    A topic that has ever been written to gets no records, and is named in a warning. The
    end offsets tell whether an earlier start wrote only a part of them.
    """
    seed = hub.seed
    if not seed.topics and seed.plant_schemas is None:
        return
    if seed.topics:
        await create_all(hub, seed.topics)
    counts = {each.name: each.partitions for each in reversed(seed.topics)}
    async with hub.client() as cluster:
        unwritten = await _unwritten_topics(cluster, seed)
        records = seed.records
        if (plant := seed.plant_schemas) is not None:
            wanted = [each for each in unwritten if each in records]
            records = await plant(cluster, hub.spread_metadata, wanted) or records
        for topic in unwritten:
            if (extent := seed.extents.get(topic)) is not None:
                await _fit(hub, cluster, topic, extent, may_grow=counts[topic] is None)
            if topic in records:
                await write_entries(hub, cluster, topic, records[topic])


async def _unwritten_topics(cluster: Cluster, seed: Seed) -> list[str]:
    """List the topics of the seed's records that were never written to, and warn of the others."""
    unwritten, skipped = [], []
    for topic in {**seed.records, **seed.extents}:
        ends = await _offsets(cluster, topic, END)
        if not (count := sum(ends.values())):
            unwritten.append(topic)
        elif count < (needed := offsets_needed(seed.records.get(topic, ()), len(ends))):
            logger.warning(_INCOMPLETE, topic, f"{count:,}", f"{needed:,}")
        elif ends == await _offsets(cluster, topic, BEGINNING):
            logger.warning(_EXPIRED, topic)
        elif topic in seed.records:
            skipped.append(f"{topic} (offsets used: {count:,}, in the seed: {needed:,})")
    if skipped:
        logger.warning(_SKIPPED, ", ".join(skipped))
    return unwritten


async def _offsets(cluster: Cluster, topic: str, timestamp: int) -> dict[TopicPartition, int]:
    partitions = await partitions_of(cluster, topic, None)
    return await offsets_for(cluster, dict.fromkeys(partitions, timestamp))


async def _fit(hub: Hub, cluster: Cluster, topic: str, extent: Extent, *, may_grow: bool) -> None:
    """Give a topic the partitions and the retention that the records about to be written need."""
    if may_grow and len(cluster.topics[topic].partitions) < extent.partition_count:
        await add_partitions(cluster, topic, extent.partition_count)
        await hub.spread_metadata()
        await cluster.refresh([topic])
    if extent.oldest_ms is not None:
        await _retain(hub, cluster, topic, SystemClock().wall_ms() - extent.oldest_ms)


async def _retain(hub: Hub, cluster: Cluster, topic: str, age_ms: int) -> None:
    """Extend a topic's retention by `age_ms` if a record of that age would expire soon.

    If the user has configured the retention, log a warning instead.
    """
    if (retention := await retention_by_timestamp(cluster, topic)) is None:
        return
    if not expires_soon(age_ms, retention_ms := int(retention.value or 0)):
        return
    # A topic reports the default as its source if the broker is given hours or minutes.
    node = Resource(ResourceType.BROKER, str(cluster.leader(topic, 0)))
    of_node = (await describe_configs(cluster, [node]))[node]
    settings = [retention, *(each for each in of_node if each.name in _COARSE_RETENTIONS)]
    if all(each.source == ConfigSource.DEFAULT_CONFIG for each in settings):
        change = Change(ConfigOperation.SET, retention.name, str(retention_ms + age_ms))
        resource = Resource(ResourceType.TOPIC, topic)
        await alter_configs(cluster, resource, [change], validate_only=False)
        await hub.spread_metadata()
    else:
        logger.warning(
            "The seed has a record for topic %r that is %d ms old, and its retention.ms is %d, so "
            "the record may be deleted soon. To keep it, give the topic the config "
            "retention.ms=-1.",
            *(topic, age_ms, retention_ms),
        )
