"""A broker whose metadata disk is full is fenced until it has room. A slow sync fences nobody."""

import pytest
import trio

from kbroker.client.errors import ClientError
from kbroker.wire.errors import ErrorCode
from tests.sim.simulator.cluster import SYNC_S, simulate

from .replicated import apart, assert_same, create_on, led, partition, produce, whole
from .several import settings

METADATA = "/metadata"


def test_a_broker_with_a_full_metadata_disk_is_not_elected():
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [2, 1, 3])
        disk = cluster.node(1).disk
        disk.limit(METADATA, disk.used(METADATA))
        cluster.node(2).kill()
        await trio.sleep(0.5)
        cluster.node(2).start()
        await trio.sleep(4)
        found = await led(cluster, 3)
        assert sorted(found.isr) == [2, 3]
        assert (await produce(cluster, found.leader, b"a")).error_code == ErrorCode.NONE
        disk.limit(METADATA, None)
        await whole(cluster, 3)
        assert_same(cluster, b"a", on=(1, 2, 3))

    simulate(
        story,
        nodes=4,
        settings=lambda node_id: {**apart(node_id), "metadata.log.dir": METADATA},
        limit_s=60,
    )


def test_a_leader_with_a_full_metadata_disk_stops_serving_clients():
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        disk = cluster.node(1).disk
        disk.limit(METADATA, disk.used(METADATA))
        await led(cluster, 2, by=2)
        await trio.sleep(0.1)
        with pytest.raises(ClientError):
            await produce(cluster, 1, b"lost", acks=1)
        disk.limit(METADATA, None)
        await whole(cluster, 2)
        assert (await led(cluster, 1)).leader == 2

    simulate(
        story,
        nodes=4,
        settings=lambda node_id: {**apart(node_id), "metadata.log.dir": METADATA},
        limit_s=60,
    )


@pytest.mark.slow
@pytest.mark.parametrize("is_alone", [True, False], ids=["one voter", "all voters"])
def test_a_voter_whose_metadata_sync_outlasts_a_session_keeps_leading(is_alone):
    """Kafka's heartbeats do not depend on the metadata disk either."""

    async def story(cluster):
        await cluster.ready()
        slow, other = (node for node in cluster.nodes if not node.raft.is_leader)
        await create_on(cluster, [slow.id])
        await trio.sleep(0.1)
        stalled = [slow] if is_alone else cluster.nodes
        for node in stalled:
            node.disk.sync_s = (20, 20)
        await trio.sleep(1)
        for node in stalled:
            node.disk.sync_s = SYNC_S
        for _ in range(25):
            assert (await produce(cluster, slow.id, b"a")).error_code == ErrorCode.NONE
            await trio.sleep(1)
        assert (await partition(cluster, other.id)).leader_epoch == 0

    simulate(story, nodes=3, settings=settings, limit_s=40)
