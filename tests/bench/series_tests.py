"""The tests that `series.py` times, and the plugin that times them.

Each writes a record, joins a group, reads the record, commits and closes.
"""

import asyncio
import json
import os
from pathlib import Path
from uuid import uuid4

import confluent_kafka
import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from kafka import KafkaConsumer, KafkaProducer

from kbroker.testing import Kafka

PATIENCE_S = 60

pytestmark = pytest.mark.parametrize("repetition", range(30))
_times_ms = {}


def pytest_runtest_logreport(report):
    runs = _times_ms.setdefault(report.nodeid.split("::test_")[1].split("[")[0], [])
    if report.when == "setup":
        runs.append([])
    runs[-1].append(report.duration * 1000)


def pytest_sessionfinish():
    Path(os.environ["SERIES_RESULTS"]).write_text(json.dumps(_times_ms))


if "SERIES_BOOTSTRAP" in os.environ:

    @pytest.fixture
    def kafka():
        host, port = os.environ["SERIES_BOOTSTRAP"].rsplit(":", 1)
        return Kafka(host, int(port))


def test_librdkafka(kafka, repetition):
    name, address = uuid4().hex, {"bootstrap.servers": kafka.bootstrap}
    producer = confluent_kafka.Producer(address)
    producer.produce(name, b"value")
    assert producer.flush(PATIENCE_S) == 0
    consumer = confluent_kafka.Consumer(
        address | {"group.id": name, "auto.offset.reset": "earliest"}
    )
    consumer.subscribe([name])
    assert consumer.poll(PATIENCE_S).value() == b"value"
    consumer.commit(asynchronous=False)
    consumer.close()


def use_aiokafka(bootstrap):
    async def run(name):
        async with AIOKafkaProducer(bootstrap_servers=bootstrap) as producer:
            await producer.send_and_wait(name, b"value")
        async with AIOKafkaConsumer(
            name, bootstrap_servers=bootstrap, group_id=name, auto_offset_reset="earliest"
        ) as consumer:
            assert (await consumer.getone()).value == b"value"
            await consumer.commit()

    asyncio.run(run(uuid4().hex))


def test_aiokafka(kafka, repetition):
    use_aiokafka(kafka.bootstrap)


def test_kafka_python(kafka, repetition):
    name = uuid4().hex
    producer = KafkaProducer(bootstrap_servers=kafka.bootstrap)
    producer.send(name, b"value").get(PATIENCE_S)
    producer.close()
    consumer = KafkaConsumer(
        name, bootstrap_servers=kafka.bootstrap, group_id=name, auto_offset_reset="earliest"
    )
    assert next(consumer).value == b"value"
    consumer.commit()
    consumer.close()


def test_cluster(kafka_cluster, repetition):
    test_librdkafka(kafka_cluster, repetition)
