"""DescribeQuorum (key 55), v0-2: the voters and observers of the metadata quorum.

Answered in `controller/describe_quorum.py` from what the leader of the quorum knows.
v1 when each was last heard of (KIP-836) - v2 directory ids, listeners and messages (KIP-853)
"""

from typing import TYPE_CHECKING, Final

from kbroker.broker.requests.forward import forward
from kbroker.wire.message import ZERO_UUID

if TYPE_CHECKING:
    from kbroker.broker.requests.services import NodeContext
    from kbroker.wire.messages.describe_quorum import DescribeQuorumRequest, DescribeQuorumResponse

DIRECTORIES_SINCE: Final = 2


async def handle(request: DescribeQuorumRequest, ctx: NodeContext) -> DescribeQuorumResponse:
    response = await forward(request, ctx)
    if ctx.api_version < DIRECTORIES_SINCE:
        response.nodes = []
        for topic in response.topics:
            for partition in topic.partitions:
                for replica in (*partition.current_voters, *partition.observers):
                    replica.replica_directory_id = ZERO_UUID
    return response
