"""Converts between the fields of ConsumerGroupHeartbeat and the records of a member."""

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.modern.group import replaced
from kbroker.broker.coordinators.group.modern.validation import UNCHANGED_TIMEOUT
from kbroker.wire.messages.consumer_group_heartbeat import (
    Assignment,
    ConsumerGroupHeartbeatResponseTopicPartitions,
)

from .group import (
    read_epochs,
)

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.classic.join_rules import Client
    from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest

    from .group import Current, Member, Partition


def owned_partitions(request: ConsumerGroupHeartbeatRequest) -> set[Partition] | None:
    if request.topic_partitions is None:
        return None
    return {
        (each.topic_id, index) for each in request.topic_partitions for index in each.partitions
    }


def assigned_epochs(current: Current) -> dict[Partition, int]:
    return read_epochs(current.assigned_partitions, current.member_epoch)


def is_assigned(owned: set[Partition] | None, current: Current) -> bool:
    return owned is not None and owned.issubset(assigned_epochs(current))


def is_full(request: ConsumerGroupHeartbeatRequest) -> bool:
    """Return True for the request that a client sends to join, or after an error."""
    return (
        request.rebalance_timeout_ms != UNCHANGED_TIMEOUT
        and request.topic_partitions is not None
        and (request.subscribed_topic_names, request.subscribed_topic_regex) != (None, None)
    )


def response_assignment(current: Current) -> Assignment:
    topics = [
        ConsumerGroupHeartbeatResponseTopicPartitions(
            topic_id=topic.topic_id, partitions=topic.partitions
        )
        for topic in current.assigned_partitions
    ]
    return Assignment(topic_partitions=topics)


def has_no_news(request: ConsumerGroupHeartbeatRequest, client: Client, member: Member) -> bool:
    """Return True if a heartbeat only repeats the member's identity."""
    return (
        request.rebalance_timeout_ms == UNCHANGED_TIMEOUT
        and request.subscribed_topic_names is None
        and request.subscribed_topic_regex is None
        and request.server_assignor is None
        and request.instance_id in (None, member.instance_id)
        and request.rack_id in (None, member.rack_id)
        and client.client_id == member.client_id
        and client.host == member.client_host
        and member.classic_member_metadata is None
    )


def updated_member(
    member: Member, request: ConsumerGroupHeartbeatRequest, client: Client
) -> Member:
    """Apply a heartbeat to a member's metadata. Null fields mean that nothing has changed."""
    if has_no_news(request, client, member):
        return member
    names, timeout_ms = request.subscribed_topic_names, request.rebalance_timeout_ms
    given = (
        ("instance_id", request.instance_id),
        ("rack_id", request.rack_id),
        ("client_id", client.client_id),
        ("client_host", client.host),
        ("subscribed_topic_names", None if names is None else sorted(set(names))),
        ("subscribed_topic_regex", request.subscribed_topic_regex),
        ("rebalance_timeout_ms", None if timeout_ms == UNCHANGED_TIMEOUT else timeout_ms),
        ("server_assignor", request.server_assignor),
    )
    fields = {name: value for name, value in given if value is not None}
    return replaced(member, **fields, classic_member_metadata=None)
