"""Groups and committed offsets, as handlers ask for them (Kafka's
GroupCoordinatorService).

A method decides before it returns, and so in the order of a connection's requests. It returns a
coroutine if the answer has to wait for other members or for the high watermark. Errors are in the
responses.
"""

import logging
from functools import partial
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.broker.coordinators.runtime.driver import ResponseFuture
from kbroker.broker.coordinators.runtime.replaced import LATEST
from kbroker.broker.coordinators.runtime.shard import CoordinatedTopic
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.storage.record.compression import Codec
from kbroker.turns.driver import Turns
from kbroker.turns.steps import LARGE_ENTRIES, converted
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.heartbeat import HeartbeatResponse
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.leave_group import LeaveGroupResponse
from kbroker.wire.messages.offset_delete import OffsetDeleteResponse
from kbroker.wire.messages.sync_group import SyncGroupResponse

from . import encoding
from .administration import GroupAdministration
from .errors import (
    commit_error,
    fetch_error,
    heartbeat_error,
    leave_error,
    offset_delete_error,
)
from .modern.change import Change
from .records import OffsetRemoved
from .replay import GroupReplay
from .shard import GroupShard

if TYPE_CHECKING:
    import random
    from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping

    from kbroker.broker.coordinators.runtime.deadlines import Deadlines
    from kbroker.broker.coordinators.runtime.leadership_check import Proof
    from kbroker.broker.coordinators.runtime.marker import Marker
    from kbroker.broker.coordinators.runtime.result import Now, Writer
    from kbroker.broker.partitions.commit_queue import CommitFuture
    from kbroker.common.clock import Clock
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.turns.steps import Steps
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

    from .administration import GroupPartition
    from .classic.join_rules import Client
    from .classic.result import GroupResult
    from .deadlines import GroupEvent
    from .modern.rules import ModernRules
    from .types import GroupType

# The most uncommitted records in a partition before offset commits are refused. While too few
# replicas are in sync, clients keep retrying, and every attempt would be appended.
UNCOMMITTED_MAX: Final = 100_000

PROOF_RECORD: Final = OffsetRemoved("", "", 0)  # no topic has an empty name
SESSION_POLL_S: Final = 0.1  # while a proof is not committed

log = logging.getLogger("kbroker.groups")


class GroupCoordinator(GroupAdministration):
    """The groups that this broker coordinates."""

    shard_class = GroupShard

    def __init__(
        self,
        *,
        node_id: int,
        config: BrokerConfig,
        clock: Clock,
        rng: random.Random,
        image: MetadataImage,
        ensure_topic: Callable[[str], Awaitable[object]],
        has_session: Callable[[], bool],
    ) -> None:
        """Create the coordinator.

        `ensure_topic(name)` must return once the internal topic is in `image`, or raise
        RequestError. `has_session()` is False if this broker may be fenced without knowing it.
        """
        super().__init__(
            _consumer_offsets(config, image, self.shard_class),
            clock,
            partition_count=config.offsets_topic_num_partitions,
            node_id=node_id,
            image=image,
            ensure_topic=ensure_topic,
        )
        self._config = config
        self._clock = clock
        self._rng = rng
        self.has_session = has_session

    def on_topics_deleted(self, topics: Iterable[tuple[str, bytes]]) -> None:
        """Handle deleted topics, and remove the offsets committed for them."""
        topics = list(topics)
        super().on_topics_deleted(topics)
        self._runtime.decide_in_all(partial(_decide_topics_deleted, dict(topics)))

    # --- members

    def join_group(
        self, request: JoinGroupRequest, client: Client
    ) -> JoinGroupResponse | Coroutine[Any, Any, JoinGroupResponse]:
        """Handle a JoinGroup. The response may wait for the rebalance."""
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
        future: ResponseFuture[JoinGroupResponse] = ResponseFuture()
        member_uuid = "" if request.member_id else _uuid_text(self._rng.getrandbits(128))
        result = partition.shard.decide_join(
            request, client, future, member_uuid, self._runtime.now()
        )
        error = self._runtime.apply(partition, result)
        if result.response is None:
            return future.response or self._wait_parked(partition, future)
        if error is not ErrorCode.NONE:
            return JoinGroupResponse(error_code=error)
        return self._respond(partition, result, JoinGroupResponse)

    def sync_group(
        self, request: SyncGroupRequest
    ) -> SyncGroupResponse | Coroutine[Any, Any, SyncGroupResponse]:
        """Handle a SyncGroup. The response may wait for the leader's assignment."""
        partition = self._partition_of_named(request.group_id)
        if isinstance(partition, ErrorCode):
            return SyncGroupResponse(error_code=partition)
        future: ResponseFuture[SyncGroupResponse] = ResponseFuture()
        result = partition.shard.decide_sync(request, future, self._runtime.now())
        self._runtime.apply(partition, result)
        if result.response is None:
            return future.response or self._wait_parked(partition, future)
        return self._respond(partition, result, SyncGroupResponse)

    def _respond[T](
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

    async def _wait_parked[ParkedT: (JoinGroupResponse, SyncGroupResponse)](
        self, partition: GroupPartition, future: ResponseFuture[ParkedT]
    ) -> ParkedT:
        """Wait for a parked request's response. Only the old coordinator changes it."""
        return await future.wait()

    def _when_settled[T](
        self, partition: GroupPartition, response: T, failed: Callable[[ErrorCode], T]
    ) -> T | Coroutine[Any, Any, T]:
        """Like `_when_committed`, for a response that Kafka's old coordinator sends at once."""
        if not self.waits_for_all_writes:
            return response
        return self._when_committed(partition, response, failed)

    def heartbeat(
        self, request: HeartbeatRequest
    ) -> HeartbeatResponse | Coroutine[Any, Any, HeartbeatResponse]:
        partition = self._partition_of_named(request.group_id)
        if isinstance(partition, ErrorCode):
            # The member cannot be checked while groups are loading, so it may continue.
            is_loading = partition is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
            return HeartbeatResponse(error_code=ErrorCode.NONE if is_loading else partition)
        error = partition.shard.decide_heartbeat(request, self._runtime.now())
        self._runtime.deadlines_changed()
        return self._when_settled(partition, HeartbeatResponse(error_code=error), heartbeat_error)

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
        return self._when_settled(partition, result.response, leave_error)

    def decide_modern[RulesT: ModernRules[Any], T](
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
            result = decide(partition.shard.dispatch.rules(group_type), self._runtime.now())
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
        """Commit offsets, in the transaction of `writer` if given.

        The topics must exist, and have both their names and ids set.
        """
        partition = self._partition(request.group_id)
        if isinstance(partition, ErrorCode):
            return commit_error(request, partition)
        if partition.uncommitted_count >= UNCOMMITTED_MAX:
            return commit_error(request, ErrorCode.COORDINATOR_NOT_AVAILABLE)
        result = partition.shard.decide_commit(request, api_version, self._runtime.now(), writer)
        if isinstance(result, ErrorCode):
            return self._when_settled(
                partition, commit_error(request, result), partial(commit_error, request)
            )
        error = self._runtime.apply(partition, result)
        if error is not ErrorCode.NONE or result.response is None:
            return commit_error(request, error)
        return self._when_committed(
            partition, result.response, partial(self._commit_failed, request)
        )

    def _commit_failed(
        self, request: OffsetCommitRequest, error: ErrorCode
    ) -> OffsetCommitResponse:
        """Build the response to a commit whose records were appended, but not committed."""
        return commit_error(request, error)

    def expect_transactional_commit(self, group_id: str) -> None:
        """Note a TxnOffsetCommit before it is verified. Only the old coordinator acts on it."""

    def refuse_commit(self, request: OffsetCommitRequest, error: ErrorCode) -> OffsetCommitResponse:
        """Build the response to a commit that failed before it reached its group."""
        return commit_error(request, error)

    async def prove_leadership(self, group_ids: list[str], turns: Turns) -> bool:
        """Wait until it is certain that no other broker has taken over the groups served here.

        That takes a proof for each replicated partition, or the return of the broker's session.
        Returns False at the commit timeout, or if this broker resigns meanwhile.
        """
        deadline_s = self._runtime.commit_deadline_s()
        indexes = set(await turns.run(converted(group_ids, self.partition_for)))
        proven: dict[GroupPartition, Proof] = {}
        while proofs := {  # again, since another partition may have been loaded meanwhile
            each: self._runtime.prove(each, PROOF_RECORD)
            for each in self._runtime.loaded_partitions()
            if each.index in indexes and each.replica.is_replicated and each not in proven
        }:
            for partition, proof in proofs.items():
                if not await self._is_proven(partition, proof, deadline_s):
                    return False
            proven.update(proofs)
        return all(each.is_coordinated for each in proven)

    async def _is_proven(self, partition: GroupPartition, proof: Proof, deadline_s: float) -> bool:
        while not self.has_session():
            poll_s = min(trio.current_time() + SESSION_POLL_S, deadline_s)
            if not await self._runtime.wait_committed(partition, proof, poll_s):
                break
            if poll_s == deadline_s or not partition.is_coordinated:
                return False
            await trio.sleep_until(poll_s)  # with too few replicas in sync, a proof fails at once
        return True

    def fetch_offsets(
        self,
        request: OffsetFetchRequestGroup,
        api_version: int,
        *,
        require_stable: bool,
        turns: Turns | None = None,
    ) -> OffsetFetchResponseGroup | Coroutine[Any, Any, OffsetFetchResponseGroup]:
        """Fetch a group's offsets for topics given by name, or all if `topics` is None.

        Some consumers take an error to mean that they have no offset, and skip records. So this
        waits, and may fail, only where Kafka does. A replaced coordinator has old offsets: unless
        this broker `has_session`, call `prove_leadership` first. If the runtime `is_syncing`, call
        its `wait_synced` first.
        """

        def failed(error: ErrorCode) -> OffsetFetchResponseGroup:
            if error is ErrorCode.COORDINATOR_NOT_AVAILABLE:
                # Consumers before Kafka 3.9 do not retry this error here.
                error = ErrorCode.NOT_COORDINATOR
            return fetch_error(request, api_version, error)

        steps = self._fetch_offsets(request, require_stable, failed)
        answer = (turns or Turns()).run_eagerly(steps)
        return _awaited(answer) if type(answer) is CoroutineType else answer  # type: ignore[return-value]

    def _fetch_offsets(
        self,
        request: OffsetFetchRequestGroup,
        require_stable: bool,
        failed: Callable[[ErrorCode], OffsetFetchResponseGroup],
    ) -> Steps[OffsetFetchResponseGroup | Coroutine[Any, Any, OffsetFetchResponseGroup]]:
        partition = self._partition(request.group_id)
        if isinstance(partition, ErrorCode):
            yield
            return failed(partition)
        shard = partition.shard
        if request.topics is None and shard.offsets.has_many(request.group_id):
            yield LARGE_ENTRIES + 1  # at least; the response waits here, before they are copied
            if not partition.is_coordinated:
                return failed(ErrorCode.NOT_COORDINATOR)
        is_latest = require_stable and self.waits_for_all_writes
        response = yield from shard.fetch_offsets(
            request,
            require_stable=require_stable,
            committed_end=LATEST if is_latest else partition.replica.high_watermark,
        )
        if not partition.is_coordinated:
            return failed(ErrorCode.NOT_COORDINATOR)
        return self._when_committed(partition, response, failed) if is_latest else response

    def end_transaction(self, index: int, marker: Marker) -> CommitFuture:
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
        return self._when_settled(partition, result.response, offset_delete_error)

    def _partition_of_named(self, group_id: str) -> GroupPartition | ErrorCode:
        """Return a group's partition, or INVALID_GROUP_ID for the group "".

        That group may only hold offsets, for the sake of old clients.
        """
        return self._partition(group_id) if group_id else ErrorCode.INVALID_GROUP_ID


async def _awaited(coroutine: Coroutine[Any, Any, Any]) -> Any:
    """Wait for steps that take several turns, and for the coroutine that they may end with."""
    answer = await coroutine
    return await answer if type(answer) is CoroutineType else answer


def _consumer_offsets(
    config: BrokerConfig, image: MetadataImage, shard_class: type[GroupShard]
) -> CoordinatedTopic[GroupShard]:
    """Describe __consumer_offsets to the coordinator runtime."""

    def new_shard(index: int, deadlines: Deadlines[GroupEvent]) -> GroupShard:
        return shard_class(index, config, deadlines, image)

    return CoordinatedTopic(
        name=CONSUMER_OFFSETS,
        new_shard=new_shard,
        new_replay=GroupReplay,
        encode=(
            encoding.encode
            if config.release.behaviour.stores_topic_ids_of_offsets
            else encoding.encode_without_topic_id
        ),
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
    """Format 128 random bits as a version 4 UUID, as Java prints it."""
    bits = bits & ~(0xF << 76) | 4 << 76
    bits = bits & ~(3 << 62) | 2 << 62
    text = f"{bits:032x}"
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"
