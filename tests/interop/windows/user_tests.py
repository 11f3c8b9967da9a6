"""Tests that a user could write. `test_fixtures.py` runs them on Windows."""

import statistics
import subprocess
import sys
import time

import psutil
from confluent_kafka import Producer

from kbroker.testing import broker, cluster

PART = 500
STARTS = 9


def test_a_cluster_of_three_that_loses_its_leader_has_each_record_once():
    with cluster(3, topics=["orders:1"]) as kafka:
        acknowledged = []
        producer = Producer({"bootstrap.servers": kafka.bootstrap, "enable.idempotence": True})

        def send(numbers):
            for each in numbers:
                producer.produce(
                    "orders",
                    str(each),
                    on_delivery=lambda error, sent: acknowledged.append(error or sent.value()),
                )

        send(range(PART))
        assert producer.flush(120) == 0
        leader = kafka.wait.leader("orders")
        send(range(PART, 2 * PART))
        kafka.nodes[leader - 1].kill()
        send(range(2 * PART, 3 * PART))
        assert producer.flush(120) == 0

        assert kafka.wait.leader("orders") != leader
        kafka.nodes[leader - 1].start()
        kafka.wait.isr(timeout=120)
        assert acknowledged == [b"%d" % each for each in range(3 * PART)]
        assert [each.value for each in kafka.records("orders")] == acknowledged


def test_a_cluster_keeps_its_records_after_the_process_that_starts_its_nodes_is_killed():
    with cluster(1, topics=["orders"]) as kafka:
        kafka.produce("orders", ["tea"])
        children = psutil.Process().children()
        (template,) = (each for each in children if "testing.template" in " ".join(each.cmdline()))
        template.kill()
        template.wait(120)

        for _ in range(2):
            kafka.stop()
            kafka.start()

        assert [each.value for each in kafka.records("orders")] == [b"tea"]


def test_each_fresh_broker_is_empty():
    """Print the times of the starts too. Tests here take a second, in which spares can start."""
    times = []
    for _ in range(STARTS + 1):
        began = time.perf_counter()
        with broker(topics=["orders"]) as kafka:
            times.append(time.perf_counter() - began)
            assert kafka.records("orders") == []
            kafka.produce("orders", ["tea"])
            time.sleep(1)
    print(f"first broker: {times[0]:.2f} s; further ones: {statistics.median(times[1:]):.2f} s")


def test_serve_says_when_it_is_ready(tmp_path):
    """Print the time of the start too."""
    times = []
    for number in range(STARTS):
        command = [sys.executable, "-m", "kbroker", "serve", "--listen", "127.0.0.1:0"]
        began = time.perf_counter()
        with subprocess.Popen(
            [*command, "--data", tmp_path / str(number)], stdout=subprocess.PIPE
        ) as process:
            line = process.stdout.readline()
            times.append(time.perf_counter() - began)
            process.kill()
        assert line.startswith(b"ready: 127.0.0.1:")
    print(f"serve: {statistics.median(times):.2f} s")
