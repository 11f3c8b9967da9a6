import errno
import struct
from dataclasses import replace
from functools import partial
from random import Random
from typing import TYPE_CHECKING

import pytest

from kbroker.storage import file_names
from kbroker.storage.append_origin import Origin
from kbroker.storage.checkpoint.leader_epoch_cache import EpochEndOffset
from kbroker.storage.errors import (
    CorruptBatch,
    DiskError,
    DiskFull,
    InvalidRecord,
    OffsetOutOfRange,
    OutOfDescriptors,
    OutOfOrderSequence,
    RecordBatchTooLarge,
    RecordTooLarge,
)
from kbroker.storage.log.flush import flush
from kbroker.storage.log.lifecycle import close, release_descriptors
from kbroker.storage.log.reader import aborted_transactions
from kbroker.storage.log.retention import delete_old_segments
from kbroker.storage.log.truncation import increment_log_start_offset
from kbroker.storage.record.batch import BatchHeader, records, set_base_offset
from kbroker.storage.record.compression import Codec
from kbroker.storage.segment.batch_scan import SCAN_BYTES
from kbroker.storage.segment.transaction_index import AbortedTransaction
from tests.sim.simulator.disk import SimDisk, SimFile, WindowsDisk
from tests.storage.logs import (
    DIRECTORY,
    NOW_MS,
    SMALL,
    abort_of,
    append,
    append_batch,
    assigned,
    base_offsets,
    batch_of,
    check_whole,
    fill,
    new_disk,
    offsets,
    open_at,
    replicate,
)

if TYPE_CHECKING:
    from kbroker.storage.log_config import LogConfig

ONE = len(batch_of())


# Appending.


def test_an_append_assigns_offsets_and_epoch_in_place() -> None:
    log = open_at(new_disk())
    first = append(log, 3, leader_epoch=4)
    second = append(log, 2, leader_epoch=5)
    assert (first.first_offset, first.last_offset) == (0, 2)
    assert (second.first_offset, second.last_offset) == (3, 4)
    assert log.log_end_offset == 5
    headers = [BatchHeader(batch) for batch in log.batches(0)]
    assert [(h.base_offset, h.leader_epoch, h.last_offset) for h in headers] == [
        (0, 4, 2),
        (3, 5, 4),
    ]
    assert log.last_append_bytes == len(batch_of(2))
    assert log.size == len(batch_of(3)) + len(batch_of(2))


def test_a_read_only_batch_is_copied() -> None:
    log = open_at(new_disk())
    append(log)
    batch = bytes(batch_of())
    info = append_batch(log, memoryview(batch), leader_epoch=0, now_ms=NOW_MS)
    assert info.first_offset == 1
    assert BatchHeader(batch).base_offset == 0


def test_log_append_time_is_set_on_the_records_and_returned() -> None:
    log = open_at(new_disk(), replace(SMALL, message_timestamp_type="LogAppendTime"))
    info = append(log, 2, now_ms=NOW_MS + 5, timestamp=7)
    assert info.append_time_ms == NOW_MS + 5
    (batch,) = log.batches(0)
    assert {record.timestamp for record in records(batch)} == {NOW_MS + 5}
    assert append(open_at(new_disk())).append_time_ms == -1


def test_an_append_is_compressed_with_the_topics_codec() -> None:
    log = open_at(new_disk(), replace(SMALL, compression_type="gzip"))
    append(log, 3)
    (batch,) = log.batches(0)
    assert BatchHeader(batch).codec is Codec.GZIP
    assert len(list(records(batch))) == 3


@pytest.mark.parametrize(
    ("config", "error"),
    [
        (replace(SMALL, max_message_bytes=ONE - 1), RecordTooLarge),
        (replace(SMALL, segment_bytes=ONE - 1), RecordBatchTooLarge),
    ],
)
def test_a_batch_over_the_message_or_segment_size_limit_is_refused(
    config: LogConfig, error: type[Exception]
) -> None:
    log = open_at(new_disk(), config)
    with pytest.raises(error):
        append(log)
    assert log.log_end_offset == log.size == 0


def test_a_corrupt_batch_is_refused_and_leaves_no_trace() -> None:
    log = open_at(new_disk())
    batch = batch_of()
    batch[-1] ^= 1
    with pytest.raises(CorruptBatch):
        append_batch(log, batch, leader_epoch=9, now_ms=NOW_MS)
    assert log.log_end_offset == log.size == 0
    assert log.epochs.latest_epoch is None


def test_a_duplicate_sequence_returns_the_original_offsets() -> None:
    log = open_at(new_disk())
    for sequence in range(0, 12, 2):
        append(log, 2, producer_id=7, sequence=sequence)
    size = log.size
    info = append(log, 2, producer_id=7, sequence=2)
    assert (info.duplicate, info.first_offset, info.last_offset) == (True, 2, 3)
    assert (log.log_end_offset, log.size) == (12, size)
    # Only five batches are remembered.
    with pytest.raises(OutOfOrderSequence):
        append(log, 2, producer_id=7, sequence=0)
    with pytest.raises(OutOfOrderSequence):
        append(log, 2, producer_id=7, sequence=50)


def test_a_coordinator_append_skips_client_batch_validation() -> None:
    log = open_at(new_disk())
    batch = batch_of(2, base_offset=99)
    append_batch(log, batch, leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR)
    assert log.log_end_offset == 2
    with pytest.raises(InvalidRecord):
        append_batch(log, batch_of(base_offset=99), leader_epoch=0, now_ms=NOW_MS)


# Rolling.


def test_a_segment_rolls_before_it_exceeds_segment_bytes() -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=3 * ONE))
    fill(log, 7)
    assert base_offsets(log) == [0, 3, 6]
    assert [segment.size for segment in log.segments] == [3 * ONE, 3 * ONE, ONE]


def test_a_segment_rolls_after_segment_ms_minus_its_jitter() -> None:
    config = replace(SMALL, segment_bytes=100_000, segment_ms=1000)
    log = open_at(new_disk(), config)
    append(log, timestamp=NOW_MS)
    append(log, timestamp=NOW_MS + 1000)
    append(log, timestamp=NOW_MS + 1001)
    assert base_offsets(log) == [0, 2]
    jittery = open_at(new_disk(), replace(config, segment_jitter_ms=900))
    jitter_ms = jittery.segments.active.roll_jitter_ms
    assert 0 < jitter_ms < 900
    append(jittery, timestamp=NOW_MS)
    append(jittery, timestamp=NOW_MS + 1001 - jitter_ms)
    assert base_offsets(jittery) == [0, 1]


def test_a_segment_rolls_when_offsets_no_longer_fit_its_index() -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=100_000))
    far = (1 << 31) - 1
    replicate(log, assigned((0, 1, 0)))
    replicate(log, assigned((far, 1, 0)))
    assert base_offsets(log) == [0]
    replicate(log, assigned((far + 1, 1, 0)))
    assert base_offsets(log) == [0, far + 1]


def test_a_segment_rolls_when_an_index_is_full() -> None:
    config = replace(
        SMALL, segment_bytes=100_000, index_interval_bytes=0, segment_index_bytes=5 * 12
    )
    log = open_at(new_disk(), config)
    for i in range(20):
        append(log, timestamp=NOW_MS + i)
    assert len(base_offsets(log)) > 2
    for i in range(20):
        assert offsets(log.read(i, 1)) == [i]


def test_an_empty_segment_does_not_roll() -> None:
    log = open_at(new_disk())
    assert not log.roll(NOW_MS)
    append(log)
    assert log.roll(NOW_MS)
    assert not log.roll(NOW_MS)
    assert base_offsets(log) == [0, 1]


def test_a_roll_takes_a_producer_snapshot() -> None:
    disk = new_disk()
    log = open_at(disk)
    append(log, producer_id=7, sequence=0)
    log.roll(NOW_MS)
    assert disk.exists(f"{DIRECTORY}/{file_names.file_name(1, file_names.SNAPSHOT)}")


# Reading.


def test_an_offset_within_a_batch_gets_the_whole_batch() -> None:
    log = open_at(new_disk())
    fill(log, 4, count=5)
    assert offsets(log.read(7, 10_000))[0] == 5


def test_a_read_stops_at_the_segment_end_and_the_next_read_uses_the_next_segment() -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=2 * ONE))
    fill(log, 5)
    assert [offsets(log.read(offset, 10_000)) for offset in range(6)] == [
        [0, 1],
        [1],
        [2, 3],
        [3],
        [4],
        [],
    ]


@pytest.mark.parametrize("offset", [-1, 4, 11])
def test_offsets_outside_of_the_log_are_refused(offset: int) -> None:
    log = open_at(new_disk())
    fill(log, 10)
    increment_log_start_offset(log, 5)
    with pytest.raises(OffsetOutOfRange) as raised:
        log.read(offset, 1000)
    assert (raised.value.log_start_offset, raised.value.log_end_offset) == (5, 10)
    assert log.read(10, 1000).records is None
    assert offsets(log.read(5, 1))[0] == 5


@pytest.mark.parametrize(
    ("max_bytes", "min_one", "size"),
    [
        (0, False, 0),
        (ONE - 1, False, 0),
        (0, True, ONE),
        (ONE - 1, True, ONE),
        (ONE, False, ONE),
        (2 * ONE + 10, True, 2 * ONE + 10),
        (100 * ONE, True, 4 * ONE),
    ],
)
def test_a_first_batch_over_max_bytes_is_returned_whole_or_not_at_all(
    max_bytes: int, min_one: bool, size: int
) -> None:
    log = open_at(new_disk())
    fill(log, 4)
    found = log.read(0, max_bytes, min_one=min_one).records
    assert (0 if found is None else len(found)) == size


def test_nothing_is_read_at_or_above_the_end_offset() -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=4 * len(batch_of(2))))
    fill(log, 10, count=2)
    for end_offset in range(0, 21, 2):
        for offset in range(end_offset):
            found = offsets(log.read(offset, 10_000, end_offset=end_offset))
            assert found[0] == offset // 2 * 2
            assert found[-1] + 2 <= end_offset
        assert log.read(end_offset, 10_000, end_offset=end_offset).records is None
    # An end within a batch leaves that batch out.
    assert offsets(log.read(0, 10_000, end_offset=5)) == [0, 2]
    assert log.read(4, 10_000, end_offset=5).records is None
    assert log.read(8, 10_000, end_offset=3).records is None


def test_a_small_read_returns_the_bytes_loaded_during_the_search() -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=100_000))
    fill(log, 200)
    for offset in (0, 1, 100, 198, 199):
        for max_bytes in (1, ONE, ONE + 7, 3 * ONE, SCAN_BYTES, 100_000):
            found = log.read(offset, max_bytes).records
            assert found is not None
            content = found.file.read_at(found.position, found.size)
            assert len(content) == found.size
            assert found.content in (None, content)
            assert found.content is not None or max_bytes > ONE
    last = log.read(199, 100_000).records
    assert last is not None
    assert last.content is not None


def test_a_read_result_stays_readable_after_its_segment_is_deleted() -> None:
    disk = new_disk()
    log = open_at(disk, replace(SMALL, segment_bytes=2 * ONE, retention_ms=1))
    fill(log, 5)
    found = log.read(0, 10_000)
    assert delete_old_segments(log, NOW_MS + 100_000) == 3
    for deletion in log.directory.deletions.take_expired(NOW_MS + 10_000_000):
        deletion.run(disk)
    assert offsets(found) == [0, 1]


def test_batches_come_in_order_between_two_offsets() -> None:
    log = open_at(new_disk())
    fill(log, 20, count=3)
    found = [BatchHeader(batch).base_offset for batch in log.batches(10, 40)]
    assert found == list(range(9, 39, 3))
    assert list(log.batches(60)) == []


# Epochs.


def test_each_epoch_ends_where_the_next_begins() -> None:
    log = open_at(new_disk())
    for epoch in (1, 1, 3, 7):
        append(log, 2, leader_epoch=epoch)
    assert log.epochs.end_offset_for(1, log.log_end_offset) == EpochEndOffset(1, 4)
    assert log.epochs.end_offset_for(2, log.log_end_offset) == EpochEndOffset(1, 4)
    assert log.epochs.end_offset_for(7, log.log_end_offset) == EpochEndOffset(7, 8)
    assert log.epochs.end_offset_for(8, log.log_end_offset) == EpochEndOffset(-1, -1)
    log.assign_epoch(9)
    assert log.epochs.end_offset_for(9, log.log_end_offset) == EpochEndOffset(9, 8)
    assert log.epochs.epoch_for_offset(5) == 3


# Shortages.


@pytest.mark.parametrize("operation", ["append", "write_at", "create", "truncate"])
@pytest.mark.parametrize("after", range(12))
def test_a_full_disk_refuses_appends_until_space_is_free(operation: str, after: int) -> None:
    """The failing write may be the batch, an index entry, a new segment or a producer snapshot."""
    if SimDisk is WindowsDisk and operation == "write_at":
        pytest.skip("`fail_next` would also hit an entry whose space is reserved")
    disk = new_disk()
    config = replace(SMALL, segment_bytes=3 * ONE + 10, index_interval_bytes=1)
    log = open_at(disk, config)
    for i in range(after):
        append(log, producer_id=7, sequence=i)
    disk.fail_next(operation, errno.ENOSPC, "/t-0/")
    refused = 0
    for i in range(after, after + 8):
        try:
            append(log, producer_id=7, sequence=i)
        except DiskFull:
            refused += 1
            assert not log.is_offline
            assert i == 0 or offsets(log.read(i - 1, 10_000)) == [i - 1]
            append(log, producer_id=7, sequence=i)
    assert refused <= 1
    flush(log)
    check_whole(log, after + 8)
    disk.power_loss(Random(after))
    check_whole(open_at(disk, config), after + 8)


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EMFILE], ids=errno.errorcode.get)
@pytest.mark.parametrize("seed", range(4))
def test_records_that_follow_a_half_created_segment_survive_a_power_loss(error, seed):
    disk = new_disk()
    log = open_at(disk)
    fill(log, 3)
    flush(log)
    disk.fail_next("create", error, file_names.file_name(3, file_names.OFFSET_INDEX))
    with pytest.raises(DiskFull):
        append(log, 7)
    append(log)  # a smaller batch still fits into the old segment
    flush(log)
    disk.power_loss(Random(seed))

    log = open_at(disk, recovery_point=4)
    assert (log.log_end_offset, base_offsets(log)) == (4, [0])


def test_retention_deletes_old_segments_even_on_a_full_disk() -> None:
    disk = new_disk()
    log = open_at(disk, replace(SMALL, segment_bytes=2 * ONE, retention_bytes=2 * ONE))
    fill(log, 9)
    disk.fail_next("append", errno.ENOSPC, "leader-epoch-checkpoint")
    try:
        delete_old_segments(log, NOW_MS)
    except DiskFull:
        delete_old_segments(log, NOW_MS)
    assert not log.is_offline
    assert log.log_start_offset == 6
    assert len(log.segments) == 2


@pytest.mark.parametrize("operation", ["open", "create"])
@pytest.mark.parametrize("after", range(8))
def test_a_log_stays_online_and_recovers_when_descriptors_run_out(
    operation: str, after: int
) -> None:
    if SimDisk is WindowsDisk and operation == "write_at":
        pytest.skip("`fail_next` would also hit an entry whose space is reserved")
    disk = new_disk()
    config = replace(SMALL, segment_bytes=3 * ONE + 10, index_interval_bytes=1)
    log = open_at(disk, config)
    for i in range(after):
        append(log, producer_id=7, sequence=i)
    for i in range(after, after + 8):
        for use in (partial(append, log, producer_id=7, sequence=i), partial(log.read, i, 1)):
            release_descriptors(log)
            disk.fail_next(operation, errno.EMFILE, "/t-0/")
            try:
                use()
            except OutOfDescriptors:
                assert not log.is_offline
                use()
            disk.forget_failures()
    flush(log)
    check_whole(log, after + 8)
    disk.power_loss(Random(after))
    check_whole(open_at(disk, config), after + 8)


def test_a_first_append_frees_descriptors_to_list_the_producer_snapshots() -> None:
    disk = new_disk()
    log = open_at(disk)
    assert log.loaded_producers is None
    log.owner.release_descriptors = lambda: True
    disk.fail_next("list_dir", errno.EMFILE)
    append(log)
    assert log.log_end_offset == 1


# Transactions.


@pytest.mark.parametrize("descriptors", ["enough", "that others give back"])
def test_an_aborted_transaction_is_unstable_until_its_marker_and_is_then_indexed(
    descriptors: str,
) -> None:
    disk = new_disk()
    log = open_at(disk)
    log.owner.release_descriptors = lambda: True
    if descriptors != "enough":
        disk.fail_next("create", errno.EMFILE, file_names.TXN_INDEX)
    append(log)
    batch = batch_of(2, producer_id=7, sequence=0, is_transactional=True)
    append_batch(log, batch, leader_epoch=0, now_ms=NOW_MS)
    assert log.first_unstable_offset(3) == 1
    append_batch(log, abort_of(7), leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR)
    assert log.first_unstable_offset(3) == 1
    assert log.first_unstable_offset(4) is None
    aborted = AbortedTransaction(7, 1, 3, 4)
    fetched = log.read(0, 10_000)
    assert aborted_transactions(log.segments, 0, fetched, 4) == [aborted]
    path = f"{DIRECTORY}/{file_names.file_name(0, file_names.TXN_INDEX)}"
    assert disk.read_file(path) == struct.pack(">hqqqq", 0, *aborted)
    # After a crash the index follows from the markers.
    close(log)
    disk.unlink(path)
    assert aborted_transactions(open_at(disk).segments, 0, fetched, 4) == [aborted]


def test_an_abort_marker_that_fails_for_lack_of_descriptors_is_indexed_once_on_retry() -> None:
    disk = new_disk()
    log = open_at(disk)
    append_batch(
        log,
        batch_of(producer_id=7, sequence=0, is_transactional=True),
        leader_epoch=0,
        now_ms=NOW_MS,
    )
    release_descriptors(log)

    def finds_none() -> bool:
        disk.fail_next("open", errno.EMFILE)
        return False

    log.owner.release_descriptors = finds_none
    disk.fail_next("open", errno.EMFILE, file_names.LOG)
    with pytest.raises(OutOfDescriptors):
        append_batch(log, abort_of(7), leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR)
    disk.forget_failures()
    append_batch(log, abort_of(7), leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR)
    assert log.segments.active.indexes.txn.records() == [AbortedTransaction(7, 0, 1, 2)]


@pytest.mark.parametrize("file", [file_names.TXN_INDEX, file_names.LOG])
def test_an_abort_marker_that_hits_a_full_disk_changes_neither_log_nor_index(file: str) -> None:
    disk = new_disk()
    log = open_at(disk)
    batch = batch_of(2, producer_id=7, sequence=0, is_transactional=True)
    append_batch(log, batch, leader_epoch=0, now_ms=NOW_MS)
    disk.fail_next("append", errno.ENOSPC, file)
    with pytest.raises(DiskFull):
        append_batch(log, abort_of(7), leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR)
    assert not log.is_offline
    assert log.log_end_offset == 2
    assert log.segments.active.indexes.txn.records() == []
    assert log.first_unstable_offset(2) == 0
    append_batch(log, abort_of(7), leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR)
    assert log.segments.active.indexes.txn.records() == [AbortedTransaction(7, 0, 2, 3)]
    assert log.first_unstable_offset(3) is None


def test_an_abort_marker_that_rolls_the_segment_is_indexed_in_the_new_one() -> None:
    disk = new_disk()
    log = open_at(disk)
    log.owner.release_descriptors = lambda: True
    batch = batch_of(producer_id=7, sequence=0, is_transactional=True)
    append_batch(log, batch, leader_epoch=0, now_ms=NOW_MS)
    log.update_config(replace(SMALL, segment_bytes=len(batch)))
    # Succeeds after other logs free descriptors.
    disk.fail_next("create", errno.EMFILE, file_names.LOG)
    append_batch(log, abort_of(7), leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR)
    assert base_offsets(log) == [0, 1]
    assert log.segments.active.indexes.txn.records() == [AbortedTransaction(7, 0, 1, 2)]


def test_a_read_lists_the_aborted_transactions_that_overlap_its_range() -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=100_000, index_interval_bytes=1))
    fill(log, 10)
    batch = batch_of(2, producer_id=7, sequence=0, is_transactional=True)
    append_batch(log, batch, leader_epoch=0, now_ms=NOW_MS)
    append_batch(log, abort_of(7), leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR)
    fill(log, 10)
    aborted = AbortedTransaction(7, 10, 12, 13)
    for start, size, expected in (
        (9, 2 * ONE, [aborted]),
        (5, ONE, []),
        (12, ONE, [aborted]),
        (13, ONE, []),
        (2, 12 * ONE, [aborted]),
    ):
        fetched = log.read(start, size)
        assert aborted_transactions(log.segments, start, fetched, 23) == expected, start


# Settings and the unexpected.


def test_a_config_change_applies_from_the_next_append() -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=100_000))
    fill(log, 4)
    log.update_config(replace(SMALL, segment_bytes=2 * ONE))
    fill(log, 4)
    assert base_offsets(log) == [0, 4, 6]


def test_a_topic_id_survives_a_power_loss_after_the_next_flush() -> None:
    disk = new_disk()
    log = open_at(disk)
    flush(log)
    log.directory.assign_topic_id(bytes(range(16)))
    flush(log)
    for seed in range(20):
        disk.power_loss(Random(seed))
        assert open_at(disk).directory.topic_id == bytes(range(16))


def test_a_topic_id_cannot_be_changed_once_assigned() -> None:
    log = open_at(new_disk())
    assert log.directory.topic_id is None
    log.directory.assign_topic_id(bytes(range(16)))
    log.directory.assign_topic_id(bytes(range(16)))
    assert log.directory.topic_id == bytes(range(16))
    with pytest.raises(AssertionError):
        log.directory.assign_topic_id(bytes(range(1, 17)))


def test_changing_the_base_offset_keeps_the_crc_valid() -> None:
    batch = batch_of()
    set_base_offset(batch, 12345)
    log = open_at(new_disk())
    replicate(log, batch)
    assert log.log_end_offset == 12346


@pytest.mark.parametrize("when", ["before the write", "in the write", "after the write"])
def test_an_unexpected_exception_during_an_append_takes_the_log_offline(
    monkeypatch: pytest.MonkeyPatch, when: str
) -> None:
    """Otherwise the next batch could follow an untracked one with the same offset."""
    disk = new_disk()
    log = open_at(disk)
    append(log)
    write = SimFile.append

    def fail(*_: object) -> int:
        raise MemoryError

    def write_and_fail(file: SimFile, chunk: bytes) -> int:
        write(file, chunk)
        raise MemoryError

    with monkeypatch.context() as patched:
        if when == "after the write":
            patched.setattr(log.producers, "commit", fail)
        else:
            patched.setattr(SimFile, "append", write_and_fail if when == "in the write" else fail)
        with pytest.raises(MemoryError):
            append(log, producer_id=7, sequence=0)
    assert log.is_offline
    with pytest.raises(DiskError):
        append(log)
    again = open_at(disk)
    append(again)
    expected = [0, 1] if when == "before the write" else [0, 1, 2]
    assert [BatchHeader(batch).base_offset for batch in again.batches(0)] == expected
