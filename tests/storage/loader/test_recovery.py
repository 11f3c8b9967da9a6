import itertools
from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.storage import file_names
from kbroker.storage.append_origin import Origin
from kbroker.storage.checkpoint.checkpoint_files import (
    LEADER_EPOCH_CHECKPOINT,
    PARTITION_METADATA,
    write_leader_epochs,
)
from kbroker.storage.errors import CorruptFile, DiskError, OffsetOutOfRange, StorageError
from kbroker.storage.loader.log_loader import UnknownLogDirectory
from kbroker.storage.log.flush import flush
from kbroker.storage.log.follower_append import append_assigned
from kbroker.storage.log.lifecycle import close
from kbroker.storage.log.truncation import increment_log_start_offset
from kbroker.storage.record.batch import BatchHeader, set_base_offset, set_leader_epoch
from tests.sim.simulator.disk import PowerLoss
from tests.storage.logs import (
    DIRECTORY,
    NOW_MS,
    SMALL,
    append,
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
    from tests.sim.simulator.disk import SimDisk

ONE = len(batch_of())
PAIRS = replace(SMALL, segment_bytes=2 * ONE)


def path(offset: int, suffix: str) -> str:
    return f"{DIRECTORY}/{file_names.file_name(offset, suffix)}"


def closed(batches: int, *, count: int = 1) -> SimDisk:
    """Return a disk with a cleanly closed log of two batches per segment."""
    disk = new_disk()
    log = open_at(disk, PAIRS)
    for i in range(batches):
        append(log, count, producer_id=7, sequence=i * count, leader_epoch=i // 3)
    close(log)
    return disk


def overwrite(disk: SimDisk, file: str, at: int, content: bytes) -> None:
    disk.open(file).write_at(at, content)


def test_after_a_clean_stop_no_segment_is_opened() -> None:
    disk = closed(7)
    disk.fail_next("open", path_part=".log")
    disk.fail_next("open", path_part="index")
    log = open_at(disk, PAIRS, clean=True, recovery_point=7)
    assert (log.log_start_offset, log.log_end_offset, log.recovery_point) == (0, 7, 7)
    assert base_offsets(log) == [0, 2, 4, 6]


def test_after_a_clean_stop_producer_state_is_loaded_from_the_snapshot() -> None:
    disk = closed(7)
    log = open_at(disk, PAIRS, clean=True, recovery_point=7)
    assert disk.exists(path(7, file_names.SNAPSHOT))
    assert append(log, producer_id=7, sequence=6).duplicate
    assert append(log, producer_id=7, sequence=7).first_offset == 7


def test_without_a_checkpoint_the_end_offset_is_read_from_the_last_segment() -> None:
    assert open_at(closed(7), PAIRS, clean=True).log_end_offset == 7


def test_records_in_a_segment_that_the_checkpoint_says_is_empty_are_found() -> None:
    """An operator may have copied the segment there."""
    disk = closed(1)
    assert open_at(disk, PAIRS, clean=True, recovery_point=0).log_end_offset == 1
    assert open_at(closed(7), PAIRS, clean=True, recovery_point=6).log_end_offset == 7


@pytest.mark.parametrize("recovery_point", [6, 8, 100])
def test_a_wrong_end_offset_in_the_checkpoint_is_corrected_on_first_use(
    recovery_point: int,
) -> None:
    log = open_at(closed(7), PAIRS, clean=True, recovery_point=recovery_point)
    assert append(log).first_offset == 7
    log = open_at(closed(7), PAIRS, clean=True, recovery_point=recovery_point)
    assert increment_log_start_offset(log, 7)
    assert (log.log_start_offset, log.log_end_offset) == (7, 7)
    log = open_at(closed(7), PAIRS, clean=True, recovery_point=recovery_point)
    with pytest.raises(OffsetOutOfRange):
        increment_log_start_offset(log, 8)


@pytest.mark.parametrize("keeps_synced", [False, True])
def test_without_a_checkpoint_a_torn_first_batch_is_truncated(keeps_synced: bool) -> None:
    disk = closed(1)
    disk.open(path(0, file_names.LOG)).truncate(ONE - 1)
    log = open_at(disk, PAIRS, keeps_synced=keeps_synced)
    assert (log.log_start_offset, log.log_end_offset) == (0, 0)


def test_recovery_after_a_crash_keeps_all_complete_batches() -> None:
    log = open_at(closed(7), PAIRS)
    assert log.log_end_offset == 7
    assert log.epochs.entries == [(0, 0), (1, 3), (2, 6)]
    assert append(log, producer_id=7, sequence=6).duplicate


@pytest.mark.parametrize("log_start_offset", [0, 2, 5, 7])
def test_recovery_rebuilds_producer_state_up_to_the_log_end(log_start_offset: int) -> None:
    log = open_at(closed(7), PAIRS, log_start_offset=log_start_offset)
    assert (log.log_end_offset, log.producers.map_end_offset) == (7, 7)
    append(log, producer_id=7, sequence=7)
    assert log.producers.map_end_offset == 8


@given(cut=st.integers(1, 4 * ONE - 1))
def test_a_torn_tail_is_truncated_to_the_last_complete_batch(cut: int) -> None:
    disk = new_disk()
    log = open_at(disk, replace(SMALL, segment_bytes=10_000))
    fill(log, 4)
    close(log)
    disk.open(path(0, file_names.LOG)).truncate(cut)
    log = open_at(disk)
    assert log.log_end_offset == cut // ONE
    assert log.size == cut // ONE * ONE
    assert append(log).first_offset == cut // ONE


@pytest.mark.parametrize("at", [0, 9, 18, 22, 26, 58, 100])
def test_recovery_truncates_the_log_at_a_batch_with_a_flipped_byte(at: int) -> None:
    disk = closed(7)
    content = disk.read_file(path(2, file_names.LOG))
    overwrite(disk, path(2, file_names.LOG), ONE + at, bytes([content[ONE + at] ^ 0x41]))
    log = open_at(disk, PAIRS)
    assert log.log_end_offset == 3
    assert base_offsets(log) == [0, 2]
    assert not disk.exists(path(4, file_names.LOG))
    assert log.producers.producers[7].last_sequence == 2
    assert log.epochs.entries == [(0, 0)]


@pytest.mark.parametrize(
    ("base_offset", "leader_epoch"),
    [(1, 0), (3, -1), (2**40, 0)],
    ids=["offset goes back", "", "offset too far"],
)
def test_recovery_truncates_at_a_valid_batch_with_an_impossible_offset(
    base_offset: int, leader_epoch: int
) -> None:
    disk = new_disk()
    log = open_at(disk, replace(SMALL, segment_bytes=10_000))
    fill(log, 3)
    close(log)
    foreign = batch_of()
    set_base_offset(foreign, base_offset)
    set_leader_epoch(foreign, leader_epoch)
    disk.open(path(0, file_names.LOG)).append(foreign)
    assert open_at(disk).log_end_offset == (4 if base_offset == 3 else 3)


@pytest.mark.parametrize(("is_raft_log", "end_offset"), [(False, 2), (True, 1)])
def test_only_a_raft_log_is_truncated_at_a_batch_with_an_older_leader_epoch(
    is_raft_log: bool, end_offset: int
) -> None:
    disk = new_disk()
    log = open_at(disk, replace(SMALL, segment_bytes=10_000))
    append(log, leader_epoch=5)
    close(log)
    disk.open(path(0, file_names.LOG)).append(batch_of(base_offset=1, leader_epoch=4))
    log = open_at(disk, keeps_synced=is_raft_log)
    assert (log.log_end_offset, log.epochs.entries) == (end_offset, [(5, 0)])


@pytest.mark.parametrize("recovery_point", [0, 13])
@pytest.mark.parametrize("first_epoch", [1, 4])
def test_stored_epochs_are_kept_behind_segments_of_a_higher_one_from_a_backup(
    recovery_point: int, first_epoch: int
) -> None:
    disk = new_disk()
    log = open_at(disk)
    for leader_epoch in (first_epoch, *9 * [4], 2, 2, 3, 3):
        append(log, leader_epoch=leader_epoch)
    flush(log)
    stored = log.epochs.entries
    assert stored[-2:] == [(2, 10), (3, 12)]
    disk.process_ended()
    log = open_at(disk, recovery_point=recovery_point)
    assert (log.log_end_offset, log.epochs.entries) == (14, stored)


@pytest.mark.parametrize("how", ["recovered", "below the recovery point", "clean"])
@pytest.mark.parametrize(
    ("stored", "expected"),
    [
        ([(1, 0), (2, 2), (3, 4), (5, 8)], [(1, 0), (2, 2), (3, 4), (5, 8)]),
        ([(1, 0), (2, 2), (3, 4)], [(1, 0), (2, 2), (3, 4), (5, 9)]),
        ([(3, 4)], [(1, 0), (3, 4), (5, 9)]),
        ([(1, 0), (4, 6)], [(1, 0), (3, 6), (5, 9)]),
        ([(1, 0), (3, 4), (4, 7)], [(1, 0), (3, 4), (5, 9)]),
        ([], [(1, 0), (3, 6), (5, 9)]),
        ([(2, 97)], [(1, 0), (3, 6), (5, 9)]),
    ],
    ids=[
        "all",
        "not the last",
        "not the first",
        "one replaced",
        "one within a batch",
        "none",
        "lost end",
    ],
)
def test_stored_epochs_are_kept_unless_a_batch_contradicts_them_and_missing_ones_are_added(
    stored: list[tuple[int, int]], expected: list[tuple[int, int]], how: str
) -> None:
    disk = new_disk()
    log = open_at(disk)
    replicate(log, assigned((0, 1, 1), (6, 2, 3), (9, 1, 5)))
    log.roll(NOW_MS)
    close(log)
    write_leader_epochs(disk, f"{DIRECTORY}/{LEADER_EPOCH_CHECKPOINT}", stored)
    log = open_at(disk, clean=how == "clean", recovery_point=0 if how == "recovered" else 10)
    log.verify_tail()
    assert log.epochs.entries == expected


def test_only_segments_from_the_recovery_point_on_are_checked() -> None:
    disk = closed(7)
    overwrite(disk, path(0, file_names.LOG), 80, b"damage")
    log = open_at(disk, PAIRS, recovery_point=2)
    assert log.log_end_offset == 7
    assert log.recovery_point == 2


def test_an_offset_gap_between_segments_does_not_remove_later_segments() -> None:
    """Apache Kafka keeps them too."""
    disk = closed(7)
    disk.open(path(2, file_names.LOG)).truncate(ONE)
    log = open_at(disk, PAIRS)
    assert log.log_end_offset == 7
    assert offsets(log.read(3, 10_000)) == [4, 5]
    assert [BatchHeader(batch).base_offset for batch in log.batches(0)] == [0, 1, 2, 4, 5, 6]
    assert log.epochs.entries == [(0, 0), (1, 3), (2, 6)]
    assert append(log, producer_id=7, sequence=7).first_offset == 7


@pytest.mark.parametrize("clean", [True, False])
@pytest.mark.parametrize("missing", [0, 2, 4])
def test_a_missing_segment_does_not_remove_other_segments(missing: int, clean: bool) -> None:
    disk = closed(7)
    for suffix in file_names.SEGMENT_SUFFIXES:
        disk.unlink(path(missing, suffix))
    log = open_at(disk, PAIRS, clean=clean, recovery_point=7 if clean else 0)
    assert base_offsets(log) == [base for base in (0, 2, 4, 6) if base != missing]
    there = [offset for offset in range(7) if offset not in (missing, missing + 1)]
    assert [BatchHeader(batch).base_offset for batch in log.batches(0)] == there
    assert (log.log_start_offset, log.log_end_offset) == (there[0], 7)
    assert append(log).first_offset == 7


def test_a_raft_log_is_truncated_at_an_offset_gap_unless_it_was_already_synced() -> None:
    """In a Raft log, records after missing ones are meaningless."""
    disk = closed(7)
    disk.open(path(2, file_names.LOG)).truncate(ONE)
    behind = disk.read_file(path(4, file_names.LOG))
    log = open_at(disk, PAIRS, recovery_point=3, keeps_synced=True)
    assert (log.log_end_offset, base_offsets(log)) == (3, [0, 2])
    assert (
        disk.read_file(f"{DIRECTORY}/aside-1-{file_names.file_name(4, file_names.LOG)}-0") == behind
    )
    disk = closed(7)
    for suffix in file_names.SEGMENT_SUFFIXES:
        disk.unlink(path(2, suffix))
    with pytest.raises(CorruptFile, match="below the recovery point"):
        open_at(disk, PAIRS, recovery_point=3, keeps_synced=True)
    assert disk.read_file(path(4, file_names.LOG)) == behind


def test_segments_that_overlap_are_kept() -> None:
    disk = closed(7)
    content = disk.read_file(path(2, file_names.LOG))
    disk.open(path(3, file_names.LOG), create=True).append(content[ONE:])
    log = open_at(disk, PAIRS)
    assert base_offsets(log) == [0, 2, 3, 4, 6]
    assert log.log_end_offset == 7


def test_offset_gaps_between_compacted_segments_survive_recovery() -> None:
    disk = new_disk()
    log = open_at(disk, PAIRS)
    for base in (0, 5, 20, 25, 40):
        batch = batch_of(base_offset=base, leader_epoch=0)
        append_assigned(log, batch, leader_epoch=0, now_ms=NOW_MS, origin=Origin.REPLICATION)
    close(log)
    log = open_at(disk, PAIRS)
    assert log.log_end_offset == 41
    assert base_offsets(log) == [0, 20, 40]


@pytest.mark.parametrize("is_clean", [True, False])
@pytest.mark.parametrize("first", [8, 2**40])
def test_a_follower_that_rolls_at_a_leading_gap_keeps_its_log_start_offset(first, is_clean) -> None:
    """Otherwise a consumer in the gap would be out of range once this replica leads."""
    disk = new_disk()
    log = open_at(disk, PAIRS)
    fetched = b"".join(batch_of(base_offset=first + each, leader_epoch=0) for each in range(3))
    append_assigned(
        log, memoryview(fetched), leader_epoch=0, now_ms=NOW_MS, origin=Origin.REPLICATION
    )
    close(log)
    log = open_at(disk, PAIRS, clean=is_clean)
    assert (log.log_start_offset, base_offsets(log)) == (0, [0, first])
    assert log.read(0, len(fetched)).records.read() == fetched


def test_a_damaged_end_of_unchanged_size_after_a_clean_stop_takes_the_log_offline() -> None:
    disk = closed(7)
    overwrite(disk, path(6, file_names.LOG), 8, ONE.to_bytes(4))
    log = open_at(disk, PAIRS, clean=True, recovery_point=7)
    with pytest.raises(DiskError, match="although the last stop was clean"):
        append(log)
    assert log.is_offline


@pytest.mark.parametrize("suffix", [file_names.OFFSET_INDEX, file_names.TIME_INDEX])
@pytest.mark.parametrize("clean", [True, False])
def test_a_missing_index_is_rebuilt(suffix: str, clean: bool) -> None:
    disk = new_disk()
    log = open_at(disk, replace(SMALL, segment_bytes=6 * ONE))
    for i in range(15):
        append(log, timestamp=NOW_MS + i)
    close(log)
    before = disk.read_file(path(0, suffix))
    assert before
    disk.unlink(path(0, suffix))
    log = open_at(disk, clean=clean, recovery_point=15)
    assert [offsets(log.read(i, 1)) for i in range(15)] == [[i] for i in range(15)]
    assert disk.read_file(path(0, suffix)) == before


def test_an_empty_log_has_no_time_index_and_needs_none() -> None:
    disk = new_disk()
    close(open_at(disk))
    bare = [
        file_names.file_name(0, file_names.OFFSET_INDEX),
        file_names.file_name(0, file_names.LOG),
    ]
    assert disk.list_dir(DIRECTORY) == bare
    for clean in (True, False):
        close(open_at(disk, clean=clean, recovery_point=0))
        assert disk.list_dir(DIRECTORY) == bare
    log = open_at(disk, clean=True, recovery_point=0)
    append(log)
    assert file_names.file_name(0, file_names.TIME_INDEX) in disk.list_dir(DIRECTORY)


@pytest.mark.parametrize("timestamp", [NOW_MS, -1])
def test_no_index_is_rebuilt_after_a_clean_shutdown_and_a_power_loss(
    timestamp: int, caplog: pytest.LogCaptureFixture
) -> None:
    disk = new_disk()
    log = open_at(disk)
    flush(log)  # syncs the directory before the first batch
    append(log, timestamp=timestamp)
    close(log)
    disk.power_loss(Random(1))
    assert open_at(disk, clean=True, recovery_point=1).read(0, 1).records is not None
    assert file_names.file_name(0, file_names.TIME_INDEX) in disk.list_dir(DIRECTORY)
    assert not caplog.records


def test_a_damaged_txn_index_is_rebuilt_from_its_segment_on() -> None:
    disk = closed(7)
    disk.open(path(2, file_names.TXN_INDEX), create=True).append(b"12345")
    log = open_at(disk, PAIRS, clean=True, recovery_point=7)
    assert log.log_end_offset == 7
    assert disk.size(path(2, file_names.TXN_INDEX)) == 0


@pytest.mark.parametrize(
    "content", [b"", b"garbage", b"0\n1\n0 zero\n", b"0\n9\n0 0\n", b"\xff\xfe"]
)
def test_a_damaged_epoch_checkpoint_is_rebuilt_from_the_batches(content: bytes) -> None:
    disk = closed(7)
    disk.write_file_atomic(f"{DIRECTORY}/{LEADER_EPOCH_CHECKPOINT}", content)
    log = open_at(disk, PAIRS, recovery_point=5)
    assert log.epochs.entries == [(0, 0), (1, 3), (2, 6)]


def test_recovery_removes_epochs_whose_records_are_lost() -> None:
    disk = closed(7)
    disk.open(path(6, file_names.LOG)).truncate(0)
    assert open_at(disk, PAIRS, recovery_point=4).epochs.latest_epoch == 1


@pytest.mark.parametrize("damage", [b"", b"x" * 40])
def test_a_damaged_producer_snapshot_is_rebuilt_from_an_older_one_and_the_log(
    damage: bytes, caplog: pytest.LogCaptureFixture
) -> None:
    disk = closed(7)
    for offset in (4, 6, 7):
        disk.write_file_atomic(path(offset, file_names.SNAPSHOT), damage)
    log = open_at(disk, PAIRS, recovery_point=6)
    assert log.producers.producers[7].last_sequence == 6
    assert path(6, file_names.SNAPSHOT) in caplog.text


def test_corrupt_partition_metadata_is_dropped_after_a_crash_and_raises_otherwise() -> None:
    disk = closed(3)
    disk.write_file_atomic(f"{DIRECTORY}/{PARTITION_METADATA}", b"damage")
    clean = open_at(disk, PAIRS, clean=True, recovery_point=3)
    with pytest.raises(StorageError):
        _ = clean.directory.topic_id
    assert open_at(disk, PAIRS).directory.topic_id is None


def test_damage_below_the_recovery_point_raises_and_deletes_nothing() -> None:
    disk = closed(7)
    # No snapshot covers these producers, and the batches cannot be scanned.
    for offset in (2, 4, 6, 7):
        disk.unlink(path(offset, file_names.SNAPSHOT))
    overwrite(disk, path(2, file_names.LOG), 8, b"\0\0\0\0")
    with pytest.raises(CorruptFile, match="below the recovery point"):
        open_at(disk, PAIRS, recovery_point=6)
    assert disk.exists(path(6, file_names.LOG))


def test_recovery_takes_snapshots_of_segments_below_the_log_start_too() -> None:
    disk = closed(9)
    for name in disk.list_dir(DIRECTORY):
        if name.endswith(file_names.SNAPSHOT):
            disk.unlink(f"{DIRECTORY}/{name}")
    log = open_at(disk, PAIRS, log_start_offset=5)
    assert base_offsets(log) == [0, 2, 4, 6, 8]
    assert log.producers.snapshots.offsets == (2, 4, 6, 8)


def test_a_log_that_ends_below_its_start_offset_restarts_empty_at_that_offset() -> None:
    disk = closed(7)
    log = open_at(disk, PAIRS, log_start_offset=50)
    assert (log.log_start_offset, log.log_end_offset) == (50, 50)
    assert base_offsets(log) == [50]
    assert log.epochs.entries == []
    assert append(log).first_offset == 50


@pytest.mark.parametrize("clean", [True, False])
def test_a_log_that_restarts_at_its_start_offset_keeps_no_producer_snapshot(clean: bool) -> None:
    disk = closed(7)
    assert disk.exists(path(7, file_names.SNAPSHOT))
    open_at(disk, PAIRS, clean=clean, recovery_point=7, log_start_offset=50)
    assert not [name for name in disk.list_dir(DIRECTORY) if name.endswith(file_names.SNAPSHOT)]


def test_the_log_start_is_that_of_the_checkpoint_or_of_the_first_segment() -> None:
    assert open_at(closed(7), PAIRS, log_start_offset=3).log_start_offset == 3
    disk = closed(7)
    for suffix in file_names.SEGMENT_SUFFIXES:
        disk.unlink(path(0, suffix))
    assert open_at(disk, PAIRS, log_start_offset=1).log_start_offset == 2


def test_recovery_deletes_leftover_temporary_files_and_orphaned_indexes() -> None:
    disk = closed(5)
    gone = [
        file_names.file_name(0, file_names.LOG) + file_names.DELETED,
        file_names.file_name(2, file_names.LOG) + file_names.CLEANED,
        file_names.file_name(4, file_names.LOG) + file_names.SWAP,
        file_names.file_name(4, file_names.SNAPSHOT) + ".tmp",
        file_names.file_name(9, file_names.OFFSET_INDEX),
        file_names.file_name(9, file_names.TIME_INDEX),
    ]
    kept = ["00000000000000000004-0000000001.checkpoint.deleted", "unknown.file"]
    for name in gone + kept:
        disk.open(f"{DIRECTORY}/{name}", create=True)
    log = open_at(disk, PAIRS)
    assert log.log_end_offset == 5
    left = disk.list_dir(DIRECTORY)
    assert not set(gone) & set(left)
    assert set(kept) < set(left)


def test_completing_a_swap_file_leaves_the_neighbouring_segments_unchanged() -> None:
    disk = closed(9)
    # Segments 2 and 4 have become one that lacks offset 2.
    content = disk.read_file(path(2, file_names.LOG))[ONE:] + disk.read_file(
        path(4, file_names.LOG)
    )
    disk.open(path(2, file_names.LOG) + file_names.SWAP, create=True).append(content)
    compacted = replace(PAIRS, cleanup_policy=frozenset(("compact",)))
    log = open_at(disk, compacted, clean=True, recovery_point=9)
    assert base_offsets(log) == [0, 2, 6, 8]
    found = [BatchHeader(batch).base_offset for batch in log.batches(0)]
    assert found == [0, 1, 3, 4, 5, 6, 7, 8]
    for offset in found:
        assert offsets(log.read(offset, 1))[0] == offset


def test_recovery_replaces_compacted_segments_with_their_finished_swap_file() -> None:
    disk = closed(7)
    # Segments 0 and 2 have become one that lacks offset 1.
    content = disk.read_file(path(0, file_names.LOG))[:ONE] + disk.read_file(
        path(2, file_names.LOG)
    )
    disk.open(path(0, file_names.LOG) + file_names.SWAP, create=True).append(content)
    log = open_at(disk, replace(PAIRS, cleanup_policy=frozenset(("compact",))))
    assert base_offsets(log) == [0, 4, 6]
    found = [BatchHeader(batch).base_offset for batch in log.batches(0)]
    assert found == [0, 2, 3, 4, 5, 6]


def test_a_recovery_that_fails_at_any_write_leaves_no_file_mapped_and_can_be_repeated() -> None:
    for failing_call in itertools.count(1):
        disk = new_disk()
        log = open_at(disk)
        for sequence in range(30):
            append(log, producer_id=7, sequence=sequence)
        disk.process_ended()
        # Unlike after a power loss, the process goes on, with whatever it has mapped.
        disk.crash_at = disk.calls + failing_call
        try:
            open_at(disk)
        except PowerLoss as error:
            kept = error  # its traceback holds the segments, as it does in a log message
        else:
            break
        disk.crash_at = None
        check_whole(open_at(disk), 30)
        del kept
    assert failing_call > 20


def test_an_empty_directory_is_an_empty_log() -> None:
    disk = new_disk()
    disk.make_dir(DIRECTORY)
    log = open_at(disk, log_start_offset=12)
    assert (log.log_start_offset, log.log_end_offset) == (12, 12)
    assert append(log).first_offset == 12


def test_a_directory_without_a_partition_name_cannot_be_opened_as_a_log() -> None:
    with pytest.raises(UnknownLogDirectory):
        open_at(new_disk(), directory="/data/nonsense")
