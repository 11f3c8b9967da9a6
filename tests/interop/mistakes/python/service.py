"""The settings and the business logic that the Python applications share."""

import json
import os
import signal
import sys
import threading
import time

BOOTSTRAP = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
IS_TWIN = "--twin" in sys.argv
SESSION_MS = 6000
HEARTBEAT_MS = 1000


def until_sigterm():
    """Yield until SIGTERM has arrived."""
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    while not stopping.is_set():
        yield


def is_order(value):
    try:
        return "id" in json.loads(value)
    except TypeError, ValueError:
        print("skipping an unreadable record", file=sys.stderr)
        return False


def work():
    time.sleep(0.005)


def store(value):
    with open("results.txt", "ab", buffering=0) as results:
        results.write(value + b"\n")


def given_orders():
    """Yield the key and the value of each order on standard input."""
    for line in sys.stdin.buffer:
        work()
        yield json.loads(line)["customer"].encode(), line.strip()
