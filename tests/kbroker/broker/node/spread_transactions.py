"""Begins, ends and reads a transaction whose partitions its coordinator does not lead."""

from typing import TYPE_CHECKING

import trio

from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.transactional import EXPLICIT, Producer, read_committed
from tests.sim.simulator.broker import ConnectionEnded
from tests.sim.simulator.cluster import simulate

from .replicated import BROKERS, CONTROLLER, TOPIC, create_on, others
from .transacting import LIMIT_S, NAME, calling, coordinator, settings

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.wire.messages.fetch import PartitionData
    from tests.sim.simulator.cluster import SimCluster


async def led_by_others(cluster: SimCluster, node_id: int) -> dict[int, int]:
    """Return the leader of each partition that another node leads."""
    async with cluster.client(node_id) as client:
        await client.refresh([TOPIC])
        partitions = client.topics[TOPIC].partitions
    return {each.index: each.leader for each in partitions if each.leader != node_id}


async def committed(
    cluster: SimCluster, through: int, index: int, wanted: Callable[[PartitionData], bool]
) -> PartitionData:
    """Fetch from the leader with read_committed until the result satisfies `wanted`."""
    while True:
        async with cluster.client(through) as client:
            await client.refresh([TOPIC])
            leader = client.topics[TOPIC].partitions[index].leader
        if leader > 0:
            try:
                async with calling(cluster, leader) as caller:
                    found = await read_committed(caller, TOPIC, index=index)
            except ConnectionEnded, OSError:
                found = None
            if found is not None and not found.error_code and wanted(found):
                return found
        await trio.sleep(0.1)


def is_whole(found: PartitionData) -> bool:
    """Return True if the partition has records and no open transaction."""
    return found.last_stable_offset == found.high_watermark > 0


async def begin(cluster: SimCluster, version: int, timeout_ms: int = 60_000) -> Producer:
    """Return a producer that has written to all partitions that its coordinator does not lead."""
    await cluster.ready()
    await create_on(cluster, *([i, *others(i)] for i in BROKERS))
    where = await coordinator(cluster, 1)
    async with calling(cluster, where) as caller:
        producer = Producer(caller, NAME, timeout_ms=timeout_ms)
        assert await producer.init() is ErrorCode.NONE
        led = await led_by_others(cluster, where)
        assert len(led) == len(BROKERS) - 1
        if version < 12:
            assert await producer.add(TOPIC, *led) == [ErrorCode.NONE] * len(led)
    for index, leader in led.items():
        async with calling(cluster, leader) as caller:
            producer.caller = caller
            answer = await producer.send(TOPIC, b"value", index=index, version=version)
            assert answer.error_code == 0, ErrorCode(answer.error_code)
    return producer


async def end(cluster: SimCluster, producer: Producer, version: int, *, is_commit: bool) -> int:
    """End the transaction and return its coordinator's id."""
    where = await coordinator(cluster, 1)
    async with calling(cluster, where) as caller:
        producer.caller = caller
        code = await producer.end(is_commit=is_commit, version=5 if version >= 12 else EXPLICIT)
    assert code is ErrorCode.NONE
    return where


def assert_markers_arrive(version: int, *, is_commit: bool, markers_max: int = 1) -> None:
    async def story(cluster: SimCluster) -> None:
        producer = await begin(cluster, version)
        where = await end(cluster, producer, version, is_commit=is_commit)
        for index in await led_by_others(cluster, where):
            found = await committed(cluster, where, index, is_whole)
            assert 1 < found.last_stable_offset <= 1 + markers_max
            assert len(found.aborted_transactions or ()) == (not is_commit)

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)
