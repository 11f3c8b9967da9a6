"""Transaction markers that are pending while a partition or its coordinator changes leader."""

import pytest
import trio

from kbroker.broker.coordinators.transaction import marker_sender
from kbroker.broker.handlers import end_txn
from kbroker.client.admin.cluster_state import ElectionType, elect_leaders
from kbroker.compat.kit import request_for
from kbroker.controller.topic_names import TRANSACTION_STATE
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages import alter_partition_reassignments as moves
from tests.kbroker.broker.transactional import EXPLICIT, Producer
from tests.kit.reading import read_to_end
from tests.sim.simulator.cluster import simulate

from .replicated import CONTROLLER, TOPIC, create_on, produce, reassign
from .transacting import LIMIT_S, NAME, calling, coordinator, settings


async def committed_values(cluster, through, index):
    async with cluster.client(through) as client:
        return [record.value for record in await read_to_end(client, TOPIC, index=index)]


async def send(cluster, producer, leader, value, **options):
    to_coordinator = producer.caller
    async with calling(cluster, leader) as producer.caller:
        assert (await producer.send(TOPIC, value, **options)).error_code == ErrorCode.NONE
    producer.caller = to_coordinator


@pytest.mark.parametrize("coordinator_id", [1, 5], ids=["local markers", "WriteTxnMarkers"])
@pytest.mark.parametrize("commits_first", [True, False])
def test_a_transaction_marker_that_is_truncated_in_a_leader_change_is_written_again(
    commits_first, coordinator_id
):
    """While the marker of t-0 is pending, another record takes the offset of the marker of t-1."""

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [coordinator_id], name=TRANSACTION_STATE)
        await create_on(cluster, [1, 2], [1, 3])
        assert await reassign(cluster, 1, [3, 1], index=1) is ErrorCode.NONE
        async with calling(cluster, coordinator_id) as caller:
            producer = Producer(caller, NAME)
            assert await producer.init() is ErrorCode.NONE
            for index in (0, 1):
                await send(cluster, producer, 1, b"first", index=index)
            cluster.node(2).pause()
            cluster.node(3).pause()
            await trio.sleep(1)  # their last fetches expire, so the markers do not reach them
            assert await producer.end(is_commit=commits_first) is ErrorCode.NONE
            await trio.sleep(0.1)

            if coordinator_id != 1:  # or the marker would reach the new leader before the record
                cluster.network.cut([coordinator_id], [3])
            async with cluster.client(1) as client:
                await elect_leaders(client, ElectionType.PREFERRED, [(TOPIC, 1)])
            cluster.node(3).resume()
            await trio.sleep(1)
            assert (await produce(cluster, 3, b"plain", index=1)).base_offset == 1
            cluster.network.heal()
            await trio.sleep(1)
            cluster.node(2).resume()
            await trio.sleep(1)

            await send(cluster, producer, 3, b"second", index=1)
            assert await producer.end(is_commit=not commits_first) is ErrorCode.NONE
        await trio.sleep(1)
        expected = [b"first", b"plain"] if commits_first else [b"plain", b"second"]
        assert await committed_values(cluster, 3, 1) == expected

    simulate(story, nodes=max(CONTROLLER, coordinator_id), settings=settings, limit_s=LIMIT_S)


def test_a_late_marker_of_a_former_coordinator_does_not_end_the_next_transaction():
    """Before transaction.version 2, only the coordinator epoch tells the two markers apart."""

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2], name=TRANSACTION_STATE)
        await create_on(cluster, [3])
        async with calling(cluster, 1) as caller:
            producer = Producer(caller, NAME)
            assert await producer.init() is ErrorCode.NONE
            assert await producer.add(TOPIC, 0) == [ErrorCode.NONE]
            await send(cluster, producer, 3, b"committed", version=11)
            cluster.network.cut([1], [3, CONTROLLER])
            assert await producer.end(version=EXPLICIT) is ErrorCode.NONE
        await trio.sleep(15)
        assert await coordinator(cluster, 2) == 2

        async with calling(cluster, 2) as producer.caller:
            assert await producer.add(TOPIC, 0) == [ErrorCode.NONE]
            await send(cluster, producer, 3, b"aborted", sequence=1, version=11)
            # Broker 1 reaches the partition before it learns that it was replaced.
            cluster.node(CONTROLLER).pause()
            cluster.network.heal()
            await trio.sleep(30)
            assert await producer.end(is_commit=False, version=EXPLICIT) is ErrorCode.NONE
        await trio.sleep(1)
        assert await committed_values(cluster, 3, 0) == [b"committed"]

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


async def make_broker_2_the_coordinator(cluster):
    request = request_for.reassign(TRANSACTION_STATE, {0: [2, 1]})
    async with cluster.client(1) as client:
        await client.ask_any(request, moves.AlterPartitionReassignmentsResponse)
        (election,) = await elect_leaders(client, ElectionType.PREFERRED, [(TRANSACTION_STATE, 0)])
    assert election.error is ErrorCode.NONE


def test_end_txn_gets_not_coordinator_if_its_commit_record_was_truncated(monkeypatch):
    """By the time EndTxn begins to wait, the next coordinator has committed the same offset."""
    later = end_txn._later

    async def delayed(*arguments):
        await trio.sleep(4)  # as behind a response that the client is slow to read
        return await later(*arguments)

    monkeypatch.setattr(end_txn, "_later", delayed)

    async def take_over(cluster):
        await trio.sleep(0.1)
        await make_broker_2_the_coordinator(cluster)
        cluster.node(2).resume()
        await trio.sleep(1)
        async with calling(cluster, 2) as caller:
            assert await Producer(caller, "another").init() is ErrorCode.NONE

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2], name=TRANSACTION_STATE)
        await create_on(cluster, [1])
        async with calling(cluster, 1) as caller, trio.open_nursery() as nursery:
            producer = Producer(caller, NAME)
            assert await producer.init() is ErrorCode.NONE
            await send(cluster, producer, 1, b"open")
            cluster.node(2).pause()
            await trio.sleep(1)  # its last fetch expires, so the decision does not reach it
            nursery.start_soon(take_over, cluster)
            code = await producer.end()
        async with calling(cluster, 2) as producer.caller:
            assert (await producer.state()).transaction_state == "Ongoing"
        assert code is ErrorCode.NOT_COORDINATOR

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)


def test_a_former_coordinator_leaves_the_remaining_markers_to_its_successor(monkeypatch):
    class SlowTurn(Turns):
        async def step(self):
            await trio.sleep(1)

    monkeypatch.setattr(marker_sender, "AT_ONCE_MAX", 1)
    monkeypatch.setattr(marker_sender, "Turns", SlowTurn)

    async def visible(cluster):
        return [value for index in (0, 1) for value in await committed_values(cluster, 1, index)]

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2], name=TRANSACTION_STATE)
        await create_on(cluster, [1], [1])
        async with calling(cluster, 1) as caller:
            producer = Producer(caller, NAME)
            assert await producer.init() is ErrorCode.NONE
            for index in (0, 1):
                await send(cluster, producer, 1, b"v", index=index)
            assert await producer.end() is ErrorCode.NONE
        await trio.sleep(1.1)  # the first marker is written
        cluster.node(2).pause()
        await make_broker_2_the_coordinator(cluster)
        await trio.sleep(1.5)
        assert await visible(cluster) == [b"v"]
        cluster.node(2).resume()
        await trio.sleep(3)
        assert await visible(cluster) == [b"v", b"v"]

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=LIMIT_S)
