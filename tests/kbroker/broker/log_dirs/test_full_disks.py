"""A full log directory rejects writes until disk space is freed."""

import errno
import random

import pytest
import trio
import trio.testing

from kbroker.compat.kit import request_for
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.checkpoint.checkpoint_files import (
    LOG_START_OFFSET_CHECKPOINT,
    RECOVERY_POINT_CHECKPOINT,
)
from kbroker.storage.errors import DiskError
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_records import DeleteRecordsPartition, DeleteRecordsResponse
from kbroker.wire.messages.find_coordinator import (
    FindCoordinatorRequest,
    FindCoordinatorResponse,
)
from kbroker.wire.messages.offset_commit import (
    OffsetCommitResponse,
)
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchResponse,
)
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.broker import DATA

from .two_dirs import (
    OTHER,
    Admin,
    TwoDirs,
    create,
    delete_before,
    elsewhere,
    has_begun,
    has_no_room,
    is_leaderless,
    set_rate,
)


async def test_a_full_directory_rejects_only_its_own_partitions_until_space_is_freed() -> None:
    machine = TwoDirs()
    written: dict[int, list[bytes | None]] = {0: [], 1: []}
    async with machine.two(TopicSpec("t", 2, {"internal.segment.bytes": "4000"})) as admin:
        full = 0 if machine.holders("t", 0) == [OTHER] else 1
        machine.disk.limit(OTHER, machine.disk.used(OTHER) + 20_000)
        refused = 0
        for i in range(40):
            for index, values in written.items():
                value = b"%d" % i + bytes(1000)
                code = await admin.produce("t", value, index)
                if code is ErrorCode.NONE:
                    values.append(value)
                else:
                    assert (code, index) == (ErrorCode.KAFKA_STORAGE_ERROR, full)
                    refused += 1
        assert 5 < refused < 40
        assert set((await admin.dir_errors()).values()) == {ErrorCode.NONE}
        for index, values in written.items():
            assert await admin.values("t", index=index) == values
        machine.disk.limit(OTHER, None)
        assert await admin.produce("t", b"room", full) is ErrorCode.NONE
        written[full].append(b"room")
    async with machine.two() as admin:
        for index, values in written.items():
            assert await admin.values("t", index=index) == values


async def test_a_full_metadata_disk_rejects_metadata_changes_until_space_is_freed(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """Everything else is still served, and snapshots wait too."""
    machine = TwoDirs()
    settings = {"metadata.log.max.snapshot.interval.ms": "10"}
    async with machine.two(TopicSpec("t", 2), settings=settings) as admin:
        here = 0 if machine.holders("t", 0) == [OTHER] else 1
        for name in ("u", "v", "w"):
            machine.disk.limit(DATA, 0)
            for _ in range(3):
                response = await admin.client.call(*create(name, 1))
                assert response.topics[0].error_code == ErrorCode.KAFKA_STORAGE_ERROR
            assert await admin.produce("t", b"x", here) is ErrorCode.NONE
            await trio.sleep(0.03)
            machine.disk.limit(DATA, None)
            response = await admin.client.call(*create(name, 1))
            assert response.topics[0].error_code == ErrorCode.NONE
            assert await admin.produce(name, b"x") is ErrorCode.NONE
    async with machine.two() as admin:
        for name in ("u", "v", "w"):
            assert await admin.values(name) == [b"x"]


@pytest.mark.parametrize(
    ("operation", "error"), [("append", errno.ENOSPC), ("create", errno.EMFILE)]
)
async def test_a_metadata_log_sync_is_retried_after_running_out_of_space_or_descriptors(
    autojump_clock: trio.testing.MockClock, operation: str, error: int
) -> None:
    machine = TwoDirs()
    for _ in range(3):
        machine.disk.fail_next(operation, error, "__cluster_metadata-0/leader-epoch-checkpoint")
    began_s = trio.current_time()
    async with machine.two(TopicSpec("t", 1)) as admin:
        assert trio.current_time() - began_s >= 3
        assert await admin.produce("t", b"x") is ErrorCode.NONE
    machine.disk.power_loss(random.Random(1))
    async with machine.two() as admin:
        assert await admin.values("t") == [b"x"]


async def test_offset_commits_on_a_full_disk_are_rejected_and_earlier_ones_are_kept() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1), settings={"offsets.topic.num.partitions": "1"}) as it:
        await it.client.call(
            FindCoordinatorRequest(key_type=0, coordinator_keys=["g"]), FindCoordinatorResponse, 4
        )
        assert await commit(it, 1) is ErrorCode.NONE
        (home,) = machine.holders("__consumer_offsets")
        machine.disk.limit(home, machine.disk.used(home))
        assert await commit(it, 2) is ErrorCode.NOT_COORDINATOR
        assert await committed(it) == 1
        machine.disk.limit(home, None)
        assert await commit(it, 3) is ErrorCode.NONE
        target = DATA if home == OTHER else OTHER
        assert await it.move(target, "__consumer_offsets") is ErrorCode.NONE
        await it.moved(target, "__consumer_offsets")
        assert await commit(it, 4) is ErrorCode.NONE
    async with machine.two() as it:
        assert await committed(it) == 4


async def commit(admin: Admin, offset: int) -> ErrorCode:
    request = request_for.commit("g", "t", {0: offset})
    response = await admin.client.call(request, OffsetCommitResponse, 9)
    return ErrorCode(response.topics[0].partitions[0].error_code)


async def committed(admin: Admin) -> int:
    request = request_for.committed_offsets("g")
    response = await admin.client.call(request, OffsetFetchResponse, 9)
    return response.groups[0].topics[0].partitions[0].committed_offset


async def test_a_checkpoint_that_hits_a_full_disk_is_written_once_space_is_freed() -> None:
    machine = TwoDirs()
    settings = {
        "log.flush.offset.checkpoint.interval.ms": "10",
        "replica.high.watermark.checkpoint.interval.ms": "10",
    }
    async with machine.two(TopicSpec("t", 1), settings=settings) as admin:
        (home,) = machine.holders("t")
        for i in range(10):
            await admin.produce("t", b"%d" % i)
        machine.disk.limit(home, machine.disk.used(home))
        await delete_before(admin, 5, ErrorCode.KAFKA_STORAGE_ERROR)
        checkpoint = f"{home}/log-start-offset-checkpoint"

        async def is_written() -> bool:
            disk = machine.disk
            return disk.exists(checkpoint) and disk.read_file(checkpoint) == b"0\n1\nt 0 5\n"

        await until_async(lambda: has_no_room(machine, checkpoint))
        assert set((await admin.dir_errors()).values()) == {ErrorCode.NONE}
        machine.disk.limit(home, None)
        await until_async(is_written)


@pytest.mark.parametrize("full", [0, 1])
async def test_a_full_directory_fails_the_deletion_of_records_only_for_its_own_partitions(full):
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 2)) as admin:
        request = request_for.delete_records("t", 1, timeout_ms=5000)
        request.topics[0].partitions.append(DeleteRecordsPartition(partition_index=1, offset=1))
        for index in (0, 1):
            await admin.produce("t", b"x", index)
        (home,) = machine.holders("t", full)
        machine.disk.limit(home, machine.disk.used(home))
        response = await admin.client.call(request, DeleteRecordsResponse)
        machine.disk.limit(home, None)
        codes = {each.partition_index: each.error_code for each in response.topics[0].partitions}
        assert codes == {full: ErrorCode.KAFKA_STORAGE_ERROR, 1 - full: ErrorCode.NONE}
        written = machine.disk.read_file(
            f"{elsewhere(machine, 't', full)}/{LOG_START_OFFSET_CHECKPOINT}"
        )
        assert written == b"0\n1\nt %d 1\n" % (1 - full)


@pytest.mark.parametrize("ending", ["", "/"])
async def test_a_deletion_of_records_is_checkpointed_only_in_its_own_directory(ending):
    machine, settings = TwoDirs(), {"log.dirs": f"{DATA}{ending},{OTHER}{ending}"}
    async with machine.two(TopicSpec("t", 2), settings=settings) as admin:
        for index in (0, 1):
            await admin.produce("t", b"x", index)
        await delete_before(admin, 1)
        own, other = (f"{machine.holders('t', x)[0]}/{LOG_START_OFFSET_CHECKPOINT}" for x in (0, 1))
        assert machine.disk.read_file(own) == b"0\n1\nt 0 1\n"
        assert not machine.disk.exists(other)


async def test_a_partition_created_on_a_full_disk_comes_online_once_space_is_freed() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 2)) as admin:
        machine.disk.limit(OTHER, machine.disk.used(OTHER))
        await admin.client.call(*create("u", 2))
        (waiting,) = (i for i in range(2) if machine.holders("u", i) == [OTHER])
        assert await admin.produce("u", b"x", waiting) is ErrorCode.KAFKA_STORAGE_ERROR
        assert await admin.produce("u", b"x", 1 - waiting) is ErrorCode.NONE
        machine.disk.limit(OTHER, None)
        await until_async(lambda: is_there(admin, waiting))
        assert await admin.values("u", index=waiting) == [b"y"]
    async with machine.two() as admin:
        assert await admin.values("u", index=waiting) == [b"y"]


async def is_there(admin: Admin, index: int) -> bool:
    return await admin.produce("u", b"y", index) is ErrorCode.NONE


async def test_a_move_out_of_a_failed_directory_resumes_after_the_disk_is_repaired() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1)) as admin:
        if machine.holders("t") == [DATA]:
            await admin.move(OTHER, "t")
            await admin.moved(OTHER, "t")
        for i in range(20):
            await admin.produce("t", b"%d" % i + bytes(1000))
        await set_rate(admin, 2000)
        await admin.move(DATA, "t")
        await until_async(lambda: has_begun(admin, DATA))
        machine.disk.break_down(OTHER)
        await admin.produce("t", b"x")
        await until_async(lambda: is_leaderless(admin, [0]))
        assert await admin.produce("t", b"x") is ErrorCode.KAFKA_STORAGE_ERROR
    async with machine.two() as admin:
        assert await admin.produce("t", b"x") is ErrorCode.NOT_LEADER_OR_FOLLOWER
        assert [each for each in machine.disk.list_dir(DATA) if each.endswith("-future")]
    machine.disk.mend(OTHER)
    async with machine.two() as admin:
        await set_rate(admin, None)
        await admin.moved(DATA, "t")
        assert len(await admin.values("t")) == 20


async def test_a_move_whose_final_rename_fails_is_completed_at_the_next_start(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    machine = TwoDirs()
    rename = machine.disk.rename

    def fail(old: str, new: str) -> None:
        if new == f"{target}/t-0":
            raise DiskError(old, "it cannot be renamed")
        rename(old, new)

    async with machine.two(TopicSpec("t", 1)) as admin:
        for i in range(20):
            await admin.produce("t", b"%d" % i)
        target = elsewhere(machine, "t")
        monkeypatch.setattr(machine.disk, "rename", fail)
        await admin.move(target, "t")
        await until_async(lambda: is_refused(admin))
        assert machine.holders("t") == []
    monkeypatch.undo()
    async with machine.two() as admin:
        assert machine.holders("t") == [target]
        found = await admin.values("t")
        assert found[:20] == [b"%d" % i for i in range(20)]
        assert set(found[20:]) <= {b""}  # the probes that were sent before the first rejection
        assert await admin.produce("t", b"y") is ErrorCode.NONE


async def is_refused(admin: Admin) -> bool:
    return await admin.produce("t", b"") is ErrorCode.KAFKA_STORAGE_ERROR


@pytest.mark.parametrize("is_deleted", [False, True], ids=["kept", "deleted meanwhile"])
async def test_a_log_that_has_lost_its_end_waits_for_space_to_checkpoint_that(
    autojump_clock, monkeypatch, is_deleted
):
    machine = TwoDirs()
    value = bytes(3000)
    async with machine.two(TopicSpec("t", 1, {"internal.segment.bytes": "4000"})) as admin:
        for _ in range(3):
            assert await admin.produce("t", value) is ErrorCode.NONE
    (directory,) = machine.holders("t")
    machine.disk.unlink(f"{directory}/t-0/{2:020}.log")
    write_file_atomic, is_full = machine.disk.write_file_atomic, True

    def write_unless_recovery_points(path, *rest, **options):
        if is_full and path == f"{directory}/{RECOVERY_POINT_CHECKPOINT}" and machine.holders("t"):
            machine.disk.fail_next("append", errno.ENOSPC, RECOVERY_POINT_CHECKPOINT)
        write_file_atomic(path, *rest, **options)

    monkeypatch.setattr(machine.disk, "write_file_atomic", write_unless_recovery_points)
    async with machine.two() as admin:
        await trio.sleep(30)
        assert await admin.produce("t", b"x") is not ErrorCode.NONE
        if is_deleted:
            await admin.delete("t")
            assert not machine.holders("t")
            await admin.client.call(*create("t", 1))
        is_full = False
        await trio.sleep(30)
        assert await admin.produce("t", b"x") is ErrorCode.NONE
        assert await admin.values("t") == [value] * (0 if is_deleted else 2) + [b"x"]
