"""Leader epochs: where they start and end, truncation, the checkpoint file."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.storage.checkpoint.leader_epoch_cache import LeaderEpochCache
from kbroker.storage.errors import CorruptFile, DiskError
from tests.sim.simulator.disk import SimDisk

PATH = "/log/leader-epoch-checkpoint"


@pytest.fixture
def disk() -> SimDisk:
    disk = SimDisk(Random(1))
    disk.make_dir("/log")
    return disk


@pytest.fixture
def cache(disk: SimDisk) -> LeaderEpochCache:
    """Create a cache with epochs 2, 4 and 7, starting at offsets 10, 20 and 35."""
    cache = LeaderEpochCache(disk, "/log")
    for epoch, start_offset in ((2, 10), (4, 20), (7, 35)):
        cache.assign(epoch, start_offset)
    return cache


def test_the_leader_epoch_checkpoint_has_kafkas_format(
    disk: SimDisk, cache: LeaderEpochCache
) -> None:
    assert disk.read_file(PATH) == b"0\n3\n2 10\n4 20\n7 35\n"
    assert LeaderEpochCache(disk, "/log").entries == [(2, 10), (4, 20), (7, 35)]


@pytest.mark.parametrize(
    ("requested", "expected"),
    [
        (-1, (-1, -1)),
        (0, (0, 10)),  # the requested epoch, not the one found
        (1, (1, 10)),
        (2, (2, 20)),
        (3, (2, 20)),
        (4, (4, 35)),
        (6, (4, 35)),
        (7, (7, 50)),
        (8, (-1, -1)),
    ],
)
def test_the_end_offset_of_an_epoch_is_the_start_of_the_next_larger_one(
    cache: LeaderEpochCache, requested: int, expected: tuple[int, int]
) -> None:
    assert cache.end_offset_for(requested, 50) == expected


def test_an_empty_epoch_cache_returns_undefined_end_offsets(disk: SimDisk) -> None:
    cache = LeaderEpochCache(disk, "/log")
    assert cache.latest_epoch is None
    for requested in (-1, 0, 5):
        assert cache.end_offset_for(requested, 50) == (-1, -1)


def test_an_offset_maps_to_the_epoch_whose_range_contains_it(cache: LeaderEpochCache) -> None:
    expected = {9: None, 10: 2, 19: 2, 20: 4, 34: 4, 35: 7, 1000: 7}
    assert {offset: cache.epoch_for_offset(offset) for offset in expected} == expected
    assert cache.latest_epoch == 7


def test_assigning_the_latest_epoch_again_changes_nothing(
    disk: SimDisk, cache: LeaderEpochCache
) -> None:
    disk.fail_next("open")
    cache.assign(7, 35)
    cache.assign(7, 90)
    assert cache.entries == [(2, 10), (4, 20), (7, 35)]


@pytest.mark.parametrize(
    ("epoch", "start_offset", "entries"),
    [
        (9, 35, [(2, 10), (4, 20), (9, 35)]),  # nothing was written in 7
        (9, 20, [(2, 10), (9, 20)]),
        (4, 25, [(2, 10), (4, 25)]),
        (3, 40, [(2, 10), (3, 40)]),
        (7, 30, [(2, 10), (4, 20), (7, 30)]),
        (2, 40, [(2, 40)]),
        (0, 0, [(0, 0)]),
    ],
)
def test_a_new_epoch_entry_replaces_conflicting_entries(
    cache: LeaderEpochCache, epoch: int, start_offset: int, entries: list[tuple[int, int]]
) -> None:
    cache.assign(epoch, start_offset)
    assert cache.entries == entries


@pytest.mark.parametrize(
    ("end_offset", "entries"),
    [
        (36, [(2, 10), (4, 20), (7, 35)]),
        (35, [(2, 10), (4, 20)]),
        (20, [(2, 10)]),
        (10, []),
        (0, []),
        (-1, [(2, 10), (4, 20), (7, 35)]),
    ],
)
def test_truncating_from_the_end_removes_epochs_that_start_at_or_after_the_offset(
    disk: SimDisk, cache: LeaderEpochCache, end_offset: int, entries: list[tuple[int, int]]
) -> None:
    cache.truncate_from_end(end_offset)
    assert cache.entries == entries
    assert LeaderEpochCache(disk, "/log").entries == entries


@pytest.mark.parametrize(
    ("start_offset", "entries"),
    [
        (5, [(2, 10), (4, 20), (7, 35)]),
        (10, [(2, 10), (4, 20), (7, 35)]),
        (15, [(2, 15), (4, 20), (7, 35)]),
        (20, [(4, 20), (7, 35)]),
        (34, [(4, 34), (7, 35)]),
        (99, [(7, 99)]),
    ],
)
def test_truncating_from_the_start_removes_older_epochs_and_moves_the_first_one(
    disk: SimDisk, cache: LeaderEpochCache, start_offset: int, entries: list[tuple[int, int]]
) -> None:
    cache.truncate_from_start(start_offset)
    assert cache.entries == entries
    cache.flush(100)
    assert LeaderEpochCache(disk, "/log").entries == entries


def test_a_deferred_epoch_entry_is_written_by_the_next_flush(
    disk: SimDisk, cache: LeaderEpochCache
) -> None:
    cache.assign(9, 60, write=False)
    assert cache.latest_epoch == 9
    assert LeaderEpochCache(disk, "/log").latest_epoch == 7
    cache.flush(100)
    assert LeaderEpochCache(disk, "/log").latest_epoch == 9
    disk.fsync_dir("/")
    disk.power_loss(Random(3))
    assert LeaderEpochCache(disk, "/log").latest_epoch == 9


def test_a_flush_skips_an_epoch_that_has_no_records_yet(
    disk: SimDisk, cache: LeaderEpochCache
) -> None:
    cache.assign(9, 60, write=False)
    disk.fail_next("fsync")
    cache.flush(60)  # does not raise: nothing was to be synced
    assert LeaderEpochCache(disk, "/log").latest_epoch == 7
    with pytest.raises(DiskError):
        cache.flush(61)


def test_a_deferred_epoch_truncation_is_written_by_a_later_flush(
    disk: SimDisk, cache: LeaderEpochCache
) -> None:
    cache.truncate_from_end(20, write=False)
    assert LeaderEpochCache(disk, "/log").latest_epoch == 7
    cache.flush(20)
    assert LeaderEpochCache(disk, "/log").latest_epoch == 7  # stale entries past 20 are harmless
    cache.flush(36)
    assert LeaderEpochCache(disk, "/log").entries == [(2, 10)]


def test_begin_flush_does_no_io_and_writes_the_epochs_of_the_time_it_was_called(
    disk: SimDisk, cache: LeaderEpochCache
) -> None:
    cache.assign(9, 60, write=False)
    calls = disk.calls
    write = cache.begin_flush(100)
    assert disk.calls == calls
    cache.assign(11, 70, write=False)
    assert write is not None
    write()
    assert LeaderEpochCache(disk, "/log").latest_epoch == 9
    assert cache.begin_flush(70) is None
    cache.flush(100)
    assert LeaderEpochCache(disk, "/log").latest_epoch == 11


def test_a_late_flush_does_not_restore_truncated_epochs(
    disk: SimDisk, cache: LeaderEpochCache
) -> None:
    cache.assign(9, 60, write=False)
    late = cache.begin_flush(100)
    assert late is not None
    cache.truncate_from_end(20)
    late()
    assert LeaderEpochCache(disk, "/log").entries == cache.entries == [(2, 10)]


def test_a_failed_flush_is_tried_again(disk: SimDisk, cache: LeaderEpochCache) -> None:
    cache.assign(9, 60, write=False)
    disk.fail_next("fsync")
    with pytest.raises(DiskError):
        cache.flush(100)
    cache.flush(100)
    assert LeaderEpochCache(disk, "/log").latest_epoch == 9


def test_clearing_the_epoch_cache_empties_its_checkpoint(
    disk: SimDisk, cache: LeaderEpochCache
) -> None:
    cache.clear()
    assert cache.entries == []
    assert disk.read_file(PATH) == b"0\n0\n"


@pytest.mark.parametrize(("epoch", "start_offset"), [(-1, 5), (3, -1)])
def test_a_negative_epoch_or_start_offset_is_refused(
    cache: LeaderEpochCache, epoch: int, start_offset: int
) -> None:
    with pytest.raises(ValueError, match="leader epoch"):
        cache.assign(epoch, start_offset)


def test_a_duplicate_epoch_in_the_checkpoint_keeps_its_first_start_offset(disk: SimDisk) -> None:
    disk.write_file_atomic(PATH, b"0\n3\n2 10\n4 20\n4 25\n")
    assert LeaderEpochCache(disk, "/log").entries == [(2, 10), (4, 20)]


@pytest.mark.parametrize(
    "content", [b"0\n1\n-1 5\n", b"0\n1\n5 -1\n", b"0\n1\n1\n", b"1\n0\n", b"\xff"]
)
def test_a_corrupt_epoch_checkpoint_raises_with_its_path(disk: SimDisk, content: bytes) -> None:
    disk.write_file_atomic(PATH, content)
    with pytest.raises(CorruptFile, match=PATH):
        LeaderEpochCache(disk, "/log")


@given(
    appends=st.lists(st.tuples(st.integers(0, 3), st.integers(1, 5)), max_size=20),
    cut_end=st.integers(0, 100),
    cut_start=st.integers(0, 100),
)
def test_epoch_end_offsets_match_a_scan_of_the_log(
    appends: list[tuple[int, int]], cut_end: int, cut_start: int
) -> None:
    """The reference is a list of each offset's epoch."""
    disk = SimDisk(Random(1))
    disk.make_dir("/log")
    cache = LeaderEpochCache(disk, "/log")
    log: list[int] = []
    epoch = 0
    for bump, count in appends:
        epoch += bump
        cache.assign(epoch, len(log), write=False)
        log += [epoch] * count
    end = min(cut_end, len(log))
    del log[end:]
    cache.truncate_from_end(end)
    start = min(cut_start, end)
    cache.truncate_from_start(start)
    for offset in range(start, end):
        assert cache.epoch_for_offset(offset) == log[offset]
    for requested in range(epoch + 2):
        later = [offset for offset in range(start, end) if log[offset] > requested]
        known = [entry for entry in log[start:end] if entry <= requested]
        if not log[start:end] or requested > log[-1]:
            continue
        expected = (known[-1] if known else requested, later[0] if later else end)
        assert cache.end_offset_for(requested, end) == expected


@pytest.mark.parametrize(("epoch", "start_offset"), [(8, 35), (7, 36)])
def test_an_epoch_that_replaces_a_saved_one_is_unsaved(
    cache: LeaderEpochCache, epoch: int, start_offset: int
) -> None:
    cache.truncate_from_start(25)
    assert cache.is_saved(40)
    cache.truncate_from_end(35, write=False)
    cache.assign(epoch, start_offset, write=False)
    assert cache.is_saved(35)
    assert not cache.is_saved(40)
