"""A group coordinator that may have been fenced uses the latest offsets, or does not respond."""

import pytest
import trio

from kbroker.common.java_order import string_hash
from kbroker.compat.kit import request_for
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from kbroker.wire.messages.delete_share_group_offsets import (
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse,
)
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from kbroker.wire.messages.offset_delete import OffsetDeleteResponse
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopic,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
)
from tests.sim.simulator.broker import ConnectionEnded
from tests.sim.simulator.cluster import simulate

from .replacing import LEADER, NEW, OLD, create, replica, run
from .replicated import CONTROLLER, TOPIC, create_on
from .several import NODES, leader, settings
from .transacting import calling

GROUP = "group"
SESSION_S = 9
SETTINGS = {"broker.session.timeout.ms": str(SESSION_S * 1000)}
SLOW_CATCH_UP = {"controller.quorum.fetch.max.bytes": "1", "offsets.commit.timeout.ms": "20"}
CLOSED = "the connection is closed"


async def commit(cluster, node_id, offset):
    """Commit an offset, as soon as the node coordinates the group."""
    request = request_for.commit(GROUP, TOPIC, {0: offset})
    async with calling(cluster, node_id) as caller:
        while True:
            response = await caller.call(request, OffsetCommitResponse, 8)
            if not response.topics[0].partitions[0].error_code:
                return
            await trio.sleep(0.05)


async def fetch(cluster, node_id, version=9, **fields):
    """Return the group's offset, its error code, or CLOSED."""
    if version < 8:
        topics = [OffsetFetchRequestTopic(name=TOPIC, partition_indexes=[0])]
        request = OffsetFetchRequest(group_id=GROUP, topics=topics, **fields)
    else:
        topic_id = cluster.node(node_id).image.topics[TOPIC].topic_id
        topics = [OffsetFetchRequestTopics(name=TOPIC, topic_id=topic_id, partition_indexes=[0])]
        group = OffsetFetchRequestGroup(group_id=GROUP, topics=topics)
        request = OffsetFetchRequest(groups=[group], **fields)
    async with calling(cluster, node_id) as caller:
        try:
            response = await caller.call(request, OffsetFetchResponse, version)
        except ConnectionEnded:
            return CLOSED
    found = response if version < 8 else response.groups[0]
    if found.error_code:
        return ErrorCode(found.error_code)
    return found.topics[0].partitions[0].committed_offset


async def begin(cluster):
    await create(cluster, CONSUMER_OFFSETS)
    await commit(cluster, OLD, 10)


@pytest.mark.parametrize(("release", "newest"), [(None, 10), ("3.9", 9)])
def test_a_cut_off_coordinator_closes_the_connection_instead_of_telling_an_old_offset(
    release, newest
):
    async def story(cluster):
        await begin(cluster)
        cluster.network.cut([OLD], [NEW, CONTROLLER])
        await commit(cluster, NEW, 20)
        for version in range(1, newest + 1):
            assert await fetch(cluster, OLD, version) == CLOSED
        assert await fetch(cluster, OLD, require_stable=True) == CLOSED
        assert await fetch(cluster, NEW) == 20

    run(story, release, SETTINGS)


def test_a_coordinator_that_was_frozen_does_not_tell_an_old_offset():
    async def story(cluster):
        await begin(cluster)
        cluster.node(OLD).pause()
        cluster.network.cut([OLD], [NEW, CONTROLLER])
        await commit(cluster, NEW, 20)
        cluster.node(OLD).resume()
        assert await fetch(cluster, OLD) == CLOSED

    run(story, more=SETTINGS)


DELETIONS = pytest.mark.parametrize(
    ("deletion", "response"),
    [
        (request_for.delete_offsets(GROUP, {TOPIC: [0]}), OffsetDeleteResponse),
        (DeleteGroupsRequest(groups_names=[GROUP]), DeleteGroupsResponse),
    ],
    ids=["offset", "group"],
)


@DELETIONS
@pytest.mark.parametrize("release", [None, "3.9"])
def test_a_cut_off_coordinator_does_not_say_that_nothing_is_left_to_delete(
    release, deletion, response
):
    async def story(cluster):
        await begin(cluster)
        async with calling(cluster, OLD) as caller:
            await caller.call(deletion, response, 0)
        await trio.sleep(1)  # 3.9 responds before the deletion is replicated
        cluster.network.cut([OLD], [NEW, CONTROLLER])
        await commit(cluster, NEW, 20)
        async with calling(cluster, OLD) as caller:
            with pytest.raises(ConnectionEnded):
                await caller.call(deletion, response, 0)
        assert await fetch(cluster, NEW) == 20

    run(story, release, SETTINGS)


@pytest.mark.parametrize(
    ("deletion", "response"),
    [
        (request_for.delete_offsets(GROUP, {TOPIC: [0]}), OffsetDeleteResponse),
        (DeleteGroupsRequest(groups_names=["b", GROUP, "c"]), DeleteGroupsResponse),
        (DeleteShareGroupOffsetsRequest(group_id=GROUP), DeleteShareGroupOffsetsResponse),
    ],
    ids=["offset", "group", "share offsets"],
)
def test_a_deletion_needs_a_proof_for_the_partition_of_each_of_its_groups(deletion, response):
    async def story(cluster):
        await cluster.ready()
        index = string_hash(GROUP) % 5
        assert index not in {abs(string_hash(name)) % 5 for name in ("b", "c", TOPIC)}
        replicas = [[OLD, NEW] if each == index else [LEADER, NEW] for each in range(5)]
        await create_on(cluster, *replicas, name=CONSUMER_OFFSETS)
        await create_on(cluster, [LEADER])
        await trio.sleep(0.5)
        cluster.network.cut([OLD], [NEW, CONTROLLER])
        await commit(cluster, NEW, 20)
        async with calling(cluster, OLD) as caller:
            with pytest.raises(ConnectionEnded):
                await caller.call(deletion, response, 0)

    run(story, more=SETTINGS | {"offsets.topic.num.partitions": "5"})


@DELETIONS
def test_a_deletion_without_a_proof_deletes_nothing(deletion, response):
    async def story(cluster):
        await begin(cluster)
        cluster.node(CONTROLLER).kill()
        cluster.network.cut([OLD], [NEW])
        await trio.sleep(2 * SESSION_S)
        async with calling(cluster, OLD) as caller:
            with pytest.raises(ConnectionEnded):
                await caller.call(deletion, response, 0)
        cluster.network.heal()
        await trio.sleep(SESSION_S)
        assert await fetch(cluster, OLD) == 10

    run(story, more=SETTINGS)


def test_a_cut_off_coordinator_does_not_respond_to_a_deletion_of_a_share_groups_offsets():
    async def story(cluster):
        await begin(cluster)
        deletion = DeleteShareGroupOffsetsRequest(group_id="shared")
        async with calling(cluster, OLD) as caller:
            response = await caller.call(deletion, DeleteShareGroupOffsetsResponse)
            assert response.error_code == ErrorCode.GROUP_ID_NOT_FOUND
            cluster.network.cut([OLD], [NEW, CONTROLLER])
            await commit(cluster, NEW, 20)
            with pytest.raises(ConnectionEnded):
                await caller.call(deletion, DeleteShareGroupOffsetsResponse)

    run(story, more=SETTINGS)


@DELETIONS
def test_a_coordinator_deletes_while_the_controller_is_down(deletion, response):
    async def story(cluster):
        await begin(cluster)
        cluster.node(CONTROLLER).kill()
        await trio.sleep(2 * SESSION_S)
        async with calling(cluster, OLD) as caller:
            await caller.call(deletion, response, 0)
        assert await fetch(cluster, OLD) == -1

    run(story, more=SETTINGS)


@pytest.mark.parametrize("release", [None, "3.9"])
def test_a_coordinator_that_was_fenced_early_tells_no_old_offset_while_it_catches_up(release):
    """Its session still lasts, and it hears the controller again, but gets one batch at a time."""

    async def story(cluster):
        await begin(cluster)
        await trio.sleep(SESSION_S)
        cluster.network.cut([OLD], [NEW, CONTROLLER])
        for _ in range(3):  # each restart adds batches before the one that fences OLD
            cluster.node(LEADER).kill()
            cluster.node(LEADER).start()
            await trio.sleep(0.3)
        cluster.network.reset(OLD)
        await commit(cluster, NEW, 20)
        cluster.network.heal()
        cluster.network.slow([OLD], [CONTROLLER], 0.1)
        answers = set()
        while replica(cluster, OLD, CONSUMER_OFFSETS).is_leader:
            answers.add(await fetch(cluster, OLD))
        assert answers - {ErrorCode.NOT_COORDINATOR} == {CLOSED}

    run(story, release, SETTINGS | SLOW_CATCH_UP)


def test_a_request_that_waits_while_the_coordinator_learns_of_its_successor_gets_no_error():
    async def story(cluster):
        async def heal():
            await trio.sleep(0.2)
            cluster.network.heal()

        await begin(cluster)
        cluster.network.cut([OLD], [NEW, CONTROLLER])
        await commit(cluster, NEW, 20)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(heal)
            assert await fetch(cluster, OLD) == CLOSED
        assert not replica(cluster, OLD, CONSUMER_OFFSETS).is_leader

    run(story, more=SETTINGS | {"offsets.commit.timeout.ms": "30000"})


@pytest.mark.parametrize("replicas", [[OLD], [OLD, NEW]], ids=["alone", "replicated"])
def test_offsets_are_committed_and_fetched_while_the_controller_is_down(replicas):
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, replicas, name=CONSUMER_OFFSETS)
        await create_on(cluster, [LEADER])
        await trio.sleep(0.5)
        cluster.node(CONTROLLER).kill()
        await trio.sleep(2 * SESSION_S)
        await commit(cluster, OLD, 10)
        assert await fetch(cluster, OLD) == 10

    run(story, more=SETTINGS)


def test_a_coordinator_with_a_session_responds_without_a_write_or_its_follower():
    async def story(cluster):
        await begin(cluster)
        await trio.sleep(2 * SESSION_S)
        log = replica(cluster, OLD, CONSUMER_OFFSETS)
        end_offset = log.log_end_offset
        cluster.node(NEW).pause()
        assert await fetch(cluster, OLD) == 10
        assert log.log_end_offset == end_offset

    run(story, more=SETTINGS)


def test_a_request_that_waits_for_a_proof_gets_its_response_when_the_controller_returns():
    async def story(cluster):
        await begin(cluster)
        cluster.network.cut([OLD], [NEW])
        cluster.node(CONTROLLER).kill()
        await trio.sleep(0.5)
        cluster.node(CONTROLLER).start()
        assert await fetch(cluster, OLD) == 10
        log = replica(cluster, OLD, CONSUMER_OFFSETS)
        assert log.high_watermark < log.log_end_offset

    run(story, more=SETTINGS | {"offsets.commit.timeout.ms": "5000"})


def test_a_new_leader_follows_the_metadata_only_once_it_has_committed_in_its_epoch():
    """Until then, it may not have applied the record with which its predecessor fenced it."""

    async def story(cluster):
        await cluster.ready()
        old = await leader(cluster, 1)
        one, other = (node for node in cluster.nodes if node is not old)
        cluster.network.slow([one.id], [other.id], 0.05)
        old.kill()
        # No event announces an election, so this polls in virtual time.
        while not (one.raft.is_leader or other.raft.is_leader):  # noqa: ASYNC110
            await trio.sleep(0.01)
        controller = (one if one.raft.is_leader else other)._parts.controller
        assert controller.has_quorum
        assert not controller.follows_metadata
        await trio.sleep(1)
        assert controller.follows_metadata

    simulate(story, nodes=NODES, settings=settings, limit_s=60)
