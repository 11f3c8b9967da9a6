"""Failover of isolated, paused or killed leaders.

Every acknowledged record ends up once on every replica, and no consumer sees a record that is later
lost.
"""

from contextlib import suppress
from functools import partial
from itertools import permutations
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.errors import ClientError
from kbroker.wire.errors import ErrorCode
from tests.sim.simulator.cluster import simulate

from .replicated import (
    CONTROLLER,
    LEADER,
    PATIENCE_S,
    Ledger,
    apart,
    create,
    fetch,
    in_sync,
    latest,
    led,
    others,
    partition,
    produce,
    produce_in_the_end,
    records_in,
    records_of,
    whole,
)
from .several import NODES

if TYPE_CHECKING:
    from tests.sim.simulator.cluster import SimCluster

SEEDS = range(1, 3)
SESSION_S = 9.0
LIMIT_S = 200.0


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("fault", ["controller", "followers", "both", "paused"])
def test_no_acknowledged_record_is_lost_when_clients_keep_writing_to_a_deposed_leader(
    fault: str, seed: int
) -> None:

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        old = (await led(cluster, 1)).leader
        rest = others(old)
        ledger = Ledger()
        async with trio.open_nursery() as clients:
            clients.start_soon(partial(ledger.write_on, cluster, to=old))
            clients.start_soon(ledger.write_on, cluster, *rest)
            await trio.sleep(1)
            if fault == "paused":
                cluster.node(old).pause()
            else:
                cut = {"controller": [CONTROLLER], "followers": rest, "both": [CONTROLLER, *rest]}
                cluster.network.cut([old], cut[fault])
            await trio.sleep(SESSION_S + 5)
            before = len(ledger.acknowledged)
            cluster.node(old).resume()
            await trio.sleep(1)
            cluster.network.heal()
            await trio.sleep(2)
            clients.cancel_scope.cancel()
        assert len(ledger.acknowledged) > before > 0
        await whole(cluster, rest[0])
        ledger.assert_kept(cluster)

    simulate(story, nodes=CONTROLLER, settings=apart, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_replica_that_lost_unsynced_records_in_a_power_loss_is_not_elected(seed: int) -> None:
    """It restarts within its session, and is then the only live former ISR member."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        leader = (await led(cluster, 1)).leader
        follower, gone = others(leader)
        cluster.node(gone).kill()
        await in_sync(cluster, leader, NODES - 1)
        ledger = Ledger()
        for _ in range(10):
            assert await ledger.write(cluster, leader)
        cluster.node(follower).lose_power(cluster.world.rng("power"))
        cluster.network.cut([leader], [follower])  # so that it cannot catch up
        cluster.node(follower).start()
        await cluster.ready(follower)
        assert (await partition(cluster, follower)).isr == [leader]
        cluster.node(leader).kill()
        cluster.network.heal()
        cluster.node(gone).start()
        await cluster.ready(gone)
        await trio.sleep(2 * SESSION_S)
        assert (await partition(cluster, follower)).leader == -1
        cluster.node(leader).start()
        await whole(cluster, follower)
        ledger.assert_kept(cluster)

    simulate(story, nodes=CONTROLLER, settings=apart, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", range(1, 5))
def test_no_record_is_lost_when_leader_and_controller_die_during_an_isr_change(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        rng = cluster.world.rng("story")
        await cluster.ready()
        await create(cluster)
        ledger = Ledger()
        async with trio.open_nursery() as clients:
            clients.start_soon(ledger.write_on, cluster)
            clients.start_soon(ledger.write_on, cluster)
            for _ in range(3):
                leader = (await led(cluster, rng.randint(1, NODES))).leader
                follower = rng.choice(others(leader))
                cluster.node(follower).kill()
                await trio.sleep(rng.choice((0.0, rng.uniform(0, 0.3))))
                cluster.node(follower).start()
                await cluster.ready(follower)
                # It is about to join the ISR again, or has just joined.
                await trio.sleep(rng.uniform(0, 0.1))
                for node_id in (leader, CONTROLLER):
                    cluster.node(node_id).kill()
                await trio.sleep(rng.uniform(0, 1))
                for node_id in (CONTROLLER, leader):
                    cluster.node(node_id).start()
                await cluster.ready()
                await in_sync(cluster, follower, NODES)
            clients.cancel_scope.cancel()
        await whole(cluster, 1)
        ledger.assert_kept(cluster)

    simulate(story, nodes=CONTROLLER, settings=apart, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
def test_unreplicated_records_of_two_successive_leaders_are_truncated(
    order: tuple[int, int],
) -> None:
    """This is the scenario of KIP-279."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        first = (await led(cluster, 1)).leader
        assert (await produce(cluster, first, b"a")).error_code == ErrorCode.NONE
        for i in others():
            cluster.network.cut([i], others(i))
        gone = []
        leader = first
        for count in (3, 1):
            for i in range(count):
                answer = await produce(cluster, leader, b"%d %d" % (leader, i), acks=LEADER)
                assert answer.error_code == ErrorCode.NONE
            cluster.node(leader).kill()
            gone.append(leader)
            leader = (await led(cluster, others(*gone)[0], not_by=leader)).leader
        assert (await produce(cluster, leader, b"b", acks=LEADER)).base_offset == 1
        cluster.network.heal()
        for i in order:
            cluster.node(gone[i]).start()
            await cluster.ready(gone[i])
            await trio.sleep(0.5)
        await whole(cluster, leader)
        logs = [records_of(node) for node in cluster.nodes[:NODES]]
        assert logs == [{0: b"a", 1: b"b"}] * NODES

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=LIMIT_S)


async def read(cluster: SimCluster, *node_ids: int) -> dict[int, bytes]:
    """Fetch from each of the nodes, and return the values by offset."""
    found: dict[int, bytes] = {}
    for node_id in node_ids:
        with trio.move_on_after(PATIENCE_S), suppress(ClientError):
            answer = await fetch(cluster, node_id)
            found |= records_in(answer.records or b"")  # type: ignore[arg-type]
    return found


@pytest.mark.parametrize("order", list(permutations(range(NODES))))
def test_below_min_isr_the_high_watermark_stops_and_no_record_is_lost(
    order: tuple[int, ...],
) -> None:
    """The last replica gets a write with acks=1 and is killed. All then restart in every order."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster, configs={"min.insync.replicas": "2"})
        leader = (await led(cluster, 1)).leader
        ledger = Ledger()
        for _ in range(5):
            assert await ledger.write(cluster, leader)
        seen = await read(cluster, leader)
        for follower in others(leader):
            cluster.node(follower).kill()
        await in_sync(cluster, leader, 1)
        frozen = await read(cluster, leader)
        assert await ledger.write(cluster, leader, acks=LEADER)
        assert not await ledger.write(cluster, leader)
        assert await read(cluster, leader) == frozen == seen
        cluster.node(leader).kill()
        await trio.sleep(1)
        for i in order:
            node_id = [leader, *others(leader)][i]
            cluster.node(node_id).start()
            await cluster.ready(node_id)
            await trio.sleep(1)
            now = await read(cluster, *others())
            assert all(now[offset] == frozen[offset] for offset in frozen.keys() & now.keys())
        await produce_in_the_end(cluster, leader, b"the end")
        await whole(cluster, leader)
        ledger.assert_kept(cluster)

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", SEEDS)
def test_the_latest_offset_never_decreases_for_a_consumer_across_failovers(seed: int) -> None:
    """Followers learn the high watermark late, so a new leader must wait until it is known."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        ledger = Ledger()

        async def look() -> None:
            end = 0
            while True:
                with trio.move_on_after(PATIENCE_S), suppress(ClientError):
                    leader = (await partition(cluster)).leader
                    if leader > 0:
                        answer = await latest(cluster, leader)
                        if not answer.error_code:
                            assert answer.offset >= end
                            end = answer.offset
                            data = await fetch(cluster, leader, end)
                            assert data.error_code != ErrorCode.OFFSET_OUT_OF_RANGE
                await trio.sleep(0.01)

        async with trio.open_nursery() as clients:
            clients.start_soon(ledger.write_on, cluster)
            clients.start_soon(look)
            for _ in range(2):
                await trio.sleep(0.5)
                leader = (await led(cluster)).leader
                cluster.node(leader).kill()
                await led(cluster, *others(leader), not_by=leader)
                await trio.sleep(0.5)
                cluster.node(leader).start()
                await cluster.ready(leader)
                await in_sync(cluster, leader, NODES)
            clients.cancel_scope.cancel()
        await whole(cluster, 1)
        ledger.assert_kept(cluster)

    simulate(story, nodes=CONTROLLER, settings=apart, seed=seed, limit_s=LIMIT_S)
