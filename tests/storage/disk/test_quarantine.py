"""Recovery saves the data that it removes in side files, and leaves unknown formats unchanged."""

import errno
import logging
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING

import pytest

from kbroker.storage import file_names
from kbroker.storage.checkpoint.checkpoint_files import (
    LEADER_EPOCH_CHECKPOINT,
    LOG_START_OFFSET_CHECKPOINT,
    PARTITION_METADATA,
    MetaProperties,
    has_clean_shutdown,
)
from kbroker.storage.disk.quarantine import KEPT_RECOVERIES
from kbroker.storage.errors import DiskError, DiskFull, UnknownFormat
from kbroker.storage.log.lifecycle import close
from kbroker.storage.log.truncation import increment_log_start_offset, truncate_to
from kbroker.storage.log_dir.startup import open_log_dir
from tests.sim.simulator.disk import PowerLoss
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
    from tests.sim.simulator.disk import SimDisk

ONE = len(batch_of())
PAIRS = replace(SMALL, segment_bytes=2 * ONE)
LONG = replace(SMALL, segment_bytes=100_000)
TOPIC_ID = bytes(range(16))


def path(offset: int, suffix: str) -> str:
    return f"{DIRECTORY}/{file_names.file_name(offset, suffix)}"


def aside(file: str, number: int = 1, position: int = 0) -> str:
    return f"{DIRECTORY}/aside-{number}-{file}-{position}"


def closed(batches: int) -> SimDisk:
    """Return a disk with a cleanly closed log of two batches per segment."""
    disk = new_disk()
    log = open_at(disk, PAIRS)
    fill(log, batches)
    close(log)
    return disk


def files(disk: SimDisk) -> dict[str, bytes]:
    return {name: disk.read_file(f"{DIRECTORY}/{name}") for name in disk.list_dir(DIRECTORY)}


def put_aside(disk: SimDisk) -> dict[str, bytes]:
    return {name: content for name, content in files(disk).items() if name.startswith("aside-")}


def overwrite(disk: SimDisk, file: str, at: int, content: bytes) -> None:
    disk.open(file).write_at(at, content)


# Truncated data.


@pytest.mark.parametrize("size", [1, 5, 16, 17, 30, ONE - 1])
def test_recovery_saves_a_torn_batch_in_a_side_file(
    size: int, caplog: pytest.LogCaptureFixture
) -> None:
    disk = closed(1)
    torn = bytes(batch_of(base_offset=1, leader_epoch=0))[:size] + b"\x01"
    disk.open(path(0, file_names.LOG)).append(torn)
    log = open_at(disk, PAIRS)
    assert (log.log_end_offset, log.size) == (1, ONE)
    kept = aside(file_names.file_name(0, file_names.LOG), position=ONE)
    assert put_aside(disk) == {kept.rpartition("/")[2]: torn}
    (warning,) = [record for record in caplog.records if record.levelno == logging.WARNING]
    for part in (
        path(0, file_names.LOG),
        f"{len(torn)} bytes from position {ONE} on",
        "offset 1",
        kept,
    ):
        assert part in warning.getMessage()


def test_recovery_saves_all_files_of_the_segments_after_a_damaged_one() -> None:
    disk = closed(7)
    before = files(disk)
    overwrite(disk, path(2, file_names.LOG), ONE + 30, b"damage")
    end = disk.read_file(path(2, file_names.LOG))[ONE:]
    log = open_at(disk, PAIRS)
    assert (log.log_end_offset, base_offsets(log)) == (3, [0, 2])
    expected = {
        aside(file_names.file_name(2, file_names.LOG), position=ONE).rpartition("/")[2]: end
    }
    for base in (4, 6):
        for kind in file_names.SEGMENT_SUFFIXES:
            name = file_names.file_name(base, kind)
            if before.get(name):
                expected[f"aside-1-{name}-0"] = before[name]
    assert len(expected) > 5
    assert put_aside(disk) == expected


def test_recovery_does_not_save_empty_files() -> None:
    disk = closed(3)
    overwrite(disk, path(0, file_names.LOG), 30, b"damage")
    disk.open(path(2, file_names.LOG)).truncate(0)
    disk.open(path(2, file_names.OFFSET_INDEX)).truncate(0)
    disk.open(path(2, file_names.OFFSET_INDEX)).append(bytes(80))
    disk.write_file_atomic(f"{DIRECTORY}/{PARTITION_METADATA}", b"")
    assert open_at(disk, PAIRS).log_end_offset == 0
    assert list(put_aside(disk)) == [f"aside-1-{file_names.file_name(0, file_names.LOG)}-0"]


def test_a_power_loss_during_recovery_loses_no_bytes_that_were_to_be_saved() -> None:
    """The power fails at each call of the recovery. Every byte stays in the log or a side file."""
    for crash in range(1, 60):
        disk = closed(7)
        overwrite(disk, path(2, file_names.LOG), ONE + 30, b"damage")
        whole = {base: disk.read_file(path(base, file_names.LOG)) for base in (0, 2, 4, 6)}
        for base in whole:
            disk.open(path(base, file_names.LOG)).fsync()
        disk.fsync_dir(DIRECTORY)
        disk.crash_at = disk.calls + crash
        is_done = False
        with suppress(PowerLoss):
            open_at(disk, PAIRS)
            is_done = True
        disk.power_loss(Random(crash))
        open_at(disk, PAIRS)
        found = files(disk)
        for base, content in whole.items():
            name = file_names.file_name(base, file_names.LOG)
            there = {found.get(name, b"")}
            there |= {kept for file, kept in found.items() if name in file}
            tails = {part for part in there if part and content.endswith(part)}
            heads = {part for part in there if part and content.startswith(part)}
            assert content in there or any(h + t == content for h in heads for t in tails), crash
        if is_done:
            return
    raise AssertionError("the recovery never ended")


def test_recovery_does_not_save_a_tail_of_zeros(caplog: pytest.LogCaptureFixture) -> None:
    disk = closed(1)
    disk.open(path(0, file_names.LOG)).append(bytes(50_000))
    log = open_at(disk, PAIRS)
    assert (log.log_end_offset, log.size) == (1, ONE)
    assert put_aside(disk) == {}
    assert "They are all zeros" in caplog.text


def test_recovery_saves_only_one_page_of_the_zeros_after_a_torn_batch() -> None:
    disk = closed(1)
    disk.open(path(0, file_names.LOG)).append(b"torn" + bytes(3_000_000))
    assert open_at(disk, PAIRS).log_end_offset == 1
    assert list(put_aside(disk).values()) == [b"torn" + bytes(4096 - ONE - 4)]


def test_recovery_saves_the_segments_of_a_log_that_ends_below_its_start_offset() -> None:
    disk = closed(7)
    before = files(disk)
    assert open_at(disk, PAIRS, log_start_offset=50).log_end_offset == 50
    kept = put_aside(disk)
    for base in (0, 2, 4, 6):
        name = file_names.file_name(base, file_names.LOG)
        assert kept[f"aside-1-{name}-0"] == before[name]


@pytest.mark.parametrize("file", [LEADER_EPOCH_CHECKPOINT, PARTITION_METADATA])
def test_recovery_saves_a_damaged_epoch_checkpoint_or_partition_metadata_file(file: str) -> None:
    disk = closed(3)
    disk.write_file_atomic(f"{DIRECTORY}/{file}", b"damage")
    assert open_at(disk, PAIRS).log_end_offset == 3
    assert put_aside(disk) == {f"aside-1-{file}-0": b"damage"}


def test_an_unreadable_checkpoint_is_saved_before_it_is_overwritten() -> None:
    disk = new_disk()
    file = f"/data/{LOG_START_OFFSET_CHECKPOINT}"
    first = open_log_dir(disk, "/data", rng=Random(1), now_ms=NOW_MS)
    first.format(MetaProperties("cluster", 1, TOPIC_ID))
    first.close()
    disk.write_file_atomic(file, b"damage")
    again = open_log_dir(disk, "/data", rng=Random(1), now_ms=NOW_MS)
    assert disk.read_file(file) == b"damage"
    again.open_log("t", 0, SMALL, now_ms=NOW_MS)
    fill(again.logs.opened["t", 0], 1)
    increment_log_start_offset(again.logs.opened["t", 0], 1)
    again.checkpoints.write_offsets()
    assert disk.read_file(f"/data/aside-1-{LOG_START_OFFSET_CHECKPOINT}-0") == b"damage"
    assert b"t 0 1" in disk.read_file(file)


# Limits on side files.


def test_side_files_are_kept_only_for_the_most_recent_recoveries(
    caplog: pytest.LogCaptureFixture,
) -> None:
    disk = closed(1)
    for number in range(1, 2 * KEPT_RECOVERIES + 1):
        disk.open(path(0, file_names.LOG)).append(b"torn %d" % number)
        close(open_at(disk, PAIRS))
        assert len(put_aside(disk)) == min(number, KEPT_RECOVERIES)
    kept = put_aside(disk)
    numbers = range(KEPT_RECOVERIES + 1, 2 * KEPT_RECOVERIES + 1)
    name = file_names.file_name(0, file_names.LOG)
    assert kept == {f"aside-{n}-{name}-{ONE}": b"torn %d" % n for n in numbers}
    gone = [record.getMessage() for record in caplog.records if "deleting " in record.getMessage()]
    assert len(gone) == KEPT_RECOVERIES
    assert f"aside-1-{name}-{ONE}" in gone[0]


def test_one_recovery_saves_every_segment_that_it_removes() -> None:
    disk = new_disk()
    log = open_at(disk, PAIRS)
    fill(log, 4 * KEPT_RECOVERIES)
    close(log)
    overwrite(disk, path(0, file_names.LOG), 30, b"damage")
    assert open_at(disk, PAIRS).log_end_offset == 0
    logs = [name for name in put_aside(disk) if file_names.LOG in name]
    assert len(logs) == 2 * KEPT_RECOVERIES


def test_recovery_does_not_truncate_if_there_is_no_disk_space_to_save_the_tail() -> None:
    disk = closed(3)
    disk.open(path(2, file_names.LOG)).append(b"torn")
    content = disk.read_file(path(2, file_names.LOG))
    disk.limit(DIRECTORY, disk.used(DIRECTORY))
    with pytest.raises(DiskFull):
        open_at(disk, PAIRS)
    assert disk.read_file(path(2, file_names.LOG)) == content
    assert put_aside(disk) == {}
    disk.limit(DIRECTORY, None)
    assert open_at(disk, PAIRS).log_end_offset == 3
    assert list(put_aside(disk).values()) == [b"torn"]


# Synced data.


@pytest.mark.parametrize("missing", [file_names.OFFSET_INDEX, file_names.TIME_INDEX])
@pytest.mark.parametrize("recovery_point", [6, None])
def test_a_damaged_synced_segment_without_an_index_does_not_remove_later_segments(
    missing: str, recovery_point: int | None
) -> None:
    """A segment is synced after a clean shutdown, or if it is below the recovery point."""
    disk = closed(7)
    overwrite(disk, path(2, file_names.LOG), ONE + 8, b"\0\0\0\1")
    disk.unlink(path(2, missing))
    is_clean = recovery_point is None
    log = open_at(
        disk, PAIRS, clean=is_clean, recovery_point=7 if is_clean else recovery_point, is_copy=True
    )
    assert base_offsets(log) == [0, 2, 4, 6]
    assert log.log_end_offset == 7
    assert [batch[7] for batch in log.batches(0)] == [0, 1, 2, 4, 5, 6]
    assert len(put_aside(disk)) == 1


# Unknown formats.


def with_magic(magic: int, base: int, batch: int) -> SimDisk:
    disk = closed(7)
    overwrite(disk, path(base, file_names.LOG), batch * ONE + 16, bytes([magic]))
    return disk


def unchanged(disk: SimDisk, before: dict[str, bytes]) -> bool:
    """Return whether the segments are unchanged and no side file was written."""
    logs = {name: content for name, content in before.items() if name.endswith(file_names.LOG)}
    now = files(disk)
    return all(now[name] == content for name, content in logs.items()) and not put_aside(disk)


@pytest.mark.parametrize("magic", [3, 4, 67, 127])
@pytest.mark.parametrize(("base", "batch"), [(0, 0), (2, 1), (4, 0), (6, 0)])
def test_recovery_refuses_an_unknown_batch_format_and_changes_no_file(
    magic: int, base: int, batch: int
) -> None:
    disk = with_magic(magic, base, batch)
    before = files(disk)
    for recovery_point in (0, base):
        with pytest.raises(UnknownFormat, match=f"format {magic}, written by newer software"):
            open_at(disk, PAIRS, recovery_point=recovery_point)
        assert unchanged(disk, before)


@pytest.mark.parametrize("missing", [file_names.OFFSET_INDEX, file_names.TIME_INDEX])
def test_an_index_rebuild_refuses_an_unknown_batch_format_and_changes_no_file(missing: str) -> None:
    disk = with_magic(3, 2, 1)
    disk.unlink(path(2, missing))
    before = files(disk)
    for clean in (True, False):
        with pytest.raises(UnknownFormat):
            open_at(disk, PAIRS, clean=clean, recovery_point=7)
        assert unchanged(disk, before)


def test_an_unknown_batch_format_at_the_log_end_takes_the_log_offline_on_append() -> None:
    disk = with_magic(3, 6, 0)
    before = files(disk)
    log = open_at(disk, PAIRS, clean=True, recovery_point=7)
    for _ in range(2):
        with pytest.raises(DiskError, match="format 3"):
            append(log)
    assert log.is_offline
    close(log)
    assert unchanged(disk, before)


def test_an_unknown_batch_format_mid_log_takes_the_log_offline_when_it_is_reached() -> None:
    for use in ("read", "truncate"):
        disk = with_magic(3, 2, 0)
        before = files(disk)
        log = open_at(disk, PAIRS, clean=True, recovery_point=7)
        assert log.read(1, 10_000).records is not None
        with pytest.raises(UnknownFormat):
            log.read(2, 10_000) if use == "read" else truncate_to(log, 2, NOW_MS)
        assert log.is_offline
        if use == "read":
            assert unchanged(disk, before)
        assert (
            disk.read_file(path(2, file_names.LOG))
            == before[file_names.file_name(2, file_names.LOG)]
        )


@pytest.mark.parametrize("magic", [3, 128, 255])
def test_an_unknown_magic_in_an_implausible_header_is_treated_as_corruption(magic: int) -> None:
    """Either the offset is impossible at that position, or no format can have that magic."""
    torn = bytearray(batch_of(base_offset=1, leader_epoch=0))
    torn[16] = magic
    if magic < 128:
        torn[0] = 1
    disk = closed(1)
    disk.open(path(0, file_names.LOG)).append(torn)
    assert open_at(disk, PAIRS).log_end_offset == 1
    assert list(put_aside(disk).values()) == [bytes(torn)]


def test_a_truncated_batch_of_an_unknown_format_is_treated_as_corruption() -> None:
    torn = bytearray(batch_of(base_offset=1, leader_epoch=0))
    torn[16] = 3
    disk = closed(1)
    disk.open(path(0, file_names.LOG)).append(torn[:-1])
    assert open_at(disk, PAIRS).log_end_offset == 1
    assert list(put_aside(disk).values()) == [bytes(torn[:-1])]


# The marker of a clean stop.


@pytest.mark.parametrize("is_mended", [True, False])
def test_no_clean_shutdown_marker_is_written_while_a_log_is_unrecovered(is_mended: bool) -> None:
    disk = new_disk()
    log_dir = open_log_dir(disk, "/data", rng=Random(1), now_ms=NOW_MS)
    log_dir.format(MetaProperties("cluster", 1, TOPIC_ID))
    fill(log_dir.open_log("t", 0, LONG, now_ms=NOW_MS), 2)
    log_dir.close()
    disk.unlink("/data/.kafka_cleanshutdown")
    overwrite(disk, path(0, file_names.LOG), ONE + 16, b"\x03")
    log_dir = open_log_dir(disk, "/data", rng=Random(1), now_ms=NOW_MS)
    with pytest.raises(UnknownFormat):
        log_dir.open_log("t", 0, LONG, now_ms=NOW_MS)
    if is_mended:
        overwrite(disk, path(0, file_names.LOG), ONE + 16, b"\x02")
        assert log_dir.open_log("t", 0, LONG, now_ms=NOW_MS).log_end_offset == 2
    log_dir.close()
    assert has_clean_shutdown(disk, "/data") == is_mended


def test_an_io_error_while_saving_a_torn_tail_raises_and_truncates_nothing() -> None:
    disk = closed(3)
    disk.open(path(2, file_names.LOG)).append(b"torn")
    disk.fail_next("append", errno.EIO, "aside-")
    with pytest.raises(DiskError):
        open_at(disk, PAIRS)
    assert put_aside(disk) == {}
    assert disk.size(path(2, file_names.LOG)) == ONE + 4
