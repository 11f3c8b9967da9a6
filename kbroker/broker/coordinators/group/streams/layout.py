"""Derives the tasks and the internal topics of a topology from the topics that exist.

The partition counts must be those that Kafka derives, because either broker may find the internal
topics that the other has created.
"""

from collections import ChainMap
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from kbroker.common.java_order import hash_map_order, string_hash
from kbroker.wire.messages.create_topics import CreatableTopic, CreatableTopicConfig

from .status import StatusCode
from .topology import input_topics, internal_topics, invalid_topology

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kbroker.wire.records.streams_group_topology_value import Subtopology, TopicInfo

    from .topology import Topology

TASKS_MAX: Final = 100_000
NAMES_SHOWN: Final = 3
DEFAULT_REPLICATION: Final = -1


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """A topology applied to the cluster's topics. It has tasks only if there is no `problem`."""

    problem: tuple[StatusCode, str] | None = None
    missing: list[CreatableTopic] = field(default_factory=list)
    task_counts: dict[str, int] = field(default_factory=dict)  # by subtopology id
    partition_counts: dict[str, int] = field(default_factory=dict)  # of the internal topics


class _PartitionMismatch(Exception):
    """Topics do not have the partition counts that the topology needs."""


def plan_layout(topology: Topology, existing: dict[str, int]) -> Layout:
    """Return the layout, given the partition counts of the topics that exist.

    Raises RequestError if the topology cannot work.
    """
    # If several subtopologies write to a topic, the first in Kafka's order decides its size.
    parts = hash_map_order(topology.subtopologies, lambda each: string_hash(each.subtopology_id))
    absent = sorted({name for each in parts for name in each.source_topics} - existing.keys())
    if absent:
        detail = f"Source topics {_summary(absent)} are missing."
        return Layout(problem=(StatusCode.MISSING_SOURCE_TOPICS, detail))
    try:
        return _plan(parts, existing)
    except _PartitionMismatch as mismatch:
        return Layout(problem=(StatusCode.INCORRECTLY_PARTITIONED_TOPICS, str(mismatch)))


def _plan(parts: list[Subtopology], existing: dict[str, int]) -> Layout:
    internal = {topic.name: topic for each in parts for topic in internal_topics(each)}
    fixed = {name: topic.partitions for name, topic in internal.items() if topic.partitions}
    wanted = _repartition_counts(parts, existing, fixed)
    counts = ChainMap(existing, wanted)
    for part in parts:
        for group in part.copartition_groups:
            sources = [part.source_topics[index] for index in group.source_topics]
            own = [part.repartition_source_topics[i].name for i in group.repartition_source_topics]
            if sources or own:
                wanted |= dict.fromkeys(own, _common_count(sources, own, fixed, counts))
    task_counts = {}
    for part in parts:
        if not (inputs := input_topics(part)):
            raise invalid_topology(f"No source topics found for subtopology {part.subtopology_id}")
        task_counts[part.subtopology_id] = count = max(counts[name] for name in inputs)
        wanted |= {topic.name: count for topic in part.state_changelog_topics}
    wanted |= fixed
    if missing := _missing(internal.values(), wanted, existing):
        detail = f"Internal topics are missing: {_summary([each.name for each in missing])}"
        return Layout(problem=(StatusCode.MISSING_INTERNAL_TOPICS, detail), missing=missing)
    if sum(task_counts.values()) > TASKS_MAX:
        raise invalid_topology(f"The topology has more than {TASKS_MAX} tasks.")
    return Layout(task_counts=task_counts, partition_counts=wanted)


def _repartition_counts(
    parts: list[Subtopology], existing: Mapping[str, int], fixed: Mapping[str, int]
) -> dict[str, int]:
    """Size each repartition topic like the largest input of the subtopology that writes it."""
    counts = dict(fixed)
    writers = parts
    while writers := [
        each for each in writers if any(name not in counts for name in each.repartition_sink_topics)
    ]:
        known = len(counts)
        for writer in writers:
            inputs = [existing[name] for name in writer.source_topics]
            inputs += [counts.get(topic.name, 0) for topic in writer.repartition_source_topics]
            if largest := max(inputs, default=0):
                for name in writer.repartition_sink_topics:
                    counts.setdefault(name, largest)
        if len(counts) == known:
            raise invalid_topology(
                "Failed to compute number of partitions for all repartition topics. There may be "
                "loops in the topology that cannot be resolved."
            )
    if any(topic.name not in counts for each in parts for topic in each.repartition_source_topics):
        raise invalid_topology(
            "Failed to compute number of partitions for all repartition topics, because a "
            "repartition source topic is never used as a sink topic."
        )
    return counts


def _common_count(
    sources: list[str], repartitions: list[str], fixed: Mapping[str, int], counts: Mapping[str, int]
) -> int:
    """Return the partition count of topics that are joined. Raises _PartitionMismatch."""
    # Without a source topic, Kafka goes by all fixed topics, even those outside of the join.
    binding = {counts[name] for name in sources or fixed}
    if len(binding) > 1:
        listed = ", ".join(
            f"{name}={counts[name]}" for name in sorted({*(sources or repartitions)})
        )
        raise _PartitionMismatch(
            f"Following topics do not have the same number of partitions: [{{{listed}}}]"
        )
    common = max(binding) if binding else max(counts[name] for name in repartitions)
    for name in repartitions:
        if name in fixed and counts[name] != common:
            raise _PartitionMismatch(
                f"Number of partitions [{counts[name]}] of repartition topic [{name}] doesn't "
                f"match number of partitions [{common}] of the source topic."
            )
    return common


def _missing(
    topics: Iterable[TopicInfo], wanted: Mapping[str, int], existing: Mapping[str, int]
) -> list[CreatableTopic]:
    """Return the internal topics to create. Raises _PartitionMismatch for one of the wrong size."""
    missing = []
    for topic in hash_map_order(list(topics), lambda each: string_hash(each.name)):
        name = topic.name
        if name not in existing:
            configs = [CreatableTopicConfig(name=c.key, value=c.value) for c in topic.topic_configs]
            missing.append(
                CreatableTopic(
                    name=name,
                    num_partitions=wanted[name],
                    replication_factor=topic.replication_factor or DEFAULT_REPLICATION,
                    configs=configs,
                )
            )
        elif existing[name] != wanted[name]:
            raise _PartitionMismatch(
                f"Existing topic {name} has different number of partitions: expected "
                f"{wanted[name]}, found {existing[name]}"
            )
    return missing


def _summary(names: list[str]) -> str:
    rest = len(names) - NAMES_SHOWN
    return ", ".join(names[:NAMES_SHOWN]) + (f" and {rest} additional topics" if rest > 0 else "")
