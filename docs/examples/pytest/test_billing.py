"""Run with: pip install PATH/TO/kbroker pytest confluent-kafka && pytest"""

import threading
from contextlib import contextmanager
from datetime import timedelta

import pytest
from confluent_kafka import Consumer, Producer


@contextmanager
def billing_service(bootstrap):
    """Write an invoice for each order. This stands for the code under test."""
    client = {"bootstrap.servers": bootstrap}
    producer = Producer(client | {"enable.idempotence": True})
    consumer = Consumer(
        client
        | {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    )
    consumer.subscribe(["orders"])
    stop = threading.Event()

    def work():
        while not stop.is_set():
            order = consumer.poll(0.05)
            if order is not None and order.error() is None:
                producer.produce("invoices", b"invoice for " + order.value())
                producer.flush()
                consumer.commit(order, asynchronous=False)
        consumer.close()

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


@pytest.mark.kafka(topics={"orders": 3, "invoices": 1}, settings={"log.retention.hours": 24})
def test_billing(kafka):
    kafka.produce("orders", [b"a", b"b"])
    seeded = kafka.snapshot()

    rule = kafka.faults.add(api="Produce", topic="invoices", error="NOT_ENOUGH_REPLICAS", count=2)
    kafka.faults.add(api="OffsetCommit", disconnect="after", count=1)  # stored, never acknowledged
    with billing_service(kafka.bootstrap):
        kafka.wait.reading("billing", members=1)
        kafka.produce("orders", [b"c"])
        kafka.wait.group("billing", lag=0)
    assert rule.hits == 2
    assert len(kafka.records("invoices")) == 3
    assert len(kafka.requests(api="InitProducerId")) == 1

    kafka.clock.advance(timedelta(days=2))
    assert kafka.records("orders") == []

    kafka.restore(seeded)
    assert sorted(r.value for r in kafka.records("orders")) == [b"a", b"b"]
