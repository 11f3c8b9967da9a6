"""The checks that the heartbeats of consumer and streams groups have in common."""

from typing import TYPE_CHECKING, Final

from kbroker.wire.errors import ErrorCode, RequestError

from .group import JOIN_EPOCH, STATIC_LEAVE_EPOCH
from .membership import check_not_blank

if TYPE_CHECKING:
    from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
    from kbroker.wire.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest

UNCHANGED_TIMEOUT: Final = -1


def invalid_request(message: str) -> RequestError:
    return RequestError(ErrorCode.INVALID_REQUEST, message)


def check_common_fields(
    request: ConsumerGroupHeartbeatRequest | StreamsGroupHeartbeatRequest,
) -> None:
    """Raise RequestError if an id is blank, or a field that the member epoch needs is missing."""
    check_not_blank(request.group_id, "GroupId")
    check_not_blank(request.instance_id, "InstanceId")
    check_not_blank(request.rack_id, "RackId")
    if request.member_epoch == JOIN_EPOCH and request.rebalance_timeout_ms == UNCHANGED_TIMEOUT:
        raise invalid_request("RebalanceTimeoutMs must be provided in first request.")
    if request.member_epoch == STATIC_LEAVE_EPOCH and request.instance_id is None:
        raise invalid_request("InstanceId can't be null.")
