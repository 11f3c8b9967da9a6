"""Configs and features of a broker that responds as 3.9, and of 4.4 on its data."""

import pytest

from kbroker.broker.node.errors import StartupError
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.wire.codes import ConfigOperation
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.create_topics import CreateTopicsResponse
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from kbroker.wire.messages.produce import ProduceResponse
from kbroker.wire.messages.update_features import (
    FeatureUpdateKey,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)
from tests.kit.messages import set_configs
from tests.sim.simulator.broker import DATA, Machine

TOPIC, METRICS, GROUP = 2, 16, 32
OLD = {"kbroker.release": "3.9"}
MV, UPGRADE, DOWNGRADE = "metadata.version", 1, 2


async def create(client, configs):
    request = request_for.create_topic("t", configs=configs)
    assert (await client.call(request, CreateTopicsResponse, 7)).topics[0].error_code == 0


async def produce(client, value, **options):
    request = request_for.produce("t", batch(value, **options))
    response = await client.call(request, ProduceResponse, 11)
    return response.responses[0].partition_responses[0].error_code


async def describe(client, kind, name, keys=None):
    one = DescribeConfigsResource(resource_type=kind, resource_name=name, configuration_keys=keys)
    request = DescribeConfigsRequest(resources=[one])
    return (await client.call(request, DescribeConfigsResponse, 4)).results[0]


async def alter(client, kind, name, values, operation=ConfigOperation.SET):
    request = set_configs(kind, name, values)
    for each in request.resources[0].configs:
        each.config_operation = operation
    result = (await client.call(request, IncrementalAlterConfigsResponse, 1)).responses[0]
    return result.error_message


async def update(client, *updates, validate_only=False):
    keys = [FeatureUpdateKey(feature=n, max_version_level=v, upgrade_type=t) for n, v, t in updates]
    request = UpdateFeaturesRequest(feature_updates=keys, validate_only=validate_only)
    response = await client.call(request, UpdateFeaturesResponse, 1)
    assert response.error_code == ErrorCode.NONE
    return {each.feature: each.error_message for each in response.results}


async def levels(client):
    request = ApiVersionsRequest(client_software_name="a", client_software_version="1")
    response = await client.call(request, ApiVersionsResponse, 4)
    return {each.name: each.max_version_level for each in response.finalized_features}


async def test_small_segments_roll_and_survive_a_start_of_the_default_release(caplog):
    machine = Machine()
    async with machine.broker(settings=OLD) as client:
        await create(client, {"segment.bytes": "100"})
        assert [await produce(client, each) for each in (b"a", b"b", b"c")] == [0, 0, 0]
        assert await produce(client, bytes(100)) == ErrorCode.RECORD_LIST_TOO_LARGE
    async with machine.broker() as client:
        assert await produce(client, b"d") == 0
        for offset in range(4):
            assert int.from_bytes((await client.fetch("t", offset))[:8]) == offset
        assert "at least 1048576" in await alter(client, TOPIC, "t", {"retention.ms": "-1"})
        assert await alter(client, TOPIC, "t", {"segment.bytes": "1048576"}) is None
    names = machine.disk.list_dir(f"{DATA}/t-0")
    assert sum(name.endswith(".log") for name in names) == 4
    assert "topic t keeps a value of another release" in caplog.text


async def test_the_default_release_hides_and_ignores_the_old_topic_keys():
    machine, key = Machine(), "message.timestamp.difference.max.ms"
    async with machine.broker(settings=OLD) as client:
        await create(client, {key: "1", "message.format.version": "2.8"})
        assert await produce(client, b"a", timestamps=[1000]) == ErrorCode.INVALID_TIMESTAMP
    async with machine.broker() as client:
        assert await produce(client, b"a", timestamps=[1000]) == 0
        assert (await describe(client, TOPIC, "t", [key])).configs == []
        assert await alter(client, TOPIC, "t", {"retention.ms": "-1"}) is None
        assert await alter(client, TOPIC, "t", {key: "1"}) == f"Unknown topic config name: {key}"
        assert await alter(client, TOPIC, "t", {key: None}, ConfigOperation.DELETE) is None
    async with machine.broker(settings=OLD) as client:
        found = await describe(client, TOPIC, "t", [key, "message.format.version"])
        assert sorted(each.value for each in found.configs) == ["2.8", str(2**63 - 1)]


async def test_groups_have_no_configs_and_subscriptions_show_only_what_is_stored():
    async with Machine().broker(settings=OLD) as client:
        assert (await describe(client, GROUP, "g")).error_code == ErrorCode.INVALID_REQUEST
        values = {"consumer.session.timeout.ms": "50000"}
        assert await alter(client, GROUP, "g", values) == "Unknown resource type 32"
        assert await alter(client, METRICS, "m", {"metrics": "a, b"}) is None
        (only,) = (await describe(client, METRICS, "m", ["match"])).configs
        assert (only.name, only.value, only.config_source) == ("metrics", "a, b", 7)


async def test_each_feature_of_an_update_has_its_own_result():
    async with Machine().broker(settings=OLD) as client:
        assert await update(client, (MV, 20, DOWNGRADE), validate_only=True) == {MV: None}
        assert await levels(client) == {MV: 21}
        others = ("kraft.version", 1, UPGRADE), ("group.version", 1, UPGRADE), ("a", 0, UPGRADE)
        found = await update(client, (MV, 20, DOWNGRADE), *others)
        assert list(found) == ["a", "group.version", "kraft.version", MV]
        assert (found["a"], found[MV]) == (None, None)
        assert "does not support this feature" in found["group.version"]
        assert "only be chosen when the cluster is formatted" in found["kraft.version"]
        assert await levels(client) == {MV: 20}
        for level, why in ((4, "Refusing to"), (3, "Unable to set a metadata.version less than")):
            found = await update(client, (MV, level, DOWNGRADE))
            assert found[MV].startswith(f"Invalid metadata.version {level}. {why}")


async def test_the_protocol_version_sets_the_level_of_a_new_cluster():
    settings = {**OLD, "inter.broker.protocol.version": "3.6.2"}
    async with Machine().broker(settings=settings) as client:
        assert await levels(client) == {MV: 14}
    async with Machine().broker(settings={**settings, "zookeeper.connect": "z:1"}) as client:
        assert await levels(client) == {MV: 21}


@pytest.mark.parametrize(
    ("version", "why"), [("3.3-IV2", "KRaft's previews"), ("4.0-IV0", "not ready for production")]
)
async def test_a_protocol_version_at_which_kbroker_cannot_run_fails_the_start(version, why):
    with pytest.raises(StartupError, match=why):
        async with Machine().broker(settings={**OLD, "inter.broker.protocol.version": version}):
            pass
