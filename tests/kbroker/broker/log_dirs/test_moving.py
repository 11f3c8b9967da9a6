"""Partitions of a whole broker move to another directory, while they are used and over crashes."""

import os
import random

import pytest
import trio
import trio.testing

from kbroker.broker.node.errors import BrokerStopped, StartupError
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.checkpoint.checkpoint_files import RECOVERY_POINT_CHECKPOINT, read_offsets
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from tests.kbroker.broker.broker_requests import one
from tests.kbroker.broker.context import NOW_MS, TrioClock, pass_time
from tests.kit.seeds import slow_after_first
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.broker import DATA, ConnectionEnded
from tests.sim.simulator.disk import PowerLoss

from .two_dirs import (
    OTHER,
    Admin,
    TwoDirs,
    create,
    delete_before,
    elsewhere,
    has_begun,
    has_copied,
    has_no_room,
    set_rate,
)

CRASH_SEEDS = int(os.environ.get("KBROKER_CRASH_SEEDS", "25"))


async def test_a_replica_moves_between_directories_under_load_without_losing_records() -> None:
    machine = TwoDirs()
    written: list[bytes | None] = []
    async with machine.two(TopicSpec("t", 1, {"internal.segment.bytes": "3000"})) as admin:
        for turn in range(6):
            for i in range(30):
                written.append(b"%d %d" % (turn, i) + bytes(200))
                assert await admin.produce("t", written[-1] or b"") is ErrorCode.NONE
            target = elsewhere(machine, "t")
            assert await admin.move(target, "t") is ErrorCode.NONE
            while machine.holders("t") != [target]:
                written.append(b"meanwhile %d" % len(written))
                assert await admin.produce("t", written[-1] or b"") is ErrorCode.NONE
                assert (await admin.values("t", len(written) - 1)) == written[-1:]
                await trio.sleep(0.001)  # the threads that copy need the interpreter too
            assert await admin.values("t") == written
            await admin.moved(target, "t")
            assert await admin.leader("t") == 1
    async with machine.two() as admin:
        assert await admin.values("t") == written


async def test_a_move_is_described_as_a_future_replica_and_can_be_cancelled() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1)) as admin:
        for i in range(20):
            await admin.produce("t", b"%d" % i + bytes(1000))
        home, target = machine.holders("t")[0], elsewhere(machine, "t")
        await set_rate(admin, 1000)
        assert await admin.move(target, "t") is ErrorCode.NONE
        await until_async(lambda: has_begun(admin, target))
        found = await admin.lies("t")
        assert not found[home].is_future_key
        assert found[home].offset_lag == 0
        assert found[target].is_future_key
        assert 0 < found[target].offset_lag < 20
        # a repeated request leaves the move running
        assert await admin.move(target, "t") is ErrorCode.NONE
        assert await admin.move(home, "t") is ErrorCode.NONE
        assert list(await admin.lies("t")) == [home]
        assert machine.holders("t", mark="-future") == []
        assert machine.holders("t", mark="-delete") == [target]
        await set_rate(admin, None)
        assert await admin.move(target, "t") is ErrorCode.NONE
        await admin.moved(target, "t")
        assert len(await admin.values("t")) == 20


async def is_called(machine: TwoDirs, call: str, since: int) -> bool:
    return any(line.endswith(call) for line in machine.disk.trace[since:])


async def test_a_future_log_does_not_inherit_an_old_recovery_point_in_its_directory() -> None:
    """The checkpoint still has the log that moved away, but nothing of the new copy is synced."""
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1)) as admin:
        for _ in range(20):
            await admin.produce("t", bytes(1000))
        home, other = machine.holders("t")[0], elsewhere(machine, "t")
    checkpoint = f"{home}/{RECOVERY_POINT_CHECKPOINT}"
    assert read_offsets(machine.disk, checkpoint)["t", 0] > 10
    async with machine.two() as admin:
        await admin.move(other, "t")
        await admin.moved(other, "t")
        assert read_offsets(machine.disk, checkpoint)["t", 0] > 10
        await set_rate(admin, 1000)
        await admin.move(home, "t")
        await until_async(lambda: has_begun(admin, home))
        assert read_offsets(machine.disk, checkpoint).get(("t", 0), 0) == 0


@pytest.mark.parametrize("seed", range(6))
async def test_a_cancelled_move_does_not_resume_after_a_power_loss(seed: int) -> None:
    machine = TwoDirs(seed)
    home = target = ""
    reached = False

    async def live() -> None:
        nonlocal home, target, reached
        async with machine.two(TopicSpec("t", 1)) as admin:
            for _ in range(20):
                await admin.produce("t", bytes(1000))
            home, target = machine.holders("t")[0], elsewhere(machine, "t")
            await set_rate(admin, 1000)
            await admin.move(target, "t")
            await until_async(lambda: has_begun(admin, target))
            done = len(machine.disk.trace)
            assert await admin.move(home, "t") is ErrorCode.NONE
            await until_async(lambda: is_called(machine, f"fsync_dir {target}", done))
            reached = True
            machine.disk.crash_at = machine.disk.calls + 1
            await admin.client.call(*create("u", 1))

    with pytest.raises((PowerLoss, BaseExceptionGroup)):
        await live()
    assert reached
    machine.disk.power_loss(random.Random(seed))
    machine.disk.crash_at = None
    async with machine.two() as admin:
        assert machine.holders("t", mark="-future") == []
        assert list(await admin.lies("t")) == [home]


async def test_a_topic_can_be_deleted_and_recreated_during_a_log_directory_move() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1)) as admin:
        for _ in range(20):
            await admin.produce("t", bytes(1000))
        await set_rate(admin, 1000)
        await admin.move(elsewhere(machine, "t"), "t")
        await admin.produce("t", bytes(1000))
        assert await admin.delete("t") is ErrorCode.NONE
        assert machine.holders("t") == machine.holders("t", mark="-future") == []
        await admin.client.call(*create("t", 1))
        assert await admin.values("t") == []
        assert await admin.produce("t", b"new") is ErrorCode.NONE


@pytest.mark.parametrize("clean", [True, False])
async def test_a_log_directory_move_resumes_after_a_restart(clean: bool) -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1)) as admin:
        for i in range(20):
            await admin.produce("t", b"%d" % i + bytes(1000))
        target = elsewhere(machine, "t")
        await set_rate(admin, 4000)
        await admin.move(target, "t")
        await until_async(lambda: has_begun(admin, target))
        assert machine.holders("t", mark="-future") == [target]
        await set_rate(admin, None) if not clean else None
    if not clean:
        for directory in (DATA, OTHER):
            machine.disk.unlink(f"{directory}/.kafka_cleanshutdown")
    async with machine.two() as admin:
        await set_rate(admin, None)
        await admin.moved(target, "t")
        assert len(await admin.values("t")) == 20
        assert machine.holders("t", mark="-future") == []


@pytest.mark.slow
@pytest.mark.parametrize("policy", ["delete", "compact"])
async def test_a_segment_that_a_future_log_lost_in_a_power_loss_is_copied_again(
    policy: str,
) -> None:
    machine = TwoDirs()
    configs = {
        "cleanup.policy": policy,
        "internal.segment.bytes": "3000",
        "min.compaction.lag.ms": str(10**10),
    }
    async with machine.two(TopicSpec("t", 1, configs)) as admin:
        for i in range(20):
            await admin.produce("t", b"%d" % i + bytes(1000))
        target = elsewhere(machine, "t")
        await set_rate(admin, 4000)
        await admin.move(target, "t")
        await until_async(lambda: has_copied(admin, target, 9000))
    for directory in (DATA, OTHER):
        machine.disk.unlink(f"{directory}/.kafka_cleanshutdown")
    machine.disk.unlink(f"{target}/{RECOVERY_POINT_CHECKPOINT}")  # nothing of the copy was synced
    (copy,) = [name for name in machine.disk.list_dir(target) if name.endswith("-future")]
    logs = [name for name in machine.disk.list_dir(f"{target}/{copy}") if name.endswith(".log")]
    machine.disk.open(f"{target}/{copy}/{sorted(logs)[1]}").truncate(0)
    async with machine.two() as admin:
        await set_rate(admin, None)
        await admin.moved(target, "t")
        assert len(await admin.values("t")) == 20


async def test_records_deleted_during_a_move_stay_deleted() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1, {"internal.segment.bytes": "3000"})) as admin:
        for i in range(30):
            await admin.produce("t", b"%d" % i + bytes(300))
        home, target = machine.holders("t")[0], elsewhere(machine, "t")
        await delete_before(admin, 5)
        await set_rate(admin, 2000)
        await admin.move(target, "t")
        await until_async(lambda: has_begun(admin, target))
        await delete_before(admin, 7)
        await delete_before(admin, 22)
        await set_rate(admin, None)
        await admin.moved(target, "t")
        assert await admin.start_offset("t") == 22
        assert len(await admin.values("t", 22)) == 8
        assert machine.holders("t", mark="-delete") == [home]
    async with machine.two() as admin:
        assert await admin.start_offset("t") == 22


async def test_a_move_finishes_if_retention_deletes_segments_after_a_clean_restart(
    autojump_clock: trio.testing.MockClock,
) -> None:
    autojump_clock.rate = 1e-6  # or the throttle could never sleep off a rounding error
    machine = TwoDirs()
    topic = TopicSpec("t", 1, {"internal.segment.bytes": "3000", "retention.ms": "20000"})
    async with machine.two(topic, clock=TrioClock()) as admin:
        # The second segment expires just after the log's retention has deleted the first.
        for later_ms in [0] * 2 + [5000] * 2 + [500_000] * 20:
            batch = build_batch([NewRecord(NOW_MS + later_ms, None, bytes(1000))])
            await admin.client.produce("t", batch)
        target = elsewhere(machine, "t")
        await set_rate(admin, 1000)
        await admin.move(target, "t")
        await until_async(lambda: has_copied(admin, target, 8000), interval_s=1)
        await set_rate(admin, 1)
    settings = {"log.initial.task.delay.ms": str(round((22 - trio.current_time()) * 1000))}
    async with machine.two(settings=settings, clock=TrioClock()) as admin:
        await pass_time(25)
        assert await admin.start_offset("t") == 2
        await set_rate(admin, None)
        await admin.moved(target, "t")
        assert len(await admin.values("t", 2)) == 22
        assert f"{0:020}.log" not in machine.disk.list_dir(f"{target}/t-0")


async def test_a_key_deleted_during_a_move_stays_deleted_after_compaction(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """Compaction must wait, or the copy could keep a value and miss its later tombstone."""
    machine = TwoDirs()
    configs = {
        "cleanup.policy": "compact",
        "delete.retention.ms": "0",
        "internal.segment.bytes": "3000",
        "min.cleanable.dirty.ratio": "0.01",
    }
    settings = {"log.cleaner.backoff.ms": "1000"}
    async with machine.two(
        TopicSpec("t", 1, configs), settings=settings, clock=TrioClock()
    ) as admin:

        async def write(key: bytes, value: bytes | None) -> None:
            batch = build_batch([NewRecord(NOW_MS, key, value)])
            assert (await admin.client.produce("t", batch))[0] is ErrorCode.NONE

        await write(b"key", b"deleted" + bytes(1000))
        for i in range(20):
            await write(b"%d" % i, bytes(1000))
        target = elsewhere(machine, "t")
        await set_rate(admin, 100)
        await admin.move(target, "t")
        await until_async(lambda: has_begun(admin, target))
        await write(b"key", None)
        for _ in range(3):
            for _ in range(4):
                await write(b"other", bytes(1000))
            await pass_time(5)
        await set_rate(admin, None)
        await admin.moved(target, "t")
        await pass_time(5)
        assert not any(value and value.startswith(b"deleted") for value in await admin.values("t"))


async def test_idempotent_producer_state_survives_a_log_directory_move() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1)) as admin:
        given = await admin.client.call(
            InitProducerIdRequest(transactional_id=None), InitProducerIdResponse, 5
        )
        producer = (given.producer_id, given.producer_epoch)
        for i in range(5):
            await admin.client.produce("t", one(b"%d" % i, (*producer, i)))
        await delete_before(admin, 5)  # only the producer state is left
        target = elsewhere(machine, "t")
        await admin.move(target, "t")
        await admin.moved(target, "t")
        again = await admin.client.produce("t", one(b"4", (*producer, 4)))
        assert again == (ErrorCode.NONE, 4)
        gap = await admin.client.produce("t", one(b"7", (*producer, 7)))
        assert gap[0] is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
        assert await admin.client.produce("t", one(b"5", (*producer, 5))) == (ErrorCode.NONE, 5)


async def test_a_move_to_a_full_disk_waits_and_completes_once_space_is_freed() -> None:
    machine = TwoDirs()
    settings = {"replica.fetch.backoff.ms": "10"}
    async with machine.two(TopicSpec("t", 1), settings=settings) as admin:
        for i in range(30):
            await admin.produce("t", b"%d" % i + bytes(2000))
        home, target = machine.holders("t")[0], elsewhere(machine, "t")
        machine.disk.limit(target, machine.disk.used(target) + 30_000)
        await admin.move(target, "t")
        await until_async(lambda: has_no_room(machine, target))
        assert await admin.produce("t", b"the old one serves") is ErrorCode.NONE
        assert not (await admin.lies("t"))[home].is_future_key
        machine.disk.limit(target, None)
        await admin.moved(target, "t")
        assert len(await admin.values("t")) == 31


@pytest.mark.parametrize("seed", slow_after_first(range(CRASH_SEEDS)))
async def test_a_power_loss_during_a_move_loses_no_acknowledged_record(seed: int) -> None:
    """Each record must be there once and in order, and the partition in one directory."""
    machine = TwoDirs(seed)
    rng = random.Random(seed)
    acknowledged: list[bytes] = []
    spec = TopicSpec("t", 1, {"flush.messages": "1", "internal.segment.bytes": "2000"})
    for life in range(4):
        ends: list[BaseException] = []
        try:
            async with machine.two(spec) as admin:
                found = await admin.values("t")
                assert found[: len(acknowledged)] == acknowledged
                acknowledged = [each or b"" for each in found]
                for number in range(60):
                    if number == (life == 0):  # at least one record is written
                        machine.disk.crash_at = machine.disk.calls + rng.randrange(5, 160)
                    value = b"%d" % len(acknowledged) + bytes(rng.randrange(300))
                    code, offset = await admin.client.produce("t", one(value))
                    if machine.disk.has_no_power:
                        break  # no client would have received this response
                    assert (code, offset) == (ErrorCode.NONE, len(acknowledged))
                    acknowledged.append(value)
                    if number % 10 == 3:
                        await admin.move(rng.choice((DATA, OTHER)), "t")
        except* (PowerLoss, ConnectionEnded, StartupError, BrokerStopped) as ended:
            ends.append(ended)
        assert machine.disk.has_no_power, ends
        machine.disk.power_loss(rng)
    async with machine.two() as admin:
        found = await admin.values("t")
        assert acknowledged
        assert found[: len(acknowledged)] == acknowledged
        assert len(found) <= len(acknowledged) + 1
        await until_async(lambda: is_settled(machine, admin))


async def is_settled(machine: TwoDirs, admin: Admin) -> bool:
    assert len(machine.holders("t")) <= 1
    return len(await admin.lies("t")) == 1 and machine.holders("t", mark="-future") == []
