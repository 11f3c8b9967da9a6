"""The wait of a write belongs to the leadership in which the write was made."""

import math

import pytest
import trio
import trio.testing

from kbroker.broker.partitions.commit_queue import CommitFuture, CommitQueue
from kbroker.broker.partitions.deletion import delete_records
from kbroker.broker.partitions.follower_writes import append_fetched
from kbroker.broker.partitions.isr_upkeep import check_followers, isr_decided, note_follower_fetch
from kbroker.broker.partitions.partition import ACKS_ALL, ACKS_LEADER
from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import InvalidRecord
from kbroker.storage.log.flush import flush
from kbroker.storage.log.validator import validate
from kbroker.storage.record.builder import build_marker
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.kbroker.broker.handlers.data_path import batch, partition_state
from tests.storage.logs import assigned

from .topic_logs import TopicLogs, new_topic_logs

EPOCH = 10
LOST = ErrorCode.NOT_LEADER_OR_FOLLOWER
WRITES = {
    "acks=all": lambda to: produce(to, ACKS_ALL),
    "acks=1": lambda to: produce(to, ACKS_LEADER),
    "coordinator": lambda to: to.append_local(batch(b"x"), NOW_MS),
    "marker": lambda to: to.append_marker(
        build_marker(7, 0, is_commit=True, coordinator_epoch=0, timestamp=NOW_MS), NOW_MS, 1
    ),
    "deletion": lambda to: delete_records(to, 1),
}
each_write = pytest.mark.parametrize("write", WRITES.values(), ids=WRITES.keys())


def elect(partition, leader, epoch):
    partition.apply(partition_state(leader, (1, 2), leader_epoch=epoch))


def catch_up(partition):
    """Let the disk and the follower reach the leader."""
    end = partition.log_end_offset
    flush(partition.log)
    partition.flushed(end)
    note_follower_fetch(partition, 2, 1, end_offset=end, start_offset=partition.log_start_offset)
    assert partition.high_watermark == end


def produce(partition, acks):
    validated = validate(batch(b"x"), partition.log.config, NOW_MS, Origin.CLIENT)
    appended = partition.append_validated(validated, NOW_MS, None)
    return partition.acks_future(appended, acks)


async def listen(nursery, wait, heard):
    """Start a task that appends the result of `wait` to `heard`."""

    async def hear():
        heard.append(await wait.result(math.inf))

    nursery.start_soon(hear)
    await trio.testing.wait_all_tasks_blocked()


@pytest.fixture
async def partition():
    """Return a leader with one committed record."""
    rig = await new_topic_logs({"flush.messages": "1"})
    rig.partition.isr_keeper.epochs = {2: 1}
    elect(rig.partition, 1, EPOCH)
    rig.append(1)
    catch_up(rig.partition)
    return rig.partition


@each_write
@pytest.mark.parametrize(
    ("elections", "outcome"),
    [
        pytest.param([(1, EPOCH + 1)], ErrorCode.NONE, id="next epoch"),
        pytest.param([(1, EPOCH + 2)], LOST, id="skipped epoch"),
        pytest.param([(2, EPOCH + 1), (1, EPOCH + 2)], LOST, id="away and back"),
    ],
)
async def test_a_pending_write_fails_if_another_broker_may_have_led_since(
    partition, write, elections, outcome, nursery
):
    early, late, heard = write(partition), write(partition), []
    await listen(nursery, early, heard)
    assert heard == []
    for leader, epoch in elections:
        elect(partition, leader, epoch)
    new = write(partition)
    catch_up(partition)
    await listen(nursery, late, heard)
    assert heard == [outcome, outcome]
    assert await late.result(math.inf) is outcome
    assert new.outcome is ErrorCode.NONE


@each_write
async def test_a_completed_write_stays_completed_after_an_election(partition, write):
    wait = write(partition)
    catch_up(partition)
    elect(partition, 2, EPOCH + 1)
    assert await wait.result(-math.inf) is ErrorCode.NONE


async def test_a_former_leaders_pending_write_is_not_completed_by_its_follower_high_watermark(
    partition,
):
    wait = partition.append_local(batch(b"x"), NOW_MS)
    elect(partition, 2, EPOCH + 1)
    append_fetched(partition, memoryview(b""), 2, 0, NOW_MS)
    assert partition.high_watermark > wait.last_offset
    assert (wait.has_succeeded, wait.outcome) == (False, LOST)


async def test_waiters_that_time_out_do_not_pile_up_or_disturb_others(autojump_clock, nursery):
    queue, heard = CommitQueue(0), []
    wait = CommitFuture(queue, 0)
    await listen(nursery, wait, heard)
    for _ in range(20):
        assert await wait.result(trio.current_time() + 1) is ErrorCode.REQUEST_TIMED_OUT
    assert len(queue) <= 2
    queue.release(1)
    await trio.testing.wait_all_tasks_blocked()
    assert heard == [ErrorCode.NONE]


async def test_a_follower_rejects_batches_with_a_newer_leader_epoch_than_its_fetch(partition):
    """A deposed leader sends them if it truncates and refills its log under a pending response."""
    elect(partition, 2, EPOCH + 1)
    with pytest.raises(InvalidRecord, match="was fetched in epoch"):
        append_fetched(partition, assigned((1, 1, EPOCH + 2)), 1, 0, NOW_MS)
    append_fetched(partition, assigned((1, 1, EPOCH + 1)), 1, 0, NOW_MS)
    assert partition.log_end_offset == 2


@pytest.mark.parametrize("offset", [1, 5], ids=["at the log end", "after a compacted gap"])
async def test_an_epoch_keeps_its_start_when_a_replica_that_led_without_writing_fetches_more_of_it(
    partition, offset
):
    before = partition.log.epochs.entries
    elect(partition, 1, EPOCH + 1)
    elect(partition, 2, EPOCH + 2)
    append_fetched(partition, assigned((offset, 1, EPOCH)), 1, 0, NOW_MS)
    assert partition.log.epochs.entries == before == [(EPOCH, 0)]


async def test_a_followers_high_watermark_does_not_pass_its_own_log_end_offset(partition):
    elect(partition, 2, EPOCH + 1)
    append_fetched(partition, assigned((1, 1, EPOCH + 1)), 9, 0, NOW_MS)
    assert (partition.high_watermark, partition.log_end_offset) == (2, 2)


async def test_a_config_change_does_not_move_a_followers_high_watermark():
    partition = (await new_topic_logs({})).partition
    elect(partition, 2, EPOCH)
    append_fetched(partition, assigned((0, 1, EPOCH)), 0, 0, NOW_MS)
    partition.reconfigure(partition.log.config)
    assert (partition.high_watermark, partition.log_end_offset) == (0, 1)


async def test_a_write_that_waits_for_more_replicas_completes_when_min_insync_replicas_is_lowered():
    rig, key = TopicLogs(), "min.insync.replicas"
    await rig.publish(rig.cluster.add_topic("t", configs={key: "2"}, replicas=(1, 2), isr=(1,)))
    wait = produce(rig.partition, ACKS_ALL)
    assert rig.partition.high_watermark == 0
    await rig.publish(rig.cluster.set_config(ResourceType.TOPIC, "t", key, "1"))
    assert wait.outcome is ErrorCode.NONE


async def test_all_replicas_commit_a_write_even_if_min_insync_replicas_asks_for_more():
    partition = (await new_topic_logs({"min.insync.replicas": "3"})).partition
    elect(partition, 1, EPOCH)
    wait = produce(partition, ACKS_ALL)
    note_follower_fetch(partition, 2, -1, end_offset=1, start_offset=0)
    assert wait.outcome is ErrorCode.NONE


async def test_a_write_completes_when_the_controller_removes_a_lagging_follower_from_the_isr(
    partition,
):
    wait = partition.append_local(batch(b"x"), NOW_MS)
    flush(partition.log)
    partition.flushed(partition.log_end_offset)
    keeper = partition.isr_keeper
    keeper.time_ms += keeper.lag_ms_max() + 1
    check_followers(partition)
    ((_, change),) = keeper.asked
    assert (change.broker_ids, wait.outcome) == ([1], None)
    isr_decided(partition, change, [1], EPOCH, change.partition_epoch + 1)
    assert wait.outcome is ErrorCode.NONE


async def test_delete_records_completes_once_the_replica_that_it_waits_for_is_fenced(partition):
    wait = delete_records(partition, 1)
    check_followers(partition)
    assert wait.outcome is None
    partition.isr_keeper.epochs.clear()
    check_followers(partition)
    assert wait.outcome is ErrorCode.NONE
