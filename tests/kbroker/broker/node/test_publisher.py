"""How metadata changes are applied to the broker's partitions and groups."""

import errno

import pytest

from kbroker.compat.kit import request_for
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.controller.features import DIRECTORY_ASSIGNMENT_SINCE
from kbroker.controller.image.delta import ImageDelta
from kbroker.controller.image.parts import LOST_DIRECTORY
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)
from kbroker.wire.messages.find_coordinator import (
    FindCoordinatorRequest,
    FindCoordinatorResponse,
)
from kbroker.wire.messages.offset_commit import (
    OffsetCommitResponse,
)
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
)
from tests.kbroker.broker.cluster_image import NODE_ID, topic_id
from tests.kbroker.broker.log_dirs.two_dirs import Admin
from tests.kbroker.broker.partitions.topic_logs import TopicLogs
from tests.sim.simulator.broker import Client, Machine


async def test_groups_are_unloaded_only_when_the_offsets_topic_itself_is_deleted() -> None:
    topics = TopicSpec("kept", 1), TopicSpec("t", 2)
    async with Machine().broker(*topics, settings={"offsets.topic.num.partitions": "1"}) as client:
        admin = Admin(client)
        await find(client)
        await commit(client, 7)
        assert await admin.delete("t") is ErrorCode.NONE
        assert offsets(await fetch(client)) == [7]
        assert await admin.delete("__consumer_offsets") is ErrorCode.NONE
        assert (await fetch(client)).error_code == ErrorCode.NOT_COORDINATOR
        await find(client)
        assert offsets(await fetch(client)) == []


@pytest.mark.slow
async def test_deleting_many_topics_with_many_groups_does_not_block_the_event_loop() -> None:
    """`tests/turns.py` fails a test with a long turn of the event loop."""
    names = [f"t{number}" for number in range(500)]
    topics = [TopicSpec(name, 1) for name in ("kept", *names)]
    async with Machine().broker(*topics, settings={"offsets.topic.num.partitions": "1"}) as client:
        await find(client)
        for number in range(2_000):
            await commit(client, 7, f"g{number}")
        request = DeleteTopicsRequest(
            topics=[DeleteTopicState(name=name) for name in names], timeout_ms=10_000
        )
        response = await client.call(request, DeleteTopicsResponse)
        assert {each.error_code for each in response.responses} == {ErrorCode.NONE}


async def test_a_failure_to_create_a_partition_directory_is_reported_for_a_disk_check() -> None:
    rig = TopicLogs()
    rig.disk.fail_next("make_dir", path_part="/data/t-0")
    await rig.add_topic()
    assert rig.store.failures.take() == {"/data/t-0"}


async def test_a_replica_that_gets_disk_space_before_it_is_reported_lost_comes_online() -> None:
    rig = TopicLogs()
    rig.cluster.image.features["metadata.version"] = DIRECTORY_ASSIGNMENT_SINCE
    rig.disk.fail_next("make_dir", errno.ENOSPC, "/data/t-0")
    await rig.publish(rig.cluster.add_topic("t", replicas=(NODE_ID, NODE_ID + 1)))
    # the same assignment is already pending
    lost = rig.assignments.assign(topic_id("t"), 0, LOST_DIRECTORY)
    await rig.publisher.open_awaiting_space(rig.cluster.image)
    assert not rig.partition.offline
    assert lost.is_set()  # it was superseded by the assignment to a real directory


async def find(client: Client) -> None:
    request = FindCoordinatorRequest(key_type=0, coordinator_keys=["g"])
    await client.call(request, FindCoordinatorResponse, 4)


async def commit(client: Client, offset: int, group_id: str = "g") -> None:
    request = request_for.commit(group_id, "kept", {0: offset})
    response = await client.call(request, OffsetCommitResponse, 9)
    assert response.topics[0].partitions[0].error_code == ErrorCode.NONE


async def fetch(client: Client) -> OffsetFetchResponseGroup:
    request = request_for.committed_offsets("g")
    return (await client.call(request, OffsetFetchResponse, 9)).groups[0]


def offsets(group: OffsetFetchResponseGroup) -> list[int]:
    assert group.error_code == ErrorCode.NONE
    return [each.committed_offset for topic in group.topics for each in topic.partitions]


async def test_a_broker_opens_no_log_before_it_is_registered() -> None:
    rig = TopicLogs()
    rig.is_registered = False
    await rig.add_topic(configs={"retention.ms": "7"})
    assert not rig.disk.is_dir("/data/t-0")
    rig.is_registered = True
    await rig.publish(ImageDelta())
    assert (rig.partition.leader_id, rig.partition.log.config.retention_ms) == (NODE_ID, 7)
    assert rig.partition.log.epochs.latest_epoch == rig.partition.leader_epoch
