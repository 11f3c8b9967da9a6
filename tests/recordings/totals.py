"""Numbers the orders of each customer. Its bug is that it keeps the counts only in memory."""

import json
import os
import signal
import threading
from collections import Counter

from confluent_kafka import Consumer, Producer

SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
READING = {"group.id": "totals", "auto.offset.reset": "earliest", "enable.auto.commit": False}


def main():
    stopping, counts = threading.Event(), Counter()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    consumer = Consumer(SERVERS | READING)
    producer = Producer(SERVERS | {"enable.idempotence": True})
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        if (order := consumer.poll(0.05)) is not None and not order.error():
            counts[order.key()] += 1
            invoice = json.loads(order.value()) | {"number": counts[order.key()]}
            producer.produce("invoices", json.dumps(invoice), order.key())
            producer.flush()
            consumer.commit(order, asynchronous=False)
    consumer.close()


if __name__ == "__main__":
    main()
