"""A consumer is not sent the empty batches that compaction keeps only for followers."""

from dataclasses import replace
from itertools import chain

import pytest

from kbroker.storage.cleaner import consumer_reads
from kbroker.storage.cleaner.consumer_reads import read_for_consumer
from kbroker.storage.log.truncation import increment_log_start_offset
from kbroker.storage.record.any_format import batches, header_of
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.segment import batch_scan
from tests.sim.simulator.disk import SimFile
from tests.storage.compacting import COMPACT, HOUR_MS, clean, end, left, write
from tests.storage.logs import NOW_MS, append_batch, new_disk, open_at


@pytest.mark.parametrize("max_bytes", [1, 150, 1 << 20])
@pytest.mark.parametrize("segment_bytes", [250, 1 << 20])
def test_a_consumer_is_sent_no_empty_epoch_start_but_the_one_at_the_high_watermark(
    max_bytes: int, segment_bytes: int
) -> None:
    disk = new_disk()
    log = open_at(disk, replace(COMPACT, segment_bytes=segment_bytes))
    for epoch, keys in enumerate(["x", "x", "x", "xab", "c", "x", "xx", "x", "xdx"], 1):
        write(log, *[(key.encode(), b"") for key in keys], epoch=epoch)
    write(log, (None, b""), epoch=10)
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    end_offset = log.log_end_offset
    for first in range(end_offset):
        sent = [*chain.from_iterable(responses(log, first, max_bytes))]
        assert sent == [each for each in (*left(log), end_offset - 1) if each >= first]


def test_an_empty_epoch_start_at_the_high_watermark_comes_with_the_batch_before_it():
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write(log, (b"a", b""))
    write(log, (None, b""), epoch=1)
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    assert responses(log) == [[0, 1]]


def responses(log, offset=0, max_bytes=1 << 20):
    """Read to the end as a consumer, and return the offsets of the batches of each response."""
    found, end_offset = [], log.log_end_offset
    while offset < end_offset:
        read = read_for_consumer(
            log, offset, max_bytes, end_offset=end_offset, high_watermark=end_offset, min_one=True
        )
        headers = [each for each, _ in batches(memoryview(read.records.read()), partial_tail=True)]
        found.append([each.base_offset for each in headers])
        offset = headers[-1].next_offset
    return found


def write_as(log, producer_id, sequence, key, value=b"", *, is_transactional=False):
    fields = {"producer_id": producer_id, "producer_epoch": 0, "base_sequence": sequence}
    batch = build_batch(
        [NewRecord(NOW_MS, key, value)], is_transactional=is_transactional, **fields
    )
    append_batch(log, memoryview(bytearray(batch)), leader_epoch=0, now_ms=NOW_MS)


def compacted_after_idempotent_writes(*producers):
    """Return a cleaned log in which each producer wrote one batch for each of its keys."""
    disk = new_disk()
    log = open_at(disk, COMPACT)
    for producer_id, keys in enumerate(producers):
        for sequence, key in enumerate(keys):
            write_as(log, producer_id, sequence, key.encode())
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    return log


@pytest.mark.parametrize(
    ("producers", "expected"),
    [
        (["kkkkkk"], [[5]]),
        (["abkkkk"], [[0, 1], [5]]),
        (["kakbk"], [[1], [3, 4]]),
        (["k", "kkk"], [[3]]),  # the first producer's empty batch must not come alone
        (["ak", "kkk"], [[0], [4]]),
        (["kk", "k"], [[2]]),
        (["k", "k"], [[0, 1]]),  # Apache Kafka sends a producer's last batch too
        (["ak", "k"], [[0, 1, 2]]),
        (["ak", "bjj", "k"], [[0, 1, 2], [4, 5]]),
    ],
)
def test_a_consumer_is_sent_no_empty_batch_that_is_kept_only_for_retries(producers, expected):
    assert responses(compacted_after_idempotent_writes(*producers)) == expected


def test_the_empty_batches_of_an_expired_producer_stay_hidden_after_a_change_of_policy():
    log = compacted_after_idempotent_writes("akkk")
    assert log.remove_expired_producers(NOW_MS + 48 * HOUR_MS) == 1
    log.config = replace(log.config, cleanup_policy=frozenset({"delete"}))
    assert responses(log) == [[0], [3]]


@pytest.mark.parametrize(
    ("is_resident", "limit"), [(True, "SEARCHED_BYTES_MAX"), (False, "UNCACHED_BYTES_MAX")]
)
def test_a_response_ends_where_the_search_for_empty_batches_does(monkeypatch, is_resident, limit):
    log = compacted_after_idempotent_writes("abcd")
    monkeypatch.setattr(SimFile, "is_resident", lambda *_: is_resident)
    monkeypatch.setattr(consumer_reads, "CHUNK_BYTES", 61)
    monkeypatch.setattr(batch_scan, "SCAN_BYTES", 100)  # so that the lookup has not read it all
    for size, expected in [(100, [[0, 1], [2, 3]]), (1, [[0], [1], [2], [3]])]:
        monkeypatch.setattr(consumer_reads, limit, size)
        assert responses(log) == expected


@pytest.mark.parametrize("is_resident", [True, False])
def test_an_empty_batch_reaches_a_consumer_with_the_large_batch_behind_it(monkeypatch, is_resident):
    disk = new_disk()
    log = open_at(disk, replace(COMPACT, segment_bytes=4 << 20, max_message_bytes=4 << 20))
    write_as(log, 1, 0, b"k")
    write_as(log, 2, 0, b"k", bytes(1_500_000))
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    monkeypatch.setattr(SimFile, "is_resident", lambda *_: is_resident)
    assert responses(log, max_bytes=10 << 20) == [[0, 1]]


def test_a_consumer_is_sent_the_empty_batch_of_a_transaction_whose_producer_wrote_again():
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write_as(log, 7, 0, b"a", is_transactional=True)
    end(log, 7, is_commit=False)
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    write_as(log, 7, 1, b"a", is_transactional=True)
    assert responses(log) == [[0, 1], [2]]


def test_a_consumer_is_sent_the_marker_behind_hidden_batches():
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write_as(log, 7, 0, b"a", is_transactional=True)
    write_as(log, 1, 0, b"k")
    end(log, 7, is_commit=False)
    write_as(log, 1, 1, b"k")
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    assert responses(log) == [[2, 3]]


def test_a_consumer_is_sent_nothing_from_the_end_offset_on_behind_hidden_batches():
    log = compacted_after_idempotent_writes("kkab")
    found = read_for_consumer(log, 0, 1 << 20, end_offset=2, high_watermark=4, min_one=True)
    assert [each.base_offset for each, _ in batches(memoryview(found.records.read()))] == [1]


def test_a_consumer_is_not_sent_a_hidden_batch_that_ends_at_its_size_limit():
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write(log, (b"a", b""))
    write_as(log, 1, 0, b"k")
    write_as(log, 1, 1, b"k")
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    first, empty, _ = (len(each) for each in log.batches(0))
    assert responses(log, max_bytes=first + empty) == [[0], [2]]


@pytest.mark.parametrize("log_start_offset", [0, 1])
def test_an_empty_epoch_start_keeps_its_offsets_and_is_not_sent_from_any_of_them(
    log_start_offset: int,
) -> None:
    disk = new_disk()
    log = open_at(disk, COMPACT)
    batch = build_batch([NewRecord(NOW_MS, b"a", b"1")] * 3)
    append_batch(log, memoryview(batch), leader_epoch=1, now_ms=NOW_MS)
    write(log, (b"a", b"2"), epoch=1)
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    assert [header_of(each).next_offset for each in log.batches(0)] == [3, 4]
    increment_log_start_offset(log, log_start_offset)
    for offset in range(log_start_offset, 4):
        found = read_for_consumer(log, offset, 1, end_offset=4, high_watermark=4, min_one=True)
        assert header_of(memoryview(found.records.read())).base_offset == 3


@pytest.mark.parametrize("damaged", [b"", bytes(200)], ids=["too short", "zeros"])
def test_damage_ends_the_search_for_empty_batches_and_shortens_no_response(monkeypatch, damaged):
    log = compacted_after_idempotent_writes("abkkk")
    whole = log.read(0, 1 << 20, end_offset=5, min_one=True)
    whole.records.content = None
    monkeypatch.setattr(type(log), "read", lambda *_, **__: whole)
    monkeypatch.setattr(SimFile, "read_at", lambda *_: damaged)
    found = read_for_consumer(log, 0, 1 << 20, end_offset=5, high_watermark=5, min_one=True)
    assert found.records.size == log.segments.first.size


def test_a_response_that_is_not_cached_has_the_next_one_read_ahead(monkeypatch):
    log = compacted_after_idempotent_writes("abcd")
    prefetched = []
    monkeypatch.setattr(SimFile, "is_resident", lambda *_: False)
    monkeypatch.setattr(SimFile, "prefetch", lambda _, *where: prefetched.append(where))
    monkeypatch.setattr(consumer_reads, "UNCACHED_BYTES_MAX", 1)
    read_for_consumer(log, 0, 1 << 20, end_offset=4, high_watermark=4, min_one=True)
    assert prefetched == [(0, log.segments.first.size)]


def test_the_search_for_empty_batches_reads_the_file_where_the_response_begins(monkeypatch):
    log = compacted_after_idempotent_writes("abckkk")
    monkeypatch.setattr(batch_scan, "SCAN_BYTES", 100)  # so that the lookup has not read it all
    assert responses(log, 1) == [[1, 2], [5]]


def test_empty_batches_beyond_the_uncached_limit_come_with_the_batch_behind_them(monkeypatch):
    log = compacted_after_idempotent_writes("k", "k")
    monkeypatch.setattr(SimFile, "is_resident", lambda *_: False)
    monkeypatch.setattr(consumer_reads, "CHUNK_BYTES", 61)
    monkeypatch.setattr(consumer_reads, "UNCACHED_BYTES_MAX", 1)
    assert responses(log) == [[0, 1]]


def test_a_response_that_its_size_limit_ends_within_a_header_is_not_shortened():
    log = compacted_after_idempotent_writes("abc")
    max_bytes = len(next(log.batches(0))) + 30
    found = read_for_consumer(log, 0, max_bytes, end_offset=3, high_watermark=3, min_one=True)
    assert found.records.size == max_bytes


@pytest.mark.parametrize(("end_offset", "may_grow"), [(1, True), (2, False), (3, False)])
def test_a_read_of_a_closed_segment_may_grow_only_while_its_end_offset_lies_in_it(
    end_offset, may_grow
):
    log = open_at(new_disk(), COMPACT)
    write(log, (b"a", b""), (b"b", b""))
    log.roll(NOW_MS)
    write(log, (b"c", b""))
    limits = {"end_offset": end_offset, "high_watermark": end_offset}
    assert read_for_consumer(log, 0, 1 << 20, min_one=True, **limits).may_grow == may_grow
