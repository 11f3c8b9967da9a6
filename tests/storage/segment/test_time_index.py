import errno
import struct

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.storage.errors import DiskFull
from kbroker.storage.segment.time_index import TimeIndex
from tests.sim.simulator.disk import SimDisk, WindowsDisk
from tests.storage.logs import new_disk

PATH = "/data/00000000000000000100.timeindex"


def filled(entries: list[tuple[int, int]], max_bytes: int = 4096) -> TimeIndex:
    index = TimeIndex(new_disk(), PATH, 100, max_bytes)
    for timestamp, offset in entries:
        index.maybe_append(timestamp, offset)
    return index


def encoded(entries):
    return b"".join(struct.pack(">qi", timestamp, offset - 100) for timestamp, offset in entries)


def stored(content):
    """Return a disk, and an index of at most four entries whose file has this content."""
    disk = new_disk()
    disk.open(PATH, create=True).append(content)
    return disk, TimeIndex(disk, PATH, 100, 48)


@given(st.sets(st.integers(0, 10_000), max_size=100), st.integers(0, 11_000))
def test_a_time_index_lookup_finds_the_last_entry_at_or_below_the_timestamp(
    timestamps: set[int], target: int
) -> None:
    entries = [(timestamp, 100 + i) for i, timestamp in enumerate(sorted(timestamps))]
    expected = max((entry for entry in entries if entry[0] <= target), default=(-1, 100))
    assert filled(entries).lookup(target) == expected


def test_time_index_entries_are_in_kafkas_format() -> None:
    disk = new_disk()
    index = TimeIndex(disk, PATH, 100, 4096)
    index.maybe_append(1_700_000_000_000, 105)
    index.maybe_append(1_700_000_000_001, 110)
    index.close()
    expected = struct.pack(">qiqi", 1_700_000_000_000, 5, 1_700_000_000_001, 10)
    assert disk.read_file(PATH) == expected


def test_a_timestamp_that_does_not_increase_adds_no_entry() -> None:
    index = filled([(10, 101), (10, 102), (9, 103), (11, 104)])
    assert index.entries == 2
    assert index.last_entry() == (11, 104)


def test_a_full_time_index_reserves_one_entry_for_the_segment_roll() -> None:
    index = filled([(1, 101), (2, 102)], max_bytes=36)
    assert index.is_full()
    index.maybe_append(3, 103)
    assert index.last_entry() == (3, 103)


@pytest.mark.parametrize(("offset", "kept"), [(101, 0), (102, 1), (103, 1), (104, 2)])
def test_truncating_a_time_index_drops_the_entries_at_or_above_the_offset(
    offset: int, kept: int
) -> None:
    index = filled([(1, 101), (5, 103)])
    index.truncate_to(offset)
    assert index.entries == kept


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b"1234", "not a multiple"),
        (struct.pack(">qiqi", 9, 5, 8, 6), "below the first"),
        (struct.pack(">qi", 9, -5), "below the base"),
    ],
)
def test_a_damaged_time_index_reports_its_defect(content: bytes, reason: str) -> None:
    disk = new_disk()
    disk.open(PATH, create=True).append(content)
    defect = TimeIndex(disk, PATH, 100, 4096).defect()
    assert defect is not None
    assert reason in defect


@pytest.mark.parametrize("old_bytes", [0, 5, 12, 13, 24, 48, 60])
@pytest.mark.parametrize("count", [0, 1, 2, 3])
def test_a_rebuilt_time_index_holds_only_its_new_entries(old_bytes, count):
    disk, index = stored(b"\x7f" * old_bytes)
    index.load()
    entries = [(10 + i, 101 + i) for i in range(count)]
    index.reset()
    assert index.lookup(1 << 63) == (-1, 100)
    for entry in entries[:-1]:
        index.maybe_append(*entry)
    last = entries[-1] if entries else (-1, 100)
    index.finish(*last)
    assert disk.read_file(PATH) == encoded(entries)
    assert (index.entries, index.last_entry(), index.defect()) == (count, last, None)


@pytest.mark.parametrize(("timestamp", "added"), [(4, []), (5, []), (6, [(6, 102)])])
def test_finishing_a_time_index_keeps_its_only_entry(timestamp, added):
    disk, index = stored(encoded([(5, 101)]))
    index.finish(timestamp, 102)
    assert disk.read_file(PATH) == encoded([(5, 101), *added])


GROWTH = "write_at" if SimDisk is WindowsDisk else "truncate"  # how an index grows


def test_a_time_index_that_cannot_grow_keeps_its_entries():
    disk, index = stored(encoded([(5, 101)]))
    disk.fail_next(GROWTH, errno.ENOSPC)
    with pytest.raises(DiskFull):
        index.reserve()
    assert index.lookup(5) == (5, 101)


def test_a_reset_time_index_that_cannot_grow_does_not_get_its_old_entries_back():
    disk, index = stored(encoded([(5, 101), (6, 102)]))
    index.reset()
    disk.fail_next(GROWTH, errno.ENOSPC)
    with pytest.raises(DiskFull):
        index.reserve()
    assert index.entries == 0
    index.maybe_append(3, 103)
    index.trim()
    assert disk.read_file(PATH) == encoded([(3, 103)])


def test_a_time_index_whose_last_entry_finds_no_space_can_be_finished_later():
    disk, index = stored(encoded([(5, 101), (6, 102), (7, 103)]))
    index.truncate_to(102)
    disk.fail_next("write_at", errno.ENOSPC)
    with pytest.raises(DiskFull):
        index.finish(9, 102)
    assert index.last_entry() == (5, 101)
    index.finish(9, 102)
    assert disk.read_file(PATH) == encoded([(5, 101), (9, 102)])
