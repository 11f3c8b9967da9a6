"""Broker settings that clients' own test suites need."""

import time
from typing import TYPE_CHECKING

from kbroker.compat.behaviour.groups import coordinate, join
from kbroker.compat.behaviour.topic_requests import (
    assert_error,
    assert_none,
    await_leaders,
    describe,
    make_topic,
    produce,
)
from kbroker.compat.kit import group_requests, request_for
from kbroker.compat.kit.batches import batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

if TYPE_CHECKING:
    from kbroker.compat.fixtures import NewBroker


def test_broker_settings_give_the_node_id_and_the_defaults_of_auto_created_topics(
    new_broker: NewBroker,
) -> None:
    broker = new_broker(
        {
            "num.partitions": "3",
            "node.id": "1",
            "auto.create.topics.enable": "true",
            "message.max.bytes": "2000",
            "log.message.timestamp.type": "LogAppendTime",
            "compression.type": "gzip",
        }
    )
    with broker.connect() as raw:
        request = request_for.metadata("auto")
        raw.ask(request, 12, MetadataResponse)
        await_leaders(raw, "auto", 3)
        assert describe(raw, "auto").partitions[0].leader_id == 1
        answer = produce(raw, "auto", batch(b"v"))
        assert answer.log_append_time_ms > 0
        too_large = produce(raw, "auto", batch(bytes(3000)))
        assert_error(too_large.error_code, ErrorCode.MESSAGE_TOO_LARGE)


def test_metadata_creates_no_topic_when_auto_creation_is_disabled(new_broker: NewBroker) -> None:
    broker = new_broker({"auto.create.topics.enable": "false"})
    with broker.connect() as raw:
        request = request_for.metadata("never")
        for _ in range(2):
            (topic,) = raw.ask(request, 12, MetadataResponse).topics
            assert_error(topic.error_code, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
            time.sleep(0.3)


def test_the_configured_group_session_timeout_bounds_are_enforced(new_broker: NewBroker) -> None:
    broker = new_broker(
        {"group.min.session.timeout.ms": "100", "group.max.session.timeout.ms": "5000"}
    )
    with broker.connect() as raw:
        coordinate(raw, "g")
        # No shorter, because the session begins with the first of the two join requests.
        assert_none(join(raw, group_requests.join("g", session_ms=5000)).error_code)
        for timeout_ms in (99, 5001):
            refused = join(raw, group_requests.join("g", session_ms=timeout_ms))
            assert_error(refused.error_code, ErrorCode.INVALID_SESSION_TIMEOUT)


def test_the_first_rebalance_waits_for_more_members(new_broker: NewBroker) -> None:
    broker = new_broker({"group.initial.rebalance.delay.ms": "1500"})
    with broker.connect() as raw:
        coordinate(raw, "g")
        started = time.monotonic()
        assert_none(join(raw, group_requests.join("g")).error_code)
        assert time.monotonic() - started > 1.4


def test_metadata_returns_the_advertised_listener(new_broker: NewBroker) -> None:
    broker = new_broker({"advertised.listeners": "PLAINTEXT://kafka.example:4711"})
    with broker.connect() as raw:
        (node,) = raw.ask(MetadataRequest(topics=[]), 12, MetadataResponse).brokers
        assert (node.host, node.port) == ("kafka.example", 4711)


def test_the_offsets_topic_has_the_configured_number_of_partitions(new_broker: NewBroker) -> None:
    broker = new_broker({"offsets.topic.num.partitions": "2"})
    with broker.connect() as raw:
        coordinate(raw, "g")
        topic = describe(raw, "__consumer_offsets")
        assert (len(topic.partitions), topic.is_internal) == (2, True)
        make_topic(raw, "ordinary")
        assert not describe(raw, "ordinary").is_internal
