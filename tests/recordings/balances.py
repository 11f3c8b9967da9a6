"""Keeps one line for each customer. With `set` it has the last cents, and with `add` their sum.

The sum has a bug: a record that comes again is added again.
"""

import json
import os
import signal
import sys
import threading
from pathlib import Path

from confluent_kafka import Consumer

SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
READING = {"group.id": "balances", "auto.offset.reset": "earliest", "enable.auto.commit": False}
TABLE, DRAFT = Path("invoices.txt"), Path("draft.txt")


def main():
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    rows = dict(each.split(",") for each in TABLE.read_text().split()) if TABLE.exists() else {}
    consumer = Consumer(SERVERS | READING)
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        if (order := consumer.poll(0.05)) is not None and not order.error():
            key, cents = order.key().decode(), json.loads(order.value())["cents"]
            rows[key] = cents + (int(rows.get(key, 0)) if "add" in sys.argv else 0)
            DRAFT.write_text("".join(f"{key},{cents}\n" for key, cents in rows.items()))
            DRAFT.replace(TABLE)
            consumer.commit(order, asynchronous=False)
    consumer.close()


if __name__ == "__main__":
    main()
