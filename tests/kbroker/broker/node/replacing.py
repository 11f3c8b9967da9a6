"""Replaces a transaction coordinator, and sends a producer's requests to either one."""

import trio

from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnResponse
from kbroker.wire.messages.add_partitions_to_txn import AddPartitionsToTxnResponse

from .replicated import CONTROLLER, TOPIC
from .transacting import calling, coordinator

OLD, NEW, LEADER = 1, 2, 3


async def add(producer):
    return (await producer.add(TOPIC, 0))[0]


async def add_offsets(producer):
    request = producer.add_group_request("group")
    return ErrorCode((await producer.caller.call(request, AddOffsetsToTxnResponse, 3)).error_code)


async def verify(producer, others=None):
    request = producer.add_request(4, {TOPIC: [0], **(others or {})}, verify=True)
    response = await producer.caller.call(request, AddPartitionsToTxnResponse, 4)
    topics = {each.name: each for each in response.results_by_transaction[0].topic_results}
    (result,) = topics[TOPIC].results_by_partition
    return ErrorCode(result.partition_error_code)


async def until_done(cluster, node_id, producer, ask):
    async with calling(cluster, node_id) as producer.caller:
        while code := await ask(producer):
            assert code.retriable or code is ErrorCode.CONCURRENT_TRANSACTIONS, code
            await trio.sleep(0.1)


async def replace_coordinator(cluster):
    cluster.network.cut([OLD], [NEW, CONTROLLER])
    while await coordinator(cluster, NEW) != NEW:  # noqa: ASYNC110 (nobody tells)
        await trio.sleep(0.5)
