"""Batches whose header has the last timestamp in place of the largest, as kafka-go writes them."""

from dataclasses import replace

import pytest

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import DecompressedBatchTooLarge, InvalidTimestamp
from kbroker.storage.log.follower_append import append_assigned
from kbroker.storage.log.lifecycle import close
from kbroker.storage.log.retention import delete_old_segments
from kbroker.storage.log.timestamp_search import offset_for_timestamp, offset_of_max_timestamp
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import (
    TimestampType,
    set_max_timestamp,
)
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from tests.storage.logs import NOW_MS, append_batch, new_disk, open_at

MINUTE_MS = 60_000
HOUR_MS = 60 * MINUTE_MS
DAY_MS = 24 * HOUR_MS
DEFAULT = LogConfig(segment_index_bytes=4096)
SHAPES = [(count, codec) for count in (3, 500) for codec in (Codec.NONE, Codec.LZ4)]


def batch_with(ages_ms, count=3, codec=Codec.NONE):
    """Build a batch with a first, a second and a last age. All further records have the last."""
    stamps = [NOW_MS - ages_ms[min(index, 2)] for index in range(count)]
    new = [NewRecord(stamp, None, b"v") for stamp in stamps]
    batch = memoryview(bytearray(build_batch(new, codec=codec, leader_epoch=0)))
    set_max_timestamp(batch, TimestampType.CREATE_TIME, stamps[-1])
    return batch


def log_with(batch, config=DEFAULT):
    log = open_at(new_disk(), config)
    append_batch(log, batch, leader_epoch=0, now_ms=NOW_MS)
    return log


def follower_with(batch, config=DEFAULT):
    log = open_at(new_disk(), config)
    append_assigned(log, batch, leader_epoch=0, now_ms=NOW_MS, origin=Origin.REPLICATION)
    return log


@pytest.mark.parametrize(("count", "codec"), SHAPES)
def test_retention_keeps_a_new_record_between_old_ones(count, codec):
    log = log_with(batch_with([9 * DAY_MS, 0, 8 * DAY_MS], count, codec))
    assert delete_old_segments(log, NOW_MS + 7 * DAY_MS) == 0
    assert delete_old_segments(log, NOW_MS + 7 * DAY_MS + 1) == 1


@pytest.mark.parametrize(("count", "codec"), SHAPES)
def test_a_search_by_time_finds_the_newest_record_between_older_ones(count, codec):
    log = log_with(batch_with([30, 10, 20], count, codec))
    assert offset_for_timestamp(log, NOW_MS - 15).offset == 1


@pytest.mark.parametrize("codec", Codec)
def test_a_record_of_tomorrow_between_new_ones_is_refused(codec):
    with pytest.raises(InvalidTimestamp):
        log_with(batch_with([0, -DAY_MS, 0], 500, codec))


@pytest.mark.parametrize(("count", "codec"), SHAPES)
@pytest.mark.parametrize("retention_ms", [1000, 7 * DAY_MS])
def test_a_recent_batch_expires_on_time_after_a_restart_and_on_a_follower(
    count, codec, retention_ms
):
    config = replace(DEFAULT, retention_ms=retention_ms)
    disk, batch = new_disk(), batch_with([0, -MINUTE_MS, 0], count, codec)
    leader = open_at(disk, config)
    append_batch(leader, batch, leader_epoch=0, now_ms=NOW_MS)
    (batch,) = leader.batches(0)
    close(leader)
    for log in (open_at(disk, config), follower_with(batch, config)):
        assert delete_old_segments(log, NOW_MS + MINUTE_MS + retention_ms) == 0
        assert delete_old_segments(log, NOW_MS + MINUTE_MS + retention_ms + 1) == 1


@pytest.mark.parametrize("count", [1, 3, 500])
def test_a_header_that_is_newer_than_all_records_is_corrected_only_by_a_leader(count):
    batch = batch_with([5, 5, 5], count)
    set_max_timestamp(batch, TimestampType.CREATE_TIME, NOW_MS)
    for log, stored_ms in ((follower_with(batch), NOW_MS), (log_with(batch), NOW_MS - 5)):
        assert offset_of_max_timestamp(log) == (0, NOW_MS - 5, 0)
        assert log.segments.active.largest_timestamp() == stored_ms


def test_a_batch_that_decompresses_beyond_the_limit_is_refused_only_by_a_leader():
    batch = batch_with([0, 0, 0], 500, Codec.GZIP)
    config = replace(DEFAULT, max_decompressed_batch_bytes=3600, compression_type="lz4")
    assert follower_with(batch, config).log_end_offset == 500
    with pytest.raises(DecompressedBatchTooLarge):
        log_with(batch, config)
