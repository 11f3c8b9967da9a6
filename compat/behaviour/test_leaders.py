"""A broker refuses another's group, and names the leader of another's partition (KIP-951).

These tests need a cluster of several brokers.
"""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.groups import coordinate, fetch_offsets, heartbeat
from kbroker.compat.behaviour.release import versions
from kbroker.compat.behaviour.topic_requests import (
    LATEST,
    assert_error,
    assert_none,
    describe,
    fetch_request,
    list_offset,
)
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import comes_to
from kbroker.compat.placing import endpoints
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_topics import CreateTopicsResponse
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.produce import ProduceRequest, ProduceResponse

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import RawClient

    Endpoints = dict[int, tuple[str, int]]

pytestmark = pytest.mark.item(31)


@pytest.fixture
def brokers(broker: Broker) -> Endpoints:
    if len(found := endpoints(broker)) < 2:
        pytest.skip("needs a cluster of several brokers")
    return found


@pytest.fixture
def topic(raw: RawClient, brokers: Endpoints, unique: Callable[[str], str]) -> str:
    """Create a topic with one replica, so that the other brokers do not host it."""
    assert len(brokers) > 1
    name = unique("led")
    made = raw.ask(request_for.create_topic(name), Prefer(7), CreateTopicsResponse)
    assert_none(made.topics[0].error_code)
    return name


@pytest.fixture
def topic_id(raw: RawClient, topic: str, leader: tuple[int, int]) -> bytes:
    assert leader[0] >= 0
    return describe(raw, topic).topic_id


@pytest.fixture
def leader(raw: RawClient, topic: str) -> tuple[int, int]:
    """Wait for the partition's leader, and return its id and epoch."""

    def leads() -> bool:
        found = describe(raw, topic)
        return not found.error_code and found.partitions[0].leader_id >= 0

    comes_to(leads, True)
    partition = describe(raw, topic).partitions[0]
    return partition.leader_id, partition.leader_epoch


@pytest.fixture
def other(
    raw: RawClient, brokers: Endpoints, topic: str, leader: tuple[int, int]
) -> Iterator[RawClient]:
    """Connect to a broker that is not the leader, once it knows the topic."""
    with raw.connector.connect(
        *next(brokers[one] for one in brokers if one != leader[0])
    ) as client:
        refused = ErrorCode.NOT_LEADER_OR_FOLLOWER
        comes_to(lambda: ErrorCode(list_offset(client, topic, LATEST).error_code), refused)
        yield client


@pytest.mark.parametrize("version", versions(ProduceRequest, 10, 12))
def test_a_produce_to_a_non_leader_returns_the_current_leader_and_its_endpoint(
    other: RawClient, brokers: Endpoints, topic: str, leader: tuple[int, int], version: int
) -> None:
    answer = other.ask(request_for.produce(topic, batch(b"v")), version, ProduceResponse)
    partition = answer.responses[0].partition_responses[0]
    assert_error(partition.error_code, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    hint = partition.current_leader
    assert (hint.leader_id, hint.leader_epoch) == leader
    found = [(one.node_id, one.host, one.port) for one in answer.node_endpoints]
    assert found == [(leader[0], *brokers[leader[0]])]


@pytest.mark.parametrize("version", range(16, 18))
def test_a_fetch_from_a_non_leader_returns_the_current_leader_and_its_endpoint(
    other: RawClient, brokers: Endpoints, topic_id: bytes, leader: tuple[int, int], version: int
) -> None:
    answer = other.ask(fetch_request(topic_id, 0), version, FetchResponse)
    partition = answer.responses[0].partitions[0]
    assert_error(partition.error_code, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    hint = partition.current_leader
    assert (hint.leader_id, hint.leader_epoch) == leader
    found = [(one.node_id, one.host, one.port) for one in answer.node_endpoints]
    assert found == [(leader[0], *brokers[leader[0]])]


def test_a_broker_that_is_not_a_groups_coordinator_refuses_it(
    raw: RawClient, brokers: Endpoints, unique: Callable[[str], str]
) -> None:
    coordinator = coordinate(raw, group := unique("group")).node_id
    with raw.connector.connect(
        *next(brokers[one] for one in brokers if one != coordinator)
    ) as other:
        assert_error(heartbeat(other, group, "m", 1), ErrorCode.NOT_COORDINATOR)
        assert_error(fetch_offsets(other, group).error_code, ErrorCode.NOT_COORDINATOR)
