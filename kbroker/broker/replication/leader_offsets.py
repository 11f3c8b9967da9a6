"""Asks a leader where its log begins or ends, for a follower that is out of its range."""

from typing import TYPE_CHECKING, Final

from kbroker.client.errors import check
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition
    from kbroker.client.connection import Connection

LATEST: Final = -1
EARLIEST: Final = -2


async def leader_offset(
    connection: Connection, partition: Partition, node_id: int, timestamp: int
) -> int:
    """Fetch the leader's log end (LATEST) or start (EARLIEST). Raises ClientError on failure."""
    request = ListOffsetsRequest(
        replica_id=node_id,
        topics=[
            ListOffsetsTopic(
                name=partition.topic,
                partitions=[
                    ListOffsetsPartition(
                        partition_index=partition.index,
                        current_leader_epoch=partition.leader_epoch,
                        timestamp=timestamp,
                    )
                ],
            )
        ],
    )
    response = await connection.ask(request, ListOffsetsResponse)
    answer = response.topics[0].partitions[0]
    check(answer.error_code, f"The leader does not tell the offsets of {partition}")
    return answer.offset
