"""ConsumerGroupHeartbeat and ConsumerGroupDescribe on a whole broker."""

import pytest

from kbroker.config import BrokerConfig
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.local.settings import with_test_defaults
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
)
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.incremental_alter_configs import (
    IncrementalAlterConfigsResponse,
)
from kbroker.wire.messages.update_features import (
    FeatureUpdateKey,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)
from tests.kbroker.broker.context import TrioClock
from tests.kit.messages import set_configs
from tests.sim.simulator.broker import Machine

SAFE_DOWNGRADE = 2


def broker(settings=()):
    settings = {"offsets.topic.num.partitions": "1", **dict(settings)}
    return Machine().broker(TopicSpec("t", 2), settings=settings, clock=TrioClock())


async def join(client):
    await client.call(FindCoordinatorRequest(key="g"), FindCoordinatorResponse, 3)
    request = ConsumerGroupHeartbeatRequest(
        group_id="g", rebalance_timeout_ms=1000, subscribed_topic_names=["t"], topic_partitions=[]
    )
    return await client.call(request, ConsumerGroupHeartbeatResponse, 0)


async def describe(client):
    request = ConsumerGroupDescribeRequest(group_ids=["g"])
    return (await client.call(request, ConsumerGroupDescribeResponse, 1)).groups[0]


async def test_group_version_0_disables_the_consumer_protocol(autojump_clock):
    async with broker() as client:
        joined = await join(client)
        assert [each.member_id for each in (await describe(client)).members] == [joined.member_id]
        update = FeatureUpdateKey(feature="group.version", upgrade_type=SAFE_DOWNGRADE)
        await client.call(
            UpdateFeaturesRequest(feature_updates=[update]), UpdateFeaturesResponse, 2
        )
        assert (await join(client)).error_code == ErrorCode.UNSUPPORTED_VERSION
        assert (await describe(client)).error_code == ErrorCode.UNSUPPORTED_VERSION


async def test_the_rebalance_protocols_config_can_disable_the_consumer_protocol(autojump_clock):
    async with broker({"group.coordinator.rebalance.protocols": "classic"}) as client:
        assert (await join(client)).error_code == ErrorCode.UNSUPPORTED_VERSION


async def test_the_consumer_assignment_interval_can_be_changed_at_run_time(autojump_clock):
    async with broker({"group.consumer.assignment.interval.ms": "15000"}) as client:
        assert [(await join(client)).member_epoch for _ in range(2)] == [2, 2]
        await client.call(
            set_configs(ResourceType.BROKER, "", {"group.consumer.assignment.interval.ms": "0"}),
            IncrementalAlterConfigsResponse,
            1,
        )
        assert (await join(client)).member_epoch == 4


@pytest.mark.parametrize(
    ("settings", "intervals"),
    [
        ({}, (100, 0)),
        ({"group.consumer.heartbeat.interval.ms": "20"}, (20, 0)),
        ({"group.consumer.min.heartbeat.interval.ms": "1000"}, (5000, 0)),
        ({"group.consumer.min.assignment.interval.ms": "500"}, (100, 1000)),
    ],
)
def test_the_short_test_default_intervals_give_way_to_a_users_settings(settings, intervals):
    config = BrokerConfig(with_test_defaults(settings))
    assert intervals == (
        config.group_consumer_heartbeat_interval_ms,
        config.group_consumer_assignment_interval_ms,
    )
