"""Several batches of one connection are unacknowledged when nodes stop, and are then retried."""

from contextlib import aclosing
from functools import partial

import pytest
import trio

from kbroker.storage.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.produce import (
    ProduceRequest,
    ProduceResponse,
)
from tests.kit import request_for
from tests.sim.broker import Caller
from tests.sim.cluster import BEGAN_MS, PORT, SYNC_S, simulate
from tests.sim.transactions import TRANSACTION_KEY

from .replicated import TOPIC, create, create_on, led, values_of, whole
from .several import settings, start

pytestmark = pytest.mark.slow

VALUES = [b"a", b"b", b"c", b"d", b"e"]
VERSION = 12


def with_transactions(node_id):
    return {**settings(node_id), "transaction.state.log.num.partitions": "1"}


async def connect(cluster, node_id):
    return Caller(await cluster.here.open_stream(cluster.node(node_id).name, PORT))


async def five_requests(cluster, transactional_id=None):
    """Initialize a producer, and return its first five requests."""
    request = InitProducerIdRequest(
        transactional_id=transactional_id, transaction_timeout_ms=60_000
    )
    async with cluster.client() as client:
        if transactional_id is None:
            producer = await client.ask_any(request, InitProducerIdResponse)
        else:
            node_id = await client.retry(
                partial(client.coordinator, transactional_id, TRANSACTION_KEY)
            )
            await trio.sleep(0.5)  # until the coordinator has its partition
            producer = await client.ask(node_id, request, InitProducerIdResponse)
    assert producer.error_code == ErrorCode.NONE
    batches = (
        build_batch(
            [NewRecord(BEGAN_MS, None, value)],
            producer_id=producer.producer_id,
            producer_epoch=producer.producer_epoch,
            base_sequence=sequence,
            is_transactional=transactional_id is not None,
        )
        for sequence, value in enumerate(VALUES)
    )
    return [
        request_for.produce(TOPIC, batch, transactional_id=transactional_id) for batch in batches
    ]


async def send(cluster, node_id, requests):
    caller = await connect(cluster, node_id)
    for request in requests:
        await caller.send(request, VERSION)
    return caller


async def assert_retries_get_their_offsets(cluster, node_id, requests):
    caller = await send(cluster, node_id, requests)
    async with aclosing(caller.stream):
        responses = [
            await caller.receive(ProduceRequest.API_KEY, ProduceResponse, VERSION) for _ in requests
        ]
    results = [response.responses[0].partition_responses[0] for response in responses]
    assert [(each.error_code, each.base_offset) for each in results] == [(0, i) for i in range(5)]
    assert values_of(cluster.node(node_id)) == VALUES


async def restart(cluster, how, *node_ids):
    for node_id in node_ids:
        getattr(cluster.node(node_id), how)()
    for node_id in node_ids:
        await cluster.node(node_id).ended()
    cluster.network.heal()
    await start(cluster, *node_ids)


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
        requests = await five_requests(cluster, transactional_id)
        caller = await send(cluster, 1, requests)
        await whole(cluster, 1)
        assert values_of(cluster.node(2)) == VALUES
        await caller.stream.aclose()  # without reading the responses

        for node_ids in restarts:
            await restart(cluster, how, *node_ids)
            await whole(cluster, 1)

        await assert_retries_get_their_offsets(cluster, (await led(cluster)).leader, requests)

    simulate(story, nodes=3, settings=with_transactions, limit_s=60)


def test_a_single_node_that_stops_during_a_flush_recognizes_the_retries():
    async def story(cluster):
        await cluster.ready()
        await create(cluster, replicas=1, configs={"flush.messages": "1"})
        requests = await five_requests(cluster)
        cluster.node(1).disk.sync_s = (0.5, 0.5)
        caller = await send(cluster, 1, requests)
        await trio.sleep(0.1)
        assert values_of(cluster.node(1)) == VALUES
        await caller.stream.aclose()
        cluster.node(1).disk.sync_s = SYNC_S

        await restart(cluster, "stop", 1)

        await assert_retries_get_their_offsets(cluster, 1, requests)

    simulate(story, limit_s=60)
