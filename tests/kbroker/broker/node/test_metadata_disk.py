"""A broker that cannot write its metadata log is fenced until it can."""

import pytest
import trio

from kbroker.client.errors import ClientError
from kbroker.wire.errors import ErrorCode
from tests.sim.cluster import SYNC_S, simulate

from .replicated import apart, assert_same, create_on, led, produce, whole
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


@pytest.mark.full
def test_a_voter_whose_metadata_sync_hangs_is_fenced():
    async def story(cluster):
        await cluster.ready()
        slow, healthy = (node for node in cluster.nodes if not node.raft.is_leader)
        await create_on(cluster, [slow.id, healthy.id])
        await trio.sleep(0.1)
        slow.disk.sync_s = (100, 100)
        await trio.sleep(1)
        slow.disk.sync_s = SYNC_S
        await led(cluster, healthy.id, by=healthy.id)

    simulate(story, nodes=3, settings=settings, limit_s=20)
