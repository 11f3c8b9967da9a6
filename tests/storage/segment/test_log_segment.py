import errno
from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING

import pytest

from kbroker.storage import file_names
from kbroker.storage.errors import CorruptBatch, DiskError, UnknownFormat
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import MAGIC_AT, BatchHeader, set_base_offset
from kbroker.storage.segment.log_segment import LogSegment
from tests.storage.logs import NOW_MS, batch_of, new_disk

if TYPE_CHECKING:
    from tests.sim.simulator.disk import SimDisk

CONFIG = LogConfig(index_interval_bytes=300, segment_index_bytes=4096, segment_bytes=10_000)
LARGE = 400  # records of a batch that exceeds walk.SCAN_BYTES


def new_segment(disk: SimDisk, config: LogConfig = CONFIG, base_offset: int = 100) -> LogSegment:
    disk.make_dir("/data/t-0")
    segment = LogSegment(disk, "/data/t-0", base_offset, config, created_ms=NOW_MS)
    segment.create()
    return segment


def put(segment: LogSegment, base_offset: int, count: int = 1, timestamp: int = NOW_MS) -> int:
    batch = batch_of(count, timestamp=timestamp)
    set_base_offset(batch, base_offset)
    last_offset = base_offset + count - 1
    return segment.append(batch, last_offset, timestamp, last_offset)


def reopened(disk: SimDisk) -> LogSegment:
    return LogSegment(disk, "/data/t-0", 100, CONFIG, created_ms=NOW_MS)


def test_batches_are_located_by_any_offset_they_hold() -> None:
    segment = new_segment(new_disk())
    places = [(offset, put(segment, offset, 5)) for offset in range(100, 200, 5)]
    assert segment.indexes.offset.entries > 3
    for base_offset, position in places:
        for offset in range(base_offset, base_offset + 5):
            found = segment.locate(offset)
            assert found is not None
            assert found[0] == position
    assert segment.locate(200) is None
    assert segment.next_offset() == 200


def test_an_offset_in_a_gap_locates_the_next_batch() -> None:
    segment = new_segment(new_disk())
    put(segment, 100)
    position = put(segment, 150)
    assert segment.locate(120) == segment.locate(150)
    assert segment.locate(120) == (position, len(batch_of()))


def test_a_large_batch_that_was_just_appended_is_located_without_a_read(monkeypatch) -> None:
    segment = new_segment(new_disk())
    put(segment, 100)
    position = put(segment, 101, LARGE)
    monkeypatch.delattr(type(segment.file), "read_at")
    assert segment.locate(101) == segment.locate(100 + LARGE) == (position, segment.size - position)


def test_a_small_batch_that_was_just_appended_is_read_whole_by_the_search() -> None:
    segment = new_segment(new_disk())
    put(segment, 100, LARGE)
    position = put(segment, 100 + LARGE)
    size = segment.size - position
    assert segment.find(100 + LARGE) == (position, size, segment.file.read_at(position, size))


def test_large_batches_of_one_append_are_located_one_by_one() -> None:
    segment = new_segment(new_disk())
    put(segment, 100)
    first, second = batch_of(LARGE), batch_of(LARGE)
    set_base_offset(first, 101)
    set_base_offset(second, 101 + LARGE)
    last_offset = 100 + 2 * LARGE
    position = segment.append(bytes(first) + bytes(second), last_offset, NOW_MS, last_offset)
    assert segment.locate(101) == (position, len(first))
    assert segment.locate(last_offset) == (position + len(first), len(second))


def test_nothing_is_located_behind_a_large_last_batch_or_after_its_truncation() -> None:
    segment = new_segment(new_disk())
    put(segment, 100)
    put(segment, 101, LARGE)
    assert segment.locate(101 + LARGE) is None
    segment.truncate_to(101, NOW_MS)
    assert segment.locate(101) is None


@pytest.mark.parametrize("seed", range(5))
def test_lookups_match_a_scan_after_random_appends_and_truncations(seed: int) -> None:
    rng = Random(seed)
    disk = new_disk()
    segment = new_segment(disk)
    next_offset = 100
    for _ in range(60):
        if rng.random() < 0.2:
            next_offset = segment.truncate_to(rng.randrange(100, next_offset + 1), NOW_MS)
        else:
            first = next_offset + rng.choice((0, 0, 3))  # compaction leaves gaps
            count = rng.randrange(1, 4)
            put(segment, first, count)
            next_offset = first + count
        offsets = range(100, next_offset + 2)
        found = [segment.locate(offset) for offset in offsets]
        places = [(at, header.last_offset, header.size_bytes) for at, header in segment.headers()]
        assert found == [
            next(((at, size) for at, last_offset, size in places if last_offset >= offset), None)
            for offset in offsets
        ]


def test_index_entries_hold_the_position_and_last_offset_of_a_batch() -> None:
    segment = new_segment(new_disk())
    places = {put(segment, offset, 5): offset + 4 for offset in range(100, 200, 5)}
    for slot in range(segment.indexes.offset.entries):
        offset, position = segment.indexes.offset.lookup(100 + 5 * 20)
        assert places[position] == offset
        segment.indexes.offset.truncate_to(offset)
        assert segment.indexes.offset.entries < 20 - slot


def test_batches_larger_than_the_read_buffer_are_returned_whole() -> None:
    segment = new_segment(new_disk())
    large = batch_of(1, value=b"x" * 300_000)
    for offset in (100, 101, 102):
        set_base_offset(large, offset)
        segment.append(large, offset, NOW_MS, offset)
        put(segment, offset)
    sizes = [len(batch) for _, batch in segment.batches(0)]
    assert sizes == [len(large), len(batch_of())] * 3
    assert [header.size_bytes for _, header in segment.headers()] == sizes


@pytest.mark.parametrize("removed", [1, 40, 70, 100])
def test_iterating_over_a_truncated_batch_raises_corrupt_batch(removed: int) -> None:
    segment = new_segment(new_disk())
    put(segment, 100)
    position = put(segment, 101)
    segment.cut(segment.size - removed)
    assert [at for at, _ in segment.batches(0, position)] == [0]
    for walk in (segment.batches(0), segment.headers()):
        assert next(walk)[0] == 0
        with pytest.raises(CorruptBatch):
            next(walk)


@pytest.mark.parametrize("rest", [1, 20, 60])
def test_a_batch_that_crosses_the_given_end_position_raises_corrupt_batch(rest: int) -> None:
    segment = new_segment(new_disk())
    put(segment, 100)
    end = put(segment, 101) + rest
    for walk in (segment.batches(0, end), segment.headers(0, end)):
        assert next(walk)[0] == 0
        with pytest.raises(CorruptBatch):
            next(walk)


@pytest.mark.parametrize(
    ("offset", "magic", "error"),
    [
        (99, 3, CorruptBatch),
        (100, 3, UnknownFormat),
        (100, 127, UnknownFormat),
        (100, 128, CorruptBatch),
        (100, 255, CorruptBatch),
        (100 + 2**31 - 1, 3, UnknownFormat),
        (100 + 2**31, 3, CorruptBatch),
    ],
)
def test_an_unknown_magic_is_a_newer_format_only_if_its_offset_is_plausible(
    offset: int, magic: int, error: type[Exception]
) -> None:
    disk = new_disk()
    segment = new_segment(disk)
    put(segment, 100)
    batch = batch_of()
    set_base_offset(batch, offset)
    batch[MAGIC_AT] = magic
    disk.open(segment.path(file_names.LOG)).append(batch)
    segment = reopened(disk)
    for walk in (segment.batches(0), segment.headers()):
        assert next(walk)[0] == 0
        with pytest.raises(error):
            next(walk)


@pytest.mark.parametrize("count", [1, LARGE])
@pytest.mark.parametrize("zeros", [12, 16, 17, 100])
def test_zero_bytes_before_a_closed_segments_content_raise_corrupt_batch(
    zeros: int, count: int
) -> None:
    disk = new_disk()
    segment = new_segment(disk, base_offset=0)
    put(segment, 0, count)
    segment.deactivate()
    file = disk.open(segment.path(file_names.LOG))
    content = file.read_at(0, segment.size)
    file.truncate(0)
    file.append(bytes(zeros) + content)
    for each in (segment, LogSegment(disk, "/data/t-0", 0, CONFIG, created_ms=NOW_MS)):
        with pytest.raises(CorruptBatch):
            each.locate(0)


def test_the_largest_timestamp_survives_closing_and_reopening_a_segment() -> None:
    disk = new_disk()
    segment = new_segment(disk)
    put(segment, 100, timestamp=NOW_MS)
    put(segment, 101, timestamp=NOW_MS + 50)
    put(segment, 102, timestamp=NOW_MS + 20)
    segment.deactivate()
    segment.release()
    again = reopened(disk)
    assert again.indexes.max_timestamp_and_offset() == (NOW_MS + 50, 101)
    assert again.largest_timestamp() == NOW_MS + 50
    assert again.first_timestamp() == NOW_MS
    assert disk.size(again.path(file_names.TIME_INDEX)) == 12


def test_timestamp_0_is_a_valid_largest_timestamp() -> None:
    disk = new_disk()
    segment = new_segment(disk)
    put(segment, 100, timestamp=0)
    segment.deactivate()
    segment.release()
    assert reopened(disk).indexes.max_timestamp_and_offset() == (0, 100)
    assert reopened(disk).largest_timestamp() == 0


def test_the_file_time_is_the_largest_timestamp_of_a_segment_without_timestamps() -> None:
    disk = new_disk()
    segment = new_segment(disk)
    put(segment, 100, timestamp=-1)
    assert segment.largest_timestamp() == disk.now_ms


@pytest.mark.parametrize(
    ("now_ms", "max_timestamp", "waited_ms"),
    [(NOW_MS + 7, NOW_MS + 100, 100), (NOW_MS + 1000, NOW_MS - 5, -5)],
)
def test_the_age_for_rolling_is_measured_from_the_first_batchs_timestamp(
    now_ms: int, max_timestamp: int, waited_ms: int
) -> None:
    segment = new_segment(new_disk())
    put(segment, 100, timestamp=NOW_MS)
    assert segment.waited_ms(now_ms, max_timestamp) == waited_ms


def test_the_age_for_rolling_uses_the_clock_if_the_first_batch_has_no_timestamp() -> None:
    segment = new_segment(new_disk())
    assert segment.waited_ms(NOW_MS + 30, NOW_MS + 9999) == 30
    put(segment, 100, timestamp=-1)
    assert segment.waited_ms(NOW_MS + 30, NOW_MS + 9999) == 30


def test_truncation_removes_the_whole_batch_that_contains_the_offset() -> None:
    disk = new_disk()
    segment = new_segment(disk)
    for offset in range(100, 150, 5):
        put(segment, offset, 5, timestamp=NOW_MS + offset)
    size = segment.size
    assert segment.truncate_to(127, NOW_MS) == 125
    assert size - segment.size == 5 * len(batch_of(5))
    assert segment.next_offset() == 125
    assert segment.indexes.max_timestamp_and_offset() == (NOW_MS + 120, 124)
    put(segment, 125, 5)
    assert [header.base_offset for _, header in segment.headers()] == list(range(100, 130, 5))


def test_truncating_to_the_base_offset_resets_the_segment() -> None:
    segment = new_segment(new_disk())
    put(segment, 100)
    assert segment.truncate_to(100, NOW_MS + 77) == 100
    assert segment.size == 0
    assert segment.first_timestamp() is None
    assert segment.created_ms == NOW_MS + 77
    assert segment.indexes.max_timestamp_and_offset() == (-1, 100)


@pytest.mark.parametrize("damage", [b"123", b"\xff" * 8, b"\0\0\0\1\x7f\0\0\0"])
def test_a_damaged_offset_index_is_rebuilt_when_the_segment_is_used(damage: bytes) -> None:
    disk = new_disk()
    segment = new_segment(disk)
    for offset in range(100, 150):
        put(segment, offset)
    segment.deactivate()
    good = disk.read_file(segment.path(file_names.OFFSET_INDEX))
    segment.release()
    disk.write_file_atomic(segment.path(file_names.OFFSET_INDEX), damage)
    again = reopened(disk)
    assert again.locate(130) == segment.locate(130)
    assert disk.read_file(again.path(file_names.OFFSET_INDEX)) == good


def test_a_rebuild_that_fails_is_repeated_before_the_damaged_indexes_are_used() -> None:
    disk = new_disk()
    segment = new_segment(disk)
    for offset in range(100, 150):
        put(segment, offset)
    segment.deactivate()
    segment.release()
    good, found = disk.read_file(segment.indexes.offset.path), reopened(disk).locate(130)
    disk.open(segment.indexes.offset.path).append(b"\xff" * 8)
    again = reopened(disk)
    disk.fail_next("read_at")
    with pytest.raises(DiskError):
        again.locate(130)
    assert again.locate(130) == found
    assert disk.read_file(again.indexes.offset.path) == good


def test_a_check_of_the_indexes_that_lacks_a_descriptor_is_repeated() -> None:
    disk = new_disk()
    segment = new_segment(disk)
    for offset in range(100, 150):
        put(segment, offset)
    segment.deactivate()
    segment.release()
    found = reopened(disk).locate(130)
    disk.open(segment.indexes.offset.path).append(b"\xff" * 8)
    again = reopened(disk)
    disk.fail_next("open", errno.EMFILE, file_names.OFFSET_INDEX)
    with pytest.raises(DiskError):
        again.locate(130)
    assert again.locate(130) == found


def test_a_segment_with_a_full_index_should_roll_and_stays_searchable() -> None:
    config = LogConfig(index_interval_bytes=0, segment_index_bytes=40, segment_bytes=10_000)
    segment = new_segment(new_disk(), config)
    assert not segment.should_roll(config, 100, NOW_MS, 100, NOW_MS)
    for i in range(10):
        put(segment, 100 + i, timestamp=NOW_MS + i)
    assert segment.should_roll(config, 100, NOW_MS, 100, NOW_MS)
    assert segment.locate(109) is not None


@pytest.mark.parametrize("preallocate", [False, True])
def test_a_new_segment_is_empty_and_has_a_time_index_with_its_first_batch(
    preallocate: bool,
) -> None:
    disk = new_disk()
    config = replace(CONFIG, preallocate=preallocate)
    segment = new_segment(disk, config)
    assert segment.size == 0
    assert list(segment.headers()) == []
    assert segment.locate(100) is None
    files = {
        file_names.file_name(100, file_names.LOG),
        file_names.file_name(100, file_names.OFFSET_INDEX),
    }
    assert set(disk.list_dir("/data/t-0")) == files
    put(segment, 100)
    assert segment.size == len(batch_of())
    assert set(disk.list_dir("/data/t-0")) == {
        *files,
        file_names.file_name(100, file_names.TIME_INDEX),
    }


def test_preallocated_space_is_trimmed_when_a_segment_becomes_inactive() -> None:
    disk = new_disk()
    config = LogConfig(preallocate=True, segment_bytes=10_000, segment_index_bytes=4096)
    segment = new_segment(disk, config)
    path = segment.path(file_names.LOG)
    assert disk.size(path) == 10_000
    put(segment, 100)
    put(segment, 101)
    assert disk.size(path) == 10_000
    assert [header.base_offset for _, header in segment.headers()] == [100, 101]
    segment.deactivate()
    assert disk.size(path) == segment.size == 2 * len(batch_of())


def test_an_open_segment_file_stays_readable_after_rename_and_unlink() -> None:
    disk = new_disk()
    segment = new_segment(disk)
    put(segment, 100)
    file = segment.file
    renamed = segment.rename(file_names.DELETED)
    assert sorted(renamed) == [f"/data/t-0/{name}" for name in disk.list_dir("/data/t-0")]
    segment.unlink()
    assert disk.list_dir("/data/t-0") == []
    assert BatchHeader(file.read_at(0, 61)).base_offset == 100
