from typing import TYPE_CHECKING

import pytest

from kbroker.compat.kit import request_for
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteResponse,
)
from tests.kbroker.broker.coordinators.shards import GROUP, commit_request

from .group_services import GroupRig

if TYPE_CHECKING:
    import trio


def delete(group_id: str, **topics: list[int]) -> OffsetDeleteRequest:
    return request_for.delete_offsets(group_id, topics)


async def test_offset_delete_succeeds_for_known_partitions_and_reports_unknown_ones(
    nursery: trio.Nursery,
) -> None:
    rig = GroupRig()
    await rig.start(nursery)
    await rig.commit(commit_request({0: 5, 1: 6}))
    request = delete(GROUP, t=[0, 77], nosuch=[0])
    response = await rig.ask(request, OffsetDeleteResponse, 0)
    assert response.error_code == ErrorCode.NONE
    assert {
        (topic.name, p.partition_index): p.error_code
        for topic in response.topics
        for p in topic.partitions
    } == {
        ("t", 77): ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ("t", 0): ErrorCode.NONE,
        ("nosuch", 0): ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    }
    assert len(response.topics) == 2
    nursery.cancel_scope.cancel()


async def test_offsets_of_a_topic_that_members_subscribe_to_cannot_be_deleted(
    nursery: trio.Nursery,
) -> None:
    rig = GroupRig()
    await rig.start(nursery)
    await rig.alone()
    response = await rig.ask(delete(GROUP, t=[0]), OffsetDeleteResponse, 0)
    assert response.topics[0].partitions[0].error_code == ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC
    nursery.cancel_scope.cancel()


@pytest.mark.parametrize(
    ("group_id", "error"),
    [("nobody", ErrorCode.GROUP_ID_NOT_FOUND), ("", ErrorCode.INVALID_GROUP_ID)],
)
async def test_a_group_error_is_a_top_level_error_without_topic_results(
    nursery: trio.Nursery, group_id: str, error: ErrorCode
) -> None:
    rig = GroupRig()
    await rig.start(nursery)
    response = await rig.ask(delete(group_id, nosuch=[0]), OffsetDeleteResponse, 0)
    assert (response.error_code, response.topics) == (error, [])
    nursery.cancel_scope.cancel()
