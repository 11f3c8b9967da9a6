"""A stop that syncs the file system is as durable as one that syncs every file."""

import os
from contextlib import suppress
from itertools import count
from random import Random

import pytest

from kbroker.broker.log_dirs.store import LogStore
from kbroker.storage.checkpoint.checkpoint_files import has_clean_shutdown, read_leader_epochs
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.errors import DiskError
from kbroker.storage.log.flush import flush
from tests.kbroker.broker.broker_parts import WallClock
from tests.sim.simulator.disk import PowerLoss
from tests.storage.log_dirs import ID, PAIRS, start
from tests.storage.logs import NOW_MS, append, check_whole, new_disk

LOGS, RECORDS = 2, 5


@pytest.fixture(autouse=True)
def _few_logs_are_many(monkeypatch):
    monkeypatch.setattr("kbroker.storage.log_dir.log_dir.CLOSE_TOGETHER_LOGS_MIN", LOGS)


def opened(log_dir, logs=LOGS):
    return [log_dir.open_log("t", n, PAIRS, now_ms=NOW_MS, topic_id=ID) for n in range(logs)]


def written(logs=LOGS):
    """Give each log one synced record, and unsynced ones in later segments and epochs."""
    disk = new_disk()
    log_dir = start(disk)
    for log in opened(log_dir, logs):
        for n in range(RECORDS):
            append(log, leader_epoch=n, producer_id=7, sequence=n)
            if not n:
                flush(log)
    disk.trace.clear()
    return disk, log_dir


def files(disk, path="/data"):
    if disk.is_dir(path):
        return {name: files(disk, f"{path}/{name}") for name in disk.names(path)}
    return bytes(disk.seen(path))


def calls(disk, part):
    return sum(part in line for line in disk.trace)


@pytest.mark.parametrize("elsewhere", ["/other", "/data/t-1"])
def test_a_clean_shutdown_marker_survives_a_power_loss_only_if_all_files_do(elsewhere):
    disk, log_dir = written()
    disk.has_syncfs = False
    log_dir.close()
    expected = files(disk)
    for step in count(1):
        disk, log_dir = written()
        disk.limit(elsewhere, None)  # another file system
        disk.crash_at = disk.calls + step
        with suppress(PowerLoss):
            log_dir.close()
        is_done = not disk.has_no_power
        disk.power_loss(Random(step))
        if is_done or has_clean_shutdown(disk, "/data"):
            assert files(disk) == expected
        for n in range(LOGS):
            epochs = read_leader_epochs(disk, f"/data/t-{n}/leader-epoch-checkpoint")
            assert len(epochs) in (RECORDS - 1, RECORDS)  # those of the last roll, or all
        for log in opened(start(disk)):
            assert log.read(0, 1000).records is not None
        if is_done:
            return


@pytest.mark.parametrize(
    ("operation", "path"), [("syncfs", ""), ("append", "t-0/leader"), ("rename", "t-0/leader")]
)
def test_a_failed_close_writes_no_clean_shutdown_marker_but_syncs_the_other_logs(operation, path):
    disk, log_dir = written()
    disk.fail_next(operation, path_part=path)
    with pytest.raises(DiskError):
        log_dir.close()
    assert not has_clean_shutdown(disk, "/data")
    disk.power_loss(Random(1))
    check_whole(opened(start(disk))[1], RECORDS)


@pytest.mark.parametrize("has_syncfs", [True, False])
async def test_closing_many_logs_uses_syncfs_if_available_and_fsync_otherwise(has_syncfs):
    disk, log_dir = written()
    disk.has_syncfs = has_syncfs
    await LogStore([log_dir], WallClock()).close(7)
    assert calls(disk, "syncfs") == (2 if has_syncfs else 0)
    assert bool(calls(disk, "fsync /data/t-") + calls(disk, "fsync_dir /data/t-")) != has_syncfs
    expected = files(disk)
    disk.power_loss(Random(1))
    assert files(disk) == expected


def test_a_stop_with_few_written_logs_does_not_sync_the_file_system():
    disk, log_dir = written()
    log_dir.close()
    disk.trace.clear()
    log_dir = start(disk)
    append(opened(log_dir)[0], leader_epoch=RECORDS)
    log_dir.close()
    assert not calls(disk, "syncfs")


@pytest.mark.skipif(not hasattr(os, "uname"), reason="it patches a POSIX call")
@pytest.mark.parametrize(("name", "release"), [("Darwin", "25.0.0"), ("Linux", "5.15.0-91")])
def test_syncfs_is_not_used_where_it_may_hide_errors(monkeypatch, tmp_path, name, release):
    monkeypatch.setattr(os, "uname", lambda: os.uname_result((name, "", release, "", "")))
    assert not OsDisk().can_sync_file_system(str(tmp_path))


def test_syncfs_is_not_used_for_other_file_systems_or_temporary_data(tmp_path):
    assert not OsDisk().can_sync_file_system("/dev")
    assert not OsDisk(is_temporary=True).can_sync_file_system(str(tmp_path))


def test_a_syncfs_failure_raises_a_disk_error(tmp_path):
    if not OsDisk().can_sync_file_system(str(tmp_path)):
        pytest.skip("needs syncfs")
    lock = OsDisk().lock(str(tmp_path))
    lock.release()
    with pytest.raises(DiskError, match="Bad file descriptor"):
        lock.sync_file_system()
