"""Authorization on a running broker. compat/differential compares every API with Apache Kafka."""

import logging

import pytest
import trio

from kbroker.broker.access_rules.call import guarded
from kbroker.broker.apis import APIS
from kbroker.broker.controller_apis import CONTROLLER_APIS
from kbroker.broker.requests.api import IN_HANDLER, OPEN
from kbroker.client.admin.acls import creation_request
from kbroker.common.security.acl import (
    AclResource,
    PatternType,
    Permission,
)
from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
)
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from kbroker.wire.messages.create_acls import CreateAclsResponse
from kbroker.wire.messages.describe_client_quotas import (
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
)
from kbroker.wire.messages.fetch import FetchRequest, FetchResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.incremental_alter_configs import (
    IncrementalAlterConfigsResponse,
)
from kbroker.wire.messages.list_offsets import ListOffsetsResponse
from kbroker.wire.messages.metadata import MetadataResponse
from kbroker.wire.messages.produce import ProduceResponse
from tests.kbroker.security.authorization.authorizing_broker import (
    DENIED,
    acl,
    add,
    batch,
    fetching,
    producing,
    remove,
    running,
    set_quota,
)
from tests.kit.messages import set_configs
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.broker import DATA, ConnectionEnded, Machine

# Each Produce then waits for a flush, as it would for the replicas of a cluster.
FLUSHING = {"log.flush.interval.messages": "1"}


def test_every_broker_and_controller_api_has_an_authorization_rule():
    rows = (*APIS, *CONTROLLER_APIS)
    for api in rows:
        assert api.rule in (OPEN, IN_HANDLER) or guarded(api, None).handle is not api.handle
    assert {api.name for api in rows if api.rule == OPEN} == {
        *("ApiVersions", "SaslHandshake", "SaslAuthenticate"),
        *("GetTelemetrySubscriptions", "PushTelemetry"),
        *("RenewDelegationToken", "ExpireDelegationToken"),
    }


async def test_a_user_cannot_create_acls_for_itself(caplog):
    caplog.set_level(logging.INFO, "kbroker.authorizer")
    async with running() as (_, alice):
        response = await alice.call(creation_request([acl("ALL")]), CreateAclsResponse)
        assert response.results[0].error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED
        for _ in range(2):
            assert await alice.produce("t", batch()) == (DENIED, -1)
    assert caplog.text.count("denied WRITE on TOPIC 't' to 'User:alice'") == 1


@pytest.mark.parametrize("settings", [{}, FLUSHING])
async def test_acks_0_appends_the_allowed_topics_and_closes_the_connection(settings):
    async with running(settings=settings) as (admin, alice):
        await add(admin, acl("WRITE"))
        with trio.fail_after(TIMEOUT_S), pytest.raises(ConnectionEnded):
            await alice.call(producing(batch(), ("u", "t"), acks=0), ProduceResponse, 9)
        assert [bool(await admin.fetch(name, 0)) for name in "tu"] == [True, False]


@pytest.mark.parametrize("topics", ["tu", "ut"])
async def test_a_delayed_produce_that_is_refused_in_part_has_a_result_for_each_topic(topics):
    async with running(settings=FLUSHING) as (admin, alice):
        await add(admin, acl("WRITE"))
        response = await alice.call(producing(batch(), topics, acks=-1), ProduceResponse, 12)
        codes = {each.name: each.partition_responses[0].error_code for each in response.responses}
        assert codes == {"t": 0, "u": DENIED}
        assert [bool(await admin.fetch(name, 0)) for name in "tu"] == [True, False]


async def test_a_delayed_produce_behind_its_access_rule_is_throttled_by_a_quota():
    async with running(settings=FLUSHING) as (admin, alice):
        await add(admin, acl("WRITE"))
        await set_quota(admin, {"user": "alice"}, producer_byte_rate=1000)
        response = await alice.call(producing(batch(50_000)), ProduceResponse, 12)
        assert response.responses[0].partition_responses[0].error_code == 0
        assert response.throttle_time_ms > 0


async def test_a_fetch_that_names_a_replica_needs_cluster_action():
    """CVE-2018-1288."""
    async with running() as (admin, alice):
        await add(admin, acl("ALL"))
        asked = request_for.metadata("t")
        await alice.fetch("t", 0)  # a cached right to read must not count
        by_id = fetching()
        by_id.replica_state.replica_id = 2
        by_id.topics[0].topic_id = (await admin.call(asked, MetadataResponse)).topics[0].topic_id
        for request, version in ((fetching(replica_id=2), 12), (by_id, 15)):
            response = await alice.call(request, FetchResponse, version)
            assert response.responses[0].partitions[0].error_code == DENIED


@pytest.mark.parametrize(
    ("has_cluster_action", "replica_id", "code"),
    [(True, 2, ErrorCode.NONE), (True, -1, DENIED), (False, 2, DENIED)],
)
async def test_cluster_action_lets_only_a_follower_list_offsets_without_describe(
    has_cluster_action, replica_id, code
):
    async with running() as (admin, alice):
        if has_cluster_action:
            await add(admin, acl("CLUSTER_ACTION", "kafka-cluster", AclResource.CLUSTER))
        request = request_for.list_offset("t", -2, replica_id=replica_id)
        response = await alice.call(request, ListOffsetsResponse)
        assert response.topics[0].partitions[0].error_code == code


async def test_removing_a_read_acl_applies_to_an_idle_partition_of_a_fetch_session():
    async with running() as (admin, alice):
        await add(admin, acl("READ"))
        session_id = (await alice.call(fetching(session_epoch=0), FetchResponse, 12)).session_id
        again = FetchRequest(session_id=session_id, session_epoch=1)
        assert not (await alice.call(again, FetchResponse, 12)).responses
        await remove(admin, acl("READ"))
        again.session_epoch = 2
        response = await alice.call(again, FetchResponse, 12)
        assert response.responses[0].partitions[0].error_code == DENIED


async def test_removing_a_read_acl_applies_to_a_fetch_that_waits(autojump_clock):
    async with running() as (admin, alice):
        await add(admin, acl("READ"))
        request = fetching()
        request.max_wait_ms, request.min_bytes = 10_000, 1

        async def remove_later():
            await trio.sleep(1)
            await remove(admin, acl("READ"))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(remove_later)
            response = await alice.call(request, FetchResponse, 12)
        assert response.responses[0].partitions[0].error_code == DENIED


async def test_a_transactional_batch_needs_write_on_its_transactional_id():
    """CVE-2018-17196."""
    records = batch(producer_id=1, producer_epoch=0, base_sequence=0, is_transactional=True)
    async with running() as (admin, alice):
        await add(admin, acl("WRITE"), acl("WRITE", "own", AclResource.TRANSACTIONAL_ID))
        for name in (None, "", "foreign"):
            response = await alice.call(
                producing(records, transactional_id=name), ProduceResponse, 12
            )
            (partition,) = response.responses[0].partition_responses
            assert partition.error_code == ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        assert not await admin.fetch("t", 0)


@pytest.mark.parametrize("snapshots", [False, True])
async def test_deleting_one_acl_keeps_the_others_in_force_even_after_a_restart(snapshots):
    """CVE-2024-27309."""
    machine = Machine()
    settings = {"metadata.log.max.record.bytes.between.snapshots": "1"} if snapshots else {}
    denial = acl("WRITE", permission_type=Permission.DENY, pattern_type=PatternType.PREFIXED)
    sibling = denial._replace(principal="User:bob")

    def newest_snapshot():
        names = machine.disk.list_dir(f"{DATA}/__cluster_metadata-0")
        return max(int(name[:20]) for name in names if name.endswith(".checkpoint"))

    async def codes(alice):
        return [(await alice.produce(name, batch()))[0] for name in "tu"]

    async with running(machine, settings) as (admin, alice):
        await add(admin, acl("ALL", "*"), denial, sibling)
        await set_quota(admin, {"user": "bob"}, producer_byte_rate=5)
        await remove(admin, sibling)
        assert await codes(alice) == [DENIED, 0]
        offset = (
            await admin.call(
                ApiVersionsRequest(client_software_name="a", client_software_version="1"),
                ApiVersionsResponse,
                3,
            )
        ).finalized_features_epoch
        if snapshots:
            await until_async(lambda: newest_snapshot() > offset)
    async with running(machine, settings) as (admin, alice):
        assert await codes(alice) == [DENIED, 0]
        quotas = await admin.call(DescribeClientQuotasRequest(), DescribeClientQuotasResponse)
        assert quotas.entries[0].values[0].value == 5


async def test_consumer_group_describe_needs_describe_on_the_group_and_its_topics():
    """CVE-2026-41115."""

    async def described():
        request = ConsumerGroupDescribeRequest(group_ids=["g"])
        (group,) = (await alice.call(request, ConsumerGroupDescribeResponse)).groups
        return group.error_code, len(group.members)

    join = ConsumerGroupHeartbeatRequest(
        group_id="g",
        member_id="m",
        rebalance_timeout_ms=1000,
        subscribed_topic_names=["t"],
        topic_partitions=[],
    )
    async with running() as (admin, alice):
        await admin.call(FindCoordinatorRequest(key="g"), FindCoordinatorResponse, 3)
        assert not (await admin.call(join, ConsumerGroupHeartbeatResponse)).error_code
        assert await described() == (ErrorCode.GROUP_AUTHORIZATION_FAILED, 0)
        await add(admin, acl("DESCRIBE", "g", AclResource.GROUP))
        assert await described() == (DENIED, 0)
        await add(admin, acl("DESCRIBE"))
        assert await described() == (0, 1)


async def test_altered_configs_are_authorized_first_and_provider_variables_are_not_resolved(
    monkeypatch,
):
    """CVE-2026-112375, CVE-2024-31141."""
    monkeypatch.setenv("PLANTED", "sesame")
    values = {
        "config.providers": "env",
        "config.providers.env.class": "org.apache.kafka.common.config.provider."
        "EnvVarConfigProvider",
    }
    request = set_configs(ResourceType.BROKER, "1", {"log.retention.ms": "${env:PLANTED}"})
    async with running(settings=values) as (admin, alice):
        (refused,) = (await alice.call(request, IncrementalAlterConfigsResponse)).responses
        (invalid,) = (await admin.call(request, IncrementalAlterConfigsResponse)).responses
    assert refused.error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED
    assert invalid.error_code
    assert "sesame" not in invalid.error_message
