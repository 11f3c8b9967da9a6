"""The client on simulated nodes while some partitions have no leader."""

import sys
from functools import partial
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import describe_group, describe_groups, find_group, list_groups
from kbroker.client.admin.topics import delete_records
from kbroker.client.admin.transactions import (
    hanging_transactions,
    list_transactions,
    open_transactions,
)
from kbroker.client.cluster import TRANSACTION_COORDINATOR
from kbroker.client.errors import BrokerError
from kbroker.client.records.producer import Producer
from kbroker.client.records.reading import END, Reader, leaders_offsets
from kbroker.client.transactional_producer import TransactionalProducer
from kbroker.storage.record.compression import Codec
from tests.kbroker.broker.node.replicated import (
    CONTROLLER,
    TOPIC,
    apart,
    create_on,
    led,
    others,
    produce,
    reassign,
)
from tests.kbroker.broker.node.several import NODES, few_logs, settings
from tests.sim.simulator.cluster import DATA, HERE, simulate

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from tests.sim.simulator.cluster import SimCluster

LIMIT_S = 100.0


def run(story: Callable[[SimCluster], Awaitable[None]]) -> None:
    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


async def lose(cluster: SimCluster, node_id: int) -> None:
    """Kill a node and wait until its partitions have another leader, or none."""
    cluster.node(node_id).kill()
    await trio.sleep(1)


def test_offsets_are_listed_for_the_partitions_that_still_have_a_leader() -> None:
    """This includes a new leader whose predecessor also led a partition that is now offline."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1, 3], [2, 3])
        await create_on(cluster, [2], name="lone")
        await produce(cluster, 2, b"a", b"b", index=1)
        async with cluster.client(1) as client:
            await client.refresh(None)
            wanted = {(TOPIC, 0): END, (TOPIC, 1): END, ("lone", 0): END}
            await lose(cluster, 2)
            for _ in range(2):  # first with stale metadata, then with fresh metadata
                found = await leaders_offsets(client, wanted)
                assert {where: at.offset for where, at in found.items()} == {
                    (TOPIC, 0): 0,
                    (TOPIC, 1): 2,
                }

    run(story)


def test_groups_of_several_coordinators_are_described_in_order_after_one_is_lost() -> None:
    names = [f"g{n}" for n in range(6)]

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1])
        async with cluster.client(1) as client:
            for n, name in enumerate(names):
                await client.retry(partial(commit_offsets, client, name, {(TOPIC, 0): n}))
            listings = await list_groups(client)
            before = await describe_groups(client, listings)
            await lose(cluster, 3)
            after = await describe_groups(client, listings)
        for groups, nodes in ((before, {1, 2, 3}), (after, {1, 2})):
            assert {each.coordinator for each in groups} == nodes
            assert [each.group_id for each in groups] == names
            assert [each.partitions[0].committed for each in groups] == list(range(6))

    def spread(node_id: int) -> dict[str, str]:
        return settings(node_id) | {"offsets.topic.num.partitions": "3"}

    simulate(story, nodes=NODES, settings=spread, limit_s=LIMIT_S)


def test_a_group_is_described_though_one_of_its_partitions_has_no_leader() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1], [3])
        await produce(cluster, 1, b"a", b"b")
        async with cluster.client(1) as client:
            committed = {(TOPIC, 0): 1, (TOPIC, 1): 0}
            await client.retry(lambda: commit_offsets(client, "g", committed))
        await lose(cluster, 3)
        async with cluster.client(1) as client:
            group = await describe_group(client, await find_group(client, "g"))
            assert [(each.committed, each.end, each.lag) for each in group.partitions] == [
                (1, 2, 1),
                (0, None, None),
            ]

    run(story)


@pytest.mark.slow
def test_groups_and_transactions_are_listed_though_a_broker_goes_away_meanwhile() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1])
        async with cluster.client(1) as client, cluster.client(1) as other:
            await client.retry(lambda: commit_offsets(client, "g", {(TOPIC, 0): 0}))
            await lose(cluster, 3)
            assert 3 in client.node_ids
            assert [each.group_id for each in await list_groups(client)] == ["g"]
            assert 3 in other.node_ids
            assert await list_transactions(other) == []

    run(story)


@pytest.mark.slow
def test_a_reader_finds_a_moved_partition_while_other_partitions_still_have_records() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1], [1])
        async with cluster.client(1) as client:
            producer = Producer(client, TOPIC, cluster.world.rng("producer"))
            await producer.start()
            for _ in range(8):  # one fetch returns two of them
                producer.send(0, None, bytes(900_000), partition=0)
            producer.send(0, None, b"moved", partition=1)
            await producer.flush()
            await reassign(cluster, 1, [2], index=1)
            await trio.sleep(2)
            reader = Reader(client, {(TOPIC, 0): 0, (TOPIC, 1): 0})
            found = [
                records[0].partition
                for _ in range(2)
                for records in await reader.read(max_wait_s=1)
            ]
            assert 1 in found

    run(story)


@pytest.mark.slow
def test_records_are_deleted_though_another_partition_has_no_leader() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [3], [1])
        await produce(cluster, 1, b"a", b"b", index=1)
        await lose(cluster, 3)
        async with cluster.client(1) as client:
            await client.topic(TOPIC, needs_leaders=False)
            outcomes = await delete_records(client, {(TOPIC, 0): END, (TOPIC, 1): END})
            assert outcomes.done == {(TOPIC, 1): 2}
            (failure,) = outcomes.failures
            assert str(failure).startswith("Partition t-0 could not be emptied: There is no leader")

    run(story)


@pytest.mark.slow
def test_records_are_written_though_another_partition_has_no_leader() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [3], [1])
        await lose(cluster, 3)
        async with cluster.client(1) as client:
            producer = Producer(client, TOPIC, cluster.world.rng("producer"))
            await producer.start()
            for _ in range(5):
                producer.send(0, None, b"to any")
                await producer.flush()
            producer.send(0, None, b"to the lost one", partition=0)
            producer.send(0, None, b"to the other", partition=1)
            with pytest.raises(BrokerError, match=r"Partition t-0: There is no leader"):
                await producer.flush()
            assert producer.sent_count == 6

    run(story)


async def open_transaction(cluster: SimCluster) -> int:
    """Open a transaction with a partition on each node, and return its coordinator's id."""
    await cluster.ready()
    await create_on(cluster, [1], [2], [3])
    async with cluster.client(1) as client:
        rng = cluster.world.rng("producer")
        producer = TransactionalProducer(client, TOPIC, "id", rng, codec=Codec.NONE)
        await producer.start()
        for index in range(NODES):
            producer.send(0, None, b"a", partition=index)
        await producer.flush()
        return await client.coordinator("id", TRANSACTION_COORDINATOR)


@pytest.mark.slow
def test_open_transactions_are_found_though_another_partition_has_no_leader() -> None:
    async def story(cluster: SimCluster) -> None:
        gone = await open_transaction(cluster) % NODES + 1
        await lose(cluster, gone)
        async with cluster.client(*others(gone)) as client:
            await client.topic(TOPIC, needs_leaders=False)
            wanted = [(TOPIC, index) for index in range(NODES)]
            found, failures = await open_transactions(client, wanted)
            assert [each.partition + 1 for each in found] == others(gone)
            (failure,) = failures
            assert str(failure).startswith(f"Partition t-{gone - 1} could not be searched: There")

    simulate(story, nodes=NODES, settings=few_logs, limit_s=LIMIT_S)


def test_a_transaction_is_not_reported_as_hanging_while_its_coordinator_is_down() -> None:
    async def story(cluster: SimCluster) -> None:
        gone = await open_transaction(cluster)
        await lose(cluster, gone)
        left = others(gone)
        async with cluster.client(*left) as client:
            await client.topic(TOPIC, needs_leaders=False)
            wanted = [(TOPIC, node_id - 1) for node_id in left]
            hanging, failures = await hanging_transactions(client, wanted, sys.maxsize)
            assert hanging == []
            (failure,) = failures
            assert "__transaction_state" in str(failure)

    simulate(story, nodes=NODES, settings=few_logs, limit_s=LIMIT_S)


async def coordinator_of_g(cluster: SimCluster) -> int:
    """Commit an offset for group "g" and return its coordinator's id."""
    await cluster.ready()
    await create_on(cluster, [1])
    async with cluster.client(1) as client:
        await client.retry(lambda: commit_offsets(client, "g", {(TOPIC, 0): 0}))
        return await client.coordinator("g")


@pytest.mark.slow
def test_a_group_is_not_reported_as_missing_while_its_coordinator_is_down() -> None:
    async def story(cluster: SimCluster) -> None:
        gone = await coordinator_of_g(cluster)
        await lose(cluster, gone)
        async with cluster.client(*others(gone)) as client:
            with pytest.raises(BrokerError, match="Cannot find the coordinator of group 'g'"):
                await find_group(client, "g")

    simulate(story, nodes=NODES, settings=few_logs, limit_s=LIMIT_S)


def test_a_group_is_found_though_another_broker_cannot_be_reached() -> None:
    async def story(cluster: SimCluster) -> None:
        coordinator = await coordinator_of_g(cluster)
        cluster.network.cut({coordinator % NODES + 1}, {HERE})
        async with cluster.client(coordinator) as client:
            assert (await find_group(client, "g")).state == "Empty"

    simulate(story, nodes=NODES, settings=few_logs, limit_s=LIMIT_S)


@pytest.mark.slow
def test_the_client_gets_past_the_stale_metadata_of_an_isolated_broker() -> None:
    """The isolated broker still claims to lead, and does not know newer topics."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        async with cluster.client(1, 2, 3) as client:
            await client.topic(TOPIC)
            cluster.network.cut({1}, {2, 3})
            await led(cluster, 2, not_by=1)
            producer = Producer(client, TOPIC, cluster.world.rng("producer"))
            await producer.start()
            producer.send(0, None, b"a")
            await producer.flush()
            assert client.leader(TOPIC, 0) != 1
        await create_on(cluster, [2, 3], name="new")
        async with cluster.client(1) as client:
            assert (await client.topic("new")).partitions[0].leader == 2

    run(story)


def test_a_reader_skips_no_records_when_the_former_leader_has_lost_its_log() -> None:
    """That broker is now a follower, and would respond with OFFSET_OUT_OF_RANGE."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2, 3])
        await produce(cluster, 2, b"a", b"b")
        async with cluster.client(1) as client:
            await client.refresh([TOPIC])
            await lose(cluster, 2)
            cluster.node(2).disk.remove_tree(f"{DATA}/{TOPIC}-0")
            cluster.network.cut([2], [3])
            cluster.node(2).start()
            await cluster.ready(2)
            reader = Reader(client, {(TOPIC, 0): 1}, reset_to=END)
            assert [each.value for batch in await reader.read(1) for each in batch] == [b"b"]

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=LIMIT_S)
