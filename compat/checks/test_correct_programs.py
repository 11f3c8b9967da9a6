"""Correct programs that come near a rule get no error."""

from contextlib import ExitStack

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

from tests.kbroker.control.clients import TIMEOUT_S, Clients

from .applications import commit, fill, member, send, take, transactions, until, wait_assigned

SETTINGS = {"offsets.topic.num.partitions": 3, "group.min.session.timeout.ms": 100}
pytestmark = [pytest.mark.kafka(check=True, settings=SETTINGS), pytest.mark.own_broker]


def errors(kafka):
    return [each for each in kafka.findings(clear=True) if each.level == "error"]


def send_offset(producer, consumer, offset, partition=0):
    offsets = [TopicPartition("in", partition, offset)]
    producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT_S)


def test_a_consumer_commits_the_end_that_it_was_told_before_the_topic_was_recreated(kafka):
    fill(kafka, 5)
    with member(kafka, auto_offset_reset="latest") as consumer:
        wait_assigned(kafka, consumer)
        _, end = consumer.get_watermark_offsets(TopicPartition("in", 0))
        admin = AdminClient(Clients(kafka).config())
        admin.delete_topics(["in"])["in"].result()
        kafka.create_topics(["in"])
        commit(consumer, end)
    assert errors(kafka) == []


def test_a_total_that_is_kept_in_memory_makes_up_for_an_abort(kafka):
    fill(kafka, 2)
    with transactions(kafka) as (producer, consumer):
        for total, end in enumerate([producer.abort_transaction, producer.commit_transaction], 1):
            take(consumer, 1)
            producer.begin_transaction()
            send(producer, "out", str(total), key="total")
            send_offset(producer, consumer, total)
            end(TIMEOUT_S)
    assert errors(kafka) == []


def test_a_transaction_with_the_offset_of_a_revoked_partition_is_aborted(kafka):
    fill(kafka, 5, partitions=2)
    with transactions(kafka) as (producer, first), member(kafka) as second:
        wait_assigned(kafka, first, second)
        producer.begin_transaction()
        send_offset(producer, first, 3, second.assignment()[0].partition)
        producer.abort_transaction(TIMEOUT_S)
    assert errors(kafka) == []


def test_a_commit_during_a_rebalance_of_a_classic_group_is_not_foreign(kafka):
    fill(kafka, 5, partitions=2)
    to_commit = []

    def on_revoke(consumer, _):
        if to_commit:
            commit(consumer, 3, to_commit.pop())

    with member(kafka, on_revoke=on_revoke) as first, member(kafka) as second:
        wait_assigned(kafka, first, second)
        to_commit.append(second.assignment()[0].partition)
        with member(kafka):
            until(lambda: first.poll(0.02) is None and not to_commit)
    assert errors(kafka) == []


@pytest.mark.full
@pytest.mark.parametrize(
    "options",
    [
        {},
        {"partition_assignment_strategy": "cooperative-sticky"},
        {"group_protocol": "consumer"},
        {"group_instance_id": "static", "session_timeout_ms": 2000},
    ],
    ids=["eager", "cooperative", "KIP-848", "static"],
)
def test_members_come_and_go_while_leaders_and_the_coordinator_move(kafka_cluster, options):
    kafka, clients = kafka_cluster, Clients(kafka_cluster)
    kafka.create_topics({"in": 4})
    producer = clients.producer(enable_idempotence=True)
    read = []

    def join(stack):
        own = {"group_instance_id": str(len(read))} if "group_instance_id" in options else {}
        read.append(stack.enter_context(clients.consuming("billing", "in", **options | own)))

    def pass_records(step):
        values = {f"{step}-{n}".encode() for n in range(20)}
        for value in values:
            send(producer, "in", value, key=value)
        until(lambda: values <= {value for each in read for value in list(each)}, timeout_s=60)

    with ExitStack() as stack:
        join(stack)
        pass_records("alone")
        for step in range(2):
            with ExitStack() as visitors:
                join(visitors)
                pass_records(f"joined {step}")
                kafka.move_coordinator("billing")
                kafka.move_leader("in", step)
                join(visitors)
                kafka.wait.group("billing", members=3)
                pass_records(f"moved {step}")
                kafka.redeliver("billing", records=2)
                pass_records(f"redelivered {step}")
            pass_records(f"left {step}")
        kafka.kill(kafka.wait.leader("in", 0))
        pass_records("killed")
    assert errors(kafka) == []
