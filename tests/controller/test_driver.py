"""Raft drivers of several voters: all apply the leader's records, even if one node fails."""

import random
from contextlib import AsyncExitStack

import pytest
import trio

from kbroker.controller.driver import Driver
from kbroker.controller.image.delta import ImageDelta
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.controller.raft.log import EpochLog
from kbroker.controller.raft.node import RaftNode
from kbroker.controller.raft.roles import NEVER
from kbroker.controller.raft.timeouts import RaftConfig
from kbroker.controller.raft.voters import MembershipHistory, ReplicaKey, VoterSet
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.records.feature_level_record import FeatureLevelRecord
from kbroker.wire.records.remove_topic_record import RemoveTopicRecord
from kbroker.wire.records.topic_record import TopicRecord

from .members import LEVEL, Member, agree, leader_of, members
from .parts import DATA, Machine

FIRST = FeatureLevelRecord(name="metadata.version", feature_level=LEVEL)


def topic(number: int) -> TopicRecord:
    return TopicRecord(name=f"t{number}", topic_id=b"%16d" % number)


async def test_waiting_for_a_commit_on_a_non_leader_fails_with_not_controller(
    autojump_clock: object,
) -> None:
    machine = Machine()
    machine.open()
    node = RaftNode(
        local=ReplicaKey(1),
        history=MembershipHistory(VoterSet.of(*(ReplicaKey(i) for i in (1, 2, 3)))),
        log=EpochLog(),
        stored=None,
        config=RaftConfig(),
        rng=random.Random(1),
    )
    driver = Driver(
        machine.log,
        node,
        MetadataImage(),
        ImageDelta(),
        lambda: 0,
        on_applied=lambda: None,
        on_turn=lambda now_ms: NEVER,
    )
    told: list[RequestError] = []

    async def wait(offset: int) -> None:
        with pytest.raises(RequestError) as refusal:
            await driver.applier.wait_applied(offset)
        told.append(refusal.value)

    async with trio.open_nursery() as nursery:
        async with trio.open_nursery() as waiting:
            for offset in (0, 5):
                waiting.start_soon(wait, offset)
            await trio.testing.wait_all_tasks_blocked()
            await nursery.start(driver.run)
            assert not driver.can_append
        assert [each.code for each in told] == [ErrorCode.NOT_CONTROLLER] * 2
        nursery.cancel_scope.cancel()
    machine.directory.close()


async def test_all_nodes_apply_the_records_that_the_leader_writes(autojump_clock: object) -> None:
    quorum = members(3)
    async with AsyncExitStack() as stack:
        for each in quorum:
            await stack.enter_async_context(each.running())
        leader = await leader_of(quorum)
        await leader.write(FIRST, topic(1), topic(2))
        await agree(quorum)
        assert leader.image.topics.keys() == {"t1", "t2"}


@pytest.mark.parametrize("loses_power", [True, False])
async def test_metadata_survives_repeated_restarts_of_the_whole_quorum(
    autojump_clock: object, loses_power: bool
) -> None:
    quorum = members(3)
    names: set[str] = set()
    for number in range(6):
        async with AsyncExitStack() as stack:
            for each in quorum:
                await stack.enter_async_context(each.running(loses_power=loses_power))
            leader = await leader_of(quorum)
            await agree(quorum)
            assert leader.image.topics.keys() == names
            await leader.write(*([] if names else [FIRST]), topic(number))
            names.add(f"t{number}")


async def test_a_node_behind_the_log_start_loads_a_snapshot_and_notifies_listeners(
    autojump_clock: object,
) -> None:
    """The snapshot is fetched in chunks of 100 bytes."""
    quorum = members(3)
    told: list[ImageDelta] = []
    away = quorum[2]
    async with AsyncExitStack() as stack:
        for each in quorum[:2]:
            await stack.enter_async_context(each.running())
        async with away.running():
            leader = await leader_of(quorum)
            await leader.write(FIRST, topic(1), topic(2))
            await agree(quorum)
        leader = await leader_of(quorum[:2])
        await leader.write(RemoveTopicRecord(topic_id=topic(1).topic_id), topic(3))
        for each in quorum[:2]:
            await agree(quorum[:2])
            await each.condense()
            await leader.write(topic(10 + each.id))
            await agree(quorum[:2])
            await each.condense()  # moves the log start
        away.listeners.append(lambda delta, offset, epoch: told.append(delta))
        async with away.running():
            assert away.log.start.offset == 0
            await agree(quorum)
            assert away.log.start.offset > 0
            await leader.write(topic(4))
            await agree(quorum)
    created = {each.name for delta in told for each in delta.topics_created.values()}
    deleted = {each.name for delta in told for each in delta.topics_deleted.values()}
    assert created - deleted == {"t2", "t3", "t4", "t11", "t12"}


async def test_a_resigning_leader_is_replaced_immediately(autojump_clock: object) -> None:
    quorum = members(3)
    async with AsyncExitStack() as stack:
        for each in quorum:
            await stack.enter_async_context(each.running())
        leader = await leader_of(quorum)
        assert leader.driver is not None
        began_s = trio.current_time()
        await leader.driver.resign()
        assert trio.current_time() - began_s < 0.1
        await leader_of([each for each in quorum if each is not leader])
        assert trio.current_time() - began_s < 0.1
        await leader.driver.resign()  # no longer the leader


async def test_a_follower_with_a_full_disk_catches_up_once_space_is_free(
    autojump_clock: object,
) -> None:
    """The other nodes commit the records meanwhile."""
    quorum = members(3)
    async with AsyncExitStack() as stack:
        for each in quorum:
            await stack.enter_async_context(each.running())
        leader = await leader_of(quorum)
        await leader.write(FIRST)
        full, other = (each for each in quorum if each is not leader)
        full.disk.limit(DATA, full.disk.used(DATA))
        for number in range(1, 4):
            await leader.write(topic(number))
            await trio.sleep(1)
        await agree([leader, other])
        assert full.image.topics == {}
        full.disk.limit(DATA, None)
        await agree(quorum)
        assert full.image.topics.keys() == {"t1", "t2", "t3"}


async def test_a_leader_with_a_full_disk_refuses_the_write_and_another_node_takes_over(
    autojump_clock: object,
) -> None:
    quorum = members(3)
    async with AsyncExitStack() as stack:
        for each in quorum:
            await stack.enter_async_context(each.running())
        full = await leader_of(quorum)
        await full.write(FIRST)
        full.disk.limit(DATA, full.disk.used(DATA))
        with pytest.raises(RequestError) as refusal:
            await full.write(topic(1))
        assert refusal.value.code is ErrorCode.KAFKA_STORAGE_ERROR
        others = [each for each in quorum if each is not full]
        leader = await leader_of(others)
        await leader.write(topic(2))
        await agree(others)
        assert full.image.topics == {}
        full.disk.limit(DATA, None)
        await agree(quorum)
        assert full.image.topics.keys() == {"t2"}


async def test_records_damaged_in_transit_are_fetched_again(
    autojump_clock: object, caplog: pytest.LogCaptureFixture
) -> None:
    quorum = members(3)
    async with AsyncExitStack() as stack:
        for each in quorum:
            await stack.enter_async_context(each.running())
        leader = await leader_of(quorum)
        await agree(quorum)
        leader.damages_records = True
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_write_with_retries, quorum)
            await trio.sleep(0.05)
            leader.damages_records = False
        await agree(quorum)
    assert "received damaged metadata records" in caplog.text


async def _write_with_retries(quorum: list[Member]) -> None:
    """Write a topic, and retry if leadership changes."""
    while True:
        leader = await leader_of(quorum)
        try:
            return await leader.write(FIRST, topic(1))
        except RequestError:
            await trio.sleep(0.01)
