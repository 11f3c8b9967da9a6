"""The console and the metrics with Apache Kafka, share groups and separately started nodes."""

import json
import subprocess
from contextlib import ExitStack, closing, suppress

import pytest
from confluent_kafka import Consumer, ShareConsumer, TopicPartition

from kbroker.compat.behaviour.groups import coordinate
from kbroker.compat.brokers import ApacheKafka, write_properties
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import until
from kbroker.local.cluster.layout import FreePorts, node_keys
from tests.kbroker.services.web.serving import KBROKER, SMALL, fetch, started
from tests.kit.unguarded import connect_unguarded

pytestmark = pytest.mark.full


def call(url, name, **fields):
    token = f"Bearer {url.partition('#token=')[2]}"
    status, text, _ = fetch(url, f"/api/{name}", json.dumps(fields), Authorization=token)
    assert status == 200, text
    return json.loads(text)


def write_and_read(url):
    call(url, "topics.create", topic="t", partitions=2, replicas=1)
    until(lambda: call(url, "topics")["rows"])
    for partition in (0, 1):
        call(url, "records.produce", topic="t", record=["k", "v"], partition=partition)
    assert [row["partition"] for row in call(url, "records", topic="t")["rows"]] == [1, 0]
    assert [row["size"] for row in call(url, "topics.partitions", topic="t")["rows"]] == [70, 70]
    assert call(url, "topics.configs", topic="t")["rows"]
    assert call(url, "cluster")["quorum"]["members"][0]["role"] == "leader"
    assert call(url, "transactions")["rows"] == []


def commit_zero(bootstrap):
    with closing(Consumer({"bootstrap.servers": bootstrap, "group.id": "g"})) as consumer:
        consumer.commit(offsets=[TopicPartition("t", p, 0) for p in (0, 1)], asynchronous=False)


def test_the_console_works_against_an_apache_kafka_broker(tmp_path):
    kafka = ApacheKafka(tmp_path, {"offsets.topic.replication.factor": "1"})
    kafka.start()
    try:
        bootstrap = f"{kafka.host}:{kafka.port}"
        with started("console", f"--bootstrap={bootstrap}", ready="url") as found:
            write_and_read(found["url"])
            with connect_unguarded(kafka.host, kafka.port) as raw:
                coordinate(raw, "g")
            commit_zero(bootstrap)
            call(found["url"], "groups.reset", group="g", topic="t", offsets=[[0, 1]])
            assert call(found["url"], "groups.describe", group="g")["lag"] == 1
    finally:
        kafka.kill()


def test_the_console_shows_and_resets_a_share_group_and_metrics_count_its_bytes():
    with started(
        "serve", "--listen=127.0.0.1:0", "--console", "--metrics=0", "--topic=t"
    ) as served:
        url = served["KBROKER_CONSOLE_URL"]
        config = {"bootstrap.servers": served["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "s"}
        with closing(ShareConsumer(config)) as consumer:
            consumer.subscribe(["t"])
            until(
                lambda: (
                    call(url, "records.produce", topic="t", record=["k", "v"])
                    and consumer.poll(0.5)
                )
            )
            (row,) = call(url, "groups")["rows"]
            assert (row["type"], row["member_count"]) == ("share", 1)
        metrics = fetch(served["KBROKER_METRICS_URL"], "/metrics")[1]
        assert float(metrics.split('_bytesout_total{node="1"}')[1].split()[0]) >= 70
        call(url, "groups.reset", group="s", topic="t", offsets=[[0, 0]])
        (row,) = call(url, "groups.describe", group="s")["rows"]
        assert (row["committed"], row["lag"]) == (0, row["end"])


def test_separately_started_nodes_serve_the_console_and_metrics(tmp_path):
    """Node 1 is the only controller, and starts after broker 2."""

    def serve(node_id, role):
        keys = node_keys(node_id, free.ports, str(tmp_path / str(node_id)))
        keys["process.roles"] = role
        keys["listeners"] = keys["listeners"].split(",")[role == "controller"]
        keys["controller.quorum.voters"] = keys["controller.quorum.voters"].split(",")[0]
        keys["offsets.topic.replication.factor"] = "1"
        path = tmp_path / f"{node_id}.properties"
        write_properties(path, keys)
        cluster_id = "--cluster-id=EBlPIE5zSa2M0r0QaC-l1g"
        subprocess.run([*KBROKER, "format", f"--config={path}", cluster_id], check=True)
        return ["serve", f"--config={path}", SMALL]

    def is_healthy():
        with suppress(ConnectionError):
            return fetch(early, "/health")[0] == 200

    with FreePorts(3) as free, ExitStack() as stack:
        (port,) = free_ports(1)
        early = f"http://127.0.0.1:{port}"
        process = subprocess.Popen([*KBROKER, *serve(2, "broker"), f"--metrics={port}"])
        stack.callback(stack.enter_context(process).kill)
        until(is_healthy)
        assert fetch(early, "/ready")[:2] == (503, "starting\n")

        controller = stack.enter_context(started(*serve(1, "controller"), "--metrics=0"))
        broker = stack.enter_context(started(*serve(3, "broker"), "--metrics=0", "--console"))
        urls = [early, controller["KBROKER_METRICS_URL"], broker["KBROKER_METRICS_URL"]]
        until(lambda: all(fetch(url, "/ready")[0] == 200 for url in urls))
        write_and_read(broker["KBROKER_CONSOLE_URL"])
        commit_zero(broker["KAFKA_BOOTSTRAP_SERVERS"])

        metrics = "".join(fetch(url, "/metrics")[1] for url in urls)
        assert metrics.count("kafka_consumergroup_lag{") == 2
        assert metrics.count("kbroker_groups_up 1.0") == 3
        assert 'activecontrollercount{node="1"} 1.0' in metrics
