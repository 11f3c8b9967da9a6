"""Damaged side files in situations that the matrix in tests/kbroker/broker/node does not have."""

import errno
import itertools
from dataclasses import replace

import pytest

from kbroker.storage import file_names
from kbroker.storage.checkpoint.checkpoint_files import (
    LEADER_EPOCH_CHECKPOINT,
    LOG_START_OFFSET_CHECKPOINT,
    RECOVERY_POINT_CHECKPOINT,
    read_leader_epochs,
)
from kbroker.storage.errors import CorruptFile, DiskFull
from kbroker.storage.log.flush import flush
from kbroker.storage.log.lifecycle import close
from kbroker.storage.log.retention import delete_old_segments
from kbroker.storage.log.timestamp_search import offset_for_timestamp
from kbroker.storage.log.truncation import (
    increment_log_start_offset,
    truncate_fully_and_start_at,
    truncate_to,
)
from tests.storage.compacting import clean
from tests.storage.kills import lose_all_unsynced
from tests.storage.log_dirs import PAIRS, start
from tests.storage.logs import (
    DIRECTORY,
    NOW_MS,
    SMALL,
    abort_of,
    append,
    base_offsets,
    batch_of,
    fill,
    new_disk,
    open_at,
    replicate,
)

EPOCHS = f"{DIRECTORY}/{LEADER_EPOCH_CHECKPOINT}"
LOG_STARTS = f"/data/{LOG_START_OFFSET_CHECKPOINT}"
EXPIRING = replace(PAIRS, retention_ms=1000)
LATER_MS = NOW_MS + 2000


def path(offset, suffix):
    return f"{DIRECTORY}/{file_names.file_name(offset, suffix)}"


def open_in(log_dir, config=EXPIRING, **options):
    return log_dir.open_log("t", 0, config, now_ms=NOW_MS, **options)


def send(log, sequence=0):
    return append(log, producer_id=7, sequence=sequence)


@pytest.mark.parametrize("crash", [lambda disk: disk.process_ended(), lose_all_unsynced])
@pytest.mark.parametrize("loss", ["full disk", "deleted", "emptied"])
def test_retention_rebuilds_the_snapshot_that_alone_will_know_a_producer(loss, crash):
    disk = new_disk()
    log = open_in(start(disk))
    send(log)
    if loss == "full disk":
        disk.fail_next("append", errno.ENOSPC, file_names.SNAPSHOT)
        assert log.roll(NOW_MS)
        assert not log.producers.snapshots.offsets
    else:
        log.roll(NOW_MS)
    flush(log)
    if loss == "deleted":
        disk.unlink(path(1, file_names.SNAPSHOT))
    elif loss == "emptied":
        disk.open(path(1, file_names.SNAPSHOT)).truncate(0)
    assert delete_old_segments(log, LATER_MS) == 1
    disk.fsync_dir(DIRECTORY)
    crash(disk)
    assert send(open_in(start(disk))).duplicate


def test_retention_on_a_full_disk_writes_its_snapshot_into_the_reserve():
    disk = new_disk()
    log_dir = start(disk)
    log_dir.reserve.begin(1 << 16)
    log_dir.reserve.fill()
    log = open_in(log_dir)
    send(log)
    log.roll(NOW_MS)
    disk.unlink(path(1, file_names.SNAPSHOT))
    disk.limit("/data", disk.used())
    assert delete_old_segments(log, LATER_MS) == 1
    assert disk.exists(path(1, file_names.SNAPSHOT))


def test_retention_without_space_for_a_snapshot_deletes_only_up_to_an_existing_one():
    disk = new_disk()
    log = open_in(start(disk))
    for sequence in range(2):
        send(log, sequence)
        log.roll(NOW_MS)
    disk.unlink(path(2, file_names.SNAPSHOT))
    disk.limit("/data", disk.used())
    assert delete_old_segments(log, LATER_MS) == 1
    with pytest.raises(DiskFull):
        delete_old_segments(log, LATER_MS)
    assert base_offsets(log) == [1, 2]
    disk.limit("/data", None)
    assert delete_old_segments(log, LATER_MS) == 1


@pytest.mark.parametrize("is_compacted", [False, True])
def test_a_snapshot_restored_from_its_copy_survives_a_power_loss(is_compacted):
    config = replace(EXPIRING, cleanup_policy=frozenset(("compact", "delete")))
    disk = new_disk()
    log = open_at(disk, config)
    send(log)
    delete_old_segments(log, LATER_MS)
    append(log)
    log.roll(NOW_MS)
    close(log)
    for offset in (1, 2):
        disk.unlink(path(offset, file_names.SNAPSHOT))
    disk.fsync_dir(DIRECTORY)
    log = open_at(disk, config, clean=True, recovery_point=2)
    assert send(log).duplicate
    if is_compacted:
        clean(disk, log, NOW_MS)
        assert not disk.exists(path(1, file_names.SNAPSHOT_COPY))
    lose_all_unsynced(disk)
    assert send(open_at(disk, config, recovery_point=2)).duplicate


def test_a_log_that_starts_over_at_the_same_offset_does_not_restore_its_old_producers():
    disk = new_disk()
    log = open_in(start(disk))
    send(log)
    delete_old_segments(log, LATER_MS)
    assert disk.exists(path(1, file_names.SNAPSHOT_COPY))
    truncate_fully_and_start_at(log, 1, NOW_MS)
    disk.process_ended()
    assert not open_in(start(disk)).producers.producers


def test_retention_keeps_a_segment_whose_newest_record_is_in_the_middle_and_not_indexed():
    config = replace(SMALL, segment_bytes=10_000, retention_ms=1000)
    disk = new_disk()
    log = open_at(disk, config)
    for timestamp in [NOW_MS] * 4 + [LATER_MS] + [NOW_MS] * 4:
        append(log, timestamp=timestamp)
    close(log)
    whole = disk.read_file(path(0, file_names.TIME_INDEX))
    disk.open(path(0, file_names.TIME_INDEX)).truncate(len(whole) - 12)
    log = open_at(disk, config, clean=True, recovery_point=9)
    assert delete_old_segments(log, LATER_MS) == 0
    assert disk.read_file(path(0, file_names.TIME_INDEX)) == whole


def test_a_search_by_timestamp_finds_a_record_whose_index_entry_is_lost_before_older_records():
    config = replace(SMALL, segment_bytes=10_000)
    disk = new_disk()
    log = open_at(disk, config)
    for timestamp in [NOW_MS] * 4 + [LATER_MS] + [NOW_MS] * 4:
        append(log, timestamp=timestamp)
    close(log)
    disk.open(path(0, file_names.TIME_INDEX)).truncate(12)
    log = open_at(disk, config, clean=True, recovery_point=9)
    assert offset_for_timestamp(log, LATER_MS).offset == 4


def with_transactions(*segments):
    """Return a closed log's disk and end. A segment is a text of `r`ecords and `a`bort markers."""
    disk = new_disk()
    log = open_at(disk)
    sequences = itertools.count()
    for segment in segments:
        for letter in segment:
            at = {"base_offset": log.log_end_offset}
            if letter == "a":
                replicate(log, abort_of(7, **at))
            else:
                sequence = next(sequences)
                replicate(
                    log, batch_of(producer_id=7, sequence=sequence, is_transactional=True, **at)
                )
        log.roll(NOW_MS)
    close(log)
    return disk, log.log_end_offset


@pytest.mark.parametrize(
    "segments", [["ara"], ["raa"], ["ra", "ara"], ["ra", "a"], ["r", "a", "a"]], ids=str
)
def test_an_outdated_checksum_causes_no_recovery_if_only_markers_without_records_are_unlisted(
    caplog, segments
):
    """Apache Kafka's compaction leaves such markers, and does not update `.aborts`."""
    disk, end_offset = with_transactions(*segments)
    witness = path(end_offset - len(segments[-1]), file_names.TXN_WITNESS)
    disk.write_file_atomic(witness, b"1234")
    disk.write_file_atomic(path(99, file_names.TXN_WITNESS), b"1234")  # of a merged segment
    open_at(disk, clean=True, recovery_point=end_offset)
    assert not caplog.records
    assert not disk.exists(witness) or disk.read_file(witness) != b"1234"


@pytest.mark.parametrize("witness", [None, b""], ids=["with a checksum", "as of 0.10.0"])
@pytest.mark.parametrize(
    "segments", [["ra"], ["ara"], ["rar", "a"], ["r", "r", "a"], ["ra", "r", "a"]], ids=str
)
def test_an_emptied_transaction_index_is_rebuilt_wherever_the_aborted_records_are(
    segments, witness
):
    disk, end_offset = with_transactions(*segments)
    base_offset = end_offset - len(segments[-1])
    index = path(base_offset, file_names.TXN_INDEX)
    whole = disk.read_file(index)
    disk.open(index).truncate(0)
    if witness is not None:
        disk.write_file_atomic(path(base_offset, file_names.TXN_WITNESS), witness)
    open_at(disk, clean=True, recovery_point=end_offset)
    assert disk.read_file(index) == whole


def test_an_older_transaction_index_with_as_many_entries_is_rebuilt():
    def abort_at(log, offset):
        replicate(
            log, batch_of(producer_id=7, sequence=0, base_offset=offset, is_transactional=True)
        )
        replicate(log, abort_of(7, base_offset=offset + 1))

    disk = new_disk()
    log = open_at(disk)
    abort_at(log, 0)
    older = disk.read_file(path(0, file_names.TXN_INDEX))
    truncate_to(log, 0, NOW_MS)
    fill(log, 1)
    abort_at(log, 1)
    close(log)
    disk.write_file_atomic(path(0, file_names.TXN_INDEX), older)
    log = open_at(disk, clean=True, recovery_point=3)
    assert [each.first_offset for each in log.segments.first.indexes.txn.records()] == [1]


def with_older_epochs():
    """Return a cleanly closed disk whose epoch checkpoint lacks epoch 2, of offsets 1 to 4."""
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir)
    for epoch in (1, 2, 2, 2, 2):
        append(log, leader_epoch=epoch)
    log_dir.checkpoints.note_high_watermark("t", 0, 5)
    log_dir.close()
    disk.write_file_atomic(EPOCHS, b"0\n1\n1 0\n")
    return disk


def test_a_leader_rebuilds_older_epochs_before_it_tells_where_one_ends_and_keeps_its_own():
    disk = with_older_epochs()
    log_dir = start(disk)
    log = open_in(log_dir, is_copy=True)
    assert not any(segment.is_open for segment in log.segments)
    log.assign_epoch(3)
    assert log.epochs.end_offset_for(1, 5) == (1, 1)
    log_dir.close()
    assert read_leader_epochs(disk, EPOCHS) == [(1, 0), (2, 1)]
    assert log.epochs.entries == [(1, 0), (2, 1), (3, 5)]


def test_recovery_rebuilds_epochs_that_are_missing_below_the_recovery_point():
    disk = with_older_epochs()
    start(disk)
    disk.process_ended()
    assert open_in(start(disk)).epochs.entries == [(1, 0), (2, 1)]


def test_a_refused_start_goes_on_once_the_log_start_checkpoint_is_replaced_as_advised():
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir)
    fill(log, 2)
    increment_log_start_offset(log, 2)
    log_dir.close()
    disk.unlink(LOG_STARTS)
    for _ in range(2):
        with pytest.raises(CorruptFile, match=r"t-0 below offset 2 would come back.*two lines"):
            start(disk)
    disk.write_file_atomic(LOG_STARTS, b"0\n0\n")
    log_dir = start(disk)
    assert log_dir.is_clean
    assert open_in(log_dir).log_start_offset == 0


def test_a_lost_log_start_checkpoint_is_no_obstacle_if_only_whole_segments_were_deleted():
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir, PAIRS)
    fill(log, 3)
    increment_log_start_offset(log, 2)
    delete_old_segments(log, NOW_MS)
    log_dir.close()
    disk.unlink(LOG_STARTS)
    assert open_in(start(disk)).log_start_offset == 2


def test_a_lost_log_start_checkpoint_is_no_obstacle_if_the_first_batches_have_no_epoch():
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir)
    replicate(log, batch_of(leader_epoch=-1))
    append(log, leader_epoch=1)
    log_dir.close()
    assert read_leader_epochs(disk, EPOCHS) == [(1, 1)]
    disk.unlink(LOG_STARTS)
    assert open_in(start(disk)).log_start_offset == 0


@pytest.mark.parametrize("content", [b"", None], ids=["empty", "missing"])
@pytest.mark.parametrize("ending", ["kill", "stop"])
def test_a_directory_without_any_checkpointed_offset_opens_only_after_a_kill(ending, content):
    """Apache Kafka creates the files empty, and first writes them 30 s later or when it stops."""
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir)
    fill(log, 2)
    increment_log_start_offset(log, 1)
    log_dir.close()
    if ending == "kill":
        start(disk)
        disk.process_ended()
    for file in (LOG_STARTS, f"/data/{RECOVERY_POINT_CHECKPOINT}"):
        disk.unlink(file)
        if content is not None:
            disk.write_file_atomic(file, content)
    if ending == "kill":
        assert open_in(start(disk)).log_end_offset == 2
    else:
        with pytest.raises(CorruptFile, match="would come back"):
            start(disk)
