"""Nodes recover on any link between them that is fast enough for Apache Kafka."""

import pytest
import trio

from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from tests.sim.simulator.cluster import simulate

from .replicated import CONTROLLER, apart, ask, create_on


async def leadership(cluster):
    """Return the leader and its epoch as broker 2 knows them. Broker 1's view may be stale."""
    response = await ask(cluster, 2, MetadataRequest(topics=None), MetadataResponse)
    (found,) = response.topics[0].partitions
    return found.leader_id, found.leader_epoch


@pytest.mark.parametrize("round_trip_s", [1.2, pytest.param(4.0, marks=pytest.mark.slow)])
def test_a_broker_on_a_slow_link_to_the_controller_leads_again_after_a_reset(round_trip_s):
    """Kafka waits half a session for a heartbeat's response, and connecting does not count."""

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1])
        await trio.sleep(0.1)
        cluster.network.slow([1], [CONTROLLER], round_trip_s / 2)
        cluster.network.reset(1)
        while await leadership(cluster) != (1, 2):  # noqa: ASYNC110 (nobody tells)
            await trio.sleep(0.5)
        await trio.sleep(12)
        assert await leadership(cluster) == (1, 2)

    simulate(story, nodes=4, settings=apart, limit_s=50)
