"""The disk calls of creating and recovering a log, which requests and starts wait for."""

import errno
import struct
from collections import Counter
from contextlib import suppress
from dataclasses import replace
from functools import partial
from random import Random

import pytest

from kbroker.storage import file_names
from kbroker.storage.checkpoint.checkpoint_files import PARTITION_METADATA, read_partition_metadata
from kbroker.storage.errors import DiskError
from kbroker.storage.log.flush import flush
from tests.sim.simulator.disk import PowerLoss
from tests.storage.log_dirs import ID, PAIRS, start
from tests.storage.logs import DIRECTORY, NOW_MS, append, check_whole, new_disk

DELAY_MS = PAIRS.file_delete_delay_ms


def path(offset, suffix):
    return f"{DIRECTORY}/{file_names.file_name(offset, suffix)}"


def snapshots(disk):
    found = [name for name in disk.list_dir(DIRECTORY) if file_names.SNAPSHOT in name]
    return [name.lstrip("0") for name in found]


def open_in(log_dir, config=PAIRS):
    return log_dir.open_log("t", 0, config, now_ms=NOW_MS, topic_id=ID)


def write(log, sequence):
    return append(log, producer_id=7, sequence=sequence, timestamp=NOW_MS + sequence)


def killed(batches, config=PAIRS):
    """Return a disk with a log that was closed, got its last batch, and was then killed."""
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir, config)
    for sequence in range(batches - 1):
        write(log, sequence)
    log_dir.close()
    log = open_in(start(disk), config)
    write(log, batches - 1)
    flush(log)
    disk.process_ended()
    return disk


def test_creating_a_log_makes_three_files_and_syncs_nothing():
    disk = new_disk()
    log_dir = start(disk)
    disk.trace.clear()
    open_in(log_dir)
    operations = [line.split()[1] for line in disk.trace]
    assert operations == ["make_dir", "create", "create", "create", "append", "rename"]


def test_the_first_flush_after_a_clean_stop_syncs_only_the_active_segment():
    disk = killed(5)
    log_dir = start(disk)
    open_in(log_dir)
    log_dir.close()
    log = open_in(start(disk))
    write(log, 5)
    disk.trace.clear()
    flush(log)
    assert [line.split()[1:] for line in disk.trace] == [["fsync", path(4, file_names.LOG)]]


def test_recovering_a_small_log_makes_one_write_and_one_rename(monkeypatch):
    config = replace(PAIRS, index_interval_bytes=4096)
    disk = killed(2, config)
    log_dir = start(disk)
    calls, call = Counter(), disk.call

    def counted(operation, path, part=None):
        calls[operation, path.rpartition("/")[2].lstrip("0")] += 1
        call(operation, path, part)

    monkeypatch.setattr(disk, "call", counted)
    monkeypatch.setattr(disk, "unlink", partial(counted, "unlink"))  # also of a missing file
    log = open_in(log_dir, config)
    assert calls == {
        ("list_dir", "t-0"): 1,
        ("open", PARTITION_METADATA): 1,
        ("open", "leader-epoch-checkpoint"): 1,
        ("rename", "1.snapshot"): 1,
        ("open", ".log"): 1,
        ("read_at", ".log"): 1,
        ("open", ".index"): 1,
        ("open", ".timeindex"): 2,
        ("write_at", ".timeindex"): 1,
    }
    assert disk.read_file(path(0, file_names.TIME_INDEX)) == struct.pack(">qi", NOW_MS + 1, 1)
    check_whole(log, 2)


def test_only_the_snapshots_after_the_first_checked_offset_wait_for_deletion():
    disk = killed(6)
    log_dir = start(disk)
    check_whole(open_in(log_dir), 6)
    assert snapshots(disk) == ["2.snapshot", "4.snapshot", "5.snapshot.deleted"]
    assert log_dir.take_expired_deletions(NOW_MS + DELAY_MS - 1) == []
    (remove,) = log_dir.take_expired_deletions(NOW_MS + DELAY_MS)
    remove()
    assert snapshots(disk) == ["2.snapshot", "4.snapshot"]


def test_snapshots_that_recovery_writes_again_outlive_the_deletion_of_the_old_ones():
    disk = killed(6)
    disk.unlink("/data/recovery-point-offset-checkpoint")
    log_dir = start(disk)
    check_whole(open_in(log_dir), 6)
    removals = log_dir.take_expired_deletions(NOW_MS + DELAY_MS)
    assert len(removals) == 3
    for remove in removals:
        remove()
    assert snapshots(disk) == ["2.snapshot", "4.snapshot"]


def test_recovery_restores_producers_from_the_snapshot_of_a_deleted_segment():
    disk = killed(4)
    for suffix in file_names.SEGMENT_SUFFIXES:
        disk.unlink(path(0, suffix))
    assert write(open_in(start(disk)), 1).duplicate


def test_the_snapshot_of_a_truncated_batch_does_not_make_its_retry_a_duplicate():
    disk = killed(2)
    disk.open(path(0, file_names.LOG)).truncate(0)
    assert not write(open_in(start(disk)), 0).duplicate


def test_recovery_deletes_a_snapshot_at_once_if_there_is_no_space_to_rename_it():
    disk = killed(2)
    log_dir = start(disk)
    disk.fail_next("rename", errno.ENOSPC, file_names.SNAPSHOT)
    check_whole(open_in(log_dir), 2)
    assert snapshots(disk) == []
    assert not log_dir.deletions


def test_recovery_fails_if_the_disk_cannot_rename_a_snapshot():
    disk = killed(2)
    log_dir = start(disk)
    disk.fail_next("rename", errno.EIO, file_names.SNAPSHOT)
    with pytest.raises(DiskError):
        open_in(log_dir)


def test_the_next_start_removes_a_snapshot_that_still_waits_for_deletion():
    disk = killed(2)
    open_in(start(disk))
    disk.process_ended()
    check_whole(open_in(start(disk)), 2)
    assert snapshots(disk) == []


def test_recovery_replaces_a_damaged_topic_id():
    disk = killed(2)
    disk.open(f"{DIRECTORY}/{PARTITION_METADATA}").truncate(5)
    check_whole(open_in(start(disk)), 2)
    assert read_partition_metadata(disk, f"{DIRECTORY}/{PARTITION_METADATA}") == ID


@pytest.mark.parametrize("interval_bytes", [0, 4096])
def test_a_power_loss_at_any_step_of_recovery_or_the_next_stop_leaves_correct_indexes(
    interval_bytes,
):
    config = replace(PAIRS, segment_bytes=1000, index_interval_bytes=interval_bytes)

    def recover_and_stop(disk):
        log_dir = start(disk)
        check_whole(open_in(log_dir, config), 4)
        log_dir.close()
        return [
            disk.read_file(path(0, each))
            for each in (file_names.OFFSET_INDEX, file_names.TIME_INDEX)
        ]

    disk = killed(4, config)
    before = disk.calls
    expected = recover_and_stop(disk)
    assert expected[1].endswith(struct.pack(">qi", NOW_MS + 3, 3))
    for step in range(1, disk.calls - before + 2):
        for seed in range(2):
            disk = killed(4, config)
            disk.crash_at = disk.calls + step
            with suppress(PowerLoss):
                recover_and_stop(disk)
            disk.power_loss(Random(2 * step + seed))
            assert recover_and_stop(disk) == expected, (step, seed)


@pytest.mark.parametrize("index_bytes", [4, 11, 12])
def test_a_log_is_recovered_after_segment_index_bytes_fell_below_its_indexes(index_bytes):
    config = replace(PAIRS, segment_bytes=1000, index_interval_bytes=0)
    disk = killed(4, config)
    check_whole(open_in(start(disk), replace(config, segment_index_bytes=index_bytes)), 4)
    assert disk.read_file(path(0, file_names.TIME_INDEX)) == struct.pack(">qi", NOW_MS + 3, 3)
