import errno
from dataclasses import replace
from itertools import islice
from random import Random
from typing import TYPE_CHECKING, Final

import pytest

from kbroker.storage import file_names
from kbroker.storage.errors import DiskFull, OffsetOutOfRange
from kbroker.storage.log.flush import flush
from kbroker.storage.log.lifecycle import close, release_descriptors
from kbroker.storage.log.retention import delete_old_segments
from kbroker.storage.log.truncation import (
    increment_log_start_offset,
    restart,
    truncate_fully_and_start_at,
    truncate_to,
    truncation,
)
from kbroker.storage.record.batch import BatchHeader
from tests.sim.simulator.disk import PowerLoss
from tests.storage.log_dirs import start
from tests.storage.logs import (
    DIRECTORY,
    NOW_MS,
    SMALL,
    append,
    assigned,
    base_offsets,
    batch_of,
    fill,
    new_disk,
    offsets,
    open_at,
    replicate,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from kbroker.storage.log.unified_log import Log
    from tests.sim.simulator.disk import SimDisk

ONE = len(batch_of())


def test_truncation_drops_later_records_epochs_and_producer_state() -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=2 * ONE))
    for i in range(10):
        append(log, producer_id=7, sequence=i, leader_epoch=i // 3)
    assert truncate_to(log, 4, NOW_MS)
    assert log.log_end_offset == 4
    assert log.epochs.entries == [(0, 0), (1, 3)]
    assert log.producers.producers[7].last_sequence == 3
    assert base_offsets(log) == [0, 2, 4]
    append(log, producer_id=7, sequence=4, leader_epoch=9)
    assert [BatchHeader(batch).base_offset for batch in log.batches(0)] == [0, 1, 2, 3, 4]


def test_truncating_at_or_past_the_log_end_only_drops_epochs_without_records() -> None:
    log = open_at(new_disk())
    fill(log, 3)
    log.assign_epoch(5)
    assert not truncate_to(log, 3, NOW_MS)
    assert not truncate_to(log, 7, NOW_MS)
    assert log.epochs.entries == [(0, 0)]
    assert log.log_end_offset == 3


@pytest.mark.parametrize("offset", [4, 2, 0])
def test_a_truncated_log_is_queued_for_checkpointing(offset: int) -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=2 * ONE))
    fill(log, 3)
    increment_log_start_offset(log, 1)
    fill(log, 2)
    log.checkpoint_queue.clear()
    truncate_to(log, offset, NOW_MS)
    assert log.checkpoint_queue == {log: None}
    assert (log.log_start_offset, log.log_end_offset) == (min(1, offset), offset)


def test_truncating_below_the_log_start_restarts_the_log_at_that_offset() -> None:
    log = open_at(new_disk())
    replicate(log, assigned((50, 3, 0)))
    truncate_fully_and_start_at(log, 100, NOW_MS)
    assert (log.log_start_offset, log.log_end_offset) == (100, 100)
    append(log)
    assert truncate_to(log, 20, NOW_MS)
    assert (log.log_start_offset, log.log_end_offset) == (20, 20)
    assert base_offsets(log) == [20]


def test_full_truncation_drops_all_records_epochs_and_producer_state() -> None:
    disk = new_disk()
    log = open_at(disk, replace(SMALL, segment_bytes=2 * ONE))
    for i in range(5):
        append(log, producer_id=7, sequence=i)
    truncate_fully_and_start_at(log, 40, NOW_MS, log_start_offset=30)
    assert (log.log_start_offset, log.log_end_offset, log.recovery_point) == (30, 40, 40)
    assert log.epochs.entries == []
    assert not log.producers.producers
    assert log.read(30, 1000).records is None
    append(log, producer_id=7, sequence=77)
    assert offsets(log.read(30, 1000)) == [40]
    left = [name for name in disk.list_dir(DIRECTORY) if name.endswith(file_names.LOG)]
    assert left == [file_names.file_name(40, file_names.LOG)]


def test_the_log_start_only_moves_forward() -> None:
    log = open_at(new_disk())
    for i in range(6):
        append(log, leader_epoch=i)
    assert increment_log_start_offset(log, 4)
    assert not increment_log_start_offset(log, 4)
    assert not increment_log_start_offset(log, 2)
    assert log.log_start_offset == 4
    assert log.epochs.entries == [(4, 4), (5, 5)]
    with pytest.raises(OffsetOutOfRange):
        increment_log_start_offset(log, 7)


CUTS: Final[Mapping[str, Callable[[Log], Iterator[Callable[[], None]]]]] = {
    "within a segment": lambda log: truncation(log, 5, NOW_MS),
    "between segments": lambda log: truncation(log, 4, NOW_MS),
    "all": lambda log: truncation(log, 0, NOW_MS),
    "behind the end": lambda log: truncation(log, 10, NOW_MS),
    "to start over": lambda log: restart(log, 20, NOW_MS),
}


@pytest.mark.parametrize("steps", range(5))
def test_retention_may_delete_every_segment_during_a_truncation(steps: int) -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=4 * ONE))
    fill(log, 10)
    cut = truncation(log, 6, NOW_MS)
    for step in islice(cut, steps):
        step()
    delete_old_segments(log, NOW_MS + log.config.retention_ms + 1)
    for step in cut:
        step()
    assert (log.log_start_offset, log.log_end_offset) == (6, 6)
    fill(log, 1)
    assert [BatchHeader(batch).base_offset for batch in log.batches(0)] == [6]


@pytest.mark.parametrize(
    "file", [file_names.LOG, file_names.OFFSET_INDEX, file_names.TIME_INDEX, file_names.SNAPSHOT]
)
@pytest.mark.parametrize("operation", ["open", "create"])
@pytest.mark.parametrize("cut", CUTS)
def test_truncation_retries_after_freeing_descriptors_when_it_runs_out(
    cut: str, operation: str, file: str
) -> None:
    disk = new_disk()
    log = open_at(disk, replace(SMALL, segment_bytes=2 * ONE))
    for i in range(10):
        append(log, producer_id=7, sequence=i)
    log.owner.release_descriptors = lambda: release_descriptors(log) or True
    log.owner.release_descriptors()
    disk.fail_next(operation, errno.EMFILE, file)
    for step in CUTS[cut](log):
        step()
    disk.forget_failures()
    kept = {id_: entry.last_sequence + 1 for id_, entry in log.producers.producers.items()}
    assert kept == ({} if cut in ("all", "to start over") else {7: log.log_end_offset})
    assert len(list(log.batches(0))) == kept.get(7, 0)


@pytest.mark.parametrize("is_power_lost", [True, False])
@pytest.mark.parametrize("cut", CUTS)
def test_a_crash_at_any_point_of_a_truncation_leaves_a_usable_log(
    cut: str, is_power_lost: bool
) -> None:
    """The log is truncated in steps, as on a follower, and then gets different records."""
    crashes = 0
    while _crash(cut, crashes + 1, is_power_lost):
        crashes += 1
    assert crashes > 1


def _crash(cut: str, call: int, is_power_lost: bool) -> bool:
    """Crash at this disk call of a truncation and check the log. Return whether the call came."""
    disk = new_disk(call)
    directory = start(disk)
    config = replace(SMALL, segment_bytes=2 * ONE)
    log = directory.open_log("t", 0, config, now_ms=NOW_MS)
    for i in range(10):
        replicate(log, assigned((i, 1, i // 3)))
    flush(log)
    log.assign_epoch(4)
    directory.checkpoints.write_offsets()
    before = [bytes(batch) for batch in log.batches(0)]
    disk.crash_at = disk.calls + call
    has_crashed = False
    try:
        for step in CUTS[cut](log):
            step()
        directory.checkpoints.write_offsets()
        end_offset = log.log_end_offset
        replicate(log, assigned((end_offset, 1, 9)))
    except PowerLoss:
        has_crashed = True
    disk.crash_at = None
    if is_power_lost:
        disk.power_loss(Random(call))
    else:
        disk.process_ended()
    log = start(disk).open_log("t", 0, config, now_ms=NOW_MS, is_copy=True)
    found = [bytes(batch) for batch in log.batches(0)]
    old = [batch for batch in found if BatchHeader(batch).leader_epoch < 9]
    assert old == before[: len(old)]
    if not has_crashed:
        assert log.log_end_offset in (end_offset, end_offset + 1)
        assert len(old) == (0 if end_offset == 20 else end_offset)
    for batch in found:
        header = BatchHeader(batch)
        assert log.epochs.epoch_for_offset(header.base_offset) == header.leader_epoch
    replicate(log, assigned((log.log_end_offset, 1, 10)))
    assert log.epochs.latest_epoch == 10
    return has_crashed


@pytest.mark.parametrize("is_clean", [True, False])
@pytest.mark.parametrize("kept", [1, 0], ids=["behind a batch", "before the first batch"])
@pytest.mark.parametrize(("offset", "end_offset"), [(3, 3), (6, 5)], ids=["in", "behind"])
def test_a_log_that_is_truncated_at_a_gap_has_the_same_end_after_a_restart(
    kept, offset, end_offset, is_clean, caplog
):
    disk = new_disk()
    log = open_at(disk, replace(SMALL, segment_bytes=9 * ONE))
    replicate(log, assigned((0, 1, 0)))
    truncate_to(log, kept, NOW_MS)
    replicate(log, assigned((5, 2, 0), (7, 1, 0)))
    flush(log)

    truncate_to(log, offset, NOW_MS)
    assert log.log_end_offset == end_offset
    if is_clean:
        close(log)
    else:
        disk.power_loss(Random(1))
    log = open_at(disk, clean=is_clean, recovery_point=end_offset)
    log.verify_tail()

    assert log.log_end_offset == end_offset
    assert not (is_clean and caplog.messages)


def log_with_gap(disk: SimDisk) -> Log:
    """Return a log that lacks the offsets 2 to 4, and whose two leader epochs are not saved."""
    log = open_at(disk)
    replicate(log, assigned((0, 1, 0), (1, 1, 1), (5, 1, 1)))
    return log


@pytest.mark.parametrize("seed", range(8))
def test_an_end_in_a_gap_survives_a_power_loss(seed):
    disk = new_disk()
    log = log_with_gap(disk)
    flush(log)
    truncate_to(log, 3, NOW_MS)
    disk.power_loss(Random(seed))
    assert open_at(disk, recovery_point=2).log_end_offset == 3


def test_a_truncation_into_a_gap_saves_the_leader_epochs_in_a_step_before_it_rolls():
    log = log_with_gap(new_disk())
    for step in truncation(log, 3, NOW_MS):
        step()
        if not log.needs_epoch_save:
            break
    assert (log.needs_epoch_save, base_offsets(log)) == (False, [0])


def test_a_truncation_into_a_gap_needs_no_space_for_a_producer_snapshot():
    disk = new_disk()
    log = log_with_gap(disk)
    flush(log)
    disk.fail_next("append", errno.ENOSPC, file_names.SNAPSHOT)
    truncate_to(log, 3, NOW_MS)
    assert file_names.file_name(3, file_names.SNAPSHOT) not in disk.list_dir(DIRECTORY)
    disk.power_loss(Random(1))
    assert open_at(disk, recovery_point=2).log_end_offset == 3


def test_a_truncation_into_a_gap_fails_if_no_segment_can_mark_the_end():
    disk = new_disk()
    log = log_with_gap(disk)
    disk.fail_next("create", errno.ENOSPC, file_names.file_name(3, file_names.LOG))
    with pytest.raises(DiskFull):
        truncate_to(log, 3, NOW_MS)
    assert log.is_offline


def test_restarting_a_log_after_a_clean_stop_logs_no_warning(caplog):
    disk = new_disk()
    log = open_at(disk)
    fill(log, 30)
    assert len(base_offsets(log)) > 1
    close(log)
    log = open_at(disk, clean=True, recovery_point=30)
    truncate_fully_and_start_at(log, 40, NOW_MS)
    assert (log.log_start_offset, log.log_end_offset, caplog.messages) == (40, 40, [])


@pytest.mark.parametrize("is_active_empty", [False, True])
def test_an_empty_read_is_at_the_end_only_behind_the_last_batch(is_active_empty: bool) -> None:
    log = open_at(new_disk(), replace(SMALL, segment_bytes=(1 if is_active_empty else 2) * ONE))
    for base_offset in (0, 5):
        replicate(log, assigned((base_offset, 1, 0)))
    next(truncation(log, 5, NOW_MS))  # it may be read before its last step, which rolls
    assert (log.log_end_offset, not log.segments.active.size) == (5, is_active_empty)
    for offset in range(5):
        found = log.read(offset, 1, min_one=False)  # the batch exceeds this limit
        assert found.records is None
        assert found.is_at_end(log.segments, offset) == (offset > 0)


def test_a_read_that_a_corrupt_length_leads_past_an_indexed_batch_is_not_at_the_end() -> None:
    disk = new_disk()
    log = open_at(disk, replace(SMALL, segment_bytes=9 * ONE, index_interval_bytes=3 * ONE))
    fill(log, 8)
    disk.seen(log.segments.active.file.path)[9] ^= 1
    found = log.read(1, 10_000)
    assert found.records is None
    assert not found.is_at_end(log.segments, 1)
