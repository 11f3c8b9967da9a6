"""Creates the topics of the seed (the file of initial records), and writes the records they lack.

`seeded/` decides which those are. If a topic conflicts with the seed, no record is written.
"""

import json
import logging
from typing import TYPE_CHECKING

from kbroker.client.admin.retention import expires_soon, retention_by_timestamp, set_retention
from kbroker.client.admin.topics import add_partitions, delete_topic
from kbroker.common.clock import SystemClock
from kbroker.common.text import count_text
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.seed import extent_of
from kbroker.wire.codes import ConfigSource

from .seeded.comparing import Comparison, Conflict
from .seeded.notes import open_notes
from .topics import create_all
from .writing import write_entries, write_exported

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster
    from kbroker.common.inputs import TopicArgument
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.seed import Extent

    from .seeded.comparing import Plan
    from .seeded.notes import Notes

logger = logging.getLogger("kbroker.seed")


async def plant_seed(hub: Hub) -> None:
    """Create the seed's topics, and write its new records. Raises ControlError or ClientError."""
    seed = hub.seed
    if not seed.paths and not seed.extents and not seed.records:  # only the topics of options
        if seed.topics:
            await create_all(hub, seed.topics)
        return
    async with open_notes(hub) as notes:
        if seed.topics:
            await create_all(hub, seed.topics)
        async with hub.client() as cluster:
            await notes.forget_deleted(cluster)
            topics = {each.name: each for each in reversed(seed.topics)}
            plans = await _plans(hub, cluster, topics, notes)
            for name, plan in plans.items():
                if (extent := _extent(seed.extents.get(name), plan)) is not None:
                    if name in seed.exported:  # `write_exported` keeps its old records
                        extent = extent._replace(oldest_ms=None)
                    await _fit(hub, cluster, topics[name], extent, is_empty=plan.is_empty)
            records, wanted = seed.records, [name for name, plan in plans.items() if plan.indexes]
            if (plant := seed.plant_schemas) is not None:
                records = await plant(hub, cluster, wanted) or records
            await notes.add({e.topic_id: e.note_after for e in plans.values() if not e.indexes})
            for name in wanted:
                plan = plans[name]
                await notes.add({plan.topic_id: plan.note_before})
                entries = [records[name][i] for i in plan.indexes]
                if name in seed.exported:
                    may_expire = name in seed.extents and seed.extents[name].oldest_ms is None
                    await write_exported(hub, cluster, name, entries, may_expire=may_expire)
                else:
                    await write_entries(hub, cluster, name, entries)
                await notes.add({plan.topic_id: plan.note_after})


async def _plans(
    hub: Hub, cluster: Cluster, topics: dict[str, TopicArgument], notes: Notes
) -> dict[str, Plan]:
    """Compare the topics with the seed. Raises ControlError, or replaces those that conflict."""
    seed, comparison = hub.seed, Comparison(cluster, hub.seed)
    # A topic that has no records yet needs a note too, in case the seed gains some.
    names = {**seed.records, **seed.extents, **(topics if notes.are_kept else {})}
    plans: dict[str, Plan | None] = dict.fromkeys(names)
    conflicts: dict[str, Conflict] = {}
    for name in names:
        try:
            plans[name] = plan = await comparison.plan(name, notes.by_id)
            if plan is not None and name in seed.extents:
                _check_partitions(cluster, topics[name], seed.extents[name])
        except Conflict as error:
            conflicts[name] = error
    if refused := [name for name in conflicts if name not in notes.reseeded]:
        facts = " ".join(f"Topic {name!r} has {conflicts[name]}." for name in refused)
        raise ControlError(
            f"{facts} To delete such a topic with all its records and seed it again, repeat this "
            f"start with --set kbroker.topics.reseed={','.join(conflicts)}. To keep it as it is, "
            "remove its records from the seed."
        )
    for name, conflict in conflicts.items():
        logger.warning("Topic %r has %s, so it is deleted and seeded again.", name, conflict)
        await delete_topic(cluster, name)
        await hub.spread_metadata()
        await create_all(hub, [topics[name]])
        await cluster.refresh([name])
        plans[name] = await comparison.plan(name, notes.by_id)
    return {name: plan for name, plan in plans.items() if plan is not None}


def _check_partitions(cluster: Cluster, topic: TopicArgument, extent: Extent) -> None:
    count = len(cluster.topics[topic.name].partitions)
    if count < extent.partition_count <= (topic.partitions or 0):
        raise Conflict(f"{count_text(count, 'partition')}, but the seed's records name more")


def _extent(whole: Extent | None, plan: Plan) -> Extent | None:
    """Return what the entries that are about to be written need."""
    if whole is None or plan.is_empty:
        return whole
    extent = extent_of([plan.encoded[each] for each in plan.indexes])
    return extent._replace(oldest_ms=None) if whole.oldest_ms is None else extent


async def _fit(
    hub: Hub, cluster: Cluster, described: TopicArgument, extent: Extent, *, is_empty: bool
) -> None:
    """Give a topic the partitions and the retention that the records about to be written need."""
    topic, count, configs = described
    if count is None and len(cluster.topics[topic].partitions) < extent.partition_count:
        await add_partitions(cluster, topic, extent.partition_count)
        await hub.spread_metadata()
        await cluster.refresh([topic])
    if extent.oldest_ms is not None:
        # An earlier start may have raised the retention, for the records that it wrote.
        may_extend = not is_empty and "retention.ms" not in configs
        age_ms = SystemClock().wall_ms() - extent.oldest_ms
        await _retain(hub, cluster, topic, age_ms, may_extend=may_extend)


async def _retain(hub: Hub, cluster: Cluster, topic: str, age_ms: int, *, may_extend: bool) -> None:
    """Extend a topic's retention by `age_ms` if a record of that age would expire soon.

    If the topic has a retention of its own, raise ControlError for a record that is past it, unless
    `may_extend` allows extending that too.
    """
    if (retention := await retention_by_timestamp(cluster, topic)) is None:
        return
    if not expires_soon(age_ms, retention_ms := int(retention.value or 0)):
        return
    if may_extend or retention.source != ConfigSource.DYNAMIC_TOPIC_CONFIG:
        await set_retention(cluster, topic, retention_ms + age_ms)
        await hub.spread_metadata()
        return
    facts = (
        f"The seed has a record for topic {topic!r} that is {age_ms} ms old, and its retention.ms "
        f"is {retention_ms}. To keep it, give the topic the config retention.ms=-1."
    )
    if age_ms >= retention_ms:
        line = json.dumps({"topic": topic, "allow_expired": True})
        raise ControlError(f"{facts} To let it be deleted, describe the topic with {line}.")
    logger.warning("%s Otherwise it may be deleted soon.", facts)
