"""A replica whose segments were damaged gets their records back, and no other replica suffers."""

import pytest
import trio

from kbroker.client import log_dirs
from kbroker.compat.kit import request_for
from kbroker.config.keys.quotas import MOVE_RATE
from kbroker.controller.model import DAMAGED_DIRECTORY, LOST_DIRECTORY
from kbroker.storage.builder import NewRecord, build_batch, build_marker
from kbroker.storage.checkpoints import RECOVERY_POINT_CHECKPOINT
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.delete_records import DeleteRecordsResponse
from kbroker.wire.messages.produce import ProduceResponse
from tests.sim.cluster import DATA
from tests.sim.disk import reported_path

from .damaged import (
    BIG,
    COMPACTED,
    COUNT,
    FOLDER,
    OTHER,
    TOPIC_CONFIGS,
    A,
    B,
    append,
    assert_whole,
    cleaner_off,
    configure,
    delete_segments,
    end,
    filled,
    latest_values,
    replica,
    run,
    start,
    state,
    stop,
    until,
    write,
)
from .replicated import (
    TOPIC,
    ask,
    create_on,
    in_sync,
    led,
    log_of,
    records_of,
)


@pytest.mark.parametrize("lost", [[10], [10, 15], [5, 25]], ids=str)
def test_a_follower_fetches_only_its_gaps_and_joins_the_isr_after_that(lost):
    async def story(cluster):
        await filled(cluster)
        await stop(cluster, B)
        delete_segments(cluster, B, *lost)
        kept = records_of(cluster.node(B)).keys()
        await start(cluster, B)
        while B not in state(cluster).isr:
            assert kept <= records_of(cluster.node(B)).keys()
            await trio.sleep(0.001)
        assert_whole(cluster)

    run(story, **{"replica.fetch.max.bytes": "500"})


@pytest.mark.parametrize("ending", ["stop", "kill"])
def test_a_follower_that_restarts_before_it_could_fetch_its_gap_still_fills_it(ending):
    async def story(cluster):
        await filled(cluster)
        await stop(cluster, B)
        delete_segments(cluster, B, 10)
        cluster.network.cut([A], [B])
        await start(cluster, B)
        await stop(cluster, B) if ending == "stop" else cluster.node(B).kill()
        cluster.network.heal()
        await start(cluster, B)
        await in_sync(cluster, A, 2)
        assert_whole(cluster)

    run(story)


async def lead_with_a_gap(cluster):
    """Let A lead without its records from 10 to 14, as the last leader of two that crashed."""
    await filled(cluster)
    cluster.node(B).kill()
    await until(lambda: state(cluster).isr == [A])
    await stop(cluster, A)
    delete_segments(cluster, A, 10)
    await start(cluster, B, A)
    await led(cluster, A, by=A)
    await in_sync(cluster, A, 2)
    assert [gap[:2] for gap in replica(cluster, A).log.gaps] == [(10, 15)]


def test_a_replica_that_is_elected_amid_its_repair_costs_no_record_and_is_repaired_later():
    async def story(cluster):
        await lead_with_a_gap(cluster)
        await write(cluster, b"later")
        cluster.node(A).pause()
        await until(lambda: state(cluster).elr == [A])
        cluster.node(A).resume()
        await until(lambda: replica(cluster, A).is_repairing)
        cluster.node(B).kill()
        await until(lambda: state(cluster).leader == A)
        await start(cluster, B)
        await in_sync(cluster, A, 2)
        assert len(records_of(cluster.node(A))) == COUNT + 1 - 5
        assert len(records_of(cluster.node(B))) == COUNT + 1
        await stop(cluster, A)
        await start(cluster, A)
        await in_sync(cluster, B, 2)
        assert_whole(cluster, COUNT + 1)

    run(story)


def test_two_replicas_with_overlapping_gaps_each_get_what_the_other_has():
    async def story(cluster):
        await filled(cluster)
        await stop(cluster, B, A)
        delete_segments(cluster, A, 15)
        delete_segments(cluster, B, 10, 15, 20)
        await start(cluster, A, B)
        await in_sync(cluster, A, 2)
        assert log_of(cluster.node(A)) == log_of(cluster.node(B))
        assert len(records_of(cluster.node(B))) == COUNT - 5
        assert [gap[:2] for gap in replica(cluster, B).log.gaps] == [(15, 20)]

    run(story)


def test_a_diverged_follower_truncates_before_it_fills_a_gap_with_the_new_leaders_records():
    async def story(cluster):
        await filled(cluster, {"min.insync.replicas": "1"})
        await stop(cluster, B)
        for _ in range(15):
            await write(cluster, b"old")
        await stop(cluster, A)
        delete_segments(cluster, A, 35, 40)
        await configure(cluster, {"unclean.leader.election.enable": "true"})
        await start(cluster, B)
        await led(cluster, B, by=B)
        for _ in range(15):
            await write(cluster, b"new", leader=B)
        await start(cluster, A)
        await until(lambda: A in state(cluster).isr)
        assert_whole(cluster, COUNT + 15)

    run(story)


def test_a_follower_with_an_epoch_that_its_leader_lacks_never_mixes_the_records_of_both():
    """It could be elected at any moment, and would then serve a log that no leader has written."""

    async def story(cluster):
        await filled(cluster, {"min.insync.replicas": "1"})
        await stop(cluster, B)
        for _ in range(3):
            await write(cluster, b"of A", b"a" * 900)
        await stop(cluster, A)
        await configure(cluster, {"unclean.leader.election.enable": "true"})
        await start(cluster, B)
        await led(cluster, B, by=B)
        for _ in range(3):
            await write(cluster, b"of B", b"b" * 900, leader=B)
        await stop(cluster, B)
        delete_segments(cluster, B, 41)
        await start(cluster, A)
        await led(cluster, A, by=A)
        cluster.node(B).disk.sync_s = (0.02, 0.02)
        cluster.node(B).start()
        while B not in state(cluster).isr:
            assert not {b"a" * 900, b"b" * 900} <= set(records_of(cluster.node(B)).values())
            await trio.sleep(0.01)
        assert log_of(cluster.node(B)) == log_of(cluster.node(A))

    run(story)


def test_a_gap_that_the_leader_has_partly_deleted_is_filled_from_its_log_start():
    async def story(cluster):
        await filled(cluster)
        await stop(cluster, B)
        delete_segments(cluster, B, 10)
        await ask(cluster, A, request_for.delete_records(TOPIC, 12), DeleteRecordsResponse)
        await start(cluster, B)
        await in_sync(cluster, A, 2)
        await until(lambda: replica(cluster, B).log_start_offset == 12)
        assert set(range(12, COUNT)) <= records_of(cluster.node(B)).keys()
        assert replica(cluster, B).log.gaps == ()

    run(story)


@pytest.mark.parametrize("side", ["leader", "follower"])
def test_a_throttled_repair_is_slow_but_complete(side):
    async def story(cluster):
        await filled(cluster, {f"{side}.replication.throttled.replicas": "*"})
        await stop(cluster, B)
        delete_segments(cluster, B, 10, 15, 20)
        rate = {f"{side}.replication.throttled.rate": "200"}
        await configure(cluster, rate, "", ResourceType.BROKER)
        await start(cluster, B)
        began_s = cluster.world.now_s
        await in_sync(cluster, A, 2)
        assert cluster.world.now_s - began_s > 5
        assert_whole(cluster)

    run(story)


def test_a_repair_that_meets_a_full_disk_waits_for_space_outside_the_isr():
    async def story(cluster):
        await filled(cluster)
        await stop(cluster, B)
        delete_segments(cluster, B, 10)
        cluster.network.cut([A], [B])
        await start(cluster, B)
        cluster.node(B).disk.limit(FOLDER, 0)
        cluster.network.heal()
        await trio.sleep(20)
        assert state(cluster).isr == [A]
        cluster.node(B).disk.limit(FOLDER, None)
        await in_sync(cluster, A, 2)
        assert_whole(cluster)

    run(story)


def test_after_a_crash_the_filled_gap_also_corrects_the_transactions_behind_it():
    """Recovery has seen neither the commit in the gap, nor the start of the aborted transaction."""

    async def story(cluster):
        await filled(cluster)
        leader, now_ms = replica(cluster, A), cluster.node(A).clock.wall_ms()

        def append(sequence):
            batch = build_batch(
                [NewRecord(now_ms, b"k", b"v" * 900)],
                producer_id=7,
                producer_epoch=0,
                base_sequence=sequence,
                is_transactional=True,
            )
            leader.append_local(bytearray(batch), now_ms)

        def end(*, is_commit):
            marker = build_marker(7, 0, is_commit=is_commit, coordinator_epoch=0, timestamp=now_ms)
            leader.append_marker(bytearray(marker), now_ms, 1)

        append(0), end(is_commit=True), append(1), append(2), end(is_commit=False)
        await write(cluster, b"last", b"v" * 900)
        cluster.node(B).kill()
        delete_segments(cluster, B, 41, 42)
        cluster.node(B).disk.unlink(f"{DATA}/{RECOVERY_POINT_CHECKPOINT}")
        for _ in range(2):
            await start(cluster, B)
            await until(lambda: not replica(cluster, B).log.gaps)
            await in_sync(cluster, A, 2)
            log = replica(cluster, B).log
            aborted = [each[:3] for segment in log.segments for each in segment.txn_index.records()]
            assert aborted == [(7, 42, 44)]
            assert log.producers.encoded_entries() == leader.log.producers.encoded_entries()
            assert log.producers_at(44).first_unstable_offset in (40, 42)
            assert log.producers_at(44).producers[7].current_transaction_first_offset == 42
            await stop(cluster, B)

    run(story)


def test_a_kill_after_a_compaction_reports_no_loss_and_truncates_nothing(caplog):
    async def story(cluster):
        await filled(cluster, COMPACTED, keys=7)
        await until(lambda: all(replica(cluster, each).log.cleaned_to == 35 for each in (A, B)))
        before = log_of(cluster.node(B))
        cluster.node(B).kill()
        caplog.clear()
        await start(cluster, B)
        await in_sync(cluster, A, 2)
        assert (log_of(cluster.node(B)), replica(cluster, B).log.gaps) == (before, ())
        assert not [each for each in caplog.records if ".storage." in each.name]

    run(story)


async def compacted_only_on_b(cluster, *, is_written_again):
    """Delete key 11, let B's compaction remove the tombstone, and then lose B's segment 10."""
    cluster.node(A).settings["log.cleaner.enable"] = "false"
    await cluster.ready()
    await stop(cluster, A)
    await start(cluster, A)
    await filled(cluster, COMPACTED | {"delete.retention.ms": "1"})
    await write(cluster, b"11", None)
    if is_written_again:
        await write(cluster, b"11", b"again")
    for _ in range(3):
        await write(cluster, b"last", b"v" * 900)
        await trio.sleep(2)
    assert COUNT not in records_of(cluster.node(B))
    await stop(cluster, B)
    delete_segments(cluster, B, 10)
    await start(cluster, B)
    await in_sync(cluster, A, 2)


def test_a_gap_stays_with_a_warning_if_its_records_would_bring_a_deleted_key_back(caplog):
    async def story(cluster):
        await compacted_only_on_b(cluster, is_written_again=False)
        assert b"11" not in latest_values(cluster.node(B))
        assert "the records from offset 10 to 14 stay lost" in caplog.text

    run(story)


def test_the_records_that_fill_a_gap_in_the_compacted_part_are_compacted_again():
    async def story(cluster):
        await compacted_only_on_b(cluster, is_written_again=True)
        await trio.sleep(2)
        assert latest_values(cluster.node(B)) == latest_values(cluster.node(A))
        assert 11 not in records_of(cluster.node(B))

    run(story)


def test_a_key_that_is_written_and_deleted_within_a_gap_stays_deleted_after_the_repair():
    async def story(cluster):
        await cleaner_off(cluster, A)
        await filled(cluster, COMPACTED | {"delete.retention.ms": "1"})
        await write(cluster, b"gone")  # 40
        await write(cluster, b"gone", None)
        await write(cluster, b"kept", b"v" * 500)
        for key in (b"a", b"b"):
            await write(cluster, key, BIG)
            await trio.sleep(2)
        await stop(cluster, B)
        delete_segments(cluster, B, 40)
        await start(cluster, B)
        await in_sync(cluster, A, 2)
        for key in (b"c", b"d"):
            await write(cluster, key, BIG)
            await trio.sleep(2)
        assert records_of(cluster.node(B)).keys() & range(40, 43) == {42}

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


async def filled_on_three(cluster, count):
    await cluster.ready()
    await create_on(cluster, [A, OTHER, B])
    await configure(cluster, TOPIC_CONFIGS)
    await led(cluster, A, by=A)
    for index in range(count):
        await write(cluster, b"%02d" % index)


def test_a_follower_whose_gap_spans_the_high_watermark_joins_the_isr_with_all_committed_records():
    async def story(cluster):
        await filled_on_three(cluster, 12)
        cluster.network.cut([A], [OTHER])  # which holds the high watermark back
        batch = build_batch([NewRecord(cluster.node(A).clock.wall_ms(), b"k", b"v" * 130)])
        for _ in range(8):
            await ask(cluster, A, request_for.produce(TOPIC, batch, acks=1), ProduceResponse)
        await until(lambda: replica(cluster, B).log_end_offset == 20)
        await stop(cluster, B)
        delete_segments(cluster, B, 10)
        cluster.node(B).disk.sync_s = (0.2, 0.2)
        await start(cluster, B)
        await until(lambda: B in state(cluster).isr)
        assert replica(cluster, A).high_watermark >= 12
        assert records_of(cluster.node(B)).keys() >= set(range(12))

    run(story, **{"replica.fetch.max.bytes": "500"})


def test_a_follower_whose_leader_changes_amid_an_insertion_is_repaired_by_the_new_one():
    async def story(cluster):
        await filled_on_three(cluster, COUNT)
        await stop(cluster, B)
        delete_segments(cluster, B, 10)
        disk = cluster.node(B).disk
        disk.sync_s = (0.5, 0.5)
        await start(cluster, B)
        await until(lambda: any(name.endswith(".log.tmp") for name in disk.list_dir(FOLDER)))
        await stop(cluster, A)
        await until(lambda: B in state(cluster).isr or not cluster.node(B).is_running)
        assert cluster.node(B).is_running
        assert log_of(cluster.node(B)) == log_of(cluster.node(OTHER))

    run(story)


def test_a_replica_that_moves_to_another_directory_during_its_repair_arrives_without_a_gap():
    async def story(cluster):
        await filled(cluster)
        await configure(cluster, {MOVE_RATE: "1000"}, "", ResourceType.BROKER)
        await stop(cluster, B)
        delete_segments(cluster, B, 10)
        node = cluster.node(B)
        node.disk.make_dir("/other")
        node.settings["log.dirs"] = f"{DATA},/other"
        cluster.network.cut([A], [B])
        await start(cluster, B)
        async with cluster.client(B) as client:
            moved = await log_dirs.move_replicas(client, B, reported_path("/other"), [(TOPIC, 0)])
        assert not moved.failures
        await trio.sleep(4)  # in which a copy would get past the gap, but not to the end
        cluster.network.heal()
        await until(lambda: replica(cluster, B).log.directory.log_dir == "/other")
        await in_sync(cluster, A, 2)
        assert b"".join(replica(cluster, B).log.batches(0)) == log_of(cluster.node(A))

    run(story)


def test_the_records_that_fill_a_gap_in_the_compacted_part_are_compacted_even_after_a_kill():
    async def story(cluster):
        await cleaner_off(cluster, A)
        await filled(cluster, COMPACTED | {"delete.retention.ms": "1"})
        await write(cluster, b"11", b"again")
        for _ in range(2):
            await write(cluster, b"last", BIG)
            await trio.sleep(2)
        await stop(cluster, B)
        delete_segments(cluster, B, 10)
        cluster.node(B).start()
        await until(lambda: 11 in records_of(cluster.node(B)))
        cluster.node(B).kill()
        await start(cluster, B)
        await in_sync(cluster, A, 2)
        await trio.sleep(2)
        assert records_of(cluster.node(B)).keys() & range(10, 15) == {10, 12, 13, 14}

    run(story)


def test_a_follower_that_has_compacted_a_marker_away_does_not_fetch_the_records_it_aborts():
    async def story(cluster):
        await cleaner_off(cluster, A)
        await filled(cluster, COMPACTED | {"delete.retention.ms": "1"})
        await append(cluster, b"03", 0, b"aborted")  # 40
        await write(cluster, b"w", b"v" * 850)
        await end(cluster, is_commit=False)  # 42, in the next segment
        await append(cluster, b"x", 1, b"v" * 750)  # a producer's last marker is never removed
        await end(cluster, is_commit=True)
        for key in (b"a", b"b", b"c", b"d"):
            await write(cluster, key, BIG)
            await trio.sleep(2)
        assert records_of(cluster.node(B)).keys() & range(40, 44) == {41, 43}
        await stop(cluster, B)
        delete_segments(cluster, B, 40)
        await start(cluster, B)
        await in_sync(cluster, A, 2)
        await trio.sleep(2)
        assert latest_values(cluster.node(B))[b"03"] == b"v" * 130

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
