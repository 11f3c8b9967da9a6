"""Sends the batches of an idempotent producer by hand, so that a test can repeat them."""

from functools import partial

import trio

from kbroker.compat.kit import request_for
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.produce import (
    ProduceRequest,
    ProduceResponse,
)
from tests.sim.clients.transactions import TRANSACTION_KEY
from tests.sim.simulator.broker import Caller
from tests.sim.simulator.cluster import BEGAN_MS, PORT

from .replicated import TOPIC

VERSION = 12


async def connect(cluster, node_id):
    return Caller(await cluster.here.open_stream(cluster.node(node_id).name, PORT))


async def numbered_requests(cluster, values, transactional_id=None):
    """Initialize a producer, and return a request for each value."""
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
        for sequence, value in enumerate(values)
    )
    return [
        request_for.produce(TOPIC, batch, transactional_id=transactional_id) for batch in batches
    ]


async def send(caller, requests):
    """Send the requests without waiting for a response, and return the caller."""
    for request in requests:
        await caller.send(request, VERSION)
    return caller


async def results(caller, count):
    """Receive `count` responses, and return the error code and base offset of each."""
    responses = [
        await caller.receive(ProduceRequest.API_KEY, ProduceResponse, VERSION) for _ in range(count)
    ]
    answers = [response.responses[0].partition_responses[0] for response in responses]
    return [(each.error_code, each.base_offset) for each in answers]
