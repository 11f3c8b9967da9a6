"""The coordinator as handlers use it: over logs in memory, on Trio's mock clock."""

import logging
from typing import TYPE_CHECKING, Any

import pytest
import trio

from kbroker.broker.coordinators.group.classic.join_rules import Client
from kbroker.storage.errors import DiskError, RecordTooLarge
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.heartbeat import HeartbeatRequest
from kbroker.wire.messages.join_group import JoinGroupRequest, JoinGroupResponse
from kbroker.wire.messages.leave_group import LeaveGroupRequest, MemberIdentity
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from kbroker.wire.messages.offset_fetch import OffsetFetchRequestGroup, OffsetFetchResponseGroup
from kbroker.wire.messages.sync_group import SyncGroupResponse
from kbroker.wire.records.partition_change_record import PartitionChangeRecord
from tests.kbroker.broker.coordinators.shards import (
    GROUP,
    TOPIC_ID,
    CoordinatorRig,
    MemoryPartition,
    commit_request,
    config,
    fetch_request,
    join_request,
    subscription,
    sync_request,
)

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Coroutine

    from kbroker.broker.coordinators.group.coordinator import GroupCoordinator
    from kbroker.wire.messages.delete_groups import DeletableGroupResult

CLIENT = Client("app", "/127.0.0.1", 9)


async def answer[T](given: T | Coroutine[Any, Any, T], of: type[T]) -> T:
    return given if isinstance(given, of) else await given  # type: ignore[misc]


@pytest.fixture
async def rig(nursery: trio.Nursery, autojump_clock: object) -> AsyncIterator[CoordinatorRig]:
    """Run a coordinator. Tests must also request the clock, or pytest-trio does not use it."""
    rig = CoordinatorRig(config(group_initial_rebalance_delay_ms=0, offsets_topic_num_partitions=4))
    await nursery.start(rig.run)
    error, node_id = await rig.coordinator.find(GROUP)
    assert (error, node_id) == (ErrorCode.NONE, 1)
    yield rig
    nursery.cancel_scope.cancel()


async def join(
    coordinator: GroupCoordinator, request: JoinGroupRequest, api_version: int = 9
) -> JoinGroupResponse:
    """Join, and repeat the request with the new id after MEMBER_ID_REQUIRED."""
    client = Client("app", "/127.0.0.1", api_version)
    response = await answer(coordinator.join_group(request, client), JoinGroupResponse)
    if response.error_code == ErrorCode.MEMBER_ID_REQUIRED:
        request.member_id = response.member_id
        response = await answer(coordinator.join_group(request, client), JoinGroupResponse)
    return response


async def sync(
    coordinator: GroupCoordinator, member_id: str, generation_id: int, **assignment: bytes
) -> SyncGroupResponse:
    request = sync_request(member_id, generation_id, assignment)
    return await answer(coordinator.sync_group(request), SyncGroupResponse)


async def commit(coordinator: GroupCoordinator, offset: int) -> int:
    """Commit one offset without membership, and return the partition's error code."""
    given = coordinator.commit_offsets(commit_request({0: offset}, metadata="m"), 9)
    response = await answer(given, OffsetCommitResponse)
    return response.topics[0].partitions[0].error_code


async def committed(coordinator: GroupCoordinator, *, require_stable: bool = False) -> int:
    given = coordinator.fetch_offsets(fetch_request(0), 9, require_stable=require_stable)
    response = await answer(given, OffsetFetchResponseGroup)
    assert response.error_code == ErrorCode.NONE
    return response.topics[0].partitions[0].committed_offset


async def alone(coordinator: GroupCoordinator) -> str:
    """Create a stable group with one member, and return its id."""
    joined = await join(coordinator, join_request())
    request = sync_request(joined.member_id, 1, {joined.member_id: b"all"})
    response = await answer(coordinator.sync_group(request), SyncGroupResponse)
    assert (response.error_code, response.assignment) == (ErrorCode.NONE, b"all")
    return joined.member_id


def heartbeat(coordinator: GroupCoordinator, member_id: str, generation_id: int) -> int:
    given = coordinator.heartbeat(
        HeartbeatRequest(group_id=GROUP, member_id=member_id, generation_id=generation_id)
    )
    assert not hasattr(given, "close")
    return given.error_code


# --- FindCoordinator


async def test_the_offsets_topic_is_created_on_first_use(autojump_clock: object) -> None:
    rig = CoordinatorRig(config(offsets_topic_num_partitions=3))
    results = []

    async def find(group_id: str) -> None:
        results.append(await rig.coordinator.find(group_id))

    async with trio.open_nursery() as nursery:
        for number in range(20):
            nursery.start_soon(find, f"group{number}")
    assert set(results) == {(ErrorCode.NONE, 1)}
    assert len(rig.partitions) == 3


async def test_find_coordinator_waits_until_the_partition_is_loaded(
    nursery: trio.Nursery, autojump_clock: object
) -> None:
    rig = CoordinatorRig(config(offsets_topic_num_partitions=1))
    await rig.ensure_topic("__consumer_offsets")
    await commit(rig.coordinator, 5)
    rig.coordinator.shutdown()
    rig.coordinator.on_elected(0, rig.partitions[0], 1)  # the log needs loading, but no loader runs
    with trio.move_on_after(5) as waiting:
        await rig.coordinator.find(GROUP)
    assert waiting.cancelled_caught
    await nursery.start(rig.run)
    assert await rig.coordinator.find(GROUP) == (ErrorCode.NONE, 1)
    assert await committed(rig.coordinator) == 5
    nursery.cancel_scope.cancel()


async def test_a_waiting_find_coordinator_returns_when_its_own_partition_is_elected(
    nursery: trio.Nursery, autojump_clock: object
) -> None:
    rig = CoordinatorRig(config(offsets_topic_num_partitions=2))
    rig.add_topic("__consumer_offsets", b"offsets".ljust(16), 2)
    index = rig.coordinator.partition_for(GROUP)
    found: list[tuple[float, tuple[ErrorCode, int]]] = []

    async def find() -> None:
        answer = await rig.coordinator.find(GROUP)
        found.append((trio.current_time(), answer))

    started = trio.current_time()
    for _ in range(2):
        nursery.start_soon(find)
    for each in (1 - index, index):
        await trio.sleep(2)
        assert found == []
        rig.coordinator.on_elected(each, MemoryPartition(), 0)
    await trio.testing.wait_all_tasks_blocked()
    assert found == [(started + 4, (ErrorCode.NONE, 1))] * 2


async def test_find_coordinator_stops_waiting_when_another_broker_becomes_the_leader(
    nursery: trio.Nursery, autojump_clock: object
) -> None:
    rig = CoordinatorRig(config(offsets_topic_num_partitions=1))
    topic_id = b"offsets".ljust(16)
    rig.add_topic("__consumer_offsets", topic_id, 1)
    found: list[tuple[ErrorCode, int]] = []

    async def find() -> None:
        found.append(await rig.coordinator.find(GROUP))

    nursery.start_soon(find)
    await trio.sleep(1)
    assert found == []
    change = PartitionChangeRecord(partition_id=0, topic_id=topic_id, leader=2, isr=[2])
    rig.image.replay(change, 0)
    await trio.sleep(0.2)
    assert found == [(ErrorCode.NONE, 2)]


async def test_find_coordinator_times_out_with_coordinator_not_available(
    autojump_clock: object,
) -> None:
    rig = CoordinatorRig(config(offsets_topic_num_partitions=1))
    # the coordinator is never notified of the election
    rig.add_topic("__consumer_offsets", b"offsets".ljust(16), 1)
    assert await rig.coordinator.find(GROUP) == (ErrorCode.COORDINATOR_NOT_AVAILABLE, -1)


async def test_a_failure_to_create_the_offsets_topic_returns_coordinator_not_available() -> None:
    rig = CoordinatorRig(config())
    rig.creation_error = RequestError(ErrorCode.INVALID_REPLICATION_FACTOR)
    assert await rig.coordinator.find(GROUP) == (ErrorCode.COORDINATOR_NOT_AVAILABLE, -1)


async def test_groups_keep_their_partition_when_the_offsets_topic_gets_more_partitions(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    names = [f"group{number}" for number in range(50)]
    before = [rig.coordinator.partition_for(name) for name in names]
    rig.add_partitions(b"offsets".ljust(16), range(4, 9))
    for deleted in ("a topic before it", "a", "zzz"):
        rig.coordinator.on_topics_deleted([(deleted, TOPIC_ID)])
    assert [rig.coordinator.partition_for(name) for name in names] == before
    assert set(before) == {0, 1, 2, 3}


# --- requests to a broker that does not coordinate


async def test_group_requests_get_not_coordinator_after_the_partitions_are_unloaded(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    coordinator = rig.coordinator
    coordinator.shutdown()
    joined = await join(coordinator, join_request())
    assert (joined.error_code, joined.member_id) == (ErrorCode.NOT_COORDINATOR, "")
    assert (await sync(coordinator, "m", 1)).error_code == ErrorCode.NOT_COORDINATOR
    assert heartbeat(coordinator, "m", 1) == ErrorCode.NOT_COORDINATOR
    assert await commit(coordinator, 5) == ErrorCode.NOT_COORDINATOR
    fetched = coordinator.fetch_offsets(fetch_request(0), 9, require_stable=False)
    assert isinstance(fetched, OffsetFetchResponseGroup)
    assert fetched.error_code == ErrorCode.NOT_COORDINATOR
    (described,) = await coordinator.describe_groups([GROUP], 6)
    assert described.error_code == ErrorCode.NOT_COORDINATOR
    (deleted,) = await coordinator.delete_groups([GROUP])
    assert deleted.error_code == ErrorCode.NOT_COORDINATOR
    assert (await coordinator.list_groups([], [])).error_code == ErrorCode.NONE


async def test_during_a_load_heartbeats_succeed_and_other_requests_get_load_in_progress(
    autojump_clock: object,
) -> None:
    rig = CoordinatorRig(config(offsets_topic_num_partitions=1))
    await rig.ensure_topic("__consumer_offsets")
    await commit(rig.coordinator, 5)
    rig.coordinator.shutdown()
    rig.coordinator.on_elected(0, rig.partitions[0], 1)
    loading = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert heartbeat(rig.coordinator, "m", 1) == ErrorCode.NONE
    assert (await join(rig.coordinator, join_request())).error_code == loading
    assert await commit(rig.coordinator, 6) == loading
    assert (await rig.coordinator.list_groups([], [])).error_code == loading


@pytest.mark.parametrize("session_timeout_ms", [5_999, 1_800_001])
async def test_a_session_timeout_outside_the_brokers_bounds_is_rejected(
    autojump_clock: object, rig: CoordinatorRig, session_timeout_ms: int
) -> None:
    request = join_request("m", session_timeout_ms=session_timeout_ms)
    response = await join(rig.coordinator, request)
    assert (response.error_code, response.member_id) == (ErrorCode.INVALID_SESSION_TIMEOUT, "m")


async def test_the_empty_group_id_can_commit_offsets_but_cannot_be_joined(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    coordinator = rig.coordinator
    joined = await join(coordinator, join_request("m", group_id=""))
    assert (joined.error_code, joined.member_id) == (ErrorCode.INVALID_GROUP_ID, "m")
    synced = await answer(
        coordinator.sync_group(sync_request("m", 1, group_id="")), SyncGroupResponse
    )
    assert synced.error_code == ErrorCode.INVALID_GROUP_ID
    given = coordinator.commit_offsets(commit_request({0: 5}, group_id=""), 9)
    assert isinstance(given, OffsetCommitResponse)
    assert given.topics[0].partitions[0].error_code == ErrorCode.NONE
    (described,) = await coordinator.describe_groups([""], 6)
    assert described.group_state == "Empty"
    (deleted,) = await coordinator.delete_groups([""])
    assert deleted.error_code == ErrorCode.NONE


# --- a group's life


async def test_a_group_rebalances_when_a_second_consumer_joins_and_when_it_leaves(
    autojump_clock: object, rig: CoordinatorRig, nursery: trio.Nursery
) -> None:
    coordinator = rig.coordinator
    first = await alone(coordinator)
    joins: dict[str, JoinGroupResponse] = {}

    async def join_as(name: str, member_id: str) -> None:
        joins[name] = await join(coordinator, join_request(member_id))

    async with trio.open_nursery() as joining:
        joining.start_soon(join_as, "second", "")
        await trio.testing.wait_all_tasks_blocked()
        assert heartbeat(coordinator, first, 1) == ErrorCode.REBALANCE_IN_PROGRESS
        joining.start_soon(join_as, "first", first)
    second = joins["second"].member_id
    assert joins["first"].generation_id == joins["second"].generation_id == 2
    assert {m.member_id for m in joins["first"].members} == {first, second}
    synced: list[bytes] = []

    async def sync_as(member_id: str, **assignment: bytes) -> None:
        synced.append((await sync(coordinator, member_id, 2, **assignment)).assignment)

    async with trio.open_nursery() as syncing:
        syncing.start_soon(sync_as, second)
        await trio.testing.wait_all_tasks_blocked()
        request = sync_request(first, 2, {first: b"1", second: b"2"})
        synced.append((await answer(coordinator.sync_group(request), SyncGroupResponse)).assignment)
    assert sorted(synced) == [b"1", b"2"]
    coordinator.leave_group(LeaveGroupRequest(group_id=GROUP), [MemberIdentity(member_id=second)])
    assert heartbeat(coordinator, first, 2) == ErrorCode.REBALANCE_IN_PROGRESS
    assert (await join(coordinator, join_request(first))).generation_id == 3


async def test_concurrent_joins_of_several_groups_all_end_in_one_generation(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    """No member may get an error or be left out of the last generation."""
    rig.coordinator._config.update_dynamic({}, {})
    results: dict[str, list[JoinGroupResponse]] = {}

    async def join_as(group_id: str, instance_id: str | None) -> None:
        request = join_request(group_id=group_id, instance_id=instance_id)
        response = await join(rig.coordinator, request)
        while response.error_code == ErrorCode.NONE and response.generation_id < 9:
            results.setdefault(group_id, []).append(response)
            await trio.sleep(1)
            request = join_request(response.member_id, group_id=group_id, instance_id=instance_id)
            beat = rig.coordinator.heartbeat(
                HeartbeatRequest(
                    group_id=group_id,
                    member_id=response.member_id,
                    generation_id=response.generation_id,
                )
            )
            if beat.error_code == ErrorCode.NONE:  # type: ignore[union-attr]
                return
            response = await join(rig.coordinator, request)
        assert response.error_code == ErrorCode.NONE

    async with trio.open_nursery() as nursery:
        for number in range(4):
            for member in range(5):
                nursery.start_soon(join_as, f"g{number}", f"i{member}" if member % 2 else None)
    for number in range(4):
        last = max(r.generation_id for r in results[f"g{number}"])
        final = [r for r in results[f"g{number}"] if r.generation_id == last]
        assert len(final) == 5
        assert sorted(len(r.members) for r in final) == [0, 0, 0, 0, 5]


async def test_a_member_without_heartbeats_is_removed_after_its_session_timeout(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    member_id = await alone(rig.coordinator)
    await trio.sleep(9.9)
    assert heartbeat(rig.coordinator, member_id, 1) == ErrorCode.NONE
    await trio.sleep(9.9)
    assert heartbeat(rig.coordinator, member_id, 1) == ErrorCode.NONE
    await trio.sleep(10.1)
    assert heartbeat(rig.coordinator, member_id, 1) == ErrorCode.UNKNOWN_MEMBER_ID
    (described,) = await rig.coordinator.describe_groups([GROUP], 6)
    assert described.group_state == "Empty"


async def test_the_first_join_waits_for_the_initial_rebalance_delay(
    nursery: trio.Nursery, autojump_clock: object
) -> None:
    rig = CoordinatorRig(config(offsets_topic_num_partitions=1))
    await nursery.start(rig.run)
    await rig.coordinator.find(GROUP)
    started = trio.current_time()
    await join(rig.coordinator, join_request())
    assert trio.current_time() - started == pytest.approx(3.0, abs=0.01)
    nursery.cancel_scope.cancel()


async def test_groups_are_listed_from_all_partitions(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    for number in range(8):
        request = commit_request({0: 1}, group_id=f"g{number}")
        rig.coordinator.commit_offsets(request, 9)
    await alone(rig.coordinator)
    listed = await rig.coordinator.list_groups([], [])
    assert {g.group_id for g in listed.groups} == {GROUP, *(f"g{n}" for n in range(8))}
    stable = await rig.coordinator.list_groups([" STABLE "], ["Classic"])
    assert [(g.group_id, g.protocol_type) for g in stable.groups] == [(GROUP, "consumer")]
    assert (await rig.coordinator.list_groups([], ["share"])).groups == []


async def test_several_groups_are_deleted_at_once(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    for number in range(8):
        rig.coordinator.commit_offsets(commit_request({0: 1}, group_id=f"g{number}"), 9)
    await alone(rig.coordinator)
    results = await rig.coordinator.delete_groups(["g1", GROUP, "g2", "g1", "nobody"])
    assert len(results) == 4
    assert {r.group_id: r.error_code for r in results} == {
        "g1": ErrorCode.NONE,
        GROUP: ErrorCode.NON_EMPTY_GROUP,
        "g2": ErrorCode.NONE,
        "nobody": ErrorCode.GROUP_ID_NOT_FOUND,
    }
    assert len((await rig.coordinator.list_groups([], [])).groups) == 7


async def test_offsets_of_a_deleted_topic_are_no_longer_fetched(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    await commit(rig.coordinator, 5)
    rig.coordinator.on_topics_deleted([("t", TOPIC_ID)])
    assert await committed(rig.coordinator) == -1


@pytest.mark.slow
@pytest.mark.parametrize(("groups", "offsets"), [(20, 1_000), (1, 20_000)])
async def test_deleting_or_expiring_many_offsets_does_not_block_the_event_loop(
    groups: int, offsets: int, autojump_clock: object, nursery: trio.Nursery
) -> None:
    """`tests/turns.py` fails a test with a long turn of the event loop."""
    rig = CoordinatorRig(config(offsets_retention_minutes=1, offsets_topic_num_partitions=1))
    await nursery.start(rig.run)
    await rig.coordinator.find(GROUP)
    for topic in ("deleted", "expired"):
        for number in range(groups):
            for start in range(0, offsets, 1_000):
                indexes = range(start, start + 1_000)
                request = commit_request(
                    dict.fromkeys(indexes, 7), group_id=str(number), topic=topic
                )
                await answer(rig.coordinator.commit_offsets(request, 9), OffsetCommitResponse)
                await trio.lowlevel.checkpoint()
    (partition,) = rig.partitions.values()
    before = partition.log_end_offset
    rig.coordinator.on_topics_deleted([("deleted", TOPIC_ID)])
    assert partition.log_end_offset - before < 1_000
    await trio.sleep(1)
    assert partition.log_end_offset - before == groups * offsets
    fetched = rig.coordinator.fetch_offsets(
        OffsetFetchRequestGroup(group_id="0", topics=None), 9, require_stable=False
    )
    left = await answer(fetched, OffsetFetchResponseGroup)
    assert [topic.name for topic in left.topics] == ["expired"]
    await trio.sleep(1_200)
    assert (await rig.coordinator.list_groups([], [])).groups == []
    assert partition.log_end_offset - before == 2 * groups * offsets + groups
    nursery.cancel_scope.cancel()


async def test_expiring_the_offsets_of_many_groups_does_not_block_the_event_loop(
    autojump_clock: object, nursery: trio.Nursery
) -> None:
    """`tests/turns.py` fails a test with a long turn of the event loop."""
    rig = CoordinatorRig(config(offsets_retention_minutes=1))
    await nursery.start(rig.run)
    await rig.coordinator.find(GROUP)
    for number in range(1_000):
        request = commit_request(dict.fromkeys(range(50), 7), group_id=str(number))
        await answer(rig.coordinator.commit_offsets(request, 9), OffsetCommitResponse)
        await trio.lowlevel.checkpoint()
    await trio.sleep(1_200)
    assert (await rig.coordinator.list_groups([], [])).groups == []
    nursery.cancel_scope.cancel()


# --- the log


async def test_an_offset_commit_for_many_partitions_is_written_as_one_batch(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    request = commit_request(dict.fromkeys(range(50), 7))
    rig.coordinator.commit_offsets(request, 9)
    assert len(rig.partition_of().stored) == 1
    assert len(rig.partition_of().records()) == 50


async def test_members_and_offsets_survive_a_coordinator_restart(
    autojump_clock: object, rig: CoordinatorRig, nursery: trio.Nursery
) -> None:
    member_id = await alone(rig.coordinator)
    rig.coordinator.commit_offsets(
        commit_request({0: 5}, member_id=member_id, generation_id=1, metadata="m", leader_epoch=2),
        9,
    )
    before = await rig.coordinator.describe_groups([GROUP], 6)
    coordinator = await rig.restart(nursery)
    assert await coordinator.describe_groups([GROUP], 6) == before
    given = coordinator.fetch_offsets(fetch_request(0), 9, require_stable=True)
    assert isinstance(given, OffsetFetchResponseGroup)
    partition = given.topics[0].partitions[0]
    assert (partition.committed_offset, partition.metadata) == (5, "m")
    assert partition.committed_leader_epoch == 2
    assert heartbeat(coordinator, member_id, 1) == ErrorCode.NONE
    await trio.sleep(10.1)  # its session restarted
    assert heartbeat(coordinator, member_id, 1) == ErrorCode.UNKNOWN_MEMBER_ID


async def test_an_offset_commit_is_not_visible_until_it_is_replicated(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    """A fetch with require_stable waits, and any other fetch gets the previous offset."""
    partition = rig.partition_of()
    await commit(rig.coordinator, 5)
    partition.auto_commit = False
    async with trio.open_nursery() as nursery:
        done = trio.Event()

        async def commit_later() -> None:
            assert await commit(rig.coordinator, 6) == ErrorCode.NONE
            done.set()

        nursery.start_soon(commit_later)
        await trio.testing.wait_all_tasks_blocked()
        assert not done.is_set()
        with trio.move_on_after(1) as reading:
            await committed(rig.coordinator, require_stable=True)
        assert reading.cancelled_caught
        assert await committed(rig.coordinator) == 5
        partition.commit()
    assert done.is_set()
    assert await committed(rig.coordinator) == 6


async def test_list_and_describe_show_the_committed_groups_without_waiting(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    """They must not wait for uncommitted changes, because the ISR may be too small for hours."""
    coordinator, partition = rig.coordinator, rig.partition_of()
    index = coordinator.partition_for(GROUP)
    old, new = [n for n in map(str, range(99)) if coordinator.partition_for(n) == index][:2]

    async def begin(group_id: str) -> None:
        request = commit_request({0: 1}, group_id=group_id)
        await answer(coordinator.commit_offsets(request, 9), OffsetCommitResponse)

    async def told() -> tuple[set[str], list[str]]:
        """Return the ids of the listed groups, and the described state of each group."""
        began = trio.current_time()
        listed = await coordinator.list_groups([], [])
        described = await coordinator.describe_groups([GROUP, old, new], 5)
        assert (listed.error_code, trio.current_time()) == (ErrorCode.NONE, began)
        return {each.group_id for each in listed.groups}, [each.group_state for each in described]

    await begin(GROUP)
    await begin(old)
    partition.auto_commit = False
    async with trio.open_nursery() as nursery:
        nursery.start_soon(begin, GROUP)
        nursery.start_soon(begin, new)
        nursery.start_soon(coordinator.delete_groups, [old])
        await trio.testing.wait_all_tasks_blocked()
        assert await told() == ({GROUP, old}, ["Empty", "Empty", "Dead"])
        partition.commit()
        assert await told() == ({GROUP, new}, ["Empty", "Dead", "Empty"])


async def test_a_group_deletion_gets_not_coordinator_if_leadership_changes_while_it_waits(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    """It waits behind another partition's deletion, while this broker resigns and is reelected."""
    coordinator = rig.coordinator
    names = {coordinator.partition_for(name): name for name in map(str, range(99))}
    for name in names.values():
        await answer(
            coordinator.commit_offsets(commit_request({0: 1}, group_id=name), 9),
            OffsetCommitResponse,
        )
    for partition in rig.partitions.values():
        partition.auto_commit = False
    results: list[DeletableGroupResult] = []

    async def delete() -> None:
        results.extend(await coordinator.delete_groups(list(names.values())))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(delete)
        await trio.testing.wait_all_tasks_blocked()
        for index, partition in rig.partitions.items():
            coordinator.on_resigned(index)
            partition.commit()
            coordinator.on_elected(index, partition, 2)
    # The first deletion was committed before the leadership changed.
    assert [result.error_code for result in results[1:]] == [ErrorCode.NOT_COORDINATOR] * 3


async def test_an_assignment_waits_for_the_high_watermark(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    joined = await join(rig.coordinator, join_request())
    partition = rig.partition_of()
    partition.auto_commit = False
    async with trio.open_nursery() as nursery:
        answers: list[SyncGroupResponse] = []

        async def sync_later() -> None:
            request = sync_request(joined.member_id, 1, {joined.member_id: b"all"})
            answers.append(await answer(rig.coordinator.sync_group(request), SyncGroupResponse))

        nursery.start_soon(sync_later)
        await trio.testing.wait_all_tasks_blocked()
        assert answers == []
        partition.commit()
    assert answers[0].assignment == b"all"


async def test_an_offset_commit_that_times_out_gets_coordinator_not_available(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    rig.partition_of().auto_commit = False
    started = trio.current_time()
    assert await commit(rig.coordinator, 5) == ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert trio.current_time() - started == pytest.approx(5.0, abs=0.01)


async def test_a_stable_offset_fetch_that_times_out_gets_not_coordinator(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    """It is the only such error that consumers before Kafka 3.9 recover from."""
    rig.partition_of().auto_commit = False
    assert await commit(rig.coordinator, 5) == ErrorCode.COORDINATOR_NOT_AVAILABLE
    given = rig.coordinator.fetch_offsets(fetch_request(0), 9, require_stable=True)
    fetched = await answer(given, OffsetFetchResponseGroup)
    assert fetched.error_code == ErrorCode.NOT_COORDINATOR


@pytest.mark.parametrize("what", ["delete", "fetch"])
async def test_a_request_over_several_stalled_partitions_times_out_only_once(
    autojump_clock: object, nursery: trio.Nursery, rig: CoordinatorRig, what: str
) -> None:
    """With one timeout per partition, clients would give up on the whole request."""
    names = list({rig.coordinator.partition_for(n): n for n in map(str, range(99))}.values())
    for name in names:
        given = rig.coordinator.commit_offsets(commit_request({0: 1}, group_id=name), 9)
        await answer(given, OffsetCommitResponse)
    coordinator = await rig.restart(nursery)
    for partition in rig.partitions.values():
        partition.auto_commit = False
        partition.commits.watermark = 0
    began = trio.current_time()
    codes: list[int] = []
    expected = ErrorCode.COORDINATOR_NOT_AVAILABLE
    if what == "delete":
        codes += [each.error_code for each in await coordinator.delete_groups(names)]
    else:
        fetched = [
            coordinator.fetch_offsets(fetch_request(0, group_id=name), 9, require_stable=True)
            for name in names
        ]
        for each in fetched:
            codes.append((await answer(each, OffsetFetchResponseGroup)).error_code)
        expected = ErrorCode.NOT_COORDINATOR
    assert codes == [expected] * len(names)
    assert trio.current_time() - began == pytest.approx(5.0, abs=0.01)


async def test_a_new_group_is_kept_if_its_first_record_times_out(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    partition = rig.partition_of()
    partition.auto_commit = False
    request = join_request()
    response = await answer(rig.coordinator.join_group(request, CLIENT), JoinGroupResponse)
    assert response.error_code == ErrorCode.MEMBER_ID_REQUIRED
    await trio.sleep(6)
    partition.auto_commit = True
    partition.commit()
    request.member_id = response.member_id
    response = await answer(rig.coordinator.join_group(request, CLIENT), JoinGroupResponse)
    assert (response.error_code, response.generation_id) == (ErrorCode.NONE, 1)


async def test_a_new_group_is_not_listed_if_its_first_append_fails(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    rig.partition_of().append_error = RequestError(ErrorCode.NOT_ENOUGH_REPLICAS)
    await answer(rig.coordinator.join_group(join_request(), CLIENT), JoinGroupResponse)
    assert (await rig.coordinator.list_groups([], [])).groups == []


async def test_a_sync_whose_assignment_times_out_gets_coordinator_not_available(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    joined = await join(rig.coordinator, join_request())
    rig.partition_of().auto_commit = False
    request = sync_request(joined.member_id, 1, {joined.member_id: b"all"})
    response = await answer(rig.coordinator.sync_group(request), SyncGroupResponse)
    assert response.error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE


@pytest.mark.parametrize(
    ("raised", "error"),
    [
        (RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER), ErrorCode.NOT_COORDINATOR),
        (RequestError(ErrorCode.KAFKA_STORAGE_ERROR), ErrorCode.NOT_COORDINATOR),
        (RequestError(ErrorCode.NOT_ENOUGH_REPLICAS), ErrorCode.COORDINATOR_NOT_AVAILABLE),
        (RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION), ErrorCode.COORDINATOR_NOT_AVAILABLE),
        (DiskError("/data", "broken"), ErrorCode.NOT_COORDINATOR),
        (RecordTooLarge("too large"), ErrorCode.UNKNOWN_SERVER_ERROR),
    ],
)
async def test_a_failed_append_returns_a_coordinator_error_and_keeps_the_previous_offset(
    autojump_clock: object, rig: CoordinatorRig, raised: Exception, error: ErrorCode
) -> None:
    await commit(rig.coordinator, 5)
    rig.partition_of().append_error = raised
    assert await commit(rig.coordinator, 6) == error
    rig.partition_of().append_error = None
    assert await committed(rig.coordinator) == 5


async def test_a_waiting_join_gets_not_coordinator_when_the_coordinator_moves(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    coordinator = rig.coordinator
    first = await alone(coordinator)
    index = coordinator.partition_for(GROUP)
    answers: list[int] = []

    async def join_as() -> None:
        answers.append((await join(coordinator, join_request())).error_code)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(join_as)
        await trio.testing.wait_all_tasks_blocked()
        coordinator.on_resigned(index)
    assert answers == [ErrorCode.NOT_COORDINATOR]
    assert heartbeat(coordinator, first, 1) == ErrorCode.NOT_COORDINATOR


async def test_a_group_survives_its_coordinator_moving_away_and_back(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    member_id = await alone(rig.coordinator)
    await commit(rig.coordinator, 5)  # refused: the group has members
    index = rig.coordinator.partition_for(GROUP)
    partition = rig.partitions[index]
    for leader_epoch in range(1, 4):
        rig.coordinator.on_resigned(index)
        rig.coordinator.on_elected(index, partition, leader_epoch)
        assert await rig.coordinator.find(GROUP) == (ErrorCode.NONE, 1)
        assert heartbeat(rig.coordinator, member_id, 1) == ErrorCode.NONE


async def test_an_election_with_a_stale_leader_epoch_is_ignored(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    member_id = await alone(rig.coordinator)
    index = rig.coordinator.partition_for(GROUP)
    rig.coordinator.on_elected(index, MemoryPartition(), 0)
    assert heartbeat(rig.coordinator, member_id, 1) == ErrorCode.NONE


async def test_a_waiting_offset_commit_gets_not_coordinator_when_leadership_is_lost(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    partition = rig.partition_of()
    partition.auto_commit = False
    errors: list[int] = []

    async def commit_later() -> None:
        errors.append(await commit(rig.coordinator, 5))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(commit_later)
        await trio.testing.wait_all_tasks_blocked()
        partition.commits.close(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    assert errors == [ErrorCode.NOT_COORDINATOR]


async def test_unknown_and_malformed_records_are_skipped_in_a_load_with_one_warning(
    autojump_clock: object,
    rig: CoordinatorRig,
    nursery: trio.Nursery,
    caplog: pytest.LogCaptureFixture,
) -> None:
    await commit(rig.coordinator, 5)
    partition = rig.partition_of()
    foreign = [
        NewRecord(0, b"\x00\x63\x00\x01g", b"\x00\x00\x00\x00\x00\x01"),  # from a future Kafka
        NewRecord(0, b"\x00\x63\x00\x01h", b"\x00\x00\x00\x00\x00\x01"),
        NewRecord(0, b"\x00\x62\x00\x01g", None),
        NewRecord(0, b"\x00", b""),
        NewRecord(0, None, b""),
        NewRecord(0, b"\x00\x02\x00\x01g", b"\x00\x03 broken"),
    ]
    partition.append_local(bytearray(build_batch(foreign)), 0)
    another = next(one for one in rig.partitions.values() if one is not partition)
    another.append_local(bytearray(build_batch(foreign[:1])), 0)
    await commit(rig.coordinator, 6)
    coordinator = await rig.restart(nursery)
    assert await committed(coordinator) == 6
    (warning,) = [r.getMessage() for r in caplog.records if r.levelno == logging.WARNING]
    assert warning.startswith("__consumer_offsets: 7 records are kept but not used: ")
    assert "record type 99 (3)" in warning
    assert "record type 98 (1)" in warning
    for index, one in rig.partitions.items():
        coordinator.on_elected(index, one, 2)  # as when it takes over from another broker
    await coordinator.wait_loaded()
    assert [r.getMessage() for r in caplog.records if r.levelno == logging.WARNING] == [warning]
    listed = await coordinator.list_groups([], [])
    assert [g.group_id for g in listed.groups] == [GROUP]


async def test_the_warning_about_skipped_records_lists_a_bounded_number_of_reasons(
    autojump_clock: object,
    rig: CoordinatorRig,
    nursery: trio.Nursery,
    caplog: pytest.LogCaptureFixture,
) -> None:
    await commit(rig.coordinator, 5)
    kinds = [NewRecord(0, b"\x01" + bytes([kind]), b"") for kind in range(200)]
    rig.partition_of().append_local(bytearray(build_batch([*kinds, kinds[1]])), 0)
    await rig.restart(nursery)
    (warning,) = [r.getMessage() for r in caplog.records if r.levelno == logging.WARNING]
    assert ": 201 records are kept but not used" in warning
    assert "record type 257 (2)" in warning
    assert warning.endswith(", others (168)")


@pytest.mark.slow
async def test_tombstones_for_expired_offsets_are_written_in_bounded_batches(
    autojump_clock: object, rig: CoordinatorRig, nursery: trio.Nursery
) -> None:
    rig.coordinator.commit_offsets(commit_request(dict.fromkeys(range(2_500), 7)), 9)
    await trio.sleep(7 * 24 * 3600 + 700)
    partition = rig.partition_of()
    assert [len(partition.stored), len(partition.records())] == [14, 2_500 + 2_501]
    assert partition.records()[-1].value is None
    coordinator = await rig.restart(nursery)
    assert (await coordinator.list_groups([], [])).groups == []


async def test_a_waiting_join_gets_not_coordinator_at_shutdown(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    await alone(rig.coordinator)
    answers: list[int] = []

    async def join_as() -> None:
        answers.append((await join(rig.coordinator, join_request())).error_code)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(join_as)
        await trio.testing.wait_all_tasks_blocked()
        rig.coordinator.shutdown()
    assert answers == [ErrorCode.NOT_COORDINATOR]


async def test_a_member_that_disconnects_while_joining_does_not_block_the_rebalance(
    autojump_clock: object, rig: CoordinatorRig
) -> None:
    first = await alone(rig.coordinator)
    with trio.move_on_after(1):
        await join(rig.coordinator, join_request())  # its connection breaks while it waits
    rejoined = await join(rig.coordinator, join_request(first))
    assert (rejoined.error_code, len(rejoined.members)) == (ErrorCode.NONE, 2)


def test_the_random_part_of_a_member_id_is_formatted_as_a_version_4_uuid() -> None:
    from kbroker.broker.coordinators.group.coordinator import _uuid_text

    assert _uuid_text(0) == "00000000-0000-4000-8000-000000000000"
    assert _uuid_text((1 << 128) - 1) == "ffffffff-ffff-4fff-bfff-ffffffffffff"


def test_the_subscription_test_helper_produces_kafkas_encoding() -> None:
    assert subscription("t") == b"\x00\x00\x00\x00\x00\x01\x00\x01t\xff\xff\xff\xff"
