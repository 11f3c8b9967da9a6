"""Batches whose header has the last timestamp in place of the largest, as kafka-go writes them."""

from __future__ import annotations

from dataclasses import replace

import pytest

from kbroker.harness.control.agent.aged_records import AgedRecords
from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import InvalidTimestamp
from kbroker.storage.log import unread_batches
from kbroker.storage.log.follower_append import append_assigned
from kbroker.storage.log.lifecycle import close
from kbroker.storage.log.retention import delete_old_segments, retention
from kbroker.storage.log.timestamp_search import offset_for_timestamp, offset_of_max_timestamp
from kbroker.storage.log_config import RECENT_MS, LogConfig
from kbroker.storage.record.batch import (
    BASE_TIMESTAMP_AT,
    LENGTH_AT,
    MAGIC_AT,
    TimestampType,
    set_max_timestamp,
)
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from tests.storage.compacting import clean
from tests.storage.logs import NOW_MS, new_disk, open_at

MINUTE_MS = 60_000
HOUR_MS = 60 * MINUTE_MS
DAY_MS = 24 * HOUR_MS
DEFAULT = LogConfig(segment_index_bytes=4096)
SHAPES = [(count, codec) for count in (3, 500) for codec in (Codec.NONE, Codec.LZ4)]


def batch_with(ages_ms, count=3, codec=Codec.NONE, *, has_keys=False):
    """Build a batch with a first, a second and a last age. All further records have the last."""
    stamps = [NOW_MS - ages_ms[min(index, 2)] for index in range(count)]
    keys = [b"%d" % index if has_keys else None for index in range(count)]
    new = [NewRecord(stamp, key, b"v") for stamp, key in zip(stamps, keys, strict=True)]
    batch = memoryview(bytearray(build_batch(new, codec=codec, leader_epoch=0)))
    set_max_timestamp(batch, TimestampType.CREATE_TIME, stamps[-1])
    return batch


def log_with(batch, config=DEFAULT, disk=None):
    log = open_at(disk or new_disk(), config)
    log.append(batch, leader_epoch=0, now_ms=NOW_MS)
    return log


@pytest.mark.parametrize(("count", "codec"), SHAPES)
def test_retention_keeps_a_new_record_between_old_ones(count, codec):
    log = log_with(batch_with([9 * DAY_MS, 0, 8 * DAY_MS], count, codec))
    assert delete_old_segments(log, NOW_MS + 7 * DAY_MS) == 0
    assert delete_old_segments(log, NOW_MS + 7 * DAY_MS + 1) == 1


@pytest.mark.parametrize(("count", "codec"), SHAPES)
def test_a_search_by_time_finds_the_newest_record_between_older_ones(count, codec):
    log = log_with(batch_with([30 * MINUTE_MS, 10 * MINUTE_MS, 20 * MINUTE_MS], count, codec))
    assert offset_for_timestamp(log, NOW_MS - 15 * MINUTE_MS).offset == 1


@pytest.mark.parametrize("codec", Codec)
def test_a_record_of_tomorrow_between_new_ones_is_refused(codec):
    with pytest.raises(InvalidTimestamp):
        log_with(batch_with([0, -DAY_MS, 0], 8, codec))


@pytest.mark.parametrize("count", [3, 500])
@pytest.mark.parametrize("age_ms", [0, RECENT_MS, RECENT_MS + 1])
@pytest.mark.parametrize("retention_ms", [1000, 21 * HOUR_MS, 7 * DAY_MS])
@pytest.mark.parametrize("after_max_ms", [0, HOUR_MS, 365 * DAY_MS])
@pytest.mark.parametrize("compression_type", ["producer", "uncompressed"])
def test_no_valid_record_expires_early_and_none_more_than_a_twentieth_late(
    count, age_ms, retention_ms, after_max_ms, compression_type
):
    config = replace(
        DEFAULT,
        retention_ms=retention_ms,
        message_timestamp_after_max_ms=after_max_ms,
        compression_type=compression_type,
    )
    log = log_with(batch_with([age_ms, -after_max_ms, age_ms], count), config)
    due_ms = NOW_MS + after_max_ms + retention_ms
    assert delete_old_segments(log, due_ms) == 0
    assert delete_old_segments(log, due_ms + retention_ms // 20) == 1


def test_an_unread_batch_does_not_expire_early_after_a_restart_or_on_a_follower():
    disk, batch = new_disk(), batch_with([0, -HOUR_MS, 0], 500)
    close(log_with(batch, disk=disk))
    follower = open_at(new_disk(), DEFAULT)
    append_assigned(follower, batch, leader_epoch=0, now_ms=NOW_MS, origin=Origin.REPLICATION)
    for log in (open_at(disk, DEFAULT), follower):
        assert delete_old_segments(log, NOW_MS + HOUR_MS + 7 * DAY_MS) == 0
        assert delete_old_segments(log, NOW_MS + HOUR_MS + 7 * DAY_MS + RECENT_MS + 1) == 1


def test_an_unread_batch_expires_at_once_when_a_test_advances_the_clock():
    log = log_with(batch_with([0, -5, 0], 500))
    log.ages = AgedRecords([(500, 7 * DAY_MS + 5)])
    assert delete_old_segments(log, NOW_MS) == 0
    assert delete_old_segments(log, NOW_MS + 1) == 1


@pytest.mark.parametrize("step_bytes", [500, 5000, 1 << 20])
@pytest.mark.parametrize("codec", [Codec.NONE, Codec.LZ4])
def test_a_shortened_retention_counts_from_the_newest_record_of_any_unread_batch(
    step_bytes, codec, monkeypatch
):
    monkeypatch.setattr(unread_batches, "STEP_BYTES", step_bytes)
    log = open_at(new_disk(), DEFAULT)
    for ahead_ms in (1, 2, HOUR_MS, 3):
        log.append(batch_with([0, -ahead_ms, 0], 500, codec), leader_epoch=0, now_ms=NOW_MS)
    log.update_config(replace(DEFAULT, retention_ms=5000))
    assert delete_old_segments(log, NOW_MS + HOUR_MS + 5000) == 0
    assert not list(retention(log, NOW_MS + HOUR_MS + 5000)), "it is read only once"
    assert delete_old_segments(log, NOW_MS + HOUR_MS + 5001) == 1


def test_appends_while_a_segment_is_read_are_kept_and_do_not_prevent_its_deletion():
    log = log_with(batch_with([0, 0, 0], 500), replace(DEFAULT, retention_ms=5000))
    for step in retention(log, NOW_MS + 5001):
        step()
        log.append(batch_with([0, -HOUR_MS, 0], 500), leader_epoch=0, now_ms=NOW_MS)
    assert log.log_start_offset == 500
    assert delete_old_segments(log, NOW_MS + HOUR_MS) == 0


def test_a_segment_stays_if_the_margin_grows_while_another_is_read():
    config = replace(DEFAULT, retention_ms=5000, message_timestamp_after_max_ms=0)
    log = log_with(batch_with([0, -MINUTE_MS, 0], 500))
    log.roll(NOW_MS)
    log.append(batch_with([-RECENT_MS] * 3, 500), leader_epoch=0, now_ms=NOW_MS)
    log.update_config(config)
    for step in retention(log, NOW_MS + RECENT_MS + 5001):
        step()
        log.update_config(replace(config, message_timestamp_after_max_ms=HOUR_MS))
    assert log.log_start_offset == 0


@pytest.mark.parametrize(
    "change",
    [
        {"cleanup_policy": frozenset(("compact", "delete"))},
        {"message_timestamp_type": "LogAppendTime"},
        {"strict_records": True},
    ],
)
def test_an_unread_batch_does_not_expire_early_once_its_topic_checks_every_batch(change):
    log = log_with(batch_with([0, -HOUR_MS, 0], 500))
    log.update_config(replace(DEFAULT, retention_ms=5000, **change))
    assert delete_old_segments(log, NOW_MS + HOUR_MS + 5000) == 0
    assert delete_old_segments(log, NOW_MS + HOUR_MS + 5001) == 1


@pytest.mark.parametrize("was_read", [False, True])
def test_an_unread_batch_that_compaction_copies_does_not_expire_early(was_read):
    disk, config = new_disk(), replace(DEFAULT, retention_ms=5000)
    log = log_with(batch_with([0, -HOUR_MS, 0], 500, has_keys=True), config, disk)
    log.roll(NOW_MS)
    if was_read:
        assert delete_old_segments(log, NOW_MS + 5001) == 0
    log.update_config(replace(config, cleanup_policy=frozenset(("compact", "delete"))))
    assert clean(disk, log, NOW_MS + 5001)
    assert delete_old_segments(log, NOW_MS + HOUR_MS + 5000) == 0
    assert delete_old_segments(log, NOW_MS + HOUR_MS + 5001) == 1


@pytest.mark.parametrize("position", [LENGTH_AT, MAGIC_AT, BASE_TIMESTAMP_AT + 1])
def test_a_batch_with_a_flipped_bit_expires_by_its_header(position, caplog):
    log = log_with(batch_with([0, 0, 0], 500), replace(DEFAULT, retention_ms=5000))
    file = log.segments.active.file
    file.write_at(position, bytes([file.read_at(position, 1)[0] ^ 1]))
    assert delete_old_segments(log, NOW_MS + 5001) == 1
    assert "unreadable records expire by their header" in caplog.text


def test_a_record_that_kafka_would_refuse_does_not_keep_its_segment_beyond_the_margin():
    log = log_with(batch_with([0, -365 * DAY_MS, 0], 500), replace(DEFAULT, retention_ms=5000))
    assert delete_old_segments(log, NOW_MS + 5001) == 0
    assert delete_old_segments(log, NOW_MS + 5001 + HOUR_MS + RECENT_MS) == 1


def test_an_unreadable_batch_expires_by_its_header_and_later_batches_are_still_read(caplog):
    config = replace(DEFAULT, retention_ms=5000, max_decompressed_batch_bytes=3600)
    log = log_with(batch_with([0, -HOUR_MS, 0], 500, Codec.LZ4), config)
    log.append(batch_with([0, -7, 0], 500), leader_epoch=0, now_ms=NOW_MS)
    assert delete_old_segments(log, NOW_MS + 5007) == 0
    assert "unreadable records expire by their header" in caplog.text
    assert delete_old_segments(log, NOW_MS + 5008) == 1


@pytest.mark.parametrize("count", [1, 3, 500])
def test_a_header_that_is_newer_than_all_records_does_not_hide_the_newest(count):
    batch = batch_with([5, 5, 5], count)
    set_max_timestamp(batch, TimestampType.CREATE_TIME, NOW_MS)
    log = log_with(batch)
    assert offset_of_max_timestamp(log) == (0, NOW_MS - 5, 0)
    assert log.segments.active.largest_timestamp() == (NOW_MS if count == 500 else NOW_MS - 5)


def test_a_batch_that_decompresses_beyond_the_limit_is_still_stored():
    batch = build_batch([NewRecord(0, None, bytes(500))] * 2, codec=Codec.GZIP)
    log = log_with(memoryview(batch), replace(DEFAULT, max_decompressed_batch_bytes=100))
    assert log.log_end_offset == 2
