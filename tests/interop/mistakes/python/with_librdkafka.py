"""The consumer and the publishing of the applications on confluent-kafka."""

import contextlib
import sys

from confluent_kafka import Consumer, KafkaException, Producer
from service import BOOTSTRAP, HEARTBEAT_MS, SESSION_MS, until_sigterm


def subscribed(settings):
    consumer = Consumer(
        {
            "bootstrap.servers": BOOTSTRAP,
            "group.id": "billing",
            "auto.offset.reset": "earliest",
            "session.timeout.ms": SESSION_MS,
            "heartbeat.interval.ms": HEARTBEAT_MS,
            **settings,
        }
    )
    consumer.subscribe(["orders"])
    return contextlib.closing(consumer)


def batches(consumer):
    for _ in until_sigterm():
        if records := [each for each in consumer.consume(50, 0.1) if each.error() is None]:
            yield records


def commit(consumer):
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        print(f"the records will come again: {error}", file=sys.stderr)


def exit_on_error(error, _):
    if error is not None:
        raise KafkaException(error)


def publish(orders, settings):
    producer = Producer({"bootstrap.servers": BOOTSTRAP, **settings})
    for key, value in orders:
        producer.produce("invoices", value, key, on_delivery=exit_on_error)
    producer.flush()
