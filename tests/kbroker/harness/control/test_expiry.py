"""Each `expire` operation ends one kind of state, and leaves the others alone."""

import socket

import pytest
from confluent_kafka import KafkaException

from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import until
from kbroker.testing import InvalidArgument
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.describe_producers import DescribeProducersRequest, TopicRequest

from .clients import TIMEOUT_S, ask, send, values

SMALL = {
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
}

pytestmark = pytest.mark.kafka(topics=["t", "u", "forever:1:retention.ms=-1"], settings=SMALL)


def producers_of(kafka, topic):
    request = DescribeProducersRequest(topics=[TopicRequest(name=topic, partition_indexes=[0])])
    return ask(kafka, request).topics[0].partitions[0].active_producers


def in_transaction(clients, name="x", **options):
    producer = clients.producer(transactional_id=name, **options)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    assert send(producer, "t", b"a") is None
    return producer


def test_retention_deletes_the_present_records_of_one_topic(kafka):
    for topic in ("t", "u"):
        kafka.produce(topic, [b"old", {"gap": 3}])
    assert kafka.expire.records("t") == 4
    kafka.produce("t", [b"new"])
    kafka.clock.advance(60)
    assert (values(kafka, "t"), values(kafka, "u")) == ([b"new"], [b"old"])
    with pytest.raises(InvalidArgument, match="no retention by time"):
        kafka.expire.records("forever")


def test_a_topic_forgets_its_producers_and_keeps_their_records(kafka, clients):
    producer = clients.producer(enable_idempotence=True)
    assert [send(producer, each, b"a") for each in ("t", "u")] == [None, None]
    assert kafka.expire.producers("t") == 1
    assert [len(producers_of(kafka, each)) for each in ("t", "u")] == [0, 1]
    assert send(producer, "t", b"b") is None
    assert values(kafka, "t") == [b"a", b"b"]


def test_an_open_transaction_times_out_and_keeps_its_producer_until_then(kafka, clients):
    producer = in_transaction(clients)
    assert kafka.expire.producers("t") == 0
    assert [kafka.expire.transactions(), kafka.expire.transactions()] == [1, 0]
    with pytest.raises(KafkaException, match="FENCED"):
        producer.commit_transaction(TIMEOUT_S)
    assert (values(kafka, "t"), values(kafka, "t", uncommitted=True)) == ([], [b"a"])


def test_transactions_with_different_timeouts_all_time_out(kafka, clients):
    short = in_transaction(clients, "short")
    long = in_transaction(clients, "long", transaction_timeout_ms=900_000)
    assert kafka.expire.transactions() == 2
    for each in (short, long):
        with pytest.raises(KafkaException, match="FENCED"):
            each.commit_transaction(TIMEOUT_S)


def test_a_producer_whose_transactional_id_has_expired_is_told_so(kafka, clients):
    producer = in_transaction(clients)
    producer.commit_transaction(TIMEOUT_S)
    assert kafka.expire.transactional_ids() == 1
    producer.begin_transaction()
    assert send(producer, "t", b"b") is not None
    assert kafka.requests(failed=True)[-1].errors == ["INVALID_PRODUCER_ID_MAPPING"]
    assert (values(kafka, "t"), kafka.status().advanced) == ([b"a"], 0)


def test_only_a_group_without_members_loses_its_offsets(kafka, clients):
    kafka.produce("t", [b"a"])
    clients.consume("live", "t")
    with clients.consuming("gone", "t"):
        for each in ("live", "gone"):
            kafka.wait.group(each, lag=0)
    assert kafka.expire.offsets() == 1
    assert (list(kafka.groups()), values(kafka, "t")) == (["live"], [b"a"])


def test_a_rebalance_ends_without_the_member_that_it_waits_for(kafka, clients):
    clients.consume("g", "t", client_id="late")
    kafka.wait.group("g", members=1)
    assert kafka.expire.rebalance("g") == 0
    with kafka.faults.add(api="JoinGroup", client_id="late", hold=True) as rule:
        clients.consume("g", "t", client_id="prompt")
        kafka.wait.hits(rule)
        assert kafka.expire.rebalance("g") == 1
        kafka.wait.group("g", members=1)
        assert [each.client_id for each in kafka.groups()["g"].members] == ["prompt"]
    kafka.wait.group("g", members=2)


def test_idle_connections_are_closed_but_not_that_of_a_member(kafka, clients):
    clients.consume("g", "t")
    kafka.wait.group("g", members=1)
    with socket.create_connection((kafka.host, kafka.port), TIMEOUT_S) as idle:
        ask(kafka, request_for.fetch("t", 0), 12)  # which is accepted after the idle one
        assert kafka.expire.connections() >= 1
        assert idle.recv(1) == b""
    beats = len(kafka.requests(api="Heartbeat"))
    until(lambda: len(kafka.requests(api="Heartbeat")) > beats + 1)
    assert len(kafka.requests(api="JoinGroup", failed=False)) == 1


def test_an_evicted_fetch_session_is_not_found(kafka):
    request = request_for.fetch("t", 0)
    request.session_epoch = 0
    request.session_id, request.session_epoch = ask(kafka, request, 12).session_id, 1
    assert kafka.expire.fetch_sessions() == 1
    assert ask(kafka, request, 12).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


def test_an_extended_session_outlasts_its_timeout_by_that_time(kafka):
    fields = {"subscribed_topic_names": ["t"], "topic_partitions": [], "rebalance_timeout_ms": 1}
    join = ConsumerGroupHeartbeatRequest(group_id="g", member_id="m", **fields)
    kafka.move_coordinator("g", to=1)
    until(lambda: ask(kafka, join).error_code == ErrorCode.NONE)
    assert kafka.extend_sessions(3000) == 1
    kafka.clock.advance(1000)
    assert len(kafka.groups()["g"].members) == 1
    kafka.clock.advance(2100)
    kafka.wait.group("g", members=0)
