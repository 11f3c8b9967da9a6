"""Chaos exposes small faulty applications, which use librdkafka with its defaults.

Each function runs an application for at most `limit_s`, and returns True if it has done harm.
"""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer, Producer

from kbroker.compat.kit.waiting import TIMEOUT_S

from .seeds import under_chaos

pytestmark = pytest.mark.own_broker

LIMIT_S = 10
RECORDS = 20
ON_PURPOSE = ["stored-twice", "retry-overtaken"]


def write(kafka, limit_s):
    """Send 20 records in a second without idempotence, and return the numbers in the topic."""
    producer = Producer({"bootstrap.servers": kafka.bootstrap, "log_level": 0})
    producer.list_topics("orders")
    for number in range(RECORDS):
        producer.produce("orders", str(number))
        time.sleep(1 / RECORDS)
    assert producer.flush(limit_s - 1) == 0
    return [int(each.value) for each in kafka.records("orders")]


def stores_twice(kafka, limit_s=LIMIT_S):
    return len(write(kafka, limit_s)) > RECORDS


def reorders(kafka, limit_s=LIMIT_S):
    """Its readers drop duplicates, but rely on the order."""
    return list(dict.fromkeys(write(kafka, limit_s))) != list(range(RECORDS))


def handles_twice(kafka, limit_s=LIMIT_S):
    """It adds up what it reads, and commits after each record."""
    kafka.produce("orders", ["1"] * RECORDS)
    config = {"group.id": "billing", "auto.offset.reset": "earliest", "log_level": 0}
    consumer = Consumer(config | {"bootstrap.servers": kafka.bootstrap})
    consumer.subscribe(["orders"])
    total, deadline = 0, time.monotonic() + limit_s
    while total <= RECORDS and time.monotonic() < deadline:
        if (message := consumer.poll(0.1)) is not None and not message.error():
            total += int(message.value())
            consumer.commit(message)
        elif total and kafka.groups()["billing"].offsets == {("orders", 0): RECORDS}:
            break
    consumer.close()
    return total > RECORDS


@pytest.mark.parametrize("application", [stores_twice, handles_twice])
def test_chaos_exposes_an_application_however_slow_the_machine_is(application):
    with under_chaos([0], ["orders:1"], allow=ON_PURPOSE) as (kafka,):
        assert application(kafka, TIMEOUT_S)


@pytest.mark.full
@pytest.mark.parametrize("application", [stores_twice, reorders, handles_twice])
def test_nine_of_ten_seeds_expose_an_application_that_passes_without_chaos(application):
    with (
        under_chaos([None, *range(10)], ["orders:1"], allow=ON_PURPOSE) as brokers,
        ThreadPoolExecutor(11) as pool,
    ):
        without_chaos, *exposed = pool.map(application, brokers)
    print(f"exposed by {sum(exposed)} of {len(exposed)} seeds")
    assert not without_chaos
    assert sum(exposed) >= 9, exposed
