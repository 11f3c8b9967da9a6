"""Requests between nodes that arrive late, or twice, or after their sender has died."""

from contextlib import aclosing, suppress
from typing import TYPE_CHECKING, NamedTuple

import pytest
import trio

from kbroker.wire.api_keys import ApiKey
from tests.kit.seeds import full_after_first
from tests.sim.checks.replicas import Replicas
from tests.sim.simulator.cluster import DATA, PORT, simulate

from .replicated import (
    BROKERS,
    CONTROLLER,
    TOPIC,
    Ledger,
    apart,
    create,
    create_on,
    in_sync,
    others,
    partition,
    whole,
)
from .several import NODES, leader, settings

if TYPE_CHECKING:
    from tests.sim.simulator.cluster import SimCluster

LIMIT_S = 300.0
SESSION_S = 9.0
CONTROLLER_PORT = 9093


class Sent(NamedTuple):
    """One request frame with its size prefix, and the address that it went to."""

    address: tuple[str, int]
    frame: bytes

    @property
    def api(self) -> ApiKey:
        return ApiKey(int.from_bytes(self.frame[4:6]))


def requests_of_nodes(cluster: SimCluster) -> list[Sent]:
    """Return all requests between nodes since the network was tapped."""
    assert cluster.network.tapped is not None
    found = []
    for socket, sent in cluster.network.tapped.items():
        is_of_node = socket.local_address[0] != cluster.here.name
        if is_of_node and socket.peer_address[1] in (PORT, CONTROLLER_PORT):
            rest = bytes(sent)
            while rest:
                size = 4 + int.from_bytes(rest[:4])
                found.append(Sent(socket.peer_address, rest[:size]))
                rest = rest[size:]
    return found


async def send_again(cluster: SimCluster, request: Sent) -> None:
    async with aclosing(await cluster.here.open_stream(*request.address)) as stream:
        await stream.send_all(request.frame)
        with trio.move_on_after(0.02), suppress(trio.BrokenResourceError):
            await stream.receive_some()


def lives(cluster: SimCluster) -> dict[int, int]:
    """Return the broker epoch of each unfenced broker."""
    image = cluster.nodes[-1].image
    assert image is not None
    return {each.broker_id: each.epoch for each in image.brokers.values() if each.is_active}


@pytest.mark.parametrize("seed", full_after_first(range(1, 4)))
def test_replaying_old_inter_node_requests_loses_no_record_and_fences_no_broker(seed: int) -> None:
    """In any order, after a kill and a stop of the active controller, while records are written."""

    async def story(cluster: SimCluster) -> None:
        cluster.network.tapped = {}
        await cluster.ready()
        await create(cluster)
        ledger = Ledger()
        async with trio.open_nursery() as clients:
            clients.start_soon(Replicas(cluster).watch)
            clients.start_soon(ledger.write_on, cluster)
            for end in ("kill", "stop"):
                await trio.sleep(0.5)
                node = await leader(cluster, 1)
                getattr(node, end)()
                await node.ended()
                await trio.sleep(0.5)
                node.start()
                await cluster.ready()
                await in_sync(cluster, node.id, NODES)
            await trio.sleep(2)
            before, acknowledged = lives(cluster), len(ledger.acknowledged)
            requests = requests_of_nodes(cluster)
            assert {each.api for each in requests} >= {
                *(ApiKey.VOTE, ApiKey.BEGIN_QUORUM_EPOCH, ApiKey.END_QUORUM_EPOCH, ApiKey.FETCH),
                *(ApiKey.BROKER_REGISTRATION, ApiKey.BROKER_HEARTBEAT),
            }
            cluster.world.rng("order").shuffle(requests)
            for request in requests:
                await send_again(cluster, request)
            clients.cancel_scope.cancel()
        assert len(ledger.acknowledged) > acknowledged
        await whole(cluster, 1)
        ledger.assert_kept(cluster)
        assert sorted(before) == list(BROKERS)
        assert lives(cluster) == before
        assert [node.errors for node in cluster.nodes] == [[]] * NODES

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


@pytest.mark.slow
@pytest.mark.parametrize("is_reset", [False, True], ids=["connected", "between two connections"])
def test_a_late_registration_of_a_killed_broker_does_not_replace_its_new_one(
    is_reset: bool,
) -> None:
    async def story(cluster: SimCluster) -> None:
        cluster.network.tapped = {}
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        old = [one for one in requests_of_nodes(cluster) if one.api is ApiKey.BROKER_REGISTRATION]
        assert len(old) >= NODES
        cluster.node(1).kill()
        cluster.node(1).start()
        await cluster.ready()
        await whole(cluster, 2)
        before = lives(cluster)
        if is_reset:
            cluster.network.reset(1)
        for request in old:
            await send_again(cluster, request)
        await trio.sleep(2 * SESSION_S)
        assert sorted(before) == list(BROKERS)
        assert lives(cluster) == before

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(range(1, 4)))
def test_a_new_controller_rejects_stale_registrations_before_the_first_heartbeats(
    seed: int,
) -> None:
    async def story(cluster: SimCluster) -> None:
        cluster.network.tapped = {}
        await cluster.ready()
        old = {r.frame for r in requests_of_nodes(cluster) if r.api is ApiKey.BROKER_REGISTRATION}
        assert old
        began_s = cluster.world.now_s
        for node in cluster.nodes:
            node.kill()
            node.start()
        await cluster.ready()
        assert cluster.world.now_s - began_s < 2, "the new lives have waited for the old sessions"
        await trio.sleep(0.5)
        gone = await leader(cluster, 1)
        gone.kill()
        await trio.sleep(0.2)
        for node_id in others(gone.id):
            for frame in sorted(old):
                await send_again(cluster, Sent((f"node{node_id}", CONTROLLER_PORT), frame))
        gone.start()
        await trio.sleep(2 * SESSION_S)
        assert sorted(lives(cluster)) == list(BROKERS)

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


def test_a_controller_that_resumes_after_a_long_pause_fences_no_broker() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        controller = cluster.node(CONTROLLER)
        controller.pause()
        await trio.sleep(2 * SESSION_S)
        controller.resume()
        await trio.sleep(2 * SESSION_S)
        assert controller.image is not None
        (topic,) = controller.image.topics.values()
        assert topic.partitions[0].partition_epoch == 0

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=LIMIT_S)


def test_a_late_alter_partition_adds_no_replica_that_lost_its_log() -> None:
    """The follower had caught up when its leader asked, and has lost its log since (KIP-903)."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        network, follower, ledger = cluster.network, cluster.node(3), Ledger()
        follower.kill()
        await in_sync(cluster, 1, 2)
        assert await ledger.write(cluster, 1)
        network.cut([3], [1])
        follower.start()
        await cluster.ready()
        await trio.sleep(0.1)  # the leader learns the follower's new broker epoch
        network.heal()
        network.cut([1], [CONTROLLER])
        await trio.sleep(1)
        (led,) = cluster.node(1).partitions
        assert led.followers is not None
        assert led.followers.change is not None
        network.cut([3], [1])
        follower.kill()
        follower.disk.remove_tree(f"{DATA}/{TOPIC}-0")
        follower.start()
        await cluster.ready()
        network.heal()
        network.cut([3], [1])
        await trio.sleep(2)
        found = await partition(cluster, 2)
        assert (found.leader, sorted(found.isr)) == (1, [1, 2])
        network.heal()
        await whole(cluster, 1)
        ledger.assert_kept(cluster)

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=LIMIT_S)
