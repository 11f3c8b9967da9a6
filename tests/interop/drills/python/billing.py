"""Inserts an invoice for each order into PostgreSQL, exactly once.

Orders arrive at least once, since an offset is stored only after its insert, and librdkafka
commits only stored offsets. The insert ignores an order that it has seen. After an error of the
database the process ends, and is restarted.
"""

import json
import os
import signal
import sys
import threading

import psycopg
from confluent_kafka import Consumer, KafkaError, KafkaException

INSERT = "insert into invoices (id, cents) values (%s, %s) on conflict (id) do nothing"


def main():
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    settings = {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "enable.auto.offset.store": False,
    }
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as database:
        consumer = Consumer(settings)
        try:
            consumer.subscribe(["orders"])
            while not stopping.is_set():
                if (message := consumer.poll(0.2)) is not None:
                    handle(message, consumer, database)
        finally:
            consumer.close()


def handle(message, consumer, database):
    if error := message.error():
        # librdkafka does not ask for the offsets again, so their partitions would never be read.
        if error.fatal() or "Failed to fetch committed offsets" in error.str():
            raise KafkaException(error)
        print(error, file=sys.stderr)
        return
    try:
        order = json.loads(message.value())
        row = order["id"], order["cents"]
    except (KeyError, TypeError, ValueError) as error:
        print(f"Skipping an unreadable order: {error}", file=sys.stderr)
    else:
        database.execute(INSERT, row)
    try:
        consumer.store_offsets(message)
    except KafkaException as error:
        if error.args[0].code() != KafkaError._STATE:  # the partition has been revoked
            raise


if __name__ == "__main__":
    main()
