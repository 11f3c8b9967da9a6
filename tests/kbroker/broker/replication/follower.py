"""A real follower on a simulated disk, and the fetch results that a fake leader gives it."""

from contextlib import asynccontextmanager
from itertools import cycle
from typing import TYPE_CHECKING

import trio

from kbroker.wire.messages.fetch import EpochEndOffset, PartitionData
from kbroker.wire.records.partition_change_record import PartitionChangeRecord
from tests.kbroker.broker.cluster_image import NODE_ID
from tests.kbroker.broker.partitions.topic_logs import TopicLogs
from tests.storage.logs import assigned

from .leader import TOPIC_ID, Leader

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Mapping

    from kbroker.broker.partitions.partition import Partition
    from kbroker.wire.errors import ErrorCode

    from .leader import Asked

LEADER = 2
EPOCH = 7


class Follower(TopicLogs):
    """Follows broker 2 with its partitions of `t`."""

    def __init__(self, log_dirs=("/data",)) -> None:
        self.leader = Leader()
        super().__init__(self.leader.connect, log_dirs)

    def of(self, index: int) -> Partition:
        found = self.table.get("t", index)
        assert found is not None
        return found

    async def hear(self, leader: int, leader_epoch: int, index: int = 0) -> None:
        """Publish a change of the partition's leader and leader epoch."""
        change = PartitionChangeRecord(topic_id=TOPIC_ID, partition_id=index, leader=leader)
        for _ in range(leader_epoch - self.of(index).leader_epoch):
            delta = self.cluster.replay(change)
        await self.publish(delta)


@asynccontextmanager
async def following(
    partitions: int = 1, configs: Mapping[str, str] | None = None, log_dirs=("/data",)
) -> AsyncIterator[Follower]:
    """Run a follower whose partitions take the log directories in turn."""
    rig = Follower(log_dirs)
    for index, directory in zip(range(partitions), cycle(rig.store.directories)):
        rig.store.prefer("t", index, directory)
    replicas = [LEADER, NODE_ID]
    await rig.publish(
        rig.cluster.add_topic(
            "t", partitions, configs=configs, replicas=replicas, leader_epoch=EPOCH
        )
    )
    async with trio.open_nursery() as nursery:
        await nursery.start(rig.flusher.run)
        await nursery.start(rig.fetchers.run)
        yield rig
        nursery.cancel_scope.cancel()


def some(*batches: tuple[int, int, int], index: int = 0, high_watermark: int = 0) -> PartitionData:
    """Build a partition's fetch result from batches given as (base offset, count, epoch)."""
    return PartitionData(
        partition_index=index, high_watermark=high_watermark, records=bytes(assigned(*batches))
    )


def diverging(epoch: int, end_offset: int, index: int = 0) -> PartitionData:
    return PartitionData(
        partition_index=index,
        high_watermark=0,
        records=b"",
        diverging_epoch=EpochEndOffset(epoch=epoch, end_offset=end_offset),
    )


def failed(code: ErrorCode, index: int = 0) -> PartitionData:
    return PartitionData(partition_index=index, error_code=code, high_watermark=-1, records=b"")


async def asked_for(rig: Follower, index: int) -> Asked:
    """Return the next request that names this partition. Earlier ones get empty responses."""
    while True:
        asked = await rig.leader.asked()
        if index in asked.positions:
            return asked
        await trio.sleep(0.1)  # like a leader that has no new records
        asked.answer()
