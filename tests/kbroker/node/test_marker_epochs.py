"""Transaction markers that are pending while a partition or its coordinator changes leader."""

from __future__ import annotations

import pytest
import trio

from kbroker.client.cluster_state import ElectionType, elect_leaders
from kbroker.client.records import Reader
from kbroker.controller.topic_names import TRANSACTION_STATE
from kbroker.wire.errors import ErrorCode
from tests.kbroker.transactional import EXPLICIT, Producer
from tests.sim.cluster import simulate

from .replicated import CONTROLLER, TOPIC, create_on, produce, reassign
from .transacting import LIMIT_S, NAME, calling, coordinator, settings


async def committed_values(cluster, through, index):
    async with cluster.client(through) as client:
        await client.refresh([TOPIC])
        reader = Reader(client, {(TOPIC, index): 0})
        values = []
        while batches := list(await reader.read(1)):
            values += [record.value for batch in batches for record in batch]
        return values


async def send(cluster, producer, leader, value, **options):
    to_coordinator = producer.caller
    async with calling(cluster, leader) as producer.caller:
        assert (await producer.send(TOPIC, value, **options)).error_code == ErrorCode.NONE
    producer.caller = to_coordinator


@pytest.mark.parametrize("coordinator_id", [1, 5], ids=["local markers", "WriteTxnMarkers"])
@pytest.mark.parametrize("commits_first", [True, False])
def test_a_truncated_marker_is_written_again(commits_first, coordinator_id):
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

            async with cluster.client(1) as client:
                await elect_leaders(client, ElectionType.PREFERRED, [(TOPIC, 1)])
            cluster.node(3).resume()
            await trio.sleep(1)
            assert (await produce(cluster, 3, b"plain", index=1)).base_offset == 1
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
