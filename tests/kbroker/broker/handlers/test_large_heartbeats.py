"""The heartbeats of consumer, share and streams groups at the limits of what can be stored."""

from contextlib import asynccontextmanager

import pytest
import trio

from kbroker.broker.coordinators.group.streams import heartbeat
from kbroker.broker.coordinators.group.streams.layout import TASKS_MAX
from kbroker.broker.coordinators.group.streams.tasks import Tasks
from kbroker.broker.coordinators.group.streams.validation import SUBTOPOLOGIES_MAX
from kbroker.common.security.acl import AclOperation, AclResource, Permission
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages import streams_group_heartbeat as streams
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.create_acls import AclCreation, CreateAclsRequest
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from tests.kbroker.broker.coordinators.group.streams.streams_group import join_request, owning
from tests.sim.simulator.broker import Machine

SMALL = {"message.max.bytes": "10000"}
NAMES = [f"topic-{number:094}" for number in range(100)]


@asynccontextmanager
async def running(settings, partitions=1):
    async with Machine().broker(TopicSpec("in", partitions), settings=settings) as client:

        async def call(request):
            return await client.call(request, API_TABLE[request.API_KEY].response)

        await call(FindCoordinatorRequest(coordinator_keys=["g"]))
        yield call


def consuming(names):
    return ConsumerGroupHeartbeatRequest(
        group_id="g",
        member_id="m",
        rebalance_timeout_ms=1000,
        subscribed_topic_names=names,
        topic_partitions=[],
    )


def sharing(names):
    return ShareGroupHeartbeatRequest(group_id="g", member_id="m", subscribed_topic_names=names)


def streaming(names, **fields):
    part = streams.Subtopology(subtopology_id="0", source_topics=names, **fields)
    return join_request("m", topology=streams.Topology(subtopologies=[part]))


def storing(names):
    return streaming(["in"], state_changelog_topics=[streams.TopicInfo(name=n) for n in names])


def tagging(names):
    return join_request("m", client_tags=[streams.KeyValue(key=name) for name in names])


@pytest.mark.parametrize("request_with", [consuming, sharing, streaming, storing, tagging])
async def test_a_heartbeat_that_cannot_be_stored_is_refused_with_the_limit(
    autojump_clock, request_with
):
    async with running(SMALL) as call:
        response = await call(request_with(NAMES))
        assert response.error_code == ErrorCode.INVALID_REQUEST
        assert "max.message.bytes of __consumer_offsets is 10000" in response.error_message
        assert not (await call(request_with(NAMES[:80]))).error_code


@pytest.mark.parametrize("request_with", [consuming, sharing, streaming])
async def test_the_size_is_checked_before_the_rights_on_each_topic(autojump_clock, request_with):
    """Looking up the ACLs of megabytes of names would hold all clients."""
    settings = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    denial = AclCreation(
        resource_type=AclResource.TOPIC,
        resource_name=NAMES[0],
        principal="User:*",
        host="*",
        operation=AclOperation.ALL,
        permission_type=Permission.DENY,
    )
    async with running(SMALL | settings) as call:
        await call(CreateAclsRequest(creations=[denial]))
        small, large = await call(request_with(NAMES[:80])), await call(request_with(NAMES))
        assert small.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED
        assert large.error_code == ErrorCode.INVALID_REQUEST


async def test_a_subscription_that_fits_once_it_is_compressed_is_stored(autojump_clock):
    async with running(SMALL | {"offsets.topic.compression.codec": "1"}) as call:
        assert not (await call(consuming(NAMES))).error_code


async def test_a_member_that_claims_more_tasks_than_a_topology_can_have_is_refused(autojump_clock):
    async with running({}) as call:
        owned = Tasks(frozenset(("0", index) for index in range(TASKS_MAX + 1)))
        request = streams.StreamsGroupHeartbeatRequest(
            group_id="g", member_id="m", member_epoch=1, **owning(owned)
        )
        assert f"more than {TASKS_MAX} tasks" in (await call(request)).error_message


async def test_the_most_tasks_are_assigned_to_one_member_and_then_shared(
    autojump_clock, monkeypatch
):
    """All limits are scaled down, so that each turn stays far below the time that tests allow."""
    scale = 40
    monkeypatch.setattr(heartbeat, "HEARTBEAT_TASKS_MAX", heartbeat.HEARTBEAT_TASKS_MAX // scale)
    count = SUBTOPOLOGIES_MAX // scale
    tasks = count * (TASKS_MAX // SUBTOPOLOGIES_MAX)
    parts = [
        streams.Subtopology(subtopology_id=str(number), source_topics=["in"])
        for number in range(count)
    ]
    epochs, owned = {}, {}

    async def beat(member):
        if member in epochs:
            request = streams.StreamsGroupHeartbeatRequest(
                group_id="g", member_id=member, member_epoch=epochs[member], **owning(owned[member])
            )
        else:
            request = join_request(member, topology=streams.Topology(subtopologies=parts))
        response = await call(request)
        assert not response.error_code
        epochs[member] = response.member_epoch
        assert response.member_epoch > 0
        if response.active_tasks is not None:
            owned[member] = Tasks.of(response)
        await trio.sleep(1.1)

    settings = {
        "group.streams.initial.rebalance.delay.ms": "0",
        "group.streams.assignment.interval.ms": "0",
        "message.max.bytes": str(2**20 // scale),
    }
    async with running(settings, tasks // count) as call:
        for member in "aaa":
            await beat(member)
        assert len(owned["a"].active) == tasks
        for member in "baab":
            await beat(member)
        assert len(owned["a"].active) == len(owned["b"].active) == tasks // 2
        assert not owned["a"].overlaps(owned["b"])
