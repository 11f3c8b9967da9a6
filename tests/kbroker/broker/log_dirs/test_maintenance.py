"""Periodic log maintenance: retention, removal of deleted files, flushes, and checkpoints."""

import errno
import random
from itertools import pairwise

import pytest
import trio
import trio.testing

from kbroker.broker.log_dirs.maintenance import Maintenance
from kbroker.broker.partitions.follower_writes import append_fetched
from kbroker.config import BrokerConfig
from kbroker.storage.append_origin import Origin
from kbroker.storage.checkpoint.checkpoint_files import read_offsets
from kbroker.storage.log.flush import flush
from kbroker.turns import driver
from kbroker.turns.driver import ORDINARY_LOGS, Turns
from tests.kbroker.broker.handlers.data_path import batch, partition_state
from tests.kbroker.broker.partitions.topic_logs import (
    TopicLogs,
    let_time_pass_until,
    new_topic_logs,
)

HOUR_MS = 3_600_000
SMALL_SEGMENTS = {"internal.segment.bytes": "600"}


@pytest.mark.parametrize(
    ("overrides", "kept"),
    [
        ({"retention.ms": "-1"}, 5),
        ({"retention.ms": str(HOUR_MS)}, 1),
        ({"retention.ms": "-1", "retention.bytes": "1100"}, 3),
        ({"retention.ms": str(HOUR_MS), "cleanup.policy": "compact"}, 5),
    ],
    ids=["for ever", "by time", "by size", "not deleting"],
)
async def test_retention_deletes_segments_by_time_or_size_but_not_from_a_compacted_log(
    overrides: dict[str, str], kept: int
) -> None:
    rig = await new_topic_logs({**SMALL_SEGMENTS, **overrides})
    if "compact" not in overrides.values():
        rig.append(10)
    else:
        rig = await new_topic_logs(SMALL_SEGMENTS)
        rig.append(10)
        rig.partition.log.update_config(
            type(rig.partition.log.config)(
                cleanup_policy=frozenset(("compact",)), retention_ms=HOUR_MS
            )
        )
    assert len(rig.files(".log")) == 5
    rig.clock.now_ms += 2 * HOUR_MS
    await rig.maintenance.delete_old_segments()
    assert len(rig.files(".log")) == kept


async def test_retention_rolls_a_follower_only_after_the_flush_that_flush_messages_demands():
    rig = await new_topic_logs({"flush.messages": "1", "retention.ms": str(HOUR_MS)})
    partition = rig.partition
    partition.apply(partition_state(2, (1, 2), leader_epoch=7))
    append_fetched(partition, batch(b"committed without this replica"), 1, 0, rig.clock.now_ms)
    rig.clock.now_ms += 2 * HOUR_MS
    await rig.maintenance.delete_old_segments()
    assert (partition.high_watermark, rig.files(".log")) == (1, [f"{0:020}.log"])
    flush(partition.log)
    partition.flushed(1)
    await rig.maintenance.delete_old_segments()
    assert rig.files(".log") == [f"{1:020}.log"]


@pytest.mark.parametrize("high_watermark", [1, 2])
async def test_retention_during_a_flush_deletes_the_segments_that_are_flushed_and_committed(
    high_watermark,
):
    rig = await new_topic_logs({"flush.messages": "1", "retention.ms": str(HOUR_MS)})
    partition = rig.partition
    partition.apply(partition_state(2, (1, 2), leader_epoch=7))
    for offset in range(3):
        flush(partition.log)
        partition.flushed(offset)
        partition.log.roll(rig.clock.now_ms)
        records = memoryview(offset.to_bytes(8) + batch(b"v")[8:])
        append_fetched(partition, records, high_watermark, 0, rig.clock.now_ms)
    assert partition.flushing.held_from == 2
    rig.clock.now_ms += 2 * HOUR_MS
    await rig.maintenance.delete_old_segments()
    assert partition.log_start_offset == high_watermark


async def test_deleted_segment_files_are_removed_after_file_delete_delay_ms(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = await new_topic_logs(
        {**SMALL_SEGMENTS, "retention.ms": "1000", "file.delete.delay.ms": "60000"}
    )
    rig.append(10)
    rig.clock.now_ms += 5000
    await nursery.start(rig.flusher.run)
    await rig.maintenance.delete_old_segments()
    assert rig.files(".deleted")
    await nursery.start(rig.maintenance.run)
    await trio.sleep(3)
    assert rig.files(".deleted")
    rig.clock.now_ms += 60_000
    await let_time_pass_until(lambda: rig.files(".deleted") == [])


async def test_a_deleted_topics_directory_is_renamed_and_removed_after_the_delay(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = await new_topic_logs({})
    rig.append(1)
    await rig.remove_topic()
    assert rig.table.get("t", 0) is None
    names = [name for name in rig.disk.list_dir("/data") if name.startswith("t-0")]
    assert len(names) == 1
    assert names[0].endswith("-delete")
    await nursery.start(rig.maintenance.run)
    rig.clock.now_ms += 61_000
    await let_time_pass_until(lambda: not rig.disk.exists(f"/data/{names[0]}"))


async def test_a_log_is_flushed_after_flush_ms(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = await new_topic_logs({"flush.ms": "5000"})
    rig.config = BrokerConfig({"log.flush.scheduler.interval.ms": "1000"})
    maintenance = Maintenance(
        rig.table, rig.store, rig.config, rig.clock, rig.flusher.request, trio.lowlevel.checkpoint
    )
    await nursery.start(rig.flusher.run)
    await nursery.start(maintenance.run)
    rig.append(3)
    await trio.sleep(2)
    assert rig.partition.log.unflushed_records == 3
    rig.clock.now_ms += 6000
    await let_time_pass_until(lambda: rig.partition.log.unflushed_records == 0)


async def test_offset_checkpoints_are_written_only_when_an_offset_has_changed(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = await new_topic_logs({})
    await nursery.start(rig.flusher.run)
    await nursery.start(rig.maintenance.run)
    rig.append(3)
    rig.flusher.request(rig.partition)
    moved, flushed = (
        f"/data/{name}-offset-checkpoint" for name in ("replication", "recovery-point")
    )
    await let_time_pass_until(lambda: read_offsets(rig.disk, moved) == {("t", 0): 3})
    await let_time_pass_until(lambda: read_offsets(rig.disk, flushed).get(("t", 0), 0) > 0)
    await let_time_pass_until(lambda: rig.disk.exists("/data/log-start-offset-checkpoint"))
    calls = rig.disk.calls
    await trio.sleep(70)
    assert rig.disk.calls == calls


@pytest.mark.slow
async def test_building_a_large_checkpoint_yields_to_other_tasks(
    nursery: trio.Nursery, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kbroker.broker.log_dirs.maintenance.ENTRIES_A_STEP", 10)
    monkeypatch.setattr(Turns, "is_over", lambda _: True)
    rig = TopicLogs()
    await rig.add_topic(100)
    for partition in rig.table:
        partition.append(batch(b"x"), rig.clock.now_ms, Origin.CLIENT)
    left = []

    async def look() -> None:
        while rig.store.unsaved_high_watermarks:
            left.append(len(rig.store.unsaved_high_watermarks))
            await trio.lowlevel.checkpoint()

    assert len(rig.store.unsaved_high_watermarks) == 100
    nursery.start_soon(look)
    await nursery.start(rig.maintenance.run)
    path = "/data/replication-offset-checkpoint"
    await let_time_pass_until(lambda: len(read_offsets(rig.disk, path)) == 100)
    steps = [before - after for before, after in pairwise([*left, 0])]
    assert max(steps) <= 20  # tasks take turns in any order


async def test_applying_a_large_metadata_delta_yields_to_other_tasks(nursery, monkeypatch):
    rig = TopicLogs()
    monkeypatch.setattr(driver, "current_time", lambda: len(rig.table) * 0.0005)
    sizes = []

    async def look() -> None:
        while len(rig.table) < 100:
            sizes.append(len(rig.table))
            await trio.lowlevel.checkpoint()

    nursery.start_soon(look)
    await rig.add_topic(100)
    assert len(rig.table) == 100
    assert sizes == sorted(sizes)
    # Tasks take turns in any order, so one may have two before the other has its next.
    steps = [after - before for before, after in pairwise([*sizes, 100])]
    assert max(steps) <= 2 * ORDINARY_LOGS


async def test_a_metadata_delta_is_applied_completely_even_if_the_task_is_cancelled() -> None:
    rig = TopicLogs()
    with trio.CancelScope() as scope:
        scope.cancel()
        await rig.add_topic(100)
    assert len(rig.table) == 100
    with trio.CancelScope() as scope:
        scope.cancel()
        await rig.remove_topic()
    assert len(rig.table) == 0
    names = [name for name in rig.disk.list_dir("/data") if name.startswith("t-")]
    assert len(names) == 100
    assert all(name.endswith("-delete") for name in names)


async def test_a_topic_deletion_is_made_durable_with_one_directory_sync() -> None:
    rig = TopicLogs()
    await rig.add_topic(100)
    rig.disk.fsync_dir("/")
    rig.disk.fsync_dir("/data")
    calls = rig.disk.calls
    await rig.remove_topic()
    assert rig.disk.calls - calls == 100 + 1  # a rename each, one sync for all
    rig.disk.power_loss(random.Random(3))
    names = [name for name in rig.disk.list_dir("/data") if name.startswith("t-")]
    assert len(names) == 100
    assert all(name.endswith("-delete") for name in names)


async def test_a_failed_directory_sync_in_a_topic_deletion_is_reported_for_a_disk_check() -> None:
    rig = await new_topic_logs({})
    rig.disk.fail_next("fsync_dir", path_part="/data")
    await rig.remove_topic()
    assert rig.store.failures.take() == {"/data"}
    assert rig.table.get("t", 0) is None


async def test_a_failed_high_watermark_checkpoint_is_retried_without_a_further_change(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = await new_topic_logs({})
    await nursery.start(rig.maintenance.run)
    rig.append(3)
    rig.disk.fail_next("append", errno.ENOSPC, "replication-offset-checkpoint")
    path = "/data/replication-offset-checkpoint"
    await let_time_pass_until(lambda: read_offsets(rig.disk, path) == {("t", 0): 3})


async def test_partitions_that_hit_a_full_disk_are_opened_once_space_is_freed(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = TopicLogs()
    rig.disk.capacity = 0
    await rig.add_topic(100)
    assert len(rig.table) == 0
    calls = rig.disk.calls
    await rig.publisher.open_awaiting_space(rig.cluster.image)
    some = rig.disk.calls - calls
    assert len(rig.table) == 0
    rig.disk.capacity = None
    await rig.publisher.open_awaiting_space(rig.cluster.image)
    assert len(rig.table) == 100
    assert some < (rig.disk.calls - calls) / 3  # the first attempt gave up early


async def test_the_retention_check_runs_again_after_its_interval(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = await new_topic_logs({**SMALL_SEGMENTS, "retention.ms": str(HOUR_MS)})
    await nursery.start(rig.maintenance.run)
    await trio.sleep(60)
    rig.append(10)
    rig.clock.now_ms += 2 * HOUR_MS
    assert len(rig.files(".log")) == 5
    await trio.sleep(rig.config.log_retention_check_interval_ms / 1000)
    assert len(rig.files(".log")) == 1


async def test_an_io_error_during_retention_takes_the_log_offline_and_reports_its_directory() -> (
    None
):
    rig = await new_topic_logs({**SMALL_SEGMENTS, "retention.ms": str(HOUR_MS)})
    rig.append(10)
    rig.clock.now_ms += 2 * HOUR_MS
    rig.disk.fail_next("rename", errno.EIO, "t-0/")
    await rig.maintenance.delete_old_segments()
    assert rig.partition.offline
    assert rig.store.failures.take() == {"/data"}
    assert rig.partition.log.is_offline


async def test_idle_producers_expire_after_producer_id_expiration_ms(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = await new_topic_logs({})
    await nursery.start(rig.maintenance.run)
    now_ms = rig.clock.now_ms
    rig.partition.append(batch(b"x", producer=(7, 0, 0)), now_ms, Origin.CLIENT)
    rig.clock.now_ms += rig.config.producer_id_expiration_ms - 1000
    await trio.sleep(rig.config.producer_id_expiration_check_interval_ms / 1000 + 1)
    assert list(rig.partition.log.producers.producers) == [7]
    rig.clock.now_ms += 2000
    await trio.sleep(rig.config.producer_id_expiration_check_interval_ms / 1000 + 1)
    assert list(rig.partition.log.producers.producers) == []


@pytest.mark.parametrize(("logs", "producers", "removed_max"), [(100, 1, 4), (1, 100, 40)])
async def test_expiring_many_producers_yields_to_other_tasks(
    logs: int,
    producers: int,
    removed_max: int,
    autojump_clock: trio.testing.MockClock,
    nursery: trio.Nursery,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("kbroker.storage.producer.state.ENTRIES_A_STEP", 10)
    monkeypatch.setattr(Turns, "is_over", lambda _: True)
    rig = TopicLogs()
    await rig.add_topic(logs)
    for partition in rig.table:
        for producer_id in range(producers):
            sent = batch(b"x", producer=(producer_id, 0, 0))
            partition.append(sent, rig.clock.now_ms, Origin.CLIENT)
    rig.clock.now_ms += 2 * rig.config.producer_id_expiration_ms
    await nursery.start(rig.maintenance.run)

    def known() -> int:
        return sum(len(partition.log.producers.producers) for partition in rig.table)

    assert known() == 100
    await trio.sleep(rig.config.producer_id_expiration_check_interval_ms / 1000)
    left = [100]
    for _ in range(1000):  # time stands still meanwhile
        await trio.lowlevel.checkpoint()
        left.append(known())
    assert left[-1] == 0
    steps = [before - after for before, after in pairwise(left)]
    assert max(steps) <= removed_max  # tasks take turns in any order


@pytest.mark.parametrize(
    ("error", "suspects"), [(errno.EIO, True), (errno.ENOSPC, False)], ids=["broken", "full"]
)
async def test_a_checkpoint_io_error_triggers_a_disk_check_but_a_full_disk_does_not(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery, error: int, suspects: bool
) -> None:
    rig = await new_topic_logs({})
    rig.disk.fail_next("append", error, "replication-offset-checkpoint")
    rig.append(1)
    await nursery.start(rig.maintenance.run)
    path = "/data/replication-offset-checkpoint"
    await let_time_pass_until(lambda: read_offsets(rig.disk, path) == {("t", 0): 1})
    reported = rig.store.failures.take()
    assert bool(reported) == suspects
    assert all(each.startswith("/data") for each in reported)


async def test_a_high_watermark_that_moved_is_in_the_next_checkpoint() -> None:
    rig = await new_topic_logs({})
    rig.append(3)
    for write in rig.store.high_watermark_checkpoints():
        write()
    assert read_offsets(rig.disk, "/data/replication-offset-checkpoint") == {("t", 0): 3}
    assert rig.store.high_watermark_checkpoints() == []


async def test_a_topic_that_is_deleted_during_a_retention_pass_is_no_disk_error(caplog) -> None:
    rig = await new_topic_logs({})
    rig.append(1)
    listed = list(rig.table)  # as by a pass that has begun
    await rig.remove_topic()

    await Maintenance(
        listed, rig.store, rig.config, rig.clock, rig.flusher.request, trio.lowlevel.checkpoint
    ).delete_old_segments()

    assert "was deleted" not in caplog.text
    assert not listed[0].offline
