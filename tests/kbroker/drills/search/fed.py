"""Small correct services on confluent-kafka whose input comes from --feed.

The first argument names the service, and the second is the number of seconds by which it is late.
"""

import os
import signal
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

from confluent_kafka import Producer
from shop import SERVERS, batches, call, commit, consumer_of, exit_after_error, ids_in, stopping
from store import Client


def api(on_order=lambda: None):
    """Write each order to a topic before the response."""
    producer = Producer(SERVERS | {"enable.idempotence": True, "max.in.flight": 1})

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            order = self.rfile.read(int(self.headers["Content-Length"]))
            producer.produce("orders", order, self.path[1:], on_delivery=exit_after_error)
            producer.flush()
            self.send_response(200)
            self.end_headers()
            on_order()

    with HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler) as server:
        server.timeout = 0.05
        while not stopping.is_set():
            server.handle_request()


def store_orders(reset):
    consumer = consumer_of(**{"auto.offset.reset": reset})
    for batch in batches(consumer):
        with open("rows", "a") as rows:
            rows.writelines(f"{order}\n" for order in ids_in(batch))
        commit(consumer)


def late_consumer():
    """Store the orders of the API with a consumer that starts late, and at the end of the topic."""
    threading.Timer(LATE_S, store_orders, ["latest"]).start()
    api()


def lazy_consumer():
    """Start that consumer only after the first order."""
    thread = threading.Thread(target=store_orders, args=["latest"])
    api(lambda: thread.ident or thread.start())


def outbox():
    """Start slowly, and then pass on the rows of a database."""
    time.sleep(LATE_S)
    database = Client(os.environ["KBROKER_LINK_DB"])
    producer = Producer(SERVERS | {"enable.idempotence": True})
    while not stopping.wait(0.05):
        for each in filter(None, call("list", database).split("\t")):
            producer.produce("invoices", each, on_delivery=exit_after_error)
            producer.flush()
            call(f"drop {each}", database)


if __name__ == "__main__":
    LATE_S = float(sys.argv[2])
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    globals()[sys.argv[1].replace("-", "_")]()
