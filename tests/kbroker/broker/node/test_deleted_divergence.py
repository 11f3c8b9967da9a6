"""An old leader's unreplicated record lies below the new leader's log start."""

import pytest
import trio

from kbroker.compat.kit import request_for
from kbroker.controller.topic_names import TRANSACTION_STATE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_records import DeleteRecordsResponse
from tests.kbroker.broker.transactional import Producer
from tests.sim.checks.replicas import Replicas
from tests.sim.simulator.cluster import simulate

from .replicated import CONTROLLER, TOPIC, ask, create_on, in_sync, led, produce
from .transacting import LIMIT_S, NAME, calling, settings

OLD, NEW, COORDINATOR = 1, 2, 3


async def diverge(cluster, unreplicated):
    """Give the old leader records from the offset of the commit marker on, and delete that."""
    await cluster.ready()
    await create_on(cluster, [COORDINATOR], name=TRANSACTION_STATE)
    await create_on(cluster, [OLD, NEW])
    await trio.sleep(0.5)
    async with calling(cluster, COORDINATOR) as coordinator, calling(cluster, OLD) as leader:
        producer = Producer(coordinator, NAME)
        assert await producer.init() is ErrorCode.NONE
        producer.caller = leader
        assert not (await producer.send(TOPIC, b"committed")).error_code
        cluster.network.cut([OLD], [NEW, COORDINATOR, CONTROLLER])
        for _ in range(unreplicated):
            assert not (await produce(cluster, OLD, b"lost", acks=1)).error_code
        await trio.sleep(10)
        await led(cluster, NEW, by=NEW)
        producer.caller = coordinator
        assert await producer.end() is ErrorCode.NONE
    await trio.sleep(1)
    request = request_for.delete_records(TOPIC, 2)
    (topic,) = (await ask(cluster, NEW, request, DeleteRecordsResponse)).topics
    assert topic.partitions[0].low_watermark == 2


@pytest.mark.parametrize("unreplicated", [1, 2])
def test_an_old_leader_keeps_no_transaction_open_whose_marker_was_deleted(unreplicated):
    async def story(cluster):
        await diverge(cluster, unreplicated)
        assert (await produce(cluster, NEW, b"later")).base_offset == 2
        cluster.network.heal()
        await in_sync(cluster, NEW, 2)
        await trio.sleep(1)
        assert not Replicas(cluster).differing_transactions

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


@pytest.mark.parametrize("unreplicated", [1, 2])
def test_a_replica_that_ends_at_the_log_start_is_not_in_sync_before_it_has_started_over(
    unreplicated,
):
    """It could be elected before it gets the response to its first fetch."""

    async def story(cluster):
        await diverge(cluster, unreplicated)
        cluster.network.heal()
        (old,), (new,) = cluster.node(OLD).partitions, cluster.node(NEW).partitions
        while OLD not in new.isr:  # noqa: ASYNC110 (nobody tells)
            await trio.sleep(0.01)
        assert old.last_stable_offset == 2
        assert old.log.first_unstable_offset(2) is None

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


def test_a_replica_that_is_truncated_to_the_log_start_rejoins_the_isr_without_new_records():
    """It keeps its log, which is all committed, and must still learn the leader's log start."""

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [OLD, NEW])
        await trio.sleep(0.5)
        assert not (await produce(cluster, OLD, b"committed")).error_code
        cluster.network.cut([OLD], [NEW, COORDINATOR, CONTROLLER])
        assert not (await produce(cluster, OLD, b"lost", acks=1)).error_code
        await trio.sleep(10)
        await led(cluster, NEW, by=NEW)
        await ask(cluster, NEW, request_for.delete_records(TOPIC, 1), DeleteRecordsResponse)
        cluster.network.heal()
        await trio.sleep(30)
        (new,) = cluster.node(NEW).partitions
        assert (new.log_start_offset, sorted(new.isr)) == (1, [OLD, NEW])

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)
