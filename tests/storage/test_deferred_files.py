"""On a temporary disk, a log that may stay empty gets its files at its first use."""

from __future__ import annotations

from dataclasses import replace

import pytest

from kbroker.storage.errors import DiskFull
from kbroker.storage.flush import flush
from kbroker.storage.truncation import truncate_fully_and_start_at
from tests.storage.log_dirs import ID, OTHER_ID, PAIRS, start
from tests.storage.logs import DIRECTORY, NOW_MS, append, check_whole, new_disk


def temporary_disk():
    disk = new_disk()
    disk.is_temporary = True
    return disk


def open_in(log_dir, config=PAIRS, topic_id=ID, *, may_stay_empty=True):
    return log_dir.open_log(
        "t", 0, config, now_ms=NOW_MS, topic_id=topic_id, may_stay_empty=may_stay_empty
    )


def write(log):
    append(log, producer_id=7, sequence=log.log_end_offset)


def files(disk):
    return {name: disk.read_file(f"{DIRECTORY}/{name}") for name in disk.list_dir(DIRECTORY)}


def test_a_log_that_is_only_led_and_read_has_no_directory():
    disk = temporary_disk()
    log = open_in(start(disk))
    log.assign_epoch(0)
    log.read(0, 1000)
    assert (log.size, log.first_unstable_offset(0), log.directory.topic_id) == (0, None, ID)
    assert not disk.is_dir(DIRECTORY)


@pytest.mark.parametrize(
    ("is_temporary", "may_stay_empty", "preallocate"),
    [(False, True, False), (True, False, False), (True, True, True)],
)
def test_any_other_log_gets_its_files_at_once(is_temporary, may_stay_empty, preallocate):
    disk = new_disk()
    disk.is_temporary = is_temporary
    open_in(start(disk), replace(PAIRS, preallocate=preallocate), may_stay_empty=may_stay_empty)
    assert len(files(disk)) == 3


@pytest.mark.parametrize(
    "use",
    [
        pytest.param(lambda log: None, id="nothing"),
        pytest.param(lambda log: [write(log) for _ in range(3)], id="appends"),
        pytest.param(flush, id="flush"),
        pytest.param(lambda log: log.roll(NOW_MS, first_offset=5), id="roll"),
        pytest.param(lambda log: truncate_fully_and_start_at(log, 5, NOW_MS), id="truncation"),
    ],
)
def test_a_clean_stop_leaves_the_same_files_as_without_deferring(use):
    left = []
    for disk in (temporary_disk(), new_disk()):
        log_dir = start(disk)
        log = open_in(log_dir)
        log.assign_epoch(0)
        use(log)
        log_dir.close()
        left.append(files(disk))
    assert left[0] == left[1]


@pytest.mark.parametrize("count", [0, 3])
def test_the_log_opens_whole_after_a_kill(count):
    disk = temporary_disk()
    log_dir = start(disk)
    log = open_in(log_dir)
    for _ in range(count):
        write(log)
    log_dir.checkpoints.write_offsets()
    disk.process_ended()
    log = open_in(start(disk))
    write(log)
    check_whole(log, count + 1)


def test_a_log_that_replaces_an_unused_one_has_its_own_topic_id():
    disk = temporary_disk()
    log_dir = start(disk)
    open_in(log_dir)
    log_dir.delete_log("t", 0, NOW_MS)
    open_in(log_dir, topic_id=OTHER_ID)
    log_dir.close()
    assert start(disk).stored_topic_id("t", 0) == OTHER_ID


@pytest.mark.parametrize("files_left", range(3))
def test_an_append_that_cannot_create_the_files_can_be_retried(files_left):
    disk = temporary_disk()
    log = open_in(start(disk))
    disk.files_max = disk.count_files() + files_left
    with pytest.raises(DiskFull):
        write(log)
    disk.files_max = None
    write(log)
    check_whole(log, 1)
    assert "partition.metadata" in files(disk)
