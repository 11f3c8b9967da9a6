"""Requested and automatic leader elections on a simulated cluster."""

from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.admin import configs
from kbroker.client.admin.cluster_state import ElectionType
from kbroker.client.records import reading as records
from kbroker.wire.codes import ConfigOperation, ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_topic_partitions import (
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    TopicRequest,
)
from tests.kit.seeds import full_after_first
from tests.sim.simulator.cluster import simulate

from .replicated import (
    LEADER,
    TOPIC,
    another,
    assert_same,
    create,
    elect,
    in_sync,
    led,
    partition,
    produce,
    produce_in_the_end,
)
from .several import NODES, brokers_of, settings

if TYPE_CHECKING:
    from kbroker.wire.messages.describe_topic_partitions import (
        DescribeTopicPartitionsResponsePartition,
    )
    from tests.sim.simulator.cluster import SimCluster

BALANCE_S = 20
UNCLEAN_S = 5
SEEDS = range(1, 3)
LIMIT_S = 200.0


def balanced(node_id: int) -> dict[str, str]:
    return {
        **settings(node_id),
        "leader.imbalance.check.interval.seconds": str(BALANCE_S),
        "unclean.leader.election.interval.ms": str(UNCLEAN_S * 1000),
    }


async def configure(cluster: SimCluster, through: int, key: str, value: str) -> None:
    """Set a config of the topic."""
    async with cluster.client(through) as client:
        change = configs.Change(ConfigOperation.SET, key, value)
        topic = configs.Resource(ResourceType.TOPIC, TOPIC)
        await configs.alter_configs(client, topic, [change], validate_only=False)


async def readable_end(cluster: SimCluster, through: int) -> int:
    """Return the latest offset that consumers can see."""
    async with cluster.client(through) as client:
        await client.refresh([TOPIC])
        found = await records.list_offsets(client, {(TOPIC, 0): records.END})
    return found[TOPIC, 0].offset


async def described(cluster: SimCluster, through: int) -> DescribeTopicPartitionsResponsePartition:
    async with cluster.client(through) as client:
        response = await client.ask_any(
            DescribeTopicPartitionsRequest(topics=[TopicRequest(name=TOPIC)]),
            DescribeTopicPartitionsResponse,
        )
    return response.topics[0].partitions[0]


async def left_without_a_leader(cluster: SimCluster) -> tuple[int, int]:
    """Leave a partition with two replicas without a leader, and return (dead node, live node).

    Both replicas have the record `a`. Only the last leader, which is dead, has `lost`.
    """
    await cluster.ready()
    await create(cluster, replicas=2)
    first = await led(cluster, 1)
    (other,) = set(first.replicas) - {first.leader}
    witness = another(cluster, *first.replicas).id
    await produce(cluster, first.leader, b"a")
    cluster.node(other).kill()
    await in_sync(cluster, witness, 1)
    assert (await produce(cluster, first.leader, b"lost")).error_code == ErrorCode.NONE
    cluster.node(first.leader).kill()
    cluster.node(other).start()
    await cluster.ready(other)
    await led(cluster, other, by=-1)
    return first.leader, other


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_preferred_leader_is_elected_on_request(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        first = await led(cluster, 1)
        other = another(cluster, first.leader).id
        preferred = ElectionType.PREFERRED
        assert await elect(cluster, other, preferred) == ErrorCode.ELECTION_NOT_NEEDED
        cluster.node(first.leader).kill()
        await produce_in_the_end(cluster, other, b"a")
        assert await elect(cluster, other, preferred) == ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE
        cluster.node(first.leader).start()
        await cluster.ready(first.leader)
        await in_sync(cluster, other, NODES)
        assert await elect(cluster, other, preferred) == ErrorCode.NONE
        assert (await partition(cluster, other)).leader == first.leader
        assert await produce_in_the_end(cluster, other, b"b") == 1
        assert_same(cluster, b"a", b"b")

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_requested_unclean_election_picks_an_out_of_sync_replica_and_loses_records(
    seed: int,
) -> None:
    async def story(cluster: SimCluster) -> None:
        gone, other = await left_without_a_leader(cluster)
        preferred = await elect(cluster, other, ElectionType.PREFERRED)
        assert preferred == ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE
        assert await elect(cluster, other, ElectionType.UNCLEAN) == ErrorCode.NONE
        assert await produce_in_the_end(cluster, other, b"b") == 1
        cluster.node(gone).start()
        await in_sync(cluster, other, 2)
        assert await elect(cluster, other, ElectionType.UNCLEAN) == ErrorCode.ELECTION_NOT_NEEDED
        assert_same(cluster, b"a", b"b", on=[gone, other])

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_returning_preferred_leader_is_reelected_by_the_imbalance_check(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        first = await led(cluster, 1)
        assert first.leader == first.replicas[0]
        cluster.node(first.leader).kill()
        other = another(cluster, first.leader).id
        await produce_in_the_end(cluster, other, b"a")
        cluster.node(first.leader).start()
        await cluster.ready(first.leader)
        back = await in_sync(cluster, other, NODES)
        assert back.leader != first.leader
        with trio.fail_after(BALANCE_S + 1):
            while (await partition(cluster, other)).leader != first.leader:
                await produce_in_the_end(cluster, other, b"b", acks=LEADER)
                await trio.sleep(0.5)
        assert (await partition(cluster, other)).leader_epoch == back.leader_epoch + 1
        assert (await produce(cluster, first.leader, b"c")).error_code == ErrorCode.NONE
        assert len((await partition(cluster, other)).isr) == NODES

    simulate(story, nodes=NODES, settings=balanced, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_enabling_unclean_election_gives_a_leaderless_partition_a_leader(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        gone, other = await left_without_a_leader(cluster)
        await trio.sleep(2 * UNCLEAN_S)
        assert (await partition(cluster, other)).leader == -1
        await configure(cluster, other, "unclean.leader.election.enable", "true")
        with trio.fail_after(UNCLEAN_S + 1):
            assert (await led(cluster, other)).leader == other
        assert await produce_in_the_end(cluster, other, b"b") == 1
        cluster.node(gone).start()
        await in_sync(cluster, other, 2)
        assert_same(cluster, b"a", b"b", on=[gone, other])

    simulate(story, nodes=NODES, settings=balanced, seed=seed, limit_s=LIMIT_S)


def test_lowering_min_isr_advances_the_high_watermark_and_clears_the_elr() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster, configs={"min.insync.replicas": "3"})
        leader = (await led(cluster, 1)).leader
        gone = another(cluster, leader)
        gone.kill()
        await in_sync(cluster, leader, NODES - 1)
        assert (await described(cluster, leader)).eligible_leader_replicas == [gone.id]
        await produce(cluster, leader, b"a", acks=LEADER)
        assert await readable_end(cluster, leader) == 0
        await configure(cluster, leader, "min.insync.replicas", "2")
        # A replica that was eligible under the old minimum may lack records that the new one
        # commits.
        assert (await described(cluster, leader)).eligible_leader_replicas == []
        await trio.sleep(0.1)  # an acks=1 write is acknowledged before its sync
        assert await readable_end(cluster, leader) == 1
        assert (await produce(cluster, leader, b"b")).error_code == ErrorCode.NONE
        gone.start()
        await in_sync(cluster, leader, NODES)
        assert_same(cluster, b"a", b"b")

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_a_broker_stays_eligible_to_lead_after_a_start_that_found_no_controller() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster, through=2, replicas=2, configs={"min.insync.replicas": "2"})
        controller, first, last = cluster.nodes
        for node in (first, last, controller):
            node.stop()
            await node.ended()
        first.start()
        await first.ended()
        for node in (controller, first):
            node.start()
        await cluster.ready(controller.id, first.id)
        assert (await led(cluster, first.id)).leader == first.id

    simulate(story, nodes=NODES, settings=brokers_of(1), limit_s=LIMIT_S)
