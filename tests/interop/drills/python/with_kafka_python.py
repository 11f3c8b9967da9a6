"""Posts each order to an HTTP service, and writes its invoice exactly once.

The invoices and offsets of each poll are in one transaction. If its commit fails, it is aborted and
the orders are read again. If a write or the abort fails, or the transaction hangs, the process
ends, and is restarted. It cannot pass `empty-markers`: see docs/client-bugs.md.
"""

import json
import os
import signal
import sys
import time
from contextlib import closing, contextmanager
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from urllib.parse import urlsplit

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata
from kafka.errors import KafkaError

POLL_MS = 60_000  # kafka-python forgets a join that outlasts a poll
TRANSACTION_S = 8


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")
    name = f"billing-{os.environ['KBROKER_DRILL_INSTANCE']}"
    producer = KafkaProducer(bootstrap_servers=servers, transactional_id=name)
    with watchdog():
        producer.init_transactions()
    with KafkaConsumer(
        "orders",
        bootstrap_servers=servers,
        group_id="billing",
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
    ) as consumer:
        member_id = None
        while True:
            if not (batches := consumer.poll(POLL_MS)):
                continue
            member = consumer.group_metadata()
            # If it was removed while it rejoined, kafka-python keeps its old positions.
            was_removed, member_id = member_id not in (None, member.member_id), member.member_id
            if was_removed or not bill(batches, member, producer):
                rewind(consumer)


def bill(batches, member, producer):
    """Return False if the transaction was aborted."""
    orders = [each for batch in batches.values() for each in batch if is_json(each.value)]
    for order in orders:
        post(order.value)
    ends = {at: OffsetAndMetadata(batch[-1].offset + 1, "", -1) for at, batch in batches.items()}
    with watchdog():
        return write_invoices(orders, ends, member, producer)


def write_invoices(orders, ends, member, producer):
    producer.begin_transaction()
    # After a failed write, kafka-python may begin a new epoch by itself, and commit only the rest.
    for write in [producer.send("invoices", b"invoice for " + e.value, e.key) for e in orders]:
        write.get()
    try:
        producer.send_offsets_to_transaction(ends, member)
        producer.commit_transaction()
    except KafkaError as error:
        print(f"Aborting: {error!r}", file=sys.stderr)
        producer.abort_transaction()
        return False
    return True


@contextmanager
def watchdog():
    """End a process that hangs. kafka-python drops a request if its coordinator is not ready."""
    signal.alarm(TRANSACTION_S)
    yield
    signal.alarm(0)


def rewind(consumer):
    for partition in consumer.assignment():
        if (offset := consumer.committed(partition)) is None:
            consumer.seek_to_beginning(partition)
        else:
            consumer.seek(partition, offset)


def is_json(value):
    try:
        json.loads(value)
    except (TypeError, ValueError) as error:
        print(f"Skipping an unreadable order: {error}", file=sys.stderr)
        return False
    return True


def post(order):
    """Retry until the service has taken the order."""
    url = urlsplit(os.environ["MAILER_URL"])
    while True:
        try:
            with closing(HTTPConnection(url.netloc, timeout=10)) as connection:
                connection.request("POST", f"{url.path}?{url.query}", order)
                if (status := connection.getresponse().status) == HTTPStatus.NO_CONTENT:
                    return
                print(f"Posting an order: status {status}", file=sys.stderr)
        except (HTTPException, OSError) as error:
            print(f"Posting an order: {error!r}", file=sys.stderr)
        time.sleep(0.1)


if __name__ == "__main__":
    main()
