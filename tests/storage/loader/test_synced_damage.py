"""Damage below the recovery point is no torn write, so a sole replica is not truncated there."""

from random import Random

import pytest

from kbroker.storage import file_names
from kbroker.storage.errors import CorruptFile
from kbroker.storage.loader.log_loader import open_log
from kbroker.storage.log.flush import flush
from kbroker.storage.log.lifecycle import close
from kbroker.storage.log_config import LogConfig
from tests.storage.logs import DIRECTORY, NOW_MS, batch_of, fill, new_disk, open_at

ONE = len(batch_of())
WHOLE, FOURS = LogConfig(), LogConfig(segment_bytes=4 * ONE)
LENGTH_AT, CRC_AT = 9, 17  # in a batch
FUTURE = f"/data/{file_names.marked_dir('t', 0, bytes(16), file_names.FUTURE_DIR)}"


def segment(base_offset=0, directory=DIRECTORY):
    return f"{directory}/{base_offset:020}.log"


def written(config=WHOLE, directory=DIRECTORY, end=flush):
    """Return a disk with a log of ten batches."""
    disk = new_disk()
    log = open_at(disk, config, directory=directory)
    fill(log, 10)
    end(log)
    return disk


def flip(disk, path, position):
    disk.open(path).write_at(position, bytes([disk.read_file(path)[position] ^ 1]))


@pytest.mark.parametrize("at", [LENGTH_AT, CRC_AT, ONE - 1])
@pytest.mark.parametrize("offset", [0, 5])
def test_a_flipped_bit_below_the_recovery_point_is_refused_and_no_record_is_removed(offset, at):
    disk = written()
    flip(disk, segment(), offset * ONE + at)
    before = disk.read_file(segment())
    for _ in range(2):
        with pytest.raises(CorruptFile, match=f"offset {offset} on: truncate -s {offset * ONE} "):
            open_at(disk, WHOLE, recovery_point=6)
    assert disk.read_file(segment()) == before
    flip(disk, segment(), offset * ONE + at)
    assert open_at(disk, WHOLE, recovery_point=6).log_end_offset == 10


@pytest.mark.parametrize("recovery_point", [None, 0, 6])
def test_a_torn_write_from_the_recovery_point_on_is_truncated(recovery_point):
    """A power loss can spare later batches."""
    disk = written()
    disk.open(segment()).write_at(6 * ONE + 20, bytes(ONE))
    assert open_at(disk, WHOLE, recovery_point=recovery_point).log_end_offset == 6


@pytest.mark.parametrize(("directory", "is_copy"), [(DIRECTORY, True), (FUTURE, False)])
def test_a_log_that_can_be_copied_again_is_truncated_at_a_flipped_bit(directory, is_copy):
    disk = written(directory=directory)
    flip(disk, segment(0, directory), 2 * ONE + CRC_AT)
    log = open_log(
        disk, directory, WHOLE, now_ms=NOW_MS, rng=Random(1), recovery_point=6, is_copy=is_copy
    )
    assert log.log_end_offset == 2


def test_a_flipped_bit_that_the_rebuild_of_an_index_finds_is_refused_after_a_clean_stop():
    disk = written(FOURS, end=close)
    disk.unlink(segment().replace(".log", ".index"))
    flip(disk, segment(), 2 * ONE + LENGTH_AT)
    with pytest.raises(CorruptFile, match=f"truncate -s {2 * ONE} "):
        open_at(disk, FOURS, clean=True, recovery_point=10)
    disk.open(segment()).truncate(2 * ONE)
    assert open_at(disk, FOURS, clean=True, recovery_point=10).log_end_offset == 10


@pytest.mark.parametrize(("position", "log_start_offset"), [(4 * ONE, 0), (2 * ONE, 4)])
def test_damage_that_costs_a_segment_no_record_is_truncated(position, log_start_offset):
    """It lies behind the segment's last batch, or the segment is below the log start."""
    disk = written(FOURS, end=close)
    disk.unlink(segment().replace(".log", ".index"))
    disk.open(segment()).write_at(position, b"x" * 70)
    log = open_at(disk, FOURS, recovery_point=9, log_start_offset=log_start_offset)
    assert (log.log_start_offset, log.log_end_offset) == (log_start_offset, 10)
