"""The disk space that a log directory holds back."""

import errno
from functools import partial
from random import Random

import pytest

from kbroker.storage.disk.reserved_space import RESERVE_BYTES, RESERVE_FILE, Reserve
from kbroker.storage.errors import DiskFull, OutOfDescriptors
from tests.sim.simulator.disk import SimDisk

PATH = f"/{RESERVE_FILE}"


def begun(disk):
    reserve = Reserve(disk, "")
    reserve.begin(RESERVE_BYTES)
    return reserve


def fill_up(disk):
    disk.open("/records", create=True).append(bytes(disk.space("")[1]))


@pytest.fixture
def disk():
    """Return a full disk of 16 MiB with a whole reserve."""
    disk = SimDisk(Random(1), capacity=16 << 20)
    begun(disk).fill()
    fill_up(disk)
    return disk


def test_a_small_disk_gives_up_a_sixteenth(disk):
    assert disk.size(PATH) == 1 << 20


def test_starts_whose_recovery_takes_all_that_it_gets_leave_space_for_later_ones(disk):
    for _ in range(6):
        reserve = begun(disk)
        assert disk.space("")[1] > 0
        fill_up(disk)
        reserve.fill()
    assert disk.size(PATH) >= 128 << 10


def test_a_write_that_lacks_a_descriptor_gets_no_space(disk):
    reserve = begun(disk)
    before = disk.size(PATH)
    disk.fail_next("open", errno.EMFILE)
    with pytest.raises(OutOfDescriptors):
        reserve.spend_on(partial(disk.write_file_atomic, "/vote", b"1"))
    assert disk.size(PATH) == before


def test_a_reserve_that_somebody_has_deleted_gives_nothing_and_grows_back(disk):
    reserve = begun(disk)
    disk.unlink(PATH)
    fill_up(disk)
    with pytest.raises(DiskFull):
        reserve.spend_on(partial(disk.write_file_atomic, "/vote", b"1"))
    disk.unlink("/records")
    assert reserve.needs_fill
    reserve.fill()
    assert (disk.size(PATH), reserve.needs_fill) == (1 << 20, False)
