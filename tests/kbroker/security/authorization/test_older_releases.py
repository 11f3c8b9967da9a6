"""Where authorization differs between the releases of Apache Kafka."""

import pytest

from kbroker.client.admin.acls import creation_request
from kbroker.common.security.acl import AclOperation, AclResource, PatternType, Permission
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from tests.kit.messages import error_codes, filled
from tests.sim.simulator.broker import Machine

from .authorizing_broker import LOGIN_PORT, acl, add, log_in, running

AS_3_9 = {"kbroker.release": "3.9"}


async def ask(client, key, version, **fields):
    api = API_TABLE[key]
    return await client.call(filled(api.request, version, {}, fields), api.response, version)


@pytest.mark.parametrize(
    ("release", "of_cluster", "of_unregistration", "of_config"),
    [
        ("3.9", "is not authorized.", "", "Cluster authorization failed."),
        (
            "4.4",
            "needs DESCRIBE permission.",
            "Request UnregisterBroker needs ALTER permission.",
            None,
        ),
    ],
)
async def test_a_denial_has_the_message_of_the_release(
    release, of_cluster, of_unregistration, of_config, autojump_clock
):
    async with running(settings={"kbroker.release": release}) as (_, alice):
        listed = await ask(alice, ApiKey.LIST_PARTITION_REASSIGNMENTS, 0)
        assert listed.error_message == f"Request ListPartitionReassignments {of_cluster}"
        assert (await ask(alice, ApiKey.UNREGISTER_BROKER, 0)).error_message == of_unregistration
        broker = {"resource_type": ResourceType.BROKER, "resource_name": "1"}
        altered = await ask(alice, ApiKey.INCREMENTAL_ALTER_CONFIGS, 0, **broker)
        assert altered.responses[0].error_message == of_config
        logger = broker | {"resource_type": ResourceType.BROKER_LOGGER}
        altered = await ask(alice, ApiKey.INCREMENTAL_ALTER_CONFIGS, 0, **logger)
        assert altered.responses[0].error_message is None


async def test_unsupported_requests_get_unsupported_version_from_3_9_even_without_rights(
    autojump_clock,
):
    async with running(settings=AS_3_9) as (admin, alice):
        unsupported = {ErrorCode.UNSUPPORTED_VERSION}
        for key in (ApiKey.CONSUMER_GROUP_HEARTBEAT, ApiKey.CONSUMER_GROUP_DESCRIBE):
            response = await ask(alice, key, 0, group_id="g", group_ids=["g"])
            assert error_codes(response) == unsupported
        await add(admin, acl("DESCRIBE", "g", AclResource.GROUP))
        fetched = await ask(
            alice, ApiKey.OFFSET_FETCH, 0, group_id="g", name="t", partition_indexes=[0]
        )
        assert error_codes(fetched.topics) == unsupported


@pytest.mark.slow
@pytest.mark.parametrize(("release", "code"), [("3.9", ErrorCode.INVALID_REQUEST), ("4.3", 0)])
async def test_an_acl_for_two_phase_commits_needs_a_release_that_knows_them(
    release, code, autojump_clock
):
    async with running(settings={"kbroker.release": release}) as (admin, _):
        request = creation_request([acl("TWO_PHASE_COMMIT")])
        response = await admin.call(request, API_TABLE[ApiKey.CREATE_ACLS].response)
        assert error_codes(response) == {code}


@pytest.mark.parametrize(
    ("release", "permission", "is_allowed", "warning"),
    [
        ("3.9", Permission.ALLOW, False, "has no effect"),
        ("3.9", Permission.DENY, True, "has no effect"),
        ("4.3", Permission.ALLOW, False, "has no effect"),
        ("4.3", Permission.DENY, False, "applies only in kbroker"),
        ("4.4", Permission.ALLOW, True, None),
        ("4.4", Permission.DENY, False, None),
    ],
)
async def test_a_range_of_hosts_causes_one_warning_in_a_release_without_ranges(
    release, permission, is_allowed, warning, autojump_clock, caplog
):
    machine = Machine()
    async with running(machine, {"kbroker.release": release}) as (admin, _):
        await add(admin, acl("DESCRIBE", host="10.0.0.0/8")._replace(permission_type=permission))
        if permission is Permission.DENY:
            await add(admin, acl("DESCRIBE"))
        for host in ("10.1.2.3", "10.1.2.4"):
            alice = await log_in(await machine.network.connect("broker", LOGIN_PORT, host))
            codes = error_codes(await ask(alice, ApiKey.LIST_OFFSETS, 1, name="t"))
            assert codes == {0 if is_allowed else ErrorCode.TOPIC_AUTHORIZATION_FAILED}
    warned = [each for each in caplog.messages if "CIDR range" in each]
    assert [f"from 10.0.0.0/8 {warning}" in each for each in warned] == [True] * bool(warning)


async def test_version_0_of_the_acl_apis_neither_shows_nor_deletes_a_prefixed_acl(autojump_clock):
    async with running(settings=AS_3_9) as (admin, _):
        await add(admin, acl("READ"), acl("WRITE", pattern_type=PatternType.PREFIXED))
        every = dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))
        for name in ("resource_type_filter", "pattern_type_filter", "operation", "permission_type"):
            every[name] = 1  # ANY
        (shown,) = (await ask(admin, ApiKey.DESCRIBE_ACLS, 0, **every)).resources
        assert [each.operation for each in shown.acls] == [AclOperation.READ]
        await ask(admin, ApiKey.DELETE_ACLS, 0, **every)
        (left,) = (await ask(admin, ApiKey.DESCRIBE_ACLS, 1, **every)).resources
        assert left.pattern_type == PatternType.PREFIXED
