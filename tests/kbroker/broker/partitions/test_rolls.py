"""Rolls leave the event loop free, and never come before the leader epochs are durable."""

import errno
from dataclasses import replace
from pathlib import PurePosixPath
from random import Random

import pytest
import trio
import trio.testing

from kbroker.broker.handlers import produce
from kbroker.broker.partitions.follower_writes import append_fetched
from kbroker.broker.partitions.rolls import ATTEMPTS_MAX
from kbroker.broker.requests.results import completed
from kbroker.broker.requests.services import CloseConnection
from kbroker.compat.kit import batches, request_for
from kbroker.harness.control.agent import ageing
from kbroker.storage.append_origin import Origin
from kbroker.storage.checkpoint.checkpoint_files import read_leader_epochs
from kbroker.storage.errors import DiskFull, RollDue
from kbroker.storage.log import validator
from kbroker.storage.log.flush import begin_flush, finish_flush, flush
from kbroker.storage.log.truncation import increment_log_start_offset
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import (
    BatchHeader,
    ControlType,
    control_key,
    end_transaction_value,
    verify_crc,
)
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.produce import PartitionProduceData
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.kbroker.broker.handlers.data_path import DataPath, batch, partition_state
from tests.sim.simulator.disk import SimDisk

SEGMENT_MS = 1000
EARLIER_MS = NOW_MS - 2 * SEGMENT_MS


@pytest.fixture
def path():
    disk = SimDisk(Random(1))
    disk.make_dir("/data")
    return DataPath(PurePosixPath("/data"), disk)


def due_to_roll(path, index=0, **settings):
    """Add a partition with an old record in each of two leader epochs, which are not saved."""
    config = LogConfig(segment_ms=SEGMENT_MS, segment_index_bytes=4096, **settings)
    partition = path.add("t", index, config=config)
    for epoch in (5, 6):
        partition.apply(partition_state(1, leader_epoch=epoch))
        partition.append(batch(b"old", timestamp=EARLIER_MS), EARLIER_MS, Origin.CLIENT)
    return partition


def begin(path, *indexes, acks=1):
    """Call the Produce handler, and then reuse the buffers as a connection does."""
    request, buffers = request_for.produce("t", None, acks=acks), [batch(b"v") for _ in indexes]
    request.topic_data[0].partition_data = list(
        map(PartitionProduceData, indexes, buffers, strict=True)
    )
    result = produce.handle(request, path.context(0, 12))
    for each in buffers:
        each[:] = bytes(len(each))
    return result


async def outcomes(result):
    (topic,) = (await completed(result)).responses
    return [(each.error_code, each.base_offset) for each in topic.partition_responses]


def transactional(sequence, timestamp):
    return memoryview(
        batches.batch(
            b"v", timestamps=[timestamp], producer=(1, 0, sequence), is_transactional=True
        )
    )


def abort(partition):
    marker = batches.batch(
        end_transaction_value(0),
        key=control_key(ControlType.ABORT),
        timestamps=[NOW_MS],
        producer=(1, 0, -1),
        is_transactional=True,
        is_control=True,
    )
    partition.append_marker(bytearray(marker), NOW_MS, 0)


def replicate(partition, offset, timestamp):
    """Have the partition follow in epoch 7, and give it a batch."""
    partition.apply(partition_state(2, (1, 2), leader_epoch=7))
    records = batches.batch(b"v", timestamps=[timestamp], base_offset=offset, leader_epoch=7)
    append_fetched(partition, memoryview(records), 0, 0, NOW_MS)


def base_offsets(partition):
    return [each.base_offset for each in partition.log.segments]


@pytest.mark.parametrize("timestamps", ["CreateTime", "LogAppendTime"])
async def test_a_produce_saves_new_epochs_in_a_thread_before_it_rolls(path, timestamps):
    partition = due_to_roll(path, message_timestamp_type=timestamps)
    path.add("t", 1)
    temporary = f"{partition.log.epochs.path}.tmp"
    path.disk.put(temporary, b"")
    path.disk.hold_syncs(temporary).set()  # which fails on the event loop
    assert await outcomes(begin(path, 0, 1)) == [(0, 2), (0, 0)]
    assert base_offsets(partition) == [0, 2]
    assert read_leader_epochs(path.disk, partition.log.epochs.path) == [(5, 0), (6, 1)]


@pytest.mark.parametrize("requests", [[range(8)], [[each] for each in range(8)]])
async def test_other_tasks_run_between_the_rolls_of_many_partitions(path, requests):
    partitions, counts = [due_to_roll(path, index) for index in range(8)], set()
    for each in partitions:
        flush(each.log)
    async with trio.open_nursery() as nursery:
        for indexes in requests:
            nursery.start_soon(completed, begin(path, *indexes))
        while nursery.child_tasks:
            await trio.lowlevel.checkpoint()
            counts.add(sum(len(each.log.segments) - 1 for each in partitions))
    assert counts == set(range(9))


async def test_finished_segments_are_flushed_after_the_last_roll_of_their_request(path):
    partitions, flushes = [due_to_roll(path, index) for index in (0, 1)], []
    for each in partitions:
        each.request_flush = lambda one: flushes.append((one.index, base_offsets(partitions[1])))
    await begin(path, 0, 1)
    assert flushes == [(0, [0, 2]), (1, [0, 2])]


async def test_a_batch_that_waits_for_a_roll_is_validated_once_and_stamped_at_its_append(
    path, monkeypatch
):
    partition = due_to_roll(path, message_timestamp_type="LogAppendTime")
    waiting = begin(path, 0)
    monkeypatch.delattr(validator, "check")  # a second validation would fail
    path.clock.now_ms += 7
    (topic,) = (await waiting).responses
    (stored,) = partition.log.batches(2)
    verify_crc(stored)
    assert BatchHeader(stored).max_timestamp == NOW_MS + 7
    assert topic.partition_responses[0].log_append_time_ms == NOW_MS + 7


async def test_a_topic_that_is_created_again_before_the_roll_does_not_get_the_batch(path):
    old = due_to_roll(path)
    waiting = begin(path, 0)
    old.remove()
    path.directory /= "other"
    path.disk.make_dir(str(path.directory))
    new = path.add("t", 0)
    assert await outcomes(waiting) == [(ErrorCode.NOT_LEADER_OR_FOLLOWER, -1)]
    assert (old.log_end_offset, new.log_end_offset) == (2, 0)


async def test_a_leader_that_is_replaced_before_the_roll_refuses_the_batch(path):
    partition = due_to_roll(path)
    acknowledged, silent = begin(path, 0), begin(path, 0, acks=0)
    partition.apply(partition_state(2, (1, 2), leader_epoch=7))
    assert await outcomes(acknowledged) == [(ErrorCode.NOT_LEADER_OR_FOLLOWER, -1)]
    with pytest.raises(CloseConnection):
        await silent
    assert partition.log_end_offset == 2


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EIO])
async def test_a_partition_whose_epochs_cannot_be_saved_refuses_the_batch(path, error):
    partitions = [due_to_roll(path, index) for index in (0, 1)]
    for _ in range(ATTEMPTS_MAX):
        path.disk.fail_next("append", error, partitions[0].log.epochs.path)
    assert await outcomes(begin(path, 0, 1)) == [(ErrorCode.KAFKA_STORAGE_ERROR, -1), (0, 2)]
    assert list(map(base_offsets, partitions)) == [[0], [0, 2]]
    assert partitions[0].offline == (error == errno.EIO)


async def test_a_batch_rolls_if_a_second_attempt_saves_the_epochs(path):
    partition = due_to_roll(path)
    path.disk.fail_next("append", errno.ENOSPC, partition.log.epochs.path)
    assert await outcomes(begin(path, 0)) == [(0, 2)]
    assert base_offsets(partition) == [0, 2]


@pytest.mark.parametrize(("offset", "timestamp"), [(2, NOW_MS), (2**40, EARLIER_MS)])
def test_a_follower_that_must_roll_appends_nothing_until_its_epochs_are_saved(
    path, offset, timestamp
):
    partition = due_to_roll(path)
    with pytest.raises(RollDue):
        replicate(partition, offset, timestamp)
    assert (base_offsets(partition), partition.log_end_offset) == ([0], 2)
    flush(partition.log)
    replicate(partition, offset, timestamp)
    assert (base_offsets(partition), path.flush_requests) == ([0, offset], [partition])


async def test_a_new_epoch_is_saved_after_its_first_record_and_not_again_after_a_deletion(path):
    async def saved():
        with trio.fail_after(30):
            while partition.log.needs_epoch_save:  # noqa: ASYNC110 (there is no event)
                await trio.sleep(0.001)
        return read_leader_epochs(path.disk, partition.log.epochs.path)

    partition = due_to_roll(path)
    partition.append(batch(b"old", timestamp=EARLIER_MS), EARLIER_MS, Origin.CLIENT)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(path.table.rolls.run)
        assert await saved() == [(5, 0), (6, 1)]
        replicate(partition, 3, EARLIER_MS)
        assert await saved() == [(5, 0), (6, 1), (7, 3)]
        nursery.cancel_scope.cancel()
    increment_log_start_offset(partition.log, 2)
    assert partition.log.epochs.entries == [(6, 2), (7, 3)]
    assert not partition.log.needs_epoch_save


def test_a_marker_saves_the_epochs_itself_and_rolls_at_once(path):
    partition = due_to_roll(path)
    partition.append(transactional(0, EARLIER_MS), NOW_MS, Origin.CLIENT)
    abort(partition)
    assert (base_offsets(partition), path.flush_requests) == ([0, 3], [partition])
    assert [len(each.indexes.txn.records()) for each in partition.log.segments] == [0, 1]
    assert read_leader_epochs(path.disk, partition.log.epochs.path) == [(5, 0), (6, 1)]


async def test_a_produce_rolls_only_after_the_flush_that_flush_messages_demands(path):
    partition = due_to_roll(path, flush_messages=1)
    await path.table.rolls.save_epochs([partition])
    async with trio.open_nursery() as nursery:
        for _ in range(2 * ATTEMPTS_MAX):
            nursery.start_soon(completed, begin(path, 0))
        await trio.testing.wait_all_tasks_blocked()
        assert base_offsets(partition) == [0]
        flush(partition.log)
        partition.flushed(2)
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()  # they wait for their own flush
    assert (base_offsets(partition), partition.log_end_offset) == ([0, 2], 2 + 2 * ATTEMPTS_MAX)


async def test_batches_that_still_fit_do_not_keep_a_larger_one_from_rolling(path):
    config = LogConfig(segment_bytes=1000, segment_index_bytes=4096, flush_messages=1)
    partition = path.add("t", 0, config=config)
    partition.append(batch(bytes(500)), NOW_MS, Origin.CLIENT)
    large = request_for.produce("t", batch(bytes(500)), acks=1)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(completed, produce.handle(large, path.context(0, 12)))
        await trio.testing.wait_all_tasks_blocked()
        plan = begin_flush(partition.log)
        nursery.start_soon(completed, begin(path, 0))  # it would need one more flush
        await trio.testing.wait_all_tasks_blocked()
        plan.run()
        finish_flush(partition.log, plan)
        partition.flushed(plan.end_offset)
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()  # they wait for their own flush
    assert (base_offsets(partition), partition.log_end_offset) == ([0, 1], 3)


def test_a_marker_syncs_what_flush_messages_demands_before_it_rolls(path):
    partition = due_to_roll(path, flush_messages=1)
    partition.append(transactional(0, EARLIER_MS), NOW_MS, Origin.CLIENT)
    finished = partition.log.segments.active.file.path
    assert path.disk.has_unsynced_bytes(finished)
    abort(partition)
    assert base_offsets(partition) == [0, 3]
    assert not path.disk.has_unsynced_bytes(finished)


def test_a_roll_that_a_test_asks_for_syncs_what_flush_messages_demands_first(path):
    partition = due_to_roll(path, flush_messages=1)
    finished = partition.log.segments.active.file.path
    assert path.disk.has_unsynced_bytes(finished)
    ageing._roll(partition, NOW_MS)
    assert base_offsets(partition) == [0, 2]
    assert not path.disk.has_unsynced_bytes(finished)


async def test_a_batch_whose_transaction_ends_before_the_roll_is_refused(path):
    partition = due_to_roll(path)
    partition.append(transactional(0, EARLIER_MS), NOW_MS, Origin.CLIENT)
    request = request_for.produce("t", transactional(1, NOW_MS), transactional_id="x")
    waiting = produce.handle(request, path.context(0, 11))
    abort(partition)
    assert await outcomes(waiting) == [(ErrorCode.INVALID_TXN_STATE, -1)]


async def test_a_retry_that_waits_for_the_same_roll_is_stored_once(path):
    partition = due_to_roll(path)
    requests = [request_for.produce("t", batch(b"v", producer=(1, 0, 0))) for _ in range(2)]
    waiting = [produce.handle(each, path.context(0, 12)) for each in requests]
    assert [await outcomes(each) for each in waiting] == [[(0, 2)], [(0, 2)]]
    assert partition.log_end_offset == 3


@pytest.mark.parametrize(
    ("isr", "error"), [([1, 2], ErrorCode.REQUEST_TIMED_OUT), ([1], ErrorCode.NOT_ENOUGH_REPLICAS)]
)
async def test_a_batch_that_rolls_is_not_acknowledged_without_its_follower(
    path, isr, error, autojump_clock
):
    partition = due_to_roll(path, min_insync_replicas=2)
    state = partition_state(1, (1, 2), leader_epoch=7)
    partition.apply(state)
    waiting = begin(path, 0, acks=-1)
    partition.apply(replace(state, isr=isr, partition_epoch=1))
    assert await outcomes(waiting) == [(error, -1)]


async def test_an_exception_while_epochs_are_saved_fails_only_that_batch(path, monkeypatch):
    def fail(end_offset):
        raise KeyError(end_offset)

    partitions = [due_to_roll(path, index) for index in (0, 1)]
    monkeypatch.setattr(partitions[0].log.epochs, "begin_flush", fail)
    assert await outcomes(begin(path, 0, 1)) == [(ErrorCode.KAFKA_STORAGE_ERROR, -1), (0, 2)]
    assert list(map(base_offsets, partitions)) == [[0], [0, 2]]


def test_a_logs_only_epoch_is_saved_before_a_roll_if_the_file_still_has_others(path):
    partition = due_to_roll(path)
    flush(partition.log)
    replicate(partition, 2, EARLIER_MS)
    increment_log_start_offset(partition.log, 2)
    assert partition.log.epochs.entries == [(7, 2)]
    with pytest.raises(RollDue):
        replicate(partition, 3, NOW_MS)


def test_a_follower_that_a_full_disk_leaves_behind_a_gap_waits_for_the_sync_of_that_end(path):
    config = LogConfig(segment_ms=SEGMENT_MS, segment_index_bytes=4096, flush_messages=1)
    partition = path.add("t", 0, config=config)
    replicate(partition, 0, EARLIER_MS)
    flush(partition.log, NOW_MS)
    partition.flushing = None
    path.disk.fail_next("append", errno.ENOSPC, ".log")
    with pytest.raises(DiskFull):
        replicate(partition, 7, NOW_MS)
    assert (partition.log_end_offset, partition.flushing.held_from) == (7, 1)
