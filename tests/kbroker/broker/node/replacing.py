"""Sets up a coordinator with one follower, replaces it, and sends a producer's requests."""

import trio

from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnResponse
from kbroker.wire.messages.add_partitions_to_txn import AddPartitionsToTxnResponse
from tests.sim.simulator.cluster import simulate

from .replicated import CONTROLLER, TOPIC, create_on
from .transacting import LIMIT_S, calling, coordinator, settings

OLD, NEW, LEADER = 1, 2, 3


def run(story, release=None, more=None):
    def settings_of(node_id):
        return {
            **settings(node_id),
            "group.initial.rebalance.delay.ms": "0",
            "offsets.commit.timeout.ms": "500",
            "request.timeout.ms": "4000",
            **({"kbroker.release": release} if release else {}),
            **(more or {}),
        }

    simulate(story, nodes=CONTROLLER, settings=settings_of, limit_s=LIMIT_S)


def replica(cluster, node_id, topic):
    return next(each for each in cluster.node(node_id).partitions if each.topic == topic)


async def create(cluster, *topics):
    """Create internal topics that OLD leads and NEW follows, and TOPIC on LEADER."""
    await cluster.ready()
    for topic in topics:
        await create_on(cluster, [OLD, NEW], name=topic)
    await create_on(cluster, [LEADER])
    await trio.sleep(0.5)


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
