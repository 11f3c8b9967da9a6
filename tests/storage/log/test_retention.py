import errno
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from kbroker.storage import file_names
from kbroker.storage.checkpoint.checkpoint_files import read_leader_epochs
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.disk.reserved_space import Reserve
from kbroker.storage.errors import DiskError
from kbroker.storage.log.lifecycle import close, delete
from kbroker.storage.log.retention import delete_old_segments, retention
from kbroker.storage.log.truncation import increment_log_start_offset, truncate_to
from tests.kit.open_files import open_descriptors
from tests.storage.logs import (
    DIRECTORY,
    NOW_MS,
    SMALL,
    append,
    base_offsets,
    batch_of,
    fill,
    new_disk,
    open_at,
)

if TYPE_CHECKING:
    from pathlib import Path

ONE = len(batch_of())
PAIRS = replace(SMALL, segment_bytes=2 * ONE, retention_ms=-1)
ONLY_COMPACT = frozenset(("compact",))


def test_segments_whose_largest_timestamp_exceeds_retention_ms_are_deleted() -> None:
    log = open_at(new_disk(), replace(PAIRS, retention_ms=1000))
    for timestamp in (10, 500, 501, 300, 700, 900, 950):
        append(log, timestamp=timestamp)
    assert delete_old_segments(log, 1500) == 0
    assert delete_old_segments(log, 1501) == 1
    assert log.log_start_offset == 2
    assert delete_old_segments(log, 1502) == 1
    assert base_offsets(log) == [4, 6]
    assert log.epochs.entries == [(0, 4)]


def test_a_future_timestamp_keeps_its_segment_and_all_later_ones() -> None:
    log = open_at(new_disk(), replace(PAIRS, retention_ms=1000))
    for timestamp in (1, 1, 10**12, 1, 1, 1):
        append(log, timestamp=timestamp)
    assert delete_old_segments(log, 10**9) == 1
    assert base_offsets(log) == [2, 4]


def test_an_expired_active_segment_is_rolled_and_deleted() -> None:
    log = open_at(new_disk(), replace(PAIRS, retention_ms=1000))
    append(log, timestamp=1)
    assert delete_old_segments(log, 5000) == 1
    assert base_offsets(log) == [1]
    assert (log.log_start_offset, log.log_end_offset) == (1, 1)
    assert delete_old_segments(log, 10**12) == 0
    assert append(log).first_offset == 1


def with_unsaved_epochs(disk):
    """Return a log with two expired segments, the second of which has a new leader epoch."""
    log = open_at(disk, replace(PAIRS, retention_ms=1000))
    for epoch in (0, 0, 1):
        append(log, timestamp=1, leader_epoch=epoch)
    assert log.needs_epoch_save
    return log


def test_retention_saves_the_leader_epochs_in_a_step_before_it_rolls():
    """A power loss may take the old segment, spare the new one, and undo the deletion."""
    disk = new_disk()
    log = with_unsaved_epochs(disk)
    next(retention(log, 5000))()
    assert base_offsets(log) == [0, 2]
    assert read_leader_epochs(disk, log.epochs.path) == [(0, 0), (1, 2)]


def test_retention_keeps_only_the_active_segment_while_a_full_disk_refuses_its_epochs():
    disk = new_disk()
    log = with_unsaved_epochs(disk)
    disk.fail_next("rename", errno.ENOSPC, "leader-epoch-checkpoint")
    assert delete_old_segments(log, 5000) == 1
    assert base_offsets(log) == [2]
    assert delete_old_segments(log, 5000) == 1
    assert base_offsets(log) == [3]


def test_retention_goes_on_if_a_thread_saves_the_epochs_after_its_check(monkeypatch):
    log = with_unsaved_epochs(new_disk())
    begin_flush = type(log.epochs).begin_flush
    write = log.epochs.begin_flush(log.log_end_offset)

    def after_the_thread(epochs, end_offset):
        write()
        return begin_flush(epochs, end_offset)

    monkeypatch.setattr(type(log.epochs), "begin_flush", after_the_thread)
    assert delete_old_segments(log, 5000) == 2


def test_retention_keeps_a_record_that_is_appended_while_it_saves_the_epochs():
    log = with_unsaved_epochs(new_disk())
    steps = retention(log, 5000)
    next(steps)()
    append(log, timestamp=5000, leader_epoch=1)
    for step in steps:
        step()
    assert (base_offsets(log), log.log_start_offset) == ([2], 2)


def test_retention_spends_the_reserve_of_a_full_disk_on_the_epochs_of_its_only_segment():
    disk = new_disk()
    log = open_at(disk, replace(PAIRS, retention_ms=1000))
    for epoch in (0, 1):
        append(log, timestamp=1, leader_epoch=epoch)
    reserve = Reserve(disk, "/data")
    disk.limit("/data", 1 << 24)
    reserve.begin(1 << 16)
    reserve.fill()
    log.spend_reserve_on = reserve.spend_on
    disk.limit("/data", disk.used())
    assert delete_old_segments(log, 5000) == 1


def test_retention_that_needs_no_roll_does_not_save_the_epochs():
    log = with_unsaved_epochs(new_disk())
    append(log, timestamp=5000, leader_epoch=1)
    assert list(retention(log, 5000)) == []
    assert log.log_start_offset == 2


def test_retention_stops_if_the_log_is_truncated_while_it_saves_the_epochs():
    log = with_unsaved_epochs(new_disk())
    steps = retention(log, 5000)
    next(steps)()
    truncate_to(log, 2, NOW_MS)
    append(log, timestamp=1, leader_epoch=2)
    assert list(steps) == []
    assert log.log_start_offset == 0


def test_a_late_write_of_the_epochs_does_not_reach_a_log_that_was_created_again():
    disk = new_disk()
    log = with_unsaved_epochs(disk)
    steps = retention(log, 5000)
    save = next(steps)
    delete(log, NOW_MS, bytes(16))
    successor = open_at(disk)
    save()
    assert list(steps) == []
    assert read_leader_epochs(disk, successor.epochs.path) == []


def test_a_late_write_of_the_epochs_is_no_error_if_the_directory_is_gone():
    disk = new_disk()
    save = next(retention(with_unsaved_epochs(disk), 5000))
    disk.rename(DIRECTORY, f"{DIRECTORY}-moved")
    save()
    assert not disk.exists(DIRECTORY)


def test_a_disk_error_in_saving_the_epochs_takes_the_log_offline():
    disk = new_disk()
    log = with_unsaved_epochs(disk)
    disk.fail_next("rename", errno.EIO, "leader-epoch-checkpoint")
    with pytest.raises(DiskError):
        delete_old_segments(log, 5000)
    assert log.is_offline


def test_any_roll_first_saves_the_leader_epochs():
    disk = new_disk()
    log = with_unsaved_epochs(disk)
    log.roll(NOW_MS)
    assert read_leader_epochs(disk, log.epochs.path) == [(0, 0), (1, 2)]


def test_retention_uses_the_file_time_of_a_segment_without_timestamps() -> None:
    disk = new_disk()
    log = open_at(disk, replace(PAIRS, retention_ms=1000))
    append(log, timestamp=-1)
    assert delete_old_segments(log, disk.now_ms + 1000) == 0
    assert delete_old_segments(log, disk.now_ms + 1001) == 1


@pytest.mark.parametrize(
    ("retention_bytes", "left"),
    [
        (-1, [0, 2, 4, 6]),
        (7 * ONE, [0, 2, 4, 6]),
        (6 * ONE, [0, 2, 4, 6]),
        (5 * ONE, [2, 4, 6]),
        (2 * ONE, [4, 6]),
        (ONE, [6]),
        (0, [7]),
    ],
)
def test_oldest_segments_are_deleted_while_the_rest_reaches_retention_bytes(
    retention_bytes: int, left: list[int]
) -> None:
    log = open_at(new_disk(), replace(PAIRS, retention_bytes=retention_bytes))
    fill(log, 7)
    delete_old_segments(log, NOW_MS)
    assert base_offsets(log) == left


def test_retention_deletes_nothing_at_or_above_the_high_watermark() -> None:
    log = open_at(new_disk(), replace(PAIRS, retention_ms=1000))
    for _ in range(6):
        append(log, timestamp=1)
    assert delete_old_segments(log, 10**9, high_watermark=3) == 1
    assert delete_old_segments(log, 10**9, high_watermark=4) == 1
    assert base_offsets(log) == [4]
    assert delete_old_segments(log, 10**9, high_watermark=5) == 0


@pytest.mark.parametrize("policy", [frozenset(("delete",)), ONLY_COMPACT])
def test_segments_below_the_log_start_are_deleted_under_any_cleanup_policy(
    policy: frozenset[str],
) -> None:
    log = open_at(new_disk(), replace(PAIRS, cleanup_policy=policy))
    fill(log, 7)
    increment_log_start_offset(log, 5)
    assert delete_old_segments(log, NOW_MS) == 2
    assert base_offsets(log) == [4, 6]
    assert log.log_start_offset == 5


def test_a_compact_only_topic_ignores_retention_ms_and_retention_bytes() -> None:
    config = replace(PAIRS, cleanup_policy=ONLY_COMPACT, retention_ms=1, retention_bytes=1)
    log = open_at(new_disk(), config)
    fill(log, 7)
    assert delete_old_segments(log, NOW_MS + 10**9) == 0


def test_deleted_segments_are_renamed_at_once_and_unlinked_after_the_delay() -> None:
    disk = new_disk()
    log = open_at(disk, replace(PAIRS, file_delete_delay_ms=500))
    for i in range(5):
        append(log, producer_id=7, sequence=i)
    increment_log_start_offset(log, 4)
    delete_old_segments(log, NOW_MS)
    deleted = [name for name in disk.list_dir(DIRECTORY) if name.endswith(file_names.DELETED)]
    assert file_names.file_name(0, file_names.LOG) + file_names.DELETED in deleted
    assert file_names.file_name(2, file_names.SNAPSHOT) + file_names.DELETED in deleted
    waiting = log.directory.deletions
    assert waiting.take_expired(NOW_MS + 499) == []
    for deletion in waiting.take_expired(NOW_MS + 500):
        deletion.run(disk)
    assert len(waiting) == 0
    assert not any(name.endswith(file_names.DELETED) for name in disk.list_dir(DIRECTORY))


def test_a_retention_check_of_an_idle_log_leaves_no_file_open() -> None:
    disk = new_disk()
    log = open_at(disk, PAIRS)
    fill(log, 5)
    close(log)
    log = open_at(
        disk, replace(PAIRS, retention_ms=1000), clean=True, recovery_point=5, now_ms=NOW_MS
    )
    assert delete_old_segments(log, NOW_MS) == 0
    assert not any(segment.is_open for segment in log.segments)
    assert delete_old_segments(log, NOW_MS + 1001) == 3
    assert base_offsets(log) == [5]


def test_a_failing_disk_takes_the_log_offline() -> None:
    disk = new_disk()
    log = open_at(disk, replace(PAIRS, retention_ms=1000))
    fill(log, 5)
    disk.fail_next("rename", path_part=file_names.LOG)
    with pytest.raises(DiskError):
        delete_old_segments(log, NOW_MS + 1001)
    assert log.is_offline


def test_retention_checks_of_idle_logs_leave_no_index_mapped(tmp_path: Path) -> None:
    """Each mapping holds a descriptor, and there can be more logs than descriptors."""
    disk = OsDisk()
    paths = [f"{tmp_path}/t-{index}" for index in range(40)]
    for path in paths:
        log = open_at(disk, PAIRS, directory=path)
        fill(log, 3)
        close(log)
    config = replace(PAIRS, retention_ms=1000)
    logs = [
        open_at(disk, config, directory=path, clean=True, recovery_point=3, now_ms=NOW_MS)
        for path in paths
    ]
    before = open_descriptors()
    for log in logs:
        assert delete_old_segments(log, NOW_MS) == 0
    assert open_descriptors() <= before
