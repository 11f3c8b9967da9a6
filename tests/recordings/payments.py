"""Charges each order, in one of several ways that a comparison with the baseline run can miss."""

import json
import os
import random
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, Producer

SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
READING = {"group.id": "payments", "auto.offset.reset": "earliest", "enable.auto.commit": False}
RELOADS_S = []  # when each reload of the prices began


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


def charges_in_each_thread(orders):
    """Gives the whole batch to each of three threads."""
    with ThreadPoolExecutor(3) as pool:
        return [("invoices", each) for own in pool.map(list, [orders] * 3) for each in own]


def skips_while_reloading(orders):
    """Drops the batches that it polls within half a second after an order with new prices."""
    if RELOADS_S and time.monotonic() < RELOADS_S[-1] + 0.5:
        return []
    RELOADS_S.extend(time.monotonic() for each in orders if each["reload"])
    return [("invoices", each) for each in orders]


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
