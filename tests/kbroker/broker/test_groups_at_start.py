"""Loading groups at startup: small partitions before clients connect, large ones meanwhile."""

import logging
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.node.broker import LOADED_AT_START_BYTES
from kbroker.client.admin.group_offsets import commit_offsets, delete_group
from kbroker.client.admin.groups import GroupListing, committed_offsets, describe_group
from kbroker.client.admin.groups import list_groups as list_listings
from kbroker.client.cluster import Cluster, connect
from kbroker.compat.kit import request_for
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.turns.driver import TURN_S
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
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
from tests.sim.simulator.broker import Client, Machine
from tests.sim.simulator.clock import TickingClock

if TYPE_CHECKING:
    from collections.abc import Sequence

PARTITIONS = 200  # so each commit has this many records to load
TOPIC = TopicSpec("t", PARTITIONS)
METADATA_BYTES = 30_000
SETTINGS = {"offset.metadata.max.bytes": str(METADATA_BYTES), "offsets.topic.num.partitions": "5"}
LISTENER = "PLAINTEXT://broker:9092"
SMALL_GROUPS = [f"small-{number}" for number in range(12)]


@pytest.fixture
def ticking(busy_threads) -> TickingClock:
    return TickingClock(TURN_S, busy_threads)


async def commit(
    client: Client, group_id: str, offset: int, metadata: str = "", *, partitions: int = 1
) -> None:
    request = request_for.commit(
        group_id, "t", {index: offset for index in range(partitions)}, metadata=metadata
    )
    response = await client.call(request, OffsetCommitResponse, 9)
    assert {p.error_code for p in response.topics[0].partitions} == {ErrorCode.NONE}


async def committed(client: Client, group_id: str) -> int | ErrorCode:
    """Return the group's committed offset, or the error code."""
    request = OffsetFetchRequest(
        groups=[
            OffsetFetchRequestGroup(
                group_id=group_id,
                topics=[OffsetFetchRequestTopics(name="t", partition_indexes=[0])],
            )
        ]
    )
    (group,) = (await client.call(request, OffsetFetchResponse, 9)).groups
    if group.error_code != ErrorCode.NONE:
        return ErrorCode(group.error_code)
    return group.topics[0].partitions[0].committed_offset


async def find(client: Client, group_id: str) -> tuple[int, int]:
    request = FindCoordinatorRequest(key_type=0, coordinator_keys=[group_id])
    (found,) = (await client.call(request, FindCoordinatorResponse)).coordinators
    return found.error_code, found.node_id


async def list_groups(client: Client) -> int | list[str]:
    response = await client.call(ListGroupsRequest(), ListGroupsResponse)
    return response.error_code or sorted(group.group_id for group in response.groups)


async def fill(machine: Machine, groups: Sequence[str], *, large: str | None = None) -> None:
    """Commit offsets for the groups, and for `large` more than is loaded before startup ends."""
    async with machine.broker(TOPIC, settings=SETTINGS) as client:
        for group in groups:
            assert await find(client, group) == (ErrorCode.NONE, 1)
            for offset in (3, 4):
                await commit(client, group, offset, partitions=PARTITIONS)
        if large is not None:
            assert await find(client, large) == (ErrorCode.NONE, 1)
            for offset in range(LOADED_AT_START_BYTES // METADATA_BYTES + 1):
                await commit(client, large, offset, "x" * METADATA_BYTES)
            await commit(client, large, 1_234)


async def test_small_groups_are_loaded_before_the_first_client_request(
    ticking: TickingClock,
) -> None:
    machine = Machine()
    await fill(machine, SMALL_GROUPS)
    for _ in range(2):
        async with machine.broker(TOPIC, settings=SETTINGS) as client:
            for group in SMALL_GROUPS:
                assert await committed(client, group) == 4
            assert await list_groups(client) == sorted(SMALL_GROUPS)
        machine.disk.power_loss(machine.rng)


@pytest.mark.slow
async def test_a_large_offsets_partition_loads_while_other_groups_are_served(
    ticking: TickingClock,
) -> None:
    machine = Machine()
    await fill(machine, SMALL_GROUPS, large="large")
    async with machine.broker(TOPIC, settings=SETTINGS) as client:
        assert await committed(client, "large") is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        answers = {group: await committed(client, group) for group in SMALL_GROUPS}
        assert await find(client, "large") == (ErrorCode.NONE, 1)
        assert await list_groups(client) == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        # With acks=all, the load could end while a delayed thread syncs the record.
        error, _ = await client.produce("t", build_batch([NewRecord(0, b"k", b"v")]), acks=1)
        assert error is ErrorCode.NONE
        assert await committed(client, "large") is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        while (found := await committed(client, "large")) is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
            pass
        assert found == 1_234
        assert await list_groups(client) == sorted(["large", *SMALL_GROUPS])
        # Only the groups in the large group's partition had to wait.
        waited = [group for group, answer in answers.items() if answer != 4]
        assert len(SMALL_GROUPS) - len(waited) > 0
        assert [await committed(client, group) for group in waited] == [4] * len(waited)


async def test_stopping_the_broker_while_groups_load_loses_no_offsets(
    ticking: TickingClock, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "kbroker.groups")
    machine = Machine()
    await fill(machine, [], large="large")
    for _ in range(2):
        async with machine.broker(TOPIC, settings=SETTINGS) as client:
            assert await committed(client, "large") is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
            with trio.fail_after(1):
                await commit_refused(client)
    assert not [r for r in caplog.records if "loaded" in r.getMessage()]
    async with machine.broker(TOPIC, settings=SETTINGS) as client:
        while (found := await committed(client, "large")) is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
            pass
        assert found == 1_234


@pytest.mark.slow
async def test_cli_commands_wait_for_groups_that_are_still_loading(ticking: TickingClock) -> None:
    machine = Machine()
    await fill(machine, [], large="large")

    async def list_all(cluster: Cluster) -> object:
        return [group.group_id for group in await list_listings(cluster)]

    async def describe(cluster: Cluster) -> object:
        listing = GroupListing("large", "Empty", "classic", "")
        return (await describe_group(cluster, listing)).partitions[0].committed

    async def offsets(cluster: Cluster) -> object:
        return await committed_offsets(cluster, "large")

    async def move(cluster: Cluster) -> object:
        await cluster.retry(lambda: commit_offsets(cluster, "large", {("t", 0): 1_234}))
        return await committed_offsets(cluster, "large")

    async def remove(cluster: Cluster) -> object:
        await cluster.retry(lambda: delete_group(cluster, "large"))
        return await committed_offsets(cluster, "large")

    for operation, expected in (
        (list_all, ["large"]),
        (describe, 1_234),
        (offsets, {("t", 0): 1_234}),
        (move, {("t", 0): 1_234}),
        (remove, {}),
    ):
        async with machine.broker(TOPIC, settings={**SETTINGS, "listeners": LISTENER}) as client:
            assert await committed(client, "large") is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
            async with connect([("broker", 9092)], machine.network.connect) as cluster:
                assert await operation(cluster) == expected


async def commit_refused(client: Client) -> None:
    request = request_for.commit("large", "t", {0: 1})
    response = await client.call(request, OffsetCommitResponse, 9)
    error = response.topics[0].partitions[0].error_code
    assert error == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
