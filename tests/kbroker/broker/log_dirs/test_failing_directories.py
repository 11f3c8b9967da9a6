"""A log directory fails: its partitions go offline, and the others stay online."""

import errno
import logging

import pytest
import trio
import trio.testing

from kbroker.broker.node.errors import BrokerStopped
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.errors import DiskError
from kbroker.storage.file_names import FUTURE_DIR
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.broker_requests import one
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.broker import DATA

from .two_dirs import OTHER, Admin, TwoDirs, create, elsewhere, has_begun, is_leaderless, set_rate


async def test_a_failed_log_directory_takes_only_its_own_partitions_offline() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 4)) as admin:
        for index in range(4):
            await admin.produce("t", b"%d" % index, index)
        gone = [i for i in range(4) if machine.holders("t", i) == [OTHER]]
        kept = [i for i in range(4) if i not in gone]
        machine.disk.break_down(OTHER)
        assert await admin.produce("t", b"x", gone[0]) is ErrorCode.KAFKA_STORAGE_ERROR
        await until_async(lambda: is_leaderless(admin, gone))
        for index in gone:
            assert await admin.produce("t", b"x", index) is ErrorCode.KAFKA_STORAGE_ERROR
            found = await admin.partition("t", index)
            assert found.error_code == ErrorCode.LEADER_NOT_AVAILABLE
            assert (found.leader_id, found.offline_replicas) == (-1, [1])
        for index in kept:
            assert await admin.produce("t", b"x", index) is ErrorCode.NONE
            assert (await admin.partition("t", index)).offline_replicas == []
        assert await admin.dir_errors() == {
            DATA: ErrorCode.NONE,
            OTHER: ErrorCode.KAFKA_STORAGE_ERROR,
        }
        assert await admin.move(OTHER, "t", kept[0]) is ErrorCode.KAFKA_STORAGE_ERROR
        assert await admin.move(DATA, "t", gone[0]) is ErrorCode.KAFKA_STORAGE_ERROR
        await admin.client.call(*create("u", 3))
        assert await admin.produce("u", b"x", 2) is ErrorCode.NONE
    async with machine.two() as admin:  # still broken
        assert await admin.leader("t", gone[0]) == -1
        assert await admin.produce("t", b"x", gone[0]) is ErrorCode.NOT_LEADER_OR_FOLLOWER
        assert await admin.move(DATA, "t", gone[0]) is ErrorCode.REPLICA_NOT_AVAILABLE
        assert await admin.values("t", index=kept[0]) == [b"%d" % kept[0], b"x"]
    machine.disk.mend(OTHER)
    async with machine.two() as admin:
        for index in gone:
            assert await admin.values("t", index=index) == [b"%d" % index]
            assert await admin.produce("t", b"y", index) is ErrorCode.NONE


async def test_a_new_partition_is_created_in_another_directory_if_the_first_has_just_failed() -> (
    None
):
    machine = TwoDirs()
    async with machine.two() as admin:
        machine.disk.break_down(OTHER)
        await admin.client.call(*create("t", 2))
        for index in range(2):
            assert await admin.produce("t", b"x", index) is ErrorCode.NONE
        await until_async(lambda: _is_offline(admin, OTHER))
    machine.disk.mend(OTHER)
    assert [machine.holders("t", index) for index in range(2)] == [[DATA], [DATA]]
    async with machine.two() as admin:
        assert await admin.values("t", index=1) == [b"x"]


async def _is_offline(admin: Admin, directory: str) -> bool:
    return (await admin.dir_errors())[directory] == ErrorCode.KAFKA_STORAGE_ERROR


async def test_a_directory_that_vanishes_is_noticed_without_a_write() -> None:
    machine = TwoDirs()
    settings = {"replica.high.watermark.checkpoint.interval.ms": "20"}
    async with machine.two(TopicSpec("t", 2), settings=settings) as admin:
        gone = [i for i in range(2) if machine.holders("t", i) == [OTHER]]
        machine.disk.break_down(OTHER, errno.ENOENT)
        await until_async(lambda: is_leaderless(admin, gone))


@pytest.mark.parametrize("error", [errno.EIO, errno.EROFS])
async def test_a_move_is_abandoned_when_its_target_directory_fails(
    error: int, caplog: pytest.LogCaptureFixture
) -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1)) as admin:
        if machine.holders("t") == [OTHER]:
            await admin.move(DATA, "t")
            await admin.moved(DATA, "t")
        for _ in range(20):
            await admin.produce("t", bytes(1000))
        await set_rate(admin, 1000)
        await admin.move(OTHER, "t")
        machine.disk.break_down(OTHER, error)
        await set_rate(admin, None)
        await until_async(lambda: is_home(admin))
        # DescribeLogDirs checks the disk itself, and may see the failure before the broker does.
        await until_async(lambda: is_logged(f"log directory {OTHER} is offline", caplog))
        assert await admin.produce("t", b"x") is ErrorCode.NONE
        assert len(await admin.values("t")) == 21
    machine.disk.mend(OTHER)
    async with machine.two() as admin:
        assert len(await admin.values("t")) == 21


async def is_logged(text: str, caplog: pytest.LogCaptureFixture) -> bool:
    return text in caplog.text


async def is_home(admin: Admin) -> bool:
    errors = await admin.dir_errors()
    return errors[OTHER] is ErrorCode.KAFKA_STORAGE_ERROR and list(await admin.lies("t")) == [DATA]


async def test_the_broker_stops_with_an_error_when_the_metadata_directory_fails() -> None:
    machine = TwoDirs()

    async def live() -> None:
        async with machine.two(TopicSpec("t", 2)) as admin:
            index = 0 if machine.holders("t", 0) == [DATA] else 1
            machine.disk.break_down(DATA)
            await admin.produce("t", b"x", index)
            await trio.sleep(5)

    # Either the directory watch or the quorum, which writes there, notices it first.
    with pytest.raises(BrokerStopped, match=r"metadata log|__cluster_metadata-0"):
        await live()


async def test_the_broker_stops_with_an_error_when_its_last_log_directory_fails() -> None:
    machine = TwoDirs()
    settings = {"log.dirs": OTHER, "metadata.log.dir": DATA}

    async def live() -> None:
        async with machine.broker(TopicSpec("t", 1), settings=settings) as client:
            machine.disk.break_down(OTHER)
            await client.produce("t", one(b"x"))
            await trio.sleep(5)

    with pytest.raises(BrokerStopped, match="no other log directory is left"):
        await live()


async def test_the_broker_stops_if_it_cannot_report_a_failed_directory_to_the_controller() -> None:
    machine = TwoDirs()
    settings = {"log.dir.failure.timeout.ms": "50", "broker.heartbeat.interval.ms": "20"}

    async def live() -> None:
        async with machine.two(TopicSpec("t", 2), settings=settings) as admin:
            index = 0 if machine.holders("t", 0) == [OTHER] else 1
            machine.disk.break_down(OTHER)
            machine.disk.limit(f"{DATA}/__cluster_metadata-0", 0)
            await admin.produce("t", b"x", index)
            await trio.sleep(5)

    with pytest.raises(BrokerStopped):
        await live()


@pytest.mark.parametrize("index", [0, 1])
async def test_removing_a_partitions_directory_under_the_broker_fails_only_that_partition(
    index: int,
) -> None:
    """The topic can still be deleted and recreated."""
    machine = TwoDirs()
    spec = TopicSpec("t", 2, {"internal.segment.bytes": "2000"})
    async with machine.two(spec, TopicSpec("u", 2)) as admin:
        await admin.produce("t", bytes(100), index)
        machine.disk.remove_tree(f"{machine.holders('t', index)[0]}/t-{index}")
        codes = [await admin.produce("t", bytes(1000), index) for _ in range(4)]
        assert codes[-1] is ErrorCode.KAFKA_STORAGE_ERROR  # when the next segment begins
        for other in range(2):
            assert await admin.produce("u", b"x", other) is ErrorCode.NONE
        assert await admin.produce("t", b"x", 1 - index) is ErrorCode.NONE
        assert set((await admin.dir_errors()).values()) == {ErrorCode.NONE}
        assert await admin.delete("t") is ErrorCode.NONE
        await admin.client.call(*create("t", 2))
        assert await admin.produce("t", b"x", index) is ErrorCode.NONE


async def has_move_failed(caplog):
    await trio.lowlevel.checkpoint()
    return ("kbroker.moves", logging.ERROR) in [each[:2] for each in caplog.record_tuples]


async def delete_and_create_again(machine, admin):
    assert await admin.delete("t") is ErrorCode.NONE
    assert not machine.holders("t", 0, FUTURE_DIR)
    await admin.client.call(*create("t", 1))
    assert await admin.produce("t", b"new") is ErrorCode.NONE
    assert await admin.values("t") == [b"new"]


async def test_a_topic_can_be_created_again_after_the_last_rename_of_its_move_has_failed(
    monkeypatch, caplog
):
    machine = TwoDirs()
    rename = machine.disk.rename

    def rename_unless_copy(old, new):
        if old.endswith(FUTURE_DIR) and new.endswith("/t-0"):
            raise DiskError(old, "it cannot be renamed")
        rename(old, new)

    monkeypatch.setattr(machine.disk, "rename", rename_unless_copy)
    async with machine.two(TopicSpec("t", 1)) as admin:
        await admin.produce("t", b"old")
        await admin.move(elsewhere(machine, "t"), "t")
        await until_async(lambda: has_move_failed(caplog))
        await delete_and_create_again(machine, admin)


async def test_a_topic_can_be_created_again_after_its_log_has_failed_during_a_move(caplog):
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1, {"internal.segment.bytes": "4000"})) as admin:
        for _ in range(5):
            await admin.produce("t", bytes(3000))
        (source,), target = machine.holders("t"), elsewhere(machine, "t")
        await set_rate(admin, 1)
        await admin.move(target, "t")
        await until_async(lambda: has_begun(admin, target))
        machine.disk.fail_next("append", errno.EIO, f"{source}/t-0/")
        assert await admin.produce("t", b"old") is ErrorCode.KAFKA_STORAGE_ERROR
        await set_rate(admin, None)
        await until_async(lambda: has_move_failed(caplog))
        await delete_and_create_again(machine, admin)
