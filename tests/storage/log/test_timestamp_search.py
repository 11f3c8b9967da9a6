from dataclasses import replace

import pytest

from kbroker.harness.control.agent.aged_records import AgedRecords
from kbroker.storage.errors import InvalidRecord
from kbroker.storage.log.timestamp_search import (
    TimestampOffset,
    first_offset_since,
    offset_for_timestamp,
    offset_of_max_timestamp,
)
from kbroker.storage.log.truncation import increment_log_start_offset
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from tests.storage.logs import (
    NOW_MS,
    SMALL,
    append,
    append_batch,
    new_disk,
    open_at,
)


@pytest.mark.parametrize("codec", list(Codec))
def test_the_first_record_at_or_after_a_timestamp_is_found_within_its_batch(codec: Codec) -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=600, index_interval_bytes=1))
    stamps = [100, 103, 101, 200, 150, 210, 205, 300]
    for base in range(0, 8, 2):
        new = [NewRecord(stamp, None, b"v" * 50) for stamp in stamps[base : base + 2]]
        batch = memoryview(build_batch(new, codec=codec))
        append_batch(log, batch, leader_epoch=base // 4, now_ms=NOW_MS)
    for wanted in range(90, 301):
        offset = next(i for i, stamp in enumerate(stamps) if stamp >= wanted)
        expected = TimestampOffset(offset, stamps[offset], offset // 4)
        assert offset_for_timestamp(log, wanted) == expected
    assert offset_for_timestamp(log, 301) is None
    assert offset_for_timestamp(log, 300, end_offset=7) is None
    assert offset_of_max_timestamp(log) == TimestampOffset(7, 300, 1)
    assert offset_of_max_timestamp(log, end_offset=7) is None


def test_a_search_by_timestamp_begins_at_the_log_start() -> None:
    log = open_at(new_disk())
    for i in range(6):
        append(log, timestamp=1000 + i)
    increment_log_start_offset(log, 3)
    assert offset_for_timestamp(log, 0) == TimestampOffset(3, 1003, 0)


def test_a_search_by_timestamp_ignores_a_newer_record_of_its_batch_below_the_log_start() -> None:
    log = open_at(new_disk())
    batch = build_batch([NewRecord(stamp, None, b"v") for stamp in (900, 100, 500)])
    append_batch(log, memoryview(batch), leader_epoch=0, now_ms=NOW_MS)
    increment_log_start_offset(log, 1)
    assert offset_for_timestamp(log, 400) == TimestampOffset(2, 500, 0)


def test_without_timestamps_the_max_timestamp_search_returns_the_first_record() -> None:
    log = open_at(new_disk())
    append(log, 2, timestamp=-1)
    append(log, timestamp=-1)
    assert offset_of_max_timestamp(log) == TimestampOffset(0, -1, 0)


def test_the_max_timestamp_search_does_not_find_a_record_from_before_1970() -> None:
    log = open_at(new_disk())
    append(log, 2, timestamp=-100)
    assert offset_of_max_timestamp(log) is None


def test_the_first_of_equal_largest_timestamps_is_found() -> None:
    log = open_at(new_disk())
    assert offset_of_max_timestamp(log) is None
    append(log, 3, timestamp=500)
    append(log, 3, timestamp=900)
    append(log, 3, timestamp=900)
    assert offset_of_max_timestamp(log) == TimestampOffset(3, 900, 0)


@pytest.mark.parametrize("codec", list(Codec))
def test_a_timestamp_search_raises_at_an_oversized_record_in_a_compressed_batch(
    codec: Codec,
) -> None:
    log = open_at(new_disk())
    new = [NewRecord(100, None, b"a"), NewRecord(300, None, b"b" * 200), NewRecord(300, None, b"c")]
    append_batch(log, memoryview(build_batch(new, codec=codec)), leader_epoch=0, now_ms=NOW_MS)
    append(log, timestamp=200)
    log.update_config(replace(SMALL, max_decompressed_message_bytes=100))
    assert offset_for_timestamp(log, 50) == TimestampOffset(0, 100, 0)
    if codec is Codec.NONE:
        assert offset_for_timestamp(log, 101) == TimestampOffset(1, 300, 0)
        assert offset_of_max_timestamp(log) == TimestampOffset(1, 300, 0)
        return
    with pytest.raises(InvalidRecord, match="record 1 of a batch takes over 100 bytes"):
        offset_for_timestamp(log, 101)
    with pytest.raises(InvalidRecord, match="record 1 of a batch takes over 100 bytes"):
        offset_of_max_timestamp(log)


def test_the_max_timestamp_search_stops_before_a_later_oversized_record() -> None:
    log = open_at(new_disk())
    new = [NewRecord(100, None, b"a"), NewRecord(300, None, b"b"), NewRecord(200, None, b"c" * 200)]
    append_batch(log, memoryview(build_batch(new, codec=Codec.GZIP)), leader_epoch=0, now_ms=NOW_MS)
    log.update_config(replace(SMALL, max_decompressed_message_bytes=100))
    assert offset_of_max_timestamp(log) == TimestampOffset(1, 300, 0)


def test_a_timestamp_search_accounts_for_advances_of_the_test_clock():
    log = open_at(new_disk(), replace(SMALL, segment_bytes=600))
    stamps = [100, 130, 101, 120, 110, 140, 105, 135]
    for stamp in stamps:
        batch = memoryview(build_batch([NewRecord(stamp, None, b"v" * 100)]))
        append_batch(log, batch, leader_epoch=0, now_ms=NOW_MS)
    ages = log.ages = AgedRecords([(2, 15), (6, 20)])
    for wanted in range(60, 145):
        newer = (i for i, stamp in enumerate(stamps[:7]) if stamp - ages.added_ms(i) >= wanted)
        assert first_offset_since(log, wanted, 7) == next(newer, 7)
