"""Every client, and Apache Kafka as a follower, reads a log with emptied starts of epochs."""

import subprocess
import sys
from contextlib import closing, suppress

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from kbroker import testing
from kbroker.compat import apache
from kbroker.compat.clients.java_client import JavaClient
from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to
from kbroker.storage.record.any_format import batches
from tests.interop.foreign.environments import go_program, node_program
from tests.interop.quorum.nodes import BROKER, nodes, started
from tests.interop.replication import cluster_admin

pytestmark = [pytest.mark.full, pytest.mark.own_broker]

TOPIC = "t"
# The keys of each epoch, a batch for each. Only the last "x" survives.
EPOCHS = ["x", "x", "xx", "x", "xab", "x", "x", "c", "xx", "x", "xdx"]
KEYS = "".join(EPOCHS)
LEFT = [offset for offset, key in enumerate(KEYS) if key not in KEYS[offset + 1 :]]
# A batch has 74 bytes, or 61 if it is empty.
SIZES = pytest.mark.parametrize("size", [80, 200, 1 << 20])


def write(bootstrap, keys):
    producer = Producer({"bootstrap.servers": bootstrap, "log_level": 0})
    for key in keys:
        producer.produce(TOPIC, b"value", key)
        assert not producer.flush(TIMEOUT_S)


@pytest.fixture(scope="module")
def kafka():
    """Release 3.9 also serves the old formats."""
    with testing.cluster(2, release="3.9", check=False) as cluster:
        cluster.create_topics([f"{TOPIC}:1:cleanup.policy=compact"])
        for keys in EPOCHS:
            cluster.move_leader(TOPIC)
            write(cluster.bootstrap, keys)
        cluster.compact(TOPIC)
        yield cluster


def printed(*command):
    done = subprocess.run(
        list(map(str, command)), capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    assert done.returncode == 0, done.stderr[-4000:]
    return done.stdout


def offsets_from(program, kafka, size):
    address = kafka.bootstrap.split(",")[0]
    return list(map(int, printed(*program, address, TOPIC, len(LEFT), size).split()))


@pytest.fixture(scope="module")
def go_reader(tmp_path_factory):
    return go_program("offsets", tmp_path_factory.mktemp("go"))


@pytest.fixture(scope="module")
def js_reader(tmp_path_factory):
    return node_program("offsets.js", tmp_path_factory.mktemp("js"))


@SIZES
@pytest.mark.parametrize(
    "client", ["kafka-go", "franz-go", "sarama", "sarama-0.9.0.1", "sarama-0.10.2.0"]
)
def test_a_go_client_reads_the_records_that_are_left(kafka, go_reader, client, size):
    assert offsets_from([*go_reader, client], kafka, size) == LEFT


@SIZES
def test_kafkajs_reads_the_records_that_are_left(kafka, js_reader, size):
    assert offsets_from(js_reader, kafka, size) == LEFT


def read_with_librdkafka(bootstrap, size):
    settings = {"group.id": "g", "max.partition.fetch.bytes": size, "log_level": 0}
    with closing(Consumer({"bootstrap.servers": bootstrap, **settings})) as consumer:
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        return [each.offset() for each in consumer.consume(len(LEFT), TIMEOUT_S)]


@SIZES
def test_librdkafka_reads_the_records_that_are_left(kafka, size):
    assert read_with_librdkafka(kafka.bootstrap, size) == LEFT


def test_java_and_the_python_clients_read_the_records_that_are_left(kafka, java_classes):
    # Imported here: pytest has no filter yet for their warnings when it collects.
    from kbroker.compat.clients.aiokafka_client import Aiokafka
    from kbroker.compat.clients.kafka_python import KafkaPython

    with closing(JavaClient(java_classes)) as java:
        for client in (java, KafkaPython(), Aiokafka()):
            found = client.read_from(kafka.bootstrap, TOPIC, 0, 0, len(LEFT))
            assert [each.offset for each in found] == LEFT, client.name


def test_kbroker_consume_reads_the_records_that_are_left(kafka):
    assert [each.offset for each in kafka.records(TOPIC)] == LEFT
    command = ["consume", TOPIC, "--bootstrap", kafka.bootstrap, "--from-beginning"]
    output = printed(sys.executable, "-m", "kbroker", *command, "--max-messages", len(LEFT))
    assert output.count("value") == len(LEFT)


@pytest.mark.parametrize("size", [70, 1 << 20])
def test_a_share_consumer_gets_each_record_that_is_left_once(java_classes, size):
    topics = [f"{TOPIC}:1:cleanup.policy=compact"]
    with testing.cluster(2, topics, check=False) as cluster:
        for keys in EPOCHS:
            cluster.move_leader(TOPIC)
            write(cluster.bootstrap, keys)
        cluster.compact(TOPIC)
        cluster.configs.set({"share.auto.offset.reset": "earliest"}, group="workers")
        arguments = (
            cluster.bootstrap,
            "workers",
            TOPIC,
            "1",
            str(len(LEFT)),
            f"fetch.max.bytes={size}",
        )
        command = apache.java_command(
            "ShareWorkers", *arguments, flags=apache.SHORT_RUN, classes=java_classes
        )
        assert int(printed(*command).split()[-2]) == len(LEFT)


def stored(node):
    content = b""
    for path in sorted(node.data.glob(f"{TOPIC}-0/*.log")):
        with suppress(FileNotFoundError):  # compacted meanwhile
            content += path.read_bytes()
    found = batches(memoryview(content), partial_tail=True)
    return [(each.base_offset, each.leader_epoch, each.record_count) for each, _ in found]


def test_apache_kafka_copies_the_log_learns_its_epochs_and_serves_it(tmp_path):
    ours, theirs = cluster = nodes(tmp_path, ours=frozenset({1}), count=2, roles={2: BROKER})
    eager = {"log.roll.ms": "1", "log.cleaner.min.cleanable.ratio": "0"}
    ours.add_settings({"log.cleanup.policy": "compact", "log.cleaner.backoff.ms": "100", **eager})
    theirs.add_settings({"log.retention.ms": "-1", "replica.fetch.max.bytes": "130"})
    with started([ours]):
        for keys in [*EPOCHS, "z"]:  # the last stays in the active segment
            ours.restart()
            write(ours.bootstrap, keys)
        left = [*LEFT, len(KEYS)]
        comes_to(lambda: [offset for offset, _, count in stored(ours) if count], left)
        assert len(stored(ours)) >= len(left) + len(EPOCHS) - 2
        with started([theirs]):
            cluster_admin.reassign(cluster, TOPIC, 0, [2, 1])
            cluster_admin.in_sync(cluster)
            comes_to(lambda: stored(theirs), stored(ours))
            ours.stop()
            assert epochs(theirs)[: len(EPOCHS)] == epochs(ours)[1 : len(EPOCHS) + 1]  # not 0
            ours.start()
            comes_to(lambda: cluster_admin.partitions(cluster, TOPIC)[0].leader, theirs.id)
            assert read_with_librdkafka(theirs.bootstrap, 70) == LEFT


def epochs(node):
    return (node.data / f"{TOPIC}-0" / "leader-epoch-checkpoint").read_text().splitlines()[2:]
