"""What docs/outgrowing.md says: a cluster of kbroker becomes one of Apache Kafka under load."""

import re
import shlex
import time
from typing import TYPE_CHECKING

import pytest
from confluent_kafka import Producer

from kbroker.compat import apache
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config.files.properties import load_properties
from kbroker.wire.api_keys import ApiKey
from tests.interop.committed import read_committed
from tests.interop.quorum.nodes import (
    added_brokers,
    added_nodes,
    controller_in_place_of,
    directory_id,
    start_together,
)
from tests.interop.replication import cluster_admin, count
from tests.interop.replication.load import FOR_MOVES, Load
from tests.interop.replication.local_cluster import local_cluster
from tests.interop.replication.moving import move
from tests.tutorial import commands, shell

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from kbroker.compat.tool_process import ToolProcess
    from tests.interop.quorum.nodes import Node

TOPIC = "orders"
PARTITIONS = 3
TURNS_MAX = 20
MAY_PASS = ("NotLeaderOrFollowerException", "Request timed out waiting")
PAGE = commands("docs/outgrowing.md")
SETTINGS = {
    "log.retention.ms": "-1",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
    "super.users": "User:ANONYMOUS",
    # Apache Kafka would delete old records at once.
    "log.retention.check.interval.ms": "1000",
    "log.initial.task.delay.ms": "0",
    "group.initial.rebalance.delay.ms": "0",
}
MAY_DIFFER = {
    *("node.id", "broker.id", "process.roles", "listeners", "advertised.listeners", "log.dirs"),
    *("controller.quorum.voters", "controller.quorum.bootstrap.servers"),
    "log.flush.interval.messages",
}
LONG_AGO_MS = 1_000_000_000_000


def ask_controller(tools: ToolProcess, node: BrokerProcess, *arguments: str) -> None:
    """Run `metadata-quorum`, and retry: Apache Kafka's leader is sometimes not ready."""
    for _ in range(TURNS_MAX):
        try:
            tools.run("metadata-quorum", "--bootstrap-server", node.bootstrap, *arguments)
        except apache.ToolError as error:
            if "VoterNotFoundException" in str(error):
                return  # an earlier attempt has removed it
            if not any(each in str(error) for each in MAY_PASS):
                raise
            time.sleep(0.1)
        else:
            return
    pytest.fail("the leader does not obey")


def commit_a_transaction(cluster: list[Node]) -> None:
    producer = Producer(
        {"bootstrap.servers": cluster_admin.bootstrap(cluster), "transactional.id": "x"}
    )
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("payments", b"paid")
    producer.commit_transaction(TIMEOUT_S)


def fill(tools: ToolProcess, cluster: list[Node]) -> None:
    """Create the load's topic, a transaction, an ACL, and a record that is years old."""
    cluster_admin.create(cluster, TOPIC, PARTITIONS)
    commit_a_transaction(cluster)
    bootstrap = cluster_admin.bootstrap(cluster)
    allow = ["--allow-principal", "User:alice", "--topic", "secrets"]
    tools.run("acls", "--bootstrap-server", bootstrap, "--add", *allow)
    cluster_admin.create(cluster, "archive", 1)
    producer = Producer({"bootstrap.servers": bootstrap})
    producer.produce("archive", b"old", timestamp=LONG_AGO_MS)
    assert producer.flush(TIMEOUT_S) == 0


def check_kept(tools: ToolProcess, cluster: list[Node]) -> None:
    """Check that the old record and the ACL are there, and that new topics are as safe as old."""
    bootstrap = cluster_admin.bootstrap(cluster)
    common = ["--bootstrap-server", bootstrap]
    assert read_committed(bootstrap, "archive", 1, 0, expected=1) == [(b"", b"old")]
    assert "User:alice" in tools.run("acls", *common, "--list")
    tools.run("topics", *common, "--create", "--topic", "last")
    cluster_admin.in_sync(cluster)
    described = tools.run("topics", *common, "--describe", "--topic", "last")
    for wanted in ("ReplicationFactor: 3", "min.insync.replicas=2", "flush.messages=1"):
        assert re.search(rf"{wanted}\b", described), described
    commit_a_transaction(cluster)


def shared_settings(folder: Path) -> dict[str, str]:
    """Run the page's commands that write shared.properties, and return its settings."""
    shell(PAGE["shared"], folder, check=True)
    return load_properties(str(folder / "shared.properties"))


def differing_keys(folder: Path, node: Node) -> set[str]:
    """Run the page's comparison of brokers 1 and 4, and return the keys of Kafka that it prints."""
    tool = shlex.join(apache.tool_command("configs", flags=apache.SHORT_RUN))
    script = PAGE["compare"].replace("bin/kafka-configs.sh", tool)
    ran = shell(script.replace("127.0.0.1:9102", node.bootstrap), folder)
    assert ran.returncode == 0, ran.stderr
    return set(re.findall(r"^\s*(?!kbroker\.)(\S+?)=", ran.stdout, re.M))


@pytest.mark.full
def test_a_cluster_is_replaced_node_by_node_with_apache_kafka_under_load(
    tmp_path: Path, java_classes: Path, tools: ToolProcess
) -> None:
    if not apache.chosen().behaviour.upgrades_kraft_version:
        pytest.skip("the voters of this release's static quorum cannot change")
    unregisters = apache.chosen().has_api(ApiKey.UNREGISTER_CONTROLLER)
    with local_cluster(tmp_path / "cluster", SETTINGS) as old:
        fill(tools, old)
        shared = shared_settings(tmp_path)
        new: list[Node] = []
        with Load(old, TOPIC, PARTITIONS, java_classes, rate=300, configs=FOR_MOVES) as load:
            load.goes_on()
            common = ["--bootstrap-server", cluster_admin.bootstrap(old)]
            tools.run("features", *common, "upgrade", "--feature", "kraft.version=1")
            try:
                new = added_nodes(tmp_path, old, count=3, settings=shared)
                for node in new:
                    node.begin()
                    node.ready()
                    add = ["--command-config", str(node.properties), "add-controller"]
                    ask_controller(tools, old[0], *add)
                assert {"node.id"} <= differing_keys(tmp_path, old[1]) <= MAY_DIFFER
                for node in old:
                    cordon = ["--broker", str(node.id), "--add-config", "cordoned.log.dirs=*"]
                    tools.run("configs", *common, "--alter", *cordon)
                topics = tools.run("topics", *common, "--list").split()
                assert {"__consumer_offsets", "__transaction_state"} <= set(topics)
                move(tools, old, tmp_path, topics, [node.id for node in new])
                cluster_admin.create(old, "later", PARTITIONS)
                described = tools.run("topics", *common, "--describe")
                assert not re.search(r"Replicas: ([0-9]+,)*[123]\b", described)
                load.goes_on()
                for node in old:
                    remove = ["--controller-id", str(node.id)]
                    remove += ["--controller-directory-id", directory_id(node)]
                    ask_controller(tools, new[0], "remove-controller", *remove)
                    node.stop()
                    unregister = ["--bootstrap-server", new[0].bootstrap, "--id", str(node.id)]
                    tools.run("cluster", "unregister", *unregister)
                    if unregisters:
                        tools.run("cluster", "unregister-controller", *unregister)
                    load.goes_on()
                if unregisters:
                    controller = f"--bootstrap-controller={new[0].host}:{new[0].controller_port}"
                    listed = tools.run("cluster", "list-endpoints", controller)
                    assert sorted(re.findall(r"^\d+", listed, re.M)) == ["4", "5", "6"]
                check_kept(tools, new)
                assert count.all_wrong(new, load) == []
            finally:
                for node in new:
                    node.kill()


@pytest.mark.full
def test_apache_kafka_takes_the_partitions_and_then_the_places_of_the_static_voters(
    tmp_path, java_classes, tools
):
    with local_cluster(tmp_path / "cluster", SETTINGS) as old:
        fill(tools, old)
        shared = shared_settings(tmp_path)
        brokers = added_brokers(tmp_path, old, count=3, settings=shared)
        controllers: list[Node] = []
        with Load(old, TOPIC, PARTITIONS, java_classes, rate=300, configs=FOR_MOVES) as load:
            load.goes_on()
            try:
                start_together(brokers)
                assert {"node.id"} <= differing_keys(tmp_path, old[1]) <= MAY_DIFFER
                common = ["--bootstrap-server", cluster_admin.bootstrap(brokers)]
                topics = tools.run("topics", *common, "--list").split()
                assert {"__consumer_offsets", "__transaction_state"} <= set(topics)
                move(tools, old, tmp_path, topics, [node.id for node in brokers])
                for node in old:
                    node.stop()
                    controllers.append(controller_in_place_of(node, old, settings=shared))
                    controllers[-1].start()
                    tools.run("cluster", "unregister", *common, "--id", str(node.id))
                    load.goes_on()
                check_kept(tools, brokers)
                assert count.all_wrong(brokers, load) == []
            finally:
                for node in (*brokers, *controllers):
                    node.kill()
