"""Reassignments with a real controller. tests/controller/state covers its decisions."""

from kbroker.broker.handlers import alter_partition_reassignments, list_partition_reassignments
from kbroker.compat.kit import request_for
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.list_partition_reassignments import ListPartitionReassignmentsRequest

from .admin import admin


async def test_reassigning_an_unknown_partition_is_rejected() -> None:
    async with admin() as broker:
        altered = await alter_partition_reassignments.handle(
            request_for.reassign("t", {0: None}),
            broker.ctx(ApiKey.ALTER_PARTITION_REASSIGNMENTS, 1),
        )
        (topic,) = altered.responses
        (answer,) = topic.partitions
        assert answer.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        listed = await list_partition_reassignments.handle(
            ListPartitionReassignmentsRequest(topics=None),
            broker.ctx(ApiKey.LIST_PARTITION_REASSIGNMENTS, 0),
        )
        assert (listed.error_code, listed.topics) == (ErrorCode.NONE, [])
