"""Stock producers have five batches in flight to a leader that does not respond."""

import os
import signal
import time

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from kbroker.compat import apache
from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.compat.line_process import LineProcess
from tests.interop.quorum.nodes import BROKER, CONTROLLER, nodes, started
from tests.interop.replication import cluster_admin

TOPIC = "t"
REQUEST_TIMEOUT_S = 30  # the producer's default
DELIVERY_TIMEOUT_S = 16


def create_topic(cluster):
    admin = AdminClient({"bootstrap.servers": cluster[1].bootstrap})
    topic = NewTopic(TOPIC, 1, replica_assignment=[[1, 2, 3]])
    admin.create_topics([topic])[TOPIC].result(TIMEOUT_S)
    cluster_admin.in_sync(cluster)


def stored(node):
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "g"})
    try:
        partition = TopicPartition(TOPIC, 0, 0)
        _, end = consumer.get_watermark_offsets(partition, TIMEOUT_S)
        consumer.assign([partition])
        return [message.value().decode() for message in consumer.consume(end, TIMEOUT_S)]
    finally:
        consumer.close()


@pytest.mark.full
@pytest.mark.parametrize("can_commit", [False, True], ids=["sixth waits", "sixth has a response"])
def test_each_record_is_stored_once_and_reported_as_stored(tmp_path, java_classes, can_commit):
    """Java's default producer sends a sixth batch to the next leader."""
    with cluster_admin.running(tmp_path, ours=frozenset({1, 2, 3})) as cluster:
        old_leader, new_leader, follower = cluster
        create_topic(cluster)
        command = apache.java_command("Stepper", new_leader.bootstrap, TOPIC, classes=java_classes)
        with LineProcess(command) as producer:
            producer.ask_line("send 0")
            assert producer.ask_line("results").split() == ["0"]

            follower.send(signal.SIGSTOP)  # so that the new leader has uncommitted records
            for value in range(1, 6):
                producer.ask_line(f"send {value}")
            old_leader.send(signal.SIGSTOP)
            follower.send(signal.SIGCONT)
            assert producer.ask_line(f"leader {new_leader.id}") == "\n"

            if can_commit:
                producer.ask_line("send 6")
                time.sleep(2)
            else:
                follower.send(signal.SIGSTOP)
                producer.ask_line("send 6")
                time.sleep(REQUEST_TIMEOUT_S + 3)
                follower.send(signal.SIGCONT)
            old_leader.kill()
            offsets = producer.ask_line("results").split()

        expected = [str(number) for number in range(7)]
        assert (offsets, stored(new_leader)) == (expected, expected)


@pytest.mark.full
def test_librdkafka_stores_no_record_twice_when_an_earlier_one_times_out(tmp_path):
    """It resends the later batches under a new epoch, so the leader must not have stored them."""
    settings = {"broker.session.timeout.ms": "60000"}  # the frozen follower stays in the ISR
    with cluster_admin.running(tmp_path, ours=frozenset({1, 2, 3}), settings=settings) as cluster:
        leader, _, follower = cluster
        create_topic(cluster)
        errors = []
        producer = Producer(
            {
                "bootstrap.servers": leader.bootstrap,
                "enable.idempotence": True,
                "delivery.timeout.ms": DELIVERY_TIMEOUT_S * 1000,
                "on_delivery": lambda error, _: errors.append(error and error.code()),
            }
        )
        values = [f"record {number}" for number in range(6)]
        producer.produce(TOPIC, values[0])
        producer.flush(TIMEOUT_S)

        follower.send(signal.SIGSTOP)
        producer.produce(TOPIC, values[1])
        time.sleep(DELIVERY_TIMEOUT_S - 4)
        for value in values[2:]:
            producer.produce(TOPIC, value)
            time.sleep(0.2)  # for a batch of its own
        until(lambda: producer.poll(0), "no record times out")
        # Until the new epoch is stored, the old connection's next request could still be appended.
        (segment,) = (leader.data / f"{TOPIC}-0").glob("*.log")
        until(lambda: values[2].encode() in segment.read_bytes(), "no record is resent")
        follower.send(signal.SIGCONT)
        producer.flush(TIMEOUT_S)

        assert errors == [None, KafkaError._MSG_TIMED_OUT, None, None, None, None]
        assert stored(leader) == values


@pytest.mark.full
def test_java_stores_no_record_twice_when_an_earlier_one_times_out(tmp_path, java_classes):
    """It resends the later batches under a new epoch, so they must not have been appended early.

    That happens if a request fails after the delivery timeout of its batch, and before the producer
    has noticed that timeout. Pausing the producer decides this race.
    """
    settings = cluster_admin.SETTINGS | {"broker.session.timeout.ms": "60000"}
    roles = {1: BROKER, 2: BROKER, 3: BROKER, 4: CONTROLLER}  # so that the quorum stays available
    cluster = nodes(tmp_path, ours=frozenset(roles), count=4, settings=settings, roles=roles)
    old_leader, new_leader, follower, _ = cluster
    command = apache.java_command(
        *("Stepper", new_leader.bootstrap, TOPIC, "linger.ms=0"),
        *(f"{kind}.timeout.ms={DELIVERY_TIMEOUT_S * 1000}" for kind in ("request", "delivery")),
        classes=java_classes,
    )
    with started(cluster), LineProcess(command) as producer:
        create_topic(cluster[:3])
        pid = int(producer.ask_line("pid"))
        producer.ask_line("send 0")
        assert producer.ask_line("results").split() == ["0"]

        follower.send(signal.SIGSTOP)
        producer.ask_line("send 1")
        expired_s = time.monotonic() + DELIVERY_TIMEOUT_S
        time.sleep(DELIVERY_TIMEOUT_S / 2)
        for value in range(2, 6):
            producer.ask_line(f"send {value}")
        os.kill(pid, signal.SIGSTOP)
        try:
            old_leader.stop()
            follower.send(signal.SIGCONT)
            time.sleep(max(expired_s - time.monotonic(), 0))
        finally:
            os.kill(pid, signal.SIGCONT)

        offsets = producer.ask_line("results").split()
        assert stored(new_leader) == [str(number) for number in range(6)]
        assert offsets == ["0", "TimeoutException", "2", "3", "4", "5"]
