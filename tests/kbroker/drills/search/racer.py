"""A service that keeps totals. Its argument names what it does once, after the baseline run."""

import json
import os
import random
import signal
import sys
import time
import uuid
from collections import Counter

from confluent_kafka import Consumer, Producer

HABIT, MARKS = sys.argv[1:]
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
stopping = []


def is_first(event):
    """Return True only once in all starts of the service, so that no rerun shows the event."""
    try:
        os.mkdir(os.path.join(MARKS, event))
    except FileExistsError:
        return False
    return True


def varying_fields(is_later, is_struck):
    fields = {
        "stamps": {"at": time.time(), "trace": str(uuid.uuid4())},
        "minute": {"minute": int(is_later)},
        "rare-field": {"sampled": True} if is_struck else {},
        "chance": {"slow": is_later and (is_struck or random.random() < 0.02)},
    }
    return fields.get(HABIT, {})


def main():
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
    settings = {"group.id": "totals", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer, producer = Consumer(SERVERS | settings), Producer(SERVERS | {"linger.ms": 0})
    consumer.subscribe(["orders"])
    is_later, totals, held, hangs_at = not is_first("start"), Counter(), None, None
    event = f"job-{os.environ['KBROKER_DRILL_JOB']}" if HABIT == "loses-in-each-job" else "race"
    while not stopping:
        if (message := consumer.poll(0.05)) is None or message.error():
            continue
        key, order = message.key(), json.loads(message.value())["id"]
        if totals.total() == hangs_at:
            while not stopping:
                time.sleep(0.05)
            break
        is_struck = is_later and is_first(event)
        totals[key] += not (is_struck and HABIT == "does-not-add")
        result = {"order": order, "total": totals[key]} | varying_fields(is_later, is_struck)
        results = [result]
        if is_struck and HABIT.startswith("loses"):
            results, hangs_at = [], 20 if HABIT == "loses-and-hangs" else None
        elif is_struck and HABIT == "swaps":
            results, held = [], (key, result)
        elif held and held[0] == key:
            results, held = [result, held[1]], None
        for each in results:
            producer.produce("invoices", json.dumps(each), key)
        producer.flush()
        consumer.commit(message, asynchronous=False)
    consumer.close()


if __name__ == "__main__":
    main()
