"""Under chaos, the checker still names wrong commits, and is silent about a correct service."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from kbroker.compat.kit.waiting import TIMEOUT_S, attempts
from kbroker.testing import broker

from .seeds import SETTINGS

pytestmark = [pytest.mark.own_broker, pytest.mark.full]

RECORDS = 5  # in each of two partitions
SEEDS = range(3)


def take(consumer, count):
    records = []
    for _ in attempts(lambda: f"{len(records)} of {count} records", interval_s=0):
        if (record := consumer.poll(0.1)) is not None and not record.error():
            records.append(record)
        if len(records) == count:
            return records


def commit(consumer, record, step=1):
    offset = TopicPartition(record.topic(), record.partition(), record.offset() + step)
    with suppress(KafkaException):
        consumer.commit(offsets=[offset], asynchronous=False)


def commit_one_short(kafka, consumer):
    for _ in range(2 * RECORDS):
        commit(consumer, *take(consumer, 1), step=0)


def commit_a_batch_one_short(kafka, consumer):
    for each in take(consumer, 2 * RECORDS):
        commit(consumer, each, step=0)


def commit_out_of_order(kafka, consumer):
    for each in reversed(take(consumer, 2 * RECORDS)):
        commit(consumer, each)


def copy_at_least_once(kafka, consumer):
    producer = Producer({"bootstrap.servers": kafka.bootstrap, "enable.idempotence": True})
    for _ in attempts("some records are not committed", interval_s=0):
        group = kafka.groups().get("g")
        if group is not None and sum(group.offsets.values()) >= 2 * RECORDS:
            return
        if (record := consumer.poll(0.1)) is not None and not record.error():
            producer.produce("out", record.value(), timestamp=record.timestamp()[1])
            assert producer.flush(TIMEOUT_S) == 0
            commit(consumer, record)


@pytest.mark.parametrize(
    ("application", "rules"),
    [
        (commit_one_short, ["commit-one-short"]),
        (commit_a_batch_one_short, ["commit-one-short"]),
        (commit_out_of_order, ["commit-goes-back"]),
        (copy_at_least_once, []),
    ],
)
def test_an_application_gets_the_same_findings_with_each_seed(application, rules):
    def run(seed):
        with broker(topics=["in:2", "out"], settings=SETTINGS, chaos=seed, check=True) as kafka:
            for partition in range(2):
                kafka.produce("in", ["same"] * RECORDS, partition=partition)
            config = {"group.id": "g", "auto.offset.reset": "earliest", "enable.auto.commit": False}
            with closing(Consumer(config | {"bootstrap.servers": kafka.bootstrap})) as consumer:
                consumer.subscribe(["in"])
                application(kafka, consumer)
            return [each.rule for each in kafka.findings(clear=True)]

    with ThreadPoolExecutor(len(SEEDS)) as pool:
        assert list(pool.map(run, SEEDS)) == [rules] * len(SEEDS)
