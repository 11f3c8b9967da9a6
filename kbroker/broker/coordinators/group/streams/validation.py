"""The checks of a StreamsGroupHeartbeat that need no group. They raise RequestError."""

from collections import Counter
from itertools import chain
from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.modern.group import JOIN_EPOCH, STATIC_LEAVE_EPOCH
from kbroker.broker.coordinators.group.modern.membership import check_not_blank
from kbroker.broker.coordinators.group.modern.sizes import check_storable, text_sizes
from kbroker.broker.coordinators.group.modern.validation import check_common_fields, invalid_request
from kbroker.controller.topic_names import INTERNAL_TOPICS, invalid_topic_name

from .layout import TASKS_MAX
from .topology import invalid_topology, named_topics

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from kbroker.common.releases.behaviour import Behaviour
    from kbroker.config import DynamicConfigs
    from kbroker.wire.messages.streams_group_heartbeat import (
        StreamsGroupHeartbeatRequest,
        Subtopology,
        Topology,
    )

SUBTOPOLOGIES_MAX: Final = 1000


def check_size(request: StreamsGroupHeartbeatRequest, configs: DynamicConfigs) -> None:
    """Refuse a heartbeat that is too large. Call it first, since the others read all of it."""
    if request.topology is not None:
        check_storable("topology", _stored_sizes(request.topology), configs)
    if tags := request.client_tags:
        check_storable("client tags", (len(t.key) + len(t.value) + 3 for t in tags), configs)
    for role in (request.active_tasks, request.standby_tasks, request.warmup_tasks):
        if role and (len(role) > TASKS_MAX or sum(len(e.partitions) for e in role) > TASKS_MAX):
            raise invalid_request(f"A member cannot own more than {TASKS_MAX} tasks.")


def _stored_sizes(topology: Topology) -> Iterator[int]:
    """Yield the least number of bytes that each part of a topology takes in its record."""
    for part in topology.subtopologies:
        yield len(part.subtopology_id) + 8
        yield from text_sizes(chain(part.source_topics, part.repartition_sink_topics))
        for topic in chain(part.repartition_source_topics, part.state_changelog_topics):
            yield len(topic.name) + 9
            yield from (len(each.key) + len(each.value) + 3 for each in topic.topic_configs)
        for group in part.copartition_groups:
            yield 2 * (len(group.source_topics) + len(group.repartition_source_topics)) + 4


def check_topic_names(topology: Topology | None) -> None:
    """Refuse a topology with a topic that no application can use."""
    names = named_topics(topology)
    if reserved := [name for name in names if name in INTERNAL_TOPICS]:
        raise invalid_topology(
            f"Use of Kafka internal topics {','.join(reserved)} in a Kafka Streams topology is "
            "prohibited."
        )
    if invalid := [name for name in names if invalid_topic_name(name)]:
        raise invalid_topology(f"Topic names {','.join(invalid)} are not valid topic names.")


def check_heartbeat(request: StreamsGroupHeartbeatRequest, behaviour: Behaviour) -> None:
    """Refuse a heartbeat that is malformed, or that uses a feature which the release lacks."""
    epoch = request.member_epoch
    check_topic_names(request.topology)
    _check_supported(request, behaviour)
    check_not_blank(request.member_id, "MemberId")
    check_common_fields(request)
    if epoch == JOIN_EPOCH:
        _check_join(request)
    elif epoch < STATIC_LEAVE_EPOCH:
        raise invalid_request(f"MemberEpoch is {epoch}, but must be greater than or equal to -2.")
    roles = (request.active_tasks, request.standby_tasks, request.warmup_tasks)
    if 0 < roles.count(None) < len(roles):
        raise invalid_request("If one task-type is non-null, all must be non-null.")
    if epoch != JOIN_EPOCH and request.topology is not None:
        raise invalid_request("Topology can only be provided when (re-)joining.")


def check_owned_tasks(request: StreamsGroupHeartbeatRequest, counts: Mapping[str, int]) -> None:
    """Refuse a member that claims a task which the topology does not have."""
    for role in (request.active_tasks, request.standby_tasks, request.warmup_tasks):
        for entry in role or ():
            name = entry.subtopology_id
            if name not in counts:
                raise invalid_request(f"Subtopology {name} does not exist in the topology.")
            for index in entry.partitions:
                if not 0 <= index < counts[name]:
                    raise invalid_request(
                        f"Task {index} for subtopology {name} is invalid. Number of tasks for this "
                        f"subtopology: {counts[name]}"
                    )


def _check_supported(request: StreamsGroupHeartbeatRequest, behaviour: Behaviour) -> None:
    if not behaviour.has_static_streams_members and request.instance_id is not None:
        raise invalid_request("Static membership is not yet supported.")
    if not behaviour.tracks_task_offsets:
        for name, value in (
            ("TaskOffsets", request.task_offsets),
            ("TaskEndOffsets", request.task_end_offsets),
            ("WarmupTasks", request.warmup_tasks or None),
        ):
            if value is not None:
                raise invalid_request(f"{name} are not supported yet.")
    if request.topology and any(each.source_topic_regex for each in request.topology.subtopologies):
        raise invalid_request("Regular expressions for source topics are not supported yet.")


def _check_join(request: StreamsGroupHeartbeatRequest) -> None:
    for name, tasks in (
        ("ActiveTasks", request.active_tasks),
        ("StandbyTasks", request.standby_tasks),
        ("WarmupTasks", request.warmup_tasks),
    ):
        if tasks != []:
            raise invalid_request(f"{name} must be empty when (re-)joining.")
    topology = request.topology
    if topology is None:
        raise invalid_request("Topology must be non-null when (re-)joining.")
    if len(topology.subtopologies) > SUBTOPOLOGIES_MAX:
        raise invalid_topology(f"The topology has more than {SUBTOPOLOGIES_MAX} subtopologies.")
    for subtopology in topology.subtopologies:
        _check_subtopology(subtopology)
    # Kafka could not load a log with either of these.
    if topology.epoch < 0:
        raise invalid_topology("Topology epoch must be non-negative.")
    _check_unique("Subtopology", (each.subtopology_id for each in topology.subtopologies))


def _check_subtopology(part: Subtopology) -> None:
    for topic in part.state_changelog_topics:
        if topic.partitions:
            raise invalid_topology(
                f"Changelog topic {topic.name} must have an undefined partition count, but it is "
                f"set to {topic.partitions}."
            )
    for topics in (part.repartition_source_topics, part.state_changelog_topics):
        _check_unique("Topic", (topic.name for topic in topics))
        for topic in topics:
            _check_unique("Topic config", (each.key for each in topic.topic_configs))
            if topic.partitions < 0:
                raise invalid_topology(f"Topic {topic.name} has a negative partition count.")
    for group in part.copartition_groups:
        for indexes, count in (
            (group.source_topics, len(part.source_topics)),
            (group.repartition_source_topics, len(part.repartition_source_topics)),
        ):
            if not all(0 <= index < count for index in indexes):
                raise invalid_topology(
                    f"A copartition group refers to a topic that subtopology "
                    f"{part.subtopology_id} does not read."
                )


def _check_unique(noun: str, names: Iterable[str]) -> None:
    for name, times in Counter(names).items():
        if times > 1:
            raise invalid_topology(f"{noun} {name} is listed more than once.")
