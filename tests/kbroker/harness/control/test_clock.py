"""The timers that `clock.advance` moves, and those that it does not."""

import subprocess
import sys
from datetime import timedelta

import pytest
from confluent_kafka import KafkaException

from kbroker.testing import ControlError
from kbroker.wire.messages.describe_producers import DescribeProducersRequest, TopicRequest
from kbroker.wire.messages.list_transactions import ListTransactionsRequest

from .clients import TIMEOUT_S, ask, send, values

HOUR, DAY = timedelta(hours=1), timedelta(days=1)
SMALL = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
MEMBER = """
from confluent_kafka import Consumer
consumer = Consumer({config})
consumer.subscribe(["t"])
consumer.poll(300)
"""

pytestmark = pytest.mark.kafka(topics={"t": 2}, settings=SMALL)


def keyed(*pairs):
    return [{"key": key, "value": value} for key, value in pairs]


@pytest.mark.kafka(topics=["t:1:segment.ms=86400000,message.timestamp.before.max.ms=600000"])
def test_retention_counts_from_the_advanced_clock_at_the_time_a_record_was_written(kafka, clients):
    producer = clients.producer()
    kafka.clock.advance(100 * DAY)
    assert send(producer, "t", b"old") is None
    kafka.clock.advance(4 * DAY)  # which rolls the segment
    assert send(producer, "t", b"new") is None
    kafka.kill()
    kafka.start()
    kafka.clock.advance(2 * DAY)
    assert values(kafka, "t") == [b"old", b"new"]
    kafka.clock.advance(2 * DAY)
    seen = clients.consume("g", "t")
    kafka.wait.group("g", lag=0)
    assert seen == [b"new"]
    kafka.clock.advance(4 * DAY)
    assert values(kafka, "t") == []


@pytest.mark.kafka(topics=["t:1:segment.ms=86400000000"])
def test_a_segment_is_retained_until_its_newest_record_expires(kafka):
    for value in (b"old", b"new"):
        kafka.produce("t", [value])
        kafka.clock.advance(4 * DAY)
    assert values(kafka, "t") == [b"old", b"new"]


@pytest.mark.kafka(topics=["t:1:cleanup.policy=compact", "plain"])
def test_compact_cleans_a_topic_at_once_and_tombstones_expire_as_the_clock_advances(kafka, clients):
    kafka.produce("t", keyed(("a", "1"), ("b", "1"), ("b", None), ("a", "2")))
    kafka.clock.advance(2 * DAY)
    assert len(kafka.records("t")) == 4
    kafka.compact("t")
    kafka.clock.advance(23 * HOUR)
    assert values(kafka, "t") == [None, b"2"]
    kafka.clock.advance(2 * HOUR)
    seen = clients.consume("g", "t")
    kafka.wait.group("g", lag=0)
    assert seen == [b"2"]
    with pytest.raises(ControlError, match=r"does not have cleanup\.policy=compact"):
        kafka.compact("plain")


def test_advancing_the_clock_counts_toward_min_and_max_compaction_lag(kafka):
    compact = "1:cleanup.policy=compact,min.cleanable.dirty.ratio=1"
    kafka.create_topics(
        [f"{lag}:{compact},{lag}.compaction.lag.ms=3600000" for lag in ("min", "max")]
    )
    for topic in ("min", "max"):
        kafka.produce(topic, keyed(("a", "1"), ("a", "2")))
    for expected in ([b"1", b"2"], [b"2"]):
        kafka.clock.advance(0.6 * HOUR)
        kafka.compact("min")
        assert values(kafka, "min") == values(kafka, "max") == expected


def test_advancing_the_clock_aborts_an_open_transaction_and_expires_its_id(kafka, clients):
    kafka.clock.advance(DAY)
    producer = clients.producer(transactional_id="x", transaction_timeout_ms=600_000)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    assert send(producer, "t", b"open", partition=0) is None
    kafka.produce("t", [b"behind"], partition=0)
    kafka.clock.advance(300)
    assert values(kafka, "t") == []
    kafka.clock.advance(301)
    assert values(kafka, "t") == [b"behind"]
    assert values(kafka, "t", uncommitted=True) == [b"open", b"behind"]
    with pytest.raises(KafkaException, match="fenced"):
        producer.commit_transaction(TIMEOUT_S)
    kafka.clock.advance(8 * DAY)
    assert ask(kafka, ListTransactionsRequest()).transaction_states == []


@pytest.mark.parametrize("restarts", [False, True])
def test_advancing_the_clock_expires_the_state_of_an_idle_producer(kafka, clients, restarts):
    silent, active = (clients.producer(enable_idempotence=True) for _ in range(2))
    for producer in (silent, active):
        assert send(producer, "t", b"v", partition=0) is None
        if restarts:
            kafka.snapshot()
        kafka.clock.advance(13 * HOUR)
    request = DescribeProducersRequest(topics=[TopicRequest(name="t", partition_indexes=[0])])
    assert len(ask(kafka, request).topics[0].partitions[0].active_producers) == 1


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_advancing_the_clock_expires_only_dead_members_and_later_the_groups_offsets(
    kafka, clients, protocol
):
    config = clients.consumer_config("g", client_id="gone", group_protocol=protocol)
    with clients.consuming("g", "t", client_id="alive", group_protocol=protocol):
        with subprocess.Popen([sys.executable, "-c", MEMBER.format(config=config)]) as process:
            try:
                kafka.wait.group("g", members=2, timeout=TIMEOUT_S)
            finally:
                process.kill()
        kafka.clock.advance(1)
        assert len(kafka.groups()["g"].members) == 2
        kafka.clock.advance(45)
        assert [each.client_id for each in kafka.groups()["g"].members] == ["alive"]
        kafka.produce("t", [b"v"], partition=0)
        kafka.wait.group("g", members=1, lag=0)
    kafka.clock.advance(6 * DAY)
    assert kafka.groups()["g"].offsets == {("t", 0): 1}
    kafka.clock.advance(2 * DAY)
    assert kafka.groups() == {}


def test_advancing_the_clock_does_not_evict_a_live_member_that_has_to_reconnect(kafka, clients):
    clients.consume("g", "t")
    kafka.wait.group("g", members=1)
    members = kafka.groups()["g"].members
    kafka.wait.hits(kafka.faults.add(api="Heartbeat", disconnect="before", count=1))
    kafka.clock.advance(DAY)
    kafka.snapshot()
    kafka.clock.advance(DAY)
    assert kafka.groups()["g"].members == members
