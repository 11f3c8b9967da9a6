"""Writes an invoice for each order. It has a common bug, which `kbroker drill` finds."""

import json
import os
import signal
import threading

from kafka import KafkaConsumer, KafkaProducer


def invoice_for(order: bytes) -> bytes:
    fields = json.loads(order)
    return json.dumps({"order": fields["id"], "cents": fields["cents"]}).encode()


def main() -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    producer = KafkaProducer(bootstrap_servers=servers)
    consumer = KafkaConsumer(
        "orders",
        bootstrap_servers=servers,
        group_id="billing",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    consumer.partitions_for_topic("orders")  # load the topic's metadata before joining
    while not stopping.is_set():
        for (order,) in consumer.poll(timeout_ms=200, max_records=1).values():
            consumer.commit()
            producer.send("invoices", invoice_for(order.value), order.key).get()
    consumer.close()


if __name__ == "__main__":
    main()
