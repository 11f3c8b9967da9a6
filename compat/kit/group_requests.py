"""Build the requests of classic group members, and those for a group's offsets.

Nothing here does I/O. Tests and scenarios send them in their own ways.
"""

from typing import TYPE_CHECKING, Any, Protocol

from kbroker.wire.messages.heartbeat import HeartbeatRequest
from kbroker.wire.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from kbroker.wire.messages.leave_group import LeaveGroupRequest, MemberIdentity
from kbroker.wire.messages.offset_commit import OffsetCommitRequest
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopic,
    OffsetFetchRequestTopics,
)
from kbroker.wire.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment

from . import request_for

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

# Long enough never to expire. Checks of expiry set their own.
SESSION_MS = REBALANCE_MS = 120_000
CONSUMER = "consumer"


class Joined(Protocol):
    id: str
    generation: int


def subscription(*topics: str) -> bytes:
    """Encode a ConsumerProtocolSubscription v0 of these topics, without user data."""
    data = b"\0\0" + len(topics).to_bytes(4, "big")
    for topic in topics:
        data += len(topic).to_bytes(2, "big") + topic.encode()
    return data + b"\xff\xff\xff\xff"


def assignment(user_data: bytes = b"") -> bytes:
    """Encode a ConsumerProtocolAssignment v0 without partitions. Some brokers decode it."""
    return bytes(6) + len(user_data).to_bytes(4, "big") + user_data


def join(
    group: str,
    member_id: str = "",
    *,
    instance: str | None = None,
    topic: str = "t",
    protocols: Mapping[str, bytes] | None = None,
    protocol_type: str = CONSUMER,
    session_ms: int = SESSION_MS,
    rebalance_ms: int = REBALANCE_MS,
) -> JoinGroupRequest:
    """Build a JoinGroup. `protocols` has the metadata by name, or else it subscribes to `topic`."""
    offered = {"range": subscription(topic)} if protocols is None else protocols
    return JoinGroupRequest(
        group_id=group,
        protocols=[JoinGroupRequestProtocol(*one) for one in offered.items()],
        protocol_type=protocol_type,
        member_id=member_id,
        group_instance_id=instance,
        session_timeout_ms=session_ms,
        rebalance_timeout_ms=rebalance_ms,
    )


def sync(
    group: str,
    member_id: str,
    generation: int,
    assignments: Mapping[str, bytes] | None = None,
    *,
    instance: str | None = None,
    protocol_type: str | None = CONSUMER,
    protocol: str | None = "range",
) -> SyncGroupRequest:
    return SyncGroupRequest(
        group_id=group,
        member_id=member_id,
        generation_id=generation,
        assignments=[SyncGroupRequestAssignment(*one) for one in (assignments or {}).items()],
        group_instance_id=instance,
        protocol_type=protocol_type,
        protocol_name=protocol,
    )


def heartbeat(
    group: str, member_id: str, generation: int, instance: str | None = None
) -> HeartbeatRequest:
    return HeartbeatRequest(group, generation, member_id, group_instance_id=instance)


def leave(group: str, version: int, *members: tuple[str, str | None]) -> LeaveGroupRequest:
    """Build a LeaveGroup for (member id, instance id) pairs. Before v3, it names only the first."""
    if version < 3:
        return LeaveGroupRequest(group_id=group, member_id=members[0][0])
    identities = [MemberIdentity(member_id=m, group_instance_id=i) for m, i in members]
    return LeaveGroupRequest(group_id=group, members=identities)


def commit(
    group: str,
    topics: Sequence[tuple[str, bytes, Mapping[int, int]]],
    *,
    by: Joined | None = None,
    member_id: str = "",
    generation: int = -1,
    instance: str | None = None,
    retention_ms: int = -1,
    **of_offsets: Any,
) -> OffsetCommitRequest:
    """Build an OffsetCommit from (name, id, offsets by partition) of each topic.

    `by` supplies the member id and the generation. `of_offsets` are `metadata` and `leader_epoch`.
    """
    if by is not None:
        member_id, generation = by.id, by.generation
    return OffsetCommitRequest(
        group_id=group,
        member_id=member_id,
        generation_id_or_member_epoch=generation,
        group_instance_id=instance,
        retention_time_ms=retention_ms,
        topics=[
            request_for.commit(group, name, offsets, topic_id=topic_id, **of_offsets).topics[0]
            for name, topic_id, offsets in topics
        ],
    )


def fetch_offsets(
    version: int,
    group: str,
    topics: Sequence[tuple[str, bytes, list[int]]] | None = None,
    *,
    require_stable: bool = False,
) -> OffsetFetchRequest:
    """Build an OffsetFetch from (name, id, partitions) of each topic, or for all topics."""
    request = OffsetFetchRequest(require_stable=require_stable)
    if version < 8:
        named = [OffsetFetchRequestTopic(name, some) for name, _, some in topics or ()]
        request.group_id, request.topics = group, None if topics is None else named
    else:
        asked = [OffsetFetchRequestTopics(*one) for one in topics or ()]
        request.groups = [OffsetFetchRequestGroup(group, topics=None if topics is None else asked)]
    return request
