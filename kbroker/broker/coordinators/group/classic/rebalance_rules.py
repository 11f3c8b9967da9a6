"""How a classic group gets from one generation to the next (Kafka's GroupMetadataManager, classic
part).

PREPARING_REBALANCE collects JoinGroups until everybody is there or time is over;
COMPLETING_REBALANCE waits for the leader's assignment; STABLE comes when that is in the log.
"""

import logging
from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.group.deadlines import SyncDue
from kbroker.broker.coordinators.group.records import GroupStored
from kbroker.common.events import note_event
from kbroker.common.text import count_text
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.sync_group import SyncGroupResponse
from kbroker.wire.records.group_metadata_value import GroupMetadataValue, MemberMetadata

from .group import GroupState

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.deadlines import GroupEvent
    from kbroker.broker.coordinators.runtime.deadlines import Deadlines
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.config import BrokerConfig

    from .group import ClassicGroup
    from .member import Member
    from .result import AssignmentStored, GroupResult

log = logging.getLogger("kbroker.groups")

# A new member cannot send heartbeats before it knows its id, and nobody sees its connection break
# while its JoinGroup is parked: it must ask again after this long (GroupMetadataManager).
NEW_MEMBER_JOIN_TIMEOUT_MS: Final = 5 * 60 * 1000


class RebalanceRules:
    """The rebalance logic. The state is in the groups themselves."""

    def __init__(self, config: BrokerConfig, deadlines: Deadlines[GroupEvent]) -> None:
        self._config = config
        self._deadlines = deadlines

    def put_off_session(self, member: Member, now: Now) -> None:
        """Restart a member's session timeout."""
        self._deadlines.set(member.session, now.timer_ms + member.session_timeout_ms)

    def remove(self, group: ClassicGroup, member_id: str) -> None:
        """Remove a member or pending member, and cancel its deadlines."""
        pending = group.pending_joins.get(member_id)
        if pending is not None:
            self._deadlines.cancel(pending)
        member = group.remove(member_id)
        if member is not None:
            self._deadlines.cancel(member.session)

    # --- the join phase

    def prepare_or_complete(
        self, group: ClassicGroup, reason: str, result: GroupResult[Any]
    ) -> None:
        """Start a rebalance after a change, or try to complete the one being prepared."""
        if group.can_rebalance:
            self.prepare(group, reason, result)
        else:
            self.maybe_complete_join(group, result)

    def prepare(self, group: ClassicGroup, reason: str, result: GroupResult[Any]) -> None:
        """Start a rebalance. An empty group's first one is delayed, so that more can join."""
        if group.state is GroupState.COMPLETING_REBALANCE:
            self._reset_assignment(group, ErrorCode.REBALANCE_IN_PROGRESS, result)
        group.pending_syncs.clear()
        self._deadlines.cancel(group.sync_due)
        is_initial = group.state is GroupState.EMPTY
        group.initial_delay = None
        if is_initial:
            delay_ms = self._config.group_initial_rebalance_delay_ms
            group.initial_delay = (delay_ms, max(group.rebalance_timeout_ms - delay_ms, 0))
            self._deadlines.set(group.join_due, result.now.timer_ms + delay_ms)
        group.transition(GroupState.PREPARING_REBALANCE, result.now.wall_ms)
        log.info(
            "group %s: rebalancing after generation %d: %s",
            group.group_id,
            group.generation_id,
            reason,
        )
        if is_initial:
            return
        if group.has_all_joined:
            self.complete_join(group, result)
        else:
            self._reschedule_join(group, result.now)

    def maybe_complete_join(self, group: ClassicGroup, result: GroupResult[Any]) -> None:
        """Complete the join phase if all have joined, unless it is an initial rebalance."""
        if (
            group.state is GroupState.PREPARING_REBALANCE
            and group.previous_state is not GroupState.EMPTY
            and group.has_all_joined
        ):
            self.complete_join(group, result)

    def complete_join(self, group: ClassicGroup, result: GroupResult[Any]) -> None:
        """End the join phase, removing the dynamic members that have not rejoined."""
        now = result.now
        self._deadlines.cancel(group.join_due)
        group.initial_delay = None
        missing = [
            member
            for member in group.members.values()
            if member.awaiting_join is None and member.instance_id is None
        ]
        for member in missing:
            self.remove(group, member.member_id)
        if missing:
            names = ", ".join(member.member_id for member in missing)
            log.info("group %s: removed members who did not rejoin: %s", group.group_id, names)
            note_event("timeout", f"{names} did not rejoin in time", group=group.group_id)

        if not group.elect_joined_leader() and group.members:
            # Only static members remain, and none has rejoined. Wait for their sessions to expire.
            log.warning("group %s: no member rejoined", group.group_id)
            self._reschedule_join(group, now)
            return
        group.next_generation(now.wall_ms)
        if group.state is GroupState.EMPTY:
            log.info(
                "group %s: became empty with generation %d", group.group_id, group.generation_id
            )
            result.records.append(group_record(group, {}))
            return
        log.info(
            "group %s: generation %d has %s",
            group.group_id,
            group.generation_id,
            count_text(len(group.members), "member"),
        )
        for member in group.members.values():
            is_leader = member.member_id == group.leader_id
            self.answer_join(
                group,
                member,
                join_response(group, member.member_id, with_members=is_leader),
                result,
            )
            self.put_off_session(member, now)
            member.is_new = False
            group.pending_syncs.add(member.member_id)
        group.sync_due.event = SyncDue(group.group_id, group.generation_id)
        self._deadlines.set(group.sync_due, now.timer_ms + group.rebalance_timeout_ms)

    def _reschedule_join(self, group: ClassicGroup, now: Now) -> None:
        # At least 1 ms: a rebalance timeout of 0 must not turn this into a busy loop.
        self._deadlines.set(group.join_due, now.timer_ms + max(group.rebalance_timeout_ms, 1))

    def answer_join(
        self,
        group: ClassicGroup,
        member: Member,
        response: JoinGroupResponse,
        result: GroupResult[Any],
    ) -> None:
        """Respond to a member's parked JoinGroup, if it has one."""
        if member.awaiting_join is not None:
            result.answer(member.awaiting_join, response)
            group.park_join(member, None)

    def answer_removed(self, group: ClassicGroup, member: Member, result: GroupResult[Any]) -> None:
        """Fail the parked requests of a member being removed, so that it rejoins if alive."""
        self.answer_join(
            group, member, JoinGroupResponse(error_code=ErrorCode.UNKNOWN_MEMBER_ID), result
        )
        if member.awaiting_sync is not None:
            # Kafka never responds to this request.
            gone = SyncGroupResponse(error_code=ErrorCode.UNKNOWN_MEMBER_ID)
            result.answer(member.awaiting_sync, gone)
            member.awaiting_sync = None

    # --- the sync phase

    def assignment_stored(self, stored: AssignmentStored, result: GroupResult[Any]) -> None:
        """Distribute a committed assignment, unless another rebalance has superseded it."""
        group = stored.group
        if not _still_completing(stored):
            return
        for member in group.members.values():
            member.assignment = stored.assignment.get(member.member_id, b"")
        self._propagate(group, ErrorCode.NONE, result)
        group.transition(GroupState.STABLE, result.now.wall_ms)

    def assignment_failed(
        self, stored: AssignmentStored, error: ErrorCode, result: GroupResult[Any]
    ) -> None:
        if not _still_completing(stored):
            return
        self._reset_assignment(stored.group, error, result)
        reason = f"the assignment could not be stored: {error.name}"
        self.prepare_or_complete(stored.group, reason, result)

    def _reset_assignment(
        self, group: ClassicGroup, error: ErrorCode, result: GroupResult[Any]
    ) -> None:
        for member in group.members.values():
            member.assignment = b""
        self._propagate(group, error, result)

    def _propagate(self, group: ClassicGroup, error: ErrorCode, result: GroupResult[Any]) -> None:
        """Respond to every parked SyncGroup, and restart those members' sessions.

        The sessions may have run out during the wait.
        """
        for member in group.members.values():
            if member.awaiting_sync is None:
                continue
            result.answer(
                member.awaiting_sync,
                sync_response(group, member)
                if error is ErrorCode.NONE
                else SyncGroupResponse(error_code=error),
            )
            member.awaiting_sync = None
            self.put_off_session(member, result.now)

    def note_synced(self, group: ClassicGroup, member_id: str) -> None:
        """Note a member's SyncGroup, and cancel the sync deadline after the last one."""
        group.pending_syncs.discard(member_id)
        if not group.pending_syncs:
            self._deadlines.cancel(group.sync_due)

    # --- time

    def session_due(self, group: ClassicGroup, member_id: str, result: GroupResult[Any]) -> None:
        if member_id in group.pending_joins:
            log.info(
                "group %s: %s did not rejoin with its new member id", group.group_id, member_id
            )
            self.remove(group, member_id)
            if group.state is GroupState.PREPARING_REBALANCE and group.has_all_joined:
                self.complete_join(group, result)
            return
        member = group.members.get(member_id)
        if member is None or member.has_satisfied_heartbeat:
            return
        log.info("group %s: the session of %s has expired", group.group_id, member_id)
        note_event("timeout", f"the session of {member_id} expired", group=group.group_id)
        self.answer_removed(group, member, result)
        self.remove(group, member_id)
        if group.state in (GroupState.STABLE, GroupState.COMPLETING_REBALANCE):
            self.prepare_or_complete(group, f"the session of {member_id} has expired", result)
        elif group.state is GroupState.PREPARING_REBALANCE and group.has_all_joined:
            self.complete_join(group, result)

    def join_due(self, group: ClassicGroup, result: GroupResult[Any]) -> None:
        if group.initial_delay is not None:
            delay_ms, remaining_ms = group.initial_delay
            if group.new_member_added and remaining_ms != 0:
                group.new_member_added = False
                next_delay_ms = min(self._config.group_initial_rebalance_delay_ms, remaining_ms)
                group.initial_delay = (next_delay_ms, max(remaining_ms - delay_ms, 0))
                self._deadlines.set(group.join_due, result.now.timer_ms + next_delay_ms)
                return
        if group.state is GroupState.PREPARING_REBALANCE:
            self.complete_join(group, result)

    def sync_due(self, group: ClassicGroup, generation_id: int, result: GroupResult[Any]) -> None:
        if (
            group.generation_id != generation_id
            or group.state not in (GroupState.COMPLETING_REBALANCE, GroupState.STABLE)
            or not group.pending_syncs
        ):
            return
        late = sorted(group.pending_syncs)
        for member_id in late:
            self.remove(group, member_id)
        self.prepare(group, f"no SyncGroup from {', '.join(late)}", result)


def _still_completing(stored: AssignmentStored) -> bool:
    group = stored.group
    return (
        group.state is GroupState.COMPLETING_REBALANCE
        and group.generation_id == stored.generation_id
    )


def join_response(group: ClassicGroup, member_id: str, *, with_members: bool) -> JoinGroupResponse:
    """Build a member's JoinGroup response for the current generation."""
    return JoinGroupResponse(
        members=group.joined_members() if with_members else [],
        member_id=member_id,
        generation_id=group.generation_id,
        protocol_name=group.protocol_name,
        protocol_type=group.protocol_type,
        leader=group.leader_id or "",
        error_code=ErrorCode.NONE,
    )


def sync_response(group: ClassicGroup, member: Member) -> SyncGroupResponse:
    """Build the SyncGroup response with a member's current assignment."""
    return SyncGroupResponse(
        protocol_type=group.protocol_type,
        protocol_name=group.protocol_name,
        assignment=member.assignment,
        error_code=ErrorCode.NONE,
    )


def group_record(group: ClassicGroup, assignment: dict[str, bytes]) -> GroupStored:
    """Build the record of a group's current generation with this assignment."""
    protocol = group.protocol_name
    assert protocol is not None or not group.members
    return GroupStored(
        group.group_id,
        GroupMetadataValue(
            protocol_type=group.protocol_type or "",
            generation=group.generation_id,
            protocol=protocol,
            leader=group.leader_id,
            current_state_timestamp=group.state_timestamp_ms,
            members=[
                MemberMetadata(
                    member_id=member.member_id,
                    group_instance_id=member.instance_id,
                    client_id=member.client_id,
                    client_host=member.client_host,
                    rebalance_timeout=member.rebalance_timeout_ms,
                    session_timeout=member.session_timeout_ms,
                    subscription=member.metadata(protocol or ""),
                    assignment=assignment[member.member_id],
                )
                for member in group.members.values()
            ],
        ),
    )


def empty_group_record(group: ClassicGroup) -> GroupStored:
    """Build the record of a newly created group."""
    return GroupStored(
        group.group_id,
        GroupMetadataValue(
            protocol_type="",
            generation=0,
            protocol=None,
            leader=None,
            current_state_timestamp=group.state_timestamp_ms,
        ),
    )
