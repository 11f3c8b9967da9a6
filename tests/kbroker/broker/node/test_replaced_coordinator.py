"""A replaced coordinator confirms no partition from memory to a producer that keeps its epoch."""

import pytest
import trio

from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.transactional import EXPLICIT, Producer
from tests.sim.simulator.cluster import simulate

from .replacing import LEADER, NEW, OLD, add, add_offsets, replace_coordinator, until_done, verify
from .replicated import CONTROLLER, TOPIC, create_on
from .transacting import LIMIT_S, NAME, calling, settings

VERIFIED = 11  # the last Produce that does not add its partitions


async def verify_with_a_partition_that_was_not_added(producer):
    return await verify(producer, {TRANSACTION_STATE: [0]})


async def send(cluster, producer, sequence):
    async with calling(cluster, LEADER) as producer.caller:
        response = await producer.send(TOPIC, b"value", sequence=sequence, version=VERIFIED)
    return ErrorCode(response.error_code)


async def end(cluster, producer, *, is_commit):
    await until_done(
        cluster, NEW, producer, lambda each: each.end(is_commit=is_commit, version=EXPLICIT)
    )


async def begin(cluster):
    """Return a producer that has a record and a group in an open transaction."""
    await cluster.ready()
    await create_on(cluster, [OLD, NEW], name=TRANSACTION_STATE)
    await create_on(cluster, [LEADER], name=CONSUMER_OFFSETS)
    await create_on(cluster, [LEADER])
    await trio.sleep(0.5)
    producer = Producer(None, NAME)
    for ask in (Producer.init, add, add_offsets):
        await until_done(cluster, OLD, producer, ask)
    assert await send(cluster, producer, 0) is ErrorCode.NONE
    return producer


@pytest.mark.slow
@pytest.mark.parametrize(
    "ask", [add, add_offsets, verify, verify_with_a_partition_that_was_not_added]
)
def test_a_replaced_coordinator_does_not_confirm_a_partition_of_an_ended_transaction(ask):
    async def story(cluster):
        producer = await begin(cluster)
        await replace_coordinator(cluster)
        await end(cluster, producer, is_commit=False)
        async with calling(cluster, OLD) as producer.caller:
            assert await ask(producer) is ErrorCode.COORDINATOR_NOT_AVAILABLE

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


@pytest.mark.slow
@pytest.mark.parametrize("is_commit", [True, False])
def test_a_late_marker_does_not_end_the_records_of_the_next_transaction(is_commit):
    """The two transactions have opposite outcomes, and `is_commit` is that of the second."""

    async def story(cluster):
        producer = await begin(cluster)
        cluster.network.cut([LEADER], [NEW])  # which delays the marker
        await replace_coordinator(cluster)
        await end(cluster, producer, is_commit=not is_commit)
        async with calling(cluster, OLD) as producer.caller:
            is_added = await add(producer) is ErrorCode.NONE
        if is_added:
            assert await send(cluster, producer, 1) is ErrorCode.NONE
        cluster.network.heal()
        await until_done(cluster, NEW, producer, add)
        if not is_added:
            assert await send(cluster, producer, 1) is ErrorCode.NONE
        await end(cluster, producer, is_commit=is_commit)
        await trio.sleep(1)
        (partition,) = (each for each in cluster.node(LEADER).partitions if each.topic == TOPIC)
        aborted = [
            (each.first_offset, each.last_offset)
            for segment in partition.log.segments
            for each in segment.indexes.txn.records()
        ]
        assert aborted == [(0, 1) if is_commit else (2, 3)]
        assert partition.last_stable_offset == 4

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


@pytest.mark.parametrize(("replicas", "written"), [([OLD], 0), ([OLD, NEW], 1)])
def test_a_verification_writes_the_state_only_if_another_broker_could_coordinate(replicas, written):
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, replicas, name=TRANSACTION_STATE)
        await create_on(cluster, [LEADER])
        await trio.sleep(0.5)
        producer = Producer(None, NAME)
        for ask in (Producer.init, add, verify):
            await until_done(cluster, OLD, producer, ask)
        (partition,) = cluster.node(OLD).partitions
        assert partition.log_end_offset == 2 + written

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)
