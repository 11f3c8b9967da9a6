import errno
import threading
from concurrent.futures import ThreadPoolExecutor
from random import Random
from typing import TYPE_CHECKING

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.storage.checkpoint.checkpoint_files import (
    LOG_START_OFFSET_CHECKPOINT,
    RECOVERY_POINT_CHECKPOINT,
    REPLICATION_OFFSET_CHECKPOINT,
    read_offsets,
)
from kbroker.storage.disk.interface import TEMPORARY_SUFFIX
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.errors import DiskError, DiskFull
from kbroker.storage.log.flush import begin_flush, finish_flush, flush
from kbroker.storage.log.retention import delete_old_segments
from kbroker.storage.log.truncation import increment_log_start_offset, truncate_to
from kbroker.storage.log_dir.startup import open_log_dir
from tests.storage.log_dirs import ID, META, PAIRS, start
from tests.storage.logs import NOW_MS, append, fill, new_disk

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.storage.log_dir.log_dir import LogDir
    from tests.sim.simulator.disk import SimDisk


def test_a_damaged_recovery_point_checkpoint_is_ignored() -> None:
    disk = new_disk()
    log_dir = start(disk)
    fill(log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS), 5)
    log_dir.close()
    disk.write_file_atomic(f"/data/{RECOVERY_POINT_CHECKPOINT}", b"0\nx\n")
    assert start(disk).open_log("t", 0, PAIRS, now_ms=NOW_MS).log_end_offset == 5


def test_checkpoints_are_written_only_when_their_offsets_changed() -> None:
    disk = new_disk()
    log_dir = start(disk)
    log = log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS)
    fill(log, 4)
    log_dir.checkpoints.write_offsets()
    assert log_dir.checkpoints.offset_writes() == []
    flush(log)
    # Below the end of the active segment, whose indexes are not synced.
    log_dir.checkpoints.write_offsets()
    assert read_offsets(disk, f"/data/{RECOVERY_POINT_CHECKPOINT}") == {("t", 0): 3}
    assert log_dir.checkpoints.offset_writes() == []
    increment_log_start_offset(log, 1)
    write, _of_the_leader_epochs = log_dir.checkpoints.offset_writes()
    write()
    assert read_offsets(disk, f"/data/{LOG_START_OFFSET_CHECKPOINT}") == {("t", 0): 1}
    log_dir.checkpoints.note_high_watermark("t", 0, 2)
    (write,) = log_dir.checkpoints.high_watermark_writes()
    write()
    assert read_offsets(disk, f"/data/{REPLICATION_OFFSET_CHECKPOINT}") == {("t", 0): 2}
    log_dir.checkpoints.note_high_watermark("t", 0, 2)
    assert log_dir.checkpoints.high_watermark_writes() == []


def test_concurrent_writes_of_a_checkpoint_are_serialized_and_the_newer_wins(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A write in a thread and an inline write share one temporary file."""
    log_dir = open_log_dir(OsDisk(), str(tmp_path), rng=Random(1), now_ms=NOW_MS)
    log_dir.format(META)
    log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS)
    begun, go_on = threading.Event(), threading.Event()
    write_file = OsDisk.write_file_atomic

    def slowly(self: OsDisk, path: str, content: bytes, *, sync: bool = True) -> None:
        if not begun.is_set():
            begun.set()
            go_on.wait(TIMEOUT_S)
        assert not self.exists(path + TEMPORARY_SUFFIX)
        write_file(self, path, content, sync=sync)

    monkeypatch.setattr(OsDisk, "write_file_atomic", slowly)
    with ThreadPoolExecutor() as pool:
        log_dir.checkpoints.note_high_watermark("t", 0, 1)
        (older,) = log_dir.checkpoints.high_watermark_writes()
        log_dir.checkpoints.note_high_watermark("t", 0, 2)
        (newer,) = log_dir.checkpoints.high_watermark_writes()
        first = pool.submit(older)
        assert begun.wait(TIMEOUT_S)
        second = pool.submit(newer)
        with pytest.raises(TimeoutError):
            second.result(0.05)
        go_on.set()
        first.result(TIMEOUT_S)
        second.result(TIMEOUT_S)
    path = f"{tmp_path}/{REPLICATION_OFFSET_CHECKPOINT}"
    assert read_offsets(OsDisk(), path) == {("t", 0): 2}
    assert log_dir.checkpoints.high_watermark_writes() == []


def test_the_offsets_of_a_future_log_are_checkpointed() -> None:
    disk = new_disk()
    log_dir = start(disk)
    future = log_dir.open_future("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID)
    log_dir.checkpoints.write_offsets()
    fill(future, 6)
    increment_log_start_offset(future, 5)
    flush(future)
    log_dir.checkpoints.write_offsets()
    assert read_offsets(disk, f"/data/{LOG_START_OFFSET_CHECKPOINT}") == {("t", 0): 5}
    assert read_offsets(disk, f"/data/{RECOVERY_POINT_CHECKPOINT}")["t", 0] > 0


OPERATIONS = ("append", "flush", "roll", "delete_records", "retain", "truncate", "delete", "close")


@pytest.mark.slow
@given(st.lists(st.tuples(st.sampled_from(OPERATIONS), st.integers(0, 2), st.booleans())))
@settings(deadline=None)
def test_incremental_checkpoints_match_the_logs_after_any_sequence_of_operations(
    operations: list[tuple[str, int, bool]],
) -> None:
    """The checkpoints hold each log's offsets, and no entry for a deleted log."""
    disk = new_disk()
    log_dir = start(disk)
    now_ms = NOW_MS
    for operation, index, is_checkpointed in operations:
        now_ms += 1
        if ("t", index) not in log_dir.logs.opened:
            log_dir.open_log("t", index, PAIRS, now_ms=now_ms, topic_id=ID)
        log = log_dir.logs.opened["t", index]
        match operation:
            case "append":
                append(log, 2)
            case "flush":
                flush(log)
            case "roll":
                log.roll(now_ms)
            case "delete_records":
                increment_log_start_offset(
                    log, (log.log_start_offset + log.log_end_offset + 1) // 2
                )
            case "retain":
                delete_old_segments(log, now_ms)
            case "truncate":
                truncate_to(log, (log.log_start_offset + log.log_end_offset) // 2, now_ms)
            case "delete":
                log_dir.delete_log("t", index, now_ms)
            case "close":
                log_dir.close()
                log_dir = start(disk)
        if is_checkpointed or operation == "close":
            log_dir.checkpoints.write_offsets()
            check_offset_checkpoints(disk, log_dir)


def check_offset_checkpoints(disk: SimDisk, log_dir: LogDir) -> None:
    points = read_offsets(disk, f"/data/{RECOVERY_POINT_CHECKPOINT}")
    starts = read_offsets(disk, f"/data/{LOG_START_OFFSET_CHECKPOINT}")
    assert points.keys() >= log_dir.logs.opened.keys()
    assert points.keys() | starts.keys() <= set(log_dir.logs.partitions())
    for key, log in log_dir.logs.opened.items():
        # A rise by the one record of an append is not checkpointed until a flush.
        point = log.durability.checkpoint_offset(log.segments, log.log_end_offset)
        assert points[key] == point or points[key] == point - 1 == log.recovery_point - 1
        if log.log_start_offset > log.segments.first.base_offset:
            assert starts[key] == log.log_start_offset
        else:
            assert starts.get(key, log.log_start_offset) == log.log_start_offset


def test_a_failed_checkpoint_write_is_retried_the_next_time() -> None:
    disk = new_disk()
    log_dir = start(disk)
    log = log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS)
    fill(log, 4)
    flush(log)
    increment_log_start_offset(log, 1)
    log_dir.checkpoints.note_high_watermark("t", 0, 4)
    disk.fail_next("append", errno.ENOSPC, LOG_START_OFFSET_CHECKPOINT)
    with pytest.raises(DiskError):
        log_dir.checkpoints.write_offsets()
    disk.fail_next("rename", errno.EIO, REPLICATION_OFFSET_CHECKPOINT)
    (write,) = log_dir.checkpoints.high_watermark_writes()
    with pytest.raises(DiskError):
        write()
    assert len(log_dir.checkpoints.offset_writes()) == 2  # taken, and never run
    for again in log_dir.checkpoints.offset_writes() + log_dir.checkpoints.high_watermark_writes():
        again()
    assert read_offsets(disk, f"/data/{RECOVERY_POINT_CHECKPOINT}") == {("t", 0): 3}
    assert read_offsets(disk, f"/data/{LOG_START_OFFSET_CHECKPOINT}") == {("t", 0): 1}
    assert read_offsets(disk, f"/data/{REPLICATION_OFFSET_CHECKPOINT}") == {("t", 0): 4}
    assert log_dir.checkpoints.offset_writes() + log_dir.checkpoints.high_watermark_writes() == []


def test_a_late_checkpoint_write_does_not_overwrite_a_newer_one() -> None:
    disk = new_disk()
    log_dir = start(disk)
    log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS)
    late = log_dir.checkpoints.offset_writes()
    log_dir.delete_log("t", 0, NOW_MS)
    log_dir.checkpoints.write_offsets()
    for write in late:
        write()
    assert read_offsets(disk, f"/data/{RECOVERY_POINT_CHECKPOINT}") == {}


def test_a_recreated_log_does_not_inherit_the_old_high_watermark() -> None:
    log_dir = start(new_disk())
    log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS)
    log_dir.checkpoints.note_high_watermark("t", 0, 7)
    log_dir.delete_log("t", 0, NOW_MS)
    log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS)
    assert log_dir.checkpoints.high_watermark("t", 0) == 0


def test_a_log_start_offset_is_checkpointed_until_a_flush_has_synced_the_deletions() -> None:
    disk = new_disk()
    log_dir = start(disk)
    log = log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS)
    fill(log, 4)
    increment_log_start_offset(log, 2)
    delete_old_segments(log, NOW_MS, high_watermark=4)
    assert log.segments.first.base_offset == 2
    plan = begin_flush(log)
    log_dir.checkpoints.write_offsets()
    assert read_offsets(disk, f"/data/{LOG_START_OFFSET_CHECKPOINT}") == {("t", 0): 2}
    plan.run()
    finish_flush(log, plan)
    log_dir.checkpoints.write_offsets()
    assert read_offsets(disk, f"/data/{LOG_START_OFFSET_CHECKPOINT}") == {}


@pytest.mark.parametrize("method", ["open_log", "open_future"])
def test_a_shortened_log_does_not_open_until_its_lower_recovery_point_is_written(method):
    disk = new_disk()

    def open_in(log_dir):
        return getattr(log_dir, method)("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID)

    log_dir = start(disk)
    fill(log := open_in(log_dir), 6)
    log_dir.close()
    disk.unlink(f"{log.directory.path}/{4:020}.log")
    log_dir = start(disk)
    for _ in range(2):
        disk.fail_next("append", errno.ENOSPC, RECOVERY_POINT_CHECKPOINT)
        with pytest.raises(DiskFull):
            open_in(log_dir)
        assert not log_dir.all_logs()
    assert open_in(log_dir).log_end_offset == 4
    assert read_offsets(disk, f"/data/{RECOVERY_POINT_CHECKPOINT}")["t", 0] <= 4


@pytest.mark.parametrize("has_directory_failed", [False, True])
def test_a_log_whose_checkpoint_fails_is_closed_and_stays_listed_unless_its_directory_has_failed(
    has_directory_failed,
):
    disk, error = new_disk(), DiskError("/data", "Input/output error")
    log_dir = start(disk)
    fill(log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID), 6)
    log_dir.close()
    disk.unlink(f"/data/t-0/{4:020}.log")
    log_dir = start(disk)
    log = log_dir.plan_recovery(("t", 0), PAIRS, now_ms=NOW_MS, topic_id=ID, is_copy=False)()

    def fail_checkpoint():
        if has_directory_failed:
            log_dir.fail(error)
        raise error

    with pytest.raises(DiskError), log_dir.adding(log, log_dir.logs):
        fail_checkpoint()
    assert log.is_offline
    assert not log_dir.all_logs()
    assert log_dir.logs.holds("t", 0) != has_directory_failed


def test_a_log_whose_checkpoint_has_failed_is_still_compared_with_its_sizes_after_a_clean_stop():
    disk = new_disk()

    def restart():
        log_dir = start(disk)
        log_dir.compare_with_clean_stop()
        return log_dir

    log_dir = restart()
    fill(log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID), 8)
    log_dir.close(broker_epoch=5)
    disk.unlink(f"/data/t-0/{6:020}.log")
    log_dir = restart()
    disk.fail_next("append", errno.ENOSPC, RECOVERY_POINT_CHECKPOINT)
    with pytest.raises(DiskFull):
        log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID)
    log_dir.close(broker_epoch=6)
    disk.unlink(f"/data/t-0/{2:020}.log")
    closed_logs = restart().closed_logs
    assert closed_logs.damaged == [(ID, 0)]
    assert 2 in closed_logs.by_path["/data/t-0"].shortened
