"""A partition changes leader while the markers of librdkafka's transaction are pending."""

import signal

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.interop.quorum.nodes import BROKER, CONTROLLER, nodes, started
from tests.interop.replication import cluster_admin

TOPIC = "t"
FILLER = "filler"  # a topic that all brokers copy
SETTINGS = {
    # Paused brokers stay registered and in sync.
    "broker.session.timeout.ms": "120000",
    "replica.lag.time.max.ms": "120000",
    "replica.fetch.wait.max.ms": "100",
    "offsets.topic.num.partitions": "1",
}


@pytest.fixture
def brokers(tmp_path):
    roles = {1: BROKER, 2: BROKER, 3: BROKER, 4: CONTROLLER}
    cluster = nodes(tmp_path, ours=frozenset(roles), count=4, roles=roles, settings=SETTINGS)
    with started(cluster[::-1]):
        yield cluster[:3]


def write(producer, index, value, topic=TOPIC):
    errors = []
    producer.produce(topic, value, partition=index, on_delivery=lambda e, _: errors.append(e))
    producer.flush(TIMEOUT_S)
    assert errors == [None]


def read_committed(broker, index):
    """Return the values before the record `end`."""
    config = {"group.id": "g", "enable.auto.commit": False, "isolation.level": "read_committed"}
    consumer = Consumer({"bootstrap.servers": broker.bootstrap, **config})
    try:
        consumer.assign([TopicPartition(TOPIC, index, 0)])
        values = []
        while b"end" not in values:
            message = consumer.poll(TIMEOUT_S)
            assert message is not None, f"nothing follows {values}"
            assert message.error() is None
            values.append(message.value())
        return values[:-1]
    finally:
        consumer.close()


@pytest.mark.full
@pytest.mark.parametrize("commits_first", [True, False], ids=["commit, abort", "abort, commit"])
def test_each_transaction_keeps_its_outcome_when_a_marker_meets_a_leader_failover(
    brokers, commits_first
):
    one, two, three = brokers
    admin = AdminClient({"bootstrap.servers": one.bootstrap})
    topics = [
        NewTopic("__transaction_state", 1, replica_assignment=[[1]]),
        NewTopic(TOPIC, 2, replica_assignment=[[1, 2], [1, 3]]),
        NewTopic(FILLER, 1, replica_assignment=[[1, 2, 3]]),
    ]
    for created in admin.create_topics(topics).values():
        created.result(TIMEOUT_S)
    cluster_admin.reassign([one], TOPIC, 1, [3, 1])
    producer = Producer({"bootstrap.servers": one.bootstrap, "transactional.id": "tx"})
    ends = [producer.commit_transaction, producer.abort_transaction]
    end_first, end_second = ends if commits_first else reversed(ends)
    producer.init_transactions(TIMEOUT_S)
    producer.list_topics(TOPIC, TIMEOUT_S)

    producer.begin_transaction()
    write(producer, 0, b"first")
    write(producer, 1, b"first")
    plain = Producer({"bootstrap.servers": one.bootstrap, "acks": "all"})
    write(plain, 0, b"copied", FILLER)
    two.send(signal.SIGSTOP)
    three.send(signal.SIGSTOP)
    # This record ends their last fetches, so the markers do not reach them.
    write(Producer({"bootstrap.servers": one.bootstrap, "acks": 1}), 0, b"last", FILLER)
    end_first(TIMEOUT_S)

    cluster_admin.elect_preferred([one])
    three.send(signal.SIGCONT)
    write(plain, 1, b"plain")
    assert cluster_admin.partitions([one], TOPIC)[1].leader == three.id
    write(plain, 1, b"plain")  # broker 1 learns the new high watermark with this record
    two.send(signal.SIGCONT)

    producer.begin_transaction()
    write(producer, 1, b"second")
    end_second(TIMEOUT_S)
    write(plain, 1, b"end")
    between = [b"plain", b"plain"]
    expected = [b"first", *between] if commits_first else [*between, b"second"]
    assert read_committed(one, 1) == expected
