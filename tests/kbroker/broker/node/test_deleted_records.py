"""Records stay deleted on every replica once DeleteRecords has succeeded."""

import errno
from random import Random

import pytest

from kbroker.client.admin.cluster_state import ElectionType
from kbroker.compat.kit import request_for
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_records import DeleteRecordsResponse
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.cluster import simulate

from .damaged import A, B, filled, replica, run, start, state, stop, until
from .replicated import TOPIC, ask, create, create_on, elect, led, produce, reassign

START = 12  # within the third segment


async def delete(cluster, offset=START, *, leader=A):
    request = request_for.delete_records(TOPIC, offset, timeout_ms=5000)
    return (await ask(cluster, leader, request, DeleteRecordsResponse)).topics[0].partitions[0]


async def start_offset_after_power_loss(cluster, node_id, seed=1):
    """Start the node while no other broker runs, so that it has only its own disk to go by."""
    for each in cluster.nodes[:B]:
        if each.is_running:
            each.lose_power(Random(seed))
    await start(cluster, node_id)
    return replica(cluster, node_id).log_start_offset


@pytest.mark.parametrize("node_id", [A, B])
@pytest.mark.parametrize("syncs", ["true", "false"])
def test_deleted_records_stay_deleted_after_a_power_loss(node_id, syncs):
    async def story(cluster):
        await filled(cluster)
        assert (await delete(cluster)).low_watermark == START
        assert await start_offset_after_power_loss(cluster, node_id) == START

    run(story, **{"kbroker.log.sync": syncs})


@pytest.mark.parametrize("seed", range(3))
def test_records_that_retention_has_just_deleted_stay_deleted_once_that_is_confirmed(seed):
    async def story(cluster):
        await cluster.ready()
        await create(cluster, replicas=1, configs={"retention.ms": "1000"})
        await produce(cluster, A, b"from 1970")
        await until_async(lambda: replica(cluster, A).log_start_offset == 1, timeout_s=100)
        assert (await delete(cluster, 1)).low_watermark == 1
        cluster.node(A).settings["log.initial.task.delay.ms"] = "3600000"
        assert await start_offset_after_power_loss(cluster, A, seed) == 1

    simulate(story)


def test_a_new_replica_stores_a_start_offset_that_lies_within_its_first_batch():
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [A])
        await produce(cluster, A, b"deleted", b"kept")
        assert (await delete(cluster, 1)).low_watermark == 1
        await reassign(cluster, A, [A, B])
        await until(lambda: B in state(cluster).isr)
        assert await start_offset_after_power_loss(cluster, B) == 1

    run(story)


@pytest.mark.parametrize("seed", range(3))
def test_a_follower_stores_the_start_offset_of_its_own_retention_before_it_reports_it(seed):
    async def story(cluster):
        await cluster.ready()
        cluster.node(A).settings["log.initial.task.delay.ms"] = "3600000"
        await stop(cluster, A)
        await start(cluster, A)
        await filled(cluster, {"retention.ms": "1"})
        await until_async(lambda: replica(cluster, B).log_start_offset, timeout_s=100)
        assert (await delete(cluster)).low_watermark == START
        cluster.node(B).settings["log.initial.task.delay.ms"] = "3600000"
        assert await start_offset_after_power_loss(cluster, B, seed) >= START

    run(story)


def test_a_deletion_that_cannot_be_written_fails_and_succeeds_when_repeated():
    async def story(cluster):
        await filled(cluster)
        cluster.node(A).disk.fail_next("rename", errno.EMFILE, "log-start-offset-checkpoint")
        assert (await delete(cluster)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
        assert (await delete(cluster)).low_watermark == START
        assert await start_offset_after_power_loss(cluster, A) == START

    run(story)


def test_a_former_leader_stores_its_start_offset_before_it_reports_it_to_the_next_leader():
    async def story(cluster):
        await filled(cluster)
        cluster.node(A).disk.fail_next("rename", errno.EMFILE, "log-start-offset-checkpoint")
        assert (await delete(cluster)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
        await reassign(cluster, A, [B, A])
        await elect(cluster, A, ElectionType.PREFERRED)
        await led(cluster, B, by=B)
        assert (await delete(cluster, leader=B)).low_watermark == START
        assert await start_offset_after_power_loss(cluster, A) == START

    run(story)


def test_a_deletion_waits_for_a_stopped_replica_that_could_be_elected():
    async def story(cluster):
        await filled(cluster)
        await stop(cluster, B)
        await until_async(lambda: state(cluster).elr == [B])
        assert (await delete(cluster)).error_code == ErrorCode.REQUEST_TIMED_OUT
        await start(cluster, B)
        assert (await delete(cluster)).low_watermark == START

    run(story)


def test_a_replica_that_has_missed_a_deletion_joins_the_isr_only_with_the_new_start():
    async def story(cluster):
        await filled(cluster, {"min.insync.replicas": "1"})
        await stop(cluster, B)
        assert (await delete(cluster)).low_watermark == START
        cluster.node(B).start()
        await until(lambda: B in state(cluster).isr)
        assert await start_offset_after_power_loss(cluster, B) == START

    run(story)
