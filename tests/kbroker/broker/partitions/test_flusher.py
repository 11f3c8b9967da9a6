"""Background log flushes: their effect on the high watermark, and their failures."""

import errno
import math
from functools import partial
from random import Random
from typing import TYPE_CHECKING

import outcome
import pytest
import trio
import trio.testing

from kbroker.broker.partitions import flusher
from kbroker.broker.server.purgatory import Purgatory
from kbroker.common import threads
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.storage.append_origin import Origin
from kbroker.storage.checkpoint.checkpoint_files import has_clean_shutdown
from kbroker.storage.disk.flush_plan import FlushPlan
from kbroker.storage.errors import DiskError, OutOfDescriptors
from kbroker.storage.log.follower_append import append_assigned
from kbroker.system.files import together
from tests.kbroker.broker.broker_parts import NOW_MS, new_directory
from tests.kbroker.broker.handlers.data_path import batch
from tests.kbroker.broker.partitions.topic_logs import let_time_pass_until

from .topic_logs import TopicLogs, new_topic_logs

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.storage.log.unified_log import Log

AT_EACH = {"flush.messages": "1"}


def copy_of(rig: TopicLogs) -> Log:
    """Return an unsynced copy of the partition's log in another directory."""
    partition = rig.partition
    directory = new_directory(rig.disk, "/other")
    future = directory.open_future(
        "t", 0, partition.log.config, now_ms=NOW_MS, topic_id=partition.topic_id
    )
    for each in partition.log.batches(0):
        append_assigned(future, each, leader_epoch=-1, now_ms=NOW_MS, origin=Origin.REPLICATION)
    return future


async def test_a_flush_requested_before_the_flusher_starts_runs_when_it_does(
    nursery: trio.Nursery,
) -> None:
    rig = await new_topic_logs(AT_EACH)
    rig.append(2)
    await trio.testing.wait_all_tasks_blocked()
    assert rig.partition.high_watermark == 0
    await nursery.start(rig.flusher.run)
    await let_time_pass_until(lambda: rig.partition.high_watermark == 2)
    assert rig.partition.log.recovery_point == 2
    rig.append(1)
    await let_time_pass_until(lambda: rig.partition.high_watermark == 3)


async def test_a_failed_fsync_takes_the_partition_offline_for_good(nursery: trio.Nursery) -> None:
    """A later successful fsync would not prove that the earlier data is on disk."""
    rig = await new_topic_logs(AT_EACH)
    await nursery.start(rig.flusher.run)
    rig.disk.fail_next("fsync")
    rig.append(1)
    with trio.fail_after(TIMEOUT_S):
        while not rig.partition.offline:
            await trio.lowlevel.checkpoint()
    with pytest.raises(DiskError, match="t-0"):
        rig.append(1)
    rig.flusher.request(rig.partition)
    await trio.testing.wait_all_tasks_blocked()
    assert rig.partition.high_watermark == 0
    await rig.store.close(1)
    assert not has_clean_shutdown(rig.disk, "/data")


async def test_a_removed_partition_is_not_flushed(nursery: trio.Nursery) -> None:
    rig = await new_topic_logs(AT_EACH)
    rig.append(1)
    partition = rig.partition
    partition.remove()
    calls = rig.disk.calls
    await nursery.start(rig.flusher.run)
    await trio.testing.wait_all_tasks_blocked()
    assert (rig.disk.calls, partition.log.recovery_point) == (calls, 0)


async def test_a_flush_without_a_free_descriptor_closes_other_files_and_retries(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = await new_topic_logs(AT_EACH)
    await rig.add_topic([1])
    other = rig.table.leader("t", 1)
    other.append(batch(b"x"), NOW_MS, Origin.CLIENT)
    assert other.log.segments.active.is_open
    await nursery.start(rig.flusher.run)
    await let_time_pass_until(lambda: other.high_watermark == 1)
    rig.disk.fail_next("fsync", errno.EMFILE)
    rig.append(1)
    await let_time_pass_until(lambda: rig.partition.high_watermark == 1)
    assert not other.log.segments.active.is_open  # it was asked to release its descriptors
    assert rig.partition.log.recovery_point == 1


EPOCHS = "/t-0/leader-epoch-checkpoint"


async def test_a_leader_epoch_checkpoint_that_hits_a_full_disk_is_retried_with_backoff(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = await new_topic_logs(AT_EACH)
    await nursery.start(rig.flusher.run)
    for _ in range(12):
        rig.disk.fail_next("append", errno.ENOSPC, EPOCHS)
    rig.append(1)
    await trio.sleep(0.1 * (2**6 - 1) + 6 * 5 - 0.05)  # twelve pauses, of 5 s at most
    assert rig.partition.high_watermark == 0
    await trio.sleep(0.1)
    await let_time_pass_until(lambda: rig.partition.high_watermark == 1)
    assert not rig.partition.offline
    rig.disk.power_loss(Random(1))
    assert rig.disk.read_file(f"/data{EPOCHS}").split() == [b"0", b"1", b"7", b"0"]  # epoch 7


async def test_an_fsync_that_fails_with_enospc_takes_the_log_offline(nursery: trio.Nursery) -> None:
    """The written data may be lost, as with quotas or network file systems."""
    rig = await new_topic_logs(AT_EACH)
    await nursery.start(rig.flusher.run)
    rig.disk.fail_next("fsync", errno.ENOSPC, ".log")
    rig.append(1)
    await let_time_pass_until(lambda: rig.partition.offline)
    assert rig.partition.log.is_offline
    assert rig.partition.high_watermark == 0


@pytest.mark.parametrize("gets_any", [False, True])
async def test_a_shutdown_with_a_flush_waiting_for_descriptors_is_clean_only_if_it_gets_them(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery, gets_any: bool
) -> None:
    rig = await new_topic_logs(AT_EACH)
    await nursery.start(rig.flusher.run)
    for _ in range(1000):
        rig.disk.fail_next("fsync", errno.EMFILE, "/t-0/")
    rig.append(1)
    await trio.sleep(1)
    assert rig.partition.high_watermark == 0
    nursery.cancel_scope.cancel()
    with trio.CancelScope(shield=True):
        await trio.testing.wait_all_tasks_blocked()
        if gets_any:
            rig.disk.forget_failures()
            await rig.store.close(1)
        else:
            with pytest.raises(OutOfDescriptors):
                await rig.store.close(1)
    assert has_clean_shutdown(rig.disk, "/data") is gets_any


async def test_shutdown_completes_the_work_of_a_cancelled_flush(nursery: trio.Nursery) -> None:
    rig = await new_topic_logs({})
    rig.append(1)
    log = rig.partition.log
    log.roll(NOW_MS)
    rig.append(1)
    snapshot = "/data/t-0/00000000000000000001.snapshot"
    content = rig.disk.read_file(snapshot)
    assert content
    await nursery.start(rig.flusher.run)
    nursery.cancel_scope.cancel()
    rig.flusher.request(rig.partition)
    with trio.CancelScope(shield=True):
        await trio.testing.wait_all_tasks_blocked()
        assert log.recovery_point == 0
        await rig.store.close(1)
    assert has_clean_shutdown(rig.disk, "/data")
    rig.disk.power_loss(Random(1))
    assert "00000000000000000001.log" in rig.disk.list_dir("/data/t-0")
    assert rig.disk.read_file(snapshot) == content


@pytest.mark.parametrize("fails", [False, True])
@pytest.mark.parametrize("overrides", [AT_EACH, {}], ids=["somebody waits", "nobody waits"])
async def test_a_log_that_moves_during_a_flush_is_flushed_again_in_its_new_directory(
    autojump_clock: trio.testing.MockClock,
    nursery: trio.Nursery,
    overrides: dict[str, str],
    fails: bool,
) -> None:
    rig = await new_topic_logs(overrides)
    await nursery.start(rig.flusher.run)
    rig.append(1)
    log = "/data/t-0/00000000000000000000.log"
    gate = rig.disk.hold_syncs(log)
    rig.flusher.request(rig.partition)
    await trio.sleep(0.01)  # virtual time stands still until the thread is held
    committed = rig.partition.high_watermark
    rig.partition.replace_log(copy_of(rig))
    if fails:
        rig.disk.fail_next("fsync", path_part=log)
    rig.disk.fail_next("fsync", errno.EMFILE, "/other/")
    gate.set()
    await trio.sleep(0.05)
    assert rig.partition.high_watermark == committed == (0 if overrides else 1)
    await let_time_pass_until(lambda: rig.partition.log.recovery_point == 1)
    await let_time_pass_until(lambda: rig.partition.high_watermark == 1)
    assert not rig.partition.offline


@pytest.fixture
def started(monkeypatch: pytest.MonkeyPatch) -> list[Callable[[], None]]:
    """Replace the flusher's threads with calls that run a flush and its callback."""
    calls = []

    def start(function, done):
        calls.append(lambda: done(outcome.capture(function)))

    monkeypatch.setattr(threads, "start", start)
    return calls


async def test_a_turns_appends_share_a_thread_that_starts_in_that_turn(started, nursery):
    rig, purgatory = await new_topic_logs(AT_EACH), Purgatory(nursery)
    await nursery.start(rig.flusher.run)
    rig.flusher.serve(purgatory)
    purgatory.call_then_complete_due(rig.append, 3)
    started.pop()()
    assert (rig.partition.high_watermark, started) == (3, [])


class Waiting:
    """A response that waits for the high watermark to rise, and its connection."""

    deadline_s, result = math.inf, None
    is_due = is_sent = False

    def progress(self, appended_bytes):
        self.is_due = True
        self.on_change()

    def try_complete(self, is_expired):
        return True

    def resume(self, result, now_s):
        return partial(setattr, self, "is_sent", True)


async def test_the_end_of_a_flush_sends_its_responses_and_starts_the_next_one(started, nursery):
    rig, purgatory, waiting = await new_topic_logs(AT_EACH), Purgatory(nursery), Waiting()
    await nursery.start(rig.flusher.run)
    rig.flusher.serve(purgatory)
    purgatory.add(waiting, waiting)
    rig.partition.add_listener(waiting)
    for _ in range(2):
        purgatory.call_then_complete_due(rig.append, 1)
    started.pop()()
    assert waiting.is_sent
    started.pop()()
    assert rig.partition.high_watermark == 2


@pytest.mark.parametrize("limited", ["threads", "address space", "open files"])
async def test_flushes_beyond_the_limit_wait_for_a_thread_in_order(
    started, nursery, monkeypatch, limited
):
    if limited == "threads":
        monkeypatch.setattr(flusher, "FLUSH_THREADS_MAX", 2)
    elif limited == "address space":
        monkeypatch.setattr(together, "address_space_limit", lambda: 128 << 20)
    else:
        monkeypatch.setattr(together, "descriptor_limit", lambda: 32)
    rig = TopicLogs()
    await rig.add_topic(4, AT_EACH)
    await nursery.start(rig.flusher.run)
    partitions = [rig.table.leader("t", index) for index in range(4)]
    for partition in partitions:
        partition.append(batch(b"x"), NOW_MS, Origin.CLIENT)
    running = []
    for partition in partitions:
        await trio.testing.wait_all_tasks_blocked()
        running.append(len(started))
        started.pop(0)()
        assert partition.high_watermark == 1
    assert running == [2, 2, 2, 1]


async def test_a_flush_that_gets_no_thread_is_retried(autojump_clock, nursery, monkeypatch):
    def refuse(function, done):
        raise RuntimeError("can't start new thread")

    rig = await new_topic_logs(AT_EACH)
    await nursery.start(rig.flusher.run)
    with monkeypatch.context() as patch:
        patch.setattr(threads, "start", refuse)
        rig.append(1)
        await trio.sleep(1)
    assert (rig.partition.high_watermark, rig.partition.offline) == (0, False)
    await let_time_pass_until(lambda: rig.partition.high_watermark == 1)
    rig.disk.power_loss(Random(1))
    assert rig.disk.size("/data/t-0/partition.metadata")


async def test_a_cancelled_flusher_waits_for_its_threads(started, nursery):
    rig, scope, ended = await new_topic_logs(AT_EACH), trio.CancelScope(), trio.Event()

    async def run():
        with scope:
            await rig.flusher.run()
        ended.set()

    rig.append(1)
    nursery.start_soon(run)
    await trio.testing.wait_all_tasks_blocked()
    scope.cancel()
    await trio.testing.wait_all_tasks_blocked()
    assert not ended.is_set()
    started.pop()()
    await ended.wait()
    assert rig.partition.log.recovery_point == 1


async def test_a_broken_invariant_at_the_end_of_a_flush_ends_the_flusher(monkeypatch):
    rig = await new_topic_logs(AT_EACH)
    monkeypatch.setattr(FlushPlan, "run", lambda plan: None)
    rig.append(1)
    with pytest.RaisesGroup(pytest.RaisesExc(AssertionError, match="after it has run")):
        await rig.flusher.run()
