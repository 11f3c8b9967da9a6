"""The decisions about streams groups: heartbeats, departures, timers and offset requests."""

from typing import TYPE_CHECKING, Any

from kbroker.broker.coordinators.group.modern import membership, offset_checks
from kbroker.broker.coordinators.group.modern.change import Change
from kbroker.broker.coordinators.group.modern.group import JOIN_EPOCH, STATIC_LEAVE_EPOCH
from kbroker.broker.coordinators.group.modern.rules import ModernRules
from kbroker.wire.messages.streams_group_heartbeat import StreamsGroupHeartbeatResponse

from .description import describe_group
from .group import CURRENT, StreamsGroup
from .heartbeat import Heartbeat
from .reconciliation import assignment_epochs, suspend
from .targets import INITIAL_DELAY, LARGE_ASSIGNMENT, update_targets
from .validation import check_heartbeat, check_size

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.coordinators.group.classic.join_rules import Client
    from kbroker.broker.coordinators.group.deadlines import TimerDue
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.wire.errors import ErrorCode
    from kbroker.wire.messages.create_topics import CreatableTopic
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest
    from kbroker.wire.messages.offset_fetch import OffsetFetchRequestGroup
    from kbroker.wire.messages.streams_group_describe import DescribedGroup
    from kbroker.wire.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest


class StreamsRules(ModernRules[StreamsGroup]):
    """The decisions about the streams groups of one shard."""

    group_class = StreamsGroup
    check_heartbeat = staticmethod(check_heartbeat)
    check_size = staticmethod(check_size)

    def describe(self, group_id: str, committed_end: int) -> DescribedGroup:
        group, latest = (
            self.find_committed(group_id, committed_end),
            self.modern.groups.get(group_id),
        )
        return describe_group(group, latest if isinstance(latest, StreamsGroup) else group)

    def decide_heartbeat(
        self,
        request: StreamsGroupHeartbeatRequest,
        client: Client,
        on_missing: Callable[[list[CreatableTopic]], object],
        now: Now,
    ) -> Change[StreamsGroup]:
        """Decide on a heartbeat that has passed `check_heartbeat`.

        `on_missing` receives the internal topics that the caller should create.
        """
        if request.member_epoch < JOIN_EPOCH:
            return self._leave(request, now)
        if request.member_epoch == JOIN_EPOCH:
            change = self.begin_join(request.group_id, now)
        else:
            change = Change(self.find(request.group_id, "Streams group"), now)
        with change:
            on_missing(Heartbeat(self, change, request).decide(client).missing)
        return change

    def _leave(self, request: StreamsGroupHeartbeatRequest, now: Now) -> Change[StreamsGroup]:
        group, member_id = self.find(request.group_id), request.member_id
        membership.check_member(group, member_id, request.instance_id)
        if request.member_epoch == STATIC_LEAVE_EPOCH:
            with Change(group, now) as change:
                change.write(CURRENT, member_id, suspend(group.current(member_id)))
        else:
            change = self.fence(group, [member_id], "it has left", now)

        def request_shutdown() -> None:
            if group.members and group.shutdown_requester is None:
                group.shutdown_requester = member_id

        if request.shutdown_application:
            change.after_write(request_shutdown)
        change.response = StreamsGroupHeartbeatResponse(
            member_id=member_id, member_epoch=request.member_epoch
        )
        return change

    def bump_epoch(self, change: Change[StreamsGroup]) -> None:
        # The hash belongs to the layout, which only a heartbeat refreshes.
        group = change.group
        self.write_epoch(change, group.epoch + 1, metadata_hash=group.metadata_hash)

    def on_members_removed(self, change: Change[StreamsGroup]) -> None:
        super().on_members_removed(change)
        group = change.group

        def forget() -> None:
            group.progress = {k: v for k, v in group.progress.items() if k in group.members}
            if group.is_empty:
                group.shutdown_requester = None

        change.after_write(forget)

    def revocation_timeout_ms(self, group: StreamsGroup, member_id: str) -> int | None:
        current = group.current(member_id)
        if current.active_tasks_pending_revocation or current.standby_tasks_pending_revocation:
            return group.members[member_id].rebalance_timeout_ms
        return None

    def on_timer(self, group: StreamsGroup, due: TimerDue, now: Now) -> Change[Any]:
        if due.name not in (INITIAL_DELAY, LARGE_ASSIGNMENT):
            return super().on_timer(group, due, now)
        with Change(group, now) as change:
            if group.members and group.layout and self.is_assignment_due(group, now):
                update_targets(self, change, group.layout, group.progress)
        return change

    def validate_commit(
        self,
        group: StreamsGroup,
        request: OffsetCommitRequest,
        api_version: int,
        *,
        is_transactional: bool,
    ) -> ErrorCode:
        def has_held_since(epoch: int) -> bool:
            epochs = assignment_epochs(group.current(request.member_id))
            held = {task for task, since in epochs.items() if since <= epoch}
            return all(
                (group.readers.get(topic.name), partition.partition_index) in held
                for topic in request.topics
                for partition in topic.partitions
            )

        return offset_checks.validate_commit(
            group, request, api_version, has_held_since, is_transactional=is_transactional
        )

    def validate_fetch(self, group: StreamsGroup, request: OffsetFetchRequestGroup) -> ErrorCode:
        return offset_checks.validate_fetch(group, request)
