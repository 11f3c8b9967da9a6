"""Clusters of real processes are stopped, emptied, moved and misconfigured as operators do."""

import os
import shutil
import signal
import subprocess
import sys
from contextlib import ExitStack, suppress

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from kbroker.compat.brokers import HOST, REPOSITORY
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config.files.properties import load_properties, properties_text
from kbroker.storage.disk.reserved_space import RESERVE_FILE
from tests.interop.quorum.nodes import nodes, start_together
from tests.interop.replication import cluster_admin
from tests.interop.tmpfs import tmpfs

pytestmark = pytest.mark.own_broker

ALL = frozenset({1, 2, 3})
ONE_COPY_SUFFICES = {"min.insync.replicas": "1"}
KBROKER = [sys.executable, "-m", "kbroker"]
VOTERS = "controller.quorum.voters"
RECORDS = 300


def write(cluster):
    producer, errors = Producer({"bootstrap.servers": cluster_admin.bootstrap(cluster)}), []
    for i in range(RECORDS):
        producer.produce("t", b"%d" % i, partition=i % 3, on_delivery=lambda e, _: errors.append(e))
    producer.flush(TIMEOUT_S)
    assert errors == [None] * RECORDS


def assert_all_records(cluster):
    consumer = Consumer({"bootstrap.servers": cluster_admin.bootstrap(cluster), "group.id": "g"})
    try:
        consumer.assign([TopicPartition("t", index, 0) for index in range(3)])
        found = consumer.consume(RECORDS, TIMEOUT_S)
        assert sorted(int(each.value()) for each in found) == list(range(RECORDS))
    finally:
        consumer.close()


def stop_together(cluster):
    for node in cluster:
        node.send(signal.SIGTERM)
    for node in cluster:
        assert node.wait() == 0 or not node.is_ours


async def unbalanced(client):
    partitions = (await client.topic("t")).partitions
    return ", ".join(str(each) for each in partitions if each.leader != each.replicas[0])


@pytest.mark.parametrize("together", [True, pytest.param(False, marks=pytest.mark.full)])
def test_a_node_restarted_with_an_empty_disk_loses_no_record_and_leaders_rebalance(
    tmp_path, together
):
    settings = ONE_COPY_SUFFICES | {"offsets.topic.num.partitions": "1"}
    with cluster_admin.running(tmp_path, ours=ALL, settings=settings) as cluster:
        cluster_admin.create(cluster, "t", 3)
        write(cluster)
        for group in [cluster] if together else [[node] for node in cluster]:
            stop_together(group)
        shutil.rmtree(cluster[-1].data)
        start_together(cluster)
        cluster_admin.in_sync(cluster)
        cluster_admin.await_state(cluster, unbalanced)
        assert_all_records(cluster)


@pytest.mark.full
def test_apache_kafka_takes_over_a_node_of_a_cluster_that_stopped_together(tmp_path):
    roles = {1: "broker", 2: "broker"}
    cluster = nodes(tmp_path, ours=ALL, roles=roles)
    with ExitStack() as stack:
        for node in cluster:
            stack.callback(node.kill)
        start_together(cluster)
        cluster_admin.create(cluster, "t", 3)
        write(cluster)
        stop_together(cluster)
        cluster[2].is_ours = False  # the only controller
        start_together(cluster)
        cluster_admin.in_sync(cluster)
        assert_all_records(cluster)


@pytest.mark.full
def test_replacing_static_voters_with_bootstrap_servers_is_refused_at_startup(tmp_path):
    with cluster_admin.running(tmp_path, ours=ALL) as cluster:
        stop_together(cluster)
        node = cluster[0]
        keys = load_properties(str(node.properties))
        servers = [each.partition("@")[2] for each in keys.pop(VOTERS).split(",")]
        keys["controller.quorum.bootstrap.servers"] = ",".join(servers)
        node.properties.write_text(properties_text(keys))

        def refusal(command):
            arguments = [*KBROKER, command, "--config", node.properties]
            done = subprocess.run(
                arguments, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
            )
            assert done.returncode == 1
            assert "Traceback" not in done.stderr
            return done.stderr

        assert "static quorum with the voters 1, 2, 3" in refusal("serve")
        shutil.rmtree(node.data)
        assert "--initial-controllers" in refusal("serve")
        assert "--initial-controllers" in refusal("format")


@pytest.mark.full
def test_a_dynamic_quorum_keeps_its_records_when_restarted_on_other_ports(tmp_path):
    with cluster_admin.running(tmp_path, ours=ALL) as cluster:
        cluster_admin.create(cluster, "t", 3)
        write(cluster)
        upgrade = [*KBROKER, "cluster", "features", "upgrade", "kraft.version=1"]
        subprocess.run([*upgrade, "--bootstrap", cluster[0].bootstrap], check=True)
        stop_together(cluster)
    with cluster_admin.running(tmp_path, ours=ALL) as moved:
        assert_all_records(moved)


@pytest.mark.full
@pytest.mark.parametrize("variables", [{}, {"KAFKA_KRAFT_CLUSTER_ID": "abcdefghijklmnopqrstuv"}])
def test_three_nodes_start_from_a_compose_environment(tmp_path, variables):
    ports = dict(enumerate(free_ports(3), 1))
    with ExitStack() as stack:
        processes = []
        for node_id, port in ports.items():
            environment = {
                "KAFKA_NODE_ID": str(node_id),
                "KAFKA_LISTENERS": f"PLAINTEXT://{HOST}:0,CONTROLLER://{HOST}:{port}",
                "KAFKA_CONTROLLER_QUORUM_VOTERS": ",".join(f"{i}@{HOST}:{ports[i]}" for i in ports),
                "KAFKA_LOG_DIRS": str(tmp_path / str(node_id)),
            }
            process = subprocess.Popen(
                [*KBROKER, "serve"],
                cwd=REPOSITORY,
                env=os.environ | environment | variables,
                stdout=subprocess.PIPE,
            )
            processes.append(stack.enter_context(process))
            stack.callback(process.kill)
        assert all(each.stdout.readline().startswith(b"ready: ") for each in processes)


@pytest.mark.full
def test_a_broker_with_a_full_metadata_disk_is_fenced_until_there_is_space(tmp_path):
    with tmpfs(tmp_path / "disk", "size=64m") as disk, ExitStack() as stack:
        roles = dict.fromkeys(ALL, "broker") | {4: "controller"}
        cluster = nodes(tmp_path, ours=ALL | {4}, count=4, roles=roles)
        for node in cluster:
            stack.callback(node.kill)
        brokers = cluster[:3]
        brokers[0].add_settings({"metadata.log.dir": f"{disk}/metadata"})
        start_together(cluster)
        cluster_admin.create(brokers, "t", 3)
        cluster_admin.create(brokers, "padding", 100)  # its changes overflow the log's last page
        with suppress(OSError):
            (disk / "filler").write_bytes(bytes(64 << 20))
        # Metadata writes would take their space from it.
        (disk / "metadata" / RESERVE_FILE).rename(disk / "former-reserve")
        brokers[1].kill()
        start_together([brokers[1]])

        async def not_fenced(client):
            partitions = (await client.topic("t")).partitions
            return ", ".join(str(each) for each in partitions if sorted(each.isr) != [2, 3])

        cluster_admin.await_state(brokers[1:], not_fenced)
        write(brokers)
        (disk / "filler").unlink()
        cluster_admin.in_sync(brokers[1:])
        assert_all_records(brokers[:1])
