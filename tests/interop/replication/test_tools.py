"""Apache Kafka's tools read and move a cluster of three nodes as one of their own."""

import json
import re
import subprocess
import threading
from typing import TYPE_CHECKING

import pytest
from confluent_kafka import Producer

from kbroker.compat import apache
from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to, read_until
from tests.interop.replication import cluster_admin

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from kbroker.compat.tool_process import ToolProcess
    from tests.interop.quorum.nodes import Node

    Tool = Callable[..., str]

TOPIC = "watched"
STRICT = "strict"  # its min.insync.replicas is all replicas
PAIR = "pair"  # on two nodes
PARTITIONS = 3
RECORDS = 300  # in each partition


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Node]]:
    """Start three nodes with filled topics. Every test leaves all replicas in sync."""
    with cluster_admin.running(
        tmp_path_factory.mktemp("nodes"), ours=frozenset({1, 2, 3})
    ) as nodes:
        cluster_admin.create(nodes, TOPIC, PARTITIONS)
        cluster_admin.create(nodes, STRICT, 1, min_insync_replicas="3")
        producer = Producer({"bootstrap.servers": cluster_admin.bootstrap(nodes)})
        for number in range(RECORDS * PARTITIONS):
            producer.produce(TOPIC, b"%d" % number, partition=number % PARTITIONS)
        assert producer.flush(TIMEOUT_S) == 0
        yield nodes


@pytest.fixture
def tool(tools: ToolProcess, cluster: list[Node]) -> Tool:
    """Provide a function that runs a Kafka tool against the cluster and returns its output."""
    return lambda name, *arguments: tools.run(
        name, "--bootstrap-server", cluster_admin.bootstrap(cluster), *arguments
    )


def listed(said: str) -> set[str]:
    """Return the partitions in the output of `topics --describe`."""
    found = re.findall(r"Topic: (\S+)\s+Partition: (\d+)", said)
    return {f"{topic}-{index}" for topic, index in found}


def test_kafkas_tools_show_under_replicated_partitions_and_cancel_a_reassignment(
    tool: Tool, cluster: list[Node], tmp_path: Path
) -> None:
    of_topic = {f"{TOPIC}-{index}" for index in range(PARTITIONS)}
    described = tool("topics", "--describe", "--topic", TOPIC)
    assert listed(described) == of_topic
    assert "ReplicationFactor: 3" in described
    for line in described.splitlines()[1:]:
        replicas, in_sync = re.findall(r"(?:Replicas|Isr): ([\d,]+)", line)
        assert sorted(replicas.split(",")) == sorted(in_sync.split(",")) == ["1", "2", "3"]
    tool("topics", "--create", "--topic", PAIR, "--replica-assignment", "1:2")

    cluster[2].kill()
    lacking = read_until(
        lambda: tool("topics", "--describe", "--under-replicated-partitions"),
        lambda said: len(listed(said)) == PARTITIONS + 1,
    )
    assert listed(lacking) == of_topic | {f"{STRICT}-0"}
    below = tool("topics", "--describe", "--under-min-isr-partitions")
    assert listed(below) == {f"{STRICT}-0"}
    at = tool("topics", "--describe", "--at-min-isr-partitions")
    assert listed(at) == of_topic | {f"{PAIR}-0"}
    assert listed(tool("topics", "--describe", "--unavailable-partitions")) == set()

    # A move to the node that is down cannot end. The tool itself does not begin one.
    plan = plan_of(tmp_path, {PAIR: [[1, 3]]})
    assert cluster_admin.reassign(cluster, PAIR, 0, [1, 3])
    under_way = tool("reassign-partitions", *plan, "--verify", "--preserve-throttles")
    assert "still in progress" in under_way
    assert f"{PAIR}-0: replicas: 1,3,2. adding: 3. removing: 2." in tool(
        "reassign-partitions", "--list"
    )
    # Without that it would wait for the node that is down.
    cancelled = tool("reassign-partitions", *plan, "--cancel", "--preserve-throttles")
    assert f"Successfully cancelled partition reassignment for: {PAIR}-0" in cancelled
    assert "No partition reassignments found." in tool("reassign-partitions", "--list")

    cluster[2].start()
    read_until(
        lambda: tool("topics", "--describe", "--under-replicated-partitions"),
        lambda said: not listed(said),
    )
    elected = tool("leader-election", "--election-type", "preferred", "--all-topic-partitions")
    assert "could not be elected" not in elected
    # Only the broker that the tool has asked is sure to know the new leaders by now.
    comes_to(
        lambda: {e.replicas[0] == e.leader for e in cluster_admin.partitions(cluster, TOPIC)},
        {True},
    )


def plan_of(folder: Path, replicas: dict[str, list[list[int]]]) -> list[str]:
    """Write a plan and return the arguments that pass it to `reassign-partitions`."""
    file = folder / "plan.json"
    partitions = [
        {"topic": topic, "partition": index, "replicas": target}
        for topic, targets in replicas.items()
        for index, target in enumerate(targets)
    ]
    file.write_text(json.dumps({"version": 1, "partitions": partitions}))
    return ["--reassignment-json-file", str(file)]


def test_kafkas_reassignment_tool_moves_partitions_between_brokers(
    tool: Tool, cluster: list[Node], tmp_path: Path
) -> None:
    topics = tmp_path / "topics.json"
    topics.write_text(json.dumps({"version": 1, "topics": [{"topic": TOPIC}]}))
    generated = tool(
        "reassign-partitions",
        *("--generate", "--topics-to-move-json-file", str(topics), "--broker-list", "1,2,3"),
    )
    current, proposed = (json.loads(line) for line in generated.splitlines() if line[:1] == "{")
    assert len(current["partitions"]) == len(proposed["partitions"]) == PARTITIONS
    targets = [[3, 2], [1, 3], [2, 1]]
    plan = plan_of(tmp_path, {TOPIC: targets})
    try:
        started = tool("reassign-partitions", *plan, "--execute", "--throttle", "50000000")
        assert "The inter-broker throttle limit was set to 50000000 B/s" in started
        verified = read_until(
            lambda: tool("reassign-partitions", *plan, "--verify"),
            lambda said: "still in progress" not in said,
        )
        assert verified.count("is completed") == PARTITIONS
        assert "Clearing broker-level throttles on brokers 1,2,3" in verified
        assert [each.replicas for each in cluster_admin.partitions(cluster, TOPIC)] == targets
    finally:
        for index in range(PARTITIONS):
            cluster_admin.reassign(
                cluster, TOPIC, index, [index + 1, (index + 1) % 3 + 1, (index + 2) % 3 + 1]
            )
        cluster_admin.settled(cluster)
        cluster_admin.in_sync(cluster)


def test_kafkas_tools_show_identical_logs_on_all_replicas(
    tool: Tool, tools: ToolProcess, cluster: list[Node]
) -> None:
    offsets = tool("get-offsets", "--topic", TOPIC)
    assert offsets.split() == [f"{TOPIC}:{index}:{RECORDS}" for index in range(PARTITIONS)]
    for index in range(PARTITIONS):
        dumps = set()
        for node in cluster:
            file = str(node.data / f"{TOPIC}-{index}" / f"{0:020}.log")
            dumped = tools.run("dump-log", "--print-data-log", "--files", file)
            assert dumped.count("payload: ") == RECORDS
            dumps.add(dumped.replace(file, ""))
        assert len(dumps) == 1

    described = tool("log-dirs", "--describe", "--topic-list", TOPIC)
    (line,) = (line for line in described.splitlines() if line.startswith("{"))
    sizes: dict[str, list[int]] = {}
    for broker in json.loads(line)["brokers"]:
        for directory in broker["logDirs"]:
            assert directory["error"] is None
            for replica in directory["partitions"]:
                assert (replica["offsetLag"], replica["isFuture"]) == (0, False)
                sizes.setdefault(replica["partition"], []).append(replica["size"])
    assert len(sizes) == PARTITIONS
    assert all(len(each) == 3 and len(set(each)) == 1 and each[0] > 0 for each in sizes.values())


def test_kafkas_quorum_tool_shows_one_leader_and_two_followers(tool: Tool) -> None:
    status = tool("metadata-quorum", "describe", "--status")
    leader = re.search(r"LeaderId:\s+(\d)", status)
    assert leader is not None
    assert len(re.findall(r'"id": (\d)', status.partition("CurrentVoters")[2])) == 3
    rows = [
        line.split() for line in tool("metadata-quorum", "describe", "--replication").splitlines()
    ]
    assert sorted(row[-1] for row in rows[1:] if row) == ["Follower", "Follower", "Leader"]


def test_replica_verification_finds_no_lag(cluster: list[Node]) -> None:
    """It reads every replica, not the leaders alone."""
    command = apache.tool_command(
        *("replica-verification", "--broker-list", cluster_admin.bootstrap(cluster)),
        *("--topics-include", TOPIC, "--report-interval-ms", "300"),
        flags=apache.SHORT_RUN,
    )
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    guard = threading.Timer(TIMEOUT_S, process.kill)
    guard.start()
    said = []
    try:
        assert process.stdout is not None
        for line in process.stdout:
            said.append(line)
            if "max lag is 0 for partition" in line:
                break
    finally:
        guard.cancel()
        process.kill()
        process.communicate()
    assert "max lag is 0 for partition" in "".join(said[-1:]), "".join(said)
    assert len(said) == 2, "".join(said)  # the first says that it has begun
