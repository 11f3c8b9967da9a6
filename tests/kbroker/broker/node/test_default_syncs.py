"""With default settings, a power loss takes nothing that was acknowledged with acks=all."""

from random import Random

import pytest
import trio

from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from kbroker.wire.messages.offset_fetch import OffsetFetchResponse
from kbroker.wire.messages.produce import ProduceResponse
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.cluster import simulate

from . import damaged
from .damaged import BIG, FOLDER, A, B, assert_whole, filled, replica, start, state
from .replicated import ALL, LEADER, TOPIC, ask, create, latest, led, produce, values_of
from .transacting import calling

SLOW_S = 2.0
NO_SYNC = {"kbroker.log.sync": "false"}


def alone(story, settings=None):
    settings = {"offsets.topic.num.partitions": "1", **(settings or {})}
    simulate(story, settings=lambda _: settings)


async def created(cluster, configs=None):
    await cluster.ready()
    await create(cluster, replicas=1, configs=configs)
    await produce(cluster, 1, b"first")
    await trio.sleep(1)
    return cluster.node(1)


def lose_unsynced_records(node, *folders):
    """Cut the power so that it takes all unsynced bytes of the first segment in each folder."""
    for folder in folders:
        node.disk.doom(f"{folder}/{0:020}.log")
    node.lose_power(Random(1))


@pytest.mark.parametrize(("settings", "is_kept"), [({}, True), (NO_SYNC, False)])
def test_records_and_offsets_survive_a_power_loss_unless_syncing_is_off(settings, is_kept):
    async def story(cluster):
        node = await created(cluster)
        find = FindCoordinatorRequest(coordinator_keys=["g"])
        await ask(cluster, 1, find, FindCoordinatorResponse)
        await trio.sleep(1)
        assert (await produce(cluster, 1, b"second")).error_code == 0
        commit = request_for.commit("g", TOPIC, {0: 2}, topic_id=replica(cluster, 1).topic_id)
        response = await ask(cluster, 1, commit, OffsetCommitResponse)
        assert response.topics[0].partitions[0].error_code == 0

        lose_unsynced_records(node, FOLDER, "/data/__consumer_offsets-0")
        await start(cluster, 1)

        assert (values_of(node) == [b"first", b"second"]) == is_kept
        fetch = request_for.committed_offsets("g")
        (group,) = (await ask(cluster, 1, fetch, OffsetFetchResponse)).groups
        assert (group.error_code, bool(group.topics)) == (0, is_kept)

    alone(story, settings)


@pytest.mark.parametrize(
    ("acks", "settings", "configs", "waits"),
    [
        (ALL, {}, {}, True),
        (LEADER, {}, {}, False),
        (ALL, NO_SYNC, {}, False),
        (ALL, {}, {"flush.messages": "1000"}, False),
        (ALL, {"log.flush.interval.messages": str(2**63 - 1)}, {}, False),  # as in Testcontainers
        (ALL, {}, {"flush.ms": "1000"}, True),
        (LEADER, {}, {"flush.messages": "1"}, True),
        (LEADER, NO_SYNC, {"flush.messages": "1"}, True),
    ],
)
def test_a_write_waits_for_a_slow_disk_as_its_acks_and_settings_say(acks, settings, configs, waits):
    async def story(cluster):
        node = await created(cluster, configs)
        node.disk.sync_s = (SLOW_S, SLOW_S)
        began_s = cluster.world.now_s
        assert (await produce(cluster, 1, b"x", acks=acks, timeout_ms=60_000)).error_code == 0
        assert (cluster.world.now_s - began_s >= SLOW_S) == waits
        assert (await latest(cluster, 1)).offset == 2

    alone(story, settings)


@pytest.mark.parametrize(("sync_s", "code"), [(SLOW_S, 0), (40, ErrorCode.REQUEST_TIMED_OUT)])
def test_a_write_with_a_timeout_of_0_waits_up_to_30_seconds_for_its_only_disk(sync_s, code):
    async def story(cluster):
        node = await created(cluster)
        node.disk.sync_s = (sync_s, sync_s)
        async with calling(cluster, 1) as caller:
            request = request_for.produce(TOPIC, batch(b"x", timestamps=[1]), timeout_ms=0)
            response = await caller.call(request, ProduceResponse, 12)
        assert response.responses[0].partition_responses[0].error_code == code
        node.kill()

    alone(story, {"broker.session.timeout.ms": "600000"})


def test_an_acks_1_write_is_synced_in_the_background():
    async def story(cluster):
        node = await created(cluster)
        await produce(cluster, 1, b"second", acks=LEADER)
        await trio.sleep(0.1)
        lose_unsynced_records(node, FOLDER)
        await start(cluster, 1)
        assert values_of(node) == [b"first", b"second"]

    alone(story)


def test_an_acks_1_write_neither_waits_for_an_earlier_acks_all_write_nor_commits_it():
    async def story(cluster):
        node = await created(cluster)
        node.disk.sync_s = (SLOW_S, SLOW_S)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(produce, cluster, 1, b"waits")
            await trio.sleep(0.1)
            assert (await produce(cluster, 1, b"x", acks=LEADER)).base_offset == 2
            assert (await latest(cluster, 1)).offset == 1
        await until_async(lambda: replica(cluster, 1).high_watermark == 3)

    alone(story)


@pytest.mark.parametrize("slow", [A, B])
@pytest.mark.parametrize("acks", [ALL, LEADER])
def test_a_record_is_committed_only_when_the_leader_and_the_follower_have_synced_it(slow, acks):
    async def story(cluster):
        await filled(cluster, {"internal.segment.bytes": "100000"})
        cluster.node(slow).disk.sync_s = (SLOW_S, SLOW_S)
        began_s = cluster.world.now_s
        assert (await produce(cluster, A, b"x", acks=acks)).error_code == 0
        assert (cluster.world.now_s - began_s >= SLOW_S) == (acks == ALL)
        await until_async(lambda: replica(cluster, A).high_watermark > damaged.COUNT)
        assert cluster.world.now_s - began_s >= SLOW_S

    damaged.run(story)


def test_a_follower_that_loses_power_just_after_a_roll_leads_with_all_records():
    async def story(cluster):
        await filled(cluster)
        follower = cluster.node(B)
        finished = replica(cluster, B).log.segments.active.path(".log")
        follower.disk.sync_s = (0.05, 0.05)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(produce, cluster, A, BIG)
            await damaged.until(lambda: replica(cluster, B).log_end_offset > damaged.COUNT)
            follower.disk.doom(finished)
            follower.lose_power(Random(1))
            await start(cluster, B)
        await until_async(lambda: B in state(cluster).isr)
        await damaged.stop(cluster, A)
        await led(cluster, B, by=B)
        assert_whole(cluster, damaged.COUNT + 1)

    damaged.run(story)
