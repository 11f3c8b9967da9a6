"""Replication throttles: lagging replicas are limited, and in-sync replicas are not."""

from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.admin import configs
from kbroker.wire.codes import ConfigOperation, ResourceType
from kbroker.wire.errors import ErrorCode
from tests.sim.simulator.cluster import simulate

from .replicated import TOPIC, create, in_sync, led, log_of, produce, produce_in_the_end
from .several import NODES, settings

if TYPE_CHECKING:
    from tests.sim.simulator.cluster import SimCluster

SIDES = ("leader", "follower")
RECORDS, RECORD_BYTES = 30, 200_000
RATE = 1_000_000
LIMIT_S = 200.0


async def throttle(cluster: SimCluster, side: str, rate: int, through: int) -> None:
    """Throttle all replicas of the topic on every broker."""
    topic = configs.Resource(ResourceType.TOPIC, TOPIC)
    every_broker = configs.Resource(ResourceType.BROKER, "")
    async with cluster.client(through) as client:
        for resource, key, value in (
            (topic, f"{side}.replication.throttled.replicas", "*"),
            (every_broker, f"{side}.replication.throttled.rate", str(rate)),
        ):
            change = configs.Change(ConfigOperation.SET, key, value)
            await configs.alter_configs(client, resource, [change], validate_only=False)


@pytest.mark.slow
@pytest.mark.parametrize("side", SIDES)
def test_a_lagging_replica_catches_up_at_the_throttle_rate_without_delaying_produces(
    side: str,
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        leader = (await led(cluster, 1)).leader
        gone = cluster.node(leader % NODES + 1)
        gone.kill()
        gone.replace_disk()
        await in_sync(cluster, leader, NODES - 1)
        for _ in range(RECORDS):
            await produce_in_the_end(cluster, leader, bytes(RECORD_BYTES))
        await throttle(cluster, side, RATE, leader)
        await trio.sleep(15)  # so that earlier traffic leaves the rate window
        gone.start()
        await cluster.ready(gone.id)
        began_s = cluster.world.now_s
        await trio.sleep(2)
        for _ in range(3):
            sent_s = cluster.world.now_s
            answer = await produce(cluster, leader, b"a")
            assert answer.error_code == ErrorCode.NONE
            assert cluster.world.now_s - sent_s < 0.1
        assert len(log_of(gone)) < 4 * RATE
        await in_sync(cluster, leader, NODES)
        took_s = cluster.world.now_s - began_s
        assert 0.7 < took_s * RATE / (RECORDS * RECORD_BYTES) < 1.5
        assert log_of(gone) == log_of(cluster.node(leader))

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


@pytest.mark.parametrize("side", SIDES)
def test_in_sync_replicas_are_not_throttled_even_after_a_failover(side: str) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        first = (await led(cluster, 1)).leader
        await throttle(cluster, side, 1, first)
        for _ in range(20):
            sent_s = cluster.world.now_s
            answer = await produce(cluster, first, bytes(RECORD_BYTES))
            assert answer.error_code == ErrorCode.NONE
            assert cluster.world.now_s - sent_s < 0.1
        cluster.node(first).kill()
        other = first % NODES + 1
        killed_s = cluster.world.now_s
        await produce_in_the_end(cluster, other, b"b")
        assert cluster.world.now_s - killed_s < 1

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)
