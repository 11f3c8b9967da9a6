"""A node does not send a request over a connection that the other end has closed meanwhile."""

import pytest
import trio

from kbroker.client.cluster import connect
from kbroker.client.errors import Disconnected
from kbroker.client.security import secured
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.security.authentication.sides import client_security
from kbroker.wire.errors import ErrorCode
from tests.kbroker.security.authentication.secured_broker import TRUST, login, node_settings
from tests.sim.simulator.cluster import simulate

from .replicated import CONTROLLER, TOPIC
from .spread_transactions import begin, committed, end, is_whole, led_by_others
from .transacting import LIMIT_S, calling, settings

IDLE_S = 5
VERSION = 12  # of Produce: the leader asks the coordinator to add the partition


def closing_early(node_id):
    return {**settings(node_id), "connections.max.idle.ms": str(IDLE_S * 1000)}


@pytest.mark.parametrize("seed", [1, 2])
def test_a_transactional_produce_succeeds_after_the_brokers_have_been_idle(seed):
    async def story(cluster):
        producer = await begin(cluster, VERSION)
        where = await end(cluster, producer, VERSION, is_commit=True)
        led = await led_by_others(cluster, where)
        for index in led:
            await committed(cluster, where, index, is_whole)
        await trio.sleep(2 * IDLE_S)
        for index, leader in led.items():
            async with calling(cluster, leader) as producer.caller:
                sent = await producer.send(TOPIC, b"later", index=index, version=VERSION)
            assert ErrorCode(sent.error_code) is ErrorCode.NONE

    simulate(story, nodes=CONTROLLER, seed=seed, settings=closing_early, limit_s=LIMIT_S)


def test_our_own_client_reconnects_after_it_has_been_idle():
    async def story(cluster):
        await cluster.ready()
        async with cluster.client() as client:
            await client.refresh([])
            await trio.sleep(2 * IDLE_S)
            await client.refresh([])
            assert client.node_ids == [1]

    simulate(story, settings={"connections.max.idle.ms": str(IDLE_S * 1000)}, limit_s=LIMIT_S)


def test_the_end_of_a_connection_with_tls_and_a_login_is_noticed_too():
    async def story(cluster):
        await cluster.ready()
        properties = {"security.protocol": "SASL_SSL", **TRUST, **login("PLAIN", "bob")}
        opener = secured(cluster.here.open_stream, client_security(properties, None))
        async with connect([("node1", 9092)], opener) as client:
            first = await client.connection(1)
            await client.refresh([])
            await trio.sleep(1)
            assert await client.connection(1) is first
            await trio.sleep(2 * IDLE_S)
            await client.refresh([])
            assert not first.is_open

    secure = {**node_settings(1, "SSL"), "connections.max.idle.ms": str(IDLE_S * 1000)}
    simulate(story, settings=secure, limit_s=LIMIT_S)


def test_a_connection_that_is_closed_for_a_failed_produce_without_acks_still_reports_that():
    async def story(cluster):
        await cluster.ready()
        async with cluster.client() as client:
            refused = request_for.produce("missing", batch(b"value"), acks=0)
            await (await client.connection(1)).tell(refused)
            await trio.sleep(1)
            with pytest.raises(Disconnected):
                await client.refresh([])

    simulate(story, limit_s=LIMIT_S)
