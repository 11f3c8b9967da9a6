"""Reassignments between nodes, and moves between the log directories of a node."""

from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.admin import cluster_state, log_dirs, topics
from kbroker.client.errors import BrokerError
from kbroker.wire.errors import ErrorCode
from tests.sim.simulator.cluster import DATA, simulate
from tests.sim.simulator.disk import reported_path

from .replicated import (
    TOPIC,
    Ledger,
    assert_same,
    create_on,
    in_sync,
    led,
    log_of,
    partition,
    produce,
    produce_in_the_end,
    reassign,
    records_of,
    values_of,
)
from .several import brokers_of

if TYPE_CHECKING:
    from kbroker.client.admin.cluster_state import Reassignment
    from kbroker.client.cluster import Cluster
    from tests.sim.simulator.cluster import Node, SimCluster

NODES = 5
DELETED_AFTER_MS = 1000
OTHER = "/other"
SEEDS = range(1, 3)
LIMIT_S = 100.0


def settings(node_id: int) -> dict[str, str]:
    return {**brokers_of(1)(node_id), "log.segment.delete.delay.ms": str(DELETED_AFTER_MS)}


async def moving(cluster: SimCluster) -> list[Reassignment]:
    async with cluster.client(2) as client:
        return await cluster_state.list_reassignments(client)


async def moved(cluster: SimCluster) -> None:
    """Wait until no reassignment is in progress."""
    while True:
        if not await moving(cluster):
            return
        await trio.sleep(0.05)


async def moved_to(cluster: SimCluster, replicas: list[int]) -> None:
    assert await reassign(cluster, 2, replicas) == ErrorCode.NONE
    await moved(cluster)


def directories_of(node: Node) -> list[str]:
    """Return the directories of the topic's partitions, including deleted ones."""
    return [name for name in node.disk.list_dir(DATA) if name.startswith(f"{TOPIC}-")]


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_a_reassignment_under_load_keeps_all_records_and_deletes_the_old_replicas(
    seed: int,
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2, 3])
        values = [b"%d" % number for number in range(30)]
        for value in values[:10]:
            await produce(cluster, 2, value)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(moved_to, cluster, [4, 5])
            for value in values[10:]:
                await produce_in_the_end(cluster, 3, value)
        found = await led(cluster, 3)
        assert (found.leader, found.replicas, sorted(found.isr)) == (4, [4, 5], [4, 5])
        await produce(cluster, 4, b"last")
        assert log_of(cluster.node(4)) == log_of(cluster.node(5))
        # A write that failed because the leader changed may have been appended anyway.
        written = list(dict.fromkeys(values_of(cluster.node(4))))
        assert written == [*values, b"last"]
        await trio.sleep(DELETED_AFTER_MS / 1000 + 35)
        assert [directories_of(node) for node in cluster.nodes[1:3]] == [[], []]

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


@pytest.mark.slow
def test_a_reassignment_to_a_dead_broker_is_listed_and_can_be_cancelled() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2, 3])
        await produce(cluster, 2, b"a")
        cluster.node(5).kill()
        assert await reassign(cluster, 2, [4, 5]) == ErrorCode.NONE
        assert sorted((await in_sync(cluster, 2, 3)).isr) == [2, 3, 4]
        await trio.sleep(20)
        assert await moving(cluster) == [(TOPIC, 0, [4, 5, 2, 3], [4, 5], [2, 3])]
        assert (await partition(cluster, 2)).leader == 2
        assert await reassign(cluster, 2, None) == ErrorCode.NONE
        assert await reassign(cluster, 2, None) == ErrorCode.NO_REASSIGNMENT_IN_PROGRESS
        found = await partition(cluster, 2)
        assert (found.replicas, found.isr) == ([2, 3], [2, 3])
        await produce(cluster, 2, b"b")
        assert_same(cluster, b"a", b"b", on=[2, 3])
        await trio.sleep(DELETED_AFTER_MS / 1000 + 35)
        assert directories_of(cluster.node(4)) == []

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_a_stuck_reassignment_is_replaced_by_one_to_the_original_replicas() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2, 3])
        cluster.node(5).kill()
        assert await reassign(cluster, 2, [4, 5]) == ErrorCode.NONE
        await in_sync(cluster, 2, 3)
        assert await reassign(cluster, 2, [2, 3]) == ErrorCode.NONE
        assert await moving(cluster) == []
        found = await partition(cluster, 2)
        assert (found.replicas, found.isr) == ([2, 3], [2, 3])

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_a_replica_reassigned_while_its_broker_was_down_is_removed_and_can_return() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2, 3])
        await produce(cluster, 2, b"a")
        cluster.node(3).kill()
        await in_sync(cluster, 2, 1)
        await moved_to(cluster, [4, 5])
        await produce_in_the_end(cluster, 2, b"b")
        cluster.node(3).start()
        await cluster.ready(3)
        assert f"{TOPIC}-0" not in directories_of(cluster.node(3))
        await moved_to(cluster, [3, 2])
        await produce_in_the_end(cluster, 2, b"c")
        assert_same(cluster, b"a", b"b", b"c", on=[2, 3])

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


@pytest.mark.slow
def test_a_reassignment_completes_during_a_rolling_restart() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2, 3, 4])
        ledger = Ledger()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(ledger.write_on, cluster, 2, 3, 4, 5)
            await trio.sleep(1)
            assert await reassign(cluster, 2, [5, 4, 3]) == ErrorCode.NONE
            for node in cluster.nodes[::-1]:
                node.stop()
                await node.ended()
                node.start()
                await cluster.ready(node.id)
            await moved(cluster)
            assert (await in_sync(cluster, 2, 3)).replicas == [5, 4, 3]
            nursery.cancel_scope.cancel()
        assert ledger.longest_pause_s < 1
        await trio.sleep(1)
        assert ledger.acknowledged.items() <= records_of(cluster.node(5)).items()

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_reassignments_raise_the_replication_factor_from_1_to_3_and_lower_it_again() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2])
        await produce(cluster, 2, b"a")
        for replicas in ([2, 3, 4], [4]):
            assert await reassign(cluster, 2, replicas) == ErrorCode.NONE
            await moved(cluster)
            found = await led(cluster, 2)
            assert (found.leader, found.replicas) == (replicas[0], replicas)
            assert sorted(found.isr) == replicas
        assert await produce_in_the_end(cluster, 2, b"b") == 1
        assert_same(cluster, b"a", b"b", on=[4])

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_added_partitions_get_the_topics_replication_factor() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2, 3, 4])
        async with cluster.client(2) as client:
            await topics.add_partitions(client, TOPIC, 5)
            partitions = (await client.topic(TOPIC)).partitions
        assert [len(set(each.replicas)) for each in partitions] == [3] * 5
        for each in partitions:
            answer = await produce(cluster, each.leader, b"a", index=each.index)
            assert (answer.error_code, answer.base_offset) == (ErrorCode.NONE, 0)
        async with cluster.client(2) as client:
            await client.refresh([TOPIC])
            partitions = client.topics[TOPIC].partitions
        assert [sorted(each.isr) for each in partitions] == [sorted(p.replicas) for p in partitions]

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_a_broker_is_drained_by_reassignments_and_unregistered() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2, 5], [5, 3], [3, 4])
        for index, leader in enumerate((2, 5, 3)):
            await produce(cluster, leader, b"a", index=index)
        assert await reassign(cluster, 2, [2, 4], 0) == ErrorCode.NONE
        assert await reassign(cluster, 2, [4, 3], 1) == ErrorCode.NONE
        await moved(cluster)
        cluster.node(5).stop()
        await cluster.node(5).ended()
        async with cluster.client(2) as client:
            await cluster_state.unregister_broker(client, 5)
            with pytest.raises(BrokerError, match="BROKER_ID_NOT_REGISTERED"):
                await cluster_state.unregister_broker(client, 5)
            described = await cluster_state.describe_cluster(client)
            assert [each.broker_id for each in described.brokers] == [2, 3, 4]
            partitions = (await client.topic(TOPIC)).partitions
        assert [each.replicas for each in partitions] == [[2, 4], [4, 3], [3, 4]]
        for each in partitions:
            answer = await produce(cluster, each.leader, b"b", index=each.index)
            assert (answer.error_code, answer.base_offset) == (ErrorCode.NONE, 1)

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_a_directory_failure_after_a_move_takes_the_moved_replica_out_of_the_isr() -> None:
    """The broker stays alive, so the controller must know the directory of each replica."""

    def two_directories(node_id: int) -> dict[str, str]:
        return {**settings(node_id), "log.dirs": f"{DATA},{OTHER}"}

    async def story(cluster: SimCluster) -> None:
        for node in cluster.nodes:
            node.disk.make_dir(OTHER)
            node.disk.fsync_dir("/")
            node.start()
        await cluster.ready()
        await create_on(cluster, [2, 3, 4])
        await produce(cluster, 2, b"a")
        async with cluster.client(2) as client:
            for node_id in (2, 3):
                for path in map(reported_path, (OTHER, DATA, OTHER)):
                    outcomes = await log_dirs.move_replicas(client, node_id, path, [(TOPIC, 0)])
                    assert not outcomes.failures
                    await settled(client, node_id, path)
        await produce(cluster, 2, b"b")
        cluster.node(3).disk.break_down(OTHER)
        assert sorted((await in_sync(cluster, 2, 2)).isr) == [2, 4]
        cluster.node(2).disk.break_down(OTHER)
        assert (await led(cluster, 2, not_by=2)).leader == 4
        assert await produce_in_the_end(cluster, 4, b"c") == 2
        assert_same(cluster, b"a", b"b", b"c", on=[4])

    async def settled(client: Cluster, node_id: int, path: str) -> None:
        """Wait until the replica is only in that directory."""
        while True:
            found = await log_dirs.describe_log_dirs(client, [node_id], [(TOPIC, 0)])
            if [each.path for each in found if each.replicas] == [path]:
                return
            await trio.sleep(0.05)

    simulate(story, nodes=NODES - 1, settings=two_directories, started=(), limit_s=LIMIT_S)
