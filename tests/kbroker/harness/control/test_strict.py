"""With kbroker.strict, clients meet the errors with which Apache Kafka begins, once each."""

import time

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from kbroker.broker.node import strictness
from kbroker.compat.kit import request_for
from kbroker.storage.batch import ATTRIBUTES_AT, CRC_AT, batch_crc
from kbroker.storage.builder import NewRecord, build_batch
from kbroker.testing import broker, cluster
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
from kbroker.wire.response_errors import error_codes

from .clients import ask, send

SMALL = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
STRICT = SMALL | {"kbroker.strict": True}
pytestmark = pytest.mark.kafka(topics=["t"], settings=STRICT)


def errors(kafka, request, version=None):
    return [ErrorCode(code).name for code in error_codes(ask(kafka, request, version))]


def twice(kafka, request, version=None):
    return errors(kafka, request, version), errors(kafka, request, version)


def test_a_topic_that_a_client_creates_is_unknown_once(kafka):
    once = (["UNKNOWN_TOPIC_OR_PARTITION"], [])
    assert twice(kafka, request_for.metadata("t", "auto", allow_auto_topic_creation=True)) == once
    ask(kafka, request_for.create_topic("created"))
    assert twice(kafka, request_for.metadata("created")) == once
    ask(kafka, request_for.create_topic("created"))  # refused, since it exists
    kafka.create_topics(["own"])
    assert errors(kafka, request_for.metadata("created", "own")) == []


@pytest.mark.slow
def test_a_created_topic_is_known_if_nobody_has_asked_for_it_soon(monkeypatch):
    monkeypatch.setattr(strictness, "NEW_TOPIC_S", 0)
    with broker(settings=STRICT, in_process=True) as kafka:
        ask(kafka, request_for.create_topic("created"))
        assert errors(kafka, request_for.metadata("created")) == []


def test_coordinators_are_missing_once_and_load_once_after_each_start(kafka):
    missing, loading = (["COORDINATOR_NOT_AVAILABLE"], []), (["COORDINATOR_LOAD_IN_PROGRESS"], [])
    for key_type in (0, 1):
        find = FindCoordinatorRequest(key_type=key_type, coordinator_keys=["k"])
        assert twice(kafka, find) == missing
    leave = ConsumerGroupHeartbeatRequest(group_id="g", member_id="m", member_epoch=-1)
    assert errors(kafka, leave) == ["GROUP_ID_NOT_FOUND"]
    assert twice(kafka, request_for.commit("g", "t", {0: 0}), 8) == loading
    for name in (None, "k"):
        init = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=1000)
        assert twice(kafka, init) == loading
    kafka.stop()
    kafka.start()
    assert kafka.groups()["g"].offsets == {("t", 0): 0}  # an operation does not use the error up
    assert twice(kafka, request_for.committed_offsets("g")) == loading


@pytest.mark.slow
def test_a_coordinator_loads_again_when_it_gets_a_group_back():
    with cluster(nodes=2, topics=["t"], settings=STRICT) as kafka:
        first = kafka.nodes[0]
        ask(first, FindCoordinatorRequest(key="g"), 3)
        kafka.move_coordinator(group="g", to=2)
        for _ in range(2):
            kafka.move_coordinator(group="g", to=1)
            found = twice(first, request_for.committed_offsets("g"))
            assert found == (["COORDINATOR_LOAD_IN_PROGRESS"], [])
            kafka.move_coordinator(group="g", to=2)


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, []),
        ({"settings": {"kbroker.strict": True}}, ["INVALID_RECORD", "INVALID_TIMESTAMP"]),
        ({"chaos": 0}, ["INVALID_RECORD", "INVALID_TIMESTAMP"]),
    ],
)
def test_invalid_records_and_future_timestamps_are_refused_only_if_strict(options, expected):
    broken = bytearray(build_batch([NewRecord(1, None, b"a"), NewRecord(1, None, b"b")]))
    broken[-3] = 0x7E  # the second value is longer than its record
    broken[CRC_AT:ATTRIBUTES_AT] = batch_crc(memoryview(broken)).to_bytes(4)
    future = build_batch([NewRecord(int(time.time() + 7200) * 1000, None, b"v")])
    with broker(topics=["t"], **options) as kafka:
        for records in (broken, future):
            ask(kafka, request_for.produce("t", bytes(records), acks=1), 9)
        assert [code for each in kafka.requests(api="Produce") for code in each.errors] == expected


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_stock_clients_use_a_topic_that_was_just_created(kafka, clients, protocol):
    admin = AdminClient(clients.config())
    admin.create_topics([NewTopic("new", 1)])["new"].result()
    seen = clients.consume("g", "new", group_protocol=protocol)
    kafka.wait.reading("g")
    assert send(clients.producer(enable_idempotence=True), "new", b"v") is None
    kafka.wait.group("g", lag=0)
    assert seen == [b"v"]
