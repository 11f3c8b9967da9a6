"""Builds a group's entry in the response to StreamsGroupDescribe."""

from typing import TYPE_CHECKING

from kbroker.wire.messages import streams_group_describe as wire

from . import assignor
from .group import NO_PROGRESS
from .tasks import Tasks, by_subtopology
from .topology import by_id

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.wire.records.streams_group_topology_value import TopicInfo

    from .group import Progress, StreamsGroup
    from .tasks import Task


def describe_group(group: StreamsGroup, latest: StreamsGroup) -> wire.DescribedGroup:
    """Describe the committed `group`. Only `latest` has the state that is not in the log."""
    counts = latest.layout.partition_counts if latest.layout else {}
    subtopologies = [
        wire.Subtopology(
            subtopology_id=name,
            source_topics=sorted(part.source_topics),
            repartition_sink_topics=sorted(part.repartition_sink_topics),
            state_changelog_topics=_topics(part.state_changelog_topics, counts),
            repartition_source_topics=_topics(part.repartition_source_topics, counts),
        )
        for name, part in sorted(by_id(group.topology).items())
    ]
    return wire.DescribedGroup(
        group_id=group.group_id,
        group_state=group.state_name,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        topology=wire.Topology(epoch=group.topology.epoch, subtopologies=subtopologies),
        members=[
            _member(group, name, latest.progress.get(name, NO_PROGRESS)) for name in group.members
        ],
        assignor_name=assignor.NAME,
    )


def _topics(topics: list[TopicInfo], counts: Mapping[str, int]) -> list[wire.TopicInfo]:
    return [
        wire.TopicInfo(
            name=topic.name,
            partitions=counts.get(topic.name, topic.partitions),
            replication_factor=topic.replication_factor,
            topic_configs=[wire.KeyValue(key=c.key, value=c.value) for c in topic.topic_configs],
        )
        for topic in sorted(topics, key=lambda each: each.name)
    ]


def _member(group: StreamsGroup, member_id: str, progress: Progress) -> wire.Member:
    member, current = group.members[member_id], group.current(member_id)
    endpoint = member.user_endpoint
    return wire.Member(
        member_id=member_id,
        member_epoch=current.member_epoch,
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        client_id=member.client_id,
        client_host=member.client_host,
        topology_epoch=member.topology_epoch,
        process_id=member.process_id,
        user_endpoint=wire.Endpoint(host=endpoint.host, port=endpoint.port) if endpoint else None,
        client_tags=[wire.KeyValue(key=tag.key, value=tag.value) for tag in member.client_tags],
        task_offsets=_offsets(progress.offsets),
        task_end_offsets=_offsets(progress.end_offsets),
        assignment=_assignment(Tasks.of(current)),
        target_assignment=_assignment(group.target(member_id)),
    )


def _offsets(offsets: Mapping[Task, int]) -> list[wire.TaskOffset]:
    return [
        wire.TaskOffset(subtopology_id=name, partition=index, offset=offset)
        for (name, index), offset in sorted(offsets.items())
    ]


def _assignment(tasks: Tasks) -> wire.Assignment:
    return wire.Assignment(
        active_tasks=by_subtopology(tasks.active, wire.TaskIds),
        standby_tasks=by_subtopology(tasks.standby, wire.TaskIds),
    )
