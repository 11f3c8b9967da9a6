"""Each broker key of share groups has the effect that its documentation gives."""

import pytest
import trio

from kbroker.broker.coordinators.share.apis import INITIALIZE
from kbroker.broker.partitions.partition import Partition
from kbroker.config.broker_values import BROKER_KEYS
from kbroker.config.topic import TOPIC_KEYS
from kbroker.controller.topic_names import SHARE_GROUP_STATE
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.initialize_share_group_state import PartitionData
from tests.kbroker.broker.node.replicated import CONTROLLER, TOPIC, apart, create_on
from tests.kbroker.broker.node.transacting import calling
from tests.kit.messages import set_configs
from tests.sim.clients.share_session import ACCEPT
from tests.sim.simulator.broker import Machine
from tests.sim.simulator.cluster import simulate

from .share_group import running

SHARE_KEY_TYPE = 2
SNAPSHOT, UPDATE = 0, 1  # the types of records
INTERVAL = "group.share.assignment.interval.ms"
LOAD_BUFFER = "share.coordinator.load.buffer.size"
BOUNDS = {  # none of them is a default
    "assignment.interval.ms": (5, 2000),
    "delivery.count.limit": (3, 20),
    "heartbeat.interval.ms": (100, 6000),
    "partition.max.record.locks": (200, 5000),
    "record.lock.duration.ms": (2000, 40_000),
    "session.timeout.ms": (30_000, 70_000),
}
BOUND_SETTINGS = {
    f"group.share.{end}.{name}": str(value)
    for name, values in BOUNDS.items()
    for end, value in zip(("min", "max"), values, strict=True)
}
SNAPSHOTS = {
    "share.coordinator.snapshot.update.records.per.snapshot": "0",
    "share.coordinator.cold.partition.snapshot.interval.ms": "1000",
}
IN_A_CLUSTER = {
    "share.coordinator.state.topic.num.partitions": "1",
    "share.coordinator.state.topic.replication.factor": "2",
    "share.coordinator.write.timeout.ms": "700",
}
ELSEWHERE = {
    # test_delivery.py
    "group.share.delivery.count.limit",
    "group.share.heartbeat.interval.ms",
    "group.share.max.share.sessions",
    "group.share.max.size",
    "group.share.partition.max.record.locks",
    "group.share.record.lock.duration.ms",
    "group.share.session.timeout.ms",
    "share.coordinator.state.topic.compression.codec",
    "share.coordinator.state.topic.min.isr",
    "share.coordinator.state.topic.prune.interval.ms",
    "share.coordinator.state.topic.segment.bytes",
    # test_dead_letters.py
    "errors.deadletterqueue.auto.create.topics.enable",
    "errors.deadletterqueue.group.enable",
    "errors.deadletterqueue.topic.name.prefix",
}


def test_every_share_group_config_with_an_effect_has_a_test():
    documented = {
        name
        for name, key in (*BROKER_KEYS.items(), *TOPIC_KEYS.items())
        if key.has_effect and name.startswith(("group.share.", "share.", "errors."))
    }
    here = {INTERVAL, LOAD_BUFFER, *BOUND_SETTINGS, *SNAPSHOTS, *IN_A_CLUSTER}
    assert documented == here | ELSEWHERE


async def test_broker_minimums_and_maximums_bound_the_configs_of_a_share_group(autojump_clock):
    async def accepts(name, value):
        request = set_configs(
            ResourceType.GROUP, "g", {f"share.{name}": str(value)}, validate_only=True
        )
        return not (await rig.call(request)).responses[0].error_code

    async with running(BOUND_SETTINGS | {INTERVAL: "5"}) as rig:
        for name, (low, high) in BOUNDS.items():
            found = [await accepts(name, value) for value in (low - 1, low, high, high + 1)]
            assert found == [False, True, True, False], name


async def test_the_share_assignment_interval_can_be_changed_at_run_time(autojump_clock):
    async with running() as rig:
        assert (await rig.beat("second")).assignment.topic_partitions
        await rig.configure({INTERVAL: "10000"}, ResourceType.BROKER, "")
        await trio.sleep(9)
        assert not (await rig.beat("third")).assignment.topic_partitions
        await trio.sleep(2)
        assert (await rig.beat("third")).assignment.topic_partitions


@pytest.mark.parametrize("key", [None, *SNAPSHOTS])
async def test_the_update_count_or_the_cold_partition_interval_triggers_a_share_snapshot(
    autojump_clock, key
):
    async with running({key: SNAPSHOTS[key]} if key else {}) as rig:
        await rig.produce(1)
        session = await rig.session()
        await session.fetch()
        await session.acknowledge((0, 0, ACCEPT))
        await trio.sleep(3)
        last = (await rig.records(SHARE_GROUP_STATE))[-1]
        assert int.from_bytes(last.key[:2]) == (SNAPSHOT if key else UPDATE)


async def test_share_state_is_loaded_in_reads_of_the_load_buffer_size(autojump_clock, monkeypatch):
    machine, sizes, read_local = Machine(), [], Partition.read_local

    def read(partition, offset, size):
        sizes.append(size)
        return read_local(partition, offset, size)

    async with running(machine=machine) as rig:
        await rig.produce(1)
        await (await rig.session()).fetch()
    monkeypatch.setattr(Partition, "read_local", read)
    async with running({LOAD_BUFFER: "7"}, machine=machine) as rig:
        assert await (await rig.session()).fetch() == [(0, 0, 1)]
    assert sizes.count(7) > 1


def test_a_share_state_write_times_out_while_a_follower_is_paused():
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1])
        async with cluster.client(1) as client, calling(cluster, 1) as caller:
            find = FindCoordinatorRequest(
                key_type=SHARE_KEY_TYPE, coordinator_keys=[f"g:{'A' * 21}Q:0"]
            )
            await caller.call(find, FindCoordinatorResponse)
            await trio.sleep(1)
            await client.refresh([SHARE_GROUP_STATE])
        (state,) = client.topics[SHARE_GROUP_STATE].partitions
        leader, follower = state.replicas
        cluster.node(follower).pause()
        topic_id = cluster.node(leader).image.topics[TOPIC].topic_id
        request = INITIALIZE.request("g", {(topic_id, 0): PartitionData(state_epoch=1)})
        async with calling(cluster, leader) as caller:
            started_s = trio.current_time()  # simulated
            response = await caller.call(request, INITIALIZE.response_class)
            assert trio.current_time() - started_s == pytest.approx(0.7, abs=0.1)
        assert response.results[0].partitions[0].error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE

    simulate(story, nodes=CONTROLLER, settings=lambda node_id: apart(node_id) | IN_A_CLUSTER)
