"""JoinGroup, SyncGroup, Heartbeat and LeaveGroup for a consumer group that is being migrated.

JoinGroup does the work of a full heartbeat, SyncGroup returns the assignment, and Heartbeat
tells the member to join again when its assignment can advance. The generation is the member epoch.
"""

from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.classic.join_rules import VERSION_WITH_REQUIRED_ID
from kbroker.broker.coordinators.group.classic.subscription import CONSUMER_PROTOCOL
from kbroker.broker.coordinators.group.modern.change import Change
from kbroker.broker.coordinators.group.modern.group import replaced
from kbroker.broker.coordinators.group.modern.membership import check_member, replace_member
from kbroker.broker.coordinators.runtime.result import Result
from kbroker.wire.errors import ErrorCode, ProtocolError, RequestError
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.leave_group import LeaveGroupResponse, MemberResponse
from kbroker.wire.messages.sync_group import SyncGroupResponse
from kbroker.wire.records.consumer_protocol_subscription import ConsumerProtocolSubscription
from kbroker.wire.uuids import uuid_text

from .embedded import by_topic_id, classic_metadata, decode_embedded, encode_assignment
from .group import NEW_MEMBER, MemberState, held_epochs, partitions_of
from .migration import can_downgrade, downgrade

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.classic.join_rules import Client
    from kbroker.broker.coordinators.group.classic.result import GroupResult
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.wire.messages.heartbeat import HeartbeatRequest
    from kbroker.wire.messages.join_group import JoinGroupRequest
    from kbroker.wire.messages.leave_group import MemberIdentity
    from kbroker.wire.messages.sync_group import SyncGroupRequest
    from kbroker.wire.records.consumer_group_member_metadata_value import ClassicProtocol

    from .group import ConsumerGroup
    from .rules import ConsumerRules

# The timers within which a member must send these requests.
JOIN: Final = "JoinGroup"
SYNC: Final = "SyncGroup"


class ClassicMembers:
    """The classic APIs for the consumer groups of one shard. Errors are in the responses."""

    def __init__(self, rules: ConsumerRules) -> None:
        self._rules = rules
        self._is_preview = rules.config.release.behaviour.has_consumer_protocol_preview

    def decide_join(
        self, request: JoinGroupRequest, client: Client, member_uuid: str, now: Now
    ) -> GroupResult[JoinGroupResponse]:
        member_id = request.member_id or uuid_text(bytes.fromhex(member_uuid.replace("-", "")))
        is_anonymous = not request.member_id and request.group_instance_id is None
        try:
            with Change(self._rules.find(request.group_id), now) as change:
                self._check_join(change.group, request, member_id)
                if is_anonymous and client.api_version >= VERSION_WITH_REQUIRED_ID:
                    change.response = JoinGroupResponse(
                        member_id=member_id, error_code=ErrorCode.MEMBER_ID_REQUIRED
                    )
                else:
                    change.response = self._join(change, request, member_id, client)
        except RequestError as error:
            return Result(now, JoinGroupResponse(error_code=error.code))
        return change

    def _check_join(self, group: ConsumerGroup, request: JoinGroupRequest, member_id: str) -> None:
        config = self._rules.config
        is_disabled = config.group_consumer_migration_policy.lower() == "disabled"
        if is_disabled and config.release.behaviour.checks_classic_joins_of_consumer_groups:
            raise RequestError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        self._rules.check_capacity(group, member_id, request.group_instance_id)
        if request.protocol_type != CONSUMER_PROTOCOL or not any(
            group.classic_protocols.get(each.name, 0) == group.classic_member_count
            for each in request.protocols
        ):
            raise RequestError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)

    def _join(
        self,
        change: Change[ConsumerGroup],
        request: JoinGroupRequest,
        member_id: str,
        client: Client,
    ) -> JoinGroupResponse:
        rules, group, instance_id = self._rules, change.group, request.group_instance_id
        owner = None if instance_id is None else group.static_members.get(instance_id)
        replaces_consumer = owner is not None and not group.is_classic(owner)
        if instance_id is not None and request.member_id:
            check_member(group, member_id, instance_id)
        elif owner is not None:
            replace_member(change, owner, member_id)
        subscription = self._subscription(request)
        # JoinGroup v0 has no rebalance timeout.
        timeout_ms = (
            request.rebalance_timeout_ms if client.api_version else request.session_timeout_ms
        )
        known = group.members.get(member_id, NEW_MEMBER)
        protocols = [(each.name, each.metadata) for each in request.protocols]
        member = replaced(
            known,
            instance_id=known.instance_id if instance_id is None else instance_id,
            rack_id=subscription.rack_id or known.rack_id,
            client_id=client.client_id,
            client_host=client.host,
            subscribed_topic_names=sorted(set(subscription.topics)),
            subscribed_topic_regex="",
            rebalance_timeout_ms=timeout_ms,
            classic_member_metadata=classic_metadata(request.session_timeout_ms, protocols),
        )
        owned = set(partitions_of(by_topic_id(subscription.owned_partitions, rules.image)))
        rules.update_member(change, member_id, member)
        if self._is_preview or not (replaces_consumer and can_downgrade(group, rules.config)):
            rules.advance(change, member_id, owned)
            rules.extend_session(group, member_id, change.now)
            rules.timers.cancel(group.group_id, member_id, JOIN)
            rules.timers.set(group.group_id, member_id, SYNC, change.now.timer_ms + timeout_ms)
        else:
            if group.assignment_epoch == group.epoch:
                rules.advance(change, member_id, owned)
            # A classic group hands out the targets at once, so no member may be behind.
            is_stable = group.state_name == "Stable"
            downgrade(rules, change, None if is_stable else "the assignment is stale")
        return JoinGroupResponse(
            member_id=member_id,
            generation_id=group.current(member_id).member_epoch,
            protocol_type=CONSUMER_PROTOCOL,
            protocol_name=request.protocols[0].name,
        )

    def _subscription(self, request: JoinGroupRequest) -> ConsumerProtocolSubscription:
        try:
            return decode_embedded(ConsumerProtocolSubscription, request.protocols[0].metadata)
        except ProtocolError as error:
            if self._rules.config.release.behaviour.checks_classic_joins_of_consumer_groups:
                raise RequestError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL) from error
            raise RequestError(ErrorCode.UNKNOWN_SERVER_ERROR) from error

    def decide_sync(self, request: SyncGroupRequest, now: Now) -> GroupResult[SyncGroupResponse]:
        change = Change(self._rules.find(request.group_id), now)
        try:
            change.response = self._sync(change.group, request, now)
        except RequestError as error:
            change.response = SyncGroupResponse(error_code=error.code)
        return change

    def _sync(self, group: ConsumerGroup, request: SyncGroupRequest, now: Now) -> SyncGroupResponse:
        rules, member_id = self._rules, request.member_id
        protocol = _protocol_of_sender(group, request)
        is_consumer = request.protocol_type in (None, CONSUMER_PROTOCOL)
        if not is_consumer or request.protocol_name not in (None, protocol.name):
            raise RequestError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        current = group.current(member_id)
        is_revoking = current.state == MemberState.UNREVOKED_PARTITIONS
        if current.member_epoch < group.assignment_epoch and not is_revoking:
            self._expect_join(group, member_id, now)
            raise RequestError(ErrorCode.REBALANCE_IN_PROGRESS)
        rules.timers.cancel(group.group_id, member_id, SYNC)
        rules.extend_session(group, member_id, now)
        assigned = {each.topic_id: each.partitions for each in current.assigned_partitions}
        return SyncGroupResponse(
            protocol_type=request.protocol_type,
            protocol_name=request.protocol_name,
            assignment=encode_assignment(assigned, protocol.metadata, rules.image),
        )

    def decide_heartbeat(self, request: HeartbeatRequest, now: Now) -> ErrorCode:
        group, member_id = self._rules.find(request.group_id), request.member_id
        try:
            _protocol_of_sender(group, request)
        except RequestError as error:
            return error.code
        self._rules.extend_session(group, member_id, now)
        if not self._must_rejoin(group, member_id, now):
            return ErrorCode.NONE
        self._expect_join(group, member_id, now)
        return ErrorCode.REBALANCE_IN_PROGRESS

    def _must_rejoin(self, group: ConsumerGroup, member_id: str, now: Now) -> bool:
        current, rules = group.current(member_id), self._rules
        if current.member_epoch < group.assignment_epoch:
            return True
        if group.has_only_classic_members and (
            rules.is_assignment_due(group, now) or rules.have_topics_changed(Change(group, now))
        ):
            return True  # only a JoinGroup can compute the next assignment
        if current.state == MemberState.UNRELEASED_PARTITIONS:
            held = held_epochs(current)
            awaited = [each for each in partitions_of(group.target(member_id)) if each not in held]
            return not any(map(group.is_owned, awaited))
        return current.state == MemberState.UNREVOKED_PARTITIONS

    def _expect_join(self, group: ConsumerGroup, member_id: str, now: Now) -> None:
        timers = self._rules.timers
        if not timers.is_set(group.group_id, member_id, JOIN):
            due_ms = now.timer_ms + group.members[member_id].rebalance_timeout_ms
            timers.set(group.group_id, member_id, JOIN, due_ms)

    def decide_leave(
        self, group_id: str, identities: list[MemberIdentity], now: Now
    ) -> GroupResult[LeaveGroupResponse]:
        """Remove members of either protocol: admin clients send LeaveGroup for both."""
        group = self._rules.find(group_id)
        leaving: dict[str, None] = {}
        response = LeaveGroupResponse()
        for identity in identities:
            member_id, instance_id = identity.member_id, identity.group_instance_id
            outcome = MemberResponse(member_id=member_id, group_instance_id=instance_id)
            response.members.append(outcome)
            if not member_id and instance_id is not None:
                member_id = group.static_members.get(instance_id, "")
            try:
                check_member(group, member_id, instance_id)
                if self._is_preview and not group.is_classic(member_id):
                    raise RequestError(ErrorCode.UNKNOWN_MEMBER_ID)
            except RequestError as error:
                outcome.error_code = error.code
            else:
                leaving[member_id] = None
        if not leaving:
            return Result(now, response)
        change = self._rules.fence(group, leaving, "LeaveGroup was requested", now)
        change.response = response
        return change


def _protocol_of_sender(
    group: ConsumerGroup, request: SyncGroupRequest | HeartbeatRequest
) -> ClassicProtocol:
    """Return the sender's protocol. Raises RequestError unless it is a current classic member."""
    check_member(group, request.member_id, request.group_instance_id)
    metadata = group.members[request.member_id].classic_member_metadata
    if metadata is None:
        raise RequestError(ErrorCode.UNKNOWN_MEMBER_ID)
    if request.generation_id != group.current(request.member_id).member_epoch:
        raise RequestError(ErrorCode.ILLEGAL_GENERATION)
    return metadata.supported_protocols[0]
