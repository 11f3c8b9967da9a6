"""Several nodes with one quorum: controller election and failover."""

from itertools import pairwise
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.metadata_log.format import InitialVoters
from kbroker.broker.node.quorum_config import standalone
from kbroker.client.admin import cluster_state, configs, topics
from kbroker.client.connection import Connection
from kbroker.client.errors import BrokerError, ClientError
from kbroker.compat.kit import request_for
from kbroker.config import BrokerConfig
from kbroker.controller.raft.voters import VoterSet
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.codes import ConfigOperation, ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_topics import (
    CreateTopicsResponse,
)
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
from kbroker.wire.messages.remove_raft_voter import (
    RemoveRaftVoterRequest,
    RemoveRaftVoterResponse,
)
from kbroker.wire.response_errors import error_codes
from tests.kbroker.broker.node.several import NODES, brokers_of, leader, leader_of, settings
from tests.kbroker.broker.node.transacting import calling
from tests.kit.seeds import full_after_first
from tests.sim.simulator.cluster import DATA, HERE, Node, SimCluster, simulate

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable


LOG = f"{DATA}/__cluster_metadata-0/{0:020}.log"
SEEDS = range(1, 6)


async def create(cluster: SimCluster, name: str, *, through: int) -> None:
    async with cluster.client(through) as client:
        await topics.create_topic(client, name, NODES, 1, {})


async def names(cluster: SimCluster, node_id: int) -> set[str]:
    async with cluster.client(node_id) as client:
        await client.refresh(None)
        return set(client.topics)


def batches(node: Node) -> bytes:
    """Return the bytes of the node's metadata log."""
    file = node.disk.open(LOG)
    return file.read_at(0, file.size)


def assert_logs_agree(nodes: Iterable[Node]) -> None:
    """Assert that each metadata log is a prefix of the longer ones."""
    logs = sorted(map(batches, nodes), key=len)
    assert len(logs[0]) > 1000
    assert all(longer.startswith(shorter) for shorter, longer in pairwise(logs))


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_topic_that_one_node_creates_is_known_to_all(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        assert cluster.world.now_s < 3
        for through in (1, 2, 3):
            await create(cluster, f"t{through}", through=through)
            # The node that was asked knows at once; the others soon.
            assert f"t{through}" in await names(cluster, through)
        await trio.sleep(1)
        for node in cluster.nodes:
            assert await names(cluster, node.id) == {"t1", "t2", "t3"}
        assert_logs_agree(cluster.nodes)

    simulate(story, nodes=NODES, settings=settings, seed=seed)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_topic_creation_continues_when_the_active_controller_is_killed(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        created: set[str] = set()
        some = trio.Event()
        gone = await leader(cluster, 1)
        other = next(node for node in cluster.nodes if node is not gone)

        async def create_many() -> None:
            for number in range(20):
                await create(cluster, f"t{number}", through=other.id)
                created.add(f"t{number}")
                if number == 5:
                    some.set()

        async with trio.open_nursery() as nursery:
            nursery.start_soon(create_many)
            await some.wait()
            gone.kill()
        assert len(created) == 20
        successor = await leader(cluster, other.id)
        assert successor is not gone
        gone.start()
        await cluster.ready(gone.id)
        assert await names(cluster, gone.id) >= created
        await trio.sleep(1)
        assert_logs_agree(cluster.nodes)

    simulate(story, nodes=NODES, settings=settings, seed=seed)


def test_a_quorum_without_a_majority_rejects_changes_and_recovers_with_one() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster, "before", through=1)
        cluster.node(2).kill()
        cluster.node(3).kill()
        with trio.move_on_after(20), pytest.raises(ClientError):
            await create(cluster, "meanwhile", through=1)
        assert "before" in await names(cluster, 1)
        cluster.node(2).start()
        await cluster.ready(2)
        await create(cluster, "after", through=1)
        assert {"before", "after"} <= await names(cluster, 2)

    simulate(story, nodes=NODES, settings=settings)


def test_an_active_controller_hands_over_quickly_in_a_controlled_shutdown() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        first = await leader(cluster, 1)
        other = next(node for node in cluster.nodes if node is not first)
        first.stop()
        await first.ended()
        began_s = cluster.world.now_s
        await create(cluster, "t", through=other.id)
        assert cluster.world.now_s - began_s < 0.3

    simulate(story, nodes=NODES, settings=settings)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_request_to_a_paused_controller_is_retried_at_its_successor(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        first = await leader(cluster, 1)
        other = next(node for node in cluster.nodes if node is not first)
        await create(cluster, "before", through=other.id)
        first.pause()
        began_s = cluster.world.now_s
        connection = await Connection.open(other.name, 9092, cluster.here.open_stream)
        answer = await connection.ask(
            request_for.create_topic("meanwhile", timeout_ms=20_000),
            CreateTopicsResponse,
        )
        assert not answer.topics[0].error_code
        await connection.close()
        assert cluster.world.now_s - began_s < 6
        first.resume()
        await trio.sleep(3)
        assert await names(cluster, first.id) == {"before", "meanwhile"}

    simulate(story, nodes=NODES, settings=settings, seed=seed)


def test_a_node_with_another_cluster_id_cannot_join(caplog: pytest.LogCaptureFixture) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready(1, 2)
        stranger = cluster.node(3)
        stranger.cluster_id = "another"
        stranger.start()
        await trio.sleep(5)
        assert not stranger.is_ready
        async with cluster.client(1) as client:
            quorum = await cluster_state.describe_quorum(client)
        assert quorum.leader_id in (1, 2)
        stranger.kill()

    simulate(story, nodes=NODES, settings=settings, started=(1, 2))
    why = "node1:9093 belongs to another cluster than this node, whose cluster id is another"
    assert caplog.messages.count(why) == 1


# Dedicated controllers and brokers.


def apart(node_id: int) -> dict[str, str]:
    """Nodes 1 to 3 are controllers, all others brokers."""
    voters = ",".join(f"{i}@node{i}:9093" for i in range(1, NODES + 1))
    if node_id <= NODES:
        return {
            "process.roles": "controller",
            "listeners": f"CONTROLLER://node{node_id}:9093",
            "controller.quorum.voters": voters,
        }
    return {"process.roles": "broker", "controller.quorum.voters": voters}


def by_servers(node_id: int) -> dict[str, str]:
    """Return the settings of `apart`, with bootstrap servers instead of voters for brokers."""
    if node_id <= NODES:
        return apart(node_id)
    servers = "nobody:9093,node1:9093,node2:9093,node3:9093"
    return {"process.roles": "broker", "controller.quorum.bootstrap.servers": servers}


@pytest.mark.parametrize("of_node", [apart, by_servers])
def test_brokers_observe_a_dedicated_controller_quorum_and_survive_its_failover(
    of_node: Callable[[int], dict[str, str]],
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client(4) as client:
            described = await cluster_state.describe_cluster(client)
            assert [each.broker_id for each in described.brokers] == [4, 5]
            quorum = await cluster_state.describe_quorum(client)
            assert [each.replica_id for each in quorum.current_voters] == [1, 2, 3]
            assert sorted(each.replica_id for each in quorum.observers) == [4, 5]
        await create(cluster, "t", through=4)
        cluster.node(quorum.leader_id).kill()
        await create(cluster, "u", through=5)
        await trio.sleep(1)
        assert await names(cluster, 4) == await names(cluster, 5) == {"t", "u"}

    simulate(story, nodes=5, settings=of_node)


def test_a_broker_keeps_serving_metadata_while_all_controllers_are_down() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster, "t", through=4)
        for node_id in range(1, NODES + 1):
            cluster.node(node_id).kill()
        await trio.sleep(60)
        assert await names(cluster, 4) == {"t"}
        for node_id in range(1, NODES + 1):
            cluster.node(node_id).start()
        await create(cluster, "u", through=4)

    simulate(story, nodes=4, settings=apart)


LACKING = {
    "a topic": (
        lambda number: request_for.metadata(f"new{number}", allow_auto_topic_creation=True),
        12,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ),
    "an internal topic": (
        lambda number: FindCoordinatorRequest(coordinator_keys=[f"group{number}"]),
        4,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ),
    "producer ids": (
        lambda _: InitProducerIdRequest(transactional_id=None, producer_id=-1, producer_epoch=-1),
        4,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ),
}


@pytest.mark.parametrize("lacking", LACKING)
def test_without_a_controller_only_the_first_request_that_needs_one_waits(lacking: str) -> None:
    """A client retries on a connection that it also writes and reads on."""
    make, version, error = LACKING[lacking]

    async def codes(cluster: SimCluster, number: int) -> set[int]:
        request = make(number)
        async with calling(cluster, 1) as caller:
            response_class = API_TABLE[request.API_KEY].response
            response = await caller.call(request, response_class, version)
        return set(error_codes(response))

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        cluster.node(2).pause()
        began_s = cluster.world.now_s
        for number in range(5):
            assert await codes(cluster, number) == {error}
        assert 1 <= cluster.world.now_s - began_s < 1.5
        cluster.node(2).resume()
        await trio.sleep(2)
        assert not await codes(cluster, 0)

    def one_replica(node_id: int) -> dict[str, str]:
        return brokers_of(2)(node_id) | {"offsets.topic.replication.factor": "1"}

    simulate(story, nodes=2, settings=one_replica)


def test_clients_that_lack_different_topics_at_once_each_get_theirs() -> None:
    async def ask(cluster: SimCluster, name: str) -> None:
        request = request_for.metadata(name, allow_auto_topic_creation=True)
        async with calling(cluster, 1) as caller:
            response = await caller.call(request, API_TABLE[request.API_KEY].response, 12)
        assert not error_codes(response)

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        cluster.node(2).pause()
        async with trio.open_nursery() as nursery:
            for name in ("tea", "coffee"):
                nursery.start_soon(ask, cluster, name)
            await trio.sleep(0.2)
            cluster.node(2).resume()

    simulate(story, nodes=2, settings=brokers_of(2))


def test_a_dynamic_broker_config_is_validated_against_that_brokers_own_properties() -> None:
    """The controller has other log directories."""

    def settings(node_id: int) -> dict[str, str]:
        own = {"log.dirs": DATA} if node_id == 1 else {}
        return brokers_of(2)(node_id) | own

    async def cordon(cluster: SimCluster, path: str) -> None:
        changes = [configs.Change(ConfigOperation.SET, "cordoned.log.dirs", path)]
        async with cluster.client(1) as client:
            broker = configs.Resource(ResourceType.BROKER, "1")
            await configs.alter_configs(client, broker, changes, validate_only=False)

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await cordon(cluster, DATA)
        with pytest.raises(BrokerError, match="Missing entries : /another"):
            await cordon(cluster, "/another")

    simulate(story, nodes=2, settings=settings)


@pytest.mark.parametrize("settings_of", [settings, brokers_of(1)], ids=["combined", "apart"])
def test_a_controller_applies_dynamic_connection_limits_even_after_a_restart(
    settings_of: Callable[[int], dict[str, str]],
) -> None:
    def settings(node_id: int) -> dict[str, str]:
        # With frequent snapshots, a restart knows the limits before it contacts other nodes.
        return settings_of(node_id) | {"metadata.log.max.record.bytes.between.snapshots": "1"}

    async def connected(cluster: SimCluster) -> Connection:
        return await Connection.open("node1", 9093, cluster.here.open_stream, spoken={})

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        connections = [await connected(cluster), await connected(cluster)]
        async with cluster.client(2) as client:
            every_broker = configs.Resource(ResourceType.BROKER, "")
            change = configs.Change(
                ConfigOperation.SET, "max.connections.per.ip.overrides", f"{HERE}:2"
            )
            await configs.alter_configs(client, every_broker, [change], validate_only=False)
        await trio.sleep(1)
        with pytest.raises(ClientError):
            await connected(cluster)
        node = cluster.node(1)
        node.stop()
        await node.ended()
        node.start()
        await cluster.ready()
        connections = [await connected(cluster), await connected(cluster)]
        with pytest.raises(ClientError):
            await connected(cluster)
        for connection in connections:
            await connection.close()

    simulate(story, nodes=2, settings=settings)


# Quorums whose voters can change (KIP-853).


def dynamic(node_id: int) -> dict[str, str]:
    servers = ",".join(f"node{i}:9093" for i in range(1, NODES + 1))
    return {
        "listeners": f"PLAINTEXT://node{node_id}:9092,CONTROLLER://node{node_id}:9093",
        "controller.quorum.bootstrap.servers": servers,
        "controller.quorum.auto.join.enable": "true",
    }


def formatted(node: Node, *, is_first: bool) -> None:
    config = BrokerConfig({"node.id": str(node.id), **dynamic(node.id)})
    directory_id = b"directory of %3d" % (100 * node.lives + node.id)
    initial = (
        standalone(config, directory_id) if is_first else InitialVoters(VoterSet({}), directory_id)
    )
    node.format(initial)


async def until_voters(cluster: SimCluster, through: int, directories: dict[int, bytes]) -> None:
    """Wait until all nodes are voters, and those in `directories` have these directory ids."""
    async with cluster.client(through) as client:
        while True:
            quorum = await cluster_state.describe_quorum(client)
            found = {each.replica_id: each.replica_directory_id for each in quorum.current_voters}
            if len(found) == NODES and found.items() >= directories.items():
                return
            await trio.sleep(0.1)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_controllers_auto_join_a_standalone_quorum_and_survive_losing_its_first_voter(
    seed: int,
) -> None:
    async def story(cluster: SimCluster) -> None:
        for node in cluster.nodes:
            formatted(node, is_first=node.id == 1)
            node.start()
        await cluster.ready()
        await until_voters(cluster, 2, {1: b"directory of   1"})
        assert cluster.world.now_s < 15
        await create(cluster, "t", through=2)
        cluster.node(1).kill()
        await create(cluster, "u", through=2)
        assert await names(cluster, 3) >= {"t"}
        # It comes back with an empty disk, which makes it another voter.
        cluster.node(1).replace_disk()
        formatted(cluster.node(1), is_first=False)
        cluster.node(1).start()
        await cluster.ready(1)
        await until_voters(cluster, 2, {1: b"directory of 101"})
        assert await names(cluster, 1) == {"t", "u"}

    simulate(story, nodes=NODES, settings=dynamic, seed=seed, started=())


def test_removing_the_active_controller_from_the_voters_returns_success() -> None:
    """It resigns as soon as the removal is committed, but must still respond to the request."""

    def settings_of(node_id: int) -> dict[str, str]:
        return {**dynamic(node_id), "controller.quorum.auto.join.enable": "false"}

    async def story(cluster: SimCluster) -> None:
        keys = {node.id: b"directory of %3d" % node.id for node in cluster.nodes}
        configs = [BrokerConfig({"node.id": str(i), **settings_of(i)}) for i in keys]
        voters = [each for c in configs for each in standalone(c, keys[c.node_id]).voters]
        for node in cluster.nodes:
            all_vote = VoterSet({each.key.id: each for each in voters})
            node.format(InitialVoters(all_vote, keys[node.id]))
            node.start()
        await cluster.ready()
        async with cluster.client(1) as client:
            removed = await leader_of(client)
            request = RemoveRaftVoterRequest(
                cluster_id=None, voter_id=removed, voter_directory_id=keys[removed]
            )
            response = await client.ask_any(request, RemoveRaftVoterResponse)
            assert response.error_code == ErrorCode.NONE
            quorum = await cluster_state.describe_quorum(client)
            assert {each.replica_id for each in quorum.current_voters} == keys.keys() - {removed}

    simulate(story, nodes=NODES, settings=settings_of, started=())
