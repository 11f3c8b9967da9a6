"""A broker's metrics and health probes. tests/interop/web covers Prometheus and a cluster."""

import socket
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from kbroker.broker.metrics.families import FAMILIES
from kbroker.compat.kit.waiting import until
from tests.kbroker.harness.control.clients import TIMEOUT_S, send

from .serving import SMALL, Served, fetch, started


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    return tmp_path_factory.mktemp("data")


@pytest.fixture(scope="module")
def served(data):
    options = ["--listen=127.0.0.1:0", "--metrics=0", "--control=0", f"--data={data}", SMALL]
    with started("serve", *options, "--set=log.cleaner.backoff.ms=100") as variables:
        yield Served(variables)


@pytest.mark.slow
def test_the_byte_record_and_lag_metrics_are_exact(served, data):
    group = 'a "group"\\\nname'
    served.control("produce", topic="t", records=["a", "b", "c"])
    consumer = Consumer(served.config | {"group.id": group})
    consumer.assign([TopicPartition("t", 0, 0)])
    assert consumer.poll(TIMEOUT_S).value() == b"a"
    consumer.commit(asynchronous=False)
    consumer.close()

    size = (data / "t-0" / f"{0:020}.log").stat().st_size
    for name in ("bytesin_total", "bytesout_total", "log_size"):
        assert served.total(name, topic="t") == size
    assert served.total("messagesin_total", topic="t") == 3
    assert served.total("lag", consumergroup=group, topic="t", partition="0") == 2
    assert served.total("totaltimems", request="FetchConsumer", quantile="0.50") > 0
    # requests made by the scrapes are not counted
    assert served.total("requests_total", request="ListGroups") == 0


def test_topics_and_groups_have_the_series_of_kafka_exporter(served):
    served.control("create_topics", topics=["x:2"])
    producer = Producer(served.config)
    for partition in (0, 0, 0, 1, 1):
        assert send(producer, "x", "v", partition=partition) is None
    admin = AdminClient(served.config)
    (deleted,) = admin.delete_records([TopicPartition("x", 0, 1)]).values()
    deleted.result(TIMEOUT_S)
    consumer = Consumer(served.config | {"group.id": "sums"})
    consumer.commit(offsets=[TopicPartition("x", n, 1) for n in (0, 1)], asynchronous=False)
    consumer.close()

    expected = {
        "topic_partitions": 2,
        "topic_partition_current_offset": 5,
        "topic_partition_oldest_offset": 1,
        "topic_partition_leader": 2,
        "leader_is_preferred": 2,
        "under_replicated_partition": 0,
        "lag_sum": 3,
        "current_offset_sum": 2,
    }
    assert {name: served.total(name, topic="x", node=None) for name in expected} == expected
    assert served.total("messagesinpersec", topic="x", node="1") == 5
    assert served.total("broker_info", id="1", address=served.config["bootstrap.servers"]) == 1


def test_a_running_node_reports_its_state_quorum_and_process(served):
    expected = {
        "brokerstate": 3,
        "raftmetrics_current_leader": 1,
        "raft_metrics_current_leader": 1,
        "raftmetrics_current_vote": 1,
        "offlinelogdirectorycount": 0,
        "preferredreplicaimbalancecount": 0,
    }
    assert {name: served.total(name, node="1") for name in expected} == expected
    assert served.total("raftmetrics_current_state", current_state="leader") == 1
    committed = served.total("raftmetrics_high_watermark")
    assert 0 < committed <= served.total("raftmetrics_log_end_offset")
    assert 0 < served.total("cpu_seconds_total") < 600
    if sys.platform == "linux":
        assert 10e6 < served.total("resident_memory_bytes") < 1e9


def test_connections_are_counted_by_listener(served):
    def count():
        return served.total("socket_server_metrics_connection_count", listener="PLAINTEXT")

    host, port = served.config["bootstrap.servers"].split(":")
    with ExitStack() as stack:
        for _ in range(40):
            stack.enter_context(socket.create_connection((host, port)))
        until(lambda: count() >= 40)
    until(lambda: count() < 40)


def test_errors_and_requests_without_a_response_are_counted(served):
    served.control("create_topics", topics=["e"])
    before = served.total("requests_total", request="Produce")
    served.control("faults/add", api="Produce", error="NOT_ENOUGH_REPLICAS", count=2)
    assert send(Producer(served.config), "e", "retried") is None
    unacknowledged = Producer(served.config | {"acks": 0})
    assert send(unacknowledged, "e", "once") is None
    AdminClient(served.config).list_topics("no such name", TIMEOUT_S)

    until(lambda: served.total("messagesin_total", topic="e") == 2)
    assert served.total("errors_total", request="Produce", error="NOT_ENOUGH_REPLICAS") == 2
    assert served.total("requests_total", request="Produce") == before + 4
    assert served.total("errors_total", request="Metadata", error="INVALID_TOPIC_EXCEPTION") > 0


def test_request_counts_stay_exact_when_only_a_sample_of_requests_is_timed(served):
    served.control("create_topics", topics=["many"])
    before = served.total("totaltimems_count", request="Produce")
    producer = Producer(served.config | {"batch.num.messages": 1})
    for _ in range(1500):
        producer.produce("many", "x")
    assert producer.flush(TIMEOUT_S) == 0
    assert served.total("totaltimems_count", request="Produce") == before + 1500


def test_a_deleted_topic_loses_its_metrics_but_stays_in_the_broker_total(served):
    served.control("produce", topic="gone", records=["a"] * 100)
    before = served.total("messagesin_total", topic=None)
    admin = AdminClient(served.config)
    admin.delete_topics(["gone"])["gone"].result(TIMEOUT_S)

    until(lambda: 'topic="gone"' not in fetch(served.url, "/metrics")[1])
    assert served.total("messagesin_total", topic=None) >= before >= 100


def test_a_corrupt_log_is_counted_as_an_uncleanable_partition(served, data):
    served.control("create_topics", topics=["c:1:cleanup.policy=compact,segment.bytes=1048576"])
    records = [{"key": "k", "value": "x" * 600_000}]
    served.control("produce", topic="c", records=records)
    assert served.total("uncleanable_partitions_count") == 0
    with open(data / "c-0" / f"{0:020}.log", "r+b") as segment:
        segment.seek(1000)
        segment.write(b"damage")
    served.control("produce", topic="c", records=records)
    until(lambda: served.total("uncleanable_partitions_count") == 1)


def test_a_stopped_broker_passes_the_health_probe_but_fails_the_readiness_probe(served):
    served.control("stop")
    assert fetch(served.url, "/ready")[:2] == (503, "node 1 is not running\n")
    assert fetch(served.url, "/health")[0] == 200
    assert served.total("up") == 0
    served.control("start")
    assert fetch(served.url, "/ready")[0] == 200
    assert served.total("node_up") == 1


@pytest.mark.full
def test_partitions_are_offline_while_their_only_replica_is_stopped(tmp_path):
    options = ["--listen=127.0.0.1:0", "--metrics=0", "--control=0", f"--data={tmp_path}", SMALL]
    with started("cluster", "start", *options) as variables:
        cluster = Served(variables)
        admin = AdminClient(cluster.config)
        topic = NewTopic("t", 3, replica_assignment=[[1], [3], [3]])
        admin.create_topics([topic])["t"].result(TIMEOUT_S)
        consumer = Consumer(cluster.config | {"group.id": "g"})
        consumer.commit(offsets=[TopicPartition("t", n, 0) for n in range(3)], asynchronous=False)
        consumer.close()
        assert send(Producer(cluster.config), "t", "a", partition=0) is None

        cluster.control("stop", node=3)
        until(lambda: cluster.total("offlinepartitionscount", node="1") == 2)
        until(lambda: cluster.total("lag", consumergroup="g") == 1)  # of the partition that is left
        cluster.control("start", node=3)
        until(lambda: cluster.total("offlinepartitionscount") == 0)


@pytest.mark.slow
def test_replica_metrics_follow_an_isr_that_shrinks_and_an_unclean_election():
    def values(*names):
        return [cluster.total(name, topic="t") for name in names]

    names = ("replicascount", "atminisr", "underminisr", "partition_replicas", "in_sync_replica")
    names += ("under_replicated_partition", "leader_is_preferred", "partition_leader")
    with started("cluster", "start", "--port=0", "--metrics=0", "--control=0", SMALL) as variables:
        cluster = Served(variables)
        configs = {
            "t": {"min.insync.replicas": "2"},
            "u": {"unclean.leader.election.enable": "true"},
        }
        topics = [NewTopic(n, 1, replica_assignment=[[1, 2]], config=configs[n]) for n in configs]
        admin = AdminClient(cluster.config)
        for created in admin.create_topics(topics).values():
            created.result(TIMEOUT_S)
        until(lambda: values(*names) == [2, 1, 0, 2, 2, 0, 1, 1])
        assert cluster.total("raftmetrics_current_state", current_state="follower") == 2

        cluster.control("stop", node=1)  # which has reported the cluster's series so far
        until(lambda: values(*names) == [2, 0, 1, 2, 1, 1, 0, 2])
        until(lambda: cluster.total("brokers") == cluster.total("broker_info") == 2)
        assert cluster.total("preferredreplicaimbalancecount", node="2") == 2
        assert cluster.total("uncleanleaderelections_total") == 0

        cluster.control("stop", node=2)
        cluster.control("start", node=1)
        until(lambda: cluster.total("uncleanleaderelections_total") == 1)


def test_a_loopback_server_refuses_other_host_names(served):
    assert fetch(served.url, "/metrics", Host="other.test")[0] == 403


@pytest.mark.slow
def test_every_metric_is_in_the_manual():
    manual = (Path(__file__).parents[4] / "docs" / "metrics.md").read_text("utf-8")
    assert [each.name for each in FAMILIES if each.name not in manual] == []
