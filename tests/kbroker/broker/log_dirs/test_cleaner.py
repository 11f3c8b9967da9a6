"""Compaction on a whole broker."""

import time
from typing import TYPE_CHECKING

import pytest
import trio
import trio.testing

from kbroker.broker.log_dirs.cleaner import Idleness
from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import until
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.append_origin import Origin
from kbroker.storage.checkpoint.checkpoint_files import read_offsets
from kbroker.storage.log.truncation import truncate_to
from kbroker.storage.record.batch import HEADER, batches, records
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.offset_commit import (
    OffsetCommitResponse,
)
from tests.kbroker.broker.context import COMPACTED, NOW_MS, SETTINGS, TrioClock, pass_time
from tests.kbroker.broker.log_dirs.cleaners import cleaner_of
from tests.kbroker.broker.partitions.topic_logs import new_topic_logs
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.broker import DATA, Machine
from tests.storage.compacting import left

if TYPE_CHECKING:
    from kbroker.storage.log_dir.log_dir import LogDir
    from tests.sim.simulator.broker import Client

EAGER = {**SETTINGS, **COMPACTED, "log.index.size.max.bytes": "4096"}
CHECKPOINT = f"{DATA}/cleaner-offset-checkpoint"


async def write(client: Client, topic: str, count: int = 8) -> None:
    """Produce records with the same key, of a size that fits two in a segment."""
    for _ in range(count):
        batch = build_batch([NewRecord(NOW_MS, b"key", bytes(400_000))])
        assert (await client.produce(topic, batch))[0] is ErrorCode.NONE


async def offsets(client: Client, topic: str) -> list[int]:
    found: list[int] = []
    while True:
        content = memoryview(await client.fetch(topic, found[-1] + 1 if found else 0))
        if not content:
            return found
        found += [record.offset for _, batch in batches(content) for record in records(batch)]


async def test_a_corrupt_log_is_reported_as_uncleanable_and_other_logs_are_compacted(
    autojump_clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    machine = Machine()
    topics = (TopicSpec("damaged", 1), TopicSpec("whole", 1))
    async with machine.broker(*topics, settings=EAGER, clock=TrioClock()) as client:
        await write(client, "damaged")
        path = f"{DATA}/damaged-0/{0:020}.log"
        machine.disk.open(path).write_at(HEADER + 100, b"damage")
        await write(client, "whole")
        await pass_time(20)
        assert await offsets(client, "whole") == [5, 6, 7]
        assert (await client.produce("damaged", build_batch([NewRecord(NOW_MS, b"k", b"")])))[
            1
        ] == 8
    told = [
        message for message in caplog.messages if "is suspended until the next start" in message
    ]
    assert len(told) == 1
    assert "damaged-0" in told[0]


async def test_a_truncated_segment_does_not_crash_the_compaction_lag_check(
    autojump_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    settings = {
        **EAGER,
        "log.cleaner.min.cleanable.ratio": "1",
        "log.cleaner.max.compaction.lag.ms": "5000",
    }
    topics = (TopicSpec("damaged", 1), TopicSpec("whole", 1))
    async with machine.broker(*topics, settings=settings, clock=TrioClock()) as client:
        await write(client, "damaged")
        await write(client, "whole")
    machine.disk.open(f"{DATA}/damaged-0/{0:020}.log").truncate(300_000)
    async with machine.broker(settings=settings, clock=TrioClock()) as client:
        await pass_time(20)
        assert await offsets(client, "whole") == [5, 6, 7]


@pytest.mark.parametrize("turns", range(1, 6))
async def test_a_deleted_key_does_not_reappear_after_a_truncation_during_compaction(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery, turns: int
) -> None:
    """The cleaner selects the log before the truncation, and starts cleaning after it."""
    rig = await new_topic_logs(
        {
            "cleanup.policy": "compact",
            "delete.retention.ms": "0",
            "internal.segment.bytes": "1000",
            "min.cleanable.dirty.ratio": "0",
        }
    )
    partition = rig.partition

    def append(key: bytes, *values: bytes | None) -> None:
        for value in values:
            records = bytearray(build_batch([NewRecord(NOW_MS, key, value)]))
            partition.append(memoryview(records), NOW_MS, Origin.COORDINATOR)

    append(b"other", *9 * [bytes(400)])
    await nursery.start(rig.flusher.run)
    nursery.start_soon(cleaner_of(rig).run)
    for _ in range(turns):
        await trio.lowlevel.checkpoint()
    truncate_to(partition.log, 5, NOW_MS)
    for _ in range(3):
        await trio.lowlevel.checkpoint()
    append(b"deleted", b"value", None)
    for _ in range(4):
        append(b"other", *9 * [bytes(400)])
        await pass_time(20)
    kept = [record for batch in partition.log.batches(0) for record in records(batch)]
    assert {record.key for record in kept} == {b"other"}


async def test_segments_that_roll_while_the_recovery_point_is_stored_are_not_compacted_yet(
    nursery: trio.Nursery, monkeypatch: pytest.MonkeyPatch
) -> None:
    rig = await new_topic_logs({"cleanup.policy": "compact", "internal.segment.bytes": "1000"})
    partition, write_checkpoints = rig.partition, rig.store.write_offset_checkpoints

    def append() -> None:
        for _ in range(5):
            batch = bytearray(build_batch([NewRecord(NOW_MS, b"key", bytes(400))]))
            partition.append(memoryview(batch), NOW_MS, Origin.COORDINATOR)

    async def write_and_append(directory: LogDir) -> None:
        await write_checkpoints(directory)
        append()

    append()
    monkeypatch.setattr(rig.store, "write_offset_checkpoints", write_and_append)
    await nursery.start(rig.flusher.run)
    cleaner = cleaner_of(rig)
    assert await cleaner.clean_now(partition, is_forced=True)
    assert (partition.log.cleaned_to, partition.log.segments.active.base_offset) == (4, 8)


async def test_a_running_compaction_removes_no_tombstone_once_a_replica_is_added(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    configs = {"cleanup.policy": "compact", "delete.retention.ms": "0"}
    rig = await new_topic_logs({**configs, "internal.segment.bytes": "1000"})
    partition, cleaner = rig.partition, cleaner_of(rig)
    for key, value in ((b"deleted", None), (b"a", bytes(600)), (b"b", bytes(600))):
        batch = build_batch([NewRecord(NOW_MS, key, value)])
        partition.append(memoryview(batch), NOW_MS, Origin.COORDINATOR)
    await nursery.start(rig.flusher.run)
    assert await cleaner.clean_now(partition, is_forced=True)  # which sets the delete horizon

    async def add_replica() -> None:
        while partition.log.swapped_in is None:
            await trio.lowlevel.checkpoint()
        partition.replicas = [*partition.replicas, 2]

    # That loop stops virtual time, and at time 0 even the pause of an unlimited rate is not 0.
    await trio.sleep(1)
    nursery.start_soon(add_replica)
    assert not await cleaner.clean_now(partition, is_forced=True)
    assert await cleaner.clean_now(partition, is_forced=True)
    assert left(partition.log) == [0, 1, 2]


async def test_compaction_continues_in_its_thread_while_the_broker_is_idle(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """This runs in real time, because the event loop never sleeps on a jumping clock."""
    told: list[bool] = []
    lasts = Idleness.lasts

    def noted(idleness: Idleness, done_bytes: int) -> bool:
        """Wait for the event loop to become idle, because this thread may be ahead of it."""
        began = time.monotonic()
        while not lasts(idleness, 0) and time.monotonic() < began + 1:
            time.sleep(0.001)
        told.append(lasts(idleness, done_bytes))
        return told[-1]

    monkeypatch.setattr(Idleness, "lasts", noted)
    settings = {**EAGER, "log.cleaner.backoff.ms": "10"}
    async with Machine().broker(TopicSpec("t", 1), settings=settings) as client:
        await write(client, "t")

        async def is_compacted() -> bool:
            return await offsets(client, "t") == [5, 6, 7]

        await until_async(is_compacted, interval_s=0.05)
    assert any(told)


@pytest.mark.parametrize(
    ("rate", "bytes_max"), [(None, 4 << 20), ("1000000", 256 << 10)], ids=["any rate", "slow"]
)
async def test_the_cleaner_io_rate_limits_the_size_of_a_compaction_step(
    monkeypatch: pytest.MonkeyPatch,
    autojump_clock: trio.testing.MockClock,
    rate: str | None,
    bytes_max: int,
) -> None:
    """A larger step would keep others from using the disk."""
    steps: set[int] = set()
    add = trio.lowlevel.add_instrument

    def noted(idleness: Idleness) -> None:
        steps.add(idleness.bytes_max)
        add(idleness)

    monkeypatch.setattr(trio.lowlevel, "add_instrument", noted)
    settings = EAGER | ({} if rate is None else {"log.cleaner.io.max.bytes.per.second": rate})
    async with Machine().broker(TopicSpec("t", 1), settings=settings, clock=TrioClock()) as client:
        await write(client, "t")
        await pass_time(20)
        assert await offsets(client, "t") == [5, 6, 7]
    assert steps == {bytes_max}


async def test_compaction_resumes_from_its_checkpoint_after_a_restart(
    autojump_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1), settings=EAGER, clock=TrioClock()) as client:
        await write(client, "t")
        await pass_time(10)
    assert read_offsets(machine.disk, CHECKPOINT) == {("t", 0): 6}
    assert machine.disk.size(f"{DATA}/t-0/{0:020}.log") == 0
    async with machine.broker(settings=EAGER, clock=TrioClock()) as client:
        assert await offsets(client, "t") == [5, 6, 7]
        await write(client, "t", 3)
        await pass_time(10)
        assert await offsets(client, "t") == [9, 10]
    assert read_offsets(machine.disk, CHECKPOINT) == {("t", 0): 10}


async def test_compaction_keeps_the_offsets_topic_small(
    autojump_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    settings = {
        **EAGER,
        "offsets.topic.num.partitions": "1",
        "offsets.topic.segment.bytes": "1048576",
        "offset.metadata.max.bytes": "100000",
    }
    async with machine.broker(TopicSpec("t", 1), settings=settings, clock=TrioClock()) as client:
        await client.call(
            FindCoordinatorRequest(coordinator_keys=["g"]), FindCoordinatorResponse, 4
        )
        sizes = []
        for offset in range(1, 241):
            request = request_for.commit("g", "t", {0: offset}, metadata="m" * 30_000)
            answer = await client.call(request, OffsetCommitResponse, 8)
            assert answer.topics[0].partitions[0].error_code == 0
            if offset % 60 == 0:
                await pass_time(5)
                folder = f"{DATA}/__consumer_offsets-0"
                logs = [name for name in machine.disk.list_dir(folder) if name.endswith(".log")]
                sizes.append(sum(machine.disk.size(f"{folder}/{name}") for name in logs))
        assert max(sizes) < 3_000_000


async def test_a_compaction_step_continues_only_while_the_loop_is_idle_and_within_its_size() -> (
    None
):
    idleness = Idleness(bytes_max=100)
    is_spinning = trio.Event()

    async def spin() -> None:
        is_spinning.set()
        while True:
            await trio.lowlevel.checkpoint()

    def lasts(done_bytes: int) -> bool:
        """Poll for a while, because the loop falls asleep shortly after the thread starts."""
        for _ in range(100):
            if idleness.lasts(done_bytes):
                return True
            time.sleep(0.001)
        return False

    trio.lowlevel.add_instrument(idleness)
    try:
        await trio.to_thread.run_sync(until, lambda: idleness.lasts(99), "the loop is not idle")
        assert not await trio.to_thread.run_sync(lasts, 100)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(spin)
            await is_spinning.wait()
            assert not await trio.to_thread.run_sync(lasts, 99)
            nursery.cancel_scope.cancel()
    finally:
        trio.lowlevel.remove_instrument(idleness)
