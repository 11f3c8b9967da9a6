"""Turns orders into invoices with confluent-kafka, in the way that its first argument names.

Each way is a method of `Invoicer`. The variables below change its topics and its timing. It also
appends each invoice to the file `invoices`, which stands for a database.
"""

import json
import os
import signal
import socket
import sqlite3
import sys
import threading
import time
import uuid
from collections import Counter
from pathlib import Path

from confluent_kafka import Consumer, KafkaException, Producer

SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0}
INPUT, OUTPUT = os.environ.get("INPUT", "orders"), os.environ.get("OUTPUT", "invoices")
PERIOD_S = float(os.environ.get("PERIOD_S", 3))
TABLE = os.environ.get("TABLE", "invoices")
AUDIT_S = time.monotonic() + float(os.environ.get("AUDIT_S", "inf"))
SEED_RECORDS = 30
RELAYED_MAX = 10


def exit_after_error(error, _):
    if error:
        print(error, flush=True)
        os._exit(1)


def by_customer(orders):
    customers = {each["customer"] for each in orders}
    return [[e for e in orders if e["customer"] == each] for each in customers]


class Invoicer:
    def __init__(self):
        reading = {"group.id": f"{INPUT}-{OUTPUT}", "enable.auto.commit": False}
        reading |= {"auto.offset.reset": "earliest", "heartbeat.interval.ms": 200}
        self.consumer = Consumer(SERVERS | reading)
        self.producer = Producer(SERVERS | {"enable.idempotence": True})
        self.handled, self.due_s = 0, time.monotonic() + PERIOD_S
        self.totals, self.auditor = Counter(), None
        self.database = sqlite3.connect("outbox.db", isolation_level=None)

    def run(self, handle):
        stopping = threading.Event()
        signal.signal(signal.SIGTERM, lambda *_: stopping.set())
        self.consumer.subscribe([INPUT])
        while not stopping.is_set():
            polled = self.consumer.consume(100, 0.1)
            # Input that was written at once is one batch, even on a busy machine.
            while polled and (more := self.consumer.consume(100, 0.3)):
                polled += more
            orders = [json.loads(each.value()) for each in polled if not each.error()]
            handle(orders)
            self.handled += len(orders)
            self.producer.flush()
            try:
                if orders:
                    self.consumer.commit(asynchronous=False)
            except KafkaException as error:
                print("the orders will come again:", error, flush=True)
        self.consumer.close()

    def write(self, invoice, topic=OUTPUT, **more):
        if topic:
            more = {"key": invoice.get("customer"), "on_delivery": exit_after_error, **more}
            self.producer.produce(topic, json.dumps(invoice), **more)
        if topic == OUTPUT:
            with Path(TABLE).open("a") as table:
                print(json.dumps(invoice), file=table)

    def copy(self, orders):
        for each in orders:
            self.write(each)

    def outbox(self, orders):
        execute = self.database.execute
        execute("pragma synchronous = off")
        execute("create table if not exists outbox (id integer primary key autoincrement, body)")
        for each in orders:
            execute("insert into outbox (body) values (?)", [json.dumps(each)])
        if time.monotonic() >= self.due_s:
            self.due_s = time.monotonic() + PERIOD_S
            for row, body in execute("select * from outbox limit ?", [RELAYED_MAX]).fetchall():
                self.write(json.loads(body))
                self.producer.flush()
                execute("delete from outbox where id = ?", [row])

    def half_late(self, orders):
        """Write the first half of a full seed at once, and the rest after the period."""
        self.copy(orders[:15])
        if orders[15:]:
            timer = threading.Timer(PERIOD_S, self.copy, [orders[15:]])
            timer.daemon = True
            timer.start()

    def sample(self, orders):
        self.copy([e for own in by_customer(orders) for e in own[::3]])

    def debounce(self, orders):
        self.copy([own[-1] for own in by_customer(orders)])

    def batch(self, orders):
        """Write batches of up to 29 orders, so that the whole seed leaves a batch of one."""
        for at in range(0, len(orders), SEED_RECORDS - 1):
            ids = [each["id"] for each in orders[at : at + SEED_RECORDS - 1]]
            self.write({"ids": ids, "count": len(ids)})

    def count(self, orders):
        for customer, count in Counter(each["customer"] for each in orders).items():
            self.write({"customer": customer, "count": count})

    def count_with_ids(self, orders):
        for customer in {each["customer"] for each in orders}:
            ids = [each["id"] for each in orders if each["customer"] == customer]
            self.write({"customer": customer, "count": len(ids), "ids": ids})

    def undercount(self, orders):
        self.count_with_ids(orders[1:])

    def commit_then_count(self, orders):
        if orders:
            self.consumer.commit(asynchronous=False)
        self.count_with_ids(orders)

    def total(self, orders):
        self.totals = self.totals + Counter(e["customer"] for e in orders)
        for customer in {each["customer"] for each in orders}:
            self.write({"customer": customer, "total": self.totals[customer]})

    def skip_first(self, orders):
        self.copy(orders if self.handled >= SEED_RECORDS else [])

    def reuse_buffer(self, orders):
        self.copy(orders[-1:] * len(orders))

    def twice(self, orders):
        self.copy(orders * 2)

    def twice_with_purpose(self, orders):
        self.copy([each | {"for": purpose} for each in orders for purpose in ("mail", "tax")])

    def repeat_later(self, orders):
        is_due = self.handled // 100 != (self.handled + len(orders)) // 100
        self.copy(orders + orders[-1:] * is_due)

    def decline_by_load(self, orders):
        for at, each in enumerate(orders):
            self.write(each, OUTPUT if at < 12 else "declined")

    def decline_known(self, orders):
        """Decline one order more for each earlier copy of the seed in the table."""
        for each in orders:
            copies = len(self._stored("seen")) // SEED_RECORDS
            self.write(each, "declined" if each["cents"] <= copies else OUTPUT)
            with Path("seen").open("a") as table:
                print(each, file=table)

    def only_new(self, orders):
        self.copy([each for each in orders if json.dumps(each) not in self._stored()])

    def only_new_or_cheap(self, orders):
        stored = self._stored()
        self.copy([e for e in orders if e["cents"] < 5 or json.dumps(e) not in stored])

    def welcome(self, orders):
        if orders and not self._stored():
            self.write({"text": "welcome"})
        self.copy(orders)

    def _stored(self, name="invoices"):
        return Path(name).read_text().splitlines() if Path(name).exists() else []

    def receipt(self, orders):
        self.copy([{"receipt": f"{each['id']} {uuid.uuid4()}"} for each in orders])

    def stamp(self, orders):
        self.copy([each | {"stamp": str(uuid.uuid4())} for each in orders])

    def only_with_cents(self, orders):
        self.copy([each for each in orders if "cents" in each])

    def add_tax(self, orders):
        self.copy([each | {"tax": each["cents"] // 5} for each in orders])

    def heartbeat(self, orders):
        self.copy(orders)
        for _ in range(50):
            self.write({"time": time.time()}, "heartbeats")

    def pause(self, orders):
        time.sleep(PERIOD_S if orders and not self.handled else 0)
        self.copy(orders)

    def leave_group(self, orders):
        if orders and self.handled == SEED_RECORDS:
            self.consumer.unsubscribe()
            time.sleep(PERIOD_S)
            self.consumer.subscribe([INPUT])
            self.handled += len(orders)
            orders.clear()
        self.copy(orders)

    def without_key(self, orders):
        for each in orders:
            self.write(each, key=None, partition=each["cents"] // 6 % 3)

    def spread(self, orders):
        self.copy(orders)
        for each in orders:
            self.write(each, "retries", partition=each["cents"] // 6 % 3)

    def last_first(self, orders):
        self.copy(orders[::-1])

    def call(self, orders):
        if orders:
            host, port = os.environ["SERVER"].split(":")
            with socket.create_connection((host, int(port))) as server:
                server.sendall(b"GET / HTTP/1.0\r\n\r\n")
                server.recv(1000)
        self.copy(orders)

    def audit(self, orders):
        """Pass the orders to a second consumer, which starts after the first or at AUDIT_S."""
        for each in orders:
            self.write(each, "retries")
        self.producer.flush()
        if self.auditor is None and (orders or time.monotonic() >= AUDIT_S):
            reset = os.environ.get("RESET", "latest")
            reading = {"group.id": "audit", "auto.offset.reset": reset}
            self.auditor = Consumer(SERVERS | reading | {"auto.commit.interval.ms": 200})
            self.auditor.subscribe(["retries"])
        if self.auditor is not None:
            self.copy([json.loads(each.value()) for each in self.auditor.consume(100, 0.05)])


if __name__ == "__main__":
    invoicer = Invoicer()
    invoicer.run(getattr(invoicer, sys.argv[1]))
