"""The conditions that a successful heartbeat reports to a member."""

from enum import IntEnum

from kbroker.wire.messages.streams_group_heartbeat import Status


class StatusCode(IntEnum):
    """The codes of the `status` list in StreamsGroupHeartbeatResponse."""

    STALE_TOPOLOGY = 0
    MISSING_SOURCE_TOPICS = 1
    INCORRECTLY_PARTITIONED_TOPICS = 2
    MISSING_INTERNAL_TOPICS = 3
    SHUTDOWN_APPLICATION = 4
    ASSIGNMENT_DELAYED = 5
    MISSING_CLIENT_TAGS = 6

    def with_detail(self, detail: str) -> Status:
        return Status(status_code=self, status_detail=detail)
