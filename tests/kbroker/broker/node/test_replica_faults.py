"""A failing replica leaves the ISR and later recovers, while the others keep serving."""

from itertools import permutations
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.log_dirs.assignments import send_assignments
from kbroker.broker.partitions.isr_upkeep import check_followers
from kbroker.broker.replication.fetcher import VERSIONS
from kbroker.client.admin.topics import delete_records
from kbroker.controller.image.parts import LOST_DIRECTORY
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    ReplicaState,
)
from tests.kit.seeds import full_after_first
from tests.sim.simulator.cluster import DATA, simulate

from .replicated import (
    BROKERS,
    CONTROLLER,
    TOPIC,
    Ledger,
    apart,
    ask,
    create,
    create_on,
    fetch,
    in_sync,
    led,
    others,
    partition,
    produce,
    produce_in_the_end,
    records_of,
    whole,
)
from .several import NODES

if TYPE_CHECKING:
    from tests.sim.simulator.cluster import SimCluster

SEEDS = range(1, 3)
LIMIT_S = 300.0
DELETED_BELOW = 25
RETENTION_S = 5
SMALL_SEGMENTS = {"internal.segment.bytes": "500", "file.delete.delay.ms": "0"}


@pytest.mark.slow
@pytest.mark.parametrize("is_within_a_batch", [True, False])
def test_a_follower_behind_the_leaders_log_start_offset_restarts_its_log_there(
    is_within_a_batch: bool,
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster, configs=SMALL_SEGMENTS)
        leader = (await led(cluster, 1)).leader
        follower = others(leader)[0]
        ledger = Ledger()
        for _ in range(3):
            await ledger.write(cluster, leader)
        cluster.node(follower).kill()
        await in_sync(cluster, leader, NODES - 1)
        values = [b"%d" % number for number in range(30)]
        if is_within_a_batch:
            await produce(cluster, leader, *values)
        else:
            for value in values:
                await produce(cluster, leader, value)
        async with cluster.client(leader) as client:
            await client.refresh([TOPIC])
            await delete_records(client, {(TOPIC, 0): DELETED_BELOW})
        await trio.sleep(RETENTION_S + 30)  # segments that are below it go with the next retention
        cluster.node(follower).start()
        await cluster.ready(follower)
        await whole(cluster, leader)
        assert await ledger.write(cluster, leader)
        found, expected = records_of(cluster.node(follower)), records_of(cluster.node(leader))
        first = min(found)
        assert 3 <= first <= DELETED_BELOW < first + len(found)
        assert is_within_a_batch == (first < DELETED_BELOW)
        assert found == {offset: value for offset, value in expected.items() if offset >= first}
        cluster.node(leader).kill()
        successor = (await led(cluster, follower, not_by=leader)).leader
        assert (await fetch(cluster, successor, 24)).error_code == ErrorCode.OFFSET_OUT_OF_RANGE

    def often(node_id: int) -> dict[str, str]:
        check_ms = str(1000 * RETENTION_S)
        return {**apart(node_id), "log.retention.check.interval.ms": check_ms}

    simulate(story, nodes=CONTROLLER, settings=often, limit_s=LIMIT_S)


@pytest.mark.slow
@pytest.mark.parametrize("trouble", ["full", "broken"])
@pytest.mark.parametrize("is_leader", [True, False])
def test_a_replica_on_a_full_or_broken_disk_leaves_the_isr_while_writes_continue(
    trouble: str, is_leader: bool
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        leader = (await led(cluster, 1)).leader
        bad = cluster.node(leader if is_leader else others(leader)[0])
        ledger = Ledger()
        async with trio.open_nursery() as clients:
            clients.start_soon(ledger.write_on, cluster)
            await trio.sleep(1)
            if trouble == "full":
                bad.disk.limit(f"{DATA}/{TOPIC}-0", bad.disk.used(f"{DATA}/{TOPIC}-0"))
            else:
                bad.disk.break_down(f"{DATA}/{TOPIC}-0")
            await trio.sleep(2)
            before = len(ledger.acknowledged)
            await trio.sleep(1)
            assert len(ledger.acknowledged) > before + 5
            assert bad.id not in (await partition(cluster, *others(bad.id))).isr
            if trouble == "full":
                bad.disk.limit(f"{DATA}/{TOPIC}-0", None)
            else:
                bad.disk.mend(f"{DATA}/{TOPIC}-0")
                bad.kill()
                bad.start()
                await cluster.ready(bad.id)
            await in_sync(cluster, bad.id, NODES)
            clients.cancel_scope.cancel()
        await whole(cluster, bad.id)
        ledger.assert_kept(cluster)

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=LIMIT_S)


@pytest.mark.slow
@pytest.mark.parametrize("order", list(permutations(BROKERS)))
def test_no_record_is_lost_when_all_nodes_are_killed_and_restarted_in_any_order(
    order: tuple[int, ...],
) -> None:
    """The last broker starts 20 s late."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        ledger = Ledger()
        async with trio.open_nursery() as clients:
            clients.start_soon(ledger.write_on, cluster)
            await trio.sleep(1)
            for node in cluster.nodes:
                node.kill()
            cluster.node(CONTROLLER).start()
            for node_id in order:
                cluster.node(node_id).start()
                await trio.sleep(0.2 if node_id != order[1] else 20)
            await cluster.ready()
            await in_sync(cluster, 1, NODES)
            clients.cancel_scope.cancel()
        await whole(cluster, 1)
        ledger.assert_kept(cluster)

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=LIMIT_S)


async def replica_fetch(
    cluster: SimCluster, leader: int, replica: ReplicaState, offset: int, epoch: int
) -> FetchRequest:
    """Build a replica fetch without a session."""
    found = await partition(cluster, leader)
    async with cluster.client(leader) as client:
        await client.refresh([TOPIC])
        topic_id = client.topics[TOPIC].topic_id
    wanted = FetchPartition(
        fetch_offset=offset, current_leader_epoch=found.leader_epoch, last_fetched_epoch=epoch
    )
    return FetchRequest(
        replica_state=replica, topics=[FetchTopic(topic_id=topic_id, partitions=[wanted])]
    )


async def follow(
    cluster: SimCluster, leader: int, replica: ReplicaState, offset: int, epoch: int
) -> ErrorCode:
    """Send a replica fetch and return its error code."""
    request = await replica_fetch(cluster, leader, replica, offset, epoch)
    response = await ask(cluster, leader, request, FetchResponse, spoken=VERSIONS)
    return ErrorCode(response.responses[0].partitions[0].error_code)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_replica_fetch_with_a_stale_broker_epoch_does_not_commit_records(seed: int) -> None:
    """It claims records that the follower may have lost in a restart."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        leader = (await led(cluster, 1)).leader
        follower = others(leader)[0]
        cluster.network.cut([leader], [follower])
        async with trio.open_nursery() as clients:
            answers: list[int] = []

            async def write() -> None:
                answers.append((await produce(cluster, leader, b"a", timeout_ms=3000)).error_code)

            clients.start_soon(write)
            await trio.sleep(1)
            stale = ReplicaState(replica_id=follower, replica_epoch=0)
            for _ in range(3):
                assert (
                    await follow(cluster, leader, stale, 1, 0) is ErrorCode.NOT_LEADER_OR_FOLLOWER
                )
        assert answers == [ErrorCode.REQUEST_TIMED_OUT]
        cluster.network.heal()

    simulate(story, nodes=CONTROLLER, settings=apart, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("has_session", [False, True])
def test_a_record_is_committed_after_an_outdated_fetch_of_a_follower_that_has_it(
    has_session: bool,
) -> None:
    """The network may deliver a request of a connection that the follower has given up."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        leader = (await led(cluster, 1)).leader
        fast, slow = others(leader)
        await whole(cluster, leader)
        # Another partition makes the follower reconnect and replace its fetch session.
        await create_on(cluster, [leader, fast], name="other")
        await trio.sleep(1)
        replica = ReplicaState(fast, cluster.node(leader).image.brokers[fast].epoch)
        late = await replica_fetch(cluster, leader, replica, 0, 0)

        async def send_late() -> FetchResponse:
            response = await ask(cluster, leader, late, FetchResponse, spoken=VERSIONS)
            assert response.error_code == ErrorCode.NONE
            return response

        if has_session:
            late.session_epoch = 0
            late.session_id = (await send_late()).session_id
            # The follower's two sessions must not wake each other.
            late.session_epoch, late.min_bytes, late.max_wait_ms = 1, 1, 2000
            began = trio.current_time()
            await send_late()
            assert trio.current_time() - began >= 2
            late.session_epoch = 2
        cluster.network.cut([leader], [slow])
        async with trio.open_nursery() as clients:
            answers: list[int] = []

            async def write() -> None:
                answers.append((await produce(cluster, leader, b"a", timeout_ms=8000)).error_code)

            clients.start_soon(write)
            await trio.sleep(1)
            assert (await send_late()).responses[0].partitions[0].error_code == ErrorCode.NONE
            assert not answers
            cluster.network.heal()
        assert answers == [ErrorCode.NONE]

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=LIMIT_S)


def test_an_idle_follower_stays_in_the_isr_if_a_lag_check_follows_its_outdated_fetch() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        leader = cluster.node((await led(cluster, 1)).leader)
        follower = others(leader.id)[0]
        await produce(cluster, leader.id, b"a")
        (replica,) = leader.partitions
        await trio.sleep(replica.isr_keeper.lag_ms_max() / 1000 + 1)
        late = ReplicaState(follower, leader.image.brokers[follower].epoch)
        assert await follow(cluster, leader.id, late, 0, 0) is ErrorCode.NONE
        check_followers(replica)
        assert replica.followers.change is None

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=LIMIT_S)


@pytest.mark.parametrize("trouble", ["full", "broken"])
def test_a_new_partition_gets_another_leader_if_the_first_cannot_create_its_log(
    trouble: str,
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        bad = cluster.node(1)
        if trouble == "full":
            bad.disk.limit(f"{DATA}/{TOPIC}-0", 0)
        else:
            bad.disk.break_down(f"{DATA}/{TOPIC}-0")
        await create_on(cluster, [1, 2, 3])
        await led(cluster, 2, not_by=1)
        assert await produce_in_the_end(cluster, 2, b"a") == 0
        if trouble == "full":
            bad.disk.limit(f"{DATA}/{TOPIC}-0", None)
            await in_sync(cluster, 2, NODES)

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=60.0)


def test_a_working_replica_rejoins_the_isr_after_a_late_request_has_reported_it_as_lost() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2, 1, 3])
        await produce_in_the_end(cluster, 2, b"a")
        follower = cluster.node(1)
        (replica,) = follower.partitions
        await send_assignments(
            follower.broker._parts.member.channel,
            follower.id,
            follower.image.brokers[follower.id].epoch,
            {(replica.topic_id, 0): LOST_DIRECTORY},
        )
        assert follower.id not in cluster.node(CONTROLLER).image.topics[TOPIC].partitions[0].isr
        await trio.sleep(1)
        assert await produce_in_the_end(cluster, 2, b"b") == 1
        await in_sync(cluster, 2, NODES)

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=60.0)
