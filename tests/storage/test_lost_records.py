"""Segments that were damaged while the broker was down. Apache Kafka 4.4 has the same offsets."""

import errno
from dataclasses import replace

import pytest

from kbroker.storage import names
from kbroker.storage.closed_logs import SIZES_FILE
from kbroker.storage.errors import DiskError
from kbroker.storage.truncation import increment_log_start_offset, truncate_to
from tests.storage.log_dirs import PAIRS, start
from tests.storage.logs import DIRECTORY, NOW_MS, append, batch_of, new_disk, offsets, replicate

ONE = len(batch_of())
EPOCH = 5
SIZES = f"/data/{SIZES_FILE}"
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


def open_in(log_dir):
    return log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, is_copy=True)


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
        path = f"{DIRECTORY}/{names.file_name(base_offset, names.LOG)}"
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
def test_a_log_that_lost_older_records_keeps_the_later_ones_and_knows_its_gap(
    caplog, base_offsets, damage, first, left
):
    disk = stopped()
    harm(disk, base_offsets, damage)
    log_dir = start(disk)
    log, lost = open_in(log_dir), sorted({*range(6)} - {*left})
    assert (log.log_start_offset, log.log_end_offset, readable(log)) == (first, 6, left)
    assert f"t-0 has lost the records from offset {lost[0]} to {lost[-1]}" in caplog.text
    assert log.epochs.entries[0] == (first, first)
    assert append(log, producer_id=7, sequence=5).duplicate
    # An operator may delete the oldest segments to free disk space.
    assert (log.lacks_from, log_dir.closed_epoch) == ((None, EPOCH) if first else (lost[0], None))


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


def test_losing_only_deleted_records_leaves_no_gap(caplog):
    disk = stopped(lambda log: increment_log_start_offset(log, 2))
    harm(disk, [0], "emptied")
    assert open_in(start(disk)).lacks_from is None
    assert "has lost" not in caplog.text


def test_a_log_that_is_truncated_to_its_gap_is_whole_again():
    disk = stopped()
    harm(disk, [2], "deleted")
    log = open_in(start(disk))
    truncate_to(log, 2, NOW_MS)
    append(log, leader_epoch=6)
    assert (readable(log), log.whole_to) == ([0, 1, 2], 3)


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
    assert (open_in(log_dir).lacks_from, log_dir.closed_epoch) == (None, EPOCH + 1)
    assert "has lost" not in caplog.text


def test_a_stop_without_space_for_the_sizes_is_clean_and_leaves_no_older_ones():
    disk = stopped()
    log_dir = start(disk)
    disk.fail_next("append", errno.ENOSPC, SIZES_FILE)
    log_dir.close(broker_epoch=EPOCH)
    assert not disk.exists(SIZES)
    assert start(disk).closed_epoch == EPOCH


def test_a_deleted_directory_is_reported_and_the_controller_is_told_of_no_clean_stop(caplog):
    disk = stopped()
    disk.remove_tree(DIRECTORY)
    assert start(disk).closed_epoch is None
    assert "t-0 was deleted or moved since the last stop. Its end offset was 6" in caplog.text


def test_a_gap_is_still_found_after_a_format_or_a_failed_start():
    disk = stopped()
    harm(disk, [2], "deleted")
    start(disk).abandon()
    log_dir = start(disk)
    assert (open_in(log_dir).lacks_from, log_dir.closed_epoch) == (2, None)


def make_unreadable(disk, monkeypatch):
    size = disk.size

    def refuse(path):
        if path == f"{DIRECTORY}/{names.file_name(0, names.LOG)}":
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


@pytest.mark.parametrize(("policy", "end_offset"), [("delete", 1), ("compact", 6)])
def test_after_a_kill_a_copy_ends_at_a_gap_unless_its_leader_compacts(policy, end_offset):
    """A follower gets its leader's gaps, even if it has never compacted the log itself."""
    disk, config = new_disk(), replace(PAIRS, cleanup_policy=frozenset([policy]))
    log = start(disk).open_log("t", 0, config, now_ms=NOW_MS, is_copy=True)
    append(log)
    log.roll(NOW_MS, first_offset=5)
    replicate(log, batch_of(base_offset=5, leader_epoch=5))
    disk.process_ended()
    log = start(disk).open_log("t", 0, config, now_ms=NOW_MS, is_copy=True)
    assert log.log_end_offset == end_offset
