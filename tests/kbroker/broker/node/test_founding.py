"""A node founds a quorum only if nothing names other controllers, or it was formatted to."""

import re

import pytest
import trio

from kbroker.broker.metadata_log.format import InitialVoters
from kbroker.broker.node.errors import StartupError
from kbroker.broker.node.quorum_config import initial_controllers, static_voters
from kbroker.client.admin.topics import create_topic
from kbroker.config import BrokerConfig
from kbroker.controller.raft.voters import VoterSet
from kbroker.wire.uuids import uuid_text
from tests.sim.simulator.cluster import DATA, simulate

from .several import settings

VOTERS, SERVERS = "controller.quorum.voters", "controller.quorum.bootstrap.servers"
ALL = "node1:9093,node2:9093,node3:9093"
QUORUM_STATE = f"{DATA}/__cluster_metadata-0/quorum-state"


def with_servers(node_id):
    return {"listeners": settings(node_id)["listeners"], SERVERS: ALL}


async def refusal(node):
    node.start()
    await node.settled()
    assert not node.is_ready
    assert isinstance(node.errors[-1], StartupError)
    return str(node.errors[-1])


def test_a_new_node_that_names_other_controllers_must_be_formatted_explicitly(caplog):
    async def story(cluster):
        node = cluster.node(1)
        assert "--initial-controllers" in await refusal(node)
        with pytest.raises(StartupError, match="--standalone"):
            node.format(None)
        node.format(InitialVoters(VoterSet({}), b"d" * 16))
        node.start()
        await trio.sleep(7)
        assert not node.raft.is_leader
        assert "no active controller at node1:9093, node2:9093, node3:9093" in caplog.text

    simulate(story, nodes=3, settings=with_servers, started=())


@pytest.mark.parametrize("evidence", ["log", "quorum-state"])
def test_a_voter_of_a_static_quorum_does_not_start_without_the_other_voters(evidence):
    async def story(cluster):
        await cluster.ready()
        node = cluster.node(1)
        if evidence == "quorum-state":
            await trio.sleep(2)  # until a snapshot covers the election
        node.kill()
        state = node.disk.read_file(QUORUM_STATE)
        if evidence == "log":
            node.disk.unlink(QUORUM_STATE)
        listeners = {"listeners": node.settings["listeners"]}
        for quorum in ({SERVERS: ALL}, {SERVERS: "node1:9093"}, {VOTERS: "1@node1:9093"}, {}):
            node.settings = listeners | quorum
            assert "voters 1, 2, 3" in await refusal(node)
        node.disk.write_file_atomic(QUORUM_STATE, state)
        node.settings = settings(1)
        node.start()
        await cluster.ready()

    snapshots = {"metadata.log.max.snapshot.interval.ms": "1000"}
    simulate(story, nodes=3, settings=lambda node_id: settings(node_id) | snapshots, limit_s=60)


def test_a_voter_that_has_lost_its_vote_starts_only_with_the_file_that_the_refusal_advises():
    async def story(cluster):
        await cluster.ready()
        node = cluster.node(1)
        node.kill()
        node.disk.unlink(QUORUM_STATE)
        for _ in range(2):
            advised = re.search(r"quorum-state is missing.*(\{.*\})", await refusal(node))
        node.disk.write_file_atomic(QUORUM_STATE, advised[1].encode())
        node.start()
        await cluster.ready()

    simulate(story, nodes=3, settings=settings)


def test_the_only_voter_starts_without_its_quorum_state_in_a_later_epoch_and_keeps_its_topics():
    async def story(cluster):
        await cluster.ready()
        node = cluster.node(1)
        async with cluster.client() as client:
            await create_topic(client, "orders", 1, 1, {})
        epoch, topic_id = node.raft.epoch, node.image.topics["orders"].topic_id
        node.kill()
        node.disk.unlink(QUORUM_STATE)
        node.start()
        await cluster.ready()

        assert node.raft.is_leader
        assert node.raft.epoch > epoch
        assert node.image.topics["orders"].topic_id == topic_id

    simulate(story, nodes=1)


@pytest.mark.parametrize(
    ("host", "servers", "is_alone"),
    [
        ("", "localhost:9093", True),
        ("", "kafka:9093", True),
        ("0.0.0.0", "127.0.0.1:9093", True),
        ("0.0.0.0", "127.1:9093", True),  # resolved
        ("127.0.0.1", "localhost:9093", True),
        ("node1", "NODE1:9093", True),
        ("", "localhost:9093,localhost:9193", False),
        ("127.0.0.2", "127.0.0.1:9093", False),
        ("node1", "node2:9093", False),
    ],
)
def test_a_controller_is_alone_if_the_bootstrap_servers_name_only_itself(host, servers, is_alone):
    config = BrokerConfig(
        {
            "listeners": f"PLAINTEXT://:9092,CONTROLLER://{host}:9093",
            "advertised.listeners": "PLAINTEXT://kafka:9092",
            SERVERS: servers,
        }
    )
    assert static_voters(config).ids == ({config.node_id} if is_alone else set())


@pytest.mark.parametrize("release", ["4.3", "4.4"])
def test_a_dynamic_quorum_starts_on_the_other_ports_that_its_configuration_names(release):
    def prepare(node):
        entries = ",".join(f"{i}@node{i}:9093:{uuid_text(bytes([i]) * 16)}" for i in (1, 2, 3))
        config = BrokerConfig({"node.id": str(node.id), **node.settings})
        node.settings["kbroker.release"] = release  # each has its own layout of the files
        node.format(initial_controllers(config, entries))
        del node.settings["kbroker.release"]

    async def story(cluster):
        await cluster.ready()
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.settings = {k: v.replace("9093", "9193") for k, v in settings(node.id).items()}
            node.start()
        await cluster.ready()
        await trio.sleep(1)
        assert [each.endpoints[0][1].port for each in cluster.node(1).raft.voters] == [9193] * 3

    simulate(story, nodes=3, settings=with_servers, prepare=prepare, limit_s=20)
