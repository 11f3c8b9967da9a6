"""A filled gap restores aborts and leader epochs, also if the process ends or loses power."""

from dataclasses import replace
from itertools import count
from random import Random

import pytest

from kbroker.storage import names
from kbroker.storage.batch import ATTRIBUTES_AT, CRC_AT, HEADER, MAGIC_AT, PRODUCER_ID_AT
from kbroker.storage.builder import NewRecord, build_batch
from kbroker.storage.checkpoints import LEADER_EPOCH_CHECKPOINT
from kbroker.storage.errors import CorruptBatch
from kbroker.storage.formats import header_of
from kbroker.storage.gap_filling import Filling, MissedDeletions
from kbroker.storage.origin import Origin
from kbroker.storage.truncation import increment_log_start_offset
from tests.sim.disk import PowerLoss
from tests.storage.log_dirs import ID, PAIRS, start
from tests.storage.logs import DIRECTORY, NOW_MS, abort_of, append, batch_of, new_disk

ABORTED = [(7, 1, 2), (7, 3, 4), (7, 5, 6)]


def open_in(log_dir):
    return log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID, is_copy=True)


def damaged(damage):
    """Return a stopped disk that has lost the offsets 2 to 6, and all batches of its log."""
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir)
    append(log)
    for sequence in range(3):
        batch = batch_of(producer_id=7, sequence=sequence, is_transactional=True)
        for each in (batch, abort_of(7)):
            log.append(each, leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR)
    append(log)
    batches = list(map(bytes, log.batches(0)))
    log_dir.close(broker_epoch=1)
    for base_offset in (2, 5):
        path = f"{DIRECTORY}/{names.file_name(base_offset, names.LOG)}"
        if damage == "emptied":
            disk.open(path).truncate(0)
            disk.open(path).fsync()
        else:
            disk.unlink(path)
    disk.fsync_dir(DIRECTORY)
    return disk, batches


def fill(log, batches):
    def insert(*, is_last):
        for step in filling.insertion(is_last=is_last):
            step()
        filling.remember()

    for gap in log.gaps:
        filling = Filling(log, gap, gap.start_offset)
        for batch in map(memoryview, batches[gap.start_offset : gap.end_offset]):
            if not filling.has_room_for(header_of(batch), batch):
                insert(is_last=False)
            filling.add(header_of(batch), batch)
        insert(is_last=True)


@pytest.mark.parametrize("ending", ["kill", "power loss"])
@pytest.mark.parametrize("damage", ["emptied", "deleted"])
def test_a_filling_that_ends_at_any_call_is_completed_with_all_aborts_after_a_start(damage, ending):
    for calls in count(1):
        disk, batches = damaged(damage)
        log = open_in(start(disk))
        disk.crash_at = disk.calls + calls
        try:
            fill(log, batches)
        except PowerLoss:
            disk.power_loss(Random(calls)) if ending == "power loss" else disk.process_ended()
        else:
            break
        disk.crash_at = None
        log = open_in(start(disk))
        fill(log, batches)
        assert list(map(bytes, log.batches(0))) == batches, calls
        assert (aborted_in(log), log.first_unstable_offset(8), log.gaps) == (ABORTED, None, ()), (
            calls
        )
    assert calls > 40


def test_an_epoch_that_was_rebuilt_without_the_gap_begins_at_its_first_record_after_the_filling():
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir)
    for leader_epoch in (0, 0, 0, 1, 1, 1):
        append(log, leader_epoch=leader_epoch)
    batches = list(map(bytes, log.batches(0)))
    log_dir.close(broker_epoch=1)
    for name in (names.file_name(2, names.LOG), LEADER_EPOCH_CHECKPOINT):
        disk.unlink(f"{DIRECTORY}/{name}")
    log = open_in(start(disk))
    log.verify_tail()
    assert log.epochs.entries == [(0, 0), (1, 4)]
    fill(log, batches)
    assert log.epochs.entries == [(0, 0), (1, 3)]


def with_invalid_batch(offset, bits):
    """Return a log with a gap at 3 and 4 and flipped bits in a batch, and its intact batches."""
    disk = new_disk()
    log_dir = start(disk)
    config = replace(PAIRS, segment_bytes=1 << 20)
    log = log_dir.open_log("t", 0, config, now_ms=NOW_MS, topic_id=ID, is_copy=True)
    append(log)
    for sequence in range(3):
        if sequence == 2:
            log.roll(NOW_MS)
        batch = batch_of(producer_id=7, sequence=sequence, is_transactional=True)
        for each in (batch, abort_of(7)):
            log.append(each, leader_epoch=0, now_ms=NOW_MS, origin=Origin.COORDINATOR)
    append(log)
    batches = list(map(bytes, log.batches(0)))
    log_dir.close(broker_epoch=1)
    stored = list(map(bytearray, batches))
    for bit in bits:
        stored[offset][bit // 8] ^= 1 << bit % 8
    for base, end in ((0, 3), (5, 8)):
        disk.put(f"{DIRECTORY}/{names.file_name(base, names.LOG)}", b"".join(stored[base:end]))
    log = open_in(start(disk))
    assert log.gaps == ((3, 5, True),)
    return log, batches


def aborted_in(log):
    return sorted({each[:3] for segment in log.segments for each in segment.txn_index.records()})


@pytest.mark.parametrize("offset", [1, 2, 5, 6])
def test_a_gap_is_filled_with_all_aborts_despite_a_flipped_bit_before_or_behind_it(offset):
    _, batches = with_invalid_batch(offset, [])
    for bit in range(8 * CRC_AT, 8 * min(len(batches[offset]), 80), 8):
        log, _ = with_invalid_batch(offset, [bit])
        fill(log, batches)
        assert (aborted_in(log), log.first_unstable_offset(8), log.gaps) == (ABORTED, None, ()), bit


@pytest.mark.parametrize(
    ("offset", "bits"),
    [
        pytest.param(2, [8 * (HEADER + 8), 8 * (HEADER + 15)], id="two in an earlier marker"),
        pytest.param(6, [8 * (HEADER + 8), 8 * (HEADER + 15)], id="two in a later marker"),
        pytest.param(5, [8 * PRODUCER_ID_AT, 8 * PRODUCER_ID_AT + 1], id="two in a producer id"),
        pytest.param(6, [8 * MAGIC_AT + 1], id="an older format"),
        pytest.param(5, [8 * 7], id="a lower base offset"),
        pytest.param(6, [8 * 7], id="a higher base offset"),
    ],
)
def test_damage_that_the_crc_cannot_explain_stops_the_filling_and_keeps_the_aborts(offset, bits):
    log, batches = with_invalid_batch(offset, bits)
    before = aborted_in(log)
    with pytest.raises(CorruptBatch, match=r"this broker's .*t-0/\d+\.log has an invalid batch"):
        fill(log, batches)
    assert aborted_in(log) == before
    assert log.gaps


@pytest.mark.parametrize("offset", [5, 6])
def test_a_batch_with_a_flipped_bit_is_no_missed_deletion(offset):
    log, batches = with_invalid_batch(offset, [8 * HEADER + 2])
    missed = MissedDeletions(log)
    for batch in map(memoryview, batches[5:]):
        missed.compare(header_of(batch), batch)
    assert not missed


def test_a_tombstone_that_was_compacted_out_of_a_batch_is_a_missed_deletion():
    log, _ = with_invalid_batch(0, [])
    records = [NewRecord(NOW_MS, b"k", b"v"), NewRecord(NOW_MS, b"deleted", None)]
    batch = memoryview(build_batch(records, base_offset=7))
    missed = MissedDeletions(log)
    missed.compare(header_of(batch), batch)
    assert missed


def test_a_flipped_sign_of_the_last_offset_delta_does_not_widen_the_gap():
    log, _ = with_invalid_batch(2, [8 * (ATTRIBUTES_AT + 2) + 7])
    assert log.gaps == ((3, 5, True),)


def test_a_flipped_bit_below_the_log_start_leaves_no_transaction_open():
    log, batches = with_invalid_batch(1, [8 * PRODUCER_ID_AT])
    increment_log_start_offset(log, 2)
    fill(log, batches)
    assert log.first_unstable_offset(8) is None


def test_a_compacted_log_without_a_snapshot_behind_the_gap_is_filled_despite_a_flipped_bit():
    log, _ = with_invalid_batch(2, [8 * HEADER])
    log.cleaned_to = 0
    log.producers.snapshots.delete(5)
    fill(log, [])  # the leader has compacted the gap's batches away
    assert (log.first_unstable_offset(8), log.gaps) == (None, ())


def test_the_batches_before_an_unreadable_snapshot_are_verified_too():
    log, batches = with_invalid_batch(2, [8 * PRODUCER_ID_AT])
    log.producers.snapshots.write(3, [b"garbage"], sync=False)
    fill(log, batches)
    assert aborted_in(log) == ABORTED


def flip(disk, base_offset, position, mask):
    path = f"{DIRECTORY}/{names.file_name(base_offset, names.LOG)}"
    content = bytearray(disk.read_file(path))
    content[position] ^= mask
    disk.put(path, bytes(content))


def test_damage_before_a_snapshot_at_the_start_of_the_gap_does_not_stop_the_filling():
    disk, batches = damaged("emptied")
    flip(disk, 0, -1, 0b11)
    log = open_in(start(disk))
    fill(log, batches)
    assert (aborted_in(log), log.gaps) == (ABORTED, ())


def test_a_base_offset_that_lies_in_the_next_segment_stops_the_filling():
    disk = new_disk()
    log_dir = start(disk)
    log = open_in(log_dir)
    for _ in range(8):
        append(log)
    batches = list(map(bytes, log.batches(0)))
    log_dir.close(broker_epoch=1)
    disk.unlink(f"{DIRECTORY}/{names.file_name(2, names.LOG)}")
    flip(disk, 4, len(batches[4]) + 7, 0b10)  # offset 5 becomes 7
    log = open_in(start(disk))
    with pytest.raises(CorruptBatch, match="has an invalid batch"):
        fill(log, batches)
