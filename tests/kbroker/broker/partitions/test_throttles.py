"""Which replicas a throttle covers, and what its rate is."""

import random

import pytest
import trio

from kbroker.broker.partitions.throttles import ByteRate, follower_throttle, leader_throttle
from kbroker.config import BrokerConfig, DynamicConfigs
from kbroker.config.keys.quotas import LEADER_RATE
from kbroker.wire.codes import ResourceType

WINDOWS, WINDOW_S = 11, 1.0
LEADERS = "leader.replication.throttled.replicas"
FOLLOWERS = "follower.replication.throttled.replicas"


def test_the_byte_rate_is_averaged_over_the_elapsed_time_and_at_least_one_window() -> None:
    rate = ByteRate(WINDOWS, WINDOW_S)
    assert rate.excess_s(1, 0.0) == 0
    rate.add(500, 0.0)
    assert rate.excess_s(500, 0.1) == 0
    assert rate.excess_s(100, 0.1) == pytest.approx(4.0)  # 5 s from the end of the first
    assert rate.excess_s(100, 2.0) == pytest.approx(3.0)
    rate.add(300, 4.0)
    assert rate.excess_s(100, 4.0) == pytest.approx(4.0)
    assert rate.excess_s(100, 8.0) == 0


def test_bytes_older_than_all_rate_windows_are_no_longer_counted() -> None:
    rate = ByteRate(WINDOWS, WINDOW_S)
    rate.add(10**9, 0.0)
    rate.add(500, 5.0)
    assert rate.excess_s(100, 10.9) > 0
    assert rate.excess_s(100, 11.0) == 0
    assert rate.excess_s(10, 11.0) == pytest.approx(44.0)
    assert rate.excess_s(10, 16.0) == 0


def test_a_sender_that_waits_for_the_computed_delay_stays_near_the_throttle_rate() -> None:
    rng = random.Random(1)
    rate, bound, now_s, sent = ByteRate(WINDOWS, WINDOW_S), 1000, 0.0, 0
    while now_s < 100:
        now_s += rate.excess_s(bound, now_s)
        size = rng.randrange(1, 2000)
        rate.add(size, now_s)
        sent += size
        now_s += rng.random() / 10
    assert 0.9 * bound * now_s < sent < 1.2 * bound * now_s


class Context:
    """Broker 1's configuration."""

    def __init__(self) -> None:
        self.values: dict[tuple[int, str], dict[str, str]] = {}
        self.configs = DynamicConfigs(BrokerConfig({"node.id": "1"}), lambda: self.values)
        self.leader = leader_throttle(self.configs)
        self.follower = follower_throttle(self.configs)

    def set(self, resource: ResourceType, name: str, key: str, value: str | None) -> None:
        self.values[resource, name] = {} if value is None else {key: value}
        self.configs.changed(resource, name)


@pytest.mark.parametrize(
    ("replicas", "covered"),
    [("", []), ("*", [0, 1, 2]), ("0:1,1:2,2:1", [0, 2]), ("0:2,1:3", []), ("1:1", [1])],
)
def test_throttled_replicas_selects_replicas_by_partition_and_broker(
    replicas: str, covered: list[int]
) -> None:
    context = Context()
    for key, throttle, other in (
        (LEADERS, context.leader, context.follower),
        (FOLLOWERS, context.follower, context.leader),
    ):
        context.set(ResourceType.TOPIC, "t", key, replicas)
        assert [index for index in range(3) if throttle.covers("t", index)] == covered
        assert not any(other.covers("t", index) for index in range(3))
        assert not throttle.covers("u", 0)
        context.set(ResourceType.TOPIC, "t", key, None)
        assert not any(throttle.covers("t", index) for index in range(3))


async def test_a_per_broker_throttle_rate_overrides_the_cluster_default(
    autojump_clock: trio.testing.MockClock,
) -> None:
    context = Context()
    context.set(ResourceType.TOPIC, "t", LEADERS, "0:1")
    context.leader.note("t", 0, 1000)
    context.leader.note("t", 1, 10**9)  # not covered
    assert context.leader.excess_s() == 0
    context.set(ResourceType.BROKER, "", LEADER_RATE, "100")
    assert context.leader.excess_s() == pytest.approx(9.0)
    assert context.follower.excess_s() == 0
    context.set(ResourceType.BROKER, "1", LEADER_RATE, "500")
    assert context.leader.excess_s() == pytest.approx(1.0)
    context.set(ResourceType.BROKER, "1", LEADER_RATE, "0")
    assert context.leader.excess_s() == pytest.approx(999.0)
    await trio.sleep(11)
    assert context.leader.excess_s() == 0
