"""Produce, Fetch, ListOffsets and OffsetForLeaderEpoch over real logs, without a broker around."""

import random
from typing import TYPE_CHECKING

from kbroker.broker.partitions.partition import Partition
from kbroker.broker.requests.services import RequestContext
from kbroker.compat.kit import batches
from kbroker.controller.image.parts import PartitionImage
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.loader.log_loader import open_log
from kbroker.storage.log_config import LogConfig
from tests.kbroker.broker.broker_parts import NOW_MS, Isrs, WallClock, connection, new_services
from tests.kbroker.broker.cluster_image import NODE_ID, ClusterImage, directory_id, topic_id

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.storage.disk.interface import Disk


class DataPath:
    """The parts of a broker that read and write records."""

    def __init__(self, directory: Path, disk: Disk | None = None) -> None:
        self.directory = directory
        self.disk = disk or OsDisk()
        self.clock = WallClock()
        self.flush_requests: list[Partition] = []
        self.cluster = ClusterImage()
        for node_id in (NODE_ID, 2):
            self.cluster.add_broker(node_id)
        self.services = new_services(image=self.cluster.image, clock=self.clock)
        self.table = self.services.partitions
        self.isrs = Isrs()

    def add(
        self,
        name: str,
        index: int = 0,
        *,
        config: LogConfig | None = None,
        leader: int = NODE_ID,
        replicas: tuple[int, ...] = (NODE_ID,),
        leader_epoch: int = 5,
    ) -> Partition:
        path = str(self.directory / f"{name}-{index}")
        log = open_log(self.disk, path, config or LogConfig(), now_ms=NOW_MS, rng=random.Random(1))
        self.cluster.add_topic(
            name, [index], leader=leader, replicas=replicas, leader_epoch=leader_epoch
        )
        partition = Partition(
            name,
            index,
            topic_id(name),
            log,
            self.cluster.topic(name).partitions[index],
            NODE_ID,
            log.log_end_offset,
            self.flush_requests.append,
            self.services.log_store,
            self.isrs,
        )
        self.table.add(partition)
        return partition

    def context(self, key: int, version: int, client_id: str = "test") -> RequestContext:
        return RequestContext(self.services, connection(), key, version, 1, client_id)


def partition_state(
    leader: int, replicas: tuple[int, ...] = (NODE_ID,), leader_epoch: int = 5
) -> PartitionImage:
    return PartitionImage(
        replicas=list(replicas),
        isr=list(replicas),
        leader=leader,
        leader_epoch=leader_epoch,
        partition_epoch=0,
        directories=list(map(directory_id, replicas)),
    )


def batch(
    *values: bytes, timestamp: int = NOW_MS, producer: tuple[int, int, int] = (-1, -1, -1)
) -> memoryview:
    """Build a batch without keys, writable as the records of a decoded request are."""
    stamps = range(timestamp, timestamp + len(values))
    return memoryview(
        bytearray(batches.batch(*values, key=None, timestamps=stamps, producer=producer))
    )
