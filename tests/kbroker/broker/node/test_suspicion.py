"""Fencing: quick if a broker's process is gone, and after the session timeout if it is silent.

The nodes are both controllers and brokers.
"""

from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.admin import cluster_state
from tests.kbroker.broker.node.several import NODES, brokers_of, leader, settings
from tests.kit.seeds import full_after_first
from tests.sim.simulator.cluster import simulate

if TYPE_CHECKING:
    from tests.sim.simulator.cluster import Node, SimCluster

SEEDS = range(1, 6)


async def fenced(cluster: SimCluster, through: int) -> set[int]:
    async with cluster.client(through) as client:
        described = await cluster_state.describe_cluster(client)
    return {each.broker_id for each in described.brokers if each.is_fenced}


async def seconds_until_fenced(cluster: SimCluster, node: Node, through: int) -> float:
    began_s = cluster.world.now_s
    with trio.fail_after(30):
        while True:
            # The client may ask the node that does not answer.
            with trio.move_on_after(0.1):
                if node.id in await fenced(cluster, through):
                    return cluster.world.now_s - began_s
            await trio.sleep(0.01)


async def some_nodes(cluster: SimCluster) -> tuple[Node, Node, Node]:
    """Return the three nodes, with the active controller first."""
    active = await leader(cluster, 1)
    second, third = (node for node in cluster.nodes if node is not active)
    return active, second, third


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
@pytest.mark.parametrize("leads", [True, False])
def test_a_broker_whose_process_is_gone_is_fenced_at_once(seed: int, leads: bool) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        active, second, third = await some_nodes(cluster)
        gone = active if leads else second
        await trio.sleep(3)  # every broker has found the controller
        gone.kill()
        # The metadata fetch that waits on one of its connections must not delay this.
        assert await seconds_until_fenced(cluster, gone, third.id) < 0.1
        gone.start()
        await cluster.ready(gone.id)
        await trio.sleep(0.02)  # the third node may apply the unfencing a moment later
        assert not await fenced(cluster, third.id)

    simulate(story, nodes=NODES, settings=settings, seed=seed)


def test_a_broker_that_dies_with_the_active_controller_is_fenced_by_the_next() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        controller, gone, third = cluster.nodes
        await trio.sleep(3)
        controller.kill()
        gone.kill()
        controller.start()
        assert await seconds_until_fenced(cluster, gone, third.id) < 1
        await trio.sleep(3)
        assert await fenced(cluster, third.id) == {gone.id}

    simulate(story, nodes=NODES, settings=brokers_of(1))


def test_a_broker_that_loses_its_connections_is_fenced_only_if_it_is_also_unreachable() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        _, second, third = await some_nodes(cluster)
        await trio.sleep(3)
        cluster.network.reset(second.id)
        await trio.sleep(3)
        assert not await fenced(cluster, third.id)
        # Now the controller cannot check whether it still listens.
        cluster.network.cut([second.id], [node.id for node in cluster.nodes if node is not second])
        cluster.network.reset(second.id)
        assert 0.2 <= await seconds_until_fenced(cluster, second, third.id) < 0.3

    simulate(story, nodes=NODES, settings=settings)


@pytest.mark.parametrize("suspect_ms", [0, 50, 5_000])
def test_an_unreachable_broker_is_fenced_after_the_configured_time(suspect_ms: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        controller, second, third = cluster.nodes
        await trio.sleep(6)  # past the probes of a new controller
        cluster.network.cut([second.id], [controller.id])
        cluster.network.reset(second.id)
        await trio.sleep(suspect_ms / 1000 * 0.9)
        assert not suspect_ms or not await fenced(cluster, third.id)
        await trio.sleep(suspect_ms / 1000 * 0.1 + 0.05)
        assert await fenced(cluster, third.id) == {second.id}

    own = {"kbroker.broker.suspect.ms": str(suspect_ms)}
    simulate(story, nodes=NODES, settings=lambda node_id: brokers_of(1)(node_id) | own)


@pytest.mark.parametrize(("is_reached", "after_s"), [(False, (0.2, 0.3)), (True, (5, 10))])
def test_a_controller_that_was_paused_probes_a_disconnected_broker_again(
    is_reached: bool, after_s: tuple[float, float]
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        controller, second, third = cluster.nodes
        await trio.sleep(3)
        second.pause()  # so that it does not connect again
        cluster.network.cut([second.id], [controller.id])
        cluster.network.reset(second.id)
        await trio.sleep(0.1)
        controller.pause()
        await trio.sleep(0.3)
        if is_reached:
            cluster.network.heal()  # after the first probe's time
        controller.resume()
        assert after_s[0] <= await seconds_until_fenced(cluster, second, third.id) < after_s[1]

    simulate(story, nodes=NODES, settings=brokers_of(1))


@pytest.mark.parametrize("is_disconnected", [False, True])
def test_a_paused_broker_is_fenced_only_after_its_session_timeout(is_disconnected: bool) -> None:
    """A busy broker closes connections whose requests time out, and is slow to open new ones."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        _, second, third = await some_nodes(cluster)
        await trio.sleep(3)
        second.pause()
        if is_disconnected:
            cluster.network.reset(second.id)
        assert 7 <= await seconds_until_fenced(cluster, second, third.id) < 10
        second.resume()
        await trio.sleep(3)
        assert not await fenced(cluster, third.id)

    simulate(story, nodes=NODES, settings=settings)


def test_a_killed_broker_can_register_again_without_waiting_for_its_old_session() -> None:

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        _, second, third = await some_nodes(cluster)
        second.kill()
        second.start()
        began_s = cluster.world.now_s
        await cluster.ready(second.id)
        assert cluster.world.now_s - began_s < 1
        await trio.sleep(1)
        assert not await fenced(cluster, third.id)

    simulate(story, nodes=NODES, settings=settings)
