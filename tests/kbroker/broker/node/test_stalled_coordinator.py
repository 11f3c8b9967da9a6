"""A coordinator that cannot commit serves from memory all that Apache Kafka's does.

Some stock consumers take a refused OffsetFetch to mean that nothing is committed, and skip to the
end of the partition. Others stop fetching.
"""

from functools import partial

import pytest
import trio

from kbroker.compat.kit import request_for
from kbroker.controller.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages import initialize_share_group_state as initialize
from kbroker.wire.messages import read_share_group_state as read
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from kbroker.wire.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from kbroker.wire.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
)
from kbroker.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity
from kbroker.wire.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from kbroker.wire.messages.list_transactions import (
    ListTransactionsRequest,
    ListTransactionsResponse,
)
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from kbroker.wire.messages.offset_delete import OffsetDeleteRequest, OffsetDeleteResponse
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from kbroker.wire.messages.sync_group import SyncGroupResponse
from tests.kbroker.broker.coordinators.shards import (
    GROUP,
    commit_request,
    fetch_request,
    join_request,
    sync_request,
)
from tests.kbroker.broker.transactional import Producer

from .replacing import LEADER, NEW, OLD, create, replica, run, until_done
from .replicated import CONTROLLER, TOPIC, create_on
from .transacting import NAME, calling

INSTANCE = "instance"
UNKNOWN = "unknown"
BOTH_IN_SYNC = {"min.insync.replicas": "2", "transaction.state.log.min.isr": "2"}


async def silence_follower(cluster, topic):
    cluster.network.cut([NEW], [OLD, CONTROLLER])
    await trio.sleep(0.1)
    assert replica(cluster, OLD, topic).isr == [OLD, NEW]


async def lose_follower(cluster, topic):
    await silence_follower(cluster, topic)
    while NEW in replica(cluster, OLD, topic).isr:  # noqa: ASYNC110 (nobody tells)
        await trio.sleep(0.5)


in_each_state = pytest.mark.parametrize("stall", [silence_follower, lose_follower])
in_each_release = pytest.mark.parametrize("release", [None, "3.9"])


async def call(cluster, request, response_class, version, node_id=OLD):
    async with calling(cluster, node_id) as caller:
        return await caller.call(request, response_class, version)


async def start_member(cluster, offset):
    """Start the static member and commit `offset`. Return its id and generation."""
    joining = join_request(instance_id=INSTANCE, session_timeout_ms=100_000)
    joined = await call(cluster, joining, JoinGroupResponse, 9)
    member = (joined.member_id, joined.generation_id)
    synced = await call(cluster, sync_request(*member, instance_id=INSTANCE), SyncGroupResponse, 4)
    assert (joined.error_code, synced.error_code) == (0, 0)
    assert await commit(cluster, *member, offset) == ErrorCode.NONE
    return member


async def commit(cluster, member_id, generation, offset):
    request = commit_request(
        {0: offset}, member_id=member_id, generation_id=generation, instance_id=INSTANCE
    )
    return (
        (await call(cluster, request, OffsetCommitResponse, 8)).topics[0].partitions[0].error_code
    )


async def heartbeat(cluster, member_id, generation):
    request = HeartbeatRequest(
        group_id=GROUP, member_id=member_id, generation_id=generation, group_instance_id=INSTANCE
    )
    return (await call(cluster, request, HeartbeatResponse, 4)).error_code


async def leave(cluster, member_id):
    identity = MemberIdentity(member_id=member_id, group_instance_id=INSTANCE)
    request = LeaveGroupRequest(group_id=GROUP, members=[identity])
    left = await call(cluster, request, LeaveGroupResponse, 5)
    return left.error_code or left.members[0].error_code


async def fetch(cluster, request):
    """Return the first error code, or else the offsets."""
    (group,) = (await call(cluster, request, OffsetFetchResponse, 8)).groups
    found = [each for topic in group.topics for each in topic.partitions]
    error = max(each.error_code for each in [group, *found])
    return ErrorCode(error) if error else [each.committed_offset for each in found]


def of_consumer(*, require_stable):
    return OffsetFetchRequest(groups=[fetch_request(0)], require_stable=require_stable)


@in_each_state
@in_each_release
def test_consumers_and_tools_get_committed_offsets_without_a_write(stall, release):
    async def story(cluster):
        await create(cluster, CONSUMER_OFFSETS)
        await start_member(cluster, 5)
        log = replica(cluster, OLD, CONSUMER_OFFSETS)
        end_offset = log.log_end_offset
        await stall(cluster, CONSUMER_OFFSETS)
        for is_stable in (False, True):
            of_tool = partial(request_for.committed_offsets, require_stable=is_stable)
            assert await fetch(cluster, of_consumer(require_stable=is_stable)) == [5]
            assert await fetch(cluster, of_tool(GROUP)) == [5]
            assert await fetch(cluster, of_tool(UNKNOWN)) == []
        assert log.log_end_offset == end_offset

    run(story, release, BOTH_IN_SYNC)


@in_each_state
@in_each_release
def test_a_replaced_static_member_is_fenced_and_the_live_one_goes_on(stall, release):
    async def story(cluster):
        await create(cluster, CONSUMER_OFFSETS)
        zombie = await start_member(cluster, 1)
        live = await start_member(cluster, 2)
        await stall(cluster, CONSUMER_OFFSETS)
        joining = join_request(zombie[0], instance_id=INSTANCE)
        syncing = sync_request(*zombie, instance_id=INSTANCE)
        assert {
            await heartbeat(cluster, *zombie),
            await commit(cluster, *zombie, 99),
            await leave(cluster, zombie[0]),
            (await call(cluster, joining, JoinGroupResponse, 9)).error_code,
            (await call(cluster, syncing, SyncGroupResponse, 4)).error_code,
        } == {ErrorCode.FENCED_INSTANCE_ID}
        assert await heartbeat(cluster, *live) == ErrorCode.NONE

    run(story, release, BOTH_IN_SYNC)


@in_each_state
def test_an_unknown_group_member_or_transactional_id_is_reported_as_unknown(stall):
    async def story(cluster):
        await create(cluster, CONSUMER_OFFSETS, TRANSACTION_STATE)
        await stall(cluster, CONSUMER_OFFSETS)
        member = ConsumerGroupHeartbeatRequest(group_id=UNKNOWN, member_id="m", member_epoch=1)
        beaten = await call(cluster, member, ConsumerGroupHeartbeatResponse, 1)
        emptied = await call(
            cluster, OffsetDeleteRequest(group_id=UNKNOWN), OffsetDeleteResponse, 0
        )
        deletion = DeleteGroupsRequest(groups_names=[UNKNOWN])
        (deleted,) = (await call(cluster, deletion, DeleteGroupsResponse, 2)).results
        description = DescribeGroupsRequest(groups=[UNKNOWN])
        (described,) = (await call(cluster, description, DescribeGroupsResponse, 6)).groups
        codes = {each.error_code for each in (beaten, emptied, deleted, described)}
        assert codes == {ErrorCode.GROUP_ID_NOT_FOUND}
        request = DescribeTransactionsRequest(transactional_ids=[UNKNOWN])
        (state,) = (
            await call(cluster, request, DescribeTransactionsResponse, 0)
        ).transaction_states
        assert state.error_code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND

    run(story, None, BOTH_IN_SYNC)


@in_each_release
def test_behind_an_unreplicated_commit_only_the_new_coordinator_makes_members_wait(release):
    async def story(cluster):
        await create(cluster, CONSUMER_OFFSETS)
        member = await start_member(cluster, 5)
        await silence_follower(cluster, CONSUMER_OFFSETS)
        assert await commit(cluster, *member, 6) != ErrorCode.NONE
        assert await fetch(cluster, of_consumer(require_stable=False)) == [5]
        if release:  # the offsets of another group stay stable
            other = of_consumer(require_stable=True)
            other.groups[0].group_id = UNKNOWN
            assert await fetch(cluster, other) == [-1]
        outcomes = [
            await fetch(cluster, of_consumer(require_stable=True)),
            await heartbeat(cluster, *member),
            await commit(cluster, "zombie", member[1], 7),
            await leave(cluster, member[0]),
        ]
        assert replica(cluster, OLD, CONSUMER_OFFSETS).isr == [OLD, NEW]
        old = ["UNSTABLE_OFFSET_COMMIT", "NONE", "FENCED_INSTANCE_ID", "NONE"]
        new = ["NOT_COORDINATOR", *3 * ["COORDINATOR_NOT_AVAILABLE"]]
        assert [ErrorCode(each).name for each in outcomes] == (old if release else new)

    run(story, release)


@in_each_release
def test_a_coordinator_whose_high_watermark_trails_serves_the_state_that_it_has_loaded(release):
    async def story(cluster):
        await create(cluster)
        for topic in (CONSUMER_OFFSETS, TRANSACTION_STATE):
            await create_on(cluster, [NEW, OLD, LEADER], name=topic)
        await trio.sleep(0.5)
        producer = Producer(None, NAME)
        await until_done(cluster, NEW, producer, Producer.init)
        await call(cluster, commit_request({0: 5}), OffsetCommitResponse, 8, NEW)
        cluster.network.cut([LEADER], [OLD, NEW])
        await call(cluster, commit_request({0: 5}), OffsetCommitResponse, 8, NEW)
        async with calling(cluster, NEW) as producer.caller:
            await producer.init()
        cluster.node(NEW).kill()
        await trio.sleep(1)
        for topic in (CONSUMER_OFFSETS, TRANSACTION_STATE):
            log = replica(cluster, OLD, topic)
            assert (log.is_leader, log.high_watermark < log.log_end_offset) == (True, True)
        assert await fetch(cluster, of_consumer(require_stable=False)) == [5]
        listed = await call(cluster, ListGroupsRequest(), ListGroupsResponse, 4)
        assert [each.group_id for each in listed.groups] == [GROUP]
        description = DescribeGroupsRequest(groups=[GROUP])
        (group,) = (await call(cluster, description, DescribeGroupsResponse, 5)).groups
        assert group.group_state == "Empty"
        listed = await call(cluster, ListTransactionsRequest(), ListTransactionsResponse, 0)
        assert [each.transactional_id for each in listed.transaction_states] == [NAME]
        request = DescribeTransactionsRequest(transactional_ids=[NAME])
        (state,) = (
            await call(cluster, request, DescribeTransactionsResponse, 0)
        ).transaction_states
        assert state.transaction_state == "Empty"

    run(story, release, BOTH_IN_SYNC)


@in_each_state
def test_a_partitions_leader_reads_its_share_state_again_without_a_write(stall):
    async def start_offset(cluster, topic_id):
        part = read.PartitionData(partition=0, leader_epoch=0)
        topic = read.ReadStateData(topic_id=topic_id, partitions=[part])
        request = read.ReadShareGroupStateRequest(group_id=GROUP, topics=[topic])
        response = await call(cluster, request, read.ReadShareGroupStateResponse, 0)
        (found,) = response.results[0].partitions
        return found.error_code, found.start_offset

    async def story(cluster):
        await create(cluster, SHARE_GROUP_STATE)
        topic_id = replica(cluster, LEADER, TOPIC).topic_id
        part = initialize.PartitionData(partition=0, state_epoch=1, start_offset=7)
        topic = initialize.InitializeStateData(topic_id=topic_id, partitions=[part])
        request = initialize.InitializeShareGroupStateRequest(group_id=GROUP, topics=[topic])
        await call(cluster, request, initialize.InitializeShareGroupStateResponse, 0)
        assert await start_offset(cluster, topic_id) == (ErrorCode.NONE, 7)
        await stall(cluster, SHARE_GROUP_STATE)
        assert await start_offset(cluster, topic_id) == (ErrorCode.NONE, 7)

    run(story, None, BOTH_IN_SYNC)
