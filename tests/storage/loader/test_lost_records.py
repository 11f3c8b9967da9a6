"""Segments that were damaged while the broker was down. Apache Kafka 4.4 has the same offsets."""

import errno
import json
from dataclasses import replace

import pytest

from kbroker.storage import file_names
from kbroker.storage.append_origin import Origin
from kbroker.storage.checkpoint.checkpoint_files import (
    CLEANER_OFFSET_CHECKPOINT,
    RECOVERY_POINT_CHECKPOINT,
    write_offsets,
)
from kbroker.storage.errors import DiskError, DiskFull
from kbroker.storage.loader.clean_shutdown_sizes import SIZES_FILE
from kbroker.storage.log.retention import delete_old_segments
from kbroker.storage.log.truncation import increment_log_start_offset
from kbroker.storage.record.builder import build_marker
from tests.storage.compacting import COMPACT, HOUR_MS, clean
from tests.storage.kills import kill_at_each_call, lose_all_unsynced
from tests.storage.log_dirs import ID, PAIRS, start
from tests.storage.logs import (
    DIRECTORY,
    NOW_MS,
    abort_of,
    append,
    append_batch,
    base_offsets,
    batch_of,
    new_disk,
    offsets,
    replicate,
)

ONE = len(batch_of())
EPOCH = 5
SIZES = f"/data/{SIZES_FILE}"
GAPS = f"{DIRECTORY}/{file_names.GAPS}"
COMPACTED = replace(PAIRS, cleanup_policy=frozenset(["compact"]))
SIZE_AFTER = {"outdated": ONE, "cut": 2 * ONE - 2, "emptied": 0}
# The damaged segments, the damage, the log start offset, and the records that are left.
AT_THE_END = [
    ([4], "outdated", 0, [0, 1, 2, 3, 4]),
    ([4], "cut", 0, [0, 1, 2, 3, 4]),
    ([4], "emptied", 0, [0, 1, 2, 3]),
    ([4], "deleted", 0, [0, 1, 2, 3]),
    ([0, 2, 4], "deleted", 0, []),
]
BEFORE_THE_END = [
    ([2], "outdated", 0, [0, 1, 2, 4, 5]),
    ([2], "cut", 0, [0, 1, 2, 4, 5]),
    ([2], "emptied", 0, [0, 1, 4, 5]),
    ([2], "deleted", 0, [0, 1, 4, 5]),
    ([0], "cut", 0, [0, 2, 3, 4, 5]),
    ([0], "emptied", 0, [2, 3, 4, 5]),
    ([0], "deleted", 2, [2, 3, 4, 5]),
]


def open_in(log_dir, config=PAIRS):
    return log_dir.open_log("t", 0, config, now_ms=NOW_MS, topic_id=ID, is_copy=True)


def trust_of(log_dir):
    """Return what the controller is told: the epoch of the clean stop, and the damaged logs."""
    return log_dir.closed_epoch, log_dir.closed_logs.damaged


def stopped(prepare=lambda log: None):
    """Return a cleanly closed disk with six records in three segments, each in its own epoch."""
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir)
    for offset in range(6):
        append(log, producer_id=7, sequence=offset, leader_epoch=offset)
    prepare(log)
    log_dir.checkpoints.note_high_watermark("t", 0, 6)
    log_dir.close(broker_epoch=EPOCH)
    return disk


def harm(disk, base_offsets, damage):
    for base_offset in base_offsets:
        path = f"{DIRECTORY}/{file_names.file_name(base_offset, file_names.LOG)}"
        disk.unlink(path) if damage == "deleted" else disk.open(path).truncate(SIZE_AFTER[damage])


def readable(log):
    found = []
    while read := offsets(log.read(found[-1] + 1 if found else log.log_start_offset, 10_000)):
        found += read
    return found


def kill_after_a_start(disk):
    start(disk)
    disk.process_ended()


@pytest.mark.parametrize(
    "then",
    [lambda disk: None, lambda disk: disk.unlink(SIZES), kill_after_a_start],
    ids=["stopped", "stopped by Apache Kafka", "killed"],
)
@pytest.mark.parametrize(("base_offsets", "damage", "_", "left"), AT_THE_END, ids=str)
def test_a_log_that_lost_its_end_agrees_with_its_segments_before_its_first_use(
    caplog, base_offsets, damage, _, left, then
):
    disk = stopped()
    then(disk)
    harm(disk, base_offsets, damage)
    log_dir = start(disk)
    log, end_offset = open_in(log_dir), len(left)
    assert log.log_end_offset == end_offset >= log_dir.checkpoints.recovery_point(("t", 0))
    assert log.epochs.entries == [(offset, offset) for offset in left]
    assert f"t-0 has lost the records from offset {end_offset} to 5" in caplog.text
    retry = append(log, producer_id=7, sequence=end_offset, leader_epoch=6)
    assert (retry.first_offset, retry.duplicate) == (end_offset, False)
    assert readable(log) == [*left, end_offset]


@pytest.mark.parametrize(("base_offsets", "damage", "first", "left"), BEFORE_THE_END, ids=str)
def test_a_log_that_lost_older_records_keeps_the_later_ones_and_names_the_remedy(
    caplog, base_offsets, damage, first, left
):
    disk = stopped()
    harm(disk, base_offsets, damage)
    log_dir = start(disk)
    log, lost = open_in(log_dir), sorted({*range(6)} - {*left})
    assert (log.log_start_offset, log.log_end_offset, readable(log)) == (first, 6, left)
    assert f"t-0 has lost the records from offset {lost[0]} to {lost[-1]}" in caplog.text
    assert caplog.text.count("have this one copied anew") == 1
    assert log.epochs.entries == [(offset, offset) for offset in range(first, 6)]
    assert append(log, producer_id=7, sequence=5).duplicate
    # An operator may delete the oldest segments to free disk space.
    assert trust_of(log_dir) == (EPOCH, [] if first else [(ID, 0)])


@pytest.mark.parametrize(("base_offsets", "damage", "first", "left"), BEFORE_THE_END, ids=str)
def test_after_a_kill_readers_skip_the_lost_records_of_an_older_segment(
    caplog, base_offsets, damage, first, left
):
    disk = stopped()
    kill_after_a_start(disk)
    harm(disk, base_offsets, damage)
    log = open_in(start(disk))
    assert (log.log_start_offset, log.log_end_offset, readable(log)) == (first, 6, left)
    assert readable(log) == left
    assert caplog.text.count("t-0 has no records from offset") == (not first)


@pytest.mark.parametrize("high_watermark", [4, 6])
def test_unflushed_records_that_a_crash_lost_are_reported_if_they_were_committed(
    caplog, high_watermark
):
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir)
    for _ in range(6):
        append(log)
    log_dir.checkpoints.note_high_watermark("t", 0, high_watermark)
    for write in log_dir.checkpoints.high_watermark_writes():
        write()
    disk.process_ended()
    harm(disk, [4], "emptied")
    assert open_in(start(disk)).log_end_offset == 4
    assert caplog.text.count("has lost") == (high_watermark > 4)
    assert ("t-0 has lost the records from offset 4 to 5" in caplog.text) == (high_watermark > 4)


def test_losing_only_deleted_records_reports_nothing(caplog):
    disk = stopped(lambda log: increment_log_start_offset(log, 2))
    harm(disk, [0], "emptied")
    assert readable(open_in(start(disk))) == [2, 3, 4, 5]
    assert "has lost" not in caplog.text


def test_a_segment_that_has_grown_since_a_clean_stop_is_left_as_it_is(caplog):
    disk, path = stopped(), f"{DIRECTORY}/{file_names.file_name(2, file_names.LOG)}"
    content = bytes(12) + disk.read_file(path)
    disk.write_file_atomic(path, content)
    open_in(start(disk))
    assert (disk.read_file(path), caplog.text) == (content, "")


def half_repaired(ending, gaps=b"[[1, 4, true]]"):
    """Return a disk as release 0.17 left it: offset 1 is inserted, but its abort is in no index."""
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir)
    replicate(log, batch_of(base_offset=0, leader_epoch=0))
    log.roll(NOW_MS, first_offset=4)
    replicate(log, abort_of(7, base_offset=4))
    log.roll(NOW_MS)
    append(log)
    log_dir.close(broker_epoch=EPOCH)
    inserted = batch_of(base_offset=1, producer_id=7, sequence=0, is_transactional=True)
    disk.put(f"{DIRECTORY}/{file_names.file_name(1, file_names.LOG)}", bytes(inserted))
    for suffix in (file_names.OFFSET_INDEX, file_names.TIME_INDEX):
        disk.put(f"{DIRECTORY}/{file_names.file_name(1, suffix)}", b"")
    disk.write_file_atomic(GAPS, gaps)
    if ending == "kill":
        kill_after_a_start(disk)
    return disk


def aborted_in(log):
    return [each[:3] for segment in log.segments for each in segment.indexes.txn.records()]


@pytest.mark.parametrize("ending", ["stop", "kill"])
@pytest.mark.parametrize("gaps", [b"[[1, 4, true]]", b"[[1, 4, false]]", b"[[1, 4", b"", b"7"])
def test_a_log_with_a_file_of_gaps_is_recovered_whole_and_reports_the_certain_ones(
    caplog, ending, gaps
):
    disk = half_repaired(ending, gaps)
    log = open_in(start(disk), COMPACTED)
    assert (readable(log), aborted_in(log)) == ([0, 1, 4, 5], [(7, 1, 4)])
    is_reported = "t-0 has lost the records from offset 2 to 3" in caplog.text
    assert is_reported == ("has lost" in caplog.text) == (b"true" in gaps)
    assert log.recovery_point == log.log_end_offset
    lose_all_unsynced(disk)
    assert not disk.exists(GAPS)


@pytest.mark.parametrize("ending", ["stop", "kill"])
def test_a_power_loss_at_any_call_of_that_recovery_leaves_no_abort_out_of_the_index(ending):
    for disk in kill_at_each_call(lambda: half_repaired(ending), lambda x: open_in(start(x))):
        lose_all_unsynced(disk)
        log = open_in(start(disk))
        assert (readable(log), aborted_in(log)) == ([0, 1, 4, 5], [(7, 1, 4)])


@pytest.mark.parametrize("is_committed", [True, False])
def test_that_recovery_reopens_no_transaction_of_deleted_segments_whose_marker_is_compacted_away(
    is_committed,
):
    disk, config = new_disk(), replace(COMPACT, producer_id_expiration_ms=HOUR_MS)
    log_dir = start(disk)
    log = open_in(log_dir, config)
    replicate(log, batch_of(producer_id=7, sequence=0, is_transactional=True))
    log.roll(NOW_MS)
    if is_committed:
        marker = build_marker(7, 0, is_commit=True, coordinator_epoch=0, timestamp=NOW_MS)
        append_batch(
            log, memoryview(marker), leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR
        )
    increment_log_start_offset(log, 1)
    delete_old_segments(log, NOW_MS)
    for now_ms in range(NOW_MS, NOW_MS + 8 * HOUR_MS, 2 * HOUR_MS):
        append(log, now_ms=now_ms, timestamp=now_ms)
        log.roll(now_ms)
        log.remove_expired_producers(now_ms)
        clean(disk, log, now_ms)
    assert (1 not in readable(log)) == is_committed
    log_dir.close(broker_epoch=EPOCH)
    disk.write_file_atomic(GAPS, b"[[2, 4, false]]")
    log = open_in(start(disk), config)
    assert log.first_unstable_offset(log.log_end_offset) == (None if is_committed else 1)


@pytest.mark.parametrize("content", [b"[[2, 4, true]]", b"[[]]"])
def test_a_file_of_gaps_that_is_outdated_or_damaged_is_removed(caplog, content):
    disk = stopped()
    disk.write_file_atomic(GAPS, content)
    assert readable(open_in(start(disk))) == list(range(6))
    assert "has lost" not in caplog.text
    assert not disk.exists(GAPS)


@pytest.mark.parametrize("registers", [False, True])
def test_a_damaged_log_is_remembered_until_the_broker_has_registered(registers):
    disk = stopped()
    disk.remove_tree(DIRECTORY)
    log_dir = start(disk)
    open_in(log_dir)
    log_dir.close(broker_epoch=EPOCH + registers)
    assert trust_of(start(disk)) == (EPOCH + registers, [] if registers else [(ID, 0)])


def test_a_stop_that_cannot_record_a_damaged_log_is_not_clean():
    disk = stopped()
    harm(disk, [2], "deleted")
    log_dir = start(disk)
    disk.fail_next("append", errno.ENOSPC, SIZES_FILE)
    with pytest.raises(DiskError):
        log_dir.close(broker_epoch=EPOCH)
    assert start(disk).closed_epoch is None


def test_damage_after_a_stop_that_recorded_no_topic_ids_counts_as_a_crash():
    disk = stopped()
    content = json.loads(disk.read_file(SIZES))
    del content["topicIds"], content["damaged"]  # as release 0.15 wrote it
    disk.write_file_atomic(SIZES, json.dumps(content).encode())
    harm(disk, [2], "deleted")
    assert start(disk).closed_epoch is None


def test_after_a_clean_stop_no_segment_is_opened_even_if_the_last_run_did_not_open_the_log():
    disk = stopped()
    start(disk).close(broker_epoch=EPOCH + 1)
    disk.fail_next("open", path_part=".log")
    disk.fail_next("open", path_part="index")
    log_dir = start(disk)
    log = open_in(log_dir)
    assert (log.log_end_offset, log.recovery_point, log_dir.closed_epoch) == (6, 6, EPOCH + 1)


def test_the_sizes_of_an_earlier_stop_report_no_loss(caplog):
    """Apache Kafka has run in between, and its retention or compaction has changed the log."""
    disk = stopped()
    sizes = disk.read_file(SIZES)
    start(disk).close(broker_epoch=EPOCH + 1)
    disk.write_file_atomic(SIZES, sizes)
    harm(disk, [2], "emptied")
    log_dir = start(disk)
    open_in(log_dir)
    assert trust_of(log_dir) == (EPOCH + 1, [])
    assert "has lost" not in caplog.text


def test_a_stop_without_space_for_the_sizes_is_clean_and_leaves_no_older_ones():
    disk = stopped()
    log_dir = start(disk)
    disk.fail_next("append", errno.ENOSPC, SIZES_FILE)
    log_dir.close(broker_epoch=EPOCH)
    assert not disk.exists(SIZES)
    assert start(disk).closed_epoch == EPOCH


def test_a_deleted_directory_is_reported_and_only_its_log_counts_as_damaged(caplog):
    disk = stopped()
    disk.remove_tree(DIRECTORY)
    assert trust_of(start(disk)) == (EPOCH, [(ID, 0)])
    assert "t-0 was deleted or moved since the last stop. Its end offset was 6" in caplog.text


def test_a_gap_is_still_found_after_a_format_or_a_failed_start(caplog):
    disk = stopped()
    harm(disk, [2], "deleted")
    start(disk).abandon()
    log_dir = start(disk)
    open_in(log_dir)
    assert trust_of(log_dir) == (EPOCH, [(ID, 0)])
    assert "t-0 has lost the records from offset 2 to 3" in caplog.text


def make_unreadable(disk, monkeypatch):
    size = disk.size

    def refuse(path):
        if path == f"{DIRECTORY}/{file_names.file_name(0, file_names.LOG)}":
            raise DiskError(path, "Permission denied")
        return size(path)

    monkeypatch.setattr(disk, "size", refuse)


def test_an_unreadable_segment_does_not_keep_its_log_directory_from_opening(monkeypatch):
    disk = stopped()
    make_unreadable(disk, monkeypatch)
    assert start(disk).closed_epoch == EPOCH


def test_an_unreadable_segment_does_not_prevent_a_clean_stop(monkeypatch):
    disk = stopped()
    log_dir = start(disk)
    open_in(log_dir).segments.first.forget_size()
    make_unreadable(disk, monkeypatch)
    log_dir.close(broker_epoch=EPOCH + 1)
    assert start(disk).closed_epoch == EPOCH + 1


def killed_with_a_gap(config):
    """Return a disk whose log has offsets 0 and 5, all above the recovery point."""
    disk = new_disk()
    log = open_in(start(disk), config)
    append(log)
    log.roll(NOW_MS, first_offset=5)
    replicate(log, batch_of(base_offset=5, leader_epoch=5))
    log.epochs.replace([(0, 0), (2, 3), (5, 5)])
    log.epochs.flush(6)
    disk.process_ended()
    return disk


@pytest.mark.parametrize("config", [PAIRS, COMPACTED], ids=["delete", "compact"])
def test_after_a_kill_a_replica_keeps_what_lies_behind_a_gap_and_the_epochs_in_it(caplog, config):
    """A follower gets its leader's gaps, even if it has never compacted the log itself."""
    log, is_loss = open_in(start(killed_with_a_gap(config)), config), config is PAIRS
    assert (readable(log), log.epochs.entries) == ([0, 5], [(0, 0), (2, 3), (5, 5)])
    assert ("has lost" in caplog.text) == bool(caplog.text) == is_loss


def test_a_power_loss_that_takes_a_whole_segment_leaves_the_epochs_that_began_in_it():
    disk = new_disk()
    log = open_in(start(disk))
    for leader_epoch in (0, 0, 1, 3, 3):
        append(log, leader_epoch=leader_epoch)
    disk.process_ended()
    harm(disk, [2], "emptied")
    assert open_in(start(disk)).epochs.entries == [(0, 0), (1, 2), (3, 3)]


def test_after_a_kill_offsets_that_were_compacted_under_an_earlier_policy_are_no_loss(caplog):
    disk = killed_with_a_gap(COMPACTED)
    write_offsets(disk, f"/data/{CLEANER_OFFSET_CHECKPOINT}", {("t", 0): 5})
    assert (readable(open_in(start(disk), PAIRS)), caplog.text) == ([0, 5], "")


def test_an_append_does_not_roll_while_the_disk_has_no_space_for_new_epochs():
    disk = new_disk()
    log = open_in(start(disk))
    append(log, leader_epoch=0), append(log, leader_epoch=1)
    disk.fail_next("append", errno.ENOSPC, "leader-epoch-checkpoint")
    with pytest.raises(DiskFull):
        append(log, leader_epoch=1)
    assert base_offsets(log) == [0]
    assert append(log, leader_epoch=1).first_offset == 2


def test_a_killed_copy_of_a_log_that_was_once_compacted_reports_no_loss(caplog):
    disk = new_disk()
    log = open_in(start(disk))
    for offset in (0, 2, 5, 6):
        replicate(log, batch_of(base_offset=offset, leader_epoch=0))
    disk.process_ended()
    assert base_offsets(open_in(start(disk))) == [0, 5]
    assert not caplog.text


def test_a_copied_gap_does_not_hide_the_loss_of_a_later_segment(caplog):
    disk = new_disk()
    log = open_in(start(disk))
    for offset in (0, 2, 3, 4, 5):
        replicate(log, batch_of(base_offset=offset, leader_epoch=0))
    disk.process_ended()
    harm(disk, [3], "outdated")
    assert readable(open_in(start(disk))) == [0, 2, 3, 5]
    assert "has lost the records from offset 4 to 4" in caplog.text


def test_a_future_log_reports_no_loss_if_a_kill_left_the_checkpoints_of_a_longer_one(caplog):
    disk = new_disk()
    start(disk).open_future("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID)
    write_offsets(disk, f"/data/{RECOVERY_POINT_CHECKPOINT}", {("t", 0): 5})
    disk.process_ended()
    assert start(disk).open_future("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID).log_end_offset == 0
    assert "has lost" not in caplog.text
