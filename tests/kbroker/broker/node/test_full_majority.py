"""Two of three nodes have full disks. Their reserves must last until a topic is deleted."""

from functools import partial

import pytest
import trio

from kbroker.broker.node.settings import BrokerSettings
from kbroker.client.admin import topics
from kbroker.storage.disk.reserved_space import RESERVE_FILE
from kbroker.wire.errors import ErrorCode
from tests.sim.simulator.cluster import DATA, simulate

from .replicated import TOPIC, create_on, in_sync, produce
from .several import NODES, settings, start

RESERVE_BYTES = 136 << 10
PARTITIONS = 6
FULL = (2, 3)


@pytest.fixture(autouse=True)
def _reserves(monkeypatch):
    with_reserve = partial(BrokerSettings, reserve_bytes=RESERVE_BYTES)
    monkeypatch.setattr("tests.sim.simulator.cluster.BrokerSettings", with_reserve)


def run(story, more=None):
    more = {"min.insync.replicas": "2", "log.segment.delete.delay.ms": "0", **(more or {})}
    simulate(story, nodes=NODES, settings=lambda node_id: settings(node_id) | more)


async def set_up(cluster):
    await cluster.ready()
    await create_on(cluster, *[[1, *FULL]] * PARTITIONS)
    await trio.sleep(1)
    for index in range(PARTITIONS):
        assert not (await produce(cluster, 1, bytes(40_000), index=index)).error_code


async def fill_and_write(cluster):
    """Leave both followers at a high watermark that cannot advance without them."""
    await set_up(cluster)
    for node_id in FULL:
        disk = cluster.node(node_id).disk
        disk.limit(DATA, disk.used(DATA))
    for index in range(PARTITIONS):
        assert not (await produce(cluster, 1, bytes(20_000), index=index, acks=1)).error_code
    await trio.sleep(2)


async def delete_and_refill(cluster):
    """Delete the topic, and check that this has made the reserves whole again."""
    with trio.fail_after(5):
        async with cluster.client() as client:
            await topics.delete_topic(client, TOPIC)
    await trio.sleep(5)
    for node_id in FULL:
        assert cluster.node(node_id).disk.size(f"{DATA}/{RESERVE_FILE}") == RESERVE_BYTES


def states(cluster):
    partitions = cluster.node(1).image.topics[TOPIC].partitions.values()
    return [(each.isr, each.partition_epoch) for each in partitions]


def test_followers_stay_out_of_the_isr_until_their_disks_have_space():
    async def story(cluster):
        await fill_and_write(cluster)
        before = states(cluster)
        await trio.sleep(10)
        assert states(cluster) == before
        assert [isr for isr, _ in before] == [[1]] * PARTITIONS
        assert (await produce(cluster, 1, b"tea")).error_code == ErrorCode.NOT_ENOUGH_REPLICAS

        for node_id in FULL:
            cluster.node(node_id).disk.limit(DATA, None)
        await in_sync(cluster, 1, NODES)
        assert not (await produce(cluster, 1, b"tea")).error_code

    run(story)


def test_a_topic_can_be_deleted_a_while_after_the_disks_have_filled_up():
    async def story(cluster):
        await fill_and_write(cluster)
        await trio.sleep(40)
        await delete_and_refill(cluster)

    run(story)


def test_nodes_can_restart_and_delete_a_topic_long_after_they_have_stalled_the_quorum():
    """They have to store all that the active controller has appended meanwhile."""

    async def story(cluster):
        await set_up(cluster)
        for node_id in FULL:  # as if metadata had taken all of the reserve that it may
            disk = cluster.node(node_id).disk
            disk.limit(DATA, disk.used(DATA) - RESERVE_BYTES // 2)
        await trio.sleep(40)
        for node_id in FULL:
            cluster.node(node_id).kill()
        with trio.fail_after(30):
            await start(cluster, *FULL)
        await delete_and_refill(cluster)

    run(story, {"metadata.max.idle.interval.ms": "40"})
