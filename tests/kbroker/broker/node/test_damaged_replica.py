"""A replica whose segments were damaged keeps its gap, and no other replica suffers."""

import pytest
import trio

from kbroker.controller.image.parts import DAMAGED_DIRECTORY, LOST_DIRECTORY
from tests.kit.trio_waiting import until_async

from .damaged import (
    BIG,
    COMPACTED,
    COUNT,
    FOLDER,
    A,
    B,
    append,
    assert_whole,
    configure,
    delete_segments,
    end,
    filled,
    replica,
    run,
    start,
    state,
    stop,
    until,
    write,
)
from .replicated import (
    create_on,
    in_sync,
    log_of,
    records_of,
)


def test_a_kill_after_a_compaction_reports_no_loss_and_truncates_nothing(caplog):
    async def story(cluster):
        await filled(cluster, COMPACTED, keys=7)
        await until(lambda: all(replica(cluster, each).log.cleaned_to == 35 for each in (A, B)))
        before = log_of(cluster.node(B))
        cluster.node(B).kill()
        caplog.clear()
        await start(cluster, B)
        await in_sync(cluster, A, 2)
        assert log_of(cluster.node(B)) == before
        assert not [each for each in caplog.records if ".storage." in each.name]

    run(story)


def test_a_kill_soon_after_compaction_has_removed_a_marker_does_not_reopen_its_transaction():
    async def story(cluster):
        await filled(cluster, COMPACTED | {"delete.retention.ms": "1"})
        await append(cluster, b"k", 0)  # 40
        await write(cluster, b"k", b"v" * 850)
        await stop(cluster, B)  # which stores a recovery point within the transaction
        await start(cluster, B)
        await in_sync(cluster, A, 2)
        await end(cluster, is_commit=True)  # 42
        replica(cluster, B).log.producers.expiration_ms = 1
        await until(lambda: replica(cluster, B).log_end_offset == 43)
        await trio.sleep(1)
        replica(cluster, B).log.remove_expired_producers(cluster.node(B).clock.wall_ms())
        while 42 in records_of(cluster.node(B)):
            await write(cluster, b"other", BIG)
            await trio.sleep(1)
        cluster.node(B).kill()
        await start(cluster, B)
        await until(lambda: replica(cluster, B).high_watermark > 42)
        assert replica(cluster, B).last_stable_offset == replica(cluster, B).high_watermark

    run(story)


@pytest.mark.parametrize("damage", ["folder", "end", "gap"])
def test_damage_after_a_clean_stop_costs_only_that_partition_its_leader(damage):
    async def story(cluster):
        await filled(cluster)
        await create_on(cluster, [A, B], name="whole")
        await configure(cluster, {"min.insync.replicas": "2"}, "whole")
        await stop(cluster, B, A)
        if damage == "folder":
            cluster.node(A).disk.remove_tree(FOLDER)
        else:
            delete_segments(cluster, A, 35 if damage == "end" else 10)
        await start(cluster, A)
        await trio.sleep(5)
        assert (state(cluster, "whole").leader, state(cluster, "whole").leader_epoch) == (A, 2)
        assert (state(cluster).leader, state(cluster).elr) == (-1, [B])
        await start(cluster, B)
        await in_sync(cluster, B, 2)
        if damage == "gap":
            assert list(records_of(cluster.node(B))) == list(range(COUNT))
            assert list(records_of(cluster.node(A))) == [*range(10), *range(15, COUNT)]
            await stop(cluster, A)
            cluster.node(A).disk.remove_tree(FOLDER)  # as the warning advises
            await start(cluster, A)
            await until(lambda: A in state(cluster).isr)
        assert_whole(cluster)

    run(story)


def test_a_replica_that_a_crash_left_reported_as_damaged_is_assigned_to_its_own_again():
    async def story(cluster):
        await filled(cluster)
        await stop(cluster, B)
        delete_segments(cluster, B, 10)
        cluster.node(B).start()
        await until(lambda: state(cluster).directory_of(B) == DAMAGED_DIRECTORY)
        cluster.node(B).kill()
        await start(cluster, B)
        await in_sync(cluster, A, 2)
        await stop(cluster, A)
        assert state(cluster).leader == B

    run(story)


def test_a_replica_whose_log_cannot_be_opened_stays_eligible_over_a_clean_restart():
    """It has all records, so the partition waits for it rather than for a replica that crashed."""

    async def story(cluster):
        await filled(cluster)
        await stop(cluster, B, A)
        cluster.node(B).disk.open(f"{FOLDER}/partition.metadata").truncate(20)
        for _ in range(2):
            await start(cluster, B)
            await until(lambda: state(cluster).directory_of(B) == LOST_DIRECTORY)
            await stop(cluster, B)
        assert sorted(state(cluster).elr) == [A, B]

    run(story)


@pytest.mark.parametrize("is_elected", [False, True])
def test_a_follower_in_a_gap_at_the_end_of_the_leaders_log_joins_the_isr(is_elected):
    """Apache Kafka 4.4.0 takes such a follower for caught up, since it has nothing to fetch."""

    async def story(cluster):
        await filled(cluster, {"min.insync.replicas": "1"})
        await stop(cluster, B)
        for index in range(6):
            await write(cluster, b"%02d" % index)
        cluster.node(A).kill()
        for base_offset in (COUNT, COUNT + 5):  # as a power loss during a roll leaves them
            cluster.node(A).disk.put(f"{FOLDER}/{base_offset:020}.log", b"")
        await start(cluster, A, B)
        await until_async(lambda: len(state(cluster).isr) == 2, timeout_s=30)
        await trio.sleep(4)
        assert len(state(cluster).isr) == 2
        assert [replica(cluster, each).log_end_offset for each in (A, B)] == [COUNT + 5, COUNT]
        if is_elected:
            await stop(cluster, A)
            await start(cluster, A)
            await in_sync(cluster, B, 2)
        await write(cluster, b"next", leader=B if is_elected else A)
        expected = [*range(COUNT), COUNT if is_elected else COUNT + 5]
        assert [list(records_of(cluster.node(each))) for each in (A, B)] == [expected] * 2

    run(story, **{"replica.lag.time.max.ms": "1000"})


def test_a_follower_from_which_a_corrupt_length_hides_the_leaders_records_stays_out_of_the_isr():
    """In the ISR, it would let acks=all succeed with records that only the damaged leader has."""

    async def story(cluster):
        await filled(cluster, {"min.insync.replicas": "1"})
        await write(cluster, b"both", b"v")
        await stop(cluster, B)
        for _ in range(2):
            await write(cluster, b"only A", b"v")
        cluster.node(A).disk.seen(f"{FOLDER}/{COUNT:020}.log")[9] ^= 1  # in the first length
        await configure(cluster, {"min.insync.replicas": "2"})
        await start(cluster, B)
        await trio.sleep(4)
        assert replica(cluster, B).log_end_offset == COUNT + 1
        assert state(cluster).isr == [A]

    run(story)
