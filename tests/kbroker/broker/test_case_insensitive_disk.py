"""Topics whose names differ only in case, on a disk that ignores case, as on most Macs."""

from itertools import product
from random import Random

import pytest

from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.errors import CaseCollision
from kbroker.storage.loader.log_loader import open_log
from kbroker.storage.log.truncation import increment_log_start_offset
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_topics import (
    CreatableTopic,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from tests.kbroker.broker.broker_requests import metadata, one, values
from tests.sim.simulator.broker import Machine
from tests.sim.simulator.disk import SimDisk
from tests.storage.log_dirs import ID, OTHER_ID, start
from tests.storage.logs import NOW_MS, SMALL, fill


def ignoring_case(disk):
    disk.ignores_case = True
    return disk


async def create(client, *names):
    topics = [CreatableTopic(name=name, num_partitions=1, replication_factor=1) for name in names]
    request = CreateTopicsRequest(topics=topics, timeout_ms=10_000)
    return (await client.call(request, CreateTopicsResponse)).topics


async def test_a_topic_that_differs_only_in_case_is_refused_and_the_first_is_unharmed(
    autojump_clock,
):
    machine = Machine()
    machine.disk = ignoring_case(machine.disk)
    async with machine.broker(TopicSpec("orders", 1, {})) as client:
        await client.produce("orders", one(b"first"))
        made, *refused = await create(
            client, "New", "Orders", "neW", "__Consumer_Offsets", "__CLUSTER_metadata"
        )
        assert made.error_code == ErrorCode.NONE
        assert [each.error_code for each in refused] == [ErrorCode.INVALID_TOPIC_EXCEPTION] * 4
        assert "'orders'" in refused[0].error_message
        assert "ignores case" in refused[0].error_message
        assert (await create(client, "orders"))[0].error_code == ErrorCode.TOPIC_ALREADY_EXISTS
        await metadata(client, "Orders", create=True)
        assert (await client.produce("Orders", one(b"second")))[0] is not ErrorCode.NONE
    async with machine.broker() as client:
        assert await values(client, "orders") == [b"first"]


async def test_a_case_sensitive_disk_holds_topics_that_differ_only_in_case(autojump_clock):
    async with Machine().broker() as client:
        await create(client, "orders", "Orders")
        for name in ("orders", "Orders"):
            await client.produce(name, one(name.encode()))
        assert await values(client, "orders") == [b"orders"]
        assert await values(client, "Orders") == [b"Orders"]


async def test_topics_that_a_copy_has_merged_are_refused_and_the_others_are_served(
    autojump_clock, caplog
):
    machine = Machine()
    disk = machine.disk
    async with machine.broker() as client:
        await create(client, "orders", "Orders", "other")
        for name in ("orders", "Orders", "other"):
            await client.produce(name, one(name.encode()))
    for name in disk.list_dir("/data/orders-0"):
        disk.write_file_atomic(f"/data/Orders-0/{name}", disk.read_file(f"/data/orders-0/{name}"))
    disk.remove_tree("/data/orders-0")
    machine.disk = ignoring_case(disk)
    for _ in ("with both in the checkpoints", "after those were rewritten"):
        caplog.clear()
        async with machine.broker() as client:
            assert await values(client, "other") == [b"other"]
            for name in ("orders", "Orders"):
                assert (await client.produce(name, one(b"x")))[0] is ErrorCode.KAFKA_STORAGE_ERROR
        assert "may mix the records of Orders-0 and orders-0" in caplog.text
    assert b"orders" in disk.read_file(f"/data/Orders-0/{0:020}.log")


@pytest.mark.parametrize("names", ["orders Orders", "orders orders", "orders Orders orders"])
def test_a_topic_that_replaces_a_deleted_one_survives_a_kill_whichever_checkpoints_were_written(
    names,
):
    first, *later = names.split()
    # For each topic: the checkpoints after its predecessor's deletion, and after its own records.
    for schedule in product(("", "offsets", "watermarks"), repeat=2 * len(later)):
        disk, steps = ignoring_case(SimDisk(Random(1))), iter(schedule)
        log_dir, topic, topic_id = start(disk), first, ID
        log = log_dir.open_log(topic, 0, SMALL, now_ms=NOW_MS, topic_id=topic_id)
        fill(log, 4)
        increment_log_start_offset(log, 3)
        log_dir.checkpoints.note_high_watermark(topic, 0, 4)
        checkpoint(log_dir, "offsets and watermarks")
        for number, name in enumerate(later):
            log_dir.delete_log(topic, 0, NOW_MS)
            checkpoint(log_dir, next(steps))
            topic, topic_id = name, bytes([number + 1]) * 16
            fill(log_dir.open_log(topic, 0, SMALL, now_ms=NOW_MS, topic_id=topic_id), 2)
            log_dir.checkpoints.note_high_watermark(topic, 0, 1)
            checkpoint(log_dir, next(steps))
        disk.process_ended()
        log_dir = start(disk)
        log = log_dir.open_log(topic, 0, SMALL, now_ms=NOW_MS, topic_id=topic_id)
        assert (log.log_start_offset, log.log_end_offset) == (0, 2), schedule
        assert log_dir.checkpoints.high_watermark(topic, 0) <= 1, schedule


def checkpoint(log_dir, which):
    if "offsets" in which:
        log_dir.checkpoints.write_offsets()
    for write in log_dir.checkpoints.high_watermark_writes() if "watermarks" in which else ():
        write()


@pytest.mark.parametrize("left", ["orders-0", f"orders-0.{'0' * 32}-future"])
async def test_the_directory_of_a_deleted_topic_gives_way_to_a_topic_in_another_case(
    autojump_clock, left
):
    """The broker was down while one topic was deleted and the other was created."""
    machine = Machine()
    disk = machine.disk
    async with machine.broker(TopicSpec("Orders", 1, {})):
        pass
    disk.remove_tree("/data/Orders-0")
    fill(open_log(disk, f"/data/{left}", SMALL, now_ms=NOW_MS, rng=Random(1), topic_id=ID), 3)
    machine.disk = ignoring_case(disk)
    async with machine.broker() as client:
        await client.produce("Orders", one(b"new"))
        assert await values(client, "Orders") == [b"new"]


async def test_the_directory_of_an_existing_topic_does_not_give_way_to_one_in_another_case(
    autojump_clock,
):
    """Both topics were created on another disk, and only one directory was copied here."""
    machine = Machine()
    disk = machine.disk
    async with machine.broker() as client:
        await create(client, "Orders", "orders")
        await client.produce("orders", one(b"kept"))
    disk.remove_tree("/data/Orders-0")
    for name in ("recovery-point", "replication"):  # or they would show a merge
        disk.unlink(f"/data/{name}-offset-checkpoint")
    machine.disk = ignoring_case(disk)
    async with machine.broker() as client:
        assert await values(client, "orders") == [b"kept"]
        assert (await client.produce("Orders", one(b"x")))[0] is ErrorCode.KAFKA_STORAGE_ERROR


@pytest.mark.parametrize("first", ["open_log", "open_future"])
@pytest.mark.parametrize("second", ["open_log", "open_future"])
def test_a_log_directory_refuses_a_partition_that_differs_only_in_case(first, second):
    disk = ignoring_case(SimDisk(Random(1)))
    log_dir = start(disk)
    fill(getattr(log_dir, first)("orders", 0, SMALL, now_ms=NOW_MS, topic_id=ID), 3)
    for _ in ("while the first is open", "before it is opened"):
        with pytest.raises(CaseCollision, match=r"Orders-0 .* orders-0.* ignores case"):
            getattr(log_dir, second)("Orders", 0, SMALL, now_ms=NOW_MS, topic_id=OTHER_ID)
        assert not log_dir.logs.holds("Orders", 0)
        log_dir.close(broker_epoch=1)
        log_dir = start(disk)
    assert (
        getattr(log_dir, first)("orders", 0, SMALL, now_ms=NOW_MS, topic_id=ID).log_end_offset == 3
    )


def test_a_partition_directory_that_appears_after_startup_is_checked_for_its_topic_id():
    disk = SimDisk(Random(1))
    log_dir = start(disk)
    fill(open_log(disk, "/data/orders-0", SMALL, now_ms=NOW_MS, rng=Random(1), topic_id=ID), 3)
    log = log_dir.open_log("orders", 0, SMALL, now_ms=NOW_MS, topic_id=OTHER_ID)
    assert (log.log_end_offset, log.directory.topic_id) == (0, OTHER_ID)
    assert any(name.endswith("-stray") for name in disk.list_dir("/data"))
