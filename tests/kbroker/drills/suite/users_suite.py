"""A user's test suite with librdkafka, for `kbroker drill -- pytest`. BUG names its mistake."""

import os
import time
from contextlib import suppress

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from kbroker.compat.kit.waiting import until

BUG = os.environ.get("BUG")
VALUES = [b"%d" % number for number in range(6)]
QUICK = {"log_level": 0, "retry.backoff.ms": 20, "reconnect.backoff.ms": 20}


@pytest.fixture
def broker(request):
    kafka = request.getfixturevalue(os.environ.get("FIXTURE", "kafka"))
    kafka.create_topics(["orders", "bills"])
    return kafka


def producer_of(kafka, **options):
    return Producer({"bootstrap.servers": kafka.bootstrap, **QUICK, **options})


def consumer_of(kafka):
    consumer = Consumer(
        {
            "bootstrap.servers": kafka.bootstrap,
            "group.id": "billing",
            "auto.offset.reset": "latest" if BUG == "latest" else "earliest",
            "enable.auto.commit": False,
            "heartbeat.interval.ms": 100,
            "fetch.wait.max.ms": 50,
            **QUICK,
        }
    )
    consumer.subscribe(["orders"])
    return consumer


def test_produce(broker):
    options = {"enable.idempotence": BUG != "not idempotent"}
    if BUG == "gives up":
        options["message.timeout.ms"] = 2500
    producer = producer_of(broker, **options)
    for value in VALUES:
        producer.produce("orders", value)
        assert producer.flush(60) == 0
    assert {each.value for each in broker.records("orders")} == set(VALUES)


def test_consume(broker):
    consumer, bills = consumer_of(broker), []
    if BUG == "latest":
        until(lambda: consumer.poll(0.05) or consumer.assignment())
        broker.wait.reading("billing")
    for value in VALUES:
        broker.produce("orders", [value])
    deadline, committed = time.monotonic() + (15 if BUG == "latest" else 60), 0
    while committed < len(VALUES):
        assert time.monotonic() < deadline
        message = consumer.poll(0.05)
        if message is None or message.error():
            continue
        if BUG == "bills twice" or message.value() not in bills:
            bills.append(message.value())
        try:
            consumer.commit(message, asynchronous=False)
            committed = message.offset() + 1
        except KafkaException:
            # A coordinator that is not ready leaves the member in its group, so it must rewind.
            with suppress(KafkaException):  # else it has lost the partition
                consumer.seek(TopicPartition("orders", 0, message.offset()))
    consumer.close()
    assert bills == VALUES


def test_transact(broker):
    producer, waiting = None, list(VALUES[:3])
    while waiting:
        if producer is None:
            producer = producer_of(broker, **{"transactional.id": "biller"})
            producer.init_transactions(60)
        try:
            producer.begin_transaction()
            producer.produce("bills", waiting[0])
            producer.commit_transaction(60)
        except KafkaException as error:
            if error.args[0].txn_requires_abort():
                producer.abort_transaction(60)
            elif error.args[0].fatal():
                producer = None
            else:
                raise
            if BUG != "drops the aborted":
                continue
        del waiting[0]
    until(lambda: VALUES[2] in [each.value for each in broker.records("bills")], timeout_s=10)
    assert [each.value for each in broker.records("bills")] == VALUES[:3]
