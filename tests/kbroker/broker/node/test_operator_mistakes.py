"""An operator's mistake with the metadata or the quorum costs no record, as on Apache Kafka."""

import pytest
import trio

from kbroker.broker.node.channels.peers import Peers
from kbroker.client.admin import cluster_state, topics
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse, Listener
from tests.sim.simulator.cluster import DATA, simulate

from .dynamic_quorum import BROKER, SPARE, VOTER, directory, dynamic, format_dynamic
from .replicated import (
    CONTROLLER,
    TOPIC,
    apart,
    create_on,
    elect,
    fetch,
    in_sync,
    led,
    produce,
    reassign,
    records_in,
    values_of,
)
from .several import start

METADATA = f"{DATA}/__cluster_metadata-0"


async def stop(cluster, *node_ids):
    for node_id in node_ids:
        cluster.node(node_id).stop()
        await cluster.node(node_id).ended()


def partition_directories(node):
    return sorted(each for each in node.disk.list_dir(DATA) if each.startswith(f"{TOPIC}-"))


async def move_away_and_back(cluster):
    await create_on(cluster, [1])
    for replica in (2, 1):
        assert await reassign(cluster, 1, [replica]) is ErrorCode.NONE
        await led(cluster, 1, by=replica)
        await trio.sleep(1)


async def delete_and_create_again(cluster):
    await create_on(cluster, [1])
    async with cluster.client(1) as client:
        await topics.delete_topic(client, TOPIC)
    await create_on(cluster, [1])


@pytest.mark.parametrize("history", [move_away_and_back, delete_and_create_again])
def test_a_broker_that_fetches_its_metadata_again_does_not_apply_old_states_to_its_logs(history):
    async def story(cluster):
        await cluster.ready()
        await history(cluster)
        assert not (await produce(cluster, 1, b"kept")).error_code
        await trio.sleep(5)  # until the directories of deleted replicas are gone
        await stop(cluster, 1)
        cluster.node(1).disk.remove_tree(METADATA)
        await start(cluster, 1)
        await led(cluster, 1, by=1)
        assert records_in((await fetch(cluster, 1)).records) == {0: b"kept"}
        assert partition_directories(cluster.node(1)) == [f"{TOPIC}-0"]

    def settings(node_id):
        return {
            **apart(node_id),
            "controller.quorum.fetch.max.bytes": "1",
            "log.segment.delete.delay.ms": "0",
        }

    simulate(story, nodes=CONTROLLER, settings=settings)


def test_a_node_that_starts_without_its_broker_role_leaves_its_logs_alone():
    def settings(node_id):
        listeners = {"listeners": "PLAINTEXT://node1:9092,CONTROLLER://node1:9093"}
        combined = {"process.roles": "broker,controller", **listeners}
        voters = {"controller.quorum.voters": "1@node1:9093"}
        return voters | (combined if node_id == 1 else {"process.roles": "broker"})

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2])
        assert not (await produce(cluster, 1, b"kept")).error_code
        await stop(cluster, 1)
        node = cluster.node(1)
        node.settings |= {"process.roles": "controller", "listeners": "CONTROLLER://node1:9093"}
        await start(cluster, 1)
        async with cluster.client(2) as client:
            await topics.delete_topic(client, TOPIC)
        await trio.sleep(5)
        assert list(node.partitions) == []
        assert values_of(node) == [b"kept"]

    simulate(story, nodes=2, settings=settings)


def test_a_process_whose_id_another_has_taken_does_not_lead_in_its_place():
    async def story(cluster):
        await cluster.ready(1, 2, CONTROLLER)
        cluster.network.cut([1], [CONTROLLER])
        cluster.node(3).settings["node.id"] = "1"
        await start(cluster, 3)
        cluster.network.heal()
        await trio.sleep(5)
        await create_on(cluster, [1])
        await trio.sleep(1)
        assert not (await produce(cluster, 3, b"a")).error_code
        assert (await produce(cluster, 1, b"a")).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER

    simulate(story, nodes=CONTROLLER, settings=apart, started=[1, 2, CONTROLLER])


def with_second_directory(node_id):
    return {**apart(node_id), "log.dirs": f"{DATA},/second"} if node_id == 1 else apart(node_id)


async def unmount_second_directory(cluster, replicas):
    """Write to a partition in node 1's second directory, and leave an empty one in its place."""
    node = cluster.node(1)
    await cluster.ready()
    await create_on(cluster, [1], name="first")
    await create_on(cluster, replicas)
    assert not (await produce(cluster, 1, b"kept")).error_code
    await trio.sleep(1)
    await stop(cluster, 1)
    node.disk.rename("/second", "/volume")
    node.disk.make_dir("/second")
    assert node.disk.is_dir(f"/volume/{TOPIC}-0")
    node.start()
    await node.settled()
    return node


def test_an_empty_mount_point_is_not_formatted_while_an_only_replica_is_missing():
    async def story(cluster):
        node = await unmount_second_directory(cluster, [1])
        assert "/second is empty, and t-0 has its only replica" in str(node.errors[-1])
        assert node.disk.list_dir("/second") in ([], [".lock"])
        node.disk.remove_tree("/second")
        node.disk.rename("/volume", "/second")
        await start(cluster, 1)
        assert records_in((await fetch(cluster, 1)).records) == {0: b"kept"}

    simulate(story, nodes=CONTROLLER, settings=with_second_directory)


def test_a_replaced_second_disk_formats_itself_if_other_brokers_have_its_replicas():
    async def story(cluster):
        node = await unmount_second_directory(cluster, [1, 2])
        assert node.is_ready
        await in_sync(cluster, 1, 2)

    simulate(story, nodes=CONTROLLER, settings=with_second_directory)


# A dynamic quorum: node 1 is a broker, 2 the only voter, and 3 a controller that does not vote.


@pytest.mark.parametrize("restarts_broker", [False, True])
def test_a_broker_does_not_join_a_controller_that_started_on_an_empty_volume(
    restarts_broker, caplog
):
    async def story(cluster):
        broker, controller = cluster.node(BROKER), cluster.node(VOTER)
        for _ in range(3):  # each start raises the quorum's epoch
            await cluster.ready(BROKER, VOTER)
            await stop(cluster, VOTER)
            await start(cluster, VOTER)
        await create_on(cluster, [BROKER])
        assert not (await produce(cluster, BROKER, b"kept")).error_code
        await stop(cluster, *[BROKER] * restarts_broker, VOTER)

        controller.disk.rename(DATA, "/real")
        controller.disk.make_dir(DATA)
        format_dynamic(controller, b"the empty volume")
        await start(cluster, VOTER)
        if restarts_broker:
            broker.start()
        await trio.sleep(7)
        assert not controller.image.is_active(BROKER)
        assert broker.is_running
        assert not restarts_broker or "an epoch below this node's" in caplog.text

        await stop(cluster, VOTER)
        controller.disk.remove_tree(DATA)
        controller.disk.rename("/real", DATA)
        await start(cluster, VOTER)
        await cluster.ready(BROKER)
        await led(cluster, BROKER, by=BROKER)
        assert records_in((await fetch(cluster, BROKER)).records) == {0: b"kept"}

    simulate(story, nodes=2, settings=dynamic, prepare=format_dynamic)


@pytest.mark.parametrize(
    ("release", "roles"), [("4.4", "controller"), ("4.3", "broker,controller")]
)
def test_a_voter_that_has_lost_its_metadata_log_does_not_found_another_quorum(release, roles):
    """Its bootstrap servers still name only itself, as when it founded this quorum."""

    def settings(node_id):
        found = {**dynamic(node_id), "kbroker.release": release}
        if node_id == VOTER and roles != "controller":
            listeners = f"PLAINTEXT://node{VOTER}:9092,{found['listeners']}"
            found |= {"process.roles": roles, "listeners": listeners}
        return found

    async def story(cluster):
        await cluster.ready()
        await trio.sleep(2)
        await create_on(cluster, [BROKER] if roles == "controller" else [BROKER, VOTER])
        assert await add_voter(cluster, SPARE, 9093) == (ErrorCode.NONE, [VOTER, SPARE])
        await stop(cluster, VOTER)
        node = cluster.node(VOTER)
        node.disk.remove_tree(METADATA)
        node.start()
        await node.settled()
        assert not node.is_running
        assert "list them in controller.quorum.bootstrap.servers" in str(node.errors.pop())

    simulate(story, nodes=3, settings=settings, prepare=format_dynamic)


async def add_voter(cluster, node_id, port):
    request = AddRaftVoterRequest(
        cluster_id=None,
        timeout_ms=5000,
        voter_id=node_id,
        voter_directory_id=directory(node_id),
        listeners=[Listener(name="CONTROLLER", host=f"node{node_id}", port=port)],
    )
    async with cluster.client(BROKER) as client:
        response = await client.ask_any(request, AddRaftVoterResponse)
        quorum = await cluster_state.describe_quorum(client)
    return ErrorCode(response.error_code), [each.replica_id for each in quorum.current_voters]


@pytest.mark.parametrize(
    ("node_id", "port", "trouble", "code"),
    [
        pytest.param(SPARE, 9093, "kill", ErrorCode.REQUEST_TIMED_OUT, id="stopped"),
        pytest.param(SPARE, 9093, "pause", ErrorCode.REQUEST_TIMED_OUT, id="frozen"),
        pytest.param(SPARE, 9093, "old", ErrorCode.INVALID_REQUEST, id="without kraft.version"),
        pytest.param(SPARE, 9099, None, ErrorCode.REQUEST_TIMED_OUT, id="wrong port"),
        pytest.param(BROKER, 9093, None, ErrorCode.REQUEST_TIMED_OUT, id="broker"),
        pytest.param(BROKER, 9092, None, ErrorCode.INVALID_REQUEST, id="broker's own port"),
    ],
)
def test_a_node_that_cannot_vote_is_not_added_to_the_voters(
    node_id, port, trouble, code, monkeypatch
):
    api_versions = Peers.api_versions

    async def without_features(*args):
        response = await api_versions(*args)
        response.supported_features = []
        return response

    async def story(cluster):
        await cluster.ready()
        await trio.sleep(2)
        if trouble == "old":
            monkeypatch.setattr(Peers, "api_versions", without_features)
        elif trouble:
            getattr(cluster.node(node_id), trouble)()
        assert await add_voter(cluster, node_id, port) == (code, [VOTER])
        await create_on(cluster, [BROKER])  # the quorum still commits

    simulate(story, nodes=3, settings=dynamic, prepare=format_dynamic)


def test_two_simultaneous_requests_add_a_running_controller_only_once():
    async def story(cluster):
        await cluster.ready()
        await trio.sleep(2)
        codes = []

        async def add():
            codes.append((await add_voter(cluster, SPARE, 9093))[0])

        async with trio.open_nursery() as nursery:
            nursery.start_soon(add)
            nursery.start_soon(add)
        assert codes.count(ErrorCode.NONE) == 1
        assert await add_voter(cluster, SPARE, 9093) == (ErrorCode.DUPLICATE_VOTER, [VOTER, SPARE])

    simulate(story, nodes=3, settings=dynamic, prepare=format_dynamic)


@pytest.mark.parametrize("release", ["4.4", "3.9"], ids=["with ELR", "without ELR"])
def test_no_empty_replica_leads_after_a_snapshot_has_forgotten_which_are_empty(release, caplog):
    async def restart_empty(cluster, node_id):
        cluster.node(node_id).replace_disk()
        await start(cluster, node_id)
        await trio.sleep(5)

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        assert not (await produce(cluster, 1, b"kept")).error_code
        await stop(cluster, 2, 3, 1)
        await restart_empty(cluster, 2)
        await stop(cluster, CONTROLLER)
        await start(cluster, CONTROLLER)
        await restart_empty(cluster, 1)
        await start(cluster, 3)
        await trio.sleep(5)
        assert values_of(cluster.node(3)) == [b"kept"]
        assert "t-0 has lost its last leader's disk" in caplog.text

        assert await reassign(cluster, 3, [3, 1, 2]) is ErrorCode.NONE  # as the warning advises
        assert await elect(cluster, 3, cluster_state.ElectionType.UNCLEAN) is ErrorCode.NONE
        await in_sync(cluster, 3, 3)
        assert [values_of(cluster.node(each)) for each in (1, 2, 3)] == [[b"kept"]] * 3

    def settings(node_id):
        snapshots = {"metadata.log.max.record.bytes.between.snapshots": "1"}
        return {**apart(node_id), **snapshots, "kbroker.release": release}

    simulate(story, nodes=CONTROLLER, settings=settings)
