"""Streams groups on a whole broker: internal topics, the feature level, and dynamic settings."""

import trio

from kbroker.broker.coordinators.group.streams.status import StatusCode
from kbroker.broker.coordinators.group.streams.tasks import Tasks
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.streams_group_describe import StreamsGroupDescribeRequest
from kbroker.wire.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest
from tests.kbroker.broker.context import TrioClock
from tests.kbroker.broker.coordinators.group.streams.streams_group import (
    join_request,
    stateful,
    tasks,
)
from tests.kit.messages import set_configs
from tests.sim.simulator.broker import Machine

SAFE_DOWNGRADE = 2


def broker(settings=()):
    settings = {"offsets.topic.num.partitions": "1", **dict(settings)}
    return Machine().broker(TopicSpec("in", 2), settings=settings, clock=TrioClock())


async def ask(client, request):
    return await client.call(request, API_TABLE[request.API_KEY].response, 1)


async def join(client, member_id="one", **fields):
    await ask(client, FindCoordinatorRequest(key="g"))
    return await ask(client, join_request(member_id, **fields))


async def configure(client, resource_type, name, key, value):
    await ask(client, set_configs(resource_type, name, {key: value}))


async def test_internal_topics_are_created_and_settings_change_at_run_time(autojump_clock):
    async with broker({"auto.create.topics.enable": "false"}) as client:
        await configure(client, ResourceType.GROUP, "g", "streams.initial.rebalance.delay.ms", "0")
        for expected in (StatusCode.MISSING_INTERNAL_TOPICS, StatusCode.ASSIGNMENT_DELAYED):
            assert [each.status_code for each in (await join(client)).status] == [expected]
        interval = "group.streams.assignment.interval.ms"
        await configure(client, ResourceType.BROKER, "", interval, "0")
        assert Tasks.of(await join(client)) == tasks([0, 1])
        assert Tasks.of(await join(client, "two")) == tasks()
        await configure(client, ResourceType.GROUP, "g", "streams.num.standby.replicas", "1")
        assert Tasks.of(await join(client, "two")) == tasks(standby=[0])


async def test_a_member_learns_why_a_topic_cannot_be_created(autojump_clock):
    async with broker() as client:
        response = await join(client, topology=stateful(replication_factor=3))
        assert "; Creation failed: log (Unable to replicate" in response.status[-1].status_detail


async def test_a_slow_creation_is_not_reported_as_failed(autojump_clock, monkeypatch):
    monkeypatch.setattr("kbroker.broker.handlers.metadata.CREATION_S_MAX", 0)
    async with broker() as client:
        assert (await join(client)).status[-1].status_detail == "Internal topics are missing: log"
        await trio.sleep(1)
        codes = [each.status_code for each in (await join(client)).status]
        assert StatusCode.MISSING_INTERNAL_TOPICS not in codes


async def test_streams_version_0_disables_the_streams_protocol(autojump_clock):
    async with broker() as client:
        update = FeatureUpdateKey(feature="streams.version", upgrade_type=SAFE_DOWNGRADE)
        await ask(client, UpdateFeaturesRequest(feature_updates=[update]))
        assert (await join(client)).error_code == ErrorCode.UNSUPPORTED_VERSION
        described = await ask(client, StreamsGroupDescribeRequest(group_ids=["g"]))
        assert described.groups[0].error_code == ErrorCode.UNSUPPORTED_VERSION


async def test_the_rebalance_protocols_config_can_disable_the_streams_protocol(autojump_clock):
    async with broker({"group.coordinator.rebalance.protocols": "classic,consumer"}) as client:
        assert (await join(client)).error_code == ErrorCode.UNSUPPORTED_VERSION
