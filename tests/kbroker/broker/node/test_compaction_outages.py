"""Compaction while a replica is away: it must end up with the same keys as the others."""

import pytest

from kbroker.compat.kit import request_for
from kbroker.storage.record.batch import HEADER
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.messages.delete_records import DeleteRecordsResponse
from kbroker.wire.messages.produce import ProduceResponse
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.cluster import simulate

from .compacting import compact_often, create_on, settings, values, write
from .replicated import (
    CONTROLLER,
    TOPIC,
    ask,
    fetch,
    in_sync,
    led,
    log_of,
    reassign,
    records_in,
)
from .several import start


@pytest.mark.parametrize("is_stale", [False, True], ids=["informed", "stale-follower"])
def test_a_tombstone_expires_on_no_replica_until_the_one_that_was_away_has_it(is_stale):
    async def story(cluster):
        await create_on(cluster, [1, 2, 3])
        await write(cluster, 1, b"key", b"deleted")
        if is_stale:  # it goes on fetching, and believes that all are in sync
            cluster.network.cut([2], [CONTROLLER])
        cluster.node(3).kill()
        await write(cluster, 1, b"key", None)
        for _ in range(2):
            await compact_often(cluster, 1)
        assert values(cluster, 1, 2, 3) == [[None], [None], [b"deleted"]]

        cluster.network.heal()
        await start(cluster, 3)
        await in_sync(cluster, 1, 3)
        await compact_often(cluster, 1)
        assert values(cluster, 1, 2, 3) == [[], [], []]

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=120)


def test_a_tombstone_waits_for_a_replica_that_is_being_added_until_that_is_cancelled():
    async def story(cluster):
        await create_on(cluster, [1])
        cluster.node(2).kill()
        assert not await reassign(cluster, 1, [1, 2])
        await write(cluster, 1, b"key", None)
        await compact_often(cluster, 1)
        assert values(cluster, 1) == [[None]]

        assert not await reassign(cluster, 1, None)
        await compact_often(cluster, 1)
        assert values(cluster, 1) == [[]]

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=120)


@pytest.mark.parametrize("log_start_offset", [0, 2])
def test_a_former_leader_truncates_behind_a_leader_that_has_copied_a_compacted_log(
    log_start_offset,
):
    """The later log start is behind the empty batch that marks the start of the new epoch."""

    async def story(cluster):
        await create_on(cluster, [1, 2])
        await write(cluster, 1, b"key", b"committed")
        cluster.network.cut([1], [2])
        for _ in range(2):
            await write(cluster, 1, b"key", b"uncommitted", acks=1)
        cluster.node(1).kill()
        await led(cluster, 2, by=2)
        cluster.network.heal()
        await compact_often(cluster, 2)  # which removes the first records of the new epoch
        await ask(
            cluster, 2, request_for.delete_records(TOPIC, log_start_offset), DeleteRecordsResponse
        )
        assert not await reassign(cluster, 2, [3, 1, 2])
        await in_sync(cluster, 2, 2)
        cluster.node(2).stop()
        await led(cluster, 3, by=3)

        await start(cluster, 1)
        await in_sync(cluster, 3, 2)
        served = records_in((await fetch(cluster, 1, log_start_offset)).records)
        assert b"uncommitted" not in served.values()
        assert (b"committed" in served.values()) == (log_start_offset == 0)

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=120)


def test_a_copy_that_ends_with_an_emptied_batch_follows_a_leader_that_has_all_of_that_batch():
    async def story(cluster):
        await create_on(cluster, [2, 1])
        cluster.node(2).stop()
        await cluster.node(2).ended()
        await start(cluster, 2)
        await in_sync(cluster, 1, 2)
        batch = build_batch([NewRecord(cluster.node(1).clock.wall_ms(), b"filler", b"")] * 5)
        await ask(cluster, 1, request_for.produce(TOPIC, batch), ProduceResponse)
        await compact_often(cluster, 1)
        cluster.node(3).disk.sync_s = (0.1, 0.1)
        assert not await reassign(cluster, 1, [1, 2, 3])
        await until_async(lambda: any(each.log_size for each in cluster.node(3).partitions))
        cluster.node(1).kill()
        assert len(log_of(cluster.node(3))) == HEADER

        await led(cluster, 2, by=2)
        await in_sync(cluster, 2, 2)
        assert log_of(cluster.node(3))[HEADER:] == log_of(cluster.node(2))[len(batch) :]

    def with_a_late_cleaner(node_id):
        late = {"log.cleaner.backoff.ms": "3600000"} if node_id > 1 else {}
        return {**settings(node_id), "replica.fetch.max.bytes": "1", **late}

    simulate(story, nodes=CONTROLLER, settings=with_a_late_cleaner, limit_s=120)
