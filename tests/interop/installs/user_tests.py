"""A user's first tests. They run outside the checkout, against an installed kbroker."""

import socket
import subprocess
import sys

import pytest
from confluent_kafka import Consumer, Producer

import kbroker

TIMEOUT_S = 120
# Larger than a socket's buffer together, so that a fetch needs several calls of sendfile.
VALUES = [bytes([number]) * 50_000 for number in range(20)]


def round_trip(bootstrap):
    """Produce VALUES, and return what a consumer group reads."""
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    producer.list_topics("orders", TIMEOUT_S)
    for value in VALUES:
        producer.produce("orders", value, partition=0)
    assert producer.flush(TIMEOUT_S) == 0
    consumer = Consumer(
        {"bootstrap.servers": bootstrap, "group.id": "readers", "auto.offset.reset": "earliest"}
    )
    try:
        consumer.subscribe(["orders"])
        return [each.value() for each in consumer.consume(len(VALUES), TIMEOUT_S)]
    finally:
        consumer.close()


def command(*words):
    return subprocess.check_output(["kbroker", *words], text=True, timeout=TIMEOUT_S)


def test_kbroker_is_imported_from_the_installed_package():
    assert kbroker.__file__.startswith(sys.prefix)


def test_the_fixture_serves_stock_clients(kafka):
    socket.create_connection((kafka.host, kafka.port)).close()
    assert round_trip(kafka.bootstrap) == VALUES


def test_the_cluster_fixture_serves_stock_clients(kafka_cluster):
    assert round_trip(kafka_cluster.bootstrap) == VALUES


@pytest.mark.parametrize(
    "start", ["serve --listen=127.0.0.1:0", "cluster start --nodes=1 --port=0"]
)
def test_a_detached_broker_serves_clients_and_stops_cleanly(tmp_path, start):
    data = f"--data={tmp_path}/José"
    settings = ("--set=group.initial.rebalance.delay.ms=0", "--set=offsets.topic.num.partitions=1")
    ready = command(
        *start.split(), "--detach", data, "--topic=orders:1:flush.messages=1", *settings
    )
    try:
        assert round_trip(ready.split()[-1]) == VALUES
    finally:
        said = command("stop", data)
    assert said == "Stopped.\n"
    assert list(tmp_path.rglob(".kafka_cleanshutdown"))
