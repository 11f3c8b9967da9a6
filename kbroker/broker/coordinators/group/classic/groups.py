"""The classic groups of one shard, with the rules that decide about them."""

from typing import TYPE_CHECKING, Any

from kbroker.broker.coordinators.group.deadlines import JoinDue, SessionDue, SyncDue
from kbroker.broker.coordinators.runtime.replaced import Replaced
from kbroker.broker.coordinators.runtime.result import Result
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_groups import DescribedGroup, DescribedGroupMember
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.sync_group import SyncGroupResponse

from .factory import GroupFactory
from .group import GroupState
from .join_rules import JoinRules
from .member_rules import MemberRules
from .rebalance_rules import RebalanceRules
from .result import AssignmentStored, GroupCreated, StaticMemberStored

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.deadlines import GroupEvent
    from kbroker.broker.coordinators.runtime.deadlines import DeadlineOwner, Deadlines
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.config import BrokerConfig

    from .group import ClassicGroup
    from .result import GroupResult, OnCommit


class ClassicGroups:
    """Groups by id, including those that only hold offsets."""

    def __init__(
        self,
        owner: DeadlineOwner,
        config: BrokerConfig,
        deadlines: Deadlines[GroupEvent],
        group_class: type[ClassicGroup],
    ) -> None:
        self.groups: dict[str, ClassicGroup] = {}
        self.replaced: Replaced[str, ClassicGroup] = Replaced()  # of groups that came or went
        self.factory = GroupFactory(owner, group_class)
        self.rebalance_rules = RebalanceRules(config, deadlines)
        self.join_rules = JoinRules(
            self.groups, self.factory, self.rebalance_rules, config, deadlines
        )
        self.member_rules = MemberRules(self.groups, self.rebalance_rules)
        self._config = config
        self._deadlines = deadlines

    def committed_group(self, group_id: str, committed_end: int) -> ClassicGroup | None:
        """Return the live group if the records below `committed_end` say that it exists."""
        return self.replaced.value_at(committed_end, group_id, self.groups.get(group_id))

    def add_empty(self, group_id: str, timestamp_ms: int) -> None:
        """Add a group that only holds offsets."""
        self.groups[group_id] = self.factory.new_group(group_id, GroupState.EMPTY, timestamp_ms)

    def start(
        self, group: ClassicGroup, rebalance_reason: str | None, result: GroupResult[Any]
    ) -> None:
        """Serve a loaded or converted group, and rebalance it if there is a reason."""
        self.groups[group.group_id] = group
        for member in group.members.values():
            self.rebalance_rules.put_off_session(member, result.now)
        if rebalance_reason is not None:
            self.rebalance_rules.prepare(group, rebalance_reason, result)

    def forget(self, group_id: str) -> None:
        """Remove a group, if it exists, and cancel its deadlines."""
        group = self.groups.pop(group_id, None)
        if group is None:
            return
        for deadline in (group.join_due, group.sync_due, *group.pending_joins.values()):
            self._deadlines.cancel(deadline)
        for member in group.members.values():
            self._deadlines.cancel(member.session)

    def fail_waiting(self, group: ClassicGroup, error: ErrorCode, result: GroupResult[Any]) -> None:
        """Respond with an error to every JoinGroup and SyncGroup that is parked."""
        for member in group.members.values():
            response = JoinGroupResponse(member_id=member.member_id, error_code=error)
            self.rebalance_rules.answer_join(group, member, response, result)
            if member.awaiting_sync is not None:
                result.answer(member.awaiting_sync, SyncGroupResponse(error_code=error))
                member.awaiting_sync = None

    def on_deadline(self, event: SessionDue | JoinDue | SyncDue, now: Now) -> GroupResult[None]:
        result: GroupResult[None] = Result(now)
        if (group := self.groups.get(event.group_id)) is not None:
            match event:
                case SessionDue():
                    self.rebalance_rules.session_due(group, event.member_id, result)
                case JoinDue():
                    self.rebalance_rules.join_due(group, result)
                case SyncDue():
                    self.rebalance_rules.sync_due(group, event.generation_id, result)
        return result

    def committed(self, on_commit: OnCommit, now: Now) -> GroupResult[Any]:
        result: GroupResult[Any] = Result(now)
        if self.groups.get(on_commit.group.group_id) is on_commit.group:
            match on_commit:
                case AssignmentStored():
                    self.rebalance_rules.assignment_stored(on_commit, result)
                case StaticMemberStored():
                    self.join_rules.static_member_stored(on_commit, result)
                case GroupCreated():
                    pass
        return result

    def failed(
        self, on_commit: OnCommit, error: ErrorCode, now: Now, *, is_appended: bool
    ) -> GroupResult[Any]:
        """Handle a failed write.

        If the records were not appended, undo the changes made in advance. If they were appended
        but not committed in time, they cannot be relied on.
        """
        result: GroupResult[Any] = Result(now)
        group = on_commit.group
        if self.groups.get(group.group_id) is not group:
            return result
        match on_commit:
            case AssignmentStored():
                self.rebalance_rules.assignment_failed(on_commit, error, result)
            case StaticMemberStored():
                self.join_rules.static_member_failed(
                    on_commit, error, result, is_appended=is_appended
                )
            case GroupCreated() if not is_appended:
                self.forget(group.group_id)
                for member in group.members.values():
                    response = JoinGroupResponse(error_code=error)
                    self.rebalance_rules.answer_join(group, member, response, result)
        return result

    def on_loaded(self, now: Now) -> GroupResult[None]:
        result: GroupResult[None] = Result(now)
        for group in list(self.groups.values()):
            is_too_large = len(group.members) > self._config.group_max_size
            reason = "the group has more members than group.max.size" if is_too_large else None
            self.start(group, reason, result)
        return result

    def on_unloaded(self, now: Now) -> GroupResult[None]:
        result: GroupResult[None] = Result(now)
        for group in list(self.groups.values()):
            self.fail_waiting(group, ErrorCode.NOT_COORDINATOR, result)
            self.forget(group.group_id)
        return result


def describe_group(group: ClassicGroup) -> DescribedGroup:
    protocol = group.protocol_name if group.state is GroupState.STABLE else None
    return DescribedGroup(
        group_id=group.group_id,
        group_state=group.state.value,
        protocol_type=group.protocol_type or "",
        protocol_data=protocol or "",
        members=[
            DescribedGroupMember(
                member_id=member.member_id,
                group_instance_id=member.instance_id,
                client_id=member.client_id,
                client_host=member.client_host,
                member_metadata=b"" if protocol is None else member.metadata(protocol),
                member_assignment=member.assignment,
            )
            for member in group.members.values()
        ],
    )
