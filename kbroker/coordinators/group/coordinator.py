"""Groups and committed offsets, as handlers ask for them (Kafka's
GroupCoordinatorService).

A method decides before it returns, and so in the order of a connection's requests. It returns a
coroutine if the answer has to wait for other members or for the high watermark. Errors are in the
responses.
"""

from __future__ import annotations

import logging
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeAlias, TypeVar

from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.coordinators.runtime.coordinator import Coordinator
from kbroker.coordinators.runtime.driver import Waiter
from kbroker.coordinators.runtime.shard import CoordinatedTopic
from kbroker.errors import refusal
from kbroker.java_order import hash_map_order, string_hash, topic_partition_hash
from kbroker.storage.compression import Codec
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.describe_groups import DescribedGroup
from kbroker.wire.messages.heartbeat import HeartbeatResponse
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.leave_group import LeaveGroupResponse
from kbroker.wire.messages.list_groups import ListedGroup, ListGroupsResponse
from kbroker.wire.messages.offset_delete import OffsetDeleteResponse
from kbroker.wire.messages.sync_group import SyncGroupResponse

from . import records as group_records
from .errors import (
    commit_error,
    deletion_errors,
    fetch_error,
    heartbeat_error,
    leave_error,
    offset_delete_error,
)
from .modern.change import Change
from .replay import GroupReplay
from .shard import GroupShard

if TYPE_CHECKING:
    import random
    from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping

    from kbroker.clock import Clock
    from kbroker.config import BrokerConfig
    from kbroker.controller.image import MetadataImage
    from kbroker.coordinators.runtime.deadlines import Deadlines
    from kbroker.coordinators.runtime.marker import Marker
    from kbroker.coordinators.runtime.partition import CoordinatedPartition
    from kbroker.coordinators.runtime.result import Now, Writer
    from kbroker.partitions.commit_queue import Wait
    from kbroker.wire.messages.delete_groups import DeletableGroupResult
    from kbroker.wire.messages.heartbeat import HeartbeatRequest
    from kbroker.wire.messages.join_group import JoinGroupRequest
    from kbroker.wire.messages.leave_group import LeaveGroupRequest, MemberIdentity
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
    from kbroker.wire.messages.offset_delete import OffsetDeleteRequest
    from kbroker.wire.messages.offset_fetch import (
        OffsetFetchRequestGroup,
        OffsetFetchResponseGroup,
    )
    from kbroker.wire.messages.sync_group import SyncGroupRequest

    from .classic.join_rules import Client
    from .classic.result import GroupResult
    from .deadlines import GroupEvent
    from .types import GroupType, RulesT

    GroupPartition = CoordinatedPartition[GroupShard]

# Records of a partition that may wait to be committed when another commit is taken. While too few
# replicas are in sync clients go on trying, and each time it would be written again.
UNCOMMITTED_MAX: Final = 100_000

log = logging.getLogger("kbroker.groups")

T = TypeVar("T")
Describe: TypeAlias = "Callable[[GroupShard, str, int], T]"  # with group id and committed end


class GroupCoordinator(Coordinator[GroupShard]):
    """The groups that this broker coordinates."""

    def __init__(
        self,
        *,
        node_id: int,
        config: BrokerConfig,
        clock: Clock,
        rng: random.Random,
        image: MetadataImage,
        ensure_topic: Callable[[str], Awaitable[object]],
    ) -> None:
        """`ensure_topic(name)` returns when the internal topic exists in `image`; it raises
        RequestError.
        """
        super().__init__(
            _consumer_offsets(config, image),
            clock,
            partition_count=config.offsets_topic_num_partitions,
            node_id=node_id,
            image=image,
            ensure_topic=ensure_topic,
        )
        self._config = config
        self._clock = clock
        self._rng = rng

    def on_topics_deleted(self, topics: Iterable[tuple[str, bytes]]) -> None:
        """Forget what groups committed for them too."""
        topics = list(topics)
        super().on_topics_deleted(topics)
        self._runtime.decide_in_all(partial(_decide_topics_deleted, dict(topics)))

    # --- members

    def join_group(
        self, request: JoinGroupRequest, client: Client
    ) -> JoinGroupResponse | Coroutine[Any, Any, JoinGroupResponse]:
        """Waits for the rebalance."""
        if not request.group_id:
            return JoinGroupResponse(
                member_id=request.member_id, error_code=ErrorCode.INVALID_GROUP_ID
            )
        config = self._config
        if not (
            config.group_min_session_timeout_ms
            <= request.session_timeout_ms
            <= config.group_max_session_timeout_ms
        ):
            return JoinGroupResponse(
                member_id=request.member_id, error_code=ErrorCode.INVALID_SESSION_TIMEOUT
            )
        partition = self._partition(request.group_id)
        if isinstance(partition, ErrorCode):
            return JoinGroupResponse(error_code=partition)
        waiter: Waiter[JoinGroupResponse] = Waiter()
        member_uuid = "" if request.member_id else _uuid_text(self._rng.getrandbits(128))
        result = partition.shard.decide_join(
            request, client, waiter, member_uuid, self._runtime.now()
        )
        error = self._runtime.apply(partition, result)
        if result.response is None:
            return waiter.wait() if waiter.response is None else waiter.response
        if error is not ErrorCode.NONE:
            return JoinGroupResponse(error_code=error)
        return self._respond(partition, result, JoinGroupResponse)

    def sync_group(
        self, request: SyncGroupRequest
    ) -> SyncGroupResponse | Coroutine[Any, Any, SyncGroupResponse]:
        """Waits for the leader's assignment."""
        partition = self._partition_of_named(request.group_id)
        if isinstance(partition, ErrorCode):
            return SyncGroupResponse(error_code=partition)
        waiter: Waiter[SyncGroupResponse] = Waiter()
        result = partition.shard.decide_sync(request, waiter, self._runtime.now())
        self._runtime.apply(partition, result)
        if result.response is None:
            return waiter.wait() if waiter.response is None else waiter.response
        return self._respond(partition, result, SyncGroupResponse)

    def _respond(
        self, partition: GroupPartition, result: GroupResult[T], response_class: Callable[..., T]
    ) -> T | Coroutine[Any, Any, T]:
        """Respond to a request that is not parked. A consumer group waits for its records."""
        response = result.response
        assert response is not None
        if not isinstance(result, Change):
            return response
        return self._when_committed(
            partition, response, lambda code: response_class(error_code=code)
        )

    def heartbeat(
        self, request: HeartbeatRequest
    ) -> HeartbeatResponse | Coroutine[Any, Any, HeartbeatResponse]:
        partition = self._partition_of_named(request.group_id)
        if isinstance(partition, ErrorCode):
            # While groups are loaded nobody knows better: the member may go on.
            is_loading = partition is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
            return HeartbeatResponse(error_code=ErrorCode.NONE if is_loading else partition)
        error = partition.shard.decide_heartbeat(request, self._runtime.now())
        self._runtime.deadlines_changed()
        return self._when_committed(partition, HeartbeatResponse(error_code=error), heartbeat_error)

    def leave_group(
        self, request: LeaveGroupRequest, identities: list[MemberIdentity]
    ) -> LeaveGroupResponse | Coroutine[Any, Any, LeaveGroupResponse]:
        partition = self._partition_of_named(request.group_id)
        if isinstance(partition, ErrorCode):
            return LeaveGroupResponse(error_code=partition)
        result = partition.shard.decide_leave(request, identities, self._runtime.now())
        error = self._runtime.apply(partition, result)
        if error is not ErrorCode.NONE or result.response is None:
            return LeaveGroupResponse(error_code=error)
        return self._when_committed(partition, result.response, leave_error)

    def decide_modern(
        self,
        group_type: GroupType[RulesT],
        group_id: str,
        decide: Callable[[RulesT, Now], GroupResult[T]],
        response_class: Callable[..., T],
    ) -> T | Coroutine[Any, Any, T]:
        """Run a decision about a modern group, and respond once its records are committed.

        Errors, including a RequestError from `decide`, become
        `response_class(error_code=..., error_message=...)`.
        """

        def failed(code: ErrorCode, message: str | None = None) -> T:
            return response_class(error_code=code, error_message=message)

        partition = self._partition(group_id)
        if isinstance(partition, ErrorCode):
            return failed(partition)
        if partition.uncommitted_count >= UNCOMMITTED_MAX:
            return failed(ErrorCode.COORDINATOR_NOT_AVAILABLE)
        try:
            result = decide(partition.shard.modern.rules(group_type), self._runtime.now())
        except RequestError as refused:
            return self._when_committed(partition, failed(refused.code, refused.message), failed)
        outcome = self._runtime.apply(partition, result)
        if outcome is not ErrorCode.NONE or result.response is None:
            return failed(outcome)
        return self._when_committed(partition, result.response, failed)

    # --- offsets

    def commit_offsets(
        self, request: OffsetCommitRequest, api_version: int, writer: Writer | None = None
    ) -> OffsetCommitResponse | Coroutine[Any, Any, OffsetCommitResponse]:
        """Of topics that exist, with their names and ids. With a `writer`, in its transaction."""
        partition = self._partition(request.group_id)
        if isinstance(partition, ErrorCode):
            return commit_error(request, partition)
        if partition.uncommitted_count >= UNCOMMITTED_MAX:
            return commit_error(request, ErrorCode.COORDINATOR_NOT_AVAILABLE)
        result = partition.shard.decide_commit(request, api_version, self._runtime.now(), writer)
        if isinstance(result, ErrorCode):
            return self._when_committed(
                partition, commit_error(request, result), partial(commit_error, request)
            )
        error = self._runtime.apply(partition, result)
        if error is not ErrorCode.NONE or result.response is None:
            return commit_error(request, error)
        return self._when_committed(partition, result.response, partial(commit_error, request))

    def fetch_offsets(
        self, request: OffsetFetchRequestGroup, api_version: int, *, require_stable: bool
    ) -> OffsetFetchResponseGroup | Coroutine[Any, Any, OffsetFetchResponseGroup]:
        """Of topics with their names; all that the group has if `topics` is None."""

        def failed(error: ErrorCode) -> OffsetFetchResponseGroup:
            if error is ErrorCode.COORDINATOR_NOT_AVAILABLE:
                # Consumers before Kafka 3.9 do not know here that this passes.
                error = ErrorCode.NOT_COORDINATOR
            return fetch_error(request, api_version, error)

        partition = self._partition(request.group_id)
        if isinstance(partition, ErrorCode):
            return failed(partition)
        shard, replica = partition.shard, partition.replica
        if require_stable or not partition.last_loaded.has_succeeded:
            response = shard.fetch_offsets(request, require_stable=require_stable)
            return self._when_committed(partition, response, failed)
        return shard.fetch_offsets(
            request, require_stable=False, committed_end=replica.high_watermark
        )

    def end_transaction(self, index: int, marker: Marker) -> Wait:
        """Append a marker to __consumer_offsets, and apply or drop the transaction's offsets.

        Returns the wait for its commit. Raises RequestError or StorageError if nothing was written.
        """
        partition = self._runtime.partition(index)
        if isinstance(partition, ErrorCode):
            raise RequestError(partition)
        replica = partition.replica
        wait = marker.append_to(replica, self._clock.wall_ms())
        partition.last_written = wait
        partition.shard.end_transaction(
            marker.producer_id,
            is_commit=marker.is_commit,
            offset=wait.last_offset,
            committed_end=replica.high_watermark,
        )
        return wait

    def delete_offsets(
        self, request: OffsetDeleteRequest
    ) -> OffsetDeleteResponse | Coroutine[Any, Any, OffsetDeleteResponse]:
        partition = self._partition_of_named(request.group_id)
        if isinstance(partition, ErrorCode):
            return OffsetDeleteResponse(error_code=partition)
        result = partition.shard.decide_delete_offsets(request, self._runtime.now())
        error = self._runtime.apply(partition, result)
        if error is not ErrorCode.NONE or result.response is None:
            return OffsetDeleteResponse(error_code=error)
        return self._when_committed(partition, result.response, offset_delete_error)

    # --- administration

    async def describe_groups(self, group_ids: list[str], api_version: int) -> list[DescribedGroup]:
        def describe(shard: GroupShard, group_id: str, committed_end: int) -> DescribedGroup:
            return shard.describe(group_id, api_version, committed_end=committed_end)

        return await self._describe_all(group_ids, describe, DescribedGroup)

    async def describe_modern(
        self,
        group_type: GroupType[RulesT],
        group_ids: list[str],
        describe: Callable[[RulesT, str, int], T],
        entry_class: Callable[..., T],
    ) -> list[T]:
        """Call `describe(rules, group_id, committed_end)` for each group.

        Errors become `entry_class(group_id=..., error_code=..., error_message=...)`.
        """

        def describe_one(shard: GroupShard, group_id: str, committed_end: int) -> T:
            try:
                return describe(shard.modern.rules(group_type), group_id, committed_end)
            except RequestError as error:
                return entry_class(
                    group_id=group_id, error_code=error.code, error_message=error.message
                )

        unnamed = [
            entry_class(error_code=ErrorCode.INVALID_GROUP_ID) for each in group_ids if not each
        ]
        named = [each for each in group_ids if each]
        return unnamed + await self._describe_all(named, describe_one, entry_class)

    async def _describe_all(
        self, group_ids: list[str], describe: Describe[T], entry_class: Callable[..., T]
    ) -> list[T]:
        """Describe groups partition by partition, which is the order of Kafka's response."""
        described = []
        deadline_s = self._runtime.commit_deadline_s()
        by_partition, failed = self._by_partition(group_ids)
        for index, ids in by_partition:
            described += await self._describe_in(index, ids, describe, entry_class, deadline_s)
        described += [entry_class(group_id=id_, error_code=code) for id_, code in failed.items()]
        return described

    async def _describe_in(
        self,
        index: int,
        ids: list[str],
        describe: Describe[T],
        entry_class: Callable[..., T],
        deadline_s: float,
    ) -> list[T]:
        """Groups of one partition, as committed records say; what was loaded must be committed."""
        try:
            partition = self._runtime.partition(index)
            if isinstance(partition, ErrorCode):
                error = partition
            else:
                described = [_describe(partition, each, describe, entry_class) for each in ids]
                error = await self._runtime.wait_committed(
                    partition, partition.last_loaded, deadline_s
                )
                if error is ErrorCode.NONE:
                    return described
        except Exception as failure:
            error = refusal(failure, f"DescribeGroups in {CONSUMER_OFFSETS}-{index}").code
        return [entry_class(group_id=each, error_code=error) for each in ids]

    async def list_groups(self, states: list[str], types: list[str]) -> ListGroupsResponse:
        """Of this broker's partitions. Filters are case-insensitive, empty ones let all through."""
        if self._runtime.is_loading:
            return ListGroupsResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        wanted_states = {state.strip().lower() for state in states}
        wanted_types = {type_.strip().lower() for type_ in types}
        found = [
            (
                each,
                each.shard.list_groups(
                    wanted_states, wanted_types, committed_end=each.replica.high_watermark
                ),
            )
            for each in self._runtime.loaded_partitions()
        ]
        groups: list[ListedGroup] = []
        for partition, listed in found:
            error = await self._runtime.wait_committed(partition, partition.last_loaded)
            if error is ErrorCode.NOT_COORDINATOR:
                continue  # another broker lists them now
            if error is not ErrorCode.NONE:
                return ListGroupsResponse(error_code=error)
            groups += listed
        return ListGroupsResponse(groups=groups)

    def delete_groups(
        self, group_ids: list[str]
    ) -> Coroutine[Any, Any, list[DeletableGroupResult]]:
        """Partition by partition, and there in the order of a HashSet, as Kafka answers; each
        once.
        """
        decided: list[_Deletions] = []
        by_partition, failed = self._by_partition(list(dict.fromkeys(group_ids)))
        for index, unordered in by_partition:
            ids = hash_map_order(unordered, string_hash)
            try:
                decided.append(self._delete_in(index, ids))
            except Exception as failure:
                code = refusal(failure, f"DeleteGroups in {CONSUMER_OFFSETS}-{index}").code
                decided.append(_Deletions(deletion_errors(ids, code)))
        for group_id, code in failed.items():
            decided.append(_Deletions(deletion_errors([group_id], code)))
        return self._answer_deletions(decided)

    def _delete_in(self, index: int, ids: list[str]) -> _Deletions:
        partition = self._runtime.partition(index)
        if isinstance(partition, ErrorCode):
            return _Deletions(deletion_errors(ids, partition))
        result = partition.shard.decide_delete_groups(ids, self._runtime.now())
        error = self._runtime.apply(partition, result)
        if error is not ErrorCode.NONE or result.response is None:
            return _Deletions(deletion_errors(ids, error))
        return _Deletions(result.response, partition, partition.last_written)

    async def _answer_deletions(self, decided: list[_Deletions]) -> list[DeletableGroupResult]:
        results = []
        deadline_s = self._runtime.commit_deadline_s()
        for deletions, partition, last_written in decided:
            error = ErrorCode.NONE
            if partition is not None and last_written is not None:
                try:
                    error = await self._runtime.wait_committed(partition, last_written, deadline_s)
                except Exception as failure:
                    what = f"DeleteGroups in {CONSUMER_OFFSETS}-{partition.index}"
                    error = refusal(failure, what).code
            if error is ErrorCode.NONE:
                results += deletions
            else:
                results += deletion_errors([each.group_id for each in deletions], error)
        return results

    # --- inside

    def _by_partition(
        self, group_ids: list[str]
    ) -> tuple[list[tuple[int, list[str]]], dict[str, ErrorCode]]:
        """The ids of each partition, in the order of Kafka's map from TopicPartition; and those
        whose partition cannot be told.
        """
        ids: dict[int, list[str]] = {}
        failed: dict[str, ErrorCode] = {}
        for group_id in group_ids:
            try:
                ids.setdefault(self._finder.partition_for(group_id), []).append(group_id)
            except Exception as error:
                failed[group_id] = refusal(error, f"the partition of group {group_id!r}").code
        order = hash_map_order(ids, partial(topic_partition_hash, CONSUMER_OFFSETS))
        return [(index, ids[index]) for index in order], failed

    def _partition_of_named(self, group_id: str) -> GroupPartition | ErrorCode:
        """For requests that the group "" may not make. It can hold offsets, for old clients'
        sake.
        """
        return self._partition(group_id) if group_id else ErrorCode.INVALID_GROUP_ID


class _Deletions(NamedTuple):
    """Of one partition, and what they wait for."""

    results: list[DeletableGroupResult]
    partition: GroupPartition | None = None
    last_written: Wait | None = None


def _describe(
    partition: GroupPartition, group_id: str, describe: Describe[T], entry_class: Callable[..., T]
) -> T:
    try:
        return describe(partition.shard, group_id, partition.replica.high_watermark)
    except Exception as error:
        code = refusal(error, f"DescribeGroups of {group_id!r}").code
        return entry_class(group_id=group_id, error_code=code)


def _consumer_offsets(config: BrokerConfig, image: MetadataImage) -> CoordinatedTopic[GroupShard]:
    """__consumer_offsets, as the runtime sees it."""

    def new_shard(index: int, deadlines: Deadlines[GroupEvent]) -> GroupShard:
        return GroupShard(index, config, deadlines, image)

    return CoordinatedTopic(
        name=CONSUMER_OFFSETS,
        new_shard=new_shard,
        new_replay=GroupReplay,
        encode=group_records.encode,
        codec=Codec(config.offsets_topic_compression_codec),
        commit_timeout_ms=config.offsets_commit_timeout_ms,
        read_bytes_max=config.offsets_load_buffer_size,
        log=log,
    )


def _decide_topics_deleted(
    deleted: Mapping[str, bytes], shard: GroupShard, now: Now
) -> GroupResult[None]:
    return shard.decide_topics_deleted(deleted, now)


def _uuid_text(bits: int) -> str:
    """A random UUID (version 4) as Java prints it."""
    bits = bits & ~(0xF << 76) | 4 << 76
    bits = bits & ~(3 << 62) | 2 << 62
    text = f"{bits:032x}"
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"
