"""Groups keep their members and offsets when their coordinator moves to another node."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import pytest
import trio

from kbroker.client.admin import topics
from kbroker.client.admin.cluster_state import ElectionType, elect_leaders
from kbroker.client.errors import ClientError
from kbroker.compat.kit import group_requests, request_for
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from kbroker.wire.messages.join_group import (
    JoinGroupResponse,
)
from kbroker.wire.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from kbroker.wire.messages.offset_commit import (
    OffsetCommitResponse,
)
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
)
from kbroker.wire.messages.sync_group import (
    SyncGroupRequest,
    SyncGroupRequestAssignment,
    SyncGroupResponse,
)
from tests.kit.seeds import full_after_first
from tests.sim.checks.model import Model
from tests.sim.clients.common import Context, commit_alone, consume
from tests.sim.clients.producer import Producer
from tests.sim.simulator.cluster import simulate

from .replicated import TOPIC, ask, create, others
from .several import NODES, settings

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from tests.sim.simulator.cluster import SimCluster

SEEDS = range(1, 4)
LIMIT_S = 300.0
GROUP: Final = "g"
BACKOFF_S: Final = 0.01
MAY_PASS: Final = (
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
)


async def found(cluster: SimCluster, through: int) -> tuple[ErrorCode, int]:
    """Return the error code and node id of a FindCoordinator for the group."""
    request = FindCoordinatorRequest(coordinator_keys=[GROUP])
    (answer,) = (await ask(cluster, through, request, FindCoordinatorResponse)).coordinators
    return ErrorCode(answer.error_code), answer.node_id


async def in_the_end(
    cluster: SimCluster, through: int, asked: Callable[[int], Awaitable[ErrorCode]]
) -> ErrorCode:
    """Send a request to the coordinator, retrying until the error code is not retriable."""
    while True:
        try:
            code, node_id = await found(cluster, through)
            if code is ErrorCode.NONE:
                code = await asked(node_id)
        except ClientError:
            code = ErrorCode.COORDINATOR_NOT_AVAILABLE
        if code not in MAY_PASS:
            return code
        await trio.sleep(BACKOFF_S)


async def coordinator(cluster: SimCluster, through: int, *, not_by: int | None = None) -> int:
    """Wait until the group has a coordinator other than `not_by`, and return its id."""
    while True:
        code, node_id = await found(cluster, through)
        if code is ErrorCode.NONE and node_id != not_by:
            return node_id
        await trio.sleep(BACKOFF_S)


@dataclass
class Member:
    """A group member that sends each request to the given node."""

    cluster: SimCluster
    member_id: str = ""
    generation: int = -1

    async def join(self, node_id: int) -> JoinGroupResponse:
        request = group_requests.join(
            GROUP,
            protocols={"range": b""},
            session_ms=10_000,
            rebalance_ms=10_000,
            member_id=self.member_id,
        )
        response = await ask(self.cluster, node_id, request, JoinGroupResponse)
        if response.error_code == ErrorCode.MEMBER_ID_REQUIRED:
            request.member_id = response.member_id
            response = await ask(self.cluster, node_id, request, JoinGroupResponse)
        self.member_id, self.generation = response.member_id, response.generation_id
        return response

    async def join_and_sync(self, node_id: int) -> None:
        """Join and sync. Each member's assignment is its own id."""
        joined = await self.join(node_id)
        while joined.error_code in MAY_PASS:  # the node may not know yet that it is the coordinator
            await trio.sleep(BACKOFF_S)
            joined = await self.join(node_id)
        assert joined.error_code == ErrorCode.NONE
        request = SyncGroupRequest(
            group_id=GROUP,
            generation_id=self.generation,
            member_id=self.member_id,
            protocol_type="consumer",
            protocol_name="range",
            assignments=[
                SyncGroupRequestAssignment(member_id=m.member_id, assignment=m.member_id.encode())
                for m in joined.members
            ],
        )
        synced = await ask(self.cluster, node_id, request, SyncGroupResponse)
        assert (synced.error_code, synced.assignment) == (ErrorCode.NONE, self.member_id.encode())

    async def heartbeat(self, node_id: int) -> ErrorCode:
        request = HeartbeatRequest(
            group_id=GROUP, generation_id=self.generation, member_id=self.member_id
        )
        response = await ask(self.cluster, node_id, request, HeartbeatResponse)
        return ErrorCode(response.error_code)

    async def commit(self, node_id: int, offset: int) -> ErrorCode:
        request = request_for.commit(
            GROUP, TOPIC, {0: offset}, generation=self.generation, member_id=self.member_id
        )
        response = await ask(self.cluster, node_id, request, OffsetCommitResponse)
        return ErrorCode(response.topics[0].partitions[0].error_code)


async def committed(
    cluster: SimCluster, node_id: int, *, require_stable: bool = False
) -> int | ErrorCode:
    """Return the group's offset for the first partition, or the error code."""
    request = request_for.committed_offsets(GROUP, require_stable=require_stable)
    topic_id = cluster.node(node_id).image.topics[TOPIC].topic_id
    named = OffsetFetchRequestTopics(name=TOPIC, topic_id=topic_id, partition_indexes=[0])
    request.groups[0].topics = [named]  # as a consumer asks
    (group,) = (await ask(cluster, node_id, request, OffsetFetchResponse)).groups
    if group.error_code != ErrorCode.NONE:
        return ErrorCode(group.error_code)
    return group.topics[0].partitions[0].committed_offset


async def stable_group(cluster: SimCluster, node_id: int, size: int) -> list[Member]:
    members = [Member(cluster) for _ in range(size)]
    async with trio.open_nursery() as nursery:
        for member in members:
            nursery.start_soon(member.join_and_sync, node_id)
    assert {member.generation for member in members} == {1}
    return members


async def group_of_one(cluster: SimCluster) -> tuple[int, Member]:
    """Create the topic and a group with one member. Return the coordinator's id and the member."""
    await cluster.ready()
    await create(cluster)
    node_id = await coordinator(cluster, 1)
    (member,) = await stable_group(cluster, node_id, 1)
    return node_id, member


def patient(node_id: int) -> dict[str, str]:
    """Return settings with a commit timeout that outlasts these tests."""
    return {**settings(node_id), "offsets.commit.timeout.ms": "200000"}


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_members_and_offsets_stay_when_the_coordinator_is_killed(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        old = await coordinator(cluster, 1)
        first, second = await stable_group(cluster, old, 2)
        assert await first.commit(old, 5) is ErrorCode.NONE
        cluster.node(old).kill()
        killed_s = cluster.world.now_s
        through = others(old)
        assert await in_the_end(cluster, through[0], first.heartbeat) is ErrorCode.NONE
        assert cluster.world.now_s - killed_s < 1
        assert await in_the_end(cluster, through[1], second.heartbeat) is ErrorCode.NONE
        new = await coordinator(cluster, through[0], not_by=old)
        assert await found(cluster, through[1]) == (ErrorCode.NONE, new)
        assert await committed(cluster, new) == 5
        assert await second.commit(new, 6) is ErrorCode.NONE
        assert cluster.world.now_s - killed_s < 1.5
        # Every other node responds with NOT_COORDINATOR, including the former coordinator.
        cluster.node(old).start()
        await cluster.ready(old)
        for node_id in others(new):
            assert await found(cluster, node_id) == (ErrorCode.NONE, new)
            assert await first.heartbeat(node_id) is ErrorCode.NOT_COORDINATOR
            assert await first.commit(node_id, 7) is ErrorCode.NOT_COORDINATOR
            assert await committed(cluster, node_id) is ErrorCode.NOT_COORDINATOR
            listed = await ask(cluster, node_id, ListGroupsRequest(), ListGroupsResponse)
            assert (listed.error_code, listed.groups) == (ErrorCode.NONE, [])
        assert await committed(cluster, new) == 6

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_controlled_shutdown_moves_group_members_to_the_next_coordinator_at_once(
    seed: int,
) -> None:
    async def story(cluster: SimCluster) -> None:
        old, member = await group_of_one(cluster)
        answers: list[int] = []

        async def wait_for_the_others() -> None:
            answers.append((await Member(cluster).join(old)).error_code)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(wait_for_the_others)
            await trio.sleep(0.5)
            assert answers == []
            cluster.node(old).stop()
            stopped_s = cluster.world.now_s
        assert answers == [ErrorCode.NOT_COORDINATOR]
        through = others(old)[0]
        assert await in_the_end(cluster, through, member.heartbeat) is ErrorCode.NONE
        assert cluster.world.now_s - stopped_s < 0.3

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_an_isolated_coordinators_unreplicated_commit_is_never_acknowledged_or_visible(
    seed: int,
) -> None:
    """It is isolated, replaced, and reelected while the commit still waits for its response."""

    async def story(cluster: SimCluster) -> None:
        old, member = await group_of_one(cluster)
        assert await member.commit(old, 5) is ErrorCode.NONE
        rest = others(old)
        cluster.network.cut([old], rest)
        answers: list[object] = []

        async def commit_in_vain() -> None:
            answers.append(await member.commit(old, 99))

        async def look_in_vain() -> None:
            answers.append(await committed(cluster, old, require_stable=True))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(commit_in_vain)
            await trio.sleep(0.1)
            nursery.start_soon(look_in_vain)
            new = await coordinator(cluster, rest[0], not_by=old)
            for offset in (6, 7, 8):
                assert await member.commit(new, offset) is ErrorCode.NONE
            assert answers == []
            cluster.network.heal()
            await trio.sleep(2)
            async with cluster.client(rest[0]) as client:
                await elect_leaders(client, ElectionType.PREFERRED, [(CONSUMER_OFFSETS, 0)])
            assert await coordinator(cluster, rest[0], not_by=new) == old
        assert answers == [ErrorCode.NOT_COORDINATOR] * 2
        assert await committed(cluster, old) == 8
        assert await member.heartbeat(old) is ErrorCode.NONE

    simulate(story, nodes=NODES, settings=patient, seed=seed, limit_s=LIMIT_S)


def test_below_min_isr_a_group_keeps_its_members_but_rejects_commits() -> None:
    async def story(cluster: SimCluster) -> None:
        node_id, member = await group_of_one(cluster)
        assert await member.commit(node_id, 5) is ErrorCode.NONE
        gone = cluster.node(others(node_id)[0])
        gone.kill()
        await trio.sleep(1)
        assert await member.heartbeat(node_id) is ErrorCode.NONE
        assert await committed(cluster, node_id) == 5
        assert await member.commit(node_id, 6) is ErrorCode.COORDINATOR_NOT_AVAILABLE
        gone.start()
        await cluster.ready(gone.id)
        assert await in_the_end(cluster, node_id, member.heartbeat) is ErrorCode.NONE
        assert await member.commit(node_id, 7) is ErrorCode.NONE
        assert await committed(cluster, node_id) == 7

    def strict(node_id: int) -> dict[str, str]:
        return {**settings(node_id), "min.insync.replicas": str(NODES)}

    simulate(story, nodes=NODES, settings=strict, limit_s=LIMIT_S)


def test_a_topic_deleted_during_a_coordinator_failover_has_no_offsets_when_recreated() -> None:
    """Otherwise its consumers would skip records."""

    async def story(cluster: SimCluster) -> None:
        old, member = await group_of_one(cluster)
        assert await member.commit(old, 5) is ErrorCode.NONE
        through = others(old)[0]
        cluster.node(old).pause()
        async with cluster.client(through) as client:
            await topics.delete_topic(client, TOPIC)
        new = await coordinator(cluster, through, not_by=old)
        await create(cluster, through=through, replicas=1)
        named = [OffsetFetchRequestTopics(name=TOPIC, partition_indexes=[0])]
        request = OffsetFetchRequest(
            groups=[
                OffsetFetchRequestGroup(group_id=GROUP, topics=named),
                OffsetFetchRequestGroup(group_id=GROUP, topics=None),
            ]
        )
        of_named, of_all = (await ask(cluster, new, request, OffsetFetchResponse)).groups
        assert of_named.topics[0].partitions[0].committed_offset == -1
        assert of_all.topics == []

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_group_rebalances_and_commits_while_its_coordinator_moves(seed: int) -> None:
    """The model checks that no commit is lost, no offset decreases, and no partition has two
    owners.
    """

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        model = Model(cluster.world.note)
        finish = trio.Event()
        context = Context(cluster, model, finish)
        where = (TOPIC, 0)
        async with trio.open_nursery() as nursery:
            producer = Producer(context, where, "p", cluster.world.rng("p"), 0.1)
            nursery.start_soon(producer.run)
            for name in ("a", "b", "c"):
                nursery.start_soon(consume, context, GROUP, TOPIC, name, cluster.world.rng(name))
            nursery.start_soon(commit_alone, context, "alone", where)
            rng = cluster.world.rng("moves")
            for _ in range(4):
                await trio.sleep(rng.uniform(0, 3))
                before = model.commits
                gone = await coordinator(cluster, rng.choice((1, 2, 3)))
                cluster.node(gone).kill()
                await trio.sleep(rng.uniform(0.5, 3))
                cluster.node(gone).start()
                await cluster.ready(gone)
                with trio.fail_after(20):
                    while True:
                        await trio.sleep(0.1)
                        if model.commits >= before + 10:
                            break
            finish.set()

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)
