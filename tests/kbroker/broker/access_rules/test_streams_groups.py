"""A streams member needs rights on its group and on each topic of its topology."""

from kbroker.common.security.acl import AclResource
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.streams_group_describe import (
    StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
)
from kbroker.wire.messages.streams_group_heartbeat import StreamsGroupHeartbeatResponse
from tests.kbroker.broker.coordinators.group.streams.streams_group import join_request
from tests.kbroker.security.authorization.authorizing_broker import (
    DENIED,
    acl,
    add,
    create,
    remove,
    running,
)


async def join(client):
    return await client.call(join_request("m"), StreamsGroupHeartbeatResponse)


async def describe(client):
    request = StreamsGroupDescribeRequest(group_ids=["g"])
    return (await client.call(request, StreamsGroupDescribeResponse)).groups[0]


async def test_a_streams_member_needs_acls_on_its_group_and_on_each_topology_topic(autojump_clock):
    async with running(settings={"offsets.topic.num.partitions": "1"}) as (admin, alice):
        await create(admin, "in")
        await admin.call(FindCoordinatorRequest(key="g"), FindCoordinatorResponse, 3)
        for ask in (join, describe):
            assert (await ask(alice)).error_code == ErrorCode.GROUP_AUTHORIZATION_FAILED
        await add(admin, acl("READ", "g", AclResource.GROUP), acl("READ", "in"))
        assert (await join(alice)).error_code == DENIED

        await add(admin, acl("DESCRIBE", "log"))
        for _ in range(2):
            detail = (await join(alice)).status[-1].status_detail
            assert detail.endswith("; Unauthorized to CREATE on topics log.")
        await add(admin, acl("CREATE", "log"))
        for state in ("NotReady", "Assigning"):
            await join(alice)
            assert (await describe(alice)).group_state == state

        await remove(admin, acl("DESCRIBE", "log"))
        hidden = await describe(alice)
        assert (hidden.error_code, hidden.topology, hidden.members) == (DENIED, None, [])
