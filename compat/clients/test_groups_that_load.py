"""Consumers that join while their group is loading wait, and resume at its offsets."""

import random
import time
from typing import TYPE_CHECKING, Protocol

import pytest

from kbroker.broker.coordinators.group.encoding import encode
from kbroker.broker.coordinators.group.records import CommittedOffset, OffsetStored
from kbroker.compat.clients.records import Record
from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import attempts
from kbroker.storage.append_origin import Origin
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.loader.log_loader import open_log
from kbroker.storage.log.follower_append import append_assigned
from kbroker.storage.log.lifecycle import close
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import set_base_offset
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.offset_fetch import OffsetFetchResponse

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from kbroker.compat.clients.records import StockClient
    from kbroker.compat.fixtures import NewBroker

    class Reader(Protocol):
        def __call__(self, bootstrap: str, topic: str, count: int) -> list[int]: ...


GROUP = "loads"
COMMITS = 600_000
RECORDS = 20
COMMITTED = 7
TIMEOUT_S = 60.0
# Apache Kafka's port is open before it has been elected.
NOT_YET = (ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.NOT_COORDINATOR)


def kafka_python(bootstrap: str, topic: str, count: int) -> list[int]:
    from kafka import KafkaConsumer

    consumer = KafkaConsumer(
        topic, bootstrap_servers=bootstrap, group_id=GROUP, auto_offset_reset="latest"
    )
    offsets: list[int] = []
    try:
        for _ in attempts(lambda: f"read only {offsets}", timeout_s=TIMEOUT_S, interval_s=0):
            if len(offsets) >= count:
                break
            for records in consumer.poll(timeout_ms=500).values():
                offsets.extend(record.offset for record in records)
    finally:
        consumer.close(autocommit=False)
    return offsets


def librdkafka(bootstrap: str, topic: str, count: int) -> list[int]:
    from confluent_kafka import Consumer

    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": GROUP,
            "auto.offset.reset": "latest",
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe([topic])
    offsets: list[int] = []
    try:
        for _ in attempts(lambda: f"read only {offsets}", timeout_s=TIMEOUT_S, interval_s=0):
            if len(offsets) >= count:
                break
            message = consumer.poll(0.5)
            if message is not None:
                assert message.error() is None
                offset = message.offset()
                assert offset is not None
                offsets.append(offset)
    finally:
        consumer.close()
    return offsets


READERS: Mapping[str, Reader] = {"kafka-python": kafka_python, "librdkafka": librdkafka}


@pytest.mark.parametrize("reader", READERS)
def test_a_consumer_that_joins_while_its_group_loads_resumes_at_the_committed_offset(
    new_broker: NewBroker, clients: dict[str, StockClient], reader: str
) -> None:
    from kbroker.compat.clients.conftest import create_topic

    broker = new_broker({"offsets.topic.num.partitions": "1"})
    topic = create_topic(broker.bootstrap, "loaded")
    records = [Record(partition=0, value=b"%d" % number) for number in range(RECORDS)]
    clients["librdkafka"].produce(broker.bootstrap, topic, records, codec="none")
    assert ask(broker) == ErrorCode.NONE  # this creates the offsets topic
    broker.stop()
    commit_often(broker.data / "__consumer_offsets-0", topic)
    broker.start()
    assert ask(broker) in NOT_YET
    found = READERS[reader](broker.bootstrap, topic, RECORDS - COMMITTED)
    assert found == list(range(COMMITTED, RECORDS))


def ask(broker: BrokerProcess) -> int:
    """Send one OffsetFetch and return the group's error code."""
    from kbroker.compat.behaviour.groups import coordinate

    with broker.connect() as raw:
        request = request_for.committed_offsets(GROUP)
        if not (broker.data / "__consumer_offsets-0").exists():
            coordinate(raw, GROUP)
        return raw.ask(request, 8, OffsetFetchResponse).groups[0].error_code


def commit_often(directory: Path, topic: str) -> None:
    """Write many offset commits directly into the log of a stopped broker."""
    now_ms = time.time_ns() // 1_000_000

    def committed(offset: int) -> bytearray:
        value = CommittedOffset(offset, -1, "", now_ms)
        key_and_value = encode(OffsetStored(GROUP, topic, 0, value))
        return bytearray(build_batch([NewRecord(now_ms, *key_and_value)]))

    log = open_log(
        OsDisk(), str(directory), LogConfig(), now_ms=now_ms, rng=random.Random(), clean=True
    )
    older, last = committed(COMMITTED - 1), committed(COMMITTED)
    end = log.log_end_offset + COMMITS
    while log.log_end_offset < end:
        chunk = bytearray()
        for offset in range(log.log_end_offset, min(log.log_end_offset + 5_000, end)):
            batch = last if offset == end - 1 else older
            set_base_offset(batch, offset)
            chunk += batch
        append_assigned(
            log, memoryview(chunk), leader_epoch=-1, now_ms=now_ms, origin=Origin.REPLICATION
        )
    close(log)
    # The checkpoints do not cover these records.
    (directory.parent / ".kafka_cleanshutdown").unlink()
