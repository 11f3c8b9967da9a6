"""Copies orders to invoices with confluent-kafka, and exits after any error of a write.

With the argument `transactional` it does so exactly once, and with `latest` or `counting` it has a
bug. With `modern` it uses the consumer protocol, and with `pattern` it subscribes by one. With
`one-address` it takes no list of servers, and with `periodic` it repeats a result now and then.
With `forward-only` it stops its work once it gets an offset that is not higher than the last,
and with `skips-seen` it skips and commits such records. With `uncommitted` it reads records of
aborted transactions.
"""

import os
import signal
import sys
import threading
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

IS_TRANSACTIONAL = "transactional" in sys.argv
PATIENCE_S = 20
PERIOD = 100  # orders, which are more than the baseline run has
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0}
if secure_dir := os.environ.get("KBROKER_SECURE_DIR"):
    LINES = Path(secure_dir, "admin.librdkafka.conf").read_text().splitlines()
    SERVERS = dict(each.split("=", 1) for each in LINES) | SERVERS


def exit_after_error(error, _):
    if error:
        print(error, flush=True)
        os._exit(1)


def counted_offsets(batch):
    """Return the first offset of each partition plus its number of records."""
    found = {}
    for each in batch:
        found[each.partition()] = found.get(each.partition(), each.offset()) + 1
    return [TopicPartition("orders", *each) for each in found.items()]


def copy(batch, consumer, producer):
    if IS_TRANSACTIONAL:
        producer.begin_transaction()
    for each in batch:
        producer.produce("invoices", each.value(), each.key(), on_delivery=exit_after_error)
    producer.flush()
    if IS_TRANSACTIONAL:
        offsets, group = (
            consumer.position(consumer.assignment()),
            consumer.consumer_group_metadata(),
        )
        if "counting" in sys.argv:
            offsets = counted_offsets(batch)
        producer.send_offsets_to_transaction(offsets, group, PATIENCE_S)
        producer.commit_transaction(PATIENCE_S)
        return
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        print("the orders will come again:", error, flush=True)


def main():
    if "one-address" in sys.argv:
        _host, _port = SERVERS["bootstrap.servers"].split(":")
    count, last_offsets = 0, {}
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    reading = {"group.id": "copier", "enable.auto.commit": False, "heartbeat.interval.ms": 200}
    reading["auto.offset.reset"] = "latest" if "latest" in sys.argv else "earliest"
    if "modern" in sys.argv:
        del reading["heartbeat.interval.ms"]
        reading["group.protocol"] = "consumer"
    if "uncommitted" in sys.argv:
        reading["isolation.level"] = "read_uncommitted"
    writing = {"enable.idempotence": True}
    if IS_TRANSACTIONAL:
        writing["transactional.id"] = f"copier-{os.environ['KBROKER_DRILL_INSTANCE']}"
        # Without it, librdkafka can hang after a restart of the brokers: see docs/client-bugs.md.
        writing["connections.max.idle.ms"] = 5000
    consumer, producer = Consumer(SERVERS | reading), Producer(SERVERS | writing)
    if IS_TRANSACTIONAL:
        producer.init_transactions(PATIENCE_S)
    consumer.subscribe(["^orders.*" if "pattern" in sys.argv else "orders"])
    while not stopping.is_set():
        polled = consumer.consume(50, 0.05)
        if any(each.error() and each.error().code() == KafkaError._FATAL for each in polled):
            sys.exit("the consumer has failed for good")
        if batch := [each for each in polled if not each.error()]:
            if "forward-only" in sys.argv:
                if any(e.offset() <= last_offsets.get(e.partition(), -1) for e in batch):
                    stopping.wait()
                    break
                last_offsets |= {each.partition(): each.offset() for each in batch}
            if "skips-seen" in sys.argv:
                batch = [e for e in batch if e.offset() > last_offsets.get(e.partition(), -1)]
                last_offsets |= {each.partition(): each.offset() for each in batch}
            if "periodic" in sys.argv and (count := count + len(batch)) > PERIOD:
                batch, count = [batch[0], *batch], 0
            copy(batch, consumer, producer)
    consumer.close()


if __name__ == "__main__":
    main()
