"""The checks of a ConsumerGroupHeartbeat that need no group, with Kafka's messages."""

from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.modern.group import (
    JOIN_EPOCH,
    LEAVE_EPOCH,
    STATIC_LEAVE_EPOCH,
)
from kbroker.broker.coordinators.group.modern.membership import check_not_blank
from kbroker.broker.coordinators.group.modern.validation import check_common_fields, invalid_request
from kbroker.common.java_order import hash_map_order, string_hash
from kbroker.wire.errors import ErrorCode, RequestError

from .targets import offered_assignors

if TYPE_CHECKING:
    from kbroker.config import BrokerConfig
    from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest

VERSION_WITH_OWN_MEMBER_ID: Final = 1


def check_heartbeat(
    request: ConsumerGroupHeartbeatRequest, api_version: int, config: BrokerConfig
) -> None:
    """Raise RequestError if the request is malformed or names an unknown assignor."""
    epoch = request.member_epoch
    if api_version >= VERSION_WITH_OWN_MEMBER_ID or epoch > JOIN_EPOCH or epoch == LEAVE_EPOCH:
        check_not_blank(request.member_id, "MemberId")
    check_common_fields(request)
    if epoch == JOIN_EPOCH:
        _check_join(request, config)
    elif epoch < STATIC_LEAVE_EPOCH:
        raise invalid_request("MemberEpoch is invalid.")
    offered = offered_assignors(config.group_consumer_assignors)
    if request.server_assignor is not None and request.server_assignor not in offered:
        raise RequestError(
            ErrorCode.UNSUPPORTED_ASSIGNOR,
            f"ServerAssignor {request.server_assignor} is not supported. "
            f"Supported assignors: {', '.join(hash_map_order(offered, string_hash))}.",
        )


def _check_join(request: ConsumerGroupHeartbeatRequest, config: BrokerConfig) -> None:
    if request.topic_partitions != []:
        raise invalid_request("TopicPartitions must be empty when (re-)joining.")
    if (
        config.release.behaviour.has_consumer_protocol_preview
        and not request.subscribed_topic_names
    ):
        raise invalid_request("SubscribedTopicNames must be set in first request.")
    if request.subscribed_topic_names is None and request.subscribed_topic_regex is None:
        raise invalid_request(
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when "
            "(re-)joining."
        )
