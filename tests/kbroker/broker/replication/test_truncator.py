"""A follower truncates or starts over, also on a full disk and while the leader changes."""

import errno
import threading
from typing import TYPE_CHECKING

import pytest
import trio
import trio.lowlevel
import trio.testing

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.storage.checkpoint.checkpoint_files import (
    RECOVERY_POINT_CHECKPOINT,
    read_leader_epochs,
    read_offsets,
)
from kbroker.storage.log.truncation import increment_log_start_offset
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import PartitionData
from tests.kbroker.broker.cluster_image import NODE_ID
from tests.kbroker.broker.partitions.topic_logs import let_time_pass_until
from tests.storage.logs import batch_of

from .follower import EPOCH, LEADER, Follower, asked_for, diverging, failed, following, some

if TYPE_CHECKING:
    from tests.sim.simulator.clock import BusyThreads

    from .leader import Asked


async def test_a_follower_that_diverges_at_its_own_log_start_does_not_go_back_to_the_leaders(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """It is in the ISR. If it led with an earlier end, committed offsets would be used again."""
    async with following() as rig:
        (await rig.leader.asked()).answer(some((0, 3, 5), (3, 1, 5), high_watermark=3))
        asked = await rig.leader.asked()
        increment_log_start_offset(rig.partition.log, 3)  # by its own retention
        asked.answer(diverging(5, 3))
        assert (await rig.leader.asked()).positions[0][0] == 3


async def truncating(rig: Follower) -> trio.Event:
    """Start truncating the last three of six records. Return the gate that unblocks the disk."""
    (await rig.leader.asked()).answer(some((0, 3, 5), (3, 3, 6), high_watermark=3))
    asked = await rig.leader.asked()
    for write in rig.store.offset_checkpoints():
        write()
    name = f"/data/t-0/{0:020}.log"
    gate = rig.disk.hold_syncs(name)
    asked.answer(diverging(5, 3))
    await let_time_pass_until(lambda: rig.partition.log_end_offset == 3)
    return gate  # type: ignore[return-value]


@pytest.mark.parametrize("is_spread", [False, True])
async def test_a_replica_does_not_become_leader_until_its_truncation_has_finished(
    autojump_clock: trio.testing.MockClock, busy_threads: BusyThreads, is_spread: bool
) -> None:
    """With `is_spread`, the number of fetchers changes at that moment."""
    async with following() as rig:
        gate = await truncating(rig)
        if is_spread:
            rig.fetchers.resize(("num.replica.fetchers",))
            await trio.testing.wait_all_tasks_blocked(0.01)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(rig.hear, NODE_ID, EPOCH + 1)
            await trio.lowlevel.checkpoint()
            await trio.testing.wait_all_tasks_blocked(0.01)
            is_too_early = rig.partition.is_leader
            gate.set()
        assert rig.partition.is_leader
        assert not is_too_early
        # After a crash, records written there from now on must not count as synced.
        points = read_offsets(rig.disk, f"/data/{RECOVERY_POINT_CHECKPOINT}")
        assert points["t", 0] <= 3
        assert rig.partition.epoch_start == 3


async def cut_on_a_full_disk(rig: Follower) -> Asked:
    """Make the first of two partitions truncate on a full disk, and return the next request."""
    (await rig.leader.asked()).answer(some((0, 1, 5), (1, 1, 6)), some((0, 1, 7), index=1))
    asked = await rig.leader.asked()
    await let_time_pass_until(lambda: not rig.partition.flushing)
    rig.disk.limit("/data/t-0", 0)
    asked.answer(diverging(5, 1))
    return await rig.leader.asked()


def recovery_point(rig: Follower, index: int = 0) -> int:
    log_dir = rig.of(index).log.directory.log_dir
    return read_offsets(rig.disk, f"{log_dir}/{RECOVERY_POINT_CHECKPOINT}")["t", index]


async def with_checkpointed_records(rig: Follower) -> Asked:
    """Checkpoint a recovery point past the end of epoch 5, and return the next request."""
    (await rig.leader.asked()).answer(some((0, 1, 5), (1, 4, 6)))
    asked = await rig.leader.asked()
    await let_time_pass_until(lambda: not rig.partition.flushing)
    for write in rig.store.offset_checkpoints():
        write()
    assert recovery_point(rig) > 1
    return asked


async def test_a_follower_lowers_the_checkpointed_recovery_point_before_its_next_fetch(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with following(1, {"flush.messages": "1"}) as rig:
        asked = await with_checkpointed_records(rig)
        asked.answer(diverging(5, 1))
        assert (await asked_for(rig, 0)).positions[0] == (1, 5)
        assert recovery_point(rig) <= 1


async def test_a_follower_does_not_fetch_while_its_lowered_recovery_point_cannot_be_written(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with following(1, {"flush.messages": "1"}) as rig:
        asked = await with_checkpointed_records(rig)
        for _ in range(3):
            rig.disk.fail_next("rename", errno.ENOSPC, RECOVERY_POINT_CHECKPOINT)
        asked.answer(diverging(5, 1))
        assert (await asked_for(rig, 0)).positions[0] == (1, 5)
        assert recovery_point(rig) <= 1


async def test_a_new_leader_goes_offline_if_its_lowered_recovery_point_cannot_be_written(
    autojump_clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    async with following(1, {"flush.messages": "1"}) as rig:
        asked = await with_checkpointed_records(rig)
        for _ in range(10):
            rig.disk.fail_next("rename", errno.ENOSPC, RECOVERY_POINT_CHECKPOINT)
        asked.answer(diverging(5, 1))
        await trio.sleep(0.1)
        assert (rig.partition.log_end_offset, rig.partition.offline) == (1, False)
        await rig.hear(NODE_ID, EPOCH + 1)
        assert rig.partition.offline
        assert "t-0 is offline: " in caplog.text


async def with_records_in_two_directories(rig: Follower) -> Asked:
    """Give both partitions records, and return the next request.

    Both have a checkpointed recovery point, and that of the second is out of date.
    """
    assert rig.of(1).log.directory.log_dir == "/more"
    (await with_checkpointed_records(rig)).answer(some((0, 1, 6), (1, 4, 7), index=1))
    asked = await rig.leader.asked()
    await let_time_pass_until(lambda: not rig.of(1).flushing)
    for write in rig.store.offset_checkpoints():
        write()
    asked.answer(some((5, 1, 7), index=1))
    asked = await rig.leader.asked()
    await let_time_pass_until(lambda: not rig.of(1).flushing)
    assert recovery_point(rig, 1) > 1
    return asked


async def with_a_full_second_directory(rig: Follower) -> Asked:
    asked = await with_records_in_two_directories(rig)
    for _ in range(1000):
        rig.disk.fail_next("rename", errno.ENOSPC, f"/more/{RECOVERY_POINT_CHECKPOINT}")
    return asked


async def test_truncations_in_two_directories_are_checkpointed_before_the_next_fetch(
    autojump_clock,
):
    async with following(2, {"flush.messages": "1"}, ("/data", "/more")) as rig:
        asked = await with_records_in_two_directories(rig)
        asked.answer(diverging(6, 1, index=1), diverging(5, 1))
        await rig.leader.asked()
        assert max(recovery_point(rig, 0), recovery_point(rig, 1)) <= 1


async def test_a_truncated_replica_fetches_although_another_log_directory_is_full(autojump_clock):
    async with following(2, {"flush.messages": "1"}, ("/data", "/more")) as rig:
        (await with_a_full_second_directory(rig)).answer(diverging(5, 1))
        with trio.fail_after(10):
            assert (await asked_for(rig, 0)).positions[0] == (1, 5)
        assert recovery_point(rig) <= 1


async def test_a_truncated_replica_becomes_leader_while_another_waits_for_its_full_directory(
    autojump_clock,
):
    async with following(2, {"flush.messages": "1"}, ("/data", "/more")) as rig:
        asked = await with_a_full_second_directory(rig)
        asked.answer(diverging(6, 1, index=1), diverging(5, 1))
        await trio.sleep(0.1)
        await rig.hear(NODE_ID, EPOCH + 1)
        assert (rig.partition.is_leader, rig.partition.offline) == (True, False)
        assert recovery_point(rig) <= 1
        await rig.hear(NODE_ID, EPOCH + 1, index=1)
        assert rig.of(1).offline


async def test_a_truncation_that_hits_a_full_disk_completes_once_space_is_freed(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with following(2, {"flush.messages": "1"}) as rig:
        asked = await cut_on_a_full_disk(rig)
        assert (asked.positions, asked.forgotten) == ({}, [0])
        asked.answer(some((1, 1, 7), index=1))
        asked = await rig.leader.asked()
        assert asked.positions == {1: (2, 7)}, "the other goes on"
        await trio.sleep(60)
        rig.disk.limit("/data/t-0", None)
        await trio.sleep(2)
        asked.answer()
        asked = await asked_for(rig, 0)
        assert asked.positions[0] == (1, 5)
        asked.answer(some((1, 1, 7)))
        assert (await asked_for(rig, 0)).positions[0] == (2, 7)
        stored = read_leader_epochs(rig.disk, "/data/t-0/leader-epoch-checkpoint")
        assert stored == [(5, 0), (7, 1)]


@pytest.mark.parametrize(("error", "is_withdrawn"), [(errno.ENOSPC, True), (errno.EMFILE, False)])
async def test_a_truncation_that_waits_for_disk_space_withdraws_only_its_own_replica(
    autojump_clock, error, is_withdrawn
):
    """It fetches nothing meanwhile, so writes would wait until it has lagged out of the ISR."""
    async with following(2, {"flush.messages": "1"}) as rig:
        withdrawn = []
        rig.store.on_full = withdrawn.append
        (await rig.leader.asked()).answer(some((0, 1, 5), (1, 1, 6)), some((0, 1, 7), index=1))
        asked = await rig.leader.asked()
        await let_time_pass_until(lambda: not rig.partition.flushing)
        rig.disk.fail_next("rename", error, "/t-0/leader-epoch-checkpoint")
        asked.answer(diverging(5, 1))
        assert (await rig.leader.asked()).forgotten == [0]
        assert withdrawn == ([rig.partition] if is_withdrawn else [])


async def test_an_fsync_that_fails_with_enospc_in_a_truncation_takes_the_log_offline(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """Earlier writes may be lost, and a second fsync would not reveal that."""
    async with following(1, {"flush.messages": "1"}) as rig:
        (await rig.leader.asked()).answer(some((0, 1, 5), (1, 1, 6)))
        asked = await rig.leader.asked()
        await let_time_pass_until(lambda: not rig.partition.flushing)
        rig.disk.fail_next("fsync", errno.ENOSPC, f"{0:020}.log")
        asked.answer(diverging(5, 1))
        await let_time_pass_until(lambda: rig.partition.offline)


async def test_a_truncation_delayed_by_a_full_disk_still_lowers_the_recovery_point(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with following(1, {"flush.messages": "1"}) as rig:
        (await rig.leader.asked()).answer(some((0, 5, 6)))
        asked = await rig.leader.asked()
        await let_time_pass_until(lambda: not rig.partition.flushing)
        for write in rig.store.offset_checkpoints():
            write()
        points = f"/data/{RECOVERY_POINT_CHECKPOINT}"
        assert read_offsets(rig.disk, points)["t", 0] > 0
        rig.disk.limit("/data/t-0", 0)
        asked.answer(diverging(5, 0))  # nothing is left
        await trio.sleep(60)
        rig.disk.limit("/data/t-0", None)
        assert (await asked_for(rig, 0)).positions[0] == (0, -1)
        assert read_offsets(rig.disk, points)["t", 0] == 0


@pytest.mark.parametrize("has_room", [True, False])
async def test_becoming_leader_does_not_wait_for_a_truncation_stuck_on_a_full_disk(
    autojump_clock: trio.testing.MockClock, has_room: bool
) -> None:
    """The publisher updates partitions one after the other, so a wait would block them all."""
    async with following(2, {"flush.messages": "1"}) as rig:
        await cut_on_a_full_disk(rig)
        if has_room:
            rig.disk.limit("/data/t-0", None)
        with trio.fail_after(0.5):
            await rig.hear(NODE_ID, EPOCH + 1)
        assert (rig.partition.is_leader, rig.partition.offline) == (True, not has_room)


async def test_a_log_with_an_unfinished_truncation_goes_offline_when_the_fetchers_stop(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with following(2, {"flush.messages": "1"}) as rig:
        await cut_on_a_full_disk(rig)
    assert rig.partition.offline
    assert not rig.of(1).offline


async def test_a_leader_change_does_not_wait_for_a_pending_list_offsets_to_the_old_leader(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """The old leader may be dead."""
    async with following() as rig:
        (await rig.leader.asked()).answer(some((0, 3, 7)))
        (await rig.leader.asked()).answer(failed(ErrorCode.OFFSET_OUT_OF_RANGE))
        asked = await rig.leader.asked()  # where the leader's log ends
        with trio.fail_after(0.1):
            await rig.hear(NODE_ID, EPOCH + 1)
        asked.tell_offset(1)
        (await rig.leader.asked()).tell_offset(0)
        await trio.sleep(5)
        assert rig.partition.log_end_offset == 3


@pytest.mark.parametrize(("end", "start", "expected"), [(2, 0, 2), (20, 10, 10), (20, 1, 3)])
async def test_a_follower_out_of_range_truncates_or_restarts_at_the_leaders_offsets(
    autojump_clock: trio.testing.MockClock, end: int, start: int, expected: int
) -> None:
    async with following() as rig:
        (await rig.leader.asked()).answer(some((0, 1, 7), (1, 1, 7), (2, 1, 7)))
        (await rig.leader.asked()).answer(failed(ErrorCode.OFFSET_OUT_OF_RANGE))
        (await rig.leader.asked()).tell_offset(end)
        (await rig.leader.asked()).tell_offset(start)
        asked = await rig.leader.asked()
        assert [offset for offset, _ in asked.positions.values()] == [expected]
        assert rig.partition.log_end_offset == expected


def of_producer(offset, *, is_transactional, high_watermark):
    """Build a fetch result with one batch of producer 9, from an earlier leader."""
    batch = batch_of(
        base_offset=offset,
        leader_epoch=EPOCH - 1,
        producer_id=9,
        sequence=offset,
        is_transactional=is_transactional,
    )
    return PartitionData(partition_index=0, high_watermark=high_watermark, records=bytes(batch))


def starting_at(offset, data):
    data.log_start_offset = offset
    return data


@pytest.mark.parametrize("end_offset", [2, 3])
@pytest.mark.parametrize(
    ("is_transactional", "high_watermark", "starts_over"),
    [(True, 1, True), (False, 1, True), (True, 2, True), (False, 2, False)],
)
async def test_a_follower_starts_over_if_a_new_leader_has_deleted_all_that_could_verify_it(
    autojump_clock, end_offset, is_transactional, high_watermark, starts_over
):
    """After an unclean election, even a committed transaction may never get a marker."""
    async with following() as rig:
        for offset in range(end_offset):
            data = of_producer(
                offset, is_transactional=is_transactional, high_watermark=high_watermark
            )
            (await rig.leader.asked()).answer(data)
        asked = await rig.leader.asked()
        await rig.hear(LEADER, EPOCH + 1)
        asked.answer()
        if end_offset > 2:
            (await asked_for(rig, 0)).answer(starting_at(2, diverging(EPOCH - 1, 2)))
        data = some((2, 1, EPOCH + 1), high_watermark=3)
        (await asked_for(rig, 0)).answer(starting_at(2, data))
        assert (await asked_for(rig, 0)).positions == {0: (3, EPOCH + 1)}
        assert rig.partition.last_stable_offset == 3
        assert (9 not in rig.partition.log.producers.producers) is starts_over


async def test_a_follower_that_is_truncated_to_the_leaders_log_start_starts_over_at_once(
    autojump_clock,
):
    """Apache Kafka adds it to the ISR at its next fetch, and leaves an idle partition out."""
    async with following() as rig:
        for offset in range(3):
            data = of_producer(offset, is_transactional=True, high_watermark=1)
            (await rig.leader.asked()).answer(data)
        asked = await rig.leader.asked()
        await rig.hear(LEADER, EPOCH + 1)
        asked.answer()
        (await asked_for(rig, 0)).answer(starting_at(2, diverging(EPOCH - 1, 2)))
        assert (await asked_for(rig, 0)).starts == {0: 2}
        assert rig.partition.log.first_unstable_offset(2) is None


@pytest.mark.parametrize("leader_start", [0, 1])
async def test_a_follower_keeps_an_open_transaction_that_a_new_leader_can_verify(
    autojump_clock, leader_start
):
    async with following() as rig:
        for offset in range(2):
            data = of_producer(offset, is_transactional=True, high_watermark=1)
            (await rig.leader.asked()).answer(data)
        asked = await rig.leader.asked()
        await rig.hear(LEADER, EPOCH + 1)
        asked.answer()
        (await asked_for(rig, 0)).answer(starting_at(leader_start, some(high_watermark=2)))
        await rig.leader.asked()
        assert rig.partition.log_end_offset == 2
        assert 9 in rig.partition.log.producers.producers


async def test_a_verified_follower_keeps_its_producers_when_the_leader_deletes_all_records(
    autojump_clock,
):
    async with following() as rig:
        data = of_producer(0, is_transactional=True, high_watermark=0)
        (await rig.leader.asked()).answer(starting_at(0, data))
        (await rig.leader.asked()).answer(starting_at(1, some(high_watermark=1)))
        assert (await rig.leader.asked()).starts == {0: 1}
        assert 9 in rig.partition.log.producers.producers


async def test_a_truncation_that_waits_for_its_sync_does_not_delay_the_next_one(autojump_clock):
    async with following(2) as rig:
        records = (0, 3, 5), (3, 3, 6)
        (await rig.leader.asked()).answer(some(*records), some(*records, index=1))
        asked = await rig.leader.asked()
        gates = [rig.disk.hold_syncs(f"/data/t-{index}/{0:020}.log") for index in range(2)]
        asked.answer(diverging(5, 3), diverging(5, 3, index=1))
        await trio.sleep(0.1)
        ends = [rig.of(index).log_end_offset for index in range(2)]
        for gate in gates:
            gate.set()
        assert ends == [3, 3]
        assert (await rig.leader.asked()).positions == {0: (3, 5), 1: (3, 5)}


async def test_new_replicas_of_a_compacted_topic_begin_their_copies_together(
    autojump_clock, monkeypatch
):
    async with following(3, {"cleanup.policy": "compact"}) as rig:
        barrier, synced = threading.Barrier(3, timeout=TIMEOUT_S), []

        def sync_with_the_others(path):
            if path.startswith("/data/t-"):
                barrier.wait()
                synced.append(path)

        monkeypatch.setattr(rig.disk, "fsync_dir", sync_with_the_others)
        for index in range(3):
            rig.of(index).is_electable = False
        (await rig.leader.asked()).answer(*(some((0, 1, 7), index=index) for index in range(3)))
        assert len((await rig.leader.asked()).positions) == len(synced) == 3
