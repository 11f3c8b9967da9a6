"""Small services on confluent-kafka, each with a bug that only a search finds.

The first argument names the service, and a second argument `fixed` corrects its bug.
"""

import http.client
import json
import os
import signal
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from store import Client

IS_FIXED = "fixed" in sys.argv
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
stopping = threading.Event()


def consumer_of(*topics, **settings):
    usual = {"group.id": "shop", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer(SERVERS | usual | {"heartbeat.interval.ms": 200} | settings)
    consumer.subscribe(list(topics or ["orders"]))
    return consumer


def batches(consumer):
    while not stopping.is_set():
        if found := [each for each in consumer.consume(50, 0.05) if not each.error()]:
            yield found
    consumer.close()


def ids_in(batch):
    for each in batch:
        try:
            yield json.loads(each.value())["id"]
        except KeyError, TypeError, ValueError:
            print("skipping an unreadable order", flush=True)


def commit(consumer):
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        print("the orders will come again:", error, flush=True)
        return False
    return True


def call(request, client=None):
    """Make a call to the store until it succeeds."""
    while True:
        try:
            return (client or database).call(request)
        except OSError:
            time.sleep(0.05)


def failed_insert():
    """Log a failed insert, and commit."""
    consumer = consumer_of()
    for batch in batches(consumer):
        for order in ids_in(batch):
            try:
                (call if IS_FIXED else database.call)(f"put {order}")
            except OSError as error:
                print("could not store an order:", error, flush=True)
        commit(consumer)


def quick_stop():
    """Leave the batch at SIGTERM, and commit all of it."""
    consumer = consumer_of()
    for batch in batches(consumer):
        for order in ids_in(batch):
            if stopping.is_set() and not IS_FIXED:
                break
            call(f"put {order}")
        commit(consumer)


def without_group():
    """Start at the end of the partitions."""
    consumer = Consumer(SERVERS | {"group.id": "unused", "enable.auto.commit": False})
    partitions = consumer.list_topics("orders").topics["orders"].partitions
    starts = dict.fromkeys(partitions, 0 if IS_FIXED else OFFSET_END)
    for line in call("list").split("\t") if IS_FIXED else ():
        if line.startswith("at "):
            _, partition, offset = line.split()
            starts[int(partition)] = max(starts[int(partition)], int(offset))
    consumer.assign([TopicPartition("orders", *each) for each in starts.items()])
    for batch in batches(consumer):
        for order in ids_in(batch):
            call(f"put {order}")
        for partition, offset in {each.partition(): each.offset() for each in batch}.items():
            if IS_FIXED:
                call(f"put at {partition} {offset + 1}")


def outbox():
    """Remove the rows of an outbox before their records are acknowledged."""
    consumer, producer = consumer_of(), Producer(SERVERS | {"enable.idempotence": True})
    while not stopping.is_set():
        batch = [each for each in consumer.consume(50, 0.05) if not each.error()]
        for order in ids_in(batch):
            call(f"put {order}")
        if batch:
            commit(consumer)
        rows = [each for each in call("list").split("\t") if each]
        for each in rows:
            producer.produce("invoices", each, each, on_delivery=exit_after_error)
        producer.flush(-1 if IS_FIXED else 0.2)
        for each in rows:
            call(f"drop {each}")
    producer.flush()
    consumer.close()


def unchecked_outbox():
    """Remove the rows of an outbox after a flush, but ignore the delivery reports."""
    consumer, producer = consumer_of(), Producer(SERVERS | {"enable.idempotence": True})
    for batch in batches(consumer):
        for order in ids_in(batch):
            call(f"put {order}")
        commit(consumer)
        for each in filter(None, call("list").split("\t")):
            with suppress(KafkaException):  # which comes at once if the topic is known to be denied
                producer.produce("invoices", each, each)
            producer.flush()
            call(f"drop {each}")


def lost_coordinator():
    """Commit only at the coordinator that was found first, as a faulty client library does."""
    consumer, first = consumer_of(), None
    admin = AdminClient(SERVERS)
    for batch in batches(consumer):
        for order in ids_in(batch):
            call(f"put {order}")
        try:
            node = admin.describe_consumer_groups(["shop"])["shop"].result().coordinator.id
        except KafkaException:
            node = None
        first = node if first is None else first
        if IS_FIXED or node == first:
            commit(consumer)


def early_response():
    """Respond to a POST before its record is acknowledged."""
    producer = Producer(SERVERS | {"enable.idempotence": True})

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            order = self.rfile.read(int(self.headers["Content-Length"]))
            producer.produce("invoices", order, on_delivery=exit_after_error)
            producer.flush(-1 if IS_FIXED else 0)
            self.send_response(200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler) as server:
        server.timeout = 0.05
        while not stopping.is_set():
            server.handle_request()
    producer.flush()


def two_epochs():
    """Rely on librdkafka's idempotence with several requests in flight."""
    in_flight = {"max.in.flight": 1 if IS_FIXED else 5, "batch.num.messages": 1}
    consumer = consumer_of()
    producer = Producer(SERVERS | {"enable.idempotence": True} | in_flight)
    for batch in batches(consumer):
        for order in ids_in(batch):
            producer.produce("invoices", str(order), str(order), on_delivery=exit_after_error)
        producer.flush()
        commit(consumer)


def retry_topic():
    """Put an order whose insert has failed into a topic, and drop it there or retry it later."""
    consumer, producer = consumer_of("orders", "retries"), Producer(SERVERS)
    for batch in batches(consumer):
        for record in batch:
            for order in ids_in([record]):
                if record.topic() == "retries" and IS_FIXED:
                    time.sleep(max(record.timestamp()[1] / 1000 + 6 - time.time(), 0))
                    call(f"put {order}")
                elif record.topic() == "orders":
                    try:
                        database.call(f"put {order}")
                    except OSError:
                        producer.produce("retries", record.value(), on_delivery=exit_after_error)
        producer.flush()
        commit(consumer)


def few_retries():
    """Give up on an insert after five seconds, and commit."""
    consumer = consumer_of()
    for batch in batches(consumer):
        for order in ids_in(batch):
            for _ in range(1000 if IS_FIXED else 5):
                try:
                    database.call(f"put {order}")
                    break
                except OSError:
                    time.sleep(1)
        commit(consumer)


def unchecked_delivery():
    """Flush before each commit, but ignore the delivery reports."""
    consumer, producer = consumer_of(), Producer(SERVERS | {"enable.idempotence": True})
    checked = {"on_delivery": exit_after_error} if IS_FIXED else {}
    for batch in batches(consumer):
        for order in ids_in(batch):
            producer.produce("invoices", str(order), **checked)
        producer.flush()
        commit(consumer)


def unchecked_dead_letter():
    """Set an order aside if its insert fails, and ignore whether that succeeds."""
    consumer, producer = consumer_of(), Producer(SERVERS)
    checked = {"on_delivery": exit_after_error} if IS_FIXED else {}
    for batch in batches(consumer):
        for order in ids_in(batch):
            try:
                database.call(f"put {order}")
            except OSError:
                # Once librdkafka knows that a topic is denied, it raises at once.
                with suppress(*[] if IS_FIXED else [KafkaException]):
                    producer.produce("retries", str(order), **checked)
        producer.flush()
        commit(consumer)


def unchecked_status():
    """Take any HTTP response for a success."""
    consumer = consumer_of()
    for batch in batches(consumer):
        for order in ids_in(batch):
            while (status := post(order)) == 599 or (IS_FIXED and status != 200):
                time.sleep(0.05)
        commit(consumer)


def permanent_errors():
    """Retry after the statuses from 500 on, and drop an order after any other."""
    consumer, producer = consumer_of(), Producer(SERVERS)
    for batch in batches(consumer):
        for order in ids_in(batch):
            while (status := post(order)) >= 500:
                time.sleep(0.05)
            if status != 200 and "exits" in sys.argv:
                os._exit(1)
            if status != 200 and IS_FIXED:
                producer.produce("retries", str(order), on_delivery=exit_after_error)
        producer.flush()
        commit(consumer)


def ignored_call():
    """Post each order to another service, and commit whatever has become of that."""
    host, _, port = os.environ["STOCK"].partition(":")
    while not stopping.wait(0.05):  # or the baseline run would lose orders too
        with suppress(OSError), socket.create_connection((host, int(port))):
            break
    consumer = consumer_of()
    for batch in batches(consumer):
        for order in ids_in(batch):
            post(order, os.environ["STOCK"])
        commit(consumer)


def post(order, address=None):
    """Return the status of a POST to an address or else the store, or 599 if there is none."""
    api = http.client.HTTPConnection(address or os.environ["KBROKER_LINK_DB"], timeout=2)
    try:
        api.request("POST", "/", f"put {order}\n")
        return api.getresponse().status
    except OSError, http.client.HTTPException:
        return 599
    finally:
        api.close()


def highest_offset():
    """Handle orders in parallel, and commit a batch as soon as its last order is done."""
    consumer, pool = consumer_of(), ThreadPoolExecutor(8)
    for batch in batches(consumer):
        address = os.environ["KBROKER_LINK_DB"]
        jobs = [pool.submit(call, f"put {order}", Client(address)) for order in ids_in(batch)]
        for each in jobs if IS_FIXED else jobs[-1:]:
            each.result()
        commit(consumer)


def full_queue():
    """Drop the orders for which a queue has no room, as after a slow start."""
    time.sleep(1.5)
    consumer = consumer_of()
    for batch in batches(consumer):
        for order in ids_in(batch if IS_FIXED else batch[:30]):
            call(f"put {order}")
        commit(consumer)


def broken_by_outage():
    """Drop one order of a later round, once the database has been down for ten seconds."""
    consumer, countdown = consumer_of(), None
    for batch in batches(consumer):
        for order in ids_in(batch):
            began_s = time.monotonic()
            countdown = None if countdown is None else countdown - 1
            if countdown != 0:
                call(f"put {order}")
            if time.monotonic() - began_s > 10:
                countdown = 30
        commit(consumer)


def exit_after_error(error, _):
    if error is not None:
        print("a write has failed:", error, flush=True)
        os._exit(1)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    database = Client(os.environ.get("KBROKER_LINK_DB", ":0"))
    globals()[sys.argv[1].replace("-", "_")]()
