"""The promise of each guide in docs/guides holds for kafka-python and real broker processes."""

import gc
import logging
import os
import re
import subprocess
import sys
import warnings
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from itertools import chain
from pathlib import Path

import confluent_kafka
import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S, attempts, until
from tests.kit.signals import needs_file

with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
    from kafka import (
        KafkaAdminClient,
        KafkaConsumer,
        KafkaProducer,
        OffsetAndMetadata,
        TopicPartition,
    )

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning", "ignore::ResourceWarning")

KBROKER = [sys.executable, "-m", "kbroker"]
# The leaders would otherwise return at a moment that the test does not choose.
STEADY_LEADERS = {"auto.leader.rebalance.enable": "false"}


@pytest.fixture(autouse=True)
def _collect_leaked_sockets(caplog):
    """Free the sockets that kafka-python leaves open after a refused connection.

    Their warnings would otherwise fail a later test. Captured log records would keep them alive.
    """
    with caplog.at_level(logging.CRITICAL, "kafka"):
        yield
    gc.collect()


def producer_for(bootstrap, **settings):
    """Return a producer with kafka-python's defaults: acks=all, retries and idempotence."""
    return closing(KafkaProducer(bootstrap_servers=bootstrap, **settings))


def consumer_for(bootstrap, *topics, **settings):
    settings |= {"auto_offset_reset": "earliest", "enable_auto_commit": False}
    return closing(KafkaConsumer(*topics, bootstrap_servers=bootstrap, **settings))


def send(producer, topic, numbers, keys=10):
    return [producer.send(topic, b"%d" % each, key=b"%d" % (each % keys)) for each in numbers]


def confirm(futures):
    for future in futures:
        future.get(TIMEOUT_S)


def poll(consumer, timeout_ms=TIMEOUT_S * 1000, **limits):
    """Poll long by default, since kafka-python may forget a join that outlasts a poll."""
    return [record for part in consumer.poll(timeout_ms, **limits).values() for record in part]


def take(consumer, count):
    """Return the next `count` records, and leave the others to later calls."""
    records = []
    for _ in attempts(lambda: f"{len(records)} of {count} records"):
        records.extend(poll(consumer, max_records=count - len(records)))
        if len(records) == count:
            return records


def without(kafka, dead):
    """Return the other nodes' addresses. On Windows, kafka-python keeps trying a refused one."""
    return [each for node, each in enumerate(kafka.bootstrap.split(","), 1) if node != dead]


def read_all(bootstrap, topic, **settings):
    """Return all records of a topic, so that a surplus one shows too."""
    records = []
    with consumer_for(bootstrap, topic, **settings) as consumer:
        for _ in attempts(lambda: f"{len(records)} records were not all"):
            records.extend(poll(consumer, 100))
            ends = consumer.end_offsets(consumer.assignment())
            if ends and all(consumer.position(each) == end for each, end in ends.items()):
                return records


def stored_bytes(bootstrap, topic):
    """Return the size of all the replicas of a topic."""
    with closing(KafkaAdminClient(bootstrap_servers=bootstrap)) as admin:
        return sum(
            partition["partition_size"]
            for broker in admin.describe_log_dirs([topic])
            for directory in broker["log_dirs"]
            for found in directory["topics"]
            for partition in found["partitions"]
        )


def numbers_in(records):
    return [int(record.value) for record in records]


@pytest.mark.kafka(topics=["orders:6"], settings=STEADY_LEADERS)
def test_producer_and_group_go_on_while_each_node_in_turn_is_killed(kafka_cluster):
    kafka = kafka_cluster
    with (
        producer_for(kafka.bootstrap) as producer,
        consumer_for(kafka.bootstrap, "orders", group_id="g") as consumer,
    ):
        confirm(send(producer, "orders", range(100)))
        seen = set(numbers_in(take(consumer, 100)))
        for node in (1, 2, 3):  # so the controller and the group's coordinator die too
            kafka.kill(node)
            confirm(send(producer, "orders", range(node * 100, node * 100 + 100)))
            for _ in attempts(f"records are missing without node {node}"):
                seen.update(numbers_in(poll(consumer)))
                if len(seen) == node * 100 + 100:
                    break
            kafka.start(node)
            kafka.wait.isr("orders", timeout=TIMEOUT_S)
            kafka.wait.isr("__consumer_offsets", timeout=TIMEOUT_S)

    assert seen == set(range(400))


@pytest.mark.kafka(topics=["orders:1:min.insync.replicas=2"], settings=STEADY_LEADERS)
def test_no_record_is_lost_when_a_leader_is_killed_with_unreplicated_records(kafka_cluster):
    kafka = kafka_cluster
    leader = kafka.wait.leader("orders", 0)
    with producer_for(kafka.bootstrap) as producer:
        confirm(send(producer, "orders", range(100)))
        followers = kafka.faults.add(api="Fetch", node=leader, internal=True, hold=True)
        kafka.wait.hits(followers, 2)
        replicated_bytes = stored_bytes(kafka.bootstrap, "orders")
        under_way = send(producer, "orders", range(100, 200))
        until(lambda: stored_bytes(kafka.bootstrap, "orders") > replicated_bytes)
        assert not any(future.is_done for future in under_way)

        kafka.kill(leader)
        confirm(under_way)

    assert numbers_in(read_all(without(kafka, leader), "orders")) == list(range(200))


@pytest.mark.kafka(topics=["orders:1"])
def test_a_retry_after_a_lost_response_is_stored_twice_only_without_idempotence(kafka):
    for number, is_idempotent in enumerate((True, False)):
        rule = kafka.faults.add(api="Produce", disconnect="after", count=1)
        with producer_for(kafka.bootstrap, enable_idempotence=is_idempotent) as producer:
            confirm(send(producer, "orders", [number]))
        kafka.wait.hits(rule, 1)

    assert numbers_in(read_all(kafka.bootstrap, "orders")) == [0, 1, 1]


@pytest.mark.kafka(topics=["orders:1", "invoices:1"])
def test_a_transaction_copies_each_record_once_although_copier_and_broker_die(kafka):
    def copy(consumer, producer, count):
        records = take(consumer, count)
        producer.begin_transaction()
        confirm(send(producer, "invoices", numbers_in(records)))
        offsets = {TopicPartition("orders", 0): OffsetAndMetadata(records[-1].offset + 1, "", -1)}
        producer.send_offsets_to_transaction(offsets, consumer.group_metadata())

    kafka.produce("orders", [b"%d" % each for each in range(30)])
    with producer_for(kafka.bootstrap, transactional_id="copier") as dead:
        dead.init_transactions()
        with consumer_for(kafka.bootstrap, "orders", group_id="g") as consumer:
            copy(consumer, dead, 10)
            dead.commit_transaction()
            copy(consumer, dead, 10)  # and never commits
        kafka.kill()
        kafka.start()

        with (
            producer_for(kafka.bootstrap, transactional_id="copier") as successor,
            consumer_for(kafka.bootstrap, "orders", group_id="g") as consumer,
        ):
            successor.init_transactions()
            copy(consumer, successor, 20)
            successor.commit_transaction()
    kafka.wait.group("g", lag=0)
    until(lambda: len(kafka.records("invoices")) >= 30)  # the markers follow the response

    committed = read_all(kafka.bootstrap, "invoices", isolation_level="read_committed")
    assert numbers_in(committed) == list(range(30))
    assert numbers_in(read_all(kafka.bootstrap, "invoices")) == [*range(20), *range(10, 30)]


@pytest.mark.kafka(topics=["orders:3"], settings=STEADY_LEADERS)
def test_each_key_keeps_its_order_through_refused_batches_and_a_killed_leader(kafka_cluster):
    kafka = kafka_cluster
    leader = kafka.wait.leader("orders", 0)
    rule = kafka.faults.add(api="Produce", error="NOT_ENOUGH_REPLICAS", count=3)
    # Small batches leave records to send after the kill.
    with producer_for(kafka.bootstrap, batch_size=200) as producer:
        futures = send(producer, "orders", range(1000))
        kafka.wait.hits(rule, 3)
        futures[100].get(TIMEOUT_S)
        kafka.kill(leader)
        confirm(futures + send(producer, "orders", range(1000, 1200)))

    by_key = defaultdict(list)
    for record in read_all(without(kafka, leader), "orders"):
        by_key[int(record.key)].append(int(record.value))
    assert by_key == {key: list(range(key, 1200, 10)) for key in range(10)}


@pytest.mark.parametrize("is_idempotent", [True, False])
@pytest.mark.kafka(topics=["orders:1"])
def test_a_batch_overtakes_a_refused_one_only_without_idempotence(kafka, is_idempotent):
    """With idempotence, kafka-python has only one batch of a partition in flight."""
    settings = {"enable.idempotence": is_idempotent, "linger.ms": 0}
    producer = confluent_kafka.Producer({"bootstrap.servers": kafka.bootstrap, **settings})
    producer.produce("orders", b"0")  # a new producer may start at any sequence
    assert not producer.flush(TIMEOUT_S)
    rule = kafka.faults.add(api="Produce", error="NOT_ENOUGH_REPLICAS", count=1, delay=2)
    producer.produce("orders", b"1")
    kafka.wait.hits(rule)
    producer.produce("orders", b"2")
    assert not producer.flush(TIMEOUT_S)

    expected = [0, 1, 2] if is_idempotent else [0, 2, 1]
    assert numbers_in(read_all(kafka.bootstrap, "orders")) == expected


@pytest.mark.kafka(topics=["orders:1"])
def test_a_backlog_that_is_spread_over_more_consumers_is_processed_once(kafka):
    def spread(*options):
        words = ["spread", "orders", "wide", "--group", "g", "--bootstrap", kafka.bootstrap]
        subprocess.run([*KBROKER, *words, *options], check=True, timeout=TIMEOUT_S)

    def work(consumer, share):
        for _ in attempts("the backlog is not drained"):
            if records := poll(consumer, 100):
                share += numbers_in(records)
                consumer.commit()
            if sum(map(len, shares)) >= 9000:
                return

    with producer_for(kafka.bootstrap) as producer:
        confirm(send(producer, "orders", range(10_000), keys=100))
    with consumer_for(kafka.bootstrap, "orders", group_id="g") as consumer:
        first = numbers_in(take(consumer, 1000))
        consumer.commit()

    spread("--partitions", "4", "--commit")
    shares = [[], [], [], []]
    with ExitStack() as stack, ThreadPoolExecutor(4) as pool:
        settings = {"group_id": "g", "isolation_level": "read_committed"}
        consumers = [stack.enter_context(consumer_for(kafka.bootstrap, **settings)) for _ in shares]
        for partition, consumer in enumerate(consumers):
            consumer.assign([TopicPartition("wide", partition)])
        list(pool.map(work, consumers, shares))
    spread("--back", "--delete")

    assert all(shares)
    assert sorted(chain(first, *shares)) == list(range(10_000))
    kafka.produce("orders", [b"10000"])
    with consumer_for(kafka.bootstrap, "orders", group_id="g") as consumer:
        assert numbers_in(take(consumer, 1)) == [10_000]


@pytest.mark.kafka(topics=["logs:1"])
def test_records_travel_in_batches_and_are_stored_as_the_producer_compressed_them(kafka):
    lines = [b"GET /shop/%090d" % number for number in range(5000)]
    with producer_for(kafka.bootstrap, compression_type="zstd", linger_ms=60_000) as producer:
        for line in lines:
            producer.send("logs", line)
        producer.flush(TIMEOUT_S)

    assert [record.value for record in read_all(kafka.bootstrap, "logs")] == lines
    assert len(kafka.requests(api="Produce")) < len(lines) / 50
    assert stored_bytes(kafka.bootstrap, "logs") < sum(map(len, lines)) / 3


@needs_file("/proc/self/io")
def test_the_kernel_sends_fetched_records_from_the_segment_to_the_socket():
    def written_bytes():
        """Count the bytes of `write` and `sendfile`. Linux leaves out those of `send`."""
        return int(re.search(r"wchar: (\d+)", Path(f"/proc/{broker.pid}/io").read_text("utf-8"))[1])

    videos = [os.urandom(500_000) for _ in range(8)]
    command = [*KBROKER, "serve", "--listen", "127.0.0.1:0", "--topic", "videos:1"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as broker:
        try:
            bootstrap = broker.stdout.readline().split()[-1]
            with producer_for(bootstrap) as producer:
                confirm([producer.send("videos", video) for video in videos])
            before = written_bytes()

            assert [record.value for record in read_all(bootstrap, "videos")] == videos
            assert written_bytes() - before >= sum(map(len, videos))
        finally:
            broker.terminate()
