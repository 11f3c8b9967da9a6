"""`kbroker consume` while leaders and partitions come and go, on simulated nodes."""

import argparse
from typing import TYPE_CHECKING, Any

import pytest
import trio

from kbroker.cli import consume
from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import committed_offsets
from kbroker.client.admin.topics import add_partitions, delete_topic
from tests.kbroker.broker.node.replicated import TOPIC, create_on, led, produce
from tests.kbroker.broker.node.several import NODES, settings
from tests.sim.simulator.cluster import simulate

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster
    from tests.sim.simulator.cluster import SimCluster

LIMIT_S = 200.0


class Consume:
    """Runs `kbroker consume t` with an existing client."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> None:
        self._task: Any = None
        self._capfd = capfd
        monkeypatch.setattr(consume, "with_cluster", self._take)

    def _take(self, _: argparse.Namespace, task: Any) -> None:
        self._task = task

    async def run(self, client: Cluster, *words: str) -> None:
        parser = argparse.ArgumentParser()
        consume.add_arguments(parser)
        consume.run(parser.parse_args([TOPIC, *words]))
        await self._task(client)

    def printed(self) -> tuple[list[str], str]:
        """Return the printed records and the text on stderr."""
        out, err = self._capfd.readouterr()
        return out.split(), err


@pytest.fixture
def command(monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> Consume:
    return Consume(monkeypatch, capfd)


@pytest.mark.slow
def test_consume_waits_for_a_partition_without_a_leader_and_reads_the_others(
    command: Consume,
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [3], [1])
        async with cluster.client(1, 2) as client, trio.open_nursery() as nursery:
            cluster.node(3).kill()
            await trio.sleep(1)
            nursery.start_soon(command.run, client, "--from-beginning", "--max", "4")
            await trio.sleep(5)
            await produce(cluster, 1, b"a", index=1)
            await trio.sleep(25)
            out, err = command.printed()
            assert out == ["a"]
            assert err.count("Partition t-0: There is no leader") == 1
            cluster.node(3).start()
            await cluster.ready()
            await led(cluster, 1, by=3)
            await produce(cluster, 3, b"b")
            await trio.sleep(5)
            cluster.node(3).kill()
            await trio.sleep(25)
            cluster.node(3).start()
            await cluster.ready()
            await led(cluster, 1, by=3)
            await produce(cluster, 3, b"c", b"d")
        assert command.printed()[0] == ["b", "c", "d"]

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_consume_with_a_group_resumes_after_all_nodes_were_down(command: Consume) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [3], [1])
        async with cluster.client(1, 2) as client, trio.open_nursery() as nursery:
            await client.retry(lambda: commit_offsets(client, "g", {(TOPIC, 0): 0, (TOPIC, 1): 0}))
            cluster.node(3).kill()
            await trio.sleep(1)
            nursery.start_soon(command.run, client, "--group", "g", "--max", "2")
            await trio.sleep(5)
            await produce(cluster, 1, b"a", index=1)
            await trio.sleep(5)
            assert command.printed()[0] == ["a"]
            for node in cluster.nodes:
                node.kill()
            await trio.sleep(60)
            for node in cluster.nodes:
                node.start()
            await cluster.ready()
            await led(cluster, 1, by=3)
            await produce(cluster, 3, b"b")
        assert command.printed()[0] == ["b"]
        async with cluster.client(1) as client:
            assert await committed_offsets(client, "g") == {(TOPIC, 0): 1, (TOPIC, 1): 1}

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


@pytest.mark.slow
@pytest.mark.parametrize("group", [(), ("--group", "g")])
def test_consume_reads_added_partitions_from_their_beginning(
    command: Consume, group: tuple[str, ...]
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1])
        async with cluster.client(1, 2) as client, trio.open_nursery() as nursery:
            nursery.start_soon(command.run, client, "--max", "2", *group)
            await trio.sleep(5)
            async with cluster.client(2) as other:
                await add_partitions(other, TOPIC, 2)
                leader = (await other.topic(TOPIC)).partitions[1].leader
            await produce(cluster, leader, b"a", b"b", index=1)
        assert command.printed()[0] == ["a", "b"]

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


@pytest.mark.slow
@pytest.mark.parametrize("group", [(), ("--group", "g")])
def test_consume_starts_over_when_its_topic_is_created_again(
    command: Consume, group: tuple[str, ...]
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1])
        await produce(cluster, 1, b"a", b"b")
        async with cluster.client(1, 2) as client, trio.open_nursery() as nursery:
            nursery.start_soon(command.run, client, "--from-beginning", "--max", "5", *group)
            await trio.sleep(10)
            async with cluster.client(2) as other:
                await delete_topic(other, TOPIC)
            await create_on(cluster, [1])
            await produce(cluster, 1, b"c", b"d", b"e")
        records, warnings = command.printed()
        assert records == ["a", "b", "c", "d", "e"]
        assert "deleted and created again" in warnings

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)
