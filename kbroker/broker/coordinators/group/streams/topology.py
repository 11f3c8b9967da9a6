"""Reads a topology: the topics that it names, and the form in which it is stored."""

from typing import TYPE_CHECKING

from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.records import streams_group_topology_value as stored

if TYPE_CHECKING:
    from kbroker.wire.messages import streams_group_describe as described
    from kbroker.wire.messages import streams_group_heartbeat as sent

Topology = stored.StreamsGroupTopologyValue


def invalid_topology(message: str) -> RequestError:
    return RequestError(ErrorCode.STREAMS_INVALID_TOPOLOGY, message)


def input_topics(subtopology: stored.Subtopology) -> list[str]:
    """Return the topics that the tasks of a subtopology consume."""
    return subtopology.source_topics + [each.name for each in subtopology.repartition_source_topics]


def internal_topics(subtopology: stored.Subtopology) -> list[stored.TopicInfo]:
    """Return the topics that the broker creates for a subtopology."""
    return subtopology.repartition_source_topics + subtopology.state_changelog_topics


def named_topics(topology: sent.Topology | described.Topology | None) -> list[str]:
    """Return each topic of a message's topology once."""
    names: list[str] = []
    for each in (topology.subtopologies or ()) if topology else ():
        names += each.source_topics + each.repartition_sink_topics
        names += [topic.name for topic in each.repartition_source_topics]
        names += [topic.name for topic in each.state_changelog_topics]
    return list(dict.fromkeys(names))


def by_id(topology: Topology) -> dict[str, stored.Subtopology]:
    return {each.subtopology_id: each for each in topology.subtopologies}


def to_record(topology: sent.Topology) -> Topology:
    subtopologies = [
        stored.Subtopology(
            subtopology_id=each.subtopology_id,
            source_topics=each.source_topics,
            state_changelog_topics=_stored_topics(each.state_changelog_topics),
            repartition_sink_topics=each.repartition_sink_topics,
            repartition_source_topics=_stored_topics(each.repartition_source_topics),
            copartition_groups=[
                stored.CopartitionGroup(
                    source_topics=group.source_topics,
                    source_topic_regex=group.source_topic_regex,
                    repartition_source_topics=group.repartition_source_topics,
                )
                for group in each.copartition_groups
            ],
        )
        for each in topology.subtopologies
    ]
    return Topology(epoch=topology.epoch, subtopologies=subtopologies)


def _stored_topics(topics: list[sent.TopicInfo]) -> list[stored.TopicInfo]:
    return [
        stored.TopicInfo(
            name=topic.name,
            partitions=topic.partitions,
            replication_factor=topic.replication_factor,
            topic_configs=[
                stored.TopicConfig(key=each.key, value=each.value) for each in topic.topic_configs
            ],
        )
        for topic in topics
    ]
