"""Waits: when they end, what they say at the deadline, and from where they can be called."""

import asyncio
import socket

import pytest
import trio
from aiokafka import AIOKafkaProducer
from confluent_kafka import Consumer, TopicPartition

from kbroker.testing import InvalidArgument, WaitTimeout

from .clients import TIMEOUT_S, missing, send

SMALL = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
pytestmark = pytest.mark.kafka(topics={"t": 2}, settings=SMALL)


def test_a_wait_that_times_out_reports_the_unmet_condition(kafka, clients):
    wait = kafka.wait
    assert missing(wait.topic, "u") == "there is no topic u."
    assert missing(wait.topic, "t", partitions=3) == "t has 2 of 3 partitions."
    assert missing(wait.leader, "t", 2) == "t has 2 of 3 partitions."
    assert missing(wait.isr, "t", replicas=2) == "t-0 has 1 replica in sync, not 2."
    assert wait.leader("t", 1) == trio.run(kafka.async_wait.leader, "t") == 1
    assert missing(wait.group, "billing", lag=0) == "there is no group billing."
    assert (
        missing(wait.hits, kafka.faults.add(api="EndTxn", delay=0), 2) == "rule 1 has 0 of 2 hits."
    )
    kafka.produce("t", [b"a", b"b"], partition=1)
    clients.consume("billing", "t", enable_auto_commit=False)
    wait.group("billing", members=1, lag=2)
    wait.offset("t", 2, timeout=0)
    assert missing(wait.group, "billing", members=2) == "billing has 1 of 2 members."
    assert "too many members" in missing(wait.group, "billing", members=0)
    assert (
        missing(wait.group, "billing", lag=1)
        == "billing has a lag of 2, more than 1: 2 in t-1 (no commit)."
    )
    assert missing(wait.offset, "t", 1, partition=0) == "t-0 is at offset 0 of 1."
    assert missing(wait.offset, "t", 1, group="billing") == "billing has no committed offset for t."


def test_waiting_for_zero_lag_ignores_transaction_markers_and_aborted_records(kafka, clients):
    producer = clients.producer(transactional_id="x")
    producer.init_transactions(TIMEOUT_S)
    for end in (producer.commit_transaction, producer.abort_transaction):
        producer.begin_transaction()
        assert send(producer, "t", b"v", partition=0) is None
        end(TIMEOUT_S)
    kafka.wait.offset("t", 4)
    consumer = Consumer(clients.consumer_config("g"))
    consumer.commit(offsets=[TopicPartition("t", 0, 1)], asynchronous=False)
    consumer.close()
    kafka.wait.group("g", lag=0, timeout=0)
    assert kafka.groups()["g"].lag == 3


def test_an_async_wait_does_not_block_the_asyncio_event_loop(kafka):
    async def produce():
        async with AIOKafkaProducer(bootstrap_servers=kafka.bootstrap) as producer:
            await producer.send_and_wait("t", b"v")

    async def main():
        await asyncio.gather(kafka.async_wait.offset("t", 1), produce())
        with pytest.raises(WaitTimeout):
            await kafka.async_wait.topic("u", timeout=0)

    asyncio.run(main())


async def test_other_operations_work_while_a_trio_task_waits(kafka):
    async with trio.open_nursery() as nursery:
        nursery.start_soon(kafka.async_wait.topic, "u")
        await trio.testing.wait_all_tasks_blocked()
        kafka.create_topics({"u": 1})
    assert kafka.records("u") == []


def test_produce_writes_nothing_if_one_record_is_invalid(kafka):
    for wrong in (5, {"valeu": "v"}, {"value": "v", "partition": 2}):
        with pytest.raises(InvalidArgument):
            kafka.produce("t", [b"right", wrong])
    assert kafka.records("t") == []


def test_the_control_socket_closes_a_connection_with_the_wrong_secret(kafka):
    port, secret = kafka._remote.address
    with socket.create_connection((kafka.host, port), TIMEOUT_S) as connection:
        connection.sendall(b"x" * len(secret))
        assert connection.recv(1) == b""
