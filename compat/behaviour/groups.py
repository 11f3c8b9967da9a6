"""Send the requests that `group_requests` builds, in the versions that the tests prefer."""

from contextlib import nullcontext
from typing import TYPE_CHECKING, Any

from kbroker.compat.kit import group_requests
from kbroker.compat.kit.request_for import NO_ID
from kbroker.compat.kit.waiting import read_until
from kbroker.compat.patience import patience
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_groups import (
    DescribedGroup,
    DescribeGroupsRequest,
    DescribeGroupsResponse,
)
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.heartbeat import HeartbeatResponse
from kbroker.wire.messages.join_group import JoinGroupRequest, JoinGroupResponse
from kbroker.wire.messages.leave_group import LeaveGroupResponse
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
)
from kbroker.wire.messages.sync_group import SyncGroupResponse

from .topic_requests import assert_none, is_ready

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.raw import RawClient
    from kbroker.wire.messages.find_coordinator import Coordinator

RETRIABLE = {
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.NOT_COORDINATOR,
}


def coordinate(raw: RawClient, group: str) -> Coordinator:
    """Wait until the group's coordinator responds. For a name from `unique`, `raw` leads to it."""
    request = FindCoordinatorRequest(coordinator_keys=[group])

    def signs(found: Coordinator) -> Iterator[bool]:
        is_other = raw.connector.is_elsewhere(found.node_id)
        with (
            raw.connector.connect(found.host, found.port) if is_other else nullcontext(raw) as there
        ):
            is_loaded = fetch_offsets(there, group).error_code not in RETRIABLE
        yield is_loaded

    with patience(raw.connector, "coordinator") as timeout_s:
        return read_until(
            lambda: raw.ask(request, Prefer(6), FindCoordinatorResponse).coordinators[0],
            lambda found: not found.error_code and is_ready(signs(found)),
            timeout_s=timeout_s,
        )


def join(raw: RawClient, request: JoinGroupRequest) -> JoinGroupResponse:
    """Join, with the second request that a dynamic member needs for its id."""
    response = raw.ask(request, Prefer(9), JoinGroupResponse)
    if response.error_code == ErrorCode.MEMBER_ID_REQUIRED:
        request.member_id = response.member_id
        response = raw.ask(request, Prefer(9), JoinGroupResponse)
    return response


def sync(
    raw: RawClient,
    group: str,
    joined: JoinGroupResponse,
    assignments: dict[str, bytes] | None = None,
    *,
    instance: str | None = None,
) -> SyncGroupResponse:
    member = joined.member_id, joined.generation_id
    request = group_requests.sync(group, *member, assignments, instance=instance)
    return raw.ask(request, Prefer(5), SyncGroupResponse)


def heartbeat(
    raw: RawClient, group: str, member_id: str, generation: int, instance: str | None = None
) -> int:
    """Send a heartbeat and return its error code."""
    request = group_requests.heartbeat(group, member_id, generation, instance)
    return raw.ask(request, Prefer(4), HeartbeatResponse).error_code


def leave(raw: RawClient, group: str, *members: tuple[str, str | None]) -> LeaveGroupResponse:
    """Send LeaveGroup for members given as (member id, instance id)."""
    return raw.ask(group_requests.leave(group, 5, *members), Prefer(5), LeaveGroupResponse)


def commit(
    raw: RawClient,
    group: str,
    topic: str,
    offset: int,
    *,
    partition: int = 0,
    version: int | Prefer = Prefer(9),
    **fields: Any,
) -> int:
    """Commit one offset and return the partition's error code."""
    request = group_requests.commit(group, [(topic, NO_ID, {partition: offset})], **fields)
    response = raw.ask(request, version, OffsetCommitResponse)
    return response.topics[0].partitions[0].error_code


def fetch_offsets(
    raw: RawClient,
    group: str,
    topics: dict[str, list[int]] | None = None,
    *,
    require_stable: bool = False,
) -> OffsetFetchResponseGroup:
    """Fetch a group's committed offsets, for these partitions or for all."""
    asked = None if topics is None else [(name, NO_ID, some) for name, some in topics.items()]
    request = group_requests.fetch_offsets(9, group, asked, require_stable=require_stable)
    return raw.ask(request, Prefer(9), OffsetFetchResponse).groups[0]


def describe_group(raw: RawClient, group: str) -> DescribedGroup:
    request = DescribeGroupsRequest(groups=[group])
    return raw.ask(request, Prefer(6), DescribeGroupsResponse).groups[0]


def stable_member(raw: RawClient, group: str, instance: str | None = None) -> JoinGroupResponse:
    """Form a stable group of one member, and return its join response."""
    joined = join(raw, group_requests.join(group, instance=instance))
    assert_none(joined.error_code)
    everything = group_requests.assignment(b"all")
    done = sync(raw, group, joined, {joined.member_id: everything}, instance=instance)
    assert (done.error_code, done.assignment) == (0, everything)
    return joined
