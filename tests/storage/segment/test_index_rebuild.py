"""An interrupted rebuild of a segment's indexes leaves none that is partial and trusted."""

import errno
import itertools
from dataclasses import replace
from functools import cache
from random import Random

import pytest

from kbroker.storage import file_names
from kbroker.storage.append_origin import Origin
from kbroker.storage.checkpoint.checkpoint_files import LEADER_EPOCH_CHECKPOINT
from kbroker.storage.errors import DiskError, DiskFull
from kbroker.storage.log.lifecycle import close
from kbroker.storage.log.retention import delete_old_segments
from kbroker.storage.record.batch import HEADER, set_base_offset
from kbroker.storage.record.builder import build_marker
from tests.storage.kills import kill_at_each_call
from tests.storage.logs import (
    DIRECTORY,
    NOW_MS,
    SMALL,
    abort_of,
    append_batch,
    base_offsets,
    batch_of,
    new_disk,
    offsets,
    open_at,
    replicate,
)

CONFIG = replace(SMALL, segment_index_bytes=120)
END = 12
INDEXES = (file_names.OFFSET_INDEX, file_names.TIME_INDEX, file_names.TXN_INDEX)
DAMAGES = [("missing", each) for each in INDEXES[:2]] + [("torn", each) for each in INDEXES]
SEEDS = [None, *range(6)]


def path(offset, suffix):
    return f"{DIRECTORY}/{file_names.file_name(offset, suffix)}"


def closed():
    """Return a disk with a closed log of three segments, each with an aborted transaction."""
    disk = new_disk()
    log = open_at(disk, CONFIG)
    for offset in range(END):
        if offset in (4, 8):
            log.roll(NOW_MS)
        if offset % 4 == 3:
            batch = abort_of(7, base_offset=offset)
        else:
            batch = batch_of(
                timestamp=NOW_MS + offset,
                producer_id=7,
                sequence=offset - offset // 4,
                base_offset=offset,
                is_transactional=True,
            )
        replicate(log, batch)
    close(log)
    return disk


@cache
def closed_files():
    return closed().files(DIRECTORY)


def synced():
    """Return the disk of `closed` after a sync. It is copied, since each crash needs a new one."""
    disk = new_disk()
    disk.make_dir(DIRECTORY)
    for name, content in closed_files().items():
        disk.put(f"{DIRECTORY}/{name}", content)
    disk.fsync_dir("/data")
    return disk


def damaged(how, suffix):
    disk = synced()
    if how == "missing":
        disk.unlink(path(0, suffix))
    else:
        disk.open(path(0, suffix)).append(b"123")
    disk.sync_device(0)
    return disk


def start(disk, *, clean, is_copy=False):
    """Open the log. Only a copy of other replicas is truncated at a damaged synced batch."""
    return open_at(disk, CONFIG, clean=clean, recovery_point=END, is_copy=is_copy)


def start_and_read(disk, *, clean, is_copy=False):
    log = start(disk, clean=clean, is_copy=is_copy)
    for offset in base_offsets(log):
        assert offsets(log.read(offset, 1)) == [offset]
    return log


def indexes(disk):
    """Return the index files, including temporary ones."""
    found = [name for name in disk.list_dir(DIRECTORY) if "index" in name]
    return {name: disk.read_file(f"{DIRECTORY}/{name}") for name in found}


def interrupted(make_disk, seed, *, is_copy=False):
    """Yield a disk after a crash at each step of a start: a kill, or with `seed` a power loss."""
    killed = kill_at_each_call(
        make_disk, lambda disk: start_and_read(disk, clean=True, is_copy=is_copy)
    )
    for step, disk in enumerate(killed, 1):
        if seed is not None:
            disk.power_loss(Random(seed * 1000 + step))
        yield disk


def break_batch(disk, base_offset, slot):
    """Give a batch of a segment an invalid length."""
    file = disk.open(path(base_offset, file_names.LOG))
    file.write_at(slot * len(batch_of()) + 8, bytes(4))
    file.fsync()


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(("how", "suffix"), DAMAGES)
def test_a_crash_at_any_step_of_a_rebuild_leaves_no_partial_index(how, suffix, seed):
    whole = indexes(closed())
    assert len(whole) == 9
    assert all(whole.values())
    for step, disk in enumerate(interrupted(lambda: damaged(how, suffix), seed)):
        start_and_read(disk, clean=False)
        assert indexes(disk) == whole, step


@pytest.mark.parametrize("seed", SEEDS[:4])
@pytest.mark.parametrize("lost", [INDEXES, INDEXES[::2], INDEXES[1:], INDEXES[2:]], ids="+".join)
def test_a_transaction_index_that_is_lost_alone_or_with_another_index_is_rebuilt(lost, seed):
    def make_disk():
        disk = synced()
        for base_offset, suffix in itertools.product((0, 4), lost):
            disk.unlink(path(base_offset, suffix))
        disk.sync_device(0)
        return disk

    whole = indexes(closed())
    for step, disk in enumerate(interrupted(make_disk, seed)):
        start_and_read(disk, clean=False)
        assert indexes(disk) == whole, step


@pytest.mark.parametrize("clean", [True, False])
@pytest.mark.parametrize("is_foreign", [False, True])
def test_deleting_all_transaction_indexes_loses_no_aborted_transaction(is_foreign, clean):
    """A log from Apache Kafka or an earlier release is protected from its first start on."""
    disk = closed()
    if is_foreign:
        for base_offset in (0, 4, 8):
            disk.unlink(path(base_offset, ".aborts"))
        close(start(disk, clean=True))
    for _ in range(2):
        for base_offset in (0, 4, 8):
            disk.unlink(path(base_offset, file_names.TXN_INDEX))
        close(start(disk, clean=clean))
        assert indexes(disk) == indexes(closed())


def test_a_segment_that_turns_out_to_have_no_aborted_records_is_read_by_only_one_start():
    disk = new_disk()
    log = open_at(disk, CONFIG)
    append_batch(log, abort_of(7), leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR)
    close(log)
    disk.open(path(0, ".aborts"), create=True)
    close(open_at(disk, CONFIG, clean=True, recovery_point=1))
    disk.fail_next("read_at")
    assert not open_at(disk, CONFIG, clean=True, recovery_point=1).segments.active.is_written


@pytest.mark.parametrize("use", ["read", "append", "truncate"])
def test_a_transaction_index_that_is_deleted_in_use_is_an_error_until_the_next_start(use):
    disk = closed()
    index = start(disk, clean=True).segments.active.indexes.txn
    (aborted,) = index.records()
    disk.unlink(index.path)
    if use == "read":
        index.release()
    uses = {
        "read": index.records,
        "append": lambda: index.append(aborted._replace(last_offset=END)),
        "truncate": lambda: index.truncate_to(8),
    }
    with pytest.raises(DiskError, match="next start rebuilds it"):
        uses[use]()
    start(disk, clean=False)
    assert indexes(disk) == indexes(closed())


@pytest.mark.parametrize("batches_left", [0, 3])
def test_a_start_drops_an_aborted_transaction_whose_marker_a_killed_recovery_cut_off(batches_left):
    disk = closed()
    disk.unlink(path(4, file_names.OFFSET_INDEX))
    disk.open(path(4, file_names.LOG)).truncate(len(batch_of()) * batches_left)
    log = start(disk, clean=False)
    assert [len(segment.indexes.txn.records()) for segment in log.segments] == [1, 0, 1]


@pytest.mark.parametrize("is_commit", [False, True])
def test_a_missing_index_beside_a_complete_transaction_index_causes_no_recovery(is_commit):
    """A recovery would read all later segments too."""
    disk = new_disk()
    log = open_at(disk, CONFIG)
    replicate(log, batch_of(producer_id=7, sequence=0, is_transactional=True))
    marker = build_marker(7, 0, is_commit=is_commit, coordinator_epoch=3, timestamp=NOW_MS)
    set_base_offset(marker, 1)
    replicate(log, memoryview(marker))
    log.roll(NOW_MS)
    replicate(log, batch_of(base_offset=2))
    close(log)
    disk.unlink(path(0, file_names.OFFSET_INDEX))
    log = open_at(disk, CONFIG, clean=True, recovery_point=3)
    assert [segment.is_written for segment in log.segments] == [True, False]


@pytest.mark.parametrize(("lost", "stale"), [INDEXES[:2], INDEXES[1::-1]])
def test_a_kill_during_a_rebuild_does_not_leave_one_new_index_beside_an_old_one(lost, stale):
    def make_disk():
        disk = damaged("missing", lost)
        disk.open(path(0, stale)).truncate(0)
        return disk

    whole = indexes(closed())
    renamed_last = file_names.file_name(0, file_names.OFFSET_INDEX)
    for step, disk in enumerate(interrupted(make_disk, None)):
        if indexes(disk).get(renamed_last) == whole[renamed_last]:
            assert indexes(disk) == whole, step
        start_and_read(disk, clean=False)
        assert indexes(disk) == whole, step


@pytest.mark.parametrize("seed", SEEDS)
def test_a_crash_while_a_synced_segment_is_truncated_leaves_a_matching_time_index(seed):
    def make_disk():
        disk = damaged("torn", file_names.TXN_INDEX)
        disk.open(path(4, file_names.LOG)).truncate(len(batch_of()) * 3 - 1)
        # So it does not show the truncation.
        disk.open(path(4, file_names.OFFSET_INDEX)).truncate(0)
        disk.sync_device(0)
        return disk

    old = closed().read_file(path(4, file_names.TIME_INDEX))
    truncated = 0
    for step, disk in enumerate(interrupted(make_disk, seed, is_copy=True)):
        if disk.size(path(4, file_names.LOG)) == len(batch_of()) * 2:
            truncated += 1
            segment = start_and_read(disk, clean=False, is_copy=True).segments.floor(4)
            assert segment.largest_timestamp() == NOW_MS + 5, step
        else:
            assert disk.read_file(path(4, file_names.TIME_INDEX)) == old, step
    assert truncated


@pytest.mark.parametrize("operation", ["read_at", "write_at", "fsync"])
def test_a_failed_recovery_after_a_clean_stop_leaves_the_indexes_unchanged(operation):
    """The next stop may count as clean too, so no recovery would follow."""
    disk = closed()
    before = indexes(disk)
    disk.write_file_atomic(f"{DIRECTORY}/{LEADER_EPOCH_CHECKPOINT}", b"garbage")
    disk.fail_next(operation, path_part=file_names.file_name(8, ""))
    with pytest.raises(DiskError):
        start(disk, clean=True)
    assert indexes(disk) == before


@pytest.mark.parametrize("operation", ["create", "write_at"])
def test_a_rebuild_on_a_full_disk_changes_nothing_and_is_repeated_at_the_next_use(operation):
    disk = damaged("torn", file_names.OFFSET_INDEX)
    before = indexes(disk)
    log = start(disk, clean=True)
    disk.fail_next(operation, errno.ENOSPC, file_names.file_name(0, file_names.TIME_INDEX))
    with pytest.raises(DiskFull):
        log.read(0, 1)
    assert indexes(disk) == before
    assert not log.segments.first.is_written
    assert log.segments.first.largest_timestamp() == NOW_MS + 2
    assert offsets(log.read(0, 1)) == [0]
    assert indexes(disk) == indexes(closed())


def test_a_rebuild_that_meets_a_damaged_batch_leaves_the_segment_to_the_next_start(caplog):
    disk = damaged("torn", file_names.TIME_INDEX)
    disk.now_ms = NOW_MS + 2
    break_batch(disk, 0, 2)
    log = start(disk, clean=True)
    assert [offsets(log.read(offset, 1)) for offset in (0, 1)] == [[0], [1]]
    assert "The segment is read without indexes" in caplog.text
    assert delete_old_segments(log, NOW_MS + 2 + CONFIG.retention_ms) == 0
    close(log)
    log = start_and_read(disk, clean=True, is_copy=True)
    assert base_offsets(log) == [0, 4, 8]
    assert log.segments.first.indexes.max_timestamp_and_offset() == (NOW_MS + 1, 1)


@pytest.mark.parametrize("offset", [-1, 0, 1 << 40])
def test_a_rebuild_that_meets_an_impossible_offset_truncates_the_segment(offset):
    """The CRC does not cover a batch's base offset."""
    disk = damaged("missing", file_names.OFFSET_INDEX)
    disk.open(path(0, file_names.LOG)).write_at(len(batch_of()), offset.to_bytes(8, signed=True))
    log = start_and_read(disk, clean=True, is_copy=True)
    assert [segment.next_offset() for segment in log.segments] == [1, 8, END]


def test_a_rebuild_that_meets_a_damaged_abort_marker_truncates_the_segment():
    disk = damaged("missing", file_names.OFFSET_INDEX)
    disk.open(path(0, file_names.LOG)).write_at(len(batch_of()) * 3 + HEADER, b"\xff" * 8)
    log = start_and_read(disk, clean=True, is_copy=True)
    assert [segment.next_offset() for segment in log.segments] == [3, 8, END]


def test_only_segments_below_the_recovery_point_get_new_index_files_after_a_crash():
    disk = damaged("torn", file_names.TXN_INDEX)
    disk.trace.clear()
    start(disk, clean=False)
    renamed = {line.split()[2] for line in disk.trace if " rename " in line and "index" in line}
    assert renamed == {path(base, suffix) + ".tmp" for base in (0, 4) for suffix in INDEXES}
