"""`kbroker topics list` and `describe`: show topics, and the state of their partitions."""

import sys
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import add_action
from kbroker.cli.shared.remote import existing_topics
from kbroker.cli.shared.streams.output import (
    BAD,
    FAINT,
    Column,
    print_heading,
    print_json,
    print_table,
)
from kbroker.client.admin.configs import Resource, describe_configs
from kbroker.client.admin.liveness import is_quorum_lost
from kbroker.client.admin.replicas import ask_being_added, is_under_replicated, replica_count
from kbroker.client.admin.topics import is_internal
from kbroker.client.records.reading import BEGINNING, END, leaders_offsets
from kbroker.common.inputs import UserError
from kbroker.common.text import count_text
from kbroker.wire.codes import ConfigSource, ResourceType
from kbroker.wire.uuids import uuid_text

if TYPE_CHECKING:
    import argparse
    from collections.abc import Iterable

    from kbroker.cli.shared.options.arguments import Actions
    from kbroker.cli.shared.streams.output import Json
    from kbroker.client.admin.configs import Config
    from kbroker.client.cluster import Cluster, Partition, Topic, TopicPartition
    from kbroker.client.records.reading import FoundOffset

MIN_ISR = "min.insync.replicas"
_STALE = "The cluster has no quorum, so leaders and ISRs are stale, and may name dead brokers."

_LIST_EPILOG = """\
In the JSON, `under_replicated` and `unavailable` are numbers of partitions, or null while the
cluster has no quorum.

JSON:
  [{"name", "topic_id", "internal", "partitions", "replication_factor",
    "under_replicated", "unavailable"}]

example:
  kbroker topics list 'orders*'
"""
_DESCRIBE_EPILOG = """\
In the JSON, `configs` has the keys that the topic overrides, and `partitions` has those that match
the filters. A partition's leader is null while it has none, and its offsets are null while the
leader does not respond. While the cluster has no quorum, leaders and ISRs are stale, and a filter
on them ends with status 1.

JSON:
  [{"name", "topic_id", "internal", "partition_count", "configs": {KEY: VALUE},
    "partitions": [{"partition", "leader", "leader_epoch", "replicas", "isr",
                    "offline_replicas", "start_offset", "end_offset"}]}]

examples:
  kbroker topics describe orders
  kbroker topics describe --under-min-isr
"""


def add_list(actions: Actions) -> None:
    listing = add_action(actions, "list", "list topics", epilog=_LIST_EPILOG)
    listing.add_argument(
        "pattern",
        metavar="PATTERN",
        nargs="?",
        help="list only topics that match; * and ? work as in a shell",
    )
    listing.add_argument(
        "--internal", action="store_true", help="also list internal topics, such as _schemas"
    )


def add_describe(actions: Actions) -> None:
    describe = add_action(actions, "describe", "show topics in detail", epilog=_DESCRIBE_EPILOG)
    describe.add_argument(
        "topics",
        metavar="TOPIC",
        nargs="*",
        help="the topics (default: all except internal ones)",
    )
    describe.add_argument(
        "--internal", action="store_true", help="also show internal topics, such as _schemas"
    )
    for names, help_text in (
        (
            ("--under-replicated", "--under-replicated-partitions"),
            "show only partitions with replicas that are not in sync",
        ),
        (
            ("--under-min-isr", "--under-min-isr-partitions"),
            f"show only partitions with fewer in-sync replicas than {MIN_ISR}",
        ),
        (
            ("--at-min-isr", "--at-min-isr-partitions"),
            f"show only partitions with exactly {MIN_ISR} in-sync replicas",
        ),
        (("--unavailable", "--unavailable-partitions"), "show only partitions without a leader"),
    ):
        describe.add_argument(*names, action="store_true", help=help_text)
    describe.add_argument(
        "--overrides",
        "--topics-with-overrides",
        action="store_true",
        help="show only topics that override a configuration key",
    )


async def list_topics(cluster: Cluster, arguments: argparse.Namespace) -> None:
    await cluster.refresh(None)
    adding = await _adding(cluster, cluster.topics.values())
    rows: list[dict[str, Json]] = [
        {
            "name": topic.name,
            "topic_id": uuid_text(topic.topic_id),
            "internal": is_internal(topic),
            "partitions": len(topic.partitions),
            "replication_factor": replica_count(topic, topic.partitions[0], adding)
            if topic.partitions
            else 0,
            "under_replicated": sum(
                is_under_replicated(topic, each, adding) for each in topic.partitions
            ),
            "unavailable": sum(_is_unavailable(p) for p in topic.partitions),
        }
        for name, topic in sorted(cluster.topics.items())
        if (arguments.internal or not is_internal(topic))
        and (arguments.pattern is None or fnmatchcase(name, arguments.pattern))
    ]
    if rows and await is_quorum_lost(cluster):
        print(f"kbroker: warning: {_STALE}", file=sys.stderr)
        unknown = None if arguments.json else "unknown"
        rows = [row | {"under_replicated": unknown, "unavailable": unknown} for row in rows]
    if arguments.json:
        print_json(rows)
    elif not rows:
        print("There are no topics.")
    else:
        columns = [
            Column("TOPIC", "name"),
            Column("PARTITIONS", "partitions"),
            Column("REPLICAS", "replication_factor"),
        ]
        for heading, field in (
            ("UNDER-REPLICATED", "under_replicated"),
            ("UNAVAILABLE", "unavailable"),
        ):
            if any(row[field] for row in rows):
                columns.append(Column(heading, field, lambda value: BAD if value else FAINT))
        print_table(columns, rows)


async def describe_topics(cluster: Cluster, arguments: argparse.Namespace) -> None:
    topics = await existing_topics(cluster, arguments.topics, internal=arguments.internal)
    resources = [Resource(ResourceType.TOPIC, topic.name) for topic in topics]
    configs = await describe_configs(cluster, resources) if resources else {}
    adding = await _adding(cluster, topics) if arguments.under_replicated else {}
    chosen: list[tuple[Topic, list[Partition], list[Config]]] = []
    filtered = (
        arguments.under_replicated
        or arguments.under_min_isr
        or arguments.at_min_isr
        or arguments.unavailable
    )
    for topic, resource in zip(topics, resources, strict=True):
        overrides = [c for c in configs[resource] if c.source is ConfigSource.DYNAMIC_TOPIC_CONFIG]
        min_isr = next(
            (int(c.value) for c in configs[resource] if c.name == MIN_ISR and c.value), 1
        )
        partitions = [
            each
            for each in topic.partitions
            if _is_chosen(each, min_isr, arguments)
            and (not arguments.under_replicated or is_under_replicated(topic, each, adding))
        ]
        if (partitions or not filtered) and (overrides or not arguments.overrides):
            chosen.append((topic, partitions, overrides))
    led = [
        (topic.name, partition.index)
        for topic, partitions, _ in chosen
        for partition in partitions
        if not _is_unavailable(partition)
    ]
    starts = await leaders_offsets(cluster, dict.fromkeys(led, BEGINNING))
    ends = await leaders_offsets(cluster, dict.fromkeys(starts, END))
    shapes = [_topic_shape(*each, starts, ends) for each in chosen]
    is_stale = bool(topics) and await is_quorum_lost(cluster)
    if arguments.json:
        print_json(shapes)
    elif not shapes and not (is_stale and filtered):
        print("No topics match." if filtered or arguments.overrides else "There are no topics.")
    else:
        for position, shape in enumerate(shapes):
            if position:
                print()
            _print_topic(shape)
    if is_stale and filtered:
        raise UserError(f"{_STALE} More partitions may match.")
    if is_stale:
        print(f"kbroker: warning: {_STALE}", file=sys.stderr)


async def _adding(cluster: Cluster, topics: Iterable[Topic]) -> dict[TopicPartition, int]:
    """Call `ask_being_added` only if an ISR is incomplete: it is slow without a controller."""
    if any(len(each.isr) < len(each.replicas) for topic in topics for each in topic.partitions):
        return await ask_being_added(cluster)
    return {}


def _is_unavailable(partition: Partition) -> bool:
    return partition.leader < 0


def _is_chosen(partition: Partition, min_isr: int, arguments: argparse.Namespace) -> bool:
    """Return True if the partition passes all given filters except --under-replicated."""
    in_sync = len(partition.isr)
    return (
        (not arguments.under_min_isr or in_sync < min_isr or _is_unavailable(partition))
        and (not arguments.at_min_isr or in_sync == min_isr)
        and (not arguments.unavailable or _is_unavailable(partition))
    )


def _topic_shape(
    topic: Topic,
    partitions: list[Partition],
    overrides: list[Config],
    starts: dict[TopicPartition, FoundOffset],
    ends: dict[TopicPartition, FoundOffset],
) -> dict[str, Json]:
    return {
        "name": topic.name,
        "topic_id": uuid_text(topic.topic_id),
        "internal": is_internal(topic),
        "partition_count": len(topic.partitions),
        "configs": {config.name: config.value for config in overrides},
        "partitions": [
            {
                "partition": p.index,
                "leader": None if p.leader < 0 else p.leader,
                "leader_epoch": p.leader_epoch,
                "replicas": p.replicas,
                "isr": p.isr,
                "offline_replicas": p.offline,
                "start_offset": _offset(starts.get((topic.name, p.index))),
                "end_offset": _offset(ends.get((topic.name, p.index))),
            }
            for p in partitions
        ],
    }


def _offset(found: FoundOffset | None) -> int | None:
    return None if found is None else found.offset


def _print_topic(shape: dict[str, Json]) -> None:
    count = shape["partition_count"]
    assert isinstance(count, int)
    print_heading(f"{shape['name']}: {count_text(count, 'partition')}")
    configs, partitions = shape["configs"], shape["partitions"]
    assert isinstance(configs, dict)
    assert isinstance(partitions, list)
    for key, value in configs.items():
        print(f"  {key}={value}")
    columns = [
        Column("PARTITION", "partition"),
        Column("LEADER", "leader"),
        Column("EPOCH", "leader_epoch"),
        Column("REPLICAS", "replicas"),
        Column("ISR", "isr"),
        Column("START", "start_offset"),
        Column("END", "end_offset"),
    ]
    if any(row["offline_replicas"] for row in partitions):
        columns.insert(5, Column("OFFLINE", "offline_replicas", lambda _: BAD))
    print_table(columns, partitions)
