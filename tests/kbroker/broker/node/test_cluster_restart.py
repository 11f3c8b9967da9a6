"""A whole cluster stops and starts again, with some nodes missing or their disks replaced."""

import pytest
import trio

from kbroker.wire.errors import ErrorCode
from tests.sim.simulator.cluster import simulate

from .replicated import (
    TOPIC,
    apart,
    assert_same,
    create_on,
    led,
    others,
    partition,
    produce,
    produce_in_the_end,
    values_of,
    whole,
)
from .several import leader, settings, start


async def begin(cluster):
    await cluster.ready()
    await create_on(cluster, [1, 2, 3], [2, 3, 1], [3, 1, 2])
    assert (await produce(cluster, 1, b"a")).error_code == ErrorCode.NONE


async def stop(cluster, *node_ids):
    """Signal the nodes 20 ms apart, and check that they stop cleanly within 2 simulated seconds."""
    with trio.fail_after(2):
        for node_id in node_ids:
            cluster.node(node_id).stop()
            await trio.sleep(0.02)
        for node_id in node_ids:
            await cluster.node(node_id).ended()
            assert not cluster.node(node_id).errors


@pytest.mark.parametrize("how", ["together", "one by one", "controller last", "killed"])
def test_a_cluster_stops_quickly_and_starts_with_its_leaders_spread(how):
    async def story(cluster):
        await begin(cluster)
        active = (await leader(cluster, 1)).id
        if how == "together":
            await stop(cluster, 1, 2, 3)
        elif how == "killed":
            for node in cluster.nodes:
                node.kill()
        else:
            order = [active, *others(active)]
            for node_id in order if how == "one by one" else reversed(order):
                await stop(cluster, node_id)
        await start(cluster, 1, 2, 3)
        await trio.sleep(0.5)
        partitions = cluster.node(1).image.topics[TOPIC].partitions
        assert [each.leader for each in partitions.values()] == [1, 2, 3]

    simulate(story, nodes=3, settings=settings, limit_s=60)


@pytest.mark.parametrize("survivor", [1, 3])
def test_any_replica_can_lead_after_all_nodes_stopped_together(survivor):
    async def story(cluster):
        await begin(cluster)
        await stop(cluster, 4, 1, 2, 3)
        await start(cluster, 4, survivor)
        assert (await led(cluster, survivor)).isr == [survivor]
        assert (await produce(cluster, survivor, b"b")).base_offset == 1
        # The other replicas now lack an acknowledged record.
        await stop(cluster, survivor)
        await start(cluster, 2)
        assert (await partition(cluster, 2)).leader == -1

    simulate(story, nodes=4, settings=apart, limit_s=60)


@pytest.mark.slow
@pytest.mark.parametrize("emptied", [1, 2, 3])
def test_no_record_is_lost_when_any_one_node_restarts_with_an_empty_disk(emptied):
    async def story(cluster):
        await begin(cluster)
        await stop(cluster, 1, 2, 3)
        cluster.node(emptied).replace_disk()
        await start(cluster, 1, 2, 3)
        await whole(cluster, 1)
        assert_same(cluster, b"a")

    simulate(story, nodes=3, settings=settings, limit_s=60)


def test_a_last_leader_with_an_empty_disk_waits_for_the_most_recent_in_sync_replica():
    async def story(cluster):
        await begin(cluster)
        await stop(cluster, 2)
        await produce_in_the_end(cluster, 1, b"b")
        await stop(cluster, 3)
        await stop(cluster, 1)
        cluster.node(1).replace_disk()
        await start(cluster, 1, 2)
        await trio.sleep(1)
        assert (await partition(cluster, 1)).leader == -1
        await start(cluster, 3)
        await whole(cluster, 1)
        assert_same(cluster, b"a", b"b", on=(1, 2, 3))

    simulate(story, nodes=4, settings=apart, limit_s=60)


@pytest.mark.slow
def test_a_voter_with_an_empty_disk_does_not_help_elect_a_voter_with_stale_metadata():
    async def story(cluster):
        await cluster.ready()
        await stop(cluster, 1)
        await create_on(cluster, [3, 2])
        await produce_in_the_end(cluster, 3, b"a")
        await stop(cluster, 2)
        await stop(cluster, 3)
        cluster.node(3).replace_disk()
        cluster.node(1).start()
        cluster.node(3).start()
        await trio.sleep(3)
        await start(cluster, 2)
        await cluster.ready()
        await trio.sleep(1)
        assert values_of(cluster.node(3)) == [b"a"]

    simulate(story, nodes=3, settings=settings, limit_s=60)


def test_a_voter_with_an_empty_disk_eventually_votes_if_the_quorum_needs_it():
    async def story(cluster):
        await begin(cluster)
        await stop(cluster, 1, 2, 3)
        cluster.node(1).replace_disk()
        await start(cluster, 1, 2)
        # A write during the return to the preferred leader may be retried, and so stored twice.
        await led(cluster, 2, by=1)
        assert await produce_in_the_end(cluster, 2, b"b") == 1

    simulate(story, nodes=3, settings=settings, limit_s=60)


def test_leaders_are_spread_although_the_controller_changes_during_the_start():
    async def story(cluster):
        await begin(cluster)
        await stop(cluster, 1, 2, 3)
        await start(cluster, 1, 2)
        epoch = cluster.node(1).raft.epoch
        follower = next(node for node in cluster.nodes[:2] if not node.raft.is_leader)
        follower.pause()
        await trio.sleep(3.5)
        follower.resume()
        await trio.sleep(2)
        await start(cluster, 3)
        await trio.sleep(0.5)
        assert cluster.node(1).raft.epoch > epoch
        assert not cluster.node(1).image.imbalanced

    simulate(story, nodes=3, settings=settings, limit_s=60)
