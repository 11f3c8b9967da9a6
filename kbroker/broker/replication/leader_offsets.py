"""Asks a leader where its log and its epochs end, without a Fetch that would count as progress."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.client.errors import check
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)
from kbroker.wire.messages.offset_for_leader_epoch import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
)

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition
    from kbroker.client.connection import Connection
    from kbroker.storage.log import Log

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


async def is_prefix_of_leader(connection: Connection, partition: Partition, node_id: int) -> bool:
    """Return False if a Fetch would find the log diverged. Raises ClientError on failure."""
    epoch = last_epoch(partition.log)
    if epoch < 0:
        return True
    wanted = OffsetForLeaderPartition(partition.index, partition.leader_epoch, epoch)
    request = OffsetForLeaderEpochRequest(
        replica_id=node_id, topics=[OffsetForLeaderTopic(partition.topic, [wanted])]
    )
    response = await connection.ask(request, OffsetForLeaderEpochResponse)
    found = response.topics[0].partitions[0]
    check(found.error_code, f"The leader does not tell the epochs of {partition}")
    return found.leader_epoch == epoch and found.end_offset >= partition.log_end_offset


def last_epoch(log: Log) -> int:
    """Return the leader epoch of the log's last record, or -1 if it is unknown."""
    end_offset = log.log_end_offset
    is_empty = end_offset <= log.log_start_offset
    epoch = None if is_empty else log.epochs.epoch_for_offset(end_offset - 1)
    return -1 if epoch is None else epoch
