"""Share groups on three simulated brokers, whose replicas move and whose nodes fall silent."""

from contextlib import AsyncExitStack, asynccontextmanager

import pytest
import trio

from kbroker.broker.coordinators.share.apis import INITIALIZE, SUMMARY
from kbroker.controller.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages import alter_share_group_offsets as alter
from kbroker.wire.messages import describe_share_group_offsets as describe
from kbroker.wire.messages.initialize_share_group_state import PartitionData
from kbroker.wire.messages.read_share_group_state_summary import PartitionData as Summarized
from tests.kbroker.broker.node.replicated import (
    CONTROLLER,
    apart,
    create_on,
    led,
    partition,
    produce,
    reassign,
)
from tests.kbroker.broker.node.transacting import calling
from tests.sim.clients.share_session import ACCEPT, REJECT
from tests.sim.simulator.cluster import PORT, simulate

from .share_group import SETTINGS, ShareGroup

SESSION_S = 3  # after which a silent broker is fenced
PROMPT_S = SESSION_S + 2
SHORT_SESSIONS = {
    "broker.session.timeout.ms": str(SESSION_S * 1000),
    "broker.heartbeat.interval.ms": "500",
}


def run(story, settings=()):
    own = SETTINGS | SHORT_SESSIONS | dict(settings)
    simulate(story, nodes=CONTROLLER, settings=lambda node_id: apart(node_id) | own)


@asynccontextmanager
async def groups_on(cluster, *names, topic, state):
    """Place the partitions of "t" and of the share state. Broker 1 coordinates the groups."""
    await cluster.ready()
    await create_on(cluster, *topic)
    await create_on(cluster, *state, name=SHARE_GROUP_STATE)
    await create_on(cluster, [1], name=CONSUMER_OFFSETS)
    await trio.sleep(0.5)

    def connect():
        return cluster.here.open_stream(cluster.node(1).name, PORT)

    async with AsyncExitStack() as stack:
        yield [
            ShareGroup(await stack.enter_async_context(calling(cluster, 1)), connect, name)
            for name in names
        ]


async def join_with_queue(cluster, group, replicas):
    """Create the queue "dlq.t" on `replicas`, and join the group with it."""
    await create_on(cluster, replicas, name="dlq.t")
    key = "errors.deadletterqueue."
    await group.configure({key + "group.enable": "true"}, ResourceType.TOPIC, "dlq.t")
    await group.join({key + "topic.name": "dlq.t"})


async def reset(group, indexes, offset):
    """Set start offsets, and return the partitions for which that fails."""
    parts = [
        alter.AlterShareGroupOffsetsRequestPartition(partition_index=each, start_offset=offset)
        for each in indexes
    ]
    topics = [alter.AlterShareGroupOffsetsRequestTopic(topic_name="t", partitions=parts)]
    response = await group.call(
        alter.AlterShareGroupOffsetsRequest(group_id=group.name, topics=topics)
    )
    return [each.partition_index for each in response.responses[0].partitions if each.error_code]


async def start_offsets(group):
    wanted = describe.DescribeShareGroupOffsetsRequestGroup(group_id=group.name, topics=None)
    response = await group.call(describe.DescribeShareGroupOffsetsRequest(groups=[wanted]))
    return [each.start_offset for each in response.groups[0].topics[0].partitions]


def test_locks_and_the_position_stay_when_a_reassignment_keeps_the_leader():
    async def story(cluster):
        async with groups_on(cluster, "g", "new", topic=[[1, 2]], state=[[1]]) as (group, new):
            await group.join()
            await new.join({"share.auto.offset.reset": "latest"})
            await produce(cluster, 1, *[b"old"] * 5)
            holder, waiting = await group.session(), await new.session()
            assert (await holder.fetch(), await waiting.fetch()) == ([(0, 4, 1)], [])
            await produce(cluster, 1, *[b"new"] * 15)
            assert await reassign(cluster, 1, [1, 3]) is ErrorCode.NONE
            await trio.sleep(2)
            assert list((await partition(cluster, 1)).replicas) == [1, 3]
            assert await (await group.session("other")).fetch() == [(5, 19, 1)]
            await holder.acknowledge((0, 4, ACCEPT))
            assert await waiting.fetch() == [(5, 19, 1)]

    run(story)


def test_all_groups_go_on_as_soon_as_a_silent_share_coordinator_is_replaced():
    async def story(cluster):
        async with groups_on(cluster, *"abcdef", topic=[[1]], state=[[2, 3, 1]]) as groups:
            await produce(cluster, 1, b"v")
            sessions = []
            for group in groups:
                await group.join()
                sessions.append(await group.session())
                assert await sessions[-1].fetch() == [(0, 0, 1)]
            cluster.node(2).pause()
            with trio.fail_after(PROMPT_S):
                async with trio.open_nursery() as nursery:
                    for session in sessions:
                        nursery.start_soon(session.acknowledge, (0, 0, ACCEPT))
            assert [await each.lag() for each in groups] == [0] * 6

    run(story)


def test_a_reset_that_partly_fails_keeps_the_offsets_that_it_confirmed():
    async def story(cluster):
        state = [[1, 3], [2, 3]]
        async with groups_on(cluster, "g", topic=[[1]] * 6, state=state) as (group,):
            cluster.node(2).pause()
            with trio.fail_after(PROMPT_S):
                failed = await reset(group, range(6), 7)
            assert 0 < len(failed) < 6
            assert await reset(group, failed, 7) == []
            await group.join()
            await trio.sleep(1)
            assert await start_offsets(group) == [7] * 6

    run(story)


def test_a_late_request_of_a_failed_share_offset_reset_cannot_undo_the_next_reset():
    async def story(cluster):
        async with groups_on(cluster, "g", topic=[[1]], state=[[2, 1, 3]]) as (group,):
            assert await reset(group, [0], 1) == []
            topic_id = cluster.node(1).image.topics["t"].topic_id
            cluster.node(2).pause()
            assert await reset(group, [0], 3) == [0]
            await trio.sleep(1)
            summary = await group.call(SUMMARY.request("g", {(topic_id, 0): Summarized()}))
            epoch = summary.results[0].partitions[0].state_epoch
            assert await reset(group, [0], 7) == []
            late = PartitionData(state_epoch=epoch, start_offset=3)
            await group.call(INITIALIZE.request("g", {(topic_id, 0): late}))
            assert await start_offsets(group) == [7]

    run(story)


def test_dead_letters_and_the_lag_do_not_wait_for_a_replaced_leader():
    async def story(cluster):
        async with groups_on(cluster, "g", "h", topic=[[1, 3], [2, 3]], state=[[1]]) as groups:
            group, observed = groups
            await join_with_queue(cluster, group, [2, 3, 1])
            await produce(cluster, 1, b"v")
            await produce(cluster, 2, b"v", b"v", index=1)
            assert await reset(observed, [1], 0) == []
            session = await group.session()
            await session.fetch()
            await trio.sleep(1)
            cluster.node(2).pause()
            with trio.fail_after(PROMPT_S):
                await session.acknowledge((0, 0, REJECT))
                assert await observed.lag() == 2
                await trio.sleep(1.5)
                assert await group.lag() == 0
            async with calling(cluster, 3) as leader:
                assert await leader.fetch("dlq.t", 0)

    run(story)


def test_a_rejection_that_is_stored_only_after_an_outage_still_becomes_a_dead_letter():
    async def story(cluster):
        async with groups_on(cluster, "g", topic=[[1]], state=[[2]]) as (group,):
            await join_with_queue(cluster, group, [1])
            await produce(cluster, 1, b"v")
            session = await group.session()
            await session.fetch()
            cluster.node(2).pause()
            with pytest.raises(RequestError, match="COORDINATOR_NOT_AVAILABLE"):
                await session.acknowledge((0, 0, REJECT))
            assert await group.records("dlq.t") == []
            cluster.node(2).resume()
            await trio.sleep(PROMPT_S)
            assert (len(await group.records("dlq.t")), await group.lag()) == (1, 0)

    run(story)


def test_a_share_group_with_latest_ignores_the_stale_high_watermark_of_a_new_leader():
    async def story(cluster):
        async with groups_on(cluster, "g", topic=[[2, 1, 3]], state=[[1]]) as (group,):
            await group.join({"share.auto.offset.reset": "latest"})
            await produce(cluster, 2, b"old", b"old")
            # Broker 1 has the records and will not hear that they are committed. Nor can it commit
            # them itself while broker 3 cannot reach it.
            cluster.network.cut([1], [2, 3])
            cluster.node(2).kill()
            await led(cluster, 1, by=1)
            (replica,) = [each for each in cluster.node(1).partitions if each.topic == "t"]
            assert (replica.high_watermark, replica.log_end_offset) == (0, 2)
            session = await group.session()
            assert await session.fetch() == []
            cluster.network.heal()
            assert await session.fetch(max_wait_ms=10_000) == []
            await produce(cluster, 1, b"new")
            assert await session.fetch() == [(2, 2, 1)]

    run(story)


def test_share_state_is_not_pruned_before_the_snapshot_that_replaces_it_is_committed():
    async def story(cluster):
        async with groups_on(cluster, "g", topic=[[1]], state=[[1, 2]]) as (group,):
            await group.join()
            await produce(cluster, 1, b"v")
            session = await group.session()
            await session.fetch()
            await trio.sleep(1)
            (state,) = [e for e in cluster.node(1).partitions if e.topic == SHARE_GROUP_STATE]
            snapshot_offset = state.log_end_offset - 1
            cluster.node(2).pause()
            async with trio.open_nursery() as nursery:
                nursery.start_soon(session.acknowledge, (0, 0, ACCEPT))
                await trio.sleep(1.5)
                assert state.high_watermark == snapshot_offset + 1 < state.log_end_offset
                assert state.log_start_offset <= snapshot_offset
                cluster.node(2).resume()
            await trio.sleep(1)
            assert state.log_start_offset > snapshot_offset

    settings = {
        "share.coordinator.snapshot.update.records.per.snapshot": "0",
        "share.coordinator.state.topic.prune.interval.ms": "300",
    }
    run(story, settings)
