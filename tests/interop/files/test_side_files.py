"""Side files with real processes. The simulation has the whole matrix of damage."""

import signal
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from kbroker.compat.behaviour.topic_requests import await_leaders, make_topic, produce
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.storage.checkpoint.checkpoint_files import CLEAN_SHUTDOWN, LEADER_EPOCH_CHECKPOINT
from tests.interop.replication import cluster_admin
from tests.kbroker.broker.node.side_files import kind_of
from tests.kit.unguarded import connect_unguarded

TOPIC = "t"
FETCH_WAIT_S = 0.5  # the default of replica.fetch.wait.max.ms


def write(node, value, acks="all"):
    producer = Producer({"bootstrap.servers": node.bootstrap, "acks": acks})
    errors = []
    for _ in range(3):
        producer.produce(TOPIC, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_S)
    assert errors == [None] * 3


def stored(node):
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "g"})
    try:
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        return [message.value() for message in consumer.consume(6, TIMEOUT_S)]
    finally:
        consumer.close()


def await_leader(cluster, node):
    until(lambda: cluster_admin.partitions(cluster, TOPIC)[0].leader == node.id)


@pytest.mark.full
def test_a_diverged_leader_without_its_epoch_checkpoint_truncates_before_it_leads_again(tmp_path):
    with cluster_admin.running(tmp_path, ours=frozenset({1, 2, 3})) as cluster:
        leader, *followers = cluster
        admin = AdminClient({"bootstrap.servers": leader.bootstrap})
        topic = NewTopic(TOPIC, 1, replica_assignment=[[1, 2, 3]])
        admin.create_topics([topic])[TOPIC].result(TIMEOUT_S)
        cluster_admin.in_sync(cluster)
        write(leader, b"first")
        for node in followers:
            node.send(signal.SIGSTOP)
        time.sleep(2 * FETCH_WAIT_S)  # or their last fetches would get the records
        write(leader, b"unreplicated", acks="1")
        assert leader.stop() == 0, leader.log_tail()
        for node in followers:
            node.send(signal.SIGCONT)
        await_leader(followers, followers[0])
        write(followers[0], b"acknowledged")

        assert (leader.data / CLEAN_SHUTDOWN).exists()
        for path in leader.data.rglob("*"):
            if path.is_file():
                kind_of(path.relative_to(leader.data).as_posix())  # fails for an unknown kind
        (leader.data / f"{TOPIC}-0" / LEADER_EPOCH_CHECKPOINT).unlink()
        leader.start()
        cluster_admin.in_sync(cluster)
        cluster_admin.elect_preferred(cluster)
        await_leader(cluster, leader)
        assert stored(leader) == [b"first"] * 3 + [b"acknowledged"] * 3


@pytest.mark.full
def test_apache_kafka_opens_a_log_with_a_snapshot_copy_and_leaves_it_usable(tmp_path):
    settings = {"log.initial.task.delay.ms": "0", "log.retention.check.interval.ms": "100"}
    ours, apache = Kbroker(tmp_path, settings), ApacheKafka(tmp_path, {})
    sent = batch(b"deleted", producer=(7, 0, 0))
    try:
        ours.start()
        with connect_unguarded(ours.host, ours.port) as raw:
            make_topic(raw, TOPIC, retention_ms="1")
            assert produce(raw, TOPIC, sent).base_offset == 0
        until(lambda: list(ours.data.glob(f"{TOPIC}-0/*.producers")))
        ours.stop()
        for broker, offset in ((apache, 1), (ours, 2)):
            broker.start()
            with connect_unguarded(broker.host, broker.port) as raw:
                await_leaders(raw, TOPIC, 1)
                assert produce(raw, TOPIC, batch(b"new")).base_offset == offset
            broker.stop()
    finally:
        ours.kill()
        apache.kill()
