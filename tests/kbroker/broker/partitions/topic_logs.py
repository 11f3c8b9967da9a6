"""The logs of a broker with one topic, with their flusher, publisher and maintenance."""

import random
from typing import TYPE_CHECKING

import trio

from kbroker.broker.log_dirs.assignments import Assignments
from kbroker.broker.log_dirs.maintenance import Maintenance
from kbroker.broker.log_dirs.withdrawals import Withdrawals
from kbroker.broker.node.publisher import Publisher
from kbroker.broker.partitions.flusher import Flusher
from kbroker.config import BrokerConfig
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.storage.append_origin import Origin
from kbroker.storage.record.builder import NewRecord, build_batch, build_marker
from tests.kbroker.broker.broker_parts import (
    NOW_MS,
    Isrs,
    WallClock,
    connect_nowhere,
    new_directory,
    new_fetchers,
    new_services,
)
from tests.kbroker.broker.cluster_image import NODE_ID, ClusterImage
from tests.kbroker.broker.handlers.data_path import batch
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.disk import SimDisk

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from kbroker.broker.partitions.partition import Partition
    from kbroker.client.connection import Connect
    from kbroker.controller.image.delta import ImageDelta


def begin_transaction(partition: Partition) -> None:
    """Append one transactional record of producer 7."""
    records = build_batch(
        [NewRecord(NOW_MS, None, b"x")],
        producer_id=7,
        producer_epoch=0,
        base_sequence=0,
        is_transactional=True,
    )
    partition.append(memoryview(records), NOW_MS, Origin.COORDINATOR)


def end_transaction(partition: Partition) -> None:
    marker = build_marker(7, 0, is_commit=True, coordinator_epoch=0, timestamp=NOW_MS)
    partition.append_marker(marker, NOW_MS, 1)


class TopicLogs:
    """The logs of a broker with one topic, on a simulated disk."""

    def __init__(self, connect: Connect = connect_nowhere, log_dirs=("/data",)) -> None:
        """Set up the logs. `connect` opens connections to other brokers."""
        self.disk = SimDisk(random.Random(1))
        for path in log_dirs:
            self.disk.make_dir(path)
        self.disk.fsync_dir("/")
        self.clock = WallClock()
        self.config = BrokerConfig(
            {"log.index.size.max.bytes": "4096", "kbroker.log.sync": "false"}
        )
        self.cluster = ClusterImage()
        services = new_services(
            config=self.config,
            image=self.cluster.image,
            clock=self.clock,
            directories=[new_directory(self.disk, path) for path in log_dirs],
        )
        self.table = services.partitions
        self.store = services.log_store
        self.flusher = Flusher(self.clock)
        self.moves = services.moves
        self.fetchers = new_fetchers(services, connect)
        self.assignments = Assignments(services.controller, NODE_ID, lambda: 1)
        self.is_registered = True
        self.publisher = Publisher(
            NODE_ID,
            self.table,
            self.store,
            services.configs,
            {CONSUMER_OFFSETS: services.groups},
            self.flusher.request,
            self.assignments,
            Withdrawals(self.assignments, self.moves, self.cluster.image, self.table, self.store),
            services.moves,
            self.fetchers,
            Isrs(),
            lambda: self.is_registered,
        )
        self.maintenance = Maintenance(
            self.table,
            self.store,
            self.config,
            self.clock,
            self.flusher.request,
            trio.lowlevel.checkpoint,
        )

    async def add_topic(
        self, count: int | Iterable[int] = 1, configs: Mapping[str, str] | None = None
    ) -> None:
        await self.publish(self.cluster.add_topic("t", count, configs=configs))

    async def remove_topic(self) -> None:
        await self.publish(self.cluster.remove_topic("t"))

    async def publish(self, delta: ImageDelta) -> None:
        await self.publisher.apply(delta, self.cluster.image)

    @property
    def partition(self) -> Partition:
        found = self.table.get("t", 0)
        assert found is not None
        return found

    def append(self, count: int) -> None:
        for _ in range(count):
            self.partition.append(batch(b"x" * 200), self.clock.now_ms, Origin.CLIENT)

    def files(self, suffix: str) -> list[str]:
        return [name for name in self.disk.list_dir("/data/t-0") if name.endswith(suffix)]


async def new_topic_logs(overrides: Mapping[str, str]) -> TopicLogs:
    rig = TopicLogs()
    await rig.add_topic(configs=overrides)
    return rig


async def let_time_pass_until(condition: Callable[[], bool]) -> None:
    """Let virtual time pass until `condition` holds, so that worker threads can finish."""
    await until_async(condition, timeout_s=5000, interval_s=0.5)
