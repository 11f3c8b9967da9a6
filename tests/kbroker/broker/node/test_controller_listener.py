"""Admin requests at a controller's listener, and their effect on a separate broker."""

from contextlib import aclosing
from typing import TYPE_CHECKING, Any

import pytest
import trio

from kbroker.common.releases.release import DEFAULT
from kbroker.compat.kit import request_for
from kbroker.config import BrokerConfig, ConfigSchema
from kbroker.controller.state.topic_settings import topic_min_isr
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest
from kbroker.wire.messages.describe_cluster import DescribeClusterRequest
from kbroker.wire.messages.describe_delegation_token import DescribeDelegationTokenRequest
from kbroker.wire.messages.describe_log_dirs import DescribeLogDirsRequest
from kbroker.wire.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
)
from tests.kit.messages import set_configs
from tests.sim.simulator.broker import Caller
from tests.sim.simulator.cluster import PORT, simulate

from .several import brokers_of

if TYPE_CHECKING:
    from kbroker.wire.message import Message
    from tests.sim.simulator.cluster import SimCluster

BROKER, CONTROLLER = 1, 2


async def call(
    cluster: SimCluster, node_id: int, request: Message, version: int | None = None
) -> Any:
    port = 9093 if node_id == CONTROLLER else PORT
    async with aclosing(await cluster.here.open_stream(cluster.node(node_id).name, port)) as stream:
        response = API_TABLE[request.API_KEY or 0].response
        return await Caller(stream).call(request, response, version)


def test_a_controller_lists_kafkas_apis_and_serves_those_for_credentials() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        listed = (await call(cluster, CONTROLLER, ApiVersionsRequest(), 0)).api_keys
        expected = [key for key in ApiKey if DEFAULT.api_versions(key, "CONTROLLER")]
        assert [each.api_key for each in listed] == expected
        for request in (DescribeUserScramCredentialsRequest(), DescribeDelegationTokenRequest()):
            assert await call(cluster, CONTROLLER, request) == await call(cluster, BROKER, request)

    simulate(story, nodes=2, settings=brokers_of(CONTROLLER))


@pytest.mark.parametrize(
    ("level", "codes"),
    [
        (14, [ErrorCode.UNSUPPORTED_VERSION] * 3),  # 3.6-IV2
        (15, [ErrorCode.INVALID_REQUEST, ErrorCode.MISMATCHED_ENDPOINT_TYPE, ErrorCode.NONE]),
    ],
)
def test_a_controller_describes_the_cluster_only_if_controllers_register(
    level: int, codes: list[ErrorCode]
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        cluster.node(CONTROLLER).image.features["metadata.version"] = level
        for (version, kind), code in zip([(0, 1), (1, 1), (1, 2)], codes, strict=True):
            request = DescribeClusterRequest(endpoint_type=kind)
            assert (await call(cluster, CONTROLLER, request, version)).error_code == code

    simulate(story, nodes=2, settings=brokers_of(CONTROLLER))


def test_cordoning_is_in_force_with_its_response_and_a_controller_can_only_lift_it() -> None:
    async def story(cluster: SimCluster) -> None:
        async def cordon(node_id: int, value: str) -> int:
            values = {"cordoned.log.dirs": value}
            request = set_configs(ResourceType.BROKER, str(BROKER), values)
            return int((await call(cluster, node_id, request)).responses[0].error_code)

        async def check(*, is_cordoned: bool) -> None:
            created = await call(cluster, BROKER, request_for.create_topic("t", validate_only=True))
            assert bool(created.topics[0].error_code) is is_cordoned
            described = await call(cluster, BROKER, DescribeLogDirsRequest(topics=[]))
            assert described.results[0].is_cordoned is is_cordoned

        await cluster.ready()
        began_s = trio.current_time()
        assert await cordon(CONTROLLER, "*") == ErrorCode.INVALID_CONFIG
        for value in ("*", "", "*"):
            assert await cordon(BROKER, value) == ErrorCode.NONE
            await check(is_cordoned=bool(value))
        assert await cordon(CONTROLLER, "") == ErrorCode.NONE
        await trio.sleep(0.2)
        await check(is_cordoned=False)
        assert trio.current_time() - began_s < 1, "it has waited for a regular heartbeat"

    simulate(story, nodes=2, settings=brokers_of(CONTROLLER))


@pytest.mark.parametrize("invalid", ["many", "0"])
def test_an_invalid_default_that_a_controller_has_stored_harms_nothing(invalid: str) -> None:
    async def story(cluster: SimCluster) -> None:
        async def set_default(node_id: int, key: str, value: str) -> None:
            request = set_configs(ResourceType.BROKER, "", {key: value})
            assert not (await call(cluster, node_id, request)).responses[0].error_code

        await cluster.ready()
        await call(cluster, BROKER, request_for.create_topic("t"))
        await set_default(CONTROLLER, "min.insync.replicas", invalid)
        await trio.sleep(0.2)
        await set_default(BROKER, "log.retention.ms", "5000")
        schema = ConfigSchema(BrokerConfig({"min.insync.replicas": "2"}))
        assert topic_min_isr(cluster.node(CONTROLLER).image, schema, "t", 3) == 2

    simulate(story, nodes=2, settings=brokers_of(CONTROLLER))
