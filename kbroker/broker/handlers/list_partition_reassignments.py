"""ListPartitionReassignments (key 46), v0 (KIP-455): the replicas that are being moved.

Decided in `controller/state/reassignments.py`.
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.forward import forward
from kbroker.wire.messages.list_partition_reassignments import (
    ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment,
    OngoingTopicReassignment,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import NodeContext
    from kbroker.wire.errors import ErrorCode
    from kbroker.wire.messages.list_partition_reassignments import (
        ListPartitionReassignmentsRequest,
    )


async def handle(
    request: ListPartitionReassignmentsRequest, ctx: NodeContext
) -> ListPartitionReassignmentsResponse:
    """Ask the controller, which decides in one turn. A large response is encoded in turns."""
    response = await forward(request, ctx)
    await ctx.turns.step(sum(len(topic.partitions) for topic in response.topics))
    return response


def refuse(
    request: ListPartitionReassignmentsRequest, version: int, code: ErrorCode, message: str | None
) -> ListPartitionReassignmentsResponse:
    return ListPartitionReassignmentsResponse(
        error_code=code,
        error_message=message,
        topics=[
            OngoingTopicReassignment(
                name=topic.name,
                partitions=[
                    OngoingPartitionReassignment(partition_index=index)
                    for index in topic.partition_indexes
                ],
            )
            for topic in request.topics or ()
        ],
    )
