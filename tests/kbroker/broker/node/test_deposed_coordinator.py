"""A replaced coordinator that does not know it yet gives no harmful response from memory."""

import pytest
import trio

from kbroker.broker.coordinators.runtime.proof import UNCOMMITTED_PROOFS_MAX
from kbroker.compat.kit import request_for
from kbroker.controller.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages import initialize_share_group_state as initialize
from kbroker.wire.messages import read_share_group_state as read
from kbroker.wire.messages import read_share_group_state_summary as summary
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
from kbroker.wire.messages.init_producer_id import InitProducerIdResponse
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from kbroker.wire.messages.offset_delete import OffsetDeleteRequest, OffsetDeleteResponse
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from kbroker.wire.messages.share_group_heartbeat import (
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
)
from kbroker.wire.messages.streams_group_heartbeat import (
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
)
from kbroker.wire.messages.sync_group import SyncGroupResponse
from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitResponse
from kbroker.wire.response_errors import error_codes
from tests.kbroker.broker.coordinators.shards import (
    GROUP,
    commit_request,
    fetch_request,
    join_request,
    sync_request,
)
from tests.kbroker.broker.transactional import EXPLICIT, Producer
from tests.sim.cluster import simulate

from .replacing import (
    LEADER,
    NEW,
    OLD,
    add,
    add_offsets,
    replace_coordinator,
    until_done,
    verify,
)
from .replicated import CONTROLLER, TOPIC, create_on
from .transacting import LIMIT_S, NAME, calling, settings

REDIRECTS = {ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.NOT_COORDINATOR}
INSTANCE = "instance"
LATER = "later"  # a group that only the new coordinator knows


def run(story, release=None):
    def settings_of(node_id):
        return {
            **settings(node_id),
            "group.initial.rebalance.delay.ms": "0",
            "offsets.commit.timeout.ms": "500",
            "request.timeout.ms": "4000",
            **({"kbroker.release": release} if release else {}),
        }

    simulate(story, nodes=CONTROLLER, settings=settings_of, limit_s=LIMIT_S)


def replica(cluster, node_id, topic):
    return next(each for each in cluster.node(node_id).partitions if each.topic == topic)


async def call(cluster, node_id, request, response_class, version):
    async with calling(cluster, node_id) as caller:
        return await caller.call(request, response_class, version)


async def create(cluster, topic):
    await cluster.ready()
    await create_on(cluster, [OLD, NEW], name=topic)
    await create_on(cluster, [LEADER])
    await trio.sleep(0.5)


async def depose(cluster, topic):
    cluster.network.cut([OLD], [NEW, CONTROLLER])
    while not replica(cluster, NEW, topic).is_leader:  # noqa: ASYNC110 (nobody tells)
        await trio.sleep(0.5)
    await trio.sleep(0.5)
    assert replica(cluster, OLD, topic).is_leader


# --- transactions


async def recover(producer):
    request = producer.init_request(producer=(producer.id, producer.epoch))
    return ErrorCode((await producer.caller.call(request, InitProducerIdResponse, 5)).error_code)


async def end_in_epoch(producer):
    return await producer.end(version=EXPLICIT)


async def describe(producer):
    return ErrorCode((await producer.state()).error_code)


PRODUCER_REQUESTS = [add, add_offsets, verify, end_in_epoch, Producer.end]


async def codes_at(cluster, node_id, producer, requests):
    async with calling(cluster, node_id) as producer.caller:
        return {ask.__name__: await ask(producer) for ask in requests}


@pytest.mark.parametrize("release", [None, "3.9"])
def test_a_deposed_coordinator_does_not_fence_the_newest_producer(release):
    requests = PRODUCER_REQUESTS[: -1 if release else None]

    async def story(cluster):
        await create(cluster, TRANSACTION_STATE)
        known, unknown = Producer(None, NAME), Producer(None, "unknown")
        await until_done(cluster, OLD, known, Producer.init)
        await replace_coordinator(cluster)
        for producer, last in ((known, recover), (unknown, describe)):
            await until_done(cluster, NEW, producer, Producer.init)
            codes = await codes_at(cluster, OLD, producer, [*requests, last])
            assert codes == dict.fromkeys(codes, ErrorCode.COORDINATOR_NOT_AVAILABLE)

    run(story, release)


def test_a_deposed_coordinator_does_not_refuse_a_transaction_that_began_after_it():
    async def story(cluster):
        await create(cluster, TRANSACTION_STATE)
        producer = Producer(None, NAME)
        await until_done(cluster, OLD, producer, Producer.init)
        await replace_coordinator(cluster)
        await until_done(cluster, NEW, producer, add)
        codes = await codes_at(cluster, OLD, producer, [verify, end_in_epoch, Producer.end])
        assert codes == dict.fromkeys(codes, ErrorCode.COORDINATOR_NOT_AVAILABLE)

    run(story)


def test_a_fenced_producer_gets_kafkas_error_without_a_write():
    async def story(cluster):
        await create(cluster, TRANSACTION_STATE)
        zombie = Producer(None, NAME)
        await until_done(cluster, OLD, zombie, Producer.init)
        await until_done(cluster, OLD, Producer(None, NAME), Producer.init)
        log = replica(cluster, OLD, TRANSACTION_STATE)
        end_offset = log.log_end_offset
        codes = await codes_at(cluster, OLD, zombie, [*PRODUCER_REQUESTS, recover])
        assert codes == dict.fromkeys(codes, ErrorCode.PRODUCER_FENCED)
        assert log.log_end_offset == end_offset

    run(story)


def test_many_requests_at_once_share_their_proofs_and_do_not_grow_a_deposed_coordinators_log():
    async def refusals(cluster):
        codes = set()

        async def ask():
            producer = Producer(None, "unknown")
            codes.update((await codes_at(cluster, OLD, producer, [add])).values())

        async with trio.open_nursery() as nursery:
            for _ in range(5 * UNCOMMITTED_PROOFS_MAX):
                nursery.start_soon(ask)
        return codes

    async def story(cluster):
        await create(cluster, TRANSACTION_STATE)
        await until_done(cluster, OLD, Producer(None, NAME), Producer.init)
        assert await refusals(cluster) == {ErrorCode.INVALID_PRODUCER_ID_MAPPING}
        await replace_coordinator(cluster)
        for _ in range(2):
            assert await refusals(cluster) == {ErrorCode.COORDINATOR_NOT_AVAILABLE}
        log = replica(cluster, OLD, TRANSACTION_STATE)
        assert log.log_end_offset - log.high_watermark == UNCOMMITTED_PROOFS_MAX

    run(story)


def test_a_request_beyond_the_limit_of_proofs_does_not_share_one_from_before_its_decision():
    async def ask(cluster):
        codes = await codes_at(cluster, OLD, Producer(None, "unknown"), [add])
        assert codes == {"add": ErrorCode.INVALID_PRODUCER_ID_MAPPING}

    async def story(cluster):
        await create(cluster, TRANSACTION_STATE)
        log = replica(cluster, OLD, TRANSACTION_STATE)
        cluster.network.cut([OLD], [NEW])
        async with trio.open_nursery() as nursery:
            for _ in range(UNCOMMITTED_PROOFS_MAX + 3):
                nursery.start_soon(ask, cluster)
            await trio.sleep(0.1)
            assert log.log_end_offset == UNCOMMITTED_PROOFS_MAX
            cluster.network.heal()
        assert log.high_watermark == UNCOMMITTED_PROOFS_MAX + 1

    run(story)


def test_the_unknown_ids_of_one_description_share_a_proof_that_known_ids_do_not_need():
    unknown = [f"unknown{number}" for number in range(20)]

    async def codes(cluster):
        request = DescribeTransactionsRequest(transactional_ids=[*unknown, NAME])
        response = await call(cluster, OLD, request, DescribeTransactionsResponse, 0)
        states = response.transaction_states
        assert [each.transactional_id for each in states] == request.transactional_ids
        return {each.error_code for each in states[:-1]}, states[-1].error_code

    async def story(cluster):
        await create(cluster, TRANSACTION_STATE)
        await until_done(cluster, OLD, Producer(None, NAME), Producer.init)
        log = replica(cluster, OLD, TRANSACTION_STATE)
        end_offset = log.log_end_offset
        assert await codes(cluster) == ({ErrorCode.TRANSACTIONAL_ID_NOT_FOUND}, ErrorCode.NONE)
        assert log.log_end_offset == end_offset + 1
        await replace_coordinator(cluster)
        assert await codes(cluster) == ({ErrorCode.COORDINATOR_NOT_AVAILABLE}, ErrorCode.NONE)

    run(story)


# --- groups


async def start_member(cluster, node_id, offset):
    """Start the static member and commit `offset`. Return its id and generation."""
    joined = await call(cluster, node_id, join_request(instance_id=INSTANCE), JoinGroupResponse, 9)
    member = (joined.member_id, joined.generation_id)
    synced = await call(
        cluster, node_id, sync_request(*member, instance_id=INSTANCE), SyncGroupResponse, 4
    )
    assert (joined.error_code, synced.error_code) == (0, 0)
    assert await commit(cluster, node_id, *member, offset) == ErrorCode.NONE
    return member


async def commit(cluster, node_id, member_id, generation, offset):
    request = commit_request(
        {0: offset}, member_id=member_id, generation_id=generation, instance_id=INSTANCE
    )
    response = await call(cluster, node_id, request, OffsetCommitResponse, 8)
    return response.topics[0].partitions[0].error_code


async def fetch(cluster, node_id, *, require_stable):
    """Return the error code, or else the offset in a list."""
    request = OffsetFetchRequest(groups=[fetch_request(0)], require_stable=require_stable)
    (group,) = (await call(cluster, node_id, request, OffsetFetchResponse, 8)).groups
    return group.error_code or [group.topics[0].partitions[0].committed_offset]


async def member_codes(cluster, node_id, member_id, generation):
    """Send each request of the static member, and return the error codes."""
    heartbeat = HeartbeatRequest(
        group_id=GROUP, member_id=member_id, generation_id=generation, group_instance_id=INSTANCE
    )
    identity = MemberIdentity(member_id=member_id, group_instance_id=INSTANCE)
    codes = [
        (await call(cluster, node_id, *each)).error_code
        for each in [
            (heartbeat, HeartbeatResponse, 4),
            (join_request(member_id, instance_id=INSTANCE), JoinGroupResponse, 9),
            (sync_request(member_id, generation, instance_id=INSTANCE), SyncGroupResponse, 4),
        ]
    ]
    leave = LeaveGroupRequest(group_id=GROUP, members=[identity])
    left = await call(cluster, node_id, leave, LeaveGroupResponse, 5)
    codes.append(left.error_code or left.members[0].error_code)
    return [*codes, await commit(cluster, node_id, member_id, generation, 99)]


@pytest.mark.parametrize("release", [None, "3.9"])
def test_only_the_real_coordinator_fences_a_static_member_and_tells_offsets(release):
    async def story(cluster):
        await create(cluster, CONSUMER_OFFSETS)
        zombie = await start_member(cluster, OLD, 1)
        await depose(cluster, CONSUMER_OFFSETS)
        live = await start_member(cluster, NEW, 2)
        assert set(await member_codes(cluster, OLD, *live)) <= REDIRECTS
        assert set(await member_codes(cluster, NEW, *zombie)) == {ErrorCode.FENCED_INSTANCE_ID}
        for is_stable in (False, True):
            assert await fetch(cluster, OLD, require_stable=is_stable) == ErrorCode.NOT_COORDINATOR
            assert await fetch(cluster, NEW, require_stable=is_stable) == [2]

    run(story, release)


def test_a_deposed_coordinator_does_not_deny_a_group_or_a_member_of_any_type():
    member = {"group_id": LATER, "member_id": "member", "member_epoch": 1}

    async def codes_of(cluster, node_id):
        other_protocol = join_request(protocol_type="connect")
        codes = [
            (await call(cluster, node_id, *each)).error_code
            for each in [
                (ConsumerGroupHeartbeatRequest(**member), ConsumerGroupHeartbeatResponse, 1),
                (ShareGroupHeartbeatRequest(**member), ShareGroupHeartbeatResponse, 1),
                (StreamsGroupHeartbeatRequest(**member), StreamsGroupHeartbeatResponse, 0),
                (OffsetDeleteRequest(group_id=LATER), OffsetDeleteResponse, 0),
                (other_protocol, JoinGroupResponse, 9),
            ]
        ]
        deletion = DeleteGroupsRequest(groups_names=[LATER])
        deleted = await call(cluster, node_id, deletion, DeleteGroupsResponse, 2)
        description = DescribeGroupsRequest(groups=[LATER])
        described = await call(cluster, node_id, description, DescribeGroupsResponse, 6)
        return {*codes, deleted.results[0].error_code, described.groups[0].error_code}

    async def story(cluster):
        await create(cluster, CONSUMER_OFFSETS)
        joining = join_request(instance_id=INSTANCE, session_timeout_ms=100_000)
        await call(cluster, OLD, joining, JoinGroupResponse, 9)
        assert not await codes_of(cluster, OLD) & {ErrorCode.NONE, *REDIRECTS}
        await depose(cluster, CONSUMER_OFFSETS)
        assert await codes_of(cluster, OLD) == {ErrorCode.COORDINATOR_NOT_AVAILABLE}

    run(story)


@pytest.mark.parametrize(("replicas", "proofs"), [([OLD], 0), ([OLD, NEW], 1)])
def test_heartbeats_and_commits_need_no_proof_and_a_single_replica_never_does(replicas, proofs):
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, replicas, name=CONSUMER_OFFSETS)
        await create_on(cluster, [LEADER])
        await trio.sleep(0.5)
        member_id, generation = await start_member(cluster, OLD, 1)
        log = replica(cluster, OLD, CONSUMER_OFFSETS)
        end_offset = log.log_end_offset
        heartbeat = HeartbeatRequest(group_id=GROUP, member_id=member_id, generation_id=generation)
        assert not (await call(cluster, OLD, heartbeat, HeartbeatResponse, 4)).error_code
        assert not await commit(cluster, OLD, member_id, generation, 2)
        assert log.log_end_offset == end_offset + 1
        assert await fetch(cluster, OLD, require_stable=True) == [2]
        assert log.log_end_offset == end_offset + 1 + proofs

    run(story)


async def fetch_all(cluster, node_id, group_id=GROUP, *, require_stable=False):
    """Ask as a lag monitor does. Return the error code, or else the offsets."""
    request = request_for.committed_offsets(group_id, require_stable=require_stable)
    (group,) = (await call(cluster, node_id, request, OffsetFetchResponse, 8)).groups
    offsets = [each.committed_offset for topic in group.topics for each in topic.partitions]
    return group.error_code or offsets


@pytest.mark.parametrize("release", [None, "3.9"])
def test_a_lag_monitor_writes_nothing_and_is_served_while_a_follower_is_silent(release):
    async def story(cluster):
        await create(cluster, CONSUMER_OFFSETS)
        await call(cluster, OLD, commit_request({0: 1}), OffsetCommitResponse, 8)
        log = replica(cluster, OLD, CONSUMER_OFFSETS)
        cluster.network.cut([NEW], [OLD, CONTROLLER])
        assert await fetch_all(cluster, OLD) == [1]
        assert (log.log_end_offset, log.isr) == (1, [OLD, NEW])

    run(story, release)


def test_a_deposed_coordinator_lists_no_stable_offsets_and_none_of_a_group_that_it_lacks():
    async def story(cluster):
        await create(cluster, CONSUMER_OFFSETS)
        await call(cluster, OLD, commit_request({0: 1}), OffsetCommitResponse, 8)
        assert await fetch_all(cluster, OLD, LATER) == []
        await depose(cluster, CONSUMER_OFFSETS)
        assert await fetch_all(cluster, OLD, LATER) == ErrorCode.NOT_COORDINATOR
        assert await fetch_all(cluster, OLD, require_stable=True) == ErrorCode.NOT_COORDINATOR

    run(story)


@pytest.mark.parametrize("release", [None, "3.9"])
@pytest.mark.parametrize("is_deposed", [False, True])
@pytest.mark.parametrize("api", ["JoinGroup", "SyncGroup"])
def test_only_the_real_coordinator_fences_a_member_whose_request_is_parked(
    api, is_deposed, release
):
    codes = []

    def joining(instance_id, member_id=""):
        return join_request(member_id, instance_id=instance_id, session_timeout_ms=100_000)

    async def join(cluster, *member):
        return await call(cluster, OLD, joining(*member), JoinGroupResponse, 9)

    async def park(cluster):
        response = await join(cluster, INSTANCE)
        if api == "SyncGroup":
            request = sync_request(response.member_id, response.generation_id, instance_id=INSTANCE)
            response = await call(cluster, OLD, request, SyncGroupResponse, 4)
        codes.append(response.error_code)

    async def story(cluster):
        await create(cluster, CONSUMER_OFFSETS)
        leader = await join(cluster, "leader")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(park, cluster)
            await trio.sleep(0.1)
            if api == "SyncGroup":
                await join(cluster, "leader", leader.member_id)
            if is_deposed:
                await depose(cluster, CONSUMER_OFFSETS)
            await trio.sleep(0.1)
            assert not codes
            nursery.start_soon(join, cluster, INSTANCE)
            await trio.sleep(1)
            nursery.cancel_scope.cancel()

    run(story, release)
    fenced = ErrorCode.FENCED_INSTANCE_ID
    assert codes == [ErrorCode.COORDINATOR_NOT_AVAILABLE if is_deposed else fenced]


def test_only_the_real_coordinator_refuses_the_member_of_a_transactional_commit():
    async def codes(cluster, node_id, producer, member):
        member_id, generation = member
        request = producer.commit_request(
            GROUP, TOPIC, {0: 5}, metadata="", generation=generation, member=member_id
        )
        request.group_instance_id = INSTANCE
        return error_codes(await call(cluster, node_id, request, TxnOffsetCommitResponse, 5))

    async def story(cluster):
        await create(cluster, CONSUMER_OFFSETS)
        await create_on(cluster, [LEADER], name=TRANSACTION_STATE)
        producer = Producer(None, NAME)
        await until_done(cluster, LEADER, producer, Producer.init)
        zombie = await start_member(cluster, OLD, 1)
        await depose(cluster, CONSUMER_OFFSETS)
        live = await start_member(cluster, NEW, 2)
        assert await codes(cluster, OLD, producer, live) == [ErrorCode.COORDINATOR_NOT_AVAILABLE]
        assert await codes(cluster, NEW, producer, zombie) == [ErrorCode.FENCED_INSTANCE_ID]
        assert await codes(cluster, NEW, producer, live) == []

    run(story)


def test_with_too_few_replicas_in_sync_only_unstable_offsets_can_be_fetched():
    async def story(cluster):
        await create(cluster, CONSUMER_OFFSETS)
        request = commit_request({0: 1})
        await call(cluster, OLD, request, OffsetCommitResponse, 8)
        cluster.network.cut([NEW], [OLD, CONTROLLER])
        log = replica(cluster, OLD, CONSUMER_OFFSETS)
        while NEW in log.isr:  # noqa: ASYNC110 (nobody tells)
            await trio.sleep(0.5)
        assert await fetch(cluster, OLD, require_stable=False) == [1]
        assert await fetch(cluster, OLD, require_stable=True) == ErrorCode.NOT_COORDINATOR
        assert log.log_end_offset == 1

    def settings_of(node_id):
        return {**settings(node_id), "min.insync.replicas": "2"}

    simulate(story, nodes=CONTROLLER, settings=settings_of, limit_s=LIMIT_S)


# --- share state


def topic_id(cluster):
    return replica(cluster, LEADER, TOPIC).topic_id


async def start_at(cluster, node_id, offset):
    part = initialize.PartitionData(partition=0, state_epoch=offset, start_offset=offset)
    topic = initialize.InitializeStateData(topic_id=topic_id(cluster), partitions=[part])
    request = initialize.InitializeShareGroupStateRequest(group_id=GROUP, topics=[topic])
    await call(cluster, node_id, request, initialize.InitializeShareGroupStateResponse, 0)


@pytest.mark.parametrize("is_known", [False, True])
def test_a_deposed_share_coordinator_neither_denies_state_nor_returns_an_old_one(is_known):
    async def state(cluster, node_id):
        part = read.PartitionData(partition=0, leader_epoch=0)
        topic = read.ReadStateData(topic_id=topic_id(cluster), partitions=[part])
        request = read.ReadShareGroupStateRequest(group_id=GROUP, topics=[topic])
        response = await call(cluster, node_id, request, read.ReadShareGroupStateResponse, 0)
        return response.results[0].partitions[0]

    async def story(cluster):
        await create(cluster, SHARE_GROUP_STATE)
        if is_known:
            await start_at(cluster, OLD, 1)
        assert bool((await state(cluster, OLD)).error_code) is not is_known
        await depose(cluster, SHARE_GROUP_STATE)
        await start_at(cluster, NEW, 2)
        assert (await state(cluster, NEW)).start_offset == 2
        assert (await state(cluster, OLD)).error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE

    run(story)


def test_a_share_groups_lag_is_described_without_a_write_while_a_follower_is_silent():
    async def story(cluster):
        await create(cluster, SHARE_GROUP_STATE)
        await start_at(cluster, OLD, 1)
        cluster.network.cut([NEW], [OLD, CONTROLLER])
        parts = [summary.PartitionData(partition=0)]
        topic = summary.ReadStateSummaryData(topic_id=topic_id(cluster), partitions=parts)
        request = summary.ReadShareGroupStateSummaryRequest(group_id=GROUP, topics=[topic])
        response = await call(cluster, OLD, request, summary.ReadShareGroupStateSummaryResponse, 0)
        (found,) = response.results[0].partitions
        assert (found.error_code, found.start_offset) == (ErrorCode.NONE, 1)
        assert replica(cluster, OLD, SHARE_GROUP_STATE).log_end_offset == 1

    run(story)
