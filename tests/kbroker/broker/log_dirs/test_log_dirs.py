"""A broker with several log directories: partition placement, and invalid setups."""

import pytest

from kbroker.broker.node.errors import StartupError
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.checkpoint.checkpoint_files import read_meta_properties
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.broker_requests import one
from tests.sim.simulator.broker import DATA

from .two_dirs import (
    OTHER,
    Admin,
    TwoDirs,
    create,
    elsewhere,
)


async def test_new_partitions_are_spread_evenly_over_the_log_directories() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 6)):
        for directory in (DATA, OTHER):
            held = [i for i in range(6) if machine.holders("t", i) == [directory]]
            assert len(held) == 3
    metas = [read_meta_properties(machine.disk, each) for each in (DATA, OTHER)]
    assert all(meta is not None for meta in metas)
    assert len({meta.directory_id for meta in metas if meta}) == 2
    assert len({(meta.cluster_id, meta.node_id) for meta in metas if meta}) == 1


@pytest.mark.parametrize("clean", [True, False])
async def test_partitions_keep_their_log_directories_and_records_after_a_restart(
    clean: bool,
) -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 4, {"flush.messages": "1"})) as admin:
        for index in range(4):
            assert await admin.produce("t", b"%d" % index, index) is ErrorCode.NONE
        before = [machine.holders("t", index) for index in range(4)]
    if not clean:
        for directory in (DATA, OTHER):
            machine.disk.unlink(f"{directory}/.kafka_cleanshutdown")
    async with machine.two() as admin:
        assert [machine.holders("t", index) for index in range(4)] == before
        for index in range(4):
            assert await admin.leader("t", index) == 1
            assert await admin.values("t", index=index) == [b"%d" % index]
    for directory in (DATA, OTHER):
        assert ".kafka_cleanshutdown" in machine.disk.list_dir(directory)


async def test_a_log_directory_added_at_a_restart_gets_the_new_partitions() -> None:
    machine = TwoDirs()
    async with machine.broker(TopicSpec("t", 3)) as client:
        await client.produce("t", one(b"x"))
    async with machine.two(TopicSpec("u", 3)) as admin:
        assert [machine.holders("u", i) for i in range(3)] == [[OTHER]] * 3
        assert await admin.values("t") == [b"x"]


async def test_partitions_of_a_directory_dropped_from_log_dirs_have_no_leader() -> None:
    """As on Apache Kafka: the metadata still name the old directory, until the next election."""
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 2)) as admin:
        for index in range(2):
            await admin.produce("t", b"x", index)
        (lost,) = (i for i in range(2) if machine.holders("t", i) == [OTHER])
    async with machine.broker() as client:
        admin = Admin(client)
        assert await admin.leader("t", lost) == -1
        assert await admin.leader("t", 1 - lost) == 1
        assert await admin.produce("t", b"y", lost) is ErrorCode.NOT_LEADER_OR_FOLLOWER
        assert await admin.values("t", index=1 - lost) == [b"x"]
    with pytest.raises(StartupError) as refused:
        async with machine.two():
            pass
    size = machine.disk.size(f"{OTHER}/t-{lost}/{0:020}.log")
    assert f"{DATA}/t-{lost}: 0 bytes, first offset 0, end offset 0, topic id" in str(refused.value)
    assert f"{OTHER}/t-{lost}: {size} bytes, first offset 0, end offset 1," in str(refused.value)
    assert "remove" not in str(refused.value)
    machine.disk.remove_tree(f"{DATA}/t-{lost}")
    async with machine.two() as admin:
        assert await admin.values("t", index=lost) == [b"x"]


async def test_a_partition_found_in_two_log_directories_fails_the_start() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1)):
        other = elsewhere(machine, "t")
    machine.disk.make_dir(f"{other}/t-0")
    with pytest.raises(StartupError, match="t-0 is both in /data and in /other"):
        async with machine.two():
            pass
    machine.disk.remove_tree(f"{other}/t-0")
    async with machine.two() as admin:
        assert await admin.values("t") == []


async def test_a_refused_start_lists_a_bounded_number_of_duplicate_partitions() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 22)):
        others = [elsewhere(machine, "t", index) for index in range(22)]
    for index, other in enumerate(others):
        machine.disk.make_dir(f"{other}/t-{index}")
    with pytest.raises(StartupError, match="and 2 more partitions") as refused:
        async with machine.two():
            pass
    assert str(refused.value).count("no segments") == 20


@pytest.mark.parametrize(
    ("settings", "match"),
    [
        ({"log.dirs": f"{DATA},{OTHER}/../data"}, "twice"),
        ({"metadata.log.dir": "/third"}, "/third .*the directory is empty, and"),
    ],
)
async def test_a_duplicate_log_directory_or_an_empty_metadata_directory_fails_the_start(
    settings: dict[str, str], match: str
) -> None:
    machine = TwoDirs()
    async with machine.two():
        pass
    with pytest.raises(StartupError, match=match):
        async with machine.two(settings=settings):
            pass


async def test_the_metadata_log_may_have_a_directory_of_its_own() -> None:
    machine = TwoDirs()
    settings = {"log.dirs": OTHER, "metadata.log.dir": DATA}
    for _ in range(2):
        async with machine.broker(TopicSpec("t", 2), settings=settings) as client:
            assert machine.holders("t") == [OTHER]
            assert (await client.produce("t", one(b"x")))[0] is ErrorCode.NONE
            assert set(await Admin(client).dir_errors()) == {OTHER}
    assert "__cluster_metadata-0" in machine.disk.list_dir(DATA)
    assert "__cluster_metadata-0" not in machine.disk.list_dir(OTHER)


async def test_a_cordoned_directory_gets_no_new_or_moved_partitions() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 2), settings={"cordoned.log.dirs": OTHER}) as admin:
        assert [machine.holders("t", i) for i in range(2)] == [[DATA]] * 2
        assert await admin.move(OTHER, "t") is ErrorCode.INVALID_REPLICA_ASSIGNMENT
        assert await admin.move(OTHER, "later") is ErrorCode.INVALID_REPLICA_ASSIGNMENT


async def test_alter_replica_log_dirs_chooses_the_directory_of_a_partition_created_later() -> None:
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1)) as admin:
        full = machine.holders("t")[0]
        for index in range(3):
            assert await admin.move(full, "u", index) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    async with machine.two(TopicSpec("u", 3)):
        held = [machine.holders("u", i) for i in range(3)]
        assert {each for (each,) in held} == {
            DATA,
            OTHER,
        }  # the preference does not survive a restart
    async with machine.two(TopicSpec("t", 1)) as admin:
        for index in range(3):
            assert await admin.move(full, "v", index) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        await admin.client.call(*create("v", 3))
        assert [machine.holders("v", i) for i in range(3)] == [[full]] * 3
