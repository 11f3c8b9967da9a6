"""Replication on a simulated cluster: acknowledged records stay, and all logs converge."""

from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.admin import configs, topics
from kbroker.client.errors import BrokerError
from kbroker.wire.codes import ConfigOperation, ResourceType
from kbroker.wire.errors import ErrorCode
from tests.kit.seeds import full_after_first
from tests.sim.simulator.cluster import PORT, simulate

from .replicated import (
    LEADER,
    TOPIC,
    another,
    assert_same,
    create,
    create_on,
    in_sync,
    led,
    partition,
    produce,
    produce_in_the_end,
)
from .several import NODES, settings

if TYPE_CHECKING:
    from tests.sim.simulator.cluster import SimCluster

SEEDS = range(1, 4)
SETTLED_S = 2.0
LIMIT_S = 100.0


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_record_with_acks_all_is_on_every_replica_and_survives_a_killed_leader(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        first = await led(cluster, 1)
        assert sorted(first.isr) == [1, 2, 3]
        began_s = cluster.world.now_s
        answer = await produce(cluster, first.leader, b"a")
        assert (answer.error_code, answer.base_offset) == (ErrorCode.NONE, 0)
        assert cluster.world.now_s - began_s < 0.1
        # The acknowledgement means that all replicas have it.
        assert_same(cluster, b"a")
        cluster.node(first.leader).kill()
        killed_s = cluster.world.now_s
        other = another(cluster, first.leader).id
        assert await produce_in_the_end(cluster, other, b"b") == 1
        assert cluster.world.now_s - killed_s < 1
        assert first.leader not in (await partition(cluster, other)).isr
        cluster.node(first.leader).start()
        await cluster.ready(first.leader)
        await in_sync(cluster, other, NODES)
        assert_same(cluster, b"a", b"b")

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_an_isolated_leader_truncates_its_unreplicated_records_when_it_returns(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        old = (await led(cluster, 1)).leader
        await produce(cluster, old, b"a")
        others = [node.id for node in cluster.nodes if node.id != old]
        cluster.network.cut([old], others)
        # It does not know yet that it will be replaced.
        answer = await produce(cluster, old, b"lost", acks=LEADER)
        assert (answer.error_code, answer.base_offset) == (ErrorCode.NONE, 1)
        answer = await produce(cluster, old, b"lost too", timeout_ms=1000)
        assert answer.error_code == ErrorCode.REQUEST_TIMED_OUT
        assert (await led(cluster, others[0], not_by=old)).leader_epoch == 1
        assert await produce_in_the_end(cluster, others[0], b"b") == 1
        cluster.network.heal()
        await in_sync(cluster, others[0], NODES)
        await trio.sleep(SETTLED_S)
        assert_same(cluster, b"a", b"b")

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


def test_a_node_with_an_empty_disk_replicates_all_records_again() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        leader = (await led(cluster, 1)).leader
        gone = another(cluster, leader)
        values = [b"%d" % number for number in range(20)]
        for value in values[:10]:
            await produce(cluster, leader, value)
        gone.kill()
        gone.replace_disk()
        for value in values[10:]:
            await produce_in_the_end(cluster, leader, value)
        gone.start()
        await cluster.ready(gone.id)
        await in_sync(cluster, leader, NODES)
        assert_same(cluster, *values)

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_below_min_isr_acks_all_is_rejected_and_acks_1_is_accepted() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster, configs={"min.insync.replicas": "3"})
        leader = (await led(cluster, 1)).leader
        await produce(cluster, leader, b"a")
        gone = another(cluster, leader)
        gone.kill()
        await in_sync(cluster, leader, NODES - 1)
        answer = await produce(cluster, leader, b"refused")
        assert answer.error_code == ErrorCode.NOT_ENOUGH_REPLICAS
        answer = await produce(cluster, leader, b"b", acks=LEADER)
        assert (answer.error_code, answer.base_offset) == (ErrorCode.NONE, 1)
        gone.start()
        await cluster.ready(gone.id)
        await in_sync(cluster, leader, NODES)
        assert await produce_in_the_end(cluster, leader, b"c") == 2
        assert_same(cluster, b"a", b"b", b"c")

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_controlled_shutdown_hands_over_leadership_before_the_broker_exits(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        leader = (await led(cluster, 1)).leader
        other = another(cluster, leader).id
        await produce(cluster, leader, b"a")
        cluster.node(leader).stop()
        stopped_s = cluster.world.now_s
        successor = await led(cluster, other, not_by=leader)
        assert cluster.node(leader).is_running
        answer = await produce(cluster, successor.leader, b"b")
        assert (answer.error_code, answer.base_offset) == (ErrorCode.NONE, 1)
        assert cluster.world.now_s - stopped_s < 0.2
        await cluster.node(leader).ended()
        assert cluster.world.now_s - stopped_s < 2
        cluster.node(leader).start()
        await in_sync(cluster, other, NODES)
        assert_same(cluster, b"a", b"b")

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_the_offsets_topic_is_not_created_until_there_are_enough_brokers(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready(1, 2)
        async with cluster.client(1) as client:
            with pytest.raises(BrokerError, match="COORDINATOR_NOT_AVAILABLE"):
                await client.coordinator("g")
            cluster.node(3).start()
            await cluster.ready(3)
            assert await client.coordinator("g") in (1, 2, 3)
            await client.refresh(["__consumer_offsets"])
            (topic,) = client.topics["__consumer_offsets"].partitions
            assert sorted(topic.replicas) == [1, 2, 3]

    simulate(story, nodes=NODES, settings=settings, seed=seed, started=(1, 2), limit_s=LIMIT_S)


def test_num_replica_fetchers_can_be_changed_at_run_time() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client(1) as client:
            await topics.create_topic(client, TOPIC, 24, NODES, {})
        await trio.sleep(1)

        def connections() -> int:
            """Count the connections to the client port, which followers fetch from."""
            return sum(
                each.peer_address[1] == PORT
                for node in cluster.nodes
                for each in cluster.network.hosts[node.name].sockets
            )

        before = connections()
        async with cluster.client(1) as client:
            every_broker = configs.Resource(ResourceType.BROKER, "")
            change = configs.Change(ConfigOperation.SET, "num.replica.fetchers", "4")
            await configs.alter_configs(client, every_broker, [change], validate_only=False)
        await trio.sleep(1)
        assert connections() > 3 * before
        leader = (await led(cluster, 1)).leader
        assert (await produce(cluster, leader, b"a")).error_code == ErrorCode.NONE
        assert_same(cluster, b"a")

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_a_follower_asks_for_a_receive_buffer_only_if_one_is_configured() -> None:
    def with_buffer(node_id: int) -> dict[str, str]:
        own = {"replica.socket.receive.buffer.bytes": "4096"} if node_id == 2 else {}
        return {**settings(node_id), **own}

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        await produce_in_the_end(cluster, 1, b"a")
        asked = [cluster.network.host(node.name).receive_buffers for node in cluster.nodes]
        assert asked == [{}, {("node1", PORT): 4096}, {}]

    simulate(story, nodes=NODES, settings=with_buffer)
