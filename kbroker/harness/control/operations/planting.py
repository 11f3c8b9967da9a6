"""Creates the topics of the seed (the file of initial records), and writes its records.

A topic that has ever been written to gets no records. The start fails unless it has got those of
the seed, all of them and as they are now. Nodes whose data outlives them keep notes of that.
"""

from __future__ import annotations

import json
import logging
from collections import Counter
from typing import TYPE_CHECKING, Final

from kbroker.client.admin.retention import expires_soon, retention_by_timestamp, set_retention
from kbroker.client.admin.topics import add_partitions
from kbroker.client.records.reading import BEGINNING, END, Isolation, Reader, offsets_for
from kbroker.common.clock import SystemClock
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.node import ask_all
from kbroker.harness.control.seed import records_of
from kbroker.wire.codes import ConfigSource

from .records import partitions_of
from .text_digests import text_digests
from .topics import create_all
from .writing import offsets_needed, write_entries

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.harness.control.calls import SeedNotes
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.seed import Extent, Seed

_EXPIRED: Final = (
    "The records of topic %r have expired or were deleted, and it is not seeded again. To seed it, "
    'delete the topic. To keep its records, give it "configs": {"retention.ms": -1} in the seed.'
)
_UNCOMPARED: Final = (
    "Topic %r already has records, which cannot be compared with the seed's, so it is not seeded. "
    "If you have edited the seed, delete the topic and start again."
)
_INCOMPLETE: Final = "only a part of the seed's records, as after an interrupted or failed start"
_EDITED: Final = "other records than the seed, as after an edit of the seed"

logger = logging.getLogger("kbroker.seed")


async def plant_seed(hub: Hub) -> None:
    """Create the seed's topics, and write its records. Raises ControlError or ClientError."""
    seed = hub.seed
    if not seed.topics and seed.plant_schemas is None:
        return
    if seed.topics:
        await create_all(hub, seed.topics)
    counts = {each.name: each.partitions for each in reversed(seed.topics)}
    stored = await ask_all(hub.select(None), Calls.read_seed_notes) if seed.records else {}
    keepers = [hub.nodes[node_id] for node_id, each in stored.items() if each is not None]
    notes = {key: digest for each in stored.values() for key, digest in (each or {}).items()}
    found = text_digests(seed.paths) if keepers else {}
    current = {topic: each[-1] for topic, each in found.items()}
    async with hub.client() as cluster:

        async def note(digests: dict[str, str]) -> None:
            new = {cluster.topics[name].topic_id.hex(): each for name, each in digests.items()}
            if not new.items() <= notes.items():
                notes.update(new)
                await ask_all(keepers, Calls.write_seed_notes, notes=notes)

        if notes:  # those of deleted topics would pile up with each reset
            await cluster.refresh(None)
            ids = {each.topic_id.hex() for each in cluster.topics.values()}
            notes = {key: digest for key, digest in notes.items() if key in ids}
        unwritten = await _unwritten_topics(cluster, seed, notes, current)
        for topic in unwritten:
            if (extent := seed.extents.get(topic)) is not None:
                await _fit(hub, cluster, topic, extent, may_grow=counts[topic] is None)
        records, wanted = seed.records, [each for each in unwritten if each in seed.records]
        if (plant := seed.plant_schemas) is not None:
            records = await plant(cluster, hub.spread_metadata, wanted) or records
        await note({t: d for t, d in current.items() if t in seed.records and t not in wanted})
        for topic in wanted:
            await note({topic: ""})
            await write_entries(hub, cluster, topic, records[topic])
            await note({topic: current.get(topic, "")})


async def _unwritten_topics(
    cluster: Cluster, seed: Seed, notes: SeedNotes, digests: dict[str, str]
) -> list[str]:
    """List the seed's topics that were never written to. Raises ControlError if another differs."""
    unwritten = []
    for topic in {**seed.records, **seed.extents}:
        ends = await _offsets(cluster, topic, END)
        if not any(ends.values()):
            unwritten.append(topic)
            continue
        noted = notes.get(cluster.topics[topic].topic_id.hex())
        is_edited = noted and noted != digests.get(topic)
        if topic in seed.records and (
            problem := _EDITED if is_edited else await _problem(cluster, seed, topic, noted, ends)
        ):
            raise ControlError(
                f"Topic {topic!r} has {problem}. To seed it again, start with an empty data "
                "directory, or start without the seed and delete the topic. To keep it as it is, "
                "remove its records from the seed."
            )
        if ends == await _offsets(cluster, topic, BEGINNING):
            logger.warning(_EXPIRED, topic)
    return unwritten


async def _problem(
    cluster: Cluster, seed: Seed, topic: str, noted: str | None, ends: dict[TopicPartition, int]
) -> str | None:
    """Say what a written topic has in place of the seed's records, or return None."""
    entries = seed.records[topic]
    # The records may have been written when the topic had fewer partitions, and so fewer markers.
    spare = sum(ends.values()) - min(offsets_needed(entries, each) for each in {1, len(ends)})
    if noted == "" or spare < 0:
        return _INCOMPLETE
    if noted is not None:
        return None
    # Clients, another node or an earlier release have filled the topic.
    missing = Counter((each.key, each.value) for each in records_of(entries))
    unread = spare + missing.total()
    starts = await _offsets(cluster, topic, BEGINNING)
    for where, end in ends.items():
        reader = Reader(cluster, {where: starts[where]}, Isolation.READ_UNCOMMITTED, BEGINNING)
        while missing and (position := reader.positions[where]) < end:
            for batch in await reader.read(0):
                unread -= len(batch)
                for content in ((each.key, each.value) for each in batch):
                    if (left := missing.pop(content, 0) - 1) > 0:
                        missing[content] = left
            if reader.positions[where] == position:
                break  # compaction has removed the last batches
    # Deleted records may have been the seed's, and a schema may have changed their bytes.
    if missing.total() > max(unread, 0) and not seed.schemas:
        return _EDITED
    if missing:
        logger.warning(_UNCOMPARED, topic)
    return None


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

    If the topic has a retention of its own, raise ControlError for a record that is past it.
    """
    if (retention := await retention_by_timestamp(cluster, topic)) is None:
        return
    if not expires_soon(age_ms, retention_ms := int(retention.value or 0)):
        return
    if retention.source != ConfigSource.DYNAMIC_TOPIC_CONFIG:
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
