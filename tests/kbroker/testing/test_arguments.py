"""The topics, settings and port that a test may ask for."""

import inspect
import re
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.local.cluster.layout import FreePorts
from kbroker.testing import BrokerFailed, KafkaCluster, broker, cluster

pytestmark = pytest.mark.kafka(settings={"num.partitions": 2})


def partition_counts(kafka):
    admin = AdminClient({"bootstrap.servers": kafka.bootstrap})
    topics = admin.list_topics(timeout=TIMEOUT_S).topics
    return {name: len(topic.partitions) for name, topic in topics.items()}


@pytest.mark.kafka(topics=["a"], settings={"auto.create.topics.enable": False})
def test_the_settings_of_kafka_markers_are_merged_and_may_be_numbers_and_booleans(kafka):
    assert partition_counts(kafka) == {"a": 2}


@pytest.mark.kafka(topics={"orders": 3}, nodes=1)
def test_the_kafka_marker_sets_the_nodes_and_topics_of_a_cluster(kafka_cluster):
    assert len(kafka_cluster.nodes) == 1
    assert partition_counts(kafka_cluster) == {"orders": 3}


def test_the_marker_table_of_the_manual_names_every_argument():
    manual = (Path(__file__).parents[3] / "docs/testing.md").read_text("utf-8")
    table = manual.split("| argument | meaning |\n")[1].split("\n\n")[0]
    named = [name for row in table.splitlines() for name in re.findall(r"\w+", row.split("|")[1])]
    assert sorted(named) == sorted(inspect.signature(cluster).parameters)
    assert {"nodes", "node_ids", *inspect.signature(broker).parameters} == set(named)


def test_a_broker_takes_a_fixed_port_and_a_mapping_of_topics():
    with FreePorts(1) as free, broker({"orders": 3}, port=free.ports[0].clients) as kafka:
        assert kafka.port == free.ports[0].clients
        assert partition_counts(kafka) == {"orders": 3}


def test_the_fixed_ports_of_a_cluster_are_ten_apart():
    unstarted = KafkaCluster(2, {}, port=19092, in_process=False)
    unstarted.end()
    assert unstarted.bootstrap == "127.0.0.1:19092,127.0.0.1:19102"


@pytest.mark.parametrize(
    ("start", "arguments", "sentence"),
    [
        (broker, {"topics": {"a": 0}}, "'0' is not a valid number of partitions"),
        (broker, {"topics": [("a", 1)]}, "is not a topic"),
        (broker, {"settings": {"num.partitions": None}}, "num.partitions=None: use a string"),
        (broker, {"port": "9092"}, "port='9092' is not a whole number"),
        (broker, {"port": 1, "settings": {"listeners": ""}}, "not both"),
        (broker, {"release": 3.9}, "release=3.9 is not a string such as '3.9'"),
        (cluster, {"release": "1.0"}, "kbroker.release: kbroker does not know this release"),
        (cluster, {"port": 65530}, "would need port 65551"),
    ],
)
def test_an_invalid_argument_fails_the_start_with_an_explanation(start, arguments, sentence):
    with pytest.raises(BrokerFailed, match=sentence), start(**arguments):
        raise AssertionError("it has started")
