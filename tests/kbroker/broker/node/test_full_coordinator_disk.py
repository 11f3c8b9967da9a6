"""A broker with a full disk gives up its coordinators together, and holds back no write."""

import errno

import trio

from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.controller.image.parts import LOST_DIRECTORY
from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from kbroker.wire.messages.produce import ProduceResponse
from kbroker.wire.response_errors import error_codes
from tests.kbroker.broker.log_dirs.two_dirs import BOTH
from tests.sim.simulator.cluster import DATA

from .replacing import NEW, OLD, create, replica, run
from .replicated import TOPIC, create_on
from .transacting import calling

INTERNAL = (CONSUMER_OFFSETS, TRANSACTION_STATE)
ANY_TIME = {"log.message.timestamp.type": "LogAppendTime"}
LEFT_BYTES = 30_000  # enough for the metadata log, and not for the record


def leaders(cluster, node_id=NEW):
    return {replica(cluster, node_id, topic).leader_id for topic in INTERNAL}


def are_lost(cluster):
    topics = cluster.node(NEW).image.topics
    return {topics[name].partitions[0].directory_of(OLD) == LOST_DIRECTORY for name in INTERNAL}


async def fill_and_write(cluster, node_id, log_dir=DATA):
    disk = cluster.node(node_id).disk
    disk.limit(log_dir, disk.used(log_dir) + LEFT_BYTES)
    async with calling(cluster, node_id) as caller:
        request = request_for.produce(f"on{node_id}", batch(bytes(LEFT_BYTES)), acks=1)
        response = await caller.call(request, ProduceResponse, 9)
    assert error_codes(response) == [ErrorCode.KAFKA_STORAGE_ERROR]


async def set_up(cluster):
    await create(cluster, *INTERNAL)
    for node_id in (OLD, NEW):
        await create_on(cluster, [node_id], name=f"on{node_id}")
    await trio.sleep(0.5)


def test_a_failed_write_of_any_topic_moves_all_coordinators_until_there_is_space():
    async def story(cluster):
        await set_up(cluster)
        await fill_and_write(cluster, OLD)
        for pause_s in (0.5, 15):
            await trio.sleep(pause_s)
            assert (leaders(cluster), are_lost(cluster)) == ({NEW}, {True})
        cluster.node(OLD).disk.limit(DATA, None)
        await trio.sleep(1)
        assert are_lost(cluster) == {False}

    run(story, None, ANY_TIME)


def test_a_coordinator_in_another_log_directory_stays():
    async def story(cluster):
        await set_up(cluster)
        full = replica(cluster, OLD, f"on{OLD}").log.directory.log_dir
        expected = {
            topic: NEW if replica(cluster, OLD, topic).log.directory.log_dir == full else OLD
            for topic in INTERNAL
        }
        assert {*expected.values()} == {OLD, NEW}
        await fill_and_write(cluster, OLD, full)
        await trio.sleep(3)
        assert {topic: replica(cluster, NEW, topic).leader_id for topic in INTERNAL} == expected

    run(story, None, ANY_TIME | BOTH)


def test_a_commit_does_not_wait_for_a_former_coordinator_that_cannot_store_it():
    async def story(cluster):
        await set_up(cluster)
        await fill_and_write(cluster, OLD)
        await trio.sleep(3)
        log = replica(cluster, NEW, CONSUMER_OFFSETS)
        cluster.node(OLD).disk.limit(f"{DATA}/{CONSUMER_OFFSETS}-0", 0)
        async with calling(cluster, NEW) as caller:
            request = request_for.commit("g", TOPIC, {0: 1})
            assert not error_codes(await caller.call(request, OffsetCommitResponse, 9))
        assert log.isr == [NEW]

    run(story, None, ANY_TIME)


def test_a_write_does_not_wait_for_a_follower_that_has_no_space_to_truncate():
    async def write(cluster, node_id, topic, acks):
        request = request_for.produce(topic, batch(b"tea"), acks=acks, timeout_ms=3000)
        async with calling(cluster, node_id) as caller:
            return error_codes(await caller.call(request, ProduceResponse, 9))

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [OLD, NEW], name="diverged")
        await create_on(cluster, [NEW, OLD], name="other")
        await trio.sleep(0.5)
        cluster.network.cut([OLD], [NEW])
        await trio.sleep(1)
        assert not await write(cluster, OLD, "diverged", acks=1)
        disk = cluster.node(OLD).disk
        disk.limit(f"{DATA}/diverged-0", 0)
        assert await write(cluster, OLD, "diverged", acks=1)
        await trio.sleep(0.5)
        disk.limit(f"{DATA}/diverged-0", None)
        for _ in range(100):
            disk.fail_next("append", errno.ENOSPC, "recovery-point")
        cluster.network.reset(OLD)
        cluster.network.heal()
        await trio.sleep(2)
        assert not await write(cluster, NEW, "other", acks=-1)
        assert not await write(cluster, NEW, "diverged", acks=-1)
        disk.forget_failures()
        await trio.sleep(5)
        for topic in ("diverged", "other"):
            assert sorted(replica(cluster, NEW, topic).isr) == [OLD, NEW]

    run(story, None, ANY_TIME)


def test_the_last_coordinator_stays_when_all_disks_are_full():
    async def story(cluster):
        await set_up(cluster)
        for node_id in (OLD, NEW):
            await fill_and_write(cluster, node_id)
            await trio.sleep(3)
        assert leaders(cluster) == {NEW}
        assert replica(cluster, NEW, CONSUMER_OFFSETS).leader_epoch == 1

    run(story, None, ANY_TIME)


def test_a_withdrawn_coordinator_leads_again_if_no_other_can():
    async def story(cluster):
        await set_up(cluster)
        cluster.node(NEW).kill()  # the full node withdraws before it learns of that
        await fill_and_write(cluster, OLD)
        await trio.sleep(3)
        assert leaders(cluster, OLD) == {OLD}

    run(story, None, ANY_TIME)
