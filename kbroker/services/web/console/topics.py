"""Lists, describes, creates, configures, empties and deletes topics.

A partition's size is that of its largest replica.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict
from typing import Annotated

from kbroker.client.admin.configs import Change, Resource, alter_configs, describe_configs
from kbroker.client.admin.log_dirs import describe_log_dirs
from kbroker.client.admin.topics import create_topic, delete_records, delete_topic, is_internal
from kbroker.client.cluster import Partition, TopicPartition
from kbroker.client.errors import BrokerError
from kbroker.client.records.reading import BEGINNING, END, leaders_offsets
from kbroker.common.inputs import PARTITION_COUNT_MAX
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.operations.parameters import Topic
from kbroker.harness.control.operations.records import partitions_of
from kbroker.harness.control.signatures import About
from kbroker.wire.codes import ConfigOperation, ResourceType
from kbroker.wire.errors import ErrorCode

from .context import Context, Page, Search, matches, paged
from .lag import readers
from .units import plain, readable, units_of


async def listing(
    context: Context,
    search: Search = "",
    internal: Annotated[bool, About("include internal topics")] = False,
    page: Page = 1,
) -> Fields:
    """List the topics with their health, sizes, record counts and groups."""
    await context.cluster.refresh(None)
    found = [
        topic
        for name, topic in sorted(context.cluster.topics.items())
        if matches(search, name) and (internal or not is_internal(topic))
    ]
    topics, pager = paged(found, page)
    shown = [(topic.name, each.index) for topic in topics for each in topic.partitions]
    sizes: Counter[str] = Counter()
    for (name, _), size in (await _sizes(context, shown)).items():
        sizes[name] += size
    offsets = await _offsets(context, shown)
    groups = None
    with context.optional("the groups of the topics"):
        groups = await readers(context)
    rows = [
        {
            "name": topic.name,
            "replicas": max((len(each.replicas) for each in topic.partitions), default=0),
            "size": sizes.get(topic.name),
            "records": _count([offsets[topic.name, each.index] for each in topic.partitions]),
            "groups": None if groups is None else [g.group_id for g in groups.get(topic.name, ())],
            **health(topic.partitions),
        }
        for topic in topics
    ]
    return {"rows": rows, **pager}


async def partitions(context: Context, topic: Topic, page: Page = 1) -> Fields:
    """Describe the partitions of a topic with their leaders, ISRs, offsets and sizes."""
    cluster = context.cluster
    shown, pager = paged((await cluster.topic(topic, needs_leaders=False)).partitions, page)
    rows = {(topic, each.index): asdict(each) for each in shown}
    for where, offsets in (await _offsets(context, list(rows))).items():
        rows[where] |= {**offsets, "records": _count([offsets])}
    sizes = await _sizes(context, list(rows))
    return {"rows": [row | {"size": sizes.get(where)} for where, row in rows.items()], **pager}


async def configs(context: Context, topic: Topic) -> Fields:
    """List the configs of a topic, its own first."""
    resource = Resource(ResourceType.TOPIC, topic)
    found = (await describe_configs(context.cluster, [resource]))[resource]
    found.sort(key=lambda each: each.source)
    rows = [
        {
            "name": each.name,
            "value": each.value,
            "readable": readable(each.name, each.value),
            "units": list(units_of(each.name)),
            "source": each.source.name,
            "is_read_only": each.is_read_only,
        }
        for each in found
    ]
    return {"rows": rows}


async def configure(
    context: Context,
    topic: Topic,
    name: Annotated[str, About("the name of the config")],
    value: Annotated[str | None, About("the value, or none for the default")] = None,
) -> None:
    """Set or remove one config of a topic."""
    if value is None:
        change = Change(ConfigOperation.DELETE, name, None)
    else:
        change = Change(ConfigOperation.SET, name, plain(name, value))
    resource = Resource(ResourceType.TOPIC, topic)
    await alter_configs(context.cluster, resource, [change], validate_only=False)


async def create(
    context: Context,
    topic: Topic,
    partitions: Annotated[int | None, About("how many", 1, PARTITION_COUNT_MAX)] = None,
    replicas: Annotated[int | None, About("the replication factor", 1, 2**15 - 1)] = None,
    configs: Annotated[str, About("lines of NAME=VALUE")] = "",
) -> None:
    """Create a topic."""
    settings = {name: plain(name, value) for name, value in parse_pairs(configs, "config")}
    await create_topic(context.cluster, topic, partitions, replicas, settings)


async def empty(context: Context, topic: Topic) -> None:
    """Delete all records of a topic."""
    wanted = await partitions_of(context.cluster, topic, None)
    outcomes = await delete_records(context.cluster, dict.fromkeys(wanted, END))
    for failure in outcomes.failures:
        if isinstance(failure, BrokerError) and failure.code is ErrorCode.POLICY_VIOLATION:
            raise ControlError("Kafka empties a topic only if its cleanup.policy includes delete.")
        raise ControlError(f"Emptied {len(outcomes.done)} of {len(wanted)} partitions. {failure}")


async def delete(context: Context, topic: Topic) -> None:
    """Delete a topic."""
    await delete_topic(context.cluster, topic)


def parse_pairs(text: str, what: str) -> list[tuple[str, str]]:
    """Parse lines of NAME=VALUE. Raises InvalidArgument if a line is neither that nor blank."""
    pairs = []
    for line in filter(str.strip, text.split("\n")):
        name, equals, value = line.partition("=")
        if not equals or not name.strip():
            raise InvalidArgument(f"The {what} {line!r} is not NAME=VALUE.")
        pairs.append((name.strip(), value))
    return pairs


def health(partitions: Sequence[Partition]) -> Fields:
    led = [each for each in partitions if each.leader >= 0]
    return {
        "partitions": len(partitions),
        "offline": len(partitions) - len(led),
        "under_replicated": sum(len(each.isr) < len(each.replicas) for each in led),
    }


async def _offsets(
    context: Context, wanted: Sequence[TopicPartition]
) -> dict[TopicPartition, dict[str, int]]:
    """Return the `start` and `end` of each partition, as far as its leader responds."""
    offsets: dict[TopicPartition, dict[str, int]] = {where: {} for where in wanted}
    with context.optional("offsets"):
        for name, timestamp in (("start", BEGINNING), ("end", END)):
            found = await leaders_offsets(context.cluster, dict.fromkeys(wanted, timestamp))
            for where, each in found.items():
                offsets[where][name] = each.offset
    return offsets


def _count(offsets: list[dict[str, int]]) -> int | None:
    """Count the offsets of partitions, or return None if those of one are unknown."""
    if not all("start" in each and "end" in each for each in offsets):
        return None
    return sum(each["end"] - each["start"] for each in offsets)


async def _sizes(context: Context, wanted: Sequence[TopicPartition]) -> dict[TopicPartition, int]:
    """Return the bytes in the largest replica of each partition."""
    sizes: dict[TopicPartition, int] = {}
    with context.optional("sizes"):
        for directory in await describe_log_dirs(context.cluster, context.cluster.node_ids, wanted):
            for replica in directory.replicas:
                where = (replica.topic, replica.partition)
                sizes[where] = max(sizes.get(where, 0), replica.size_bytes)
    return sizes
