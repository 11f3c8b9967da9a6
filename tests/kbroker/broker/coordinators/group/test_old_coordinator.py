"""The old group coordinator's responses while it loads, after a move, and after a timeout."""

import pytest

from kbroker.broker.coordinators.group.choice import coordinator_class
from kbroker.broker.coordinators.group.classic.join_rules import Client
from kbroker.broker.coordinators.group.coordinator import GroupCoordinator
from kbroker.compat.kit import request_for
from kbroker.wire.errors import ErrorCode, RequestError
from tests.kbroker.broker.coordinators.shards import (
    GROUP,
    CoordinatorRig,
    commit_request,
    config,
    fetch_request,
    join_request,
    sync_request,
)

CLIENT = Client("app", "/127.0.0.1", 3)
OLD = {"kbroker_release": "3.9", "group_initial_rebalance_delay_ms": 0}


@pytest.fixture
async def rig(nursery):
    rig = CoordinatorRig(config(**OLD, offsets_topic_num_partitions=2))
    await nursery.start(rig.run)
    await rig.coordinator.find(GROUP)
    await rig.coordinator.wait_loaded()
    return rig


def too_few_replicas():
    raise RequestError(ErrorCode.NOT_ENOUGH_REPLICAS)


@pytest.mark.parametrize(
    ("settings", "is_old"),
    [
        ({}, False),
        ({"group_coordinator_rebalance_protocols": "classic"}, False),
        (OLD, True),
        (OLD | {"group_coordinator_new_enable": "true"}, False),
        (OLD | {"group_coordinator_rebalance_protocols": "classic,consumer"}, False),
    ],
)
def test_the_old_coordinator_runs_unless_a_setting_asks_for_the_new_one(settings, is_old):
    assert (coordinator_class(config(**settings)) is not GroupCoordinator) is is_old


async def test_an_offset_is_stored_in_version_3(rig):
    rig.coordinator.commit_offsets(commit_request({0: 5}), 9)
    (record,) = rig.partition_of().records()
    assert bytes(record.value[:2]) == b"\0\3"


async def test_a_join_at_another_broker_gets_its_member_id_back_whatever_its_timeout(rig):
    rig.coordinator.on_resigned(rig.coordinator.partition_for(GROUP))
    response = rig.coordinator.join_group(join_request("m", session_timeout_ms=1), CLIENT)
    assert (response.error_code, response.member_id) == (ErrorCode.NOT_COORDINATOR, "m")


async def test_a_loading_coordinator_tells_a_sync_to_rejoin_and_lists_the_loaded_groups(rig):
    coordinator = rig.coordinator
    other = next(
        g for g in "ab" if coordinator.partition_for(g) != coordinator.partition_for(GROUP)
    )
    for group_id in (GROUP, other):
        coordinator.commit_offsets(commit_request({0: 5}, group_id=group_id), 9)
    index = coordinator.partition_for(GROUP)
    coordinator.on_resigned(index)
    coordinator.on_elected(index, rig.partition_of(), 1)
    assert (
        coordinator.sync_group(sync_request("m", 1)).error_code is ErrorCode.REBALANCE_IN_PROGRESS
    )
    listed = await coordinator.list_groups([], [])
    assert listed.error_code is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert [each.group_id for each in listed.groups] == [other]


async def test_filters_ignore_case_but_are_not_trimmed(rig):
    rig.coordinator.commit_offsets(commit_request({0: 5}), 9)
    for states, types, count in (
        (["eMPTY"], ["Classic"], 1),
        ([" Empty"], [], 0),
        ([], ["classic "], 0),
    ):
        assert len((await rig.coordinator.list_groups(states, types)).groups) == count


async def test_groups_are_described_in_the_order_of_the_request(rig):
    names = ["a", "b", "c", "a", "d"]
    assert [each.group_id for each in await rig.coordinator.describe_groups(names, 5)] == names


async def test_a_transactional_commit_creates_its_group_before_it_is_verified(rig):
    rig.coordinator.expect_transactional_commit(GROUP)
    (described,) = await rig.coordinator.describe_groups([GROUP], 5)
    assert described.group_state == "Empty"


@pytest.mark.parametrize(
    ("has_replicas", "of_sync", "of_commit"),
    [
        (True, ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.REQUEST_TIMED_OUT),
        (False, ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.COORDINATOR_NOT_AVAILABLE),
    ],
)
async def test_a_write_that_is_not_committed_in_time_gets_the_old_error(
    rig, autojump_clock, has_replicas, of_sync, of_commit
):
    joined = await rig.coordinator.join_group(join_request(), CLIENT)
    partition = rig.partition_of()
    partition.auto_commit = False
    if not has_replicas:
        partition.check_min_isr = too_few_replicas
    synced = await rig.coordinator.sync_group(sync_request(joined.member_id, 1))
    assert synced.error_code == of_sync
    request = commit_request({0: 5}, member_id=joined.member_id, generation_id=1)
    committed = await rig.coordinator.commit_offsets(request, 9)
    assert committed.topics[0].partitions[0].error_code == of_commit


@pytest.mark.parametrize("deleted", ["group", "offset"])
@pytest.mark.parametrize("has_pending_commit", [False, True])
async def test_a_deleted_offset_is_gone_before_the_deletion_is_committed(
    rig, deleted, has_pending_commit
):
    coordinator = rig.coordinator

    def offset():
        response = coordinator.fetch_offsets(fetch_request(0), 8, require_stable=False)
        return response.topics[0].partitions[0].committed_offset

    coordinator.commit_offsets(commit_request({0: 5}), 9)
    rig.partition_of().auto_commit = False
    if has_pending_commit:
        coordinator.commit_offsets(commit_request({0: 6}), 9).close()
    assert offset() == 5
    if deleted == "group":
        (response,) = await coordinator.delete_groups([GROUP])
    else:
        response = coordinator.delete_offsets(request_for.delete_offsets(GROUP, {"t": [0]}))
    assert (response.error_code, offset()) == (ErrorCode.NONE, -1)
    assert not (await coordinator.list_groups([], [])).groups
    coordinator.commit_offsets(commit_request({0: 7}), 9).close()
    assert offset() == -1
    rig.partition_of().commit()
    assert offset() == 7


async def test_a_deleted_offset_stays_gone_when_only_an_earlier_commit_is_replicated(rig):
    coordinator, partition = rig.coordinator, rig.partition_of()
    partition.auto_commit = False
    coordinator.commit_offsets(commit_request({0: 5, 1: 5}), 9).close()
    before_deletion = partition.log_end_offset
    coordinator.delete_offsets(request_for.delete_offsets(GROUP, {"t": [0]}))
    partition.commits.release(before_deletion)
    coordinator.commit_offsets(commit_request({1: 6}), 9).close()
    response = coordinator.fetch_offsets(fetch_request(0, 1), 8, require_stable=False)
    assert [each.committed_offset for each in response.topics[0].partitions] == [-1, 5]
