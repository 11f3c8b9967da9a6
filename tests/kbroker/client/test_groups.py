"""The client's group consumer, its commits, and group descriptions."""

import random
from functools import partial

import pytest
import trio
from hypothesis import given
from hypothesis import strategies as st

from kbroker.client import group_member
from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import (
    GROUPS_PER_REQUEST,
    assigned_partitions,
    describe_group,
    describe_groups,
    find_group,
    lags_without_commit,
    list_groups,
)
from kbroker.client.cluster import Cluster, connect
from kbroker.client.errors import ClientError
from kbroker.client.group_member import GroupConsumer, joined, range_shares
from kbroker.client.records.producer import Producer
from kbroker.client.records.reading import BEGINNING, END, Reader
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.list_offsets import ListOffsetsResponse

from .simulated_cluster import ADDRESS, cluster_of


async def write(cluster: Cluster, partition: int, count: int) -> None:
    producer = Producer(cluster, "t", random.Random(1))
    await producer.start()
    for _ in range(count):
        producer.send(0, None, b"x", partition=partition)
    await producer.flush()


async def test_a_new_member_resumes_at_the_groups_committed_offsets() -> None:
    async with cluster_of(TopicSpec("t", 2)) as (cluster, _):
        await write(cluster, 0, 5)
        async with joined(cluster, "g", "t", BEGINNING) as member:
            positions = await member.join()
            assert positions == {("t", 0): 0, ("t", 1): 0}
            reader = Reader(cluster, positions)
            assert [len(batch) for batch in await reader.read(0.1)] == [5]
            await member.commit(reader.positions)
        await write(cluster, 0, 3)
        async with joined(cluster, "g", "t", END) as member:
            assert await member.join() == {("t", 0): 5, ("t", 1): 0}


async def test_describing_a_group_shows_its_state_members_offsets_and_lag() -> None:
    async with cluster_of(TopicSpec("t", 2)) as (cluster, _):
        await write(cluster, 0, 5)
        async with joined(cluster, "g", "t", BEGINNING) as member:
            await member.join()
            await member.commit({("t", 0): 2})
            (listing,) = await list_groups(cluster)
            assert (listing.group_id, listing.state, listing.type) == ("g", "Stable", "classic")
            group = await describe_group(cluster, await find_group(cluster, "g"))
            assert (group.state, len(group.members)) == ("Stable", 1)
            assert group.members[0].partitions == [("t", 0), ("t", 1)]
            assert [(p.partition, p.committed, p.end, p.lag) for p in group.partitions] == [
                (0, 2, 5, 3),
                (1, None, 0, None),
            ]
        group = await describe_group(cluster, await find_group(cluster, "g"))
        assert (group.state, group.members) == ("Empty", [])
        assert [(p.partition, p.lag) for p in group.partitions] == [(0, 3)]


async def test_many_groups_are_described_with_few_requests_and_each_has_its_own_lag() -> None:
    count = 2 * GROUPS_PER_REQUEST + 1
    async with cluster_of(TopicSpec("t", 2)) as (cluster, links):
        await write(cluster, 0, count)
        await write(cluster, 1, 2 * count)
        for n in range(count):
            await cluster.retry(partial(commit_offsets, cluster, f"g{n:03}", {("t", n % 2): n}))
        listings = await list_groups(cluster)
        async with connect([ADDRESS], links.connect) as fresh:
            before = links.sent_count
            groups = await describe_groups(fresh, listings)
            unread = await lags_without_commit(fresh, groups)
            # Each batch needs coordinators, members, commits, leaders and end offsets.
            assert links.sent_count - before <= 3 * 5 + 4
    ends = [count, 2 * count]
    for n, (group, (other,)) in enumerate(zip(groups, unread, strict=True)):
        assert group.group_id == f"g{n:03}"
        assert [(p.partition, p.lag) for p in group.partitions] == [(n % 2, ends[n % 2] - n)]
        assert (other.partition, other.committed, other.lag) == (1 - n % 2, None, ends[1 - n % 2])


async def test_a_refused_partition_does_not_hide_the_lag_of_other_groups(monkeypatch) -> None:
    async with cluster_of(TopicSpec("t", 2)) as (cluster, _):
        await write(cluster, 1, 3)
        for index in range(2):
            await cluster.retry(partial(commit_offsets, cluster, f"g{index}", {("t", index): 0}))
        ask = cluster.ask

        async def refuse_partition_0(*arguments, **keywords):
            response = await ask(*arguments, **keywords)
            if isinstance(response, ListOffsetsResponse):
                for each in response.topics[0].partitions:
                    if each.partition_index == 0:
                        each.error_code = ErrorCode.OFFSET_NOT_AVAILABLE
            return response

        monkeypatch.setattr(cluster, "ask", refuse_partition_0)
        monkeypatch.setattr("kbroker.client.cluster.BACKOFF_S", 0)
        groups = await describe_groups(cluster, await list_groups(cluster))
    assert [p.lag for group in groups for p in group.partitions] == [None, 3]


async def test_a_second_member_gets_half_of_the_partitions() -> None:
    async with (
        cluster_of(TopicSpec("t", 4)) as (cluster, links),
        joined(cluster, "g", "t", BEGINNING, heartbeat_s=0.1) as first,
    ):
        assert len(await first.join()) == 4
        other = Cluster([("broker", 9092)], links.connect)
        await other.refresh([])
        shares: list[dict[tuple[str, int], int]] = []
        async with joined(other, "g", "t", BEGINNING) as second, trio.open_nursery() as nursery:

            async def join_second() -> None:
                shares.append(await second.join())

            nursery.start_soon(join_second)
            with trio.fail_after(TIMEOUT_S):
                reader = Reader(cluster, {})
                while not first.must_rejoin:  # the next heartbeat says so
                    await reader.read(0.05)
                shares.append(await first.join())
        await other.close()
        assert sorted(partition for share in shares for partition in share) == [
            ("t", index) for index in range(4)
        ]
        assert [len(share) for share in shares] == [2, 2]


async def test_the_group_leader_assigns_each_member_only_its_subscribed_topics() -> None:
    async with (
        cluster_of(TopicSpec("t", 2), TopicSpec("u", 3)) as (cluster, links),
        joined(cluster, "g", "t", BEGINNING, heartbeat_s=0.1) as leader,
    ):
        await leader.join()
        other = Cluster([("broker", 9092)], links.connect)
        await other.refresh([])
        found: list[dict[tuple[str, int], int]] = []
        async with joined(other, "g", "u", BEGINNING) as second, trio.open_nursery() as nursery:

            async def join_second() -> None:
                found.append(await second.join())

            nursery.start_soon(join_second)
            with trio.fail_after(TIMEOUT_S):
                reader = Reader(cluster, {})
                while not leader.must_rejoin:  # the next heartbeat says so
                    await reader.read(0.05)
                assert await leader.join() == {("t", 0): 0, ("t", 1): 0}
        await other.close()
        assert found == [{("u", 0): 0, ("u", 1): 0, ("u", 2): 0}]


async def test_a_joining_member_waits_for_a_busy_member_to_rejoin(
    autojump_clock: object, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(group_member, "REBALANCE_TIMEOUT_MS", 300_000)  # as in Java consumers
    monkeypatch.setattr(group_member, "SESSION_TIMEOUT_MS", 300_000)
    async with (
        cluster_of(TopicSpec("t", 2)) as (cluster, links),
        joined(cluster, "g", "t", BEGINNING) as busy,
    ):
        await busy.join()
        other = Cluster([("broker", 9092)], links.connect)
        await other.refresh([])
        async with joined(other, "g", "t", BEGINNING) as second, trio.open_nursery() as nursery:
            nursery.start_soon(busy_for, 100, busy)
            assert len(await second.join()) == 1
        await other.close()


async def busy_for(seconds: float, member: GroupConsumer) -> None:
    await trio.sleep(seconds)
    await member.join()


async def test_looking_up_an_unknown_group_raises_an_error() -> None:
    async with cluster_of() as (cluster, _):
        assert await list_groups(cluster) == []
        with pytest.raises(ClientError, match=r"There is no group 'nope'\."):
            await find_group(cluster, "nope")


@pytest.mark.parametrize("assignment", [b"", b"\0", b"\0\0\0\0\0\1", b"nonsense"])
def test_an_unparseable_member_assignment_is_treated_as_empty(assignment: bytes) -> None:
    assert assigned_partitions(assignment) == []


@given(st.integers(0, 50), st.integers(1, 10))
def test_range_assignments_are_consecutive_and_even(partitions: int, members: int) -> None:
    names = [f"m{number}" for number in range(members)]
    shares = range_shares(partitions, names)
    assert [index for name in names for index in shares[name]] == list(range(partitions))
    sizes = [len(shares[name]) for name in names]
    assert max(sizes) - min(sizes) <= 1
    assert sizes == sorted(sizes, reverse=True)
