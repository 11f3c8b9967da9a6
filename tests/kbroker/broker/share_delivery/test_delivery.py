"""Locks, limits and stored state of share groups, in virtual time."""

import pytest
import trio

from kbroker.compat.kit import request_for
from kbroker.storage.record import any_format
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages import describe_configs
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from kbroker.wire.messages.list_groups import ListGroupsRequest
from kbroker.wire.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest
from tests.kbroker.broker.context import TrioClock
from tests.kbroker.broker.transactional import Producer
from tests.sim.clients.share_session import ACCEPT, RELEASE, RENEW
from tests.sim.simulator.broker import Machine

from .share_group import running

STATE = "__share_group_state"
SHORT_LOCKS = {
    "group.share.min.record.lock.duration.ms": "1000",
    "group.share.record.lock.duration.ms": "2000",
}
PRUNING = {
    "share.coordinator.snapshot.update.records.per.snapshot": "2",
    "share.coordinator.cold.partition.snapshot.interval.ms": "1000",
    "share.coordinator.state.topic.prune.interval.ms": "1000",
}


async def stored_count(rig):
    ends = []
    for timestamp in (-1, -2):
        response = await rig.call(request_for.list_offset(STATE, timestamp))
        ends.append(response.topics[0].partitions[0].offset)
    return ends[0] - ends[1]


async def test_record_locks_expire_unless_renewed_and_the_delivery_limit_archives_a_record(
    autojump_clock,
):
    async with running(SHORT_LOCKS | {"group.share.delivery.count.limit": "2"}) as rig:
        one, two = await rig.session("one"), await rig.session("two")
        await rig.produce(2)
        assert await one.fetch() == [(0, 1, 1)]
        assert await two.fetch(max_wait_ms=1900) == []
        await one.acknowledge((1, 1, RENEW))
        assert await two.fetch() == [(0, 0, 2)]
        with pytest.raises(RequestError, match="INVALID_RECORD_STATE"):
            await one.acknowledge((0, 1, ACCEPT))
        await one.acknowledge((1, 1, ACCEPT))
        assert await one.fetch(max_wait_ms=3000) == []
        assert await rig.lag() == 0


async def test_a_waiting_share_fetch_returns_on_new_records_and_on_freed_record_locks(
    autojump_clock,
):
    async with running({"group.share.partition.max.record.locks": "100"}) as rig:
        one, two = await rig.session("one"), await rig.session("two")

        async def soon(action, argument):
            await trio.sleep(1)
            await action(argument)

        with trio.fail_after(5):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(soon, rig.produce, 100)
                assert await one.fetch(max_wait_ms=60_000) == [(0, 99, 1)]
            await rig.produce(1)
            assert await two.fetch() == []
            async with trio.open_nursery() as nursery:
                nursery.start_soon(soon, one.acknowledge, (0, 0, ACCEPT))
                assert await two.fetch(max_wait_ms=60_000) == [(100, 100, 1)]


async def test_a_stopping_broker_answers_a_waiting_share_fetch_at_once(autojump_clock):
    async with trio.open_nursery() as nursery, running() as rig:
        session = await rig.session()

        async def wait():
            with trio.fail_after(2):
                assert await session.fetch(max_wait_ms=60_000) == []

        nursery.start_soon(wait)
        await trio.sleep(1)


async def test_share_fetches_rotate_between_partitions(autojump_clock):
    async with running() as rig:
        session = await rig.session(indexes=(0, 1))
        await session.fetch()
        for index in (0, 0, 1, 1):
            await rig.produce(1, index)
        turns = [
            (await session.fetch_partitions(max_records=1))[0].partition_index for _ in range(4)
        ]
        assert turns == [0, 1, 0, 1]


@pytest.mark.parametrize("settings", [{"share.coordinator.load.buffer.size": "1"}, PRUNING])
async def test_a_restart_keeps_acknowledgements_and_delivery_counts(autojump_clock, settings):
    machine = Machine()
    async with running(settings, machine=machine) as rig:
        session = await rig.session()
        await rig.produce(6)
        await session.fetch()
        for offset, kind in ((0, ACCEPT), (2, ACCEPT), (3, RELEASE), (4, ACCEPT)):
            await session.acknowledge((offset, offset, kind))
        await trio.sleep(4)
        assert (await stored_count(rig) == 2) == (settings is PRUNING)
    async with running(settings, machine=machine) as rig:
        assert await rig.lag() == 3
        assert await (await rig.session()).fetch() == [(1, 1, 1), (3, 3, 2), (5, 5, 1)]


async def test_share_group_state_is_pruned_after_the_clock_was_set_back(autojump_clock):
    clock = TrioClock()
    async with running(PRUNING, clock=clock) as rig:
        session = await rig.session()
        await rig.produce(6)
        await session.fetch()
        for offset in range(5):
            await session.acknowledge((offset, offset, ACCEPT))
        clock.ahead_ms = -86_400_000
        await trio.sleep(4)
        assert await stored_count(rig) == 2


async def test_deleting_a_topic_deletes_its_share_group_state(autojump_clock):
    async with running(PRUNING) as rig:
        await rig.call(DeleteTopicsRequest(topics=[DeleteTopicState(name="t")], timeout_ms=1000))
        await trio.sleep(2)
        assert await stored_count(rig) == 0
        assert (await rig.beat()).assignment.topic_partitions == []


async def test_deleting_locked_records_does_not_stall_a_partition_at_its_lock_limit(autojump_clock):
    async with running(config={"share.partition.max.record.locks": "100"}) as rig:
        session = await rig.session()
        await rig.produce(100)
        await session.fetch()
        await rig.produce(10)
        await rig.delete_before(105)
        assert await session.fetch() == [(105, 109, 1)]
        await session.acknowledge((0, 99, RELEASE), (105, 109, ACCEPT))
        assert await rig.lag() == 0


async def test_one_share_fetch_skips_any_number_of_aborted_batches(autojump_clock):
    config = {"share.isolation.level": "read_committed"}
    async with running({"transaction.state.log.num.partitions": "1"}, config) as rig:
        session, producer = await rig.session(), Producer(rig.client, "p")
        await producer.init()
        for sequence in range(5):
            await producer.send("t", b"undone", sequence=sequence)
        await rig.produce(1)
        assert await session.fetch() == []
        await producer.end(is_commit=False)
        assert await session.fetch(max_records=1) == [(5, 5, 1)]
        await producer.send("t", b"kept")
        await producer.end()
        await trio.sleep(0.1)
        assert await session.fetch() == [(6, 8, 1)]  # with two markers


async def test_by_duration_starts_a_share_group_at_the_records_within_that_duration(autojump_clock):
    async with running(config={"share.auto.offset.reset": "by_duration:PT1.5S"}) as rig:
        for _ in range(3):
            await rig.produce(1)
            await trio.sleep(1)
        assert await (await rig.session()).fetch() == [(2, 2, 1)]


async def test_share_members_and_sessions_are_limited_and_an_empty_group_is_kept(autojump_clock):
    settings = {
        "group.share.max.size": "1",
        "group.share.max.share.sessions": "1",
        "group.share.heartbeat.interval.ms": "600",
        "group.share.min.heartbeat.interval.ms": "1",
        "group.share.min.session.timeout.ms": "1",
        "group.share.session.timeout.ms": "2000",
        "offsets.retention.check.interval.ms": "1000",
    }
    async with running(settings) as rig:
        assert (await rig.beat()).heartbeat_interval_ms == 600
        assert (await rig.beat("other")).error_code == ErrorCode.GROUP_MAX_SIZE_REACHED
        one, two = await rig.session("one"), await rig.session("two")
        await one.fetch()
        with pytest.raises(RequestError, match="SHARE_SESSION_LIMIT_REACHED"):
            await two.fetch()
        await one.caller.stream.aclose()
        await trio.sleep(4)
        assert await two.fetch() == []
        assert [each.group_state for each in (await rig.call(ListGroupsRequest())).groups] == [
            "Empty"
        ]


async def test_share_version_0_disables_share_groups(autojump_clock):
    async with running() as rig:
        update = FeatureUpdateKey(feature="share.version", upgrade_type=2)
        await rig.call(UpdateFeaturesRequest(feature_updates=[update]))
        assert (await rig.beat()).error_code == ErrorCode.UNSUPPORTED_VERSION
        with pytest.raises(RequestError, match="UNSUPPORTED_VERSION"):
            await (await rig.session()).fetch()


async def test_the_share_state_topic_is_created_with_the_configured_settings(autojump_clock):
    values = {"compression.codec": "1", "min.isr": "3", "segment.bytes": "2000000"}
    async with running({f"share.coordinator.state.topic.{k}": v for k, v in values.items()}) as rig:
        resource = describe_configs.DescribeConfigsResource(
            resource_type=ResourceType.TOPIC, resource_name=STATE, configuration_keys=None
        )
        (result,) = (
            await rig.call(describe_configs.DescribeConfigsRequest(resources=[resource]))
        ).results
        found = {each.name: each.value for each in result.configs}
        assert [found[key] for key in ("min.insync.replicas", "segment.bytes", "retention.ms")] == [
            "3",
            "2000000",
            "-1",
        ]
        assert any_format.header_of(await rig.client.fetch(STATE, 0)).is_compressed


@pytest.mark.parametrize("first", ["locked", "released", "reloaded"])
async def test_delivery_goes_on_when_the_only_unfinished_record_of_a_full_window_is_deleted(
    autojump_clock, first
):
    async with running(config={"share.partition.max.record.locks": "100"}) as rig:
        session = await rig.session()
        await rig.produce(110)
        await session.fetch()
        await session.acknowledge((1, 109, ACCEPT))
        await rig.produce(5)
        if first == "released":
            await session.acknowledge((0, 0, RELEASE))
        elif first == "reloaded":
            await session.caller.stream.aclose()
            await trio.sleep(1)
            session = await rig.session()
        await rig.delete_before(1)
        assert await session.fetch() == [(110, 114, 1)]
