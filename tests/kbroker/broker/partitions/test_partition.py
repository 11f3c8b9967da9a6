"""A local replica: its high watermark, leader epochs, and file descriptors."""

import errno
from typing import TYPE_CHECKING

import pytest

from kbroker.broker.partitions.deletion import delete_records
from kbroker.broker.partitions.follower_writes import append_fetched
from kbroker.broker.partitions.partition import Partition
from kbroker.storage import file_names
from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import DiskError, OffsetOutOfRange, OutOfDescriptors
from kbroker.storage.log.flush import begin_flush, finish_flush
from kbroker.storage.log.truncation import truncate_to
from kbroker.wire.errors import ErrorCode, RequestError
from tests.kbroker.broker.broker_parts import NOW_MS, Isrs
from tests.kbroker.broker.cluster_image import NODE_ID, topic_id
from tests.kbroker.broker.handlers.data_path import DataPath, batch, partition_state
from tests.storage.logs import abort_of, assigned, batch_of

from .topic_logs import TopicLogs, begin_transaction, end_transaction, new_topic_logs

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("leader_epoch", [0, 1, 5])
def test_a_single_replica_leader_starts_with_its_high_watermark_at_the_log_end(
    tmp_path: Path, leader_epoch: int
) -> None:
    """The checkpoint of the high watermark lags behind."""
    path = DataPath(tmp_path)
    before = path.add("t", leader_epoch=leader_epoch)
    before.append(batch(b"x", b"y"), NOW_MS, Origin.CLIENT)
    state = partition_state(NODE_ID, leader_epoch=leader_epoch)
    store = path.services.log_store
    store.unsaved_high_watermarks.clear()
    partition = Partition(
        "t", 0, topic_id("t"), before.log, state, NODE_ID, 1, lambda each: None, store, Isrs()
    )
    assert (partition.high_watermark, store.unsaved_high_watermarks) == (2, {partition: None})
    partition.apply(partition_state(NODE_ID, leader_epoch=leader_epoch + 1))
    assert partition.log.epochs.end_offset_for(leader_epoch, 2) == (leader_epoch, 2)
    assert partition.log.epochs.end_offset_for(leader_epoch + 1, 2) == (leader_epoch + 1, 2)


async def test_a_completed_transaction_stops_being_unstable_without_a_consumer_reading_it() -> None:
    rig = TopicLogs()
    await rig.add_topic(1)
    begin_transaction(rig.partition)
    producers = rig.partition.log.producers
    assert producers.first_unstable_offset == 0
    end_transaction(rig.partition)
    assert producers.first_unstable_offset is None

    content = rig.partition.read_local(0, 10_000)
    assert content is not None
    other = TopicLogs()
    await other.add_topic(1)
    follower = other.partition
    follower.apply(partition_state(NODE_ID + 1, leader_epoch=follower.leader_epoch + 1))
    append_fetched(follower, memoryview(content.read()), 1, 0, NOW_MS)
    assert follower.log.producers.first_unstable_offset == 0
    append_fetched(follower, memoryview(b""), 2, 0, NOW_MS)
    assert follower.log.producers.first_unstable_offset is None


async def test_a_leader_whose_log_is_shorter_at_its_first_use_lowers_its_high_watermark() -> None:
    rig = await new_topic_logs({})
    partition, log = rig.partition, rig.partition.log
    rig.append(4)
    partition.apply(partition_state(NODE_ID, (NODE_ID,), leader_epoch=8))
    log.segments.active.truncate_to(2, NOW_MS)
    log.is_tail_known, log.loaded_producers = False, None  # as after a clean stop
    assert (partition.last_stable_offset, partition.high_watermark) == (2, 2)
    assert log.epochs.entries[-1] == (8, 2)
    rig.append(1)
    assert (partition.high_watermark, partition.is_behind) == (3, False)


async def test_a_flush_from_before_a_truncation_commits_nothing_after_it() -> None:
    """Two elections happen during one slow fsync."""
    rig = await new_topic_logs({"flush.messages": "1"})
    partition, log = rig.partition, rig.partition.log
    rig.append(5)
    slow = begin_flush(log)
    partition.apply(partition_state(NODE_ID + 1, (NODE_ID, NODE_ID + 1), leader_epoch=8))
    truncate_to(log, 2, NOW_MS)
    append_fetched(partition, memoryview(assigned((2, 1, 8))), 0, 0, NOW_MS)
    slow.run()
    finish_flush(log, slow)
    partition.flushed(slow.end_offset)
    state = partition_state(NODE_ID, (NODE_ID, NODE_ID + 1), leader_epoch=9)
    state.isr = [NODE_ID]
    partition.apply(state)
    assert (partition.high_watermark, log.log_end_offset) == (0, 3)
    now = begin_flush(log)
    now.run()
    finish_flush(log, now)
    partition.flushed(now.end_offset)
    assert partition.high_watermark == 3


async def test_a_read_without_a_free_descriptor_closes_the_files_of_another_log() -> None:
    rig = TopicLogs()
    await rig.add_topic(2)
    other = rig.table.get("t", 1)
    assert other is not None
    for each in (rig.partition, other):
        each.append(batch(b"x"), NOW_MS, Origin.CLIENT)
    rig.partition.log.segments.active.release()
    rig.disk.fail_next("open", errno.EMFILE, "/t-0/")
    assert rig.partition.read(0, 1000, 0, min_one=True).records is not None
    assert not other.log.segments.active.is_open


@pytest.mark.parametrize("config", [{}, {"message.timestamp.type": "LogAppendTime"}])
@pytest.mark.parametrize("operation", ["open", "create"])
async def test_an_append_without_a_free_descriptor_closes_another_logs_files(
    operation: str, config: dict[str, str]
) -> None:
    """The retry must succeed although the batch already has an offset, normally an error."""
    rig = TopicLogs()
    await rig.add_topic(2, config)
    other = rig.table.get("t", 1)
    assert other is not None
    other.append(batch(b"x"), NOW_MS, Origin.CLIENT)
    rig.partition.log.segments.active.release()
    rig.disk.fail_next(operation, errno.EMFILE, "/t-0/")  # the second creates its time index
    for offset in range(2):
        assert rig.partition.append(batch(b"y"), NOW_MS, Origin.CLIENT).last_offset == offset
    assert not other.log.segments.active.is_open


@pytest.mark.parametrize(
    ("operation", "file"),
    [("open", file_names.LOG), ("create", file_names.TIME_INDEX), ("create", file_names.TXN_INDEX)],
)
async def test_a_follower_append_without_a_free_descriptor_closes_other_files(
    operation: str, file: str
) -> None:
    rig = TopicLogs()
    await rig.add_topic(2)
    other = rig.table.get("t", 1)
    assert other is not None
    other.append(batch(b"x"), NOW_MS, Origin.CLIENT)
    follower = rig.partition
    follower.apply(partition_state(NODE_ID + 1, leader_epoch=follower.leader_epoch + 1))
    follower.log.segments.active.release()
    rig.disk.fail_next(operation, errno.EMFILE, file)
    fetched = batch_of(producer_id=7, sequence=0, is_transactional=True), abort_of(7, base_offset=1)
    append_fetched(follower, memoryview(b"".join(fetched)), 1, 0, NOW_MS)
    assert follower.log_end_offset == 2
    assert len(follower.log.segments.active.indexes.txn.records()) == 1
    assert not other.log.segments.active.is_open


async def test_loading_producer_state_without_a_free_descriptor_closes_other_files() -> None:
    rig = TopicLogs()
    await rig.add_topic(2)
    other = rig.table.get("t", 1)
    assert other is not None
    rig.partition.append(batch(b"x"), NOW_MS, Origin.CLIENT)
    log = rig.partition.log
    log.is_tail_known = False
    for offset in (1, 2):
        other.append(batch(b"x"), NOW_MS, Origin.CLIENT)
        log.segments.active.release()
        log.loaded_producers = None
        rig.disk.fail_next("open", errno.EMFILE, "/t-0/")
        assert rig.partition.append(batch(b"y"), NOW_MS, Origin.CLIENT).last_offset == offset


async def test_an_append_without_any_descriptor_fails_and_may_be_tried_again() -> None:
    rig = TopicLogs()
    await rig.add_topic(1)
    rig.partition.append(batch(b"x"), NOW_MS, Origin.CLIENT)
    rig.partition.log.segments.active.release()
    rig.disk.fail_next("open", errno.EMFILE, "/t-0/")
    with pytest.raises(OutOfDescriptors):
        rig.partition.append(batch(b"y"), NOW_MS, Origin.CLIENT)
    assert rig.partition.append(batch(b"y"), NOW_MS, Origin.CLIENT).last_offset == 1


async def test_delete_records_fails_cleanly_without_a_free_descriptor_and_can_be_retried() -> None:
    """The first access to a log after a start opens its files."""
    rig = TopicLogs()
    await rig.add_topic(1)
    rig.append(2)
    log = rig.partition.log
    log.segments.active.release()
    log.loaded_producers = None
    rig.disk.fail_next("open", errno.EMFILE, "/t-0/")
    with pytest.raises(OutOfDescriptors):
        delete_records(rig.partition, 1)
    assert (rig.partition.offline, log.log_start_offset) == (False, 0)
    assert delete_records(rig.partition, 1).watermark == 1
    assert log.log_start_offset == 1


async def test_a_disk_failure_in_delete_records_takes_the_partition_offline() -> None:
    rig = await new_topic_logs({})
    rig.append(2)
    partition = rig.partition
    partition.log.segments.active.release()
    partition.log.loaded_producers = None
    rig.disk.fail_next("open", errno.EIO, "/t-0/")
    with pytest.raises(DiskError):
        delete_records(partition, 1)
    assert partition.offline


async def test_delete_records_never_deletes_beyond_the_high_watermark() -> None:
    rig = await new_topic_logs({})
    rig.append(1)
    rig.partition.apply(partition_state(NODE_ID, (NODE_ID, 2), leader_epoch=8))
    rig.append(1)  # the follower lacks it
    with pytest.raises(OffsetOutOfRange):
        delete_records(rig.partition, 2)
    delete_records(rig.partition, -1)
    assert rig.partition.log_start_offset == 1


async def test_delete_records_is_refused_for_a_compacted_topic_unless_it_also_deletes() -> None:
    compacted = await new_topic_logs({"cleanup.policy": "compact"})
    with pytest.raises(RequestError) as raised:
        delete_records(compacted.partition, 0)
    assert raised.value.code is ErrorCode.POLICY_VIOLATION
    both = await new_topic_logs({"cleanup.policy": "compact,delete"})
    assert delete_records(both.partition, 0).outcome is ErrorCode.NONE
