"""The checks of a ConsumerGroupHeartbeat that need no group, with Kafka's messages."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.coordinators.group.modern.group import JOIN_EPOCH, LEAVE_EPOCH, STATIC_LEAVE_EPOCH
from kbroker.coordinators.group.modern.membership import check_not_blank
from kbroker.java_order import hash_map_order, string_hash
from kbroker.wire.errors import ErrorCode, RequestError

from .targets import offered_assignors

if TYPE_CHECKING:
    from kbroker.config import BrokerConfig
    from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest

VERSION_WITH_OWN_MEMBER_ID: Final = 1
UNCHANGED_TIMEOUT: Final = -1


def check_heartbeat(
    request: ConsumerGroupHeartbeatRequest, api_version: int, config: BrokerConfig
) -> None:
    """Raise RequestError if the request is malformed or names an unknown assignor."""
    epoch = request.member_epoch
    if api_version >= VERSION_WITH_OWN_MEMBER_ID or epoch > JOIN_EPOCH or epoch == LEAVE_EPOCH:
        check_not_blank(request.member_id, "MemberId")
    check_not_blank(request.group_id, "GroupId")
    check_not_blank(request.instance_id, "InstanceId")
    check_not_blank(request.rack_id, "RackId")
    if epoch == JOIN_EPOCH:
        _check_join(request)
    elif epoch == STATIC_LEAVE_EPOCH and request.instance_id is None:
        raise _invalid("InstanceId can't be null.")
    elif epoch < STATIC_LEAVE_EPOCH:
        raise _invalid("MemberEpoch is invalid.")
    offered = offered_assignors(config.group_consumer_assignors)
    if request.server_assignor is not None and request.server_assignor not in offered:
        raise RequestError(
            ErrorCode.UNSUPPORTED_ASSIGNOR,
            f"ServerAssignor {request.server_assignor} is not supported. "
            f"Supported assignors: {', '.join(hash_map_order(offered, string_hash))}.",
        )


def _check_join(request: ConsumerGroupHeartbeatRequest) -> None:
    if request.rebalance_timeout_ms == UNCHANGED_TIMEOUT:
        raise _invalid("RebalanceTimeoutMs must be provided in first request.")
    if request.topic_partitions != []:
        raise _invalid("TopicPartitions must be empty when (re-)joining.")
    if request.subscribed_topic_names is None and request.subscribed_topic_regex is None:
        raise _invalid(
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when "
            "(re-)joining."
        )


def _invalid(message: str) -> RequestError:
    return RequestError(ErrorCode.INVALID_REQUEST, message)
