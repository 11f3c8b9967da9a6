"""A read of a coordinator's state waits for a running sync, and so shows what it would without."""

from contextlib import asynccontextmanager

import pytest
import trio

from kbroker.broker.partitions.partition import Partition
from kbroker.compat.kit import request_for
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from kbroker.wire.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
)
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from kbroker.wire.messages.list_transactions import (
    ListTransactionsRequest,
    ListTransactionsResponse,
)
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from kbroker.wire.messages.offset_fetch import OffsetFetchResponse
from tests.kbroker.broker.coordinators.shards import GROUP, join_request
from tests.sim.simulator.cluster import simulate

from .damaged import replica
from .replicated import TOPIC, ask, create

SLOW_S = 0.2
COMMIT_TIMEOUT_S = 5
SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "broker.session.timeout.ms": "600000",
}


async def slow_down(cluster, sync_s=SLOW_S):
    """Prepare a topic and both coordinators, and then make the disk slow."""
    await cluster.ready()
    await create(cluster, replicas=1)
    for key_type in (0, 1):
        find = FindCoordinatorRequest(key_type=key_type, coordinator_keys=[GROUP])
        await ask(cluster, 1, find, FindCoordinatorResponse)
    await ask(cluster, 1, InitProducerIdRequest(transactional_id=None), InitProducerIdResponse)
    await trio.sleep(1)
    cluster.node(1).disk.sync_s = (sync_s, sync_s)


@asynccontextmanager
async def being_synced(cluster, request, response_class):
    """Run the block while the records of another client's request are being synced."""
    async with trio.open_nursery() as nursery:
        nursery.start_soon(ask, cluster, 1, request, response_class)
        await trio.sleep(SLOW_S / 2)
        yield


async def join(cluster):
    response = await ask(cluster, 1, join_request(), JoinGroupResponse)
    assert response.error_code == ErrorCode.MEMBER_ID_REQUIRED


async def described_groups(cluster):
    response = await ask(cluster, 1, DescribeGroupsRequest(groups=[GROUP]), DescribeGroupsResponse)
    return [each.group_id for each in response.groups if each.group_state != "Dead"]


async def listed_groups(cluster):
    response = await ask(cluster, 1, ListGroupsRequest(), ListGroupsResponse)
    assert response.error_code == ErrorCode.NONE
    return [each.group_id for each in response.groups]


async def described_transactions(cluster):
    request = DescribeTransactionsRequest(transactional_ids=["id"])
    response = await ask(cluster, 1, request, DescribeTransactionsResponse)
    return [each.transactional_id for each in response.transaction_states if not each.error_code]


async def listed_transactions(cluster):
    response = await ask(cluster, 1, ListTransactionsRequest(), ListTransactionsResponse)
    return [each.transactional_id for each in response.transaction_states]


@pytest.mark.parametrize("read", [described_groups, listed_groups])
def test_a_group_is_shown_right_after_its_first_join_once_its_record_is_synced(read):
    async def story(cluster):
        await slow_down(cluster)
        began_s = cluster.world.now_s
        await join(cluster)
        assert await read(cluster) == [GROUP]
        assert cluster.world.now_s - began_s >= SLOW_S

    simulate(story, settings=lambda _: SETTINGS)


@pytest.mark.parametrize("read", [described_groups, listed_groups])
def test_a_read_shows_only_synced_groups_at_the_commit_timeout_if_the_disk_hangs(read):
    async def story(cluster):
        await slow_down(cluster, sync_s=100)
        began_s = cluster.world.now_s
        await join(cluster)
        assert await read(cluster) == []
        assert cluster.world.now_s - began_s == pytest.approx(COMMIT_TIMEOUT_S, abs=0.5)
        cluster.node(1).kill()

    simulate(story, settings=lambda _: SETTINGS)


def test_an_offset_that_is_being_synced_is_fetched():
    async def story(cluster):
        await slow_down(cluster)
        commit = request_for.commit(GROUP, TOPIC, {0: 7}, topic_id=replica(cluster, 1).topic_id)
        async with being_synced(cluster, commit, OffsetCommitResponse):
            fetch = request_for.committed_offsets(GROUP)
            (group,) = (await ask(cluster, 1, fetch, OffsetFetchResponse)).groups
        assert [each.partitions[0].committed_offset for each in group.topics] == [7]

    simulate(story, settings=lambda _: SETTINGS)


@pytest.mark.parametrize("read", [described_transactions, listed_transactions])
def test_a_transactional_id_that_is_being_synced_is_shown(read):
    async def story(cluster):
        await slow_down(cluster)
        init = InitProducerIdRequest(transactional_id="id", transaction_timeout_ms=60_000)
        async with being_synced(cluster, init, InitProducerIdResponse):
            assert await read(cluster) == ["id"]

    simulate(story, settings=lambda _: SETTINGS)


@pytest.mark.logs_tracebacks
def test_a_read_is_served_if_the_wait_for_a_sync_fails(monkeypatch, caplog):
    async def story(cluster):
        await slow_down(cluster)
        monkeypatch.setattr(Partition, "sync_future", lambda _: 1 / 0)
        response = await ask(cluster, 1, request_for.committed_offsets(GROUP), OffsetFetchResponse)
        assert response.groups[0].error_code == ErrorCode.NONE

    simulate(story, settings=lambda _: SETTINGS)
    assert "ZeroDivisionError" in caplog.text
