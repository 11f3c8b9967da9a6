"""Members that use the classic protocol in a consumer group."""

from typing import TYPE_CHECKING

from kbroker.compat.kit import group_requests
from kbroker.wire.codec import decode, encode
from kbroker.wire.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from kbroker.wire.records.consumer_protocol_assignment import (
    ConsumerProtocolAssignment,
    TopicPartition,
)
from kbroker.wire.records.consumer_protocol_subscription import ConsumerProtocolSubscription

from .groups import join
from .topic_requests import assert_none

if TYPE_CHECKING:
    from kbroker.compat.raw import RawClient
    from kbroker.wire.messages.join_group import (
        JoinGroupRequest,
        JoinGroupResponse,
    )

PARTITIONS = 4


def group_type(raw: RawClient, group: str) -> str:
    listed = raw.ask(ListGroupsRequest(), 5, ListGroupsResponse).groups
    return next(one.group_type for one in listed if one.group_id == group)


def classic_request(group: str, topic: str, member_id: str = "") -> JoinGroupRequest:
    # Current consumers send version 3, which includes the owned partitions.
    metadata = b"\0\3" + encode(ConsumerProtocolSubscription(topics=[topic]), 3)
    return group_requests.join(group, member_id, session_ms=45_000, protocols={"range": metadata})


def classic_join(raw: RawClient, request: JoinGroupRequest) -> JoinGroupResponse:
    joined = join(raw, request)
    assert_none(joined.error_code)
    return joined


def classic_share(assignment: bytes) -> set[int]:
    """Decode a classic assignment and return the partitions of its one topic."""
    told = decode(ConsumerProtocolAssignment, 0, assignment, 2)
    return {partition for one in told.assigned_partitions for partition in one.partitions}


def classic_assignment(topic: str) -> bytes:
    one = TopicPartition(topic=topic, partitions=list(range(PARTITIONS)))
    return b"\0\0" + encode(ConsumerProtocolAssignment(assigned_partitions=[one]), 0)
