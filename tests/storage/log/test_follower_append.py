import errno
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.storage import file_names
from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import (
    CorruptBatch,
    DiskFull,
    InvalidRecord,
    OffsetsOutOfOrder,
    UnexpectedAppendOffset,
)
from kbroker.storage.log.follower_append import append_assigned
from kbroker.storage.record.batch import BatchHeader
from kbroker.storage.segment.transaction_index import AbortedTransaction
from tests.storage.logs import (
    NOW_MS,
    SMALL,
    abort_of,
    append,
    assigned,
    batch_of,
    fill,
    new_disk,
    offsets,
    open_at,
    replicate,
)


def test_a_follower_keeps_the_leaders_offsets_gaps_and_epochs() -> None:
    log = open_at(new_disk())
    info = append_assigned(
        log,
        assigned((5, 2, 1), (7, 1, 2), (20, 3, 2), tail=b"x" * 30),
        leader_epoch=-1,
        now_ms=NOW_MS,
        origin=Origin.REPLICATION,
    )
    assert (info.first_offset, info.last_offset) == (5, 22)
    assert log.log_end_offset == 23
    assert log.epochs.entries == [(1, 5), (2, 7)]
    assert [BatchHeader(batch).base_offset for batch in log.batches(0)] == [5, 7, 20]
    assert offsets(log.read(12, 10_000)) == [20]


@pytest.mark.parametrize(
    ("content", "origin", "error"),
    [
        (assigned((1, 1, 3)), Origin.REPLICATION, UnexpectedAppendOffset),
        (assigned((9, 2, 3), (10, 1, 3)), Origin.REPLICATION, OffsetsOutOfOrder),
        (assigned((9, 1, 2)), Origin.RAFT_LEADER, InvalidRecord),
    ],
    ids=["below the end", "overlapping", "of another epoch"],
)
def test_a_batch_whose_assigned_offsets_do_not_fit_the_log_end_is_refused(
    content: memoryview, origin: Origin, error: type[Exception]
) -> None:
    log = open_at(new_disk())
    fill(log, 2)
    with pytest.raises(error):
        replicate(log, content, origin)
    assert log.log_end_offset == 2


@pytest.mark.parametrize("file", [file_names.TXN_INDEX, file_names.LOG])
def test_abort_markers_that_hit_a_full_disk_on_a_follower_can_be_appended_again(file: str) -> None:
    """One marker aborts a known transaction. The other's transaction is in the same fetch."""
    disk = new_disk()
    log = open_at(disk)
    replicate(log, batch_of(2, producer_id=7, sequence=0, is_transactional=True))
    fetched = memoryview(
        b"".join(
            (
                batch_of(producer_id=8, sequence=0, is_transactional=True, base_offset=2),
                abort_of(7, base_offset=3),
                abort_of(8, base_offset=4),
            )
        )
    )
    disk.fail_next("append", errno.ENOSPC, file)
    with pytest.raises(DiskFull):
        replicate(log, fetched)
    assert not log.is_offline
    assert log.log_end_offset == 2
    assert log.segments.active.indexes.txn.records() == []
    replicate(log, fetched)
    aborted = [AbortedTransaction(7, 0, 3, 2), AbortedTransaction(8, 2, 4, 5)]
    assert log.segments.active.indexes.txn.records() == aborted
    assert log.first_unstable_offset(5) is None


@pytest.mark.slow
@given(
    steps=st.lists(st.tuples(st.sampled_from([7, 8, 9]), st.booleans()), min_size=1, max_size=20),
    fetched=st.lists(st.integers(1, 6), min_size=20, max_size=20),
)
def test_a_follower_builds_the_same_transaction_index_as_recovery(
    steps: list[tuple[int, bool]], fetched: list[int]
) -> None:
    """Each step is a producer's next batch or its abort. Some are fetched together."""
    disk = new_disk()
    log = open_at(disk)
    sequences = dict.fromkeys((7, 8, 9), 0)
    batches = []
    for offset, (producer_id, is_end) in enumerate(steps):
        if is_end:
            batches.append(abort_of(producer_id, base_offset=offset))
            continue
        sequence = sequences[producer_id]
        sequences[producer_id] += 1
        batches.append(
            batch_of(
                producer_id=producer_id,
                sequence=sequence,
                is_transactional=True,
                base_offset=offset,
            )
        )
    for count in fetched:
        if batches:
            replicate(log, memoryview(b"".join(batches[:count])))
            del batches[:count]
    indexed = [each for segment in log.segments for each in segment.indexes.txn.records()]
    disk.process_ended()
    recovered = open_at(disk, recovery_point=0)
    assert indexed == [
        each for segment in recovered.segments for each in segment.indexes.txn.records()
    ]
    assert len(indexed) <= sum(is_end for _, is_end in steps)


def test_a_follower_append_that_hits_a_full_disk_leaves_the_epoch_cache_unchanged() -> None:
    disk = new_disk()
    log = open_at(disk)
    replicate(log, assigned((0, 1, 1)))
    disk.fail_next("append", errno.ENOSPC, file_names.LOG)
    fetched = assigned((1, 1, 1), (2, 1, 2))
    with pytest.raises(DiskFull):
        replicate(log, fetched)
    assert log.epochs.entries == [(1, 0)]
    replicate(log, fetched)
    assert log.epochs.entries == [(1, 0), (2, 2)]


@pytest.mark.parametrize("full_for", [[file_names.LOG], [".snapshot", file_names.LOG]], ids=str)
@pytest.mark.parametrize("behind", [7, 2**32])
def test_a_follower_whose_disk_fills_as_it_rolls_behind_a_gap_can_lead_and_restart_at_its_end(
    behind: int, full_for: list[str]
) -> None:
    disk = new_disk()
    config = replace(SMALL, segment_bytes=len(assigned((0, 1, 1))))
    log = open_at(disk, config)
    replicate(log, assigned((0, 1, 1)))
    log.assign_epoch(2)  # in which it leads without writing
    for file in full_for:
        disk.fail_next("append", errno.ENOSPC, file)
    with pytest.raises(DiskFull):
        replicate(log, assigned((behind, 1, 1)))
    assert log.producers.snapshots.offsets == (() if ".snapshot" in full_for else (behind,))
    assert (log.log_end_offset, log.epochs.entries) == (behind, [(1, 0)])
    assert append(log, leader_epoch=3).first_offset == behind
    disk.process_ended()
    recovered = open_at(disk, config, recovery_point=0)
    assert [BatchHeader(batch).base_offset for batch in recovered.batches(0)] == [0, behind]
    assert recovered.epochs.entries == [(1, 0), (3, behind)]


def test_a_follower_checks_the_crc() -> None:
    content = bytearray(assigned((0, 1, 0)))
    content[-1] ^= 1
    with pytest.raises(CorruptBatch):
        replicate(open_at(new_disk()), memoryview(content))


def test_a_follower_accepts_a_fetch_that_is_larger_than_its_segment_size() -> None:
    """The leader may have another segment.bytes, or a fetch may span several segments."""
    content = assigned((0, 1, 0), (1, 1, 0), (2, 1, 0))
    log = open_at(new_disk(), replace(SMALL, segment_bytes=len(content) - 1))
    replicate(log, memoryview(content))
    replicate(log, memoryview(assigned((3, 1, 0))))
    assert [segment.base_offset for segment in log.segments] == [0, 3]
    assert log.log_end_offset == 4


def test_a_follower_append_without_a_complete_batch_writes_nothing() -> None:
    log = open_at(new_disk())
    info = append_assigned(
        log, memoryview(b"short"), leader_epoch=0, now_ms=NOW_MS, origin=Origin.REPLICATION
    )
    assert (info.first_offset, info.last_offset) == (0, -1)
