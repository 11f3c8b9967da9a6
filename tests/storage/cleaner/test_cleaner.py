"""Compaction keeps the last committed record of each key.

A seed writes records with keys, tombstones and transactions, cleans the log again and again, and
may have the power go out at any call of the disk. KBROKER_CLEANING_SEEDS sets how many seeds.
"""

import errno
import os
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from itertools import count, islice
from random import Random
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.kit.old_batches import OldRecord, wrapped
from kbroker.storage import file_names
from kbroker.storage.append_origin import Origin
from kbroker.storage.cleaner.cleanable_offsets import dirty_part
from kbroker.storage.cleaner.cleaner import KEY_BYTES, Cleaning
from kbroker.storage.errors import CleaningAborted, CorruptBatch, DiskFull
from kbroker.storage.log.flush import flush
from kbroker.storage.log.lifecycle import close, delete
from kbroker.storage.log.retention import delete_old_segments
from kbroker.storage.log.timestamp_search import (
    TimestampOffset,
    offset_for_timestamp,
    offset_of_max_timestamp,
)
from kbroker.storage.log.truncation import (
    restart,
    truncate_to,
    truncation,
)
from kbroker.storage.record.any_format import header_of, records
from kbroker.storage.record.batch import BatchHeader, Record
from kbroker.storage.record.builder import NewRecord, build_batch, build_marker
from kbroker.storage.record.compression import Codec
from tests.sim.simulator.disk import PowerLoss
from tests.storage.compacting import COMPACT, HOUR_MS, clean, end, finish, left, write
from tests.storage.logs import NOW_MS, append, append_batch, new_disk, open_at

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator

    from kbroker.storage.log.unified_log import Log
    from tests.sim.simulator.disk import SimDisk

SEEDS = int(os.environ.get("KBROKER_CLEANING_SEEDS", "60"))
Value = tuple[int, bytes | None]  # offset, value


def first_six(disk: SimDisk, log: Log, goes_on: Callable[[int], bool]) -> Cleaning:
    """Create a compaction of the log's first six offsets."""
    return Cleaning(
        disk,
        log,
        start_offset=0,
        end_offset=6,
        high_watermark=log.log_end_offset,
        now_ms=NOW_MS,
        may_expire=True,
        keys_bytes_max=1 << 20,
        step_bytes=300,
        goes_on=goes_on,
    )


def begun(
    *records: tuple[bytes, bytes],
) -> Iterator[tuple[SimDisk, Log, Generator[Callable[[], object]]]]:
    """Yield (disk, log, remaining steps) for a compaction paused after 0, 1, 2, ... steps.

    Each is of a new log with these records.
    """
    for done in count():
        disk = new_disk(done)
        log = open_at(disk, COMPACT)
        write(log, *records)
        flush(log)
        steps = first_six(disk, log, lambda _: False).steps()
        try:
            for _ in range(done):
                next(steps)()
        except StopIteration:
            assert done > 10
            return
        yield disk, log, steps


def committed(log: Log) -> dict[bytes, Value]:
    """Return the last offset and value of each key, as a read_committed consumer sees them."""
    aborted = [each for segment in log.segments for each in segment.indexes.txn.records()]
    found: dict[bytes, Value] = {}
    next_offset = 0
    for batch in log.batches(0):
        header = BatchHeader(batch)
        assert header.base_offset >= next_offset
        next_offset = header.next_offset
        if header.is_control or any(
            header.producer_id == each.producer_id
            and each.first_offset <= header.base_offset <= each.last_offset
            for each in aborted
        ):
            continue
        for record in records(batch):
            assert record.key is not None
            found[record.key] = (record.offset, record.value)
    return found


class World:
    """A log, and a model of the records written to it."""

    def __init__(self, seed: int) -> None:
        self.rng = Random(seed)
        self.disk = new_disk(seed)
        self.now_ms = NOW_MS
        self.log = open_at(self.disk, COMPACT)
        self.written: dict[int, Record] = {}
        self.known: dict[bytes, Value] = {}
        self.sequences = {7: 0, 8: 0}

    def append(self) -> None:
        """Append a plain batch or a whole transaction."""
        producer_id = self.rng.choice((-1, 7, 8))
        is_transactional = producer_id >= 0
        is_commit = self.rng.random() < 0.7 or not is_transactional
        for _ in range(self.rng.randint(1, 3)):
            count = self.rng.randint(1, 4)
            news = [
                NewRecord(
                    self.now_ms + self.rng.randrange(5),
                    b"key%d" % self.rng.randrange(12),
                    None if self.rng.random() < 0.2 else self.rng.randbytes(self.rng.randrange(60)),
                    [("h", b"1")] if self.rng.random() < 0.2 else (),
                )
                for _ in range(count)
            ]
            batch = build_batch(
                news,
                codec=self.rng.choice((Codec.NONE, Codec.NONE, Codec.GZIP)),
                producer_id=producer_id,
                producer_epoch=0 if is_transactional else -1,
                base_sequence=self.sequences[producer_id] if is_transactional else -1,
                is_transactional=is_transactional,
            )
            info = self._append(memoryview(bytearray(batch)), Origin.CLIENT)
            if is_transactional:
                self.sequences[producer_id] += count
            for index, new in enumerate(news):
                assert new.key is not None
                self.written[info + index] = Record(
                    info + index, new.timestamp, new.key, new.value, tuple(new.headers)
                )
                if is_commit:
                    self.known[new.key] = (info + index, new.value)
        if is_transactional:
            marker = build_marker(
                producer_id, 0, is_commit=is_commit, coordinator_epoch=0, timestamp=self.now_ms
            )
            self._append(memoryview(marker), Origin.COORDINATOR)

    def _append(self, batch: memoryview, origin: Origin) -> int:
        info = append_batch(self.log, batch, leader_epoch=0, now_ms=self.now_ms, origin=origin)
        return info.first_offset

    def check(self) -> None:
        found = committed(self.log)
        # Only a tombstone may have been removed.
        for key, value in self.known.items():
            assert found.get(key, (0, None))[1] == value[1]
            assert found.get(key, value) == value
        for batch in self.log.batches(0):
            header = BatchHeader(batch)
            if header.record_count and not header.is_control:
                kept = list(records(batch))
                assert kept == [self.written[each.offset] for each in kept]
                assert header.max_timestamp == max(each.timestamp for each in kept)
        producers = self.log.producers.producers
        for producer_id, sequence in self.sequences.items():
            assert not sequence or producers[producer_id].last_sequence == sequence - 1

    def reopen(self) -> None:
        self.log = open_at(self.disk, COMPACT, now_ms=self.now_ms)


@pytest.mark.parametrize("seed", range(SEEDS))
def test_compaction_keeps_the_last_committed_value_of_every_key(seed: int) -> None:
    world = World(seed)
    cleaned = 0
    for _ in range(60):
        world.append()
        world.now_ms += world.rng.randrange(HOUR_MS // 5)
        if world.rng.random() < 0.15:
            done = clean(world.disk, world.log, world.now_ms, world.rng.choice((1 << 20, 1500)))
            cleaned += done is not None
            world.check()
        if world.rng.random() < 0.05:
            close(world.log)
            world.reopen()
            world.check()
    assert cleaned
    world.log.update_config(replace(COMPACT, min_cleanable_dirty_ratio=0.0))
    world.log.roll(world.now_ms)
    while clean(world.disk, world.log, world.now_ms):
        pass
    seen = [
        record.key
        for batch in world.log.batches(0, world.log.cleaned_to)
        if not BatchHeader(batch).is_control
        for record in records(batch)
    ]
    assert len(seen) == len(set(seen)) <= 12
    world.check()


@pytest.mark.parametrize("seed", range(SEEDS))
def test_a_power_loss_at_any_point_of_compaction_loses_no_committed_value(seed: int) -> None:
    world = World(seed)
    for _ in range(3):
        for _ in range(25):
            world.append()
        flush(world.log)
        world.disk.crash_at = world.disk.calls + world.rng.randrange(150)
        try:
            for _ in range(4):
                clean(world.disk, world.log, world.now_ms)
                world.now_ms += HOUR_MS
                world.log.cleaned_to = None
            world.disk.crash_at = None
        except PowerLoss:
            world.disk.power_loss(world.rng)
            world.reopen()
        world.check()


# Single cases


@pytest.mark.parametrize(
    ("timestamp_type", "last_value", "base_timestamp", "timestamps"),
    [
        ("CreateTime", b"2", NOW_MS - 300, [NOW_MS - 300, NOW_MS - 500]),
        ("CreateTime", None, NOW_MS + HOUR_MS, [NOW_MS - 300, NOW_MS - 500]),
        ("LogAppendTime", b"2", NOW_MS, [NOW_MS, NOW_MS]),
    ],
)
def test_a_compacted_batch_takes_its_base_timestamp_from_its_first_record_or_its_horizon(
    timestamp_type, last_value, base_timestamp, timestamps
):
    disk = new_disk()
    log = open_at(disk, replace(COMPACT, message_timestamp_type=timestamp_type))
    written = [
        NewRecord(NOW_MS - 900, b"a", b"1"),
        NewRecord(NOW_MS - 300, b"b", b"1"),
        NewRecord(NOW_MS - 500, b"a", last_value),
    ]
    append_batch(log, memoryview(build_batch(written)), leader_epoch=0, now_ms=NOW_MS)
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    (batch,) = log.batches(0)
    assert header_of(batch).base_timestamp == base_timestamp
    assert header_of(batch).max_timestamp == timestamps[0]
    assert [record.timestamp for record in records(batch)] == timestamps


def test_a_tombstone_is_removed_only_after_delete_retention_ms() -> None:
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write(log, (b"a", b"1"), (b"a", None), (b"b", b"1"))
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    assert left(log) == [1, 2]
    for age_ms, expected in ((HOUR_MS - 1, [1, 2]), (HOUR_MS, [2])):
        log.cleaned_to = None
        assert clean(disk, log, NOW_MS + age_ms)
        assert left(log) == expected


def test_the_largest_delete_retention_ms_keeps_tombstones_and_compaction_continues() -> None:
    disk = new_disk()
    log = open_at(disk, replace(COMPACT, delete_retention_ms=2**63 - 1))
    write(log, (b"a", b"1"), (b"a", None), (b"b", b"1"))
    log.roll(NOW_MS)
    for age_ms in (0, 1000 * HOUR_MS):
        log.cleaned_to = None
        assert clean(disk, log, NOW_MS + age_ms)
        assert left(log) == [1, 2]
    assert {record.timestamp for batch in log.batches(0) for record in records(batch)} == {NOW_MS}


def test_a_marker_is_removed_only_after_its_records_are_gone_and_delete_retention_ms() -> None:
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write(log, (b"a", b"1"), producer_id=7)
    end(log, 7, is_commit=True)
    write(log, (b"a", b"2"), producer_id=8)
    end(log, 8, is_commit=False)
    write(log, (b"b", b"1"))
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    assert left(log) == [0, 1, 3, 4]
    assert [each.producer_id for each in log.segments.first.indexes.txn.records()] == [8]
    write(log, (b"a", b"3"))
    log.roll(NOW_MS)
    # Batches of unexpired producers are kept for their headers, so expire the producers.
    assert log.remove_expired_producers(NOW_MS + 48 * HOUR_MS) == 2
    indexed = []
    for age_ms, expected in (
        (0, [1, 3, 4, 5]),
        (0, [1, 3, 4, 5]),  # both transactions are now empty, so their markers begin to expire
        (HOUR_MS - 1, [1, 3, 4, 5]),
        (HOUR_MS, [4, 5]),
    ):
        log.cleaned_to = None
        assert clean(disk, log, NOW_MS + age_ms)
        assert left(log) == expected
        indexed.append(len(log.segments.first.indexes.txn.records()))
    assert indexed == [1, 0, 0, 0]


def test_delete_retention_ms_begins_and_ends_only_in_a_compaction_that_may_expire() -> None:
    disk = new_disk()
    log = open_old(disk, [OldRecord(0, NOW_MS, b"old", None)])
    write(log, (b"a", None))
    end(log, 7, is_commit=False)
    log.roll(NOW_MS)
    for hours, may_expire, expected in (
        (0, False, [0, 1, 2]),
        (2, True, [0, 1, 2]),
        (4, False, [0, 1, 2]),
        (4, True, []),
    ):
        log.cleaned_to = None
        assert clean(disk, log, NOW_MS + hours * HOUR_MS, may_expire=may_expire)
        assert left(log) == expected


def test_each_later_leader_epoch_keeps_one_empty_batch_that_holds_back_no_marker() -> None:
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write(log, (b"a", b"1"), (b"a", b"2"))
    write(log, (b"a", b"3"), (b"a", b"4"), epoch=1)
    write(log, (b"a", b"5"), producer_id=7, epoch=3)
    end(log, 7, is_commit=False, epoch=4)
    write(log, (b"b", b"1"), (b"a", b"6"), (b"a", b"7"), epoch=5)
    log.roll(NOW_MS)
    assert log.remove_expired_producers(NOW_MS + 48 * HOUR_MS) == 1
    for hours in range(4):
        log.cleaned_to = None
        assert clean(disk, log, NOW_MS + hours * HOUR_MS)
    headers = map(header_of, log.batches(0))
    assert [(each.base_offset, each.leader_epoch, each.record_count) for each in headers] == [
        (2, 1, 0),
        (4, 3, 0),
        (5, 4, 0),
        (6, 5, 1),
        (8, 5, 1),
    ]
    assert not log.segments.first.indexes.txn.records()
    assert offset_for_timestamp(log, NOW_MS).offset == offset_of_max_timestamp(log).offset == 6


def test_a_compacted_segment_keeps_the_witness_of_its_transaction_index() -> None:
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write(log, (b"a", b"1"), producer_id=8)
    end(log, 8, is_commit=False)
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    assert disk.exists(log.segments.first.path(file_names.TXN_WITNESS))


def test_records_without_a_key_are_removed_when_their_range_is_compacted() -> None:
    disk = new_disk()
    log = open_at(disk, replace(COMPACT, cleanup_policy=frozenset(("delete",))))
    write(log, (None, b"1"), (b"a", b"1"), (b"b", b"1"), (None, b"2"), (b"c", b"1"))
    log.roll(NOW_MS)
    log.update_config(COMPACT)
    done = clean(disk, log, NOW_MS, keys_bytes_max=1)
    assert done
    assert done.end_offset == 2
    assert left(log) == [1, 2, 3, 4]
    assert clean(disk, log, NOW_MS)
    assert left(log) == [1, 2, 4]


def open_old(disk: SimDisk, *old_batches: list[OldRecord]) -> Log:
    """Open a log of compressed format 1 batches, and roll it."""
    disk.make_dir("/data/t-0")
    file = disk.open(f"/data/t-0/{file_names.file_name(0, file_names.LOG)}", create=True)
    for batch in old_batches:
        file.append(wrapped(1, Codec.GZIP, batch))
    log = open_at(disk, COMPACT)
    log.roll(NOW_MS)
    return log


def test_the_max_timestamp_is_found_after_compaction_shortens_an_old_format_batch() -> None:
    disk = new_disk()
    log = open_old(
        disk,
        [OldRecord(0, NOW_MS + 1, b"a", b"1"), OldRecord(1, NOW_MS, b"b", b"1")],
        [OldRecord(2, NOW_MS, b"b", b"2")],
    )
    assert clean(disk, log, NOW_MS)
    assert left(log) == [0, 2]
    assert offset_of_max_timestamp(log) == TimestampOffset(0, NOW_MS + 1, -1)


def test_no_max_timestamp_offset_is_found_if_compaction_emptied_its_batch() -> None:
    """The empty batch is kept for its producer. Apache Kafka finds no offset either."""
    disk = new_disk()
    log = open_at(disk, COMPACT)
    newest = build_batch(
        [NewRecord(NOW_MS + 1, b"a", b"1")], producer_id=7, producer_epoch=0, base_sequence=0
    )
    append_batch(log, memoryview(bytearray(newest)), leader_epoch=0, now_ms=NOW_MS)
    write(log, (b"a", b"2"))
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    assert left(log) == [1]
    assert offset_of_max_timestamp(log) is None


def test_compaction_in_ranges_does_not_resurrect_a_key_deleted_in_an_old_format_batch() -> None:
    """A compressed old format batch states only its last offset."""
    disk = new_disk()
    log = open_old(
        disk,
        [OldRecord(0, NOW_MS, b"a", b"1")],
        [OldRecord(1, NOW_MS, b"a", None), OldRecord(2, NOW_MS, b"b", b"1")],
    )
    for age_ms in (0, 0, HOUR_MS):
        assert clean(disk, log, NOW_MS + age_ms, keys_bytes_max=1)
        write(log, (b"b", b"2"))
        log.roll(NOW_MS)
    assert committed(log).get(b"a", (0, None))[1] is None


@pytest.mark.parametrize("is_old", [False, True])
def test_each_distinct_key_counts_once_with_its_length_towards_the_limit(is_old: bool) -> None:
    disk = new_disk()
    keys = [letter * 100 for letter in (b"a", b"a", b"a", b"b", b"c", b"d")]
    if is_old:
        log = open_old(disk, *([OldRecord(at, NOW_MS, key, b"")] for at, key in enumerate(keys)))
    else:
        log = open_at(disk, COMPACT)
        write(log, *((key, b"") for key in keys))
        log.roll(NOW_MS)
    done = clean(disk, log, NOW_MS, keys_bytes_max=2 * KEY_BYTES + 100)
    assert done
    assert done.end_offset == 4


def test_compaction_keeps_an_empty_last_batch_so_that_consumers_reach_the_end() -> None:
    """Otherwise a consumer past the last remaining batch would wait below the log end."""
    disk = new_disk()
    log = open_at(disk, replace(COMPACT, cleanup_policy=frozenset(("delete",))))
    write(log, (b"a", b"1"), (None, b"1"), (None, b"2"))
    log.roll(NOW_MS)
    log.update_config(COMPACT)
    assert clean(disk, log, NOW_MS)
    assert left(log) == [0]
    assert [BatchHeader(batch).next_offset for batch in log.batches(0)] == [1, 3]


@pytest.mark.parametrize("seed", range(20))
def test_a_power_loss_while_compacted_segments_are_swapped_in_loses_no_key(seed: int) -> None:
    """The power fails at each disk call of the compaction."""
    for crash_after in range(200):
        disk = new_disk(seed)
        log = open_at(disk, COMPACT)
        write(log, *((b"%d" % (i % 2), b"v" * 300) for i in range(9)))
        flush(log)
        disk.crash_at = disk.calls + crash_after
        try:
            assert clean(disk, log, NOW_MS)
        except PowerLoss:
            disk.power_loss(Random(seed))
            log = open_at(disk, COMPACT)
        else:
            assert crash_after > 30
            return
        assert {key: offset for key, (offset, _) in committed(log).items()} == {b"0": 8, b"1": 7}


def test_a_compaction_step_reads_until_its_budget_is_used() -> None:
    read: list[int] = []

    def goes_on(done: int) -> bool:
        read.append(done)
        return done < 1000

    disk = new_disk(1)
    log = open_at(disk, COMPACT)
    write(log, *((b"a", b"v" * 400) for _ in range(9)))
    cleaning = first_six(disk, log, goes_on)
    with closing(cleaning.steps()) as steps:
        next(steps)()
    assert read == sorted(read)
    assert read[0] < read[-2] < 1000 <= read[-1] == cleaning.bytes_read < 2000


@pytest.mark.parametrize("seed", [None, *range(20)])
def test_a_truncation_during_compaction_aborts_it_and_leaves_the_log_unchanged(
    seed: int | None,
) -> None:
    """This also holds if the power fails soon afterwards."""
    for disk, log, steps in begun(*((b"a", b"v" * 400) for _ in range(9))):
        truncate_to(log, 4, NOW_MS)
        write(log, (b"b", b"1"))
        flush(log)
        expected = left(log)
        assert expected[-1] == 4
        if seed is not None:
            disk.crash_at = disk.calls + Random(seed).randrange(12)
        try:
            with pytest.raises(CleaningAborted):
                finish(steps)
        except PowerLoss:
            disk.power_loss(Random(seed))
            log = open_at(disk, COMPACT)
        disk.crash_at = None
        assert left(log) == expected


@pytest.mark.parametrize("cut", [partial(truncation, offset=4), partial(restart, offset=0)])
def test_compaction_aborts_as_soon_as_a_truncation_begins(
    cut: Callable[..., Iterator[Callable[[], None]]],
) -> None:
    """A truncation also runs in steps."""
    for _, log, steps in islice(begun(*((b"a", b"v" * 400) for _ in range(9))), 1, None):
        cuts = cut(log, now_ms=NOW_MS)
        next(cuts)()
        with pytest.raises(CleaningAborted):
            finish(steps)
        for step in cuts:
            step()
        assert log.cleaned_to is None


def test_deleting_a_log_at_any_step_aborts_its_compaction_cleanly() -> None:
    for delete_at in range(100):
        disk = new_disk()
        log = open_at(disk, COMPACT)
        write(log, *((b"a", b"v" * 400) for _ in range(9)))
        try:
            with closing(first_six(disk, log, lambda _: False).steps()) as steps:
                for number, step in enumerate(steps):
                    if number == delete_at:
                        delete(log, NOW_MS, bytes(16))
                    step()
        except CleaningAborted:
            continue
        assert delete_at > 10
        return


def test_disabling_compaction_aborts_a_running_one_and_keeps_all_records() -> None:
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write(log, *((b"a", b"v" * 400) for _ in range(9)))
    steps = first_six(disk, log, lambda _: False).steps()
    next(steps)()
    log.update_config(replace(COMPACT, cleanup_policy=frozenset(("delete",))))
    with pytest.raises(CleaningAborted):
        finish(steps)
    assert left(log) == list(range(9))


def test_a_fully_truncated_log_is_compacted_from_its_new_start() -> None:
    """Otherwise a tombstone could be removed before the value that it deletes."""
    disk = new_disk()
    log = open_at(disk, COMPACT, log_start_offset=50)
    write(log, *((b"a", b"v" * 700) for _ in range(9)))
    assert clean(disk, log, NOW_MS)
    truncate_to(log, 40, NOW_MS)
    write(log, (b"a", b"1"), (b"a", None), *((b"b", b"v" * 700) for _ in range(20)))
    for age_ms in (0, HOUR_MS):
        assert clean(disk, log, NOW_MS + age_ms)
        assert b"a" not in {key for key, (_, value) in committed(log).items() if value}
        write(log, *((b"b", b"v" * 700) for _ in range(3)))


def test_a_full_disk_during_compaction_leaves_the_log_unchanged() -> None:
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write(log, *((b"a", b"v" * 100) for _ in range(6)))
    log.roll(NOW_MS)
    before = disk.list_dir("/data/t-0")
    disk.fail_next("append", errno.ENOSPC, ".cleaned")
    with pytest.raises(DiskFull):
        clean(disk, log, NOW_MS)
    assert disk.list_dir("/data/t-0") == before
    assert clean(disk, log, NOW_MS)
    assert left(log) == [5]


@pytest.mark.parametrize("operation", ["fsync_dir", "rename"])
def test_a_failed_compaction_causes_no_record_loss_in_the_next_one(operation: str) -> None:
    for disk, log, steps in begun(*((b"%d" % i, b"v" * 300) for i in range(9))):
        disk.fail_next(operation, errno.EMFILE)
        with suppress(DiskFull):
            finish(steps)
        disk.forget_failures()
        if log.is_offline:
            log = open_at(disk, COMPACT)
        assert clean(disk, log, NOW_MS)
        assert left(open_at(disk, COMPACT)) == list(range(9))


def test_timestamp_searches_find_the_first_record_of_a_compacted_segment() -> None:
    disk = new_disk()
    log = open_at(disk, COMPACT)
    for key, timestamp in ((b"a", NOW_MS + 2), (b"b", NOW_MS), (b"c", NOW_MS + 1)):
        batch = build_batch([NewRecord(timestamp, key, b"1")])
        append_batch(log, memoryview(bytearray(batch)), leader_epoch=0, now_ms=NOW_MS)
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS)
    first = TimestampOffset(0, NOW_MS + 2, 0)
    assert offset_of_max_timestamp(log) == first
    assert offset_for_timestamp(log, NOW_MS + 2) == first


def test_a_segment_emptied_by_compaction_keeps_its_age() -> None:
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write(log, *((b"a", b"v" * 1300) for _ in range(3)))
    batch = build_batch([NewRecord(NOW_MS + 1, b"b", b"1")])
    append_batch(log, memoryview(bytearray(batch)), leader_epoch=0, now_ms=NOW_MS)
    disk.now_ms = NOW_MS + HOUR_MS
    assert clean(disk, log, disk.now_ms)
    assert [segment.size > 0 for segment in log.segments] == [False, True, True]
    assert offset_for_timestamp(log, NOW_MS + 1) == TimestampOffset(3, NOW_MS + 1, 0)
    log.update_config(replace(COMPACT, cleanup_policy=frozenset(("compact", "delete"))))
    assert delete_old_segments(log, NOW_MS + log.config.retention_ms + 1) == 2


def test_a_corrupt_batch_stops_compaction_before_it_removes_another_record() -> None:
    """One bit turns b"key2" into b"key3", which would be a newer record of another key."""
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write(log, (b"key3", b"v" * 1300))
    log.roll(NOW_MS)
    write(log, (b"key2", b"v" * 1300))
    damaged = log.segments.active.path(file_names.LOG)
    log.roll(NOW_MS)
    file = disk.open(damaged)
    file.write_at(file.read_at(0, 200).index(b"key2"), b"key3")
    with pytest.raises(CorruptBatch):
        clean(disk, log, NOW_MS)
    assert left(log) == [0, 1]


def test_dirty_ratio_and_compaction_lag_decide_when_a_log_is_compacted() -> None:
    disk = new_disk()
    log = open_at(disk, replace(COMPACT, min_cleanable_dirty_ratio=0.5))

    def part(now_ms: int = NOW_MS, stable: int = 1 << 60, **settings: object) -> object:
        config = replace(COMPACT, min_cleanable_dirty_ratio=0.5, **settings)  # type: ignore[arg-type]
        log.update_config(config)
        found = dirty_part(log, lambda: stable, now_ms)
        return None if found is None else (found.start_offset, found.end_offset)

    write(log, *((b"a", b"v" * 100) for _ in range(4)))
    assert part() is None  # the active segment is not cleaned
    log.roll(NOW_MS)
    write(log, (b"a", b"v" * 100))
    log.roll(NOW_MS)
    assert part() == (0, 5)
    assert part(cleanup_policy=frozenset(("delete",))) is None
    assert part(stable=4) == (0, 4)
    assert part(stable=3) is None
    assert part(min_compaction_lag_ms=1000) is None
    assert part(NOW_MS + 1000, min_compaction_lag_ms=1000) == (0, 5)
    log.cleaned_to = 4
    assert part() is None  # a fifth of the log is dirty
    assert part(NOW_MS + 1000, max_compaction_lag_ms=1000) is None
    assert part(NOW_MS + 1001, max_compaction_lag_ms=1000) == (4, 5)


def test_checking_a_log_below_the_dirty_ratio_opens_none_of_its_files() -> None:
    disk = new_disk()
    config = replace(COMPACT, min_cleanable_dirty_ratio=0.5)
    log = open_at(disk, config)
    write(log, *((b"a", b"v" * 1000) for _ in range(5)))
    close(log)
    log = open_at(disk, config, clean=True, recovery_point=5)
    log.cleaned_to = 3
    assert dirty_part(log, lambda: 5, NOW_MS) is None
    assert not any(segment.is_open for segment in log.segments)


def test_a_tombstone_written_after_a_truncation_into_the_cleaned_part_deletes_its_key() -> None:
    """If it counted as cleaned already, it would expire and leave the key's old value."""
    disk = new_disk()
    log = open_at(disk, COMPACT)
    write(log, (b"deleted", b"old"), (b"a", b"v"), (b"b", b"v"))
    log.roll(NOW_MS)
    assert clean(disk, log, NOW_MS) is not None
    truncate_to(log, 1, NOW_MS)
    write(log, (b"deleted", None), (b"c", b"v"))
    for key, now_ms in ((b"d", NOW_MS), (b"e", NOW_MS + 2 * HOUR_MS)):
        write(log, (key, b"v"))
        log.roll(NOW_MS)
        assert clean(disk, log, now_ms) is not None
    assert list(committed(log)) == [b"c", b"d", b"e"]


def test_producer_state_survives_compaction_followed_by_truncation_of_its_last_batch() -> None:
    """Another replica must be able to rebuild that state from the batches alone."""
    disk = new_disk()
    log = open_at(disk, COMPACT)
    append(log, producer_id=7, sequence=0)
    append(log)  # with the same key
    log.roll(NOW_MS)
    append(log, producer_id=7, sequence=1)
    cleaning = Cleaning(
        disk,
        log,
        start_offset=0,
        end_offset=2,
        high_watermark=2,
        now_ms=NOW_MS,
        may_expire=True,
        keys_bytes_max=1 << 20,
        step_bytes=300,
        goes_on=lambda _: False,
    )
    finish(cleaning.steps())
    truncate_to(log, 2, NOW_MS)
    assert open_at(disk, COMPACT, recovery_point=0).producers.producers[7].last_sequence == 0
