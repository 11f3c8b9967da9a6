"""The groups of one partition of __consumer_offsets (Kafka's GroupCoordinatorShard)."""

from functools import partial
from typing import TYPE_CHECKING, Any

from kbroker.broker.coordinators.runtime.deadlines import Deadline
from kbroker.broker.coordinators.runtime.replaced import LATEST
from kbroker.broker.coordinators.runtime.result import REST_AT_ONCE_MAX, Result
from kbroker.common.containment import refusal
from kbroker.common.text import count_text
from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.delete_groups import DeletableGroupResult
from kbroker.wire.messages.describe_groups import DescribedGroup
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.list_groups import ListedGroup
from kbroker.wire.messages.offset_delete import (
    OffsetDeleteResponse,
    OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
)
from kbroker.wire.messages.offset_fetch import OffsetFetchResponseGroup

from .classic.group import ClassicGroup, GroupState
from .classic.groups import ClassicGroups, describe_group
from .committed_offsets import NO_PRODUCER, CommittedOffsets
from .deadlines import CleanupDue, SessionDue, TimerDue
from .dispatch import ModernDispatch
from .modern.change import Change
from .modern.groups import ModernGroups
from .modern.timers import SESSION, Timers
from .records import (
    NO_TIMESTAMP,
    GroupRemoved,
    GroupStored,
    ModernRecord,
    OffsetRemoved,
    OffsetStored,
)
from .types import CONSUMER

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kbroker.broker.coordinators.runtime.deadlines import Deadlines
    from kbroker.broker.coordinators.runtime.result import Now, Parked, Writer
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.turns.steps import Steps
    from kbroker.wire.messages.heartbeat import HeartbeatRequest
    from kbroker.wire.messages.join_group import JoinGroupRequest
    from kbroker.wire.messages.leave_group import (
        LeaveGroupRequest,
        LeaveGroupResponse,
        MemberIdentity,
    )
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
    from kbroker.wire.messages.offset_delete import OffsetDeleteRequest
    from kbroker.wire.messages.offset_fetch import (
        OffsetFetchRequestGroup,
    )
    from kbroker.wire.messages.sync_group import SyncGroupRequest, SyncGroupResponse

    from .classic.join_rules import Client
    from .classic.result import GroupResult, OnCommit
    from .consumer.classic_members import ClassicMembers
    from .deadlines import GroupEvent
    from .modern.group import AnyGroup
    from .records import Record

GROUP_TYPE = "classic"
VERSION_WITH_GROUP_NOT_FOUND_ON_COMMIT = 9
VERSION_WITH_GROUP_NOT_FOUND_IN_TRANSACTIONS = 6  # of TxnOffsetCommit
VERSION_WITH_STALE_EPOCH_IN_TRANSACTIONS = 6
VERSION_WITH_GROUP_NOT_FOUND_ON_DESCRIBE = 6

# Cleanups are staggered: each may block requests for many milliseconds, and partitions are often
# loaded together.
CLEANUPS_APART_MS = 100


class GroupShard:
    """Routes decisions to the parts that make them, and records to what they change."""

    classic_group_class = ClassicGroup

    def __init__(
        self,
        index: int,
        config: BrokerConfig,
        deadlines: Deadlines[GroupEvent],
        image: MetadataImage,
    ) -> None:
        self.index = index  # of the partition
        self._classic = ClassicGroups(self, config, deadlines, self.classic_group_class)
        self.groups = self._classic.groups  # the classic ones
        self.modern = ModernGroups(config, image, self._classic, Timers(self, deadlines))
        self.dispatch = ModernDispatch(self.modern)
        self.offsets = CommittedOffsets(config, partial(_topic_id, image))
        self._config = config
        self._deadlines = deadlines
        self._cleanup: Deadline[GroupEvent] = Deadline(self, CleanupDue())

    def group(self, group_id: str) -> ClassicGroup | AnyGroup | None:
        """Return the group of any type that has this id."""
        return self.groups.get(group_id) or self.modern.groups.get(group_id)

    # --- members of the classic protocol

    def decide_join(
        self,
        request: JoinGroupRequest,
        client: Client,
        parked: Parked[JoinGroupResponse],
        member_uuid: str,
        now: Now,
    ) -> GroupResult[JoinGroupResponse]:
        if members := self._classic_members(request.group_id):
            return members.decide_join(request, client, member_uuid, now)
        other = self.modern.groups.get(request.group_id)
        if other and not (other.is_empty and self.dispatch.rules_of(other).yields_to_classic):
            return Result(now, JoinGroupResponse(error_code=ErrorCode.INCONSISTENT_GROUP_PROTOCOL))
        result = self._classic.join_rules.decide(request, client, parked, member_uuid, now)
        if other and result.records:
            result.records[:0] = other.tombstones()
        return result

    def decide_sync(
        self, request: SyncGroupRequest, parked: Parked[SyncGroupResponse], now: Now
    ) -> GroupResult[SyncGroupResponse]:
        if members := self._classic_members(request.group_id):
            return members.decide_sync(request, now)
        return self._classic.member_rules.decide_sync(request, parked, now)

    def decide_heartbeat(self, request: HeartbeatRequest, now: Now) -> ErrorCode:
        if members := self._classic_members(request.group_id):
            return members.decide_heartbeat(request, now)
        return self._classic.member_rules.decide_heartbeat(request, now)

    def decide_leave(
        self, request: LeaveGroupRequest, identities: list[MemberIdentity], now: Now
    ) -> GroupResult[LeaveGroupResponse]:
        if members := self._classic_members(request.group_id):
            return members.decide_leave(request.group_id, identities, now)
        return self._classic.member_rules.decide_leave(request, identities, now)

    def _classic_members(self, group_id: str) -> ClassicMembers | None:
        """Return the rules for classic requests if the group is a consumer group with members."""
        group = self.modern.groups.get(group_id)
        if group is None or CONSUMER.name != group.TYPE_NAME or group.is_empty:
            return None
        return self.dispatch.classic_members

    # --- offsets

    def decide_commit(
        self, request: OffsetCommitRequest, api_version: int, now: Now, writer: Writer | None = None
    ) -> GroupResult[OffsetCommitResponse] | ErrorCode:
        """Decide an offset commit, or return an error code if the group refuses all of it.

        With a `writer`, the offsets are part of its transaction, and `api_version` is that of
        TxnOffsetCommit.
        """
        result = self._decide_commit(request, api_version, now, is_transactional=writer is not None)
        if writer is not None and not isinstance(result, ErrorCode):
            result.writer = writer
        return result

    def _decide_commit(
        self, request: OffsetCommitRequest, api_version: int, now: Now, *, is_transactional: bool
    ) -> GroupResult[OffsetCommitResponse] | ErrorCode:
        group = self.group(request.group_id)
        if group is None:
            if request.generation_id_or_member_epoch >= 0:
                if api_version >= (
                    VERSION_WITH_GROUP_NOT_FOUND_IN_TRANSACTIONS
                    if is_transactional
                    else VERSION_WITH_GROUP_NOT_FOUND_ON_COMMIT
                ):
                    return ErrorCode.GROUP_ID_NOT_FOUND
                return ErrorCode.ILLEGAL_GENERATION
            # An admin client, or a consumer with a manual assignment. Replay creates a group that
            # only holds offsets.
            return self.offsets.decide_commit(request, now)
        if not isinstance(group, ClassicGroup):
            error = self.dispatch.rules_of(group).validate_commit(
                group, request, api_version, is_transactional=is_transactional
            )
            is_old = is_transactional and api_version < VERSION_WITH_STALE_EPOCH_IN_TRANSACTIONS
            if is_old and error is ErrorCode.STALE_MEMBER_EPOCH:
                return ErrorCode.ILLEGAL_GENERATION
            return self.offsets.decide_commit(request, now) if error is ErrorCode.NONE else error
        error = group.validate_offset_commit(request, is_transactional=is_transactional)
        if error is not ErrorCode.NONE:
            return error
        if not is_transactional and group.state in (
            GroupState.STABLE,
            GroupState.PREPARING_REBALANCE,
        ):
            self._classic.rebalance_rules.put_off_session(group.members[request.member_id], now)
        return self.offsets.decide_commit(request, now)

    def fetch_offsets(
        self,
        request: OffsetFetchRequestGroup,
        *,
        require_stable: bool,
        committed_end: int = LATEST,
    ) -> Steps[OffsetFetchResponseGroup]:
        """Fetch offsets as of `committed_end`. An unknown group has none, which is no error."""
        group_id, topics = request.group_id, request.topics
        if group := self.modern.committed_group(group_id, committed_end):
            error = self.dispatch.rules_of(group).validate_fetch(group, request)
            if error is not ErrorCode.NONE:
                return OffsetFetchResponseGroup(group_id=group_id, error_code=error)
        return (
            yield from self.offsets.fetch(
                group_id, topics, require_stable=require_stable, committed_end=committed_end
            )
        )

    def decide_delete_offsets(
        self, request: OffsetDeleteRequest, now: Now
    ) -> GroupResult[OffsetDeleteResponse]:
        result: GroupResult[OffsetDeleteResponse] = Result(now)
        group = self.group(request.group_id)
        if group is None or not _commits_offsets(group):
            result.response = OffsetDeleteResponse(error_code=ErrorCode.GROUP_ID_NOT_FOUND)
            return result
        if isinstance(group, ClassicGroup) and not (group.is_empty or group.uses_consumer_protocol):
            # The subscriptions of such members are unknown.
            result.response = OffsetDeleteResponse(error_code=ErrorCode.NON_EMPTY_GROUP)
            return result
        topics = []
        for topic in request.topics:
            error = ErrorCode.NONE
            try:
                if group.is_subscribed_to(topic.name):
                    error = ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC
            except Exception as failure:
                error = refusal(failure, f"OffsetDelete of {topic.name}").code
            partitions = []
            for partition in topic.partitions:
                index = partition.partition_index
                code = error
                try:
                    removal = self.offsets.removal(request.group_id, topic.name, index)
                    if error is ErrorCode.NONE and removal is not None:
                        result.records.append(removal)
                except Exception as failure:
                    code = refusal(failure, f"OffsetDelete of {topic.name}-{index}").code
                partitions.append(
                    OffsetDeleteResponsePartition(partition_index=index, error_code=code)
                )
            topics.append(OffsetDeleteResponseTopic(name=topic.name, partitions=partitions))
        result.response = OffsetDeleteResponse(topics=topics)
        return result

    # --- administration

    def describe(
        self, group_id: str, api_version: int, *, committed_end: int = LATEST
    ) -> DescribedGroup:
        """Describe a group if it exists as of `committed_end`.

        As in Kafka, its members' state is reported even before its record is committed.
        """
        group = self._classic.committed_group(group_id, committed_end)
        other = self.modern.committed_group(group_id, committed_end)
        if group is None or other is not None:
            described = DescribedGroup(group_id=group_id, group_state=GroupState.DEAD.value)
            if api_version >= VERSION_WITH_GROUP_NOT_FOUND_ON_DESCRIBE:
                described.error_code = ErrorCode.GROUP_ID_NOT_FOUND
                problem = "not found" if other is None else "is not a classic group"
                described.error_message = f"Group {group_id} {problem}."
            return described
        return describe_group(group)

    @property
    def group_count(self) -> int:
        return len(self.groups) + len(self.modern.groups)

    def group_ids(self, committed_end: int) -> list[str]:
        """Return the ids of all groups that exist now or as of `committed_end`, each once."""
        classic, modern = self.groups, self.modern.groups
        changed = dict(self._classic.replaced.since(committed_end))
        changed |= self.modern.changed_ids(committed_end)
        gone = [each for each in changed if each not in classic and each not in modern]
        return [*classic, *modern, *gone]

    def list_groups(
        self,
        states: set[str],
        types: set[str],
        *,
        committed_end: int = LATEST,
        ids: list[str] | None = None,
    ) -> list[ListedGroup]:
        """List the groups, of `ids` or of all, that match the lower-case filters.

        An empty filter matches all.
        """
        if "not_ready" in states:  # Kafka's spelling of NotReady in this filter
            states = states | {"notready"}
        earlier = dict(self._classic.replaced.since(committed_end))
        changed = self.modern.changed_ids(committed_end)
        listed = []
        for group_id in self.group_ids(committed_end) if ids is None else ids:
            other = self.modern.groups.get(group_id)
            if group_id in changed:
                other = self.modern.committed_group(group_id, committed_end)
            if other is not None:
                type_name, protocol, state = other.TYPE_NAME, other.TYPE_NAME, other.state_name
            elif (group := earlier.get(group_id, self.groups.get(group_id))) is not None:
                type_name, protocol, state = GROUP_TYPE, group.protocol_type or "", group.state_name
            else:
                continue
            if (not states or state.lower() in states) and (not types or type_name in types):
                listed.append(
                    ListedGroup(
                        group_id=group_id,
                        protocol_type=protocol,
                        group_state=state,
                        group_type=type_name,
                    )
                )
        return listed

    def decide_delete_groups(
        self, group_ids: list[str], now: Now
    ) -> GroupResult[list[DeletableGroupResult]]:
        result: GroupResult[list[DeletableGroupResult]] = Result(now)
        result.response = []
        for group_id in group_ids:
            error = ErrorCode.NONE
            try:
                group = self.group(group_id)
                if group is None:
                    error = ErrorCode.GROUP_ID_NOT_FOUND
                elif not group.is_empty:
                    error = ErrorCode.NON_EMPTY_GROUP
                else:
                    result.records += [*self.offsets.removals(group_id), *_tombstones(group)]
            except Exception as failure:
                error = refusal(failure, f"DeleteGroups of {group_id!r}").code
            result.response.append(DeletableGroupResult(group_id=group_id, error_code=error))
        return result

    def decide_topics_deleted(self, deleted: Mapping[str, bytes], now: Now) -> GroupResult[None]:
        """Remove the offsets of deleted topics. `deleted` maps their names to their ids."""
        return Result(now, rest=self.offsets.removals_of_topics(deleted))

    # --- time

    def on_deadline(self, event: GroupEvent, now: Now) -> GroupResult[None]:
        match event:
            case CleanupDue():
                self._schedule_cleanup(now)
                return Result(now, rest=self._expired(now))
            case TimerDue():
                return self.dispatch.on_timer(event, now)
            case SessionDue(group_id, member) if self.modern.timers.is_set(
                group_id, member, SESSION
            ):
                return self.dispatch.on_timer(TimerDue(group_id, member, SESSION), now)
            case _:
                return self._classic.on_deadline(event, now)

    def _expired(self, now: Now) -> Iterator[list[Record]]:
        """Yield tombstones for expired offsets, and for empty groups left without offsets."""
        for group_id in [*self.groups, *self.modern.groups]:
            has_more = True
            while has_more and (group := self.group(group_id)) is not None:
                removals, is_all = self.offsets.expired(group, now.wall_ms)
                has_more = len(removals) == REST_AT_ONCE_MAX
                records: list[Record] = [*removals]
                if is_all and _commits_offsets(group) and group.is_empty:
                    records += _tombstones(group)
                yield records

    def _schedule_cleanup(self, now: Now, later_ms: int = 0) -> None:
        interval_ms = self._config.offsets_retention_check_interval_ms
        self._deadlines.set(self._cleanup, now.timer_ms + interval_ms + later_ms)

    # --- outcomes of writes

    def committed(self, on_commit: OnCommit, now: Now) -> GroupResult[Any]:
        return self._classic.committed(on_commit, now)

    def failed(
        self, on_commit: OnCommit, error: ErrorCode, now: Now, *, is_appended: bool
    ) -> GroupResult[Any]:
        return self._classic.failed(on_commit, error, now, is_appended=is_appended)

    # --- the log

    def replay_written(
        self, result: GroupResult[Any], first_offset: int, committed_end: int
    ) -> None:
        """Apply a decision's records, except GroupStored.

        A live group is ahead of its own record, since it also tracks parked requests.
        """
        producer_id = NO_PRODUCER if result.writer is None else result.writer.producer_id
        for offset, record in enumerate(result.records, first_offset):
            if offset >= committed_end:
                self._note_uncommitted(record, offset, committed_end, producer_id)
            if not isinstance(record, GroupStored):
                self.replay(record, offset, producer_id)
        for record in result.records:
            if isinstance(record, ModernRecord):
                self.dispatch.update_timers(record, result.now)
        if isinstance(result, Change):
            result.run_effects()

    def _note_uncommitted(
        self, record: Record, offset: int, committed_end: int, producer_id: int
    ) -> None:
        match record:
            case OffsetStored() | OffsetRemoved():
                if producer_id == NO_PRODUCER:
                    place = (record.group_id, record.topic, record.partition)
                    self.offsets.keep_replaced(place, offset, committed_end)
                is_change = self.group(record.group_id) is None
            case GroupStored():
                is_change = record.value.generation == 0  # only a new group writes that
            case GroupRemoved():
                is_change = True
            case ModernRecord():
                self.modern.keep_replaced(record, offset, committed_end)
                is_change = False
        if is_change:
            # A new group that stores itself is live already.
            is_new = isinstance(record, GroupStored)
            before = None if is_new else self.groups.get(record.group_id)
            self._classic.replaced.keep(record.group_id, before, offset, committed_end)

    def replay(self, record: Record, record_offset: int, producer_id: int = NO_PRODUCER) -> None:
        """Apply a record that is in the log."""
        group_id = record.group_id
        if isinstance(record, OffsetStored):
            if group_id not in self.groups and group_id not in self.modern.groups:
                self._classic.add_empty(group_id, record.value.commit_timestamp_ms)
            self.offsets.replay_stored(record, record_offset, producer_id)
        elif isinstance(record, ModernRecord):
            self.dispatch.replay(record)
            if record.value is None:
                self._keep_offsets(group_id)
        elif isinstance(record, OffsetRemoved):
            self.offsets.replay_removed(record)
        elif isinstance(record, GroupStored):
            self.modern.groups.pop(group_id, None)
            self.groups[group_id] = self._classic.factory.from_record(record)
        else:
            self._classic.forget(group_id)
            self._keep_offsets(group_id)

    def _keep_offsets(self, group_id: str) -> None:
        """Keep a holder for the offsets of a group that was deleted only to change its type."""
        if self.group(group_id) is None and self.offsets.removals(group_id):
            self._classic.add_empty(group_id, NO_TIMESTAMP)

    def end_transaction(
        self, producer_id: int, *, is_commit: bool, offset: int = 0, committed_end: int = LATEST
    ) -> None:
        """Apply the marker at `offset`. Records below `committed_end` are committed."""
        self.offsets.end_transaction(
            producer_id, is_commit=is_commit, marker_offset=offset, committed_end=committed_end
        )

    # --- lifecycle

    def summary(self) -> str:
        return count_text(len(self.groups) + len(self.modern.groups), "group")

    def on_loaded(self, now: Now) -> GroupResult[None]:
        """Start the sessions of all members, now that the whole log is replayed."""
        self.dispatch.on_loaded(now)
        self._schedule_cleanup(now, self.index * CLEANUPS_APART_MS)
        return self._classic.on_loaded(now)

    def on_unloaded(self, now: Now) -> GroupResult[None]:
        """Cancel all deadlines, and send waiting clients to the next coordinator."""
        self.modern.timers.cancel_all()
        self.modern.groups.clear()
        self._deadlines.cancel(self._cleanup)
        return self._classic.on_unloaded(now)


def _commits_offsets(group: ClassicGroup | AnyGroup) -> bool:
    return isinstance(group, ClassicGroup) or group.COMMITS_OFFSETS


def _tombstones(group: ClassicGroup | AnyGroup) -> list[Record]:
    if isinstance(group, ClassicGroup):
        return [GroupRemoved(group.group_id)]
    return [*group.tombstones()]


def _topic_id(image: MetadataImage, name: str) -> bytes:
    topic = image.topics.get(name)
    return ZERO_UUID if topic is None else topic.topic_id
