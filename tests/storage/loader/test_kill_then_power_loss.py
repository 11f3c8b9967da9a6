"""A killed process leaves writes that are visible but not durable. Its successor must sync them."""

from dataclasses import replace
from random import Random

import pytest

from kbroker.storage.log.flush import flush
from kbroker.storage.log.lifecycle import delete
from kbroker.storage.log.retention import delete_old_segments, retention
from kbroker.storage.log.truncation import increment_log_start_offset, truncate_to
from tests.sim.simulator.disk import SimDisk
from tests.storage.kills import kill_at_each_call, lose_all_unsynced
from tests.storage.log_dirs import ID, OTHER_ID, PAIRS, start
from tests.storage.logs import NOW_MS, append, base_offsets


def open_partition(log_dir, topic_id=OTHER_ID, config=PAIRS):
    return log_dir.open_log("t", 0, config, now_ms=NOW_MS, topic_id=topic_id)


def write_synced(disk):
    log = open_partition(start(disk))
    append(log)
    flush(log)
    return log.log_end_offset


def recreate_topic(disk):
    log_dir = start(disk)
    log = open_partition(log_dir, ID)
    append(log)
    flush(log)
    log_dir.delete_log("t", 0, NOW_MS)
    open_partition(log_dir)


@pytest.mark.parametrize("killed_work", [write_synced, recreate_topic])
def test_a_record_that_is_synced_after_a_kill_survives_a_power_loss(killed_work):
    for disk in kill_at_each_call(lambda: SimDisk(Random(1)), killed_work):
        end_offset = write_synced(disk)
        lose_all_unsynced(disk)
        assert open_partition(start(disk)).log_end_offset == end_offset


def test_a_checkpoint_that_is_read_after_a_kill_is_not_replaced_by_an_older_one():
    def create():
        disk = SimDisk(Random(1))
        log_dir = start(disk)
        append(open_partition(log_dir))
        log_dir.close()
        return disk

    def truncate(disk):
        log_dir = start(disk)
        truncate_to(open_partition(log_dir), 0, NOW_MS)
        log_dir.checkpoints.write_offsets()

    for disk in kill_at_each_call(create, truncate):
        seen = start(disk).checkpoints.recovery_point(("t", 0))
        lose_all_unsynced(disk)
        assert start(disk).checkpoints.recovery_point(("t", 0)) == seen


def stopped_with_two_batches():
    disk = SimDisk(Random(1))
    log_dir = start(disk)
    log = open_partition(log_dir)
    for sequence in range(2):
        append(log, producer_id=7, sequence=sequence)
    log_dir.close()
    return disk


def stop_and_lose_power(log_dir, disk):
    log_dir.close()
    lose_all_unsynced(disk)
    return open_partition(start(disk))


@pytest.mark.parametrize("kept", [0, 1])
def test_a_truncation_that_a_kill_interrupted_is_durable_after_a_clean_stop(kept):
    def truncate(disk):
        truncate_to(open_partition(start(disk)), kept, NOW_MS)

    for disk in kill_at_each_call(stopped_with_two_batches, truncate):
        log_dir = start(disk)
        size = open_partition(log_dir).size
        assert stop_and_lose_power(log_dir, disk).size == size


def test_a_producer_whose_records_were_deleted_before_a_kill_is_known_after_a_clean_stop():
    def delete_records(disk):
        log = open_partition(start(disk))
        append(log, producer_id=7, sequence=2)
        log.roll(NOW_MS)
        increment_log_start_offset(log, 3)
        delete_old_segments(log, NOW_MS)

    for disk in kill_at_each_call(stopped_with_two_batches, delete_records):
        log_dir = start(disk)
        last_sequence = open_partition(log_dir).producers.producers[7].last_sequence
        log = stop_and_lose_power(log_dir, disk)
        assert log.producers.producers[7].last_sequence == last_sequence


def test_with_flush_messages_1_a_batch_that_is_a_duplicate_after_a_kill_survives_a_power_loss():
    """The broker acknowledges a duplicate without a flush."""

    def produce(disk):
        log = open_partition(start(disk), config=replace(PAIRS, flush_messages=1))
        info = append(log, producer_id=7, sequence=2)
        if not info.duplicate:
            flush(log)
        return info.duplicate

    duplicates = 0
    for disk in kill_at_each_call(stopped_with_two_batches, produce):
        duplicates += produce(disk)
        lose_all_unsynced(disk)
        assert open_partition(start(disk)).log_end_offset == 3
    assert duplicates


@pytest.mark.parametrize(("flush_messages", "syncs"), [(2, True), (3, False)])
def test_recovery_syncs_the_records_only_if_they_reach_flush_messages(flush_messages, syncs):
    disk = SimDisk(Random(1))
    append(open_partition(start(disk)), 2)
    disk.process_ended()
    disk.trace.clear()
    open_partition(start(disk), config=replace(PAIRS, flush_messages=flush_messages))
    assert any(" fsync " in call and call.endswith(".log") for call in disk.trace) == syncs


@pytest.mark.parametrize("seed", range(8))
def test_a_power_loss_during_or_after_retention_keeps_the_deleted_segments_producers(seed):
    def expire(disk):
        log = open_partition(start(disk))
        append(log, producer_id=7, sequence=2)
        flush(log)
        log.roll(NOW_MS)
        increment_log_start_offset(log, 3)
        assert delete_old_segments(log, NOW_MS)
        log.directory.sync()  # as any other program's sync may do

    for disk in kill_at_each_call(stopped_with_two_batches, expire):
        disk.power_loss(Random(seed))
        log = open_partition(start(disk))
        assert log.producers.producers[7].last_sequence == log.log_end_offset - 1


def test_retention_does_not_wait_for_the_disk_if_the_snapshot_is_synced_or_empty():
    for producer_id, is_flushed in ((7, True), (-1, False)):
        disk = SimDisk(Random(1))
        log = open_partition(start(disk))
        append(log, producer_id=producer_id, sequence=min(producer_id, 0))
        log.roll(NOW_MS)
        if is_flushed:
            flush(log)
        increment_log_start_offset(log, 1)
        disk.trace.clear()
        assert delete_old_segments(log, NOW_MS) == 1
        assert not any("fsync" in call for call in disk.trace)


@pytest.mark.parametrize(
    ("meanwhile", "bases"),
    [
        (append, [1]),
        (lambda log: truncate_to(log, 0, NOW_MS), [0]),
        (lambda log: delete_old_segments(log, NOW_MS), [1]),
        (lambda log: delete(log, NOW_MS, bytes(16)), [0, 1]),
    ],
    ids=["append", "truncation", "retention", "deletion"],
)
def test_retention_goes_on_after_its_sync_only_if_the_segments_are_unchanged(meanwhile, bases):
    log = open_partition(start(SimDisk(Random(1))))
    append(log, producer_id=7, sequence=0)
    log.roll(NOW_MS)
    increment_log_start_offset(log, 1)
    steps = retention(log, NOW_MS)
    next(steps)()
    meanwhile(log)
    assert not list(steps)
    assert base_offsets(log) == bases
