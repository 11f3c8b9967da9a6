"""Clients notice only a short pause when leaders change."""

from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.admin.cluster_state import ElectionType
from kbroker.wire.errors import ErrorCode
from tests.kit.seeds import full_after_first
from tests.sim.checks.model import Model
from tests.sim.clients.common import Context, read
from tests.sim.clients.producer import Producer
from tests.sim.simulator.cluster import simulate

from .replicated import (
    CONTROLLER,
    TOPIC,
    Ledger,
    apart,
    create,
    elect,
    in_sync,
    led,
    log_of,
    others,
    reassign,
    records_of,
    whole,
)
from .several import NODES, leader_of, settings

if TYPE_CHECKING:
    from tests.sim.simulator.cluster import SimCluster

SEEDS = range(1, 5)
WHERE = (TOPIC, 0)
LIMIT_S = 300.0


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_an_idempotent_producer_writes_once_and_in_order_over_three_failovers(seed: int) -> None:
    """It has five batches in flight, some of which are truncated."""

    async def story(cluster: SimCluster) -> None:
        rng = cluster.world.rng("story")
        await cluster.ready()
        await create(cluster)
        model, finish = Model(cluster.world.note), trio.Event()
        context = Context(cluster, model, finish)
        producer = Producer(context, WHERE, "p", cluster.world.rng("producer"), 0.01)
        async with trio.open_nursery() as clients:
            clients.start_soon(producer.run)
            for _ in range(3):
                await trio.sleep(rng.uniform(0.2, 1))
                leader = (await led(cluster)).leader
                rest = [each.id for each in cluster.nodes if each.id != leader]
                # the records that it gets now are not replicated
                cluster.network.cut([leader], rest)
                await trio.sleep(rng.uniform(0, 0.2))
                cluster.node(leader).kill()
                cluster.network.heal()
                await led(cluster, *rest, not_by=leader)
                await trio.sleep(rng.uniform(0, 1))
                cluster.node(leader).start()
                await cluster.ready(leader)
                await in_sync(cluster, rest[0], NODES)
            finish.set()
        assert model.acknowledged > 50
        await read(context, WHERE, rng, to_end=True)
        await whole(cluster, 1)
        logs = [log_of(node) for node in cluster.nodes]
        assert logs[1:] == logs[:-1]
        numbers = [int(value.split(b":")[1]) for value in records_of(cluster.node(1)).values()]
        assert numbers == list(range(len(numbers)))

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


async def prefer(cluster: SimCluster, leader: int) -> None:
    """Make the node the leader of the topic."""
    assert await reassign(cluster, leader, [leader, *others(leader)]) == ErrorCode.NONE
    await elect(cluster, leader, ElectionType.PREFERRED)
    await led(cluster, by=leader)


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_writes_resume_within_a_second_when_the_leader_and_controller_node_is_killed(
    seed: int,
) -> None:

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        pauses = []
        for _ in range(5):
            async with cluster.client(1) as client:
                controller = await leader_of(client)
            await prefer(cluster, controller)
            ledger = Ledger()
            async with trio.open_nursery() as clients:
                clients.start_soon(ledger.write_on, cluster)
                await trio.sleep(0.5)
                cluster.node(controller).kill()
                await trio.sleep(3)
                clients.cancel_scope.cancel()
            pauses.append(ledger.longest_pause_s)
            cluster.node(controller).start()
            await cluster.ready(controller)
            await in_sync(cluster, controller, NODES)
        assert max(pauses) < 1, sorted(pauses)

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_failover_is_fast_and_loses_nothing_with_minutes_of_clock_skew(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        for node in cluster.nodes:
            node.clock.skew_ms = (node.id - 2) * 300_000
        await cluster.ready()
        await create(cluster)
        ledger = Ledger()
        async with trio.open_nursery() as clients:
            clients.start_soon(ledger.write_on, cluster)
            for _ in range(3):
                await trio.sleep(1)
                leader = (await led(cluster)).leader
                cluster.node(leader).kill()
                await trio.sleep(1)
                cluster.node(leader).start()
                await cluster.ready(leader)
                await in_sync(cluster, leader, NODES)
            clients.cancel_scope.cancel()
        assert ledger.longest_pause_s < 1
        await whole(cluster, 1)
        ledger.assert_kept(cluster)

    simulate(story, nodes=CONTROLLER, settings=apart, seed=seed, limit_s=LIMIT_S)
