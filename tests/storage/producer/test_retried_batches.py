"""A retry of any of a producer's last five batches gets its original offset from a reloaded log."""

from dataclasses import replace

import pytest

from kbroker.storage import file_names
from kbroker.storage.errors import OutOfOrderSequence
from kbroker.storage.log.flush import flush
from kbroker.storage.log.lifecycle import close, release_descriptors
from kbroker.storage.log.retention import delete_old_segments
from kbroker.storage.log.truncation import (
    increment_log_start_offset,
    truncate_fully_and_start_at,
    truncate_to,
)
from kbroker.storage.producer.snapshot import ENTRY, SnapshotEntry
from tests.storage.compacting import COMPACT, clean, left
from tests.storage.logs import (
    DIRECTORY,
    NOW_MS,
    SMALL,
    abort_of,
    append,
    append_batch,
    batch_of,
    new_disk,
    open_at,
    replicate,
)

PRODUCER = 7
SEQUENCES = range(6)  # a batch each, at the offset of its sequence
RETRIABLE = SEQUENCES[1:]


def written(disk, config=SMALL):
    log = open_at(disk, config)
    for sequence in SEQUENCES:
        append(log, producer_id=PRODUCER, sequence=sequence)
    return log


def assert_recognizes_retries(log, sequences=RETRIABLE):
    end_offset = log.log_end_offset
    retries = [append(log, producer_id=PRODUCER, sequence=sequence) for sequence in sequences]
    assert [each.first_offset for each in retries] == list(sequences)
    assert log.log_end_offset == end_offset


def after_clean_stop(disk, log):
    close(log)
    return open_at(
        disk,
        log.config,
        directory=log.directory.path,
        clean=True,
        recovery_point=log.log_end_offset,
        log_start_offset=log.log_start_offset,
    )


def after_kill(disk, log):
    """Recover from the active segment on, so that earlier batches come from a snapshot."""
    flush(log, NOW_MS)
    release_descriptors(log)
    return open_at(
        disk, log.config, recovery_point=log.log_end_offset, log_start_offset=log.log_start_offset
    )


def after_kill_without_checkpoint(disk, log):
    release_descriptors(log)
    return open_at(disk, log.config, recovery_point=0, log_start_offset=log.log_start_offset)


def after_two_clean_stops(disk, log):
    log = after_clean_stop(disk, log)
    append(log)
    return after_clean_stop(disk, log)


def roll(log):
    assert log.roll(NOW_MS)


def delete_some_records(log):
    assert increment_log_start_offset(log, 3)


def delete_all_records(log):
    assert increment_log_start_offset(log, log.log_end_offset)


def delete_all_records_and_segments(log):
    delete_all_records(log)
    assert delete_old_segments(log, NOW_MS)


def expire_all_segments(log):
    assert delete_old_segments(log, NOW_MS + log.config.retention_ms + 1)
    assert not log.size


def truncate_later_batches(log):
    for sequence in range(6, 12):
        append(log, producer_id=PRODUCER, sequence=sequence)
    assert truncate_to(log, 6, NOW_MS)


@pytest.mark.parametrize(
    "restarted",
    [after_clean_stop, after_two_clean_stops, after_kill, after_kill_without_checkpoint],
)
@pytest.mark.parametrize(
    "event",
    [
        append,
        roll,
        delete_some_records,
        delete_all_records,
        delete_all_records_and_segments,
        expire_all_segments,
        truncate_later_batches,
    ],
)
def test_retries_get_their_original_offsets_after_a_restart(event, restarted):
    disk = new_disk()
    log = written(disk)
    event(log)

    log = restarted(disk, log)

    assert_recognizes_retries(log)
    with pytest.raises(OutOfOrderSequence):
        append(log, producer_id=PRODUCER, sequence=0)
    assert not append(log, producer_id=PRODUCER, sequence=6).duplicate


def test_a_restarted_follower_that_truncates_recognizes_retries():
    disk = new_disk()
    log = written(disk)
    roll(log)
    append(log, producer_id=PRODUCER, sequence=6)
    log = after_clean_stop(disk, log)

    truncate_to(log, 6, NOW_MS)

    assert_recognizes_retries(log)


def test_a_follower_that_began_at_the_leaders_log_start_recognizes_retries():
    disk = new_disk()
    follower = open_at(disk)
    truncate_fully_and_start_at(follower, 2, NOW_MS)
    replicate(follower, memoryview(b"".join(written(new_disk()).batches(2))))

    assert_recognizes_retries(after_clean_stop(disk, follower), SEQUENCES[2:])


def test_a_replica_that_copied_a_compacted_log_recognizes_retries():
    disk = new_disk()
    leader = written(disk, COMPACT)
    append(leader)  # every record has the same key
    roll(leader)
    assert clean(disk, leader, NOW_MS)
    assert left(leader) == [6]
    follower = open_at(new_disk(), COMPACT)

    replicate(follower, memoryview(b"".join(leader.batches(0))))

    assert_recognizes_retries(follower)


@pytest.mark.parametrize("log_start_offset", [3, 6])
def test_a_moved_log_recognizes_retries_of_batches_deleted_before_the_move(log_start_offset):
    source = written(new_disk())
    disk = new_disk()
    copy = open_at(disk, log_start_offset=log_start_offset)
    replicate(copy, memoryview(b"".join(source.batches(log_start_offset))))

    copy.producers.adopt(source.producers)

    assert_recognizes_retries(copy)
    assert_recognizes_retries(after_clean_stop(disk, copy))


def test_after_a_restart_an_open_transaction_deduplicates_retries_and_holds_the_lso():
    disk = new_disk()
    log = open_at(disk)
    for offset in SEQUENCES:
        batch = batch_of(
            producer_id=PRODUCER, sequence=offset, base_offset=offset, is_transactional=True
        )
        replicate(log, batch)

    log = after_clean_stop(disk, log)

    for sequence in RETRIABLE:
        retry = batch_of(producer_id=PRODUCER, sequence=sequence, is_transactional=True)
        assert append_batch(log, retry, leader_epoch=0, now_ms=NOW_MS).first_offset == sequence
    assert log.first_unstable_offset(6) == 0
    replicate(log, abort_of(PRODUCER, base_offset=6))
    assert log.first_unstable_offset(7) is None


def test_a_producer_snapshot_stamps_no_earlier_batch_later_than_the_last_batch():
    """Kafka drops expired rows singly, and would take an earlier batch for the last one."""
    log = open_at(new_disk())
    append(log, producer_id=PRODUCER, sequence=0, timestamp=NOW_MS)
    append(log, producer_id=PRODUCER, sequence=1, timestamp=NOW_MS - 5)
    roll(log)

    rows = map(SnapshotEntry._make, ENTRY.iter_unpack(log.producers.snapshots.read(2)))

    assert [(row.last_sequence, row.timestamp) for row in rows] == [
        (0, NOW_MS - 5),
        (1, NOW_MS - 5),
    ]


def test_a_deleted_segment_that_reappears_leaves_no_transaction_open():
    """A power loss may undo the deletion of a segment, but not that of the one with its marker."""
    disk = new_disk()
    config = replace(SMALL, segment_bytes=1 << 20)
    log = open_at(disk, config)
    replicate(log, batch_of(producer_id=PRODUCER, sequence=0, is_transactional=True))
    roll(log)
    replicate(log, abort_of(PRODUCER, base_offset=1))
    roll(log)
    append(log)
    close(log)
    disk.unlink(f"{DIRECTORY}/{file_names.file_name(1, file_names.LOG)}")

    log = open_at(disk, config, recovery_point=0, log_start_offset=2)

    assert log.first_unstable_offset(3) is None
