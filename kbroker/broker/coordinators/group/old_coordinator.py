"""Where Kafka's old group coordinator responds differently: while it loads, after it has moved,
and while a write is not committed. `old_shard.py` has the differences of the groups themselves.
"""

from operator import attrgetter
from typing import TYPE_CHECKING, Any

from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.sync_group import SyncGroupResponse

from .coordinator import GroupCoordinator
from .errors import commit_error
from .old_shard import OldGroupShard
from .partition_maps import each_partition_once

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.broker.coordinators.runtime.driver import ResponseFuture
    from kbroker.wire.messages.describe_groups import DescribedGroup
    from kbroker.wire.messages.join_group import JoinGroupRequest
    from kbroker.wire.messages.list_groups import ListGroupsResponse
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
    from kbroker.wire.messages.sync_group import SyncGroupRequest

    from .administration import GroupPartition
    from .classic.join_rules import Client


class OldGroupCoordinator(GroupCoordinator):
    """The group coordinator, with the responses of Kafka's old one."""

    shard_class = OldGroupShard
    waits_for_all_writes = False

    def join_group(
        self, request: JoinGroupRequest, client: Client
    ) -> JoinGroupResponse | Coroutine[Any, Any, JoinGroupResponse]:
        partition = self._partition_of_named(request.group_id)
        if isinstance(partition, ErrorCode):
            return JoinGroupResponse(member_id=request.member_id, error_code=partition)
        return super().join_group(request, client)

    def sync_group(
        self, request: SyncGroupRequest
    ) -> SyncGroupResponse | Coroutine[Any, Any, SyncGroupResponse]:
        if self._partition_of_named(request.group_id) is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
            return SyncGroupResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS)
        return super().sync_group(request)

    async def _wait_parked[ParkedT: (JoinGroupResponse, SyncGroupResponse)](
        self, partition: GroupPartition, future: ResponseFuture[ParkedT]
    ) -> ParkedT:
        response = await future.wait()
        if _has_timed_out(partition, response.error_code):
            response.error_code = ErrorCode.REBALANCE_IN_PROGRESS
        return response

    def _commit_failed(
        self, request: OffsetCommitRequest, error: ErrorCode
    ) -> OffsetCommitResponse:
        has_timed_out = _has_timed_out(self._partition(request.group_id), error)
        return commit_error(request, ErrorCode.REQUEST_TIMED_OUT if has_timed_out else error)

    def expect_transactional_commit(self, group_id: str) -> None:
        partition = self._partition(group_id)
        if not isinstance(partition, ErrorCode):
            assert isinstance(partition.shard, OldGroupShard)
            partition.shard.ensure_group(group_id, self._runtime.now())

    def refuse_commit(self, request: OffsetCommitRequest, error: ErrorCode) -> OffsetCommitResponse:
        """Refuse each partition once, however often the request lists it."""
        request.topics = each_partition_once(
            request.topics, attrgetter("partitions"), attrgetter("partition_index")
        )
        return commit_error(request, error)

    async def describe_groups(
        self, group_ids: list[str], api_version: int, turns: Turns | None = None
    ) -> list[DescribedGroup]:
        """Describe groups in the order of the request."""
        found = {
            each.group_id: each
            for each in await super().describe_groups(group_ids, api_version, turns)
        }
        return [found[group_id] for group_id in group_ids]

    async def list_groups(
        self, states: list[str], types: list[str], turns: Turns | None = None
    ) -> ListGroupsResponse:
        """List groups. Filters are not trimmed, and an error still has the loaded groups."""
        await self._runtime.wait_synced()
        is_loading = self._runtime.is_loading
        response = await self._list_loaded(
            {*map(str.lower, states)}, {*map(str.lower, types)}, turns or Turns()
        )
        if is_loading:
            response.error_code = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        return response


def _has_timed_out(partition: GroupPartition | ErrorCode, error: int) -> bool:
    """Return True if a wait for a commit failed although enough replicas are in sync."""
    if error != ErrorCode.COORDINATOR_NOT_AVAILABLE or isinstance(partition, ErrorCode):
        return False
    try:
        partition.replica.check_min_isr()
    except RequestError:
        return False
    return True
