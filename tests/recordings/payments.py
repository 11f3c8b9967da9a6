"""Charges each order, in one of three ways that a comparison with the calm run can miss."""

import json
import os
import random
import signal
import sys
import threading

from confluent_kafka import Consumer, Producer

SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
READING = {"group.id": "payments", "auto.offset.reset": "earliest", "enable.auto.commit": False}


def names_its_pod(orders):
    """Charges twice after a crash, and each start has another name."""
    return [("invoices", each | {"pod": f"payments-{os.getpid()}"}) for each in orders]


def reuses_a_buffer(orders):
    """Fills one dictionary for all orders of a batch, so that all charges are the last one's."""
    charge = {}
    return [("invoices", charge) for each in orders if not charge.update(each)]


def declines_at_random(orders):
    """Is correct, but puts about every third order into another topic."""
    return [("retries" if random.random() < 1 / 3 else "invoices", each) for each in orders]


def main():
    charges_for, stopping = globals()[sys.argv[1].replace("-", "_")], threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    consumer = Consumer(SERVERS | READING)
    producer = Producer(SERVERS | {"enable.idempotence": True})
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        if batch := [each for each in consumer.consume(100, 0.1) if not each.error()]:
            for topic, charge in charges_for([json.loads(each.value()) for each in batch]):
                producer.produce(topic, json.dumps(charge))
            producer.flush()
            consumer.commit(asynchronous=False)
    consumer.close()


if __name__ == "__main__":
    main()
