"""Simulated clusters that respond as 3.9, and their upgrade to 4.4."""

import pytest
import trio

from kbroker.client.admin.cluster_state import update_features
from kbroker.client.admin.topics import create_topic
from kbroker.client.connection import NODE_CLIENT_ID
from kbroker.common.releases.release import NEWEST
from kbroker.controller.features import levels_of
from kbroker.controller.releases import release_levels
from kbroker.wire import frame
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.codes import UpgradeType
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.cluster import simulate
from tests.sim.simulator.process import current

from .several import few_logs, leader, start


def as_3_9(node_id):
    return {**few_logs(node_id), "kbroker.release": "3.9"}


async def restart(cluster, node_id, release):
    node = cluster.node(node_id)
    node.stop()
    await node.ended()
    node.settings["kbroker.release"] = release
    await start(cluster, node_id)


def test_a_node_as_3_9_sends_only_its_own_versions_to_newer_nodes(monkeypatch):
    sent, request_header = {}, frame.request_header

    def noting(key, version, correlation_id, client_id):
        if client_id == NODE_CLIENT_ID and current[-1].name == "node1":
            sent[key] = max(version, sent.get(key, 0))
        return request_header(key, version, correlation_id, client_id)

    async def story(cluster):
        await cluster.ready()
        for node_id, release in ((2, "4.4"), (3, "4.4"), (1, "3.9")):
            await restart(cluster, node_id, release)
        async with cluster.client(2) as client:
            await create_topic(client, "t", 3, 3, {})
        await trio.sleep(3)

    monkeypatch.setattr(frame, "request_header", noting)
    simulate(story, nodes=3, settings=as_3_9)
    assert (sent[ApiKey.VOTE], sent[ApiKey.FETCH], sent[ApiKey.BROKER_HEARTBEAT]) == (1, 17, 1)
    assert ApiKey.UPDATE_RAFT_VOTER not in sent


def test_an_upgraded_voter_with_the_longest_log_is_elected_by_a_voter_as_3_9():
    async def story(cluster):
        await cluster.ready()
        await restart(cluster, 3, "4.4")
        cluster.node(2).kill()
        async with cluster.client(3) as client:
            await create_topic(client, "t", 1, 1, {})
        for node_id in (1, 3):
            cluster.node(node_id).kill()
        await start(cluster, 2, 3)
        assert (await leader(cluster, 2)).id == 3
        assert "t" in cluster.node(2).image.topics

    simulate(story, nodes=3, settings=as_3_9, limit_s=120)


def controllers_as_3_9(node_id):
    listeners = f"CONTROLLER://node{node_id}:9093"
    return {**as_3_9(node_id), "process.roles": "controller", "listeners": listeners}


async def lasting_epoch(cluster):
    """Wait until all nodes have known the same leader for five seconds, and return its epoch."""
    views = []
    while True:
        await trio.sleep(1)
        views.append({(each.raft.epoch, each.raft.leader_id) for each in cluster.nodes})
        (epoch, leader_id), *others = views[-1]
        if leader_id is not None and not others and views[-5:] == [views[-1]] * 5:
            return epoch


@pytest.mark.parametrize(("delay_s", "sync_s"), [(0.6, 0.001), (0, 0.3)])
def test_voters_with_slow_links_or_disks_elect_a_lasting_leader(delay_s, sync_s):
    async def story(cluster):
        cluster.network.slow({1, 2, 3}, {1, 2, 3}, delay_s)
        await until_async(lambda: all(each.raft for each in cluster.nodes))
        for each in cluster.nodes:
            each.disk.sync_s = (sync_s / 2, sync_s * 1.5)
        assert await lasting_epoch(cluster) < 15

    simulate(story, nodes=3, settings=controllers_as_3_9, limit_s=60)


def test_broken_connections_to_the_leader_cause_no_election():
    async def story(cluster):
        await cluster.ready()
        epoch = await lasting_epoch(cluster)
        cluster.network.reset(cluster.node(1).raft.leader_id)
        assert await lasting_epoch(cluster) == epoch

    simulate(story, nodes=3, settings=controllers_as_3_9, limit_s=60)


def test_a_cluster_restarted_node_by_node_as_4_4_takes_the_levels_of_4_4():
    async def story(cluster):
        await cluster.ready()
        for node_id in (1, 2, 3):
            await restart(cluster, node_id, "4.4")
        await trio.sleep(2)  # the voters describe themselves to the leader
        assert cluster.node(1).image.features == {"metadata.version": 21}
        async with cluster.client(1) as client:
            await update_features(client, release_levels(33, NEWEST), UpgradeType.UPGRADE)
        assert cluster.node(1).image.features == levels_of(NEWEST).fresh
        assert cluster.node(1).raft.kraft_version == 1

    simulate(story, nodes=3, settings=as_3_9)
