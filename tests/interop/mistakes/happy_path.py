"""The test that an application's team would write: every order must get its invoice.

It runs the command in a temporary folder, and starts a service again if it exits, as a supervisor
would. It knows only Kafka's address, and nothing of kbroker.
"""

import argparse
import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

PARTITIONS = 3
PATIENCE_S = 45  # longer than the time after which Kafka aborts a dead producer's transaction
QUIET_S = 1  # how long the test watches for further results
STARTS_MAX = 10
CLIENT = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "client.id": "test"}


class Results:
    """The lines that a shell command prints or, without one, the records of `invoices`."""

    def __init__(self, command):
        self.command = command
        self.records = []
        self.consumer = None
        if command is None:
            self.consumer = Consumer({**CLIENT, "group.id": "test", "enable.auto.commit": False})
            self.consumer.assign(
                [TopicPartition("invoices", each, OFFSET_BEGINNING) for each in range(PARTITIONS)]
            )

    def read(self):
        """Wait a moment, and return all results so far, each as its partition and its order."""
        if self.consumer is None:
            time.sleep(0.2)
            lines = subprocess.check_output(self.command, shell=True).splitlines()
            return [(0, json.loads(line)) for line in lines]
        found = [each for each in self.consumer.consume(1000, 0.2) if each.error() is None]
        self.records += [(each.partition(), json.loads(each.value())) for each in found]
        return self.records

    def close(self):
        if self.consumer is not None:
            self.consumer.close()


class Service:
    def __init__(self, command):
        self.command = command
        self.process = subprocess.Popen(command, stderr=subprocess.STDOUT)
        self.starts = 1

    def supervise(self):
        if self.process.poll() is not None:
            assert self.starts < STARTS_MAX, f"the service has exited {STARTS_MAX} times"
            self.process = subprocess.Popen(self.command, stderr=subprocess.STDOUT)
            self.starts += 1

    def close(self):
        self.process.terminate()
        try:
            self.process.wait(PATIENCE_S)
        finally:
            self.process.kill()


def send_when_ready(service, orders):
    deadline = time.monotonic() + PATIENCE_S
    while not Path("ready").exists():
        assert time.monotonic() < deadline, "the service did not become ready"
        service.supervise()
        time.sleep(0.05)
    producer = Producer({**CLIENT, "enable.idempotence": True, "partitioner": "murmur2"})
    for order in orders:
        producer.produce("orders", json.dumps(order), order["customer"])
        time.sleep(0.02)
    producer.flush()


def await_results(results, orders, service):
    """Return the results once they are complete and no more come, or progress has ended."""
    count, changed = 0, time.monotonic()
    while True:
        if service is not None:
            service.supervise()
        found = results.read()
        assert len(found) <= 20 * len(orders), "the same results keep coming"
        if len(found) != count:
            count, changed = len(found), time.monotonic()
        is_complete = len({order["id"] for _, order in found}) >= len(orders)
        if time.monotonic() - changed > (QUIET_S if is_complete else PATIENCE_S):
            return found


def check(found, orders, options):
    ids = [order["id"] for _, order in found]
    missing = [order["id"] for order in orders if order["id"] not in ids]
    assert not missing, f"no invoice for {missing}"
    if options.expect == "exactly-once":
        assert len(ids) == len(orders), f"{len(ids)} invoices for {len(orders)} orders"
    if options.ordered:
        # Like any consumer, the test sees an order of records only within a partition.
        sequences = defaultdict(list)
        for partition, order in found:
            sequence = sequences[partition, order["customer"]]
            if order["id"] not in sequence:
                sequence.append(order["id"])
        for sequence in sequences.values():
            assert sequence == sorted(sequence), f"out of order: {sequence}"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--orders", type=Path, required=True, help="a file of JSON lines")
    parser.add_argument("--kind", choices=["service", "listener", "job"], required=True)
    parser.add_argument("--expect", choices=["at-least-once", "exactly-once"], required=True)
    parser.add_argument("--ordered", action="store_true")
    parser.add_argument("--setup", required=True)
    parser.add_argument("--results")
    parser.add_argument("command", nargs="+")
    options = parser.parse_args()
    lines = options.orders.read_bytes()
    orders = [json.loads(line) for line in lines.splitlines()]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with contextlib.ExitStack() as stack:
        stack.enter_context(contextlib.chdir(stack.enter_context(tempfile.TemporaryDirectory())))
        subprocess.run(options.setup, shell=True, check=True)
        service = None
        if options.kind == "job":
            subprocess.run(
                options.command, input=lines, stderr=subprocess.STDOUT, timeout=120, check=True
            )
        else:
            service = stack.enter_context(contextlib.closing(Service(options.command)))
        if options.kind == "listener":
            send_when_ready(service, orders)
        results = stack.enter_context(contextlib.closing(Results(options.results)))
        check(await_results(results, orders, service), orders, options)


if __name__ == "__main__":
    main()
