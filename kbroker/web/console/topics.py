"""Lists, describes, creates and deletes topics."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict
from typing import Annotated

from kbroker.client.cluster import Partition, TopicPartition
from kbroker.client.configs import Resource, describe_configs
from kbroker.client.log_dirs import describe_log_dirs
from kbroker.client.records import BEGINNING, END, leaders_offsets
from kbroker.client.topics import create_topic, delete_topic
from kbroker.control.errors import InvalidArgument
from kbroker.control.messages import Fields
from kbroker.control.operations.parameters import Topic
from kbroker.control.schema import About
from kbroker.local.inputs import PARTITION_COUNT_MAX
from kbroker.wire.codes import ResourceType

from .context import Context, Page, Search, matches, paged


async def listing(
    context: Context,
    search: Search = "",
    internal: Annotated[bool, About("include Kafka's own topics")] = False,
    page: Page = 1,
) -> Fields:
    """List the topics with their health and sizes."""
    await context.cluster.refresh(None)
    found = [
        topic
        for name, topic in sorted(context.cluster.topics.items())
        if matches(search, name) and (internal or not topic.is_internal)
    ]
    topics, pager = paged(found, page)
    shown = [(topic.name, each.index) for topic in topics for each in topic.partitions]
    sizes: Counter[str] = Counter()
    for (name, _), size in (await _sizes(context, shown)).items():
        sizes[name] += size
    rows = [
        {
            "name": topic.name,
            "replicas": max((len(each.replicas) for each in topic.partitions), default=0),
            "size": sizes.get(topic.name),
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
    with context.optional("offsets"):
        for name, timestamp in (("start", BEGINNING), ("end", END)):
            offsets = await leaders_offsets(cluster, dict.fromkeys(rows, timestamp))
            for where, found in offsets.items():
                rows[where][name] = found.offset
    sizes = await _sizes(context, list(rows))
    return {"rows": [row | {"size": sizes.get(where)} for where, row in rows.items()], **pager}


async def configs(context: Context, topic: Topic) -> Fields:
    """List the configs of a topic, its own first."""
    resource = Resource(ResourceType.TOPIC, topic)
    found = (await describe_configs(context.cluster, [resource]))[resource]
    found.sort(key=lambda each: each.source)
    return {"rows": [{"name": c.name, "value": c.value, "source": c.source.name} for c in found]}


async def create(
    context: Context,
    topic: Topic,
    partitions: Annotated[int | None, About("how many", 1, PARTITION_COUNT_MAX)] = None,
    replicas: Annotated[int | None, About("the replication factor", 1, 2**15 - 1)] = None,
    configs: Annotated[str, About("lines of NAME=VALUE")] = "",
) -> None:
    """Create a topic."""
    settings = {name: value.strip() for name, value in parse_pairs(configs, "config")}
    await create_topic(context.cluster, topic, partitions, replicas, settings)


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


async def _sizes(context: Context, wanted: Sequence[TopicPartition]) -> dict[TopicPartition, int]:
    """Return the bytes in the largest replica of each partition."""
    sizes: dict[TopicPartition, int] = {}
    with context.optional("sizes"):
        for directory in await describe_log_dirs(context.cluster, context.cluster.node_ids, wanted):
            for replica in directory.replicas:
                where = (replica.topic, replica.partition)
                sizes[where] = max(sizes.get(where, 0), replica.size_bytes)
    return sizes
