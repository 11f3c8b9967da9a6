"""Reads the state of consumer groups: states, members, committed offsets and lag."""

from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple, cast

from kbroker.client.errors import ClientError, check
from kbroker.client.records.reading import BEGINNING, END, leaders_offsets
from kbroker.wire import codec
from kbroker.wire.errors import ProtocolError
from kbroker.wire.message import Message
from kbroker.wire.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
)
from kbroker.wire.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from kbroker.wire.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchResponse,
)
from kbroker.wire.messages.share_group_describe import (
    ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
)
from kbroker.wire.messages.streams_group_describe import (
    StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
    TaskIds,
)
from kbroker.wire.records.consumer_protocol_assignment import ConsumerProtocolAssignment
from kbroker.wire.records.consumer_protocol_subscription import ConsumerProtocolSubscription

from .share_offsets import share_progress, start_offsets

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.wire.messages.consumer_group_describe import DescribedGroup
    from kbroker.wire.messages.offset_fetch import OffsetFetchResponseGroup


CONSUMER_TYPE = "consumer"  # the groups of KIP-848; older brokers have only classic ones
SHARE_TYPE = "share"
STREAMS_TYPE = "streams"
CONSUMER_PROTOCOL = "consumer"
DESCRIBED_TYPES = ("classic", CONSUMER_TYPE, SHARE_TYPE, STREAMS_TYPE, "")
WITHOUT_MEMBERS = ("Empty", "Dead")  # states of a group
GROUPS_PER_REQUEST = 20  # more would gain little, and each can have thousands of offsets
_VERSION_BYTES = 2


@dataclass(slots=True)
class GroupListing:
    """A ListGroups entry. `type` is empty if the broker is too old to report it."""

    group_id: str
    state: str
    type: str
    protocol: str


@dataclass(slots=True)
class GroupMember:
    """A member and what it is assigned."""

    member_id: str
    instance_id: str | None
    client_id: str
    host: str
    partitions: list[TopicPartition] = field(default_factory=list)


@dataclass(slots=True, kw_only=True)
class StreamsMember(GroupMember):
    """A stream thread. Its partitions are the inputs of its active tasks, named like "0_2"."""

    process_id: str
    active_tasks: list[str]
    standby_tasks: list[str]


@dataclass(slots=True)
class PartitionLag:
    """A partition's committed offset, end offset and lag.

    Fields are None if nothing is committed, or if no leader reported the end offset.
    """

    topic: str
    partition: int
    committed: int | None
    end: int | None
    lag: int | None


@dataclass(slots=True)
class GroupDescription:
    """A group, its members, and its partitions with a commit or an owner."""

    group_id: str
    state: str
    type: str
    coordinator: int
    assignor: str
    members: list[GroupMember]
    partitions: list[PartitionLag]
    topics: list[str] = field(default_factory=list)  # that members subscribe to by name
    patterns: list[str] = field(default_factory=list)  # of KIP-848, which the broker resolves
    is_reconciled: bool = True  # False while a member lacks the group's latest assignment

    @property
    def all_topics(self) -> list[str]:
        """The topics that it subscribes to, is assigned or has committed for."""
        return sorted({*self.topics, *(each.topic for each in self.partitions)})


async def list_groups(cluster: Cluster) -> list[GroupListing]:
    """List the groups of all brokers, sorted by name."""

    # Start over after an error: if a broker has gone, others now have its groups.
    async def listed() -> dict[str, GroupListing]:
        found: dict[str, GroupListing] = {}
        for node_id in cluster.node_ids:
            found |= await _listed_by(cluster, node_id)
        return found

    found = await cluster.retry(listed)
    return [found[name] for name in sorted(found)]


async def find_groups(cluster: Cluster, names: Iterable[str]) -> dict[str, GroupListing]:
    """Return the named groups that exist, asking only their coordinators.

    Raises ClientError if a coordinator is unavailable.
    """
    wanted = list(dict.fromkeys(names))

    async def listed() -> dict[str, GroupListing]:
        coordinators = await cluster.coordinators(wanted)
        found: dict[str, GroupListing] = {}
        for node_id in sorted({*coordinators.values()}):
            found |= await _listed_by(cluster, node_id)
        return found

    found = await cluster.retry(listed)
    return {name: found[name] for name in wanted if name in found}


async def _listed_by(cluster: Cluster, node_id: int) -> dict[str, GroupListing]:
    response = await cluster.ask(node_id, ListGroupsRequest(), ListGroupsResponse)
    check(response.error_code, "Cannot list the groups")
    return {
        group.group_id: GroupListing(
            group.group_id, group.group_state, group.group_type.lower(), group.protocol_type
        )
        for group in response.groups
    }


async def find_group(cluster: Cluster, group_id: str) -> GroupListing:
    """Look up one group. Raises ClientError if it does not exist."""
    for listing in (await find_groups(cluster, [group_id])).values():
        return listing
    raise ClientError(f"There is no group {group_id!r}.")


async def describe_group(cluster: Cluster, listing: GroupListing) -> GroupDescription:
    """Return a group's members and lag. Raises ClientError if its type is unknown."""
    return (await describe_groups(cluster, [listing]))[0]


async def describe_groups(
    cluster: Cluster, listings: Sequence[GroupListing]
) -> list[GroupDescription]:
    """Describe groups like `describe_group`, in their order. They share their requests.

    A response is decoded without a pause, so what runs regularly beside a broker asks for one.
    """
    for each in listings:
        if each.type not in DESCRIBED_TYPES:
            raise ClientError(
                f"Group {each.group_id!r} is a {each.type} group. Groups of this type cannot be "
                "described."
            )
    described: list[GroupDescription] = []
    for start in range(0, len(listings), GROUPS_PER_REQUEST):
        batch = listings[start : start + GROUPS_PER_REQUEST]
        groups = await cluster.retry(partial(_describe_members, cluster, batch))
        described += groups
        groups = [each for each in groups if each.type != SHARE_TYPE]
        commits = await _fetch_commits(cluster, [each.group_id for each in groups])
        positions = [
            {where: None for member in each.members for where in member.partitions}
            | {where: commit.offset for where, commit in commits[each.group_id].items()}
            for each in groups
        ]
        for group, lags in zip(groups, await _lags(cluster, positions), strict=True):
            group.partitions = lags
    return described


async def lags_without_commit(
    cluster: Cluster, groups: Sequence[GroupDescription]
) -> list[list[PartitionLag]]:
    """List for each group its topics' partitions without a commit, with all their records as lag.

    A share group has no commits, so its list is empty.
    """
    topics = [[] if each.type == SHARE_TYPE else each.all_topics for each in groups]
    if any(topics):
        await cluster.refresh(_union(topics))
    unread = []
    for group, names in zip(groups, topics, strict=True):
        known = [cluster.topics[name] for name in names if name in cluster.topics]
        committed = {(p.topic, p.partition) for p in group.partitions if p.committed is not None}
        partitions = {(topic.name, each.index) for topic in known for each in topic.partitions}
        unread.append(sorted(partitions - committed))
    found = await leaders_offsets(cluster, dict.fromkeys(_union(unread), BEGINNING))
    starts = {where: each.offset for where, each in found.items()}
    lags = await _lags(cluster, [{where: starts.get(where) for where in each} for each in unread])
    return [[replace(each, committed=None) for each in of_group] for of_group in lags]


async def _describe_members(
    cluster: Cluster, listings: Sequence[GroupListing]
) -> list[GroupDescription]:
    found = {}
    for kind in dict.fromkeys(each.type for each in listings):
        request, response_class, describe = _KINDS.get(kind, _KINDS["classic"])
        names = [each.group_id for each in listings if each.type == kind]
        for node_id, group in await _ask_coordinators(cluster, names, request, response_class):
            _check_described(group)
            found[group.group_id] = await describe(cluster, node_id, group)
    return [found[each.group_id] for each in listings]


async def _ask_coordinators(
    cluster: Cluster,
    names: Sequence[str],
    request: Callable[[list[str]], Message],
    response_class: type[Any],
) -> list[tuple[int, Any]]:
    """Ask each coordinator about its groups, and return their entries with its id."""
    coordinators = await cluster.coordinators(names)
    found = []
    for node_id in dict.fromkeys(coordinators.values()):
        own = [name for name in coordinators if coordinators[name] == node_id]
        response = await cluster.ask(node_id, request(own), response_class)
        entries = {each.group_id: each for each in response.groups}
        for name in own:
            if name not in entries:
                raise ClientError(f"Group {name!r}: the broker's response does not include it.")
            found.append((node_id, entries[name]))
    return found


def _check_described(group: Any) -> None:
    check(group.error_code, f"Cannot describe group {group.group_id!r}", group.error_message)


async def _describe_classic(_: Cluster, coordinator: int, group: Any) -> GroupDescription:
    members = [
        GroupMember(
            member.member_id,
            member.group_instance_id,
            member.client_id,
            member.client_host,
            assigned_partitions(member.member_assignment)
            if group.protocol_type == CONSUMER_PROTOCOL
            else [],
        )
        for member in group.members
    ]
    described = GroupDescription(
        group.group_id, group.group_state, "classic", coordinator, group.protocol_data, members, []
    )
    if group.protocol_type == CONSUMER_PROTOCOL:
        described.topics = _union(subscribed_topics(each.member_metadata) for each in group.members)
    return described


async def ask_consumer_group(cluster: Cluster, group_id: str) -> DescribedGroup:
    """Return the coordinator's full description of a group of KIP-848, without retries."""
    ((_, group),) = await _ask_coordinators(cluster, [group_id], *_KINDS[CONSUMER_TYPE][:2])
    _check_described(group)
    return cast("DescribedGroup", group)


async def _describe_consumer(_: Cluster, coordinator: int, group: Any) -> GroupDescription:
    members = [
        GroupMember(
            member.member_id,
            member.instance_id,
            member.client_id,
            member.client_host,
            [
                (topic.topic_name, index)
                for topic in member.assignment.topic_partitions
                for index in topic.partitions
            ],
        )
        for member in group.members
    ]
    return GroupDescription(
        group.group_id,
        group.group_state,
        CONSUMER_TYPE,
        coordinator,
        group.assignor_name,
        members,
        [],
        topics=_union(each.subscribed_topic_names for each in group.members),
        patterns=sorted({each.subscribed_topic_regex or "" for each in group.members} - {""}),
        is_reconciled=_is_reconciled(group),
    )


async def _describe_share(cluster: Cluster, coordinator: int, group: Any) -> GroupDescription:
    """Describe a share group. Start offsets take the place of committed offsets."""
    members = []
    for each in group.members:
        topics = each.assignment.topic_partitions
        assigned = [(topic.topic_name, index) for topic in topics for index in topic.partitions]
        members.append(
            GroupMember(each.member_id, None, each.client_id, each.client_host, assigned)
        )
    progress = await share_progress(cluster, group.group_id)
    (lags,) = await _lags(cluster, [dict.fromkeys(progress) | start_offsets(progress)])
    for lag in lags:
        # Records above the start offset may be finished too, which only the broker knows.
        if (reported := progress[lag.topic, lag.partition].lag) is not None:
            lag.lag = reported
    return GroupDescription(
        group.group_id,
        group.group_state,
        SHARE_TYPE,
        coordinator,
        group.assignor_name,
        members,
        lags,
        topics=_union(each.subscribed_topic_names for each in group.members),
        is_reconciled=_is_reconciled(group),
    )


async def _describe_streams(cluster: Cluster, coordinator: int, group: Any) -> GroupDescription:
    inputs = {
        each.subtopology_id: each.source_topics + [t.name for t in each.repartition_source_topics]
        for each in (group.topology and group.topology.subtopologies) or ()
    }
    await cluster.refresh(_union(inputs.values()))
    members: list[GroupMember] = []
    for each in group.members:
        # A subtopology has as many tasks as its largest input topic has partitions.
        partitions = [
            (name, index)
            for tasks in each.assignment.active_tasks
            for name in inputs.get(tasks.subtopology_id, ())
            for index in tasks.partitions
            if name in cluster.topics and index < len(cluster.topics[name].partitions)
        ]
        members.append(
            StreamsMember(
                *(each.member_id, each.instance_id, each.client_id, each.client_host, partitions),
                process_id=each.process_id,
                active_tasks=_task_names(each.assignment.active_tasks),
                standby_tasks=_task_names(each.assignment.standby_tasks),
            )
        )
    assignor = group.assignor_name or ""
    return GroupDescription(
        group.group_id,
        group.group_state,
        STREAMS_TYPE,
        coordinator,
        assignor,
        members,
        [],
        topics=_union(inputs.values()),
        is_reconciled=_is_reconciled(group),
    )


# For each type: the request for some groups, its response, and what reads a group in that.
_KINDS: Final = {
    "classic": (
        lambda names: DescribeGroupsRequest(groups=names),
        DescribeGroupsResponse,
        _describe_classic,
    ),
    CONSUMER_TYPE: (
        lambda names: ConsumerGroupDescribeRequest(group_ids=names),
        ConsumerGroupDescribeResponse,
        _describe_consumer,
    ),
    SHARE_TYPE: (
        lambda names: ShareGroupDescribeRequest(group_ids=names),
        ShareGroupDescribeResponse,
        _describe_share,
    ),
    STREAMS_TYPE: (
        lambda names: StreamsGroupDescribeRequest(group_ids=names),
        StreamsGroupDescribeResponse,
        _describe_streams,
    ),
}


def _union[NameT: (str, tuple[str, int])](groups: Iterable[Iterable[NameT]]) -> list[NameT]:
    return sorted({name for names in groups for name in names})


def _is_reconciled(group: Any) -> bool:
    """Compare the epochs in the description of a consumer, share or streams group."""
    # A static member that has left for a while keeps its partitions, with a negative epoch.
    epochs = [each.member_epoch for each in group.members if each.member_epoch >= 0]
    return all(each == group.group_epoch for each in epochs)


def _task_names(tasks: list[TaskIds]) -> list[str]:
    return [f"{each.subtopology_id}_{index}" for each in tasks for index in each.partitions]


def assigned_partitions(assignment: bytes) -> list[TopicPartition]:
    """Return the partitions in a consumer assignment, or none if it cannot be decoded."""
    decoded = _decoded(ConsumerProtocolAssignment, assignment)
    if decoded is None:
        return []
    return [
        (topic.topic, index) for topic in decoded.assigned_partitions for index in topic.partitions
    ]


def subscribed_topics(subscription: bytes) -> list[str]:
    """Return the topics in a consumer subscription, or none if it cannot be decoded."""
    decoded = _decoded(ConsumerProtocolSubscription, subscription)
    return [] if decoded is None else decoded.topics


def _decoded[MessageT: Message](message_class: type[MessageT], content: bytes) -> MessageT | None:
    """Decode a version-prefixed consumer protocol message, or return None if it is invalid."""
    if len(content) < _VERSION_BYTES:
        return None
    version = min(int.from_bytes(content[:_VERSION_BYTES], "big"), message_class.MAX_VERSION)
    try:
        return codec.decode(message_class, version, content, _VERSION_BYTES)
    except ProtocolError:
        return None  # a protocol that only calls itself "consumer"


class Commit(NamedTuple):
    """A committed offset and its metadata."""

    offset: int
    metadata: str
    leader_epoch: int = -1


async def committed_offsets(
    cluster: Cluster, group_id: str, *, is_stable: bool = False
) -> dict[TopicPartition, int]:
    """Return all offsets of the group. `is_stable` waits for those pending in a transaction."""
    commits = await fetch_commits(cluster, group_id, is_stable=is_stable)
    return {where: commit.offset for where, commit in commits.items()}


async def finished_offsets(cluster: Cluster, listing: GroupListing) -> dict[TopicPartition, int]:
    """Return the committed offsets, or for a share group the number of finished offsets."""
    if listing.type != SHARE_TYPE:
        return await committed_offsets(cluster, listing.group_id)
    return {
        (each.topic, each.partition): each.end - each.lag
        for each in (await describe_group(cluster, listing)).partitions
        if each.end is not None and each.lag is not None
    }


async def fetch_commits(
    cluster: Cluster, group_id: str, *, is_stable: bool = False
) -> dict[TopicPartition, Commit]:
    """Return the offsets of `committed_offsets` with their metadata."""
    return (await _fetch_commits(cluster, [group_id], is_stable=is_stable))[group_id]


async def _fetch_commits(
    cluster: Cluster, names: Sequence[str], *, is_stable: bool = False
) -> dict[str, dict[TopicPartition, Commit]]:
    def request(own: list[str]) -> Message:
        groups = [OffsetFetchRequestGroup(group_id=name, topics=None) for name in own]
        return OffsetFetchRequest(groups=groups, require_stable=is_stable)

    async def fetch() -> dict[str, dict[TopicPartition, Commit]]:
        found = await _ask_coordinators(cluster, names, request, OffsetFetchResponse)
        return {group.group_id: _commits(group) for _, group in found}

    return await cluster.retry(fetch)


def _commits(group: OffsetFetchResponseGroup) -> dict[TopicPartition, Commit]:
    what = f"Cannot fetch the offsets of group {group.group_id!r}"
    check(group.error_code, what)
    offsets = {}
    for topic in group.topics:
        for each in topic.partitions:
            check(each.error_code, what)
            if each.committed_offset >= 0:
                offsets[topic.name, each.partition_index] = Commit(
                    each.committed_offset, each.metadata or "", each.committed_leader_epoch
                )
    return offsets


async def _lags(
    cluster: Cluster, positions: Sequence[Mapping[TopicPartition, int | None]]
) -> list[list[PartitionLag]]:
    """Return the lags of each group from its offsets. The groups share the end offsets."""
    if partitions := _union(positions):
        await cluster.refresh(sorted({topic for topic, _ in partitions}))
    # Offsets of a deleted topic stay behind for a while.
    alive = {
        (topic, index): END
        for topic, index in partitions
        if topic in cluster.topics and index < len(cluster.topics[topic].partitions)
    }
    ends = await leaders_offsets(cluster, alive)

    def lag_of(where: TopicPartition, at: int | None) -> PartitionLag:
        end = ends[where].offset if where in ends else None
        return PartitionLag(
            *where, at, end, None if at is None or end is None else max(end - at, 0)
        )

    return [[lag_of(p, each[p]) for p in sorted(each) if p in alive] for each in positions]
