"""A producer has not read the responses to five batches when nodes stop, and retries them."""

from contextlib import aclosing

import pytest
import trio

from tests.sim.simulator.cluster import SYNC_S, simulate
from tests.storage.kills import Unlucky

from .replicated import create, create_on, led, values_of, whole
from .retries import connect, numbered_requests, results, send
from .several import settings, start

VALUES = [b"a", b"b", b"c", b"d", b"e"]


def with_transactions(node_id):
    return {**settings(node_id), "transaction.state.log.num.partitions": "1"}


async def assert_retries_get_their_offsets(cluster, node_id, requests):
    caller = await send(await connect(cluster, node_id), requests)
    async with aclosing(caller.stream):
        assert await results(caller, 5) == [(0, i) for i in range(5)]
    assert values_of(cluster.node(node_id)) == VALUES


async def restart(cluster, how, *node_ids):
    for node_id in node_ids:
        getattr(cluster.node(node_id), how)()
    for node_id in node_ids:
        await cluster.node(node_id).ended()
    cluster.network.heal()
    await start(cluster, *node_ids)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("how", "restarts", "transactional_id"),
    [
        pytest.param("stop", [(1, 2, 3)], None, id="whole cluster"),
        pytest.param("stop", [(1, 2, 3)], "tx", id="whole cluster in a transaction"),
        pytest.param("kill", [(1, 2, 3)], None, id="whole cluster killed"),
        pytest.param("stop", [(2,), (3,), (1,)], None, id="followers, then the leader"),
        pytest.param("stop", [(1,), (2,), (3,)], None, id="the leader, then the followers"),
    ],
)
def test_retries_get_their_original_offsets_after_restarts(how, restarts, transactional_id):
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        requests = await numbered_requests(cluster, VALUES, transactional_id)
        caller = await send(await connect(cluster, 1), requests)
        await whole(cluster, 1)
        assert values_of(cluster.node(2)) == VALUES
        await caller.stream.aclose()  # without reading the responses

        for node_ids in restarts:
            await restart(cluster, how, *node_ids)
            await whole(cluster, 1)

        await assert_retries_get_their_offsets(cluster, (await led(cluster)).leader, requests)

    simulate(story, nodes=3, settings=with_transactions, limit_s=60)


async def send_until_the_first_flush(cluster, values):
    """Send `values` to a single node, and return their requests while the first is being synced."""
    await cluster.ready()
    await create(cluster, replicas=1, configs={"flush.messages": "1"})
    requests = await numbered_requests(cluster, values)
    cluster.node(1).disk.sync_s = (0.5, 0.5)
    caller = await send(await connect(cluster, 1), requests)
    await trio.sleep(0.1)
    assert values_of(cluster.node(1)) == VALUES[:1]
    await caller.stream.aclose()
    cluster.node(1).disk.sync_s = SYNC_S
    return requests


def test_a_single_node_that_stops_during_a_flush_recognizes_the_retries():
    async def story(cluster):
        requests = await send_until_the_first_flush(cluster, VALUES)

        await restart(cluster, "stop", 1)

        await assert_retries_get_their_offsets(cluster, 1, requests)

    simulate(story, limit_s=60)


def test_a_retry_that_is_acknowledged_after_a_kill_during_a_flush_survives_a_power_loss():
    async def story(cluster):
        requests = await send_until_the_first_flush(cluster, VALUES[:1])
        await restart(cluster, "kill", 1)

        caller = await send(await connect(cluster, 1), requests)
        async with aclosing(caller.stream):
            assert await results(caller, 1) == [(0, 0)]
        cluster.node(1).lose_power(Unlucky(1))
        await cluster.node(1).ended()
        await start(cluster, 1)

        assert values_of(cluster.node(1)) == VALUES[:1]

    simulate(story, limit_s=60)
