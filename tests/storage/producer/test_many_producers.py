"""Snapshots and expiry do little work at a time, however many producers there are."""

from random import Random

import pytest

from kbroker.storage.producer import state
from kbroker.storage.producer.append_checks import ProducerAppendInfo
from kbroker.storage.producer.snapshot import ENTRY, SnapshotEntry
from kbroker.storage.producer.state import ProducerState
from kbroker.storage.producer.state_entry import ProducerStateEntry
from kbroker.turns.steps import ENTRIES_A_STEP
from tests.sim.simulator.disk import SimDisk

EXPIRATION_MS = 1000
CHANGED_MAX = 4


@pytest.fixture(autouse=True)
def few_changed(monkeypatch):
    monkeypatch.setattr(state, "CHANGED_MAX", CHANGED_MAX)


@pytest.fixture
def encoded(monkeypatch):
    """The ids of the producers that were encoded."""
    found, encode = [], ProducerStateEntry.encode
    monkeypatch.setattr(
        ProducerStateEntry, "encode", lambda entry: found.append(entry.producer_id) or encode(entry)
    )
    return found


def new_state(*timestamps):
    disk = SimDisk(Random(1))
    disk.make_dir("/log")
    state = ProducerState(disk, "/log", expiration_ms=EXPIRATION_MS)
    for producer_id, timestamp in enumerate(timestamps):
        write(state, producer_id, timestamp)
    return state


def write(state, producer_id, timestamp=100, *, epoch=0, kind="idempotent"):
    """Commit one record, whose sequence is its offset, or a marker."""
    offset, entry = state.map_end_offset, state.producers.get(producer_id)
    info = ProducerAppendInfo(entry, producer_id, epoch, timestamp, 0, offset, kind != "idempotent")
    info.is_marker, info.coordinator_epoch = kind == "marker", offset
    if completed := state.commit(info, offset, 0):
        state.complete_transaction(completed)


def snapshot(state):
    state.take_snapshot()
    packed = state.snapshots.read(state.map_end_offset)
    return list(map(SnapshotEntry._make, ENTRY.iter_unpack(packed)))


def reload(state):
    end_offset, state.map_end_offset = state.map_end_offset, -1
    state.truncate_and_reload(0, end_offset, 0)


def expected_rows(entry):
    batches = [(each.last_sequence, each.last_offset, 0, each.timestamp) for each in entry.batches]
    *earlier, last = batches or [(-1, -1, 0, -1)]
    stamped = [(*each[:3], min(each[3], entry.last_timestamp)) for each in earlier]
    first = entry.current_transaction_first_offset
    tail = (entry.coordinator_epoch, -1 if first is None else first)
    return [
        (entry.producer_id, entry.producer_epoch, *each, *tail)
        for each in (*stamped, (*last[:3], entry.last_timestamp))
    ]


@pytest.mark.parametrize("seed", range(3))
def test_each_snapshot_is_the_state_at_its_offset_after_any_appends_and_reloads(seed):
    rng, state = Random(seed), new_state()
    for step in range(400):
        kind = rng.choice(["idempotent", "transactional", "marker"])
        write(state, rng.randrange(9), rng.randrange(50), epoch=step // 150, kind=kind)
        if rng.random() < 0.1:
            rows = [row for each in state.producers.values() for row in expected_rows(each)]
            assert snapshot(state) == rows
            if rng.random() < 0.3:
                reload(state)


def test_neither_an_append_nor_a_snapshot_encodes_more_than_the_last_producers(encoded):
    state, counts = new_state(), []
    for producer_id in range(10):
        write(state, producer_id)
        counts.append(len(encoded))
    assert counts == [0, 0, 0, 0, 4, 4, 4, 4, 8, 8]
    assert len(snapshot(state)) == 10
    assert encoded == list(range(10))


def test_the_appends_of_a_few_producers_encode_nothing(encoded):
    state = new_state()
    for producer_id in [*range(CHANGED_MAX)] * 5:
        write(state, producer_id)
    assert encoded == []


@pytest.mark.parametrize("is_reloaded", [False, True])
def test_a_later_snapshot_encodes_only_the_producers_that_have_changed(encoded, is_reloaded):
    state = new_state(*[100] * 10)
    snapshot(state)
    if is_reloaded:
        write(state, 9)
        state.map_end_offset = 10
        reload(state)
    encoded.clear()
    write(state, 3)
    assert [row.last_offset for row in snapshot(state)] == [0, 1, 2, 3, 10, *range(4, 10)]
    assert encoded == [3]


def test_loading_a_snapshot_with_over_five_rows_of_a_producer_keeps_the_last_five():
    state = new_state()
    rows = [(offset // 7, 0, offset, offset, 0, 100, -1, -1) for offset in range(8)]
    state.snapshots.write(8, [ENTRY.pack(*row) for row in rows], sync=False)
    state.truncate_and_reload(0, 8, 0)
    assert [each.last_offset for each in state.producers[0].batches] == [2, 3, 4, 5, 6]
    state.map_end_offset = 9
    assert snapshot(state) == rows[2:]


def test_adopted_producers_are_in_snapshots_as_they_are_now():
    source, future = new_state(100, 100), new_state()
    future.adopt(source)
    future.map_end_offset = 2
    assert [row.last_offset for row in snapshot(future)] == [0, 1]
    write(source, 0)
    future.map_end_offset = 3
    assert [row.last_offset for row in snapshot(future)] == [0, 2, 1]


def test_expiry_checks_a_few_producers_in_each_step():
    state = new_state(*[100] * (2 * ENTRIES_A_STEP + 1))
    assert list(state.expiry(1099)) == []
    assert list(state.expiry(1100)) == [ENTRIES_A_STEP, ENTRIES_A_STEP, 1]
    assert list(state.expiry(9999)) == []


@pytest.fixture
def expiring():
    """A state, and its expiry at 1100 after a step. Producers 0, 1 and 2 are still unchecked."""
    state = new_state(100, 100, 100, *[600] * ENTRIES_A_STEP)
    steps = state.expiry(1100)
    assert next(steps) == 0
    return state, steps


def test_producers_that_write_during_the_expiry_stay(expiring):
    state, steps = expiring
    write(state, 0, 1100)
    write(state, 1, 100, kind="transactional")
    assert sum(steps) == 1
    assert list(state.producers)[:3] == [0, 1, 3]


def test_after_an_expiry_no_producer_is_checked_until_the_oldest_that_is_left_is_due(expiring):
    state, steps = expiring
    assert sum(steps) == 3
    assert list(state.expiry(1599)) == []
    assert sum(state.expiry(1600)) == ENTRIES_A_STEP


@pytest.mark.parametrize("timestamps", [(100, 500, 600), (100, 600, 500)])
def test_the_oldest_producer_that_an_expiry_leaves_expires_on_time(timestamps):
    state = new_state(*timestamps)
    assert [sum(state.expiry(now_ms)) for now_ms in (1100, 1500, 1600)] == [1, 1, 1]


def test_a_checked_producer_that_writes_an_older_timestamp_expires_by_that(expiring):
    state, steps = expiring
    write(state, 5, 200)
    assert sum(steps) == 3
    assert sum(state.expiry(1200)) == 1


def test_the_next_expiry_completes_one_that_was_interrupted(expiring):
    state, steps = expiring
    assert sum(state.expiry(1100)) == 3
    assert list(steps) == []


def test_an_expiry_survives_a_truncation(expiring):
    state, steps = expiring
    state.truncate_fully_and_start_at(50)
    write(state, 1, 1100)
    assert sum(steps) == 0
    assert list(state.producers) == [1]


def test_a_state_that_adopts_producers_during_their_expiry_expires_the_rest(expiring):
    future = new_state()
    future.adopt(expiring[0])
    assert sum(future.expiry(1100)) == 3


def test_an_old_open_transaction_does_not_make_each_expiry_check_all_producers():
    state = new_state()
    write(state, 0, 100, kind="transactional")
    assert list(state.expiry(1100)) == [0]
    assert list(state.expiry(1100)) == []


def test_adopted_producers_count_among_those_that_wait_to_be_encoded(encoded):
    future = new_state()
    future.adopt(new_state(*[100] * CHANGED_MAX))
    write(future, 99)
    assert encoded == list(range(CHANGED_MAX))
