"""`kbroker cluster status` and `topics` on a simulated cluster with a node missing."""

import argparse
import json
from typing import TYPE_CHECKING, Any

import pytest
import trio

from kbroker.cli import groups, log_dirs, transactions
from kbroker.cli import topics as topics_command
from kbroker.cli.cluster.replication import SHOWN_MAX
from kbroker.client.admin import topics
from kbroker.client.admin.cluster_state import update_features
from kbroker.client.cluster import TRANSACTION_COORDINATOR
from kbroker.common.inputs import UserError
from kbroker.compat.kit import request_for
from kbroker.wire.codes import UpgradeType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsResponse,
)
from tests.kbroker.broker.node.replicated import TOPIC, create, in_sync, led, others, produce
from tests.kbroker.broker.node.several import NODES, few_logs, settings
from tests.sim.simulator.cluster import HERE, simulate

from .status_report import status

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster
    from tests.sim.simulator.cluster import SimCluster

LIMIT_S = 100.0


class TopicsCommand:
    """Runs `kbroker topics ... --json` with an existing client."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
        self._task: Any = None
        self._capsys = capsys
        for module in (topics_command, topics_command.offsets):
            monkeypatch.setattr(module, "with_cluster", self._take)

    def _take(self, _: argparse.Namespace, task: Any) -> None:
        self._task = task

    async def ask(self, client: Cluster, *words: str) -> Any:
        parser = argparse.ArgumentParser()
        topics_command.add_arguments(parser)
        topics_command.run(parser.parse_args([*words, "--json"]))
        self._capsys.readouterr()
        await self._task(client)
        return json.loads(self._capsys.readouterr().out)


@pytest.fixture
def command(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> TopicsCommand:
    return TopicsCommand(monkeypatch, capsys)


async def reassign(client: Cluster, *replicas: int) -> None:
    """Reassign the topic's only partition."""
    request = request_for.reassign(TOPIC, {0: list(replicas)}, timeout_ms=5000)
    response = await client.ask_any(request, AlterPartitionReassignmentsResponse)
    assert response.responses[0].partitions[0].error_code == ErrorCode.NONE


@pytest.mark.slow
def test_status_shows_a_partition_under_min_isr_after_a_follower_is_killed() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster, configs={"min.insync.replicas": "3"})
        leader = (await led(cluster, 1)).leader
        await produce(cluster, leader, b"a")
        async with cluster.client(leader) as client:
            shape, text = await status(client)
            assert shape["shown_partitions"] == [
                {
                    "topic": TOPIC,
                    "partition": 0,
                    "state": "in-sync",
                    "leader": leader,
                    "isr": shape["shown_partitions"][0]["isr"],
                    "elr": [],
                    "replicas": [
                        {"broker": each["broker"], "end_offset": 1, "lag": 0}
                        for each in shape["shown_partitions"][0]["replicas"]
                    ],
                }
            ]
            assert "(0 under-replicated, 0 under min ISR, 0 unavailable)" in text
            gone = leader % NODES + 1
            cluster.node(gone).kill()
            await in_sync(cluster, leader, NODES - 1)
            for _ in range(5):
                await produce(cluster, leader, b"b", acks=1)
            await trio.sleep(1)  # for the follower to sync them
            shape, text = await status(client)
            assert (shape["under_replicated"], shape["under_min_isr"]) == (1, 1)
            (partition,) = shape["shown_partitions"]
            assert (partition["state"], partition["elr"]) == ("under-min-isr", [gone])
            assert gone not in partition["isr"]
            lags = {each["broker"]: each["lag"] for each in partition["replicas"]}
            assert lags == {leader: 0, 6 - leader - gone: 0, gone: None}
            assert f"{gone}:?" in text
            assert [each["in_sync"] for each in shape["brokers"] if each["fenced"]] == [0]

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_status_does_not_report_live_controllers_as_away_when_clocks_differ() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client(1) as client:
            shape, _ = await status(client)
        assert sorted(each["state"] for each in shape["controllers"]) == [
            "active",
            "standby",
            "standby",
        ]

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


@pytest.mark.slow
def test_status_ignores_the_stale_metadata_of_an_isolated_bootstrap_node() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        cluster.network.cut({1}, {2, 3})
        await led(cluster, 2, not_by=1)
        await in_sync(cluster, 2, NODES - 1)
        async with cluster.client(1) as client:
            shape, _ = await status(client)
        assert shape["controller"] in (2, 3)
        assert [each["fenced"] for each in shape["brokers"]] == [True, False, False]
        assert shape["under_replicated"] == 1
        assert [each["state"] for each in shape["controllers"]].count("away") == 1

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


@pytest.mark.slow
def test_log_dirs_shows_the_other_brokers_when_one_does_not_respond(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    tasks: list[Any] = []
    monkeypatch.setattr(log_dirs, "with_cluster", lambda _, task: tasks.append(task))
    parser = argparse.ArgumentParser()
    log_dirs.add_arguments(parser)
    for words in (["list"], ["describe"]):
        log_dirs.run(parser.parse_args([*words, "--json"]))

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        cluster.network.cut({3}, {HERE})
        async with cluster.client(1) as client:
            with pytest.raises(UserError, match="No broker answers at node3:9092 in time"):
                await tasks[0](client)
            shown = json.loads(capsys.readouterr().out)
            assert [each["broker"] for each in shown] == [1, 2]
        cluster.node(3).kill()
        await trio.sleep(1)
        async with cluster.client(1) as client:
            for task in tasks:
                with pytest.raises(UserError, match=r"^Broker 3 is left out.*--broker"):
                    await task(client)
                assert [each["broker"] for each in json.loads(capsys.readouterr().out)] == [1, 2]

    simulate(story, nodes=NODES, settings=settings, limit_s=300)


def test_group_and_transaction_lists_fail_if_a_coordinator_partition_has_no_leader(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    tasks: list[Any] = []
    for command, words in (
        (groups, ["list"]),
        (groups, ["describe", "--all-groups"]),
        (transactions, ["list"]),
    ):
        module = groups.describe if "describe" in words else command
        monkeypatch.setattr(module, "with_cluster", lambda _, task: tasks.append(task))
        parser = argparse.ArgumentParser()
        command.add_arguments(parser)
        command.run(parser.parse_args([*words, "--json"]))

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client(1) as client:
            gone = await client.retry(lambda: client.coordinator("g"))
            await client.retry(lambda: client.coordinator("id", TRANSACTION_COORDINATOR))
            cluster.node(gone).kill()
        await trio.sleep(1)
        async with cluster.client(*others(gone)) as client:
            group = "Groups may be missing: partition __consumer_offsets-0 has no leader."
            id_ = "Transactional ids may be missing: partition __transaction_state-0 has no leader."
            for task, said in zip(tasks, (group, group, id_), strict=True):
                with pytest.raises(UserError, match=said):
                    await task(client)
                assert json.loads(capsys.readouterr().out) == []

    simulate(story, nodes=NODES, settings=few_logs, limit_s=LIMIT_S)


def test_status_shows_a_limited_number_of_partitions_with_the_worst_first() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client(1, 2, 3) as client:
            await topics.create_topic(client, "a", 5 * SHOWN_MAX, 2, {})
            await topics.create_topic(client, "z", 3, 1, {})
            cluster.node(3).kill()
            await trio.sleep(1)
            shape, text = await status(client)
        assert (shape["partitions"], shape["unavailable"]) == (5 * SHOWN_MAX + 3, 1)
        assert 0 < shape["under_replicated"] < 5 * SHOWN_MAX
        shown = [(each["topic"], each["state"]) for each in shape["shown_partitions"]]
        assert shown == [("z", "unavailable"), *[("a", "under-replicated")] * (SHOWN_MAX - 1)]
        assert f"Partitions ({SHOWN_MAX} of {5 * SHOWN_MAX + 3})" in text
        assert len(text.splitlines()) < SHOWN_MAX + 15

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_status_shows_a_reassignment_to_a_dead_node_until_it_completes(
    command: TopicsCommand,
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client(1, 2, 3) as client:
            await topics.create_topic(client, TOPIC, 1, 2, {})
            before = await led(cluster, 1)
            await produce(cluster, before.leader, b"a" * 3000)
            (other,) = {1, 2, 3} - {*before.replicas}
            cluster.node(other).kill()
            await trio.sleep(1)
            await reassign(client, before.leader, other)
            shape, text = await status(client)
            assert (shape["moving"], shape["under_replicated"]) == (1, 0)
            assert shape["shown_partitions"][0]["state"] == "moving"
            (move,) = shape["shown_reassignments"]
            assert (move["adding"], move["copied_bytes"]) == ([other], 0)
            assert move["total_bytes"] > 3000
            assert "0 B of 3.0 KiB (0 %)" in text
            # As in kafka-topics, a replica that is being added does not count yet.
            (listed,) = await command.ask(client, "list")
            assert (listed["replication_factor"], listed["under_replicated"]) == (2, 0)
            assert await command.ask(client, "describe", "--under-replicated") == []
            cluster.node(other).start()
            await cluster.ready(other)
            await trio.sleep(1)
            shape, text = await status(client)
            assert (shape["moving"], shape["shown_reassignments"]) == (0, [])
            assert "Reassignments" not in text
            assert shape["shown_partitions"][0]["state"] == "in-sync"
            assert sorted(shape["shown_partitions"][0]["isr"]) == sorted([before.leader, other])

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_a_partition_without_a_leader_is_under_min_isr_as_apache_kafka_counts(
    command: TopicsCommand,
) -> None:
    """This holds even with a non-empty ISR, which occurs without eligible leader replicas."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client(1, 2, 3) as client:
            level = {"eligible.leader.replicas.version": 0}
            await update_features(client, level, UpgradeType.SAFE_DOWNGRADE)
            await topics.create_topic(client, "t", 3, 1, {})
            cluster.node(3).kill()
            await trio.sleep(1)
            shape, _ = await status(client)
            assert (shape["under_min_isr"], shape["unavailable"]) == (1, 1)
            assert shape["shown_partitions"][0]["isr"] == [3]
            (topic,) = await command.ask(client, "describe", "--under-min-isr")
            assert [each["leader"] for each in topic["partitions"]] == [None]

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_offsets_shows_the_other_partitions_and_fails_if_one_has_no_leader(
    command: TopicsCommand, capsys: pytest.CaptureFixture[str]
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client(1, 2) as client:
            await topics.create_topic(client, "t", 3, 1, {})
            cluster.node(3).kill()
            await trio.sleep(1)
            with pytest.raises(UserError, match=r"^Partition t-\d is left out.*TOPIC:PARTITIONS"):
                await command.ask(client, "offsets", "t")
            assert len(json.loads(capsys.readouterr().out)) == 2

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_topics_are_described_while_there_is_no_controller(command: TopicsCommand) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client(1) as client:
            await topics.create_topic(client, "t", 3, 3, {})
            cluster.node(2).kill()
            cluster.node(3).kill()
            await trio.sleep(1)
            (topic,) = await command.ask(client, "describe", "t")
        assert {each["leader"]: each["end_offset"] for each in topic["partitions"]} == {
            **{1: 0, 2: None, 3: None}
        }

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)
