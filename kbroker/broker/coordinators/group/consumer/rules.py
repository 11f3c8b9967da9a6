"""ConsumerGroupHeartbeat, and the checks of offset requests by member epoch (KIP-848)."""

import logging
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.modern import membership, offset_checks
from kbroker.broker.coordinators.group.modern.change import Change
from kbroker.broker.coordinators.group.modern.group import JOIN_EPOCH, STATIC_LEAVE_EPOCH, replaced
from kbroker.broker.coordinators.group.modern.rules import ModernRules
from kbroker.broker.coordinators.group.records import WHOLE_GROUP
from kbroker.common.text import count_text
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatResponse,
)

from .assignors import ASSIGNORS
from .description import describe_group
from .group import (
    CURRENT,
    LEGACY_TOPICS,
    MEMBER,
    NEW_MEMBER,
    ConsumerGroup,
    held_epochs,
    stored_epochs,
)
from .heartbeats import (
    assigned_epochs,
    has_no_news,
    is_assigned,
    is_full,
    owned_partitions,
    response_assignment,
    updated_member,
)
from .migration import can_downgrade, downgrade, upgrade
from .reconciliation import reconcile
from .regexes import check_regex, drop_unused_regexes, refresh_regex
from .targets import changed_targets, preferred_assignor
from .validation import check_heartbeat

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.coordinators.group.classic.group import ClassicGroup
    from kbroker.broker.coordinators.group.classic.join_rules import Client
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.wire.messages.consumer_group_describe import DescribedGroup
    from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest
    from kbroker.wire.messages.offset_fetch import OffsetFetchRequestGroup

    from .group import Current, Member, Partition

log = logging.getLogger("kbroker.groups")


class ConsumerRules(ModernRules[ConsumerGroup]):
    """The decisions about the consumer groups of one shard."""

    group_class = ConsumerGroup
    check_heartbeat = staticmethod(check_heartbeat)
    assignors = ASSIGNORS

    def describe(self, group_id: str, committed_end: int) -> DescribedGroup:
        group = self.find_committed(group_id, committed_end)
        return describe_group(group, preferred_assignor(group, self.config), self.image)

    # --- heartbeats

    def decide_heartbeat(
        self,
        request: ConsumerGroupHeartbeatRequest,
        client: Client,
        may_describe: Callable[[str], bool],
        now: Now,
    ) -> Change[ConsumerGroup]:
        """Decide on a heartbeat that has passed `check_heartbeat` and has a member id.

        The member's regular expression matches only topics for which `may_describe(name)` is true.
        """
        if request.member_epoch < JOIN_EPOCH:
            return self._leave(request, now)
        if request.member_epoch == JOIN_EPOCH:
            change = self.begin_join(request.group_id, now)
        else:
            change = Change(self.find(request.group_id, "Consumer group"), now)
            if self._is_routine(change, request, client):
                self._decide_routine(change, request)
                return change
        with change:
            group, member_id, owned = change.group, request.member_id, owned_partitions(request)
            self._admit(change, request, owned)
            before = group.current(member_id)
            member = updated_member(group.members.get(member_id, NEW_MEMBER), request, client)
            self.update_member(change, member_id, member)
            self.advance(change, member_id, owned)
            current = group.current(member_id)
            is_news = is_full(request) or current.assigned_partitions != before.assigned_partitions
            self._accept(change, member_id, current, sends_assignment=is_news)
            # Kafka resolves expressions in the background, so only the next heartbeat sees this.
            if regex := member.subscribed_topic_regex:
                interval_ms = self.config.group_consumer_regex_refresh_interval_ms
                if refresh_regex(change, regex, self.image, interval_ms, may_describe):
                    self.bump_epoch(change)
        return change

    def _is_routine(
        self, change: Change[ConsumerGroup], request: ConsumerGroupHeartbeatRequest, client: Client
    ) -> bool:
        """Return True if a heartbeat can change only its member's assignment, like nearly all."""
        group = change.group
        member = group.members.get(request.member_id)
        return (
            group.epoch == group.assignment_epoch
            and member is not None
            and not member.subscribed_topic_regex
            and has_no_news(request, client, member)
            and request.member_epoch == group.current(request.member_id).member_epoch
            and not self.have_topics_changed(change)
        )

    def _decide_routine(
        self, change: Change[ConsumerGroup], request: ConsumerGroupHeartbeatRequest
    ) -> None:
        group, member_id = change.group, request.member_id
        current = before = group.current(member_id)
        if not group.is_reconciled(member_id) and (
            moved := self._next_assignment(group, member_id, owned_partitions(request))
        ):
            current = moved
            change.write_unseen(CURRENT, member_id, current)
        is_news = current.assigned_partitions != before.assigned_partitions
        self._accept(change, member_id, current, sends_assignment=is_news)

    def _admit(
        self,
        change: Change[ConsumerGroup],
        request: ConsumerGroupHeartbeatRequest,
        owned: set[Partition] | None,
    ) -> None:
        group, member_id, instance_id = change.group, request.member_id, request.instance_id
        self.check_capacity(group, member_id, instance_id)
        if request.member_epoch != JOIN_EPOCH:
            membership.check_member(group, member_id, instance_id)
            membership.check_epoch(
                group,
                member_id,
                request.member_epoch,
                lambda: is_assigned(owned, group.current(member_id)),
            )
        elif instance_id is not None and instance_id in group.static_members:
            owner = group.static_members[instance_id]
            # A classic static member stops without telling the coordinator.
            if not group.is_classic(owner):
                membership.check_released(group, member_id, instance_id)
            membership.replace_member(change, owner, member_id)

    def update_member(self, change: Change[ConsumerGroup], member_id: str, member: Member) -> None:
        """Store a member's metadata, and bump the group epoch if a new assignment is needed."""
        known = change.group.members.get(member_id)
        is_stale = False
        if member is not known and member != known:
            is_stale = self._write_member(change, member_id, member)
        if is_stale or self.have_topics_changed(change):
            self.bump_epoch(change)
            if change.group.table(LEGACY_TOPICS):
                change.write(LEGACY_TOPICS, WHOLE_GROUP, None)

    def _write_member(self, change: Change[ConsumerGroup], member_id: str, member: Member) -> bool:
        """Write a member's new metadata. Return True if that makes the target assignment stale."""
        group, regex = change.group, member.subscribed_topic_regex
        known = group.members.get(member_id, NEW_MEMBER)
        if regex and regex not in group.subscribed_regexes:
            check_regex(regex)
        assignor = preferred_assignor(group, self.config)
        topics_before = group.topic_ids_of(known, self.image)
        change.write(MEMBER, member_id, member)
        if (regex or "") != (known.subscribed_topic_regex or ""):
            drop_unused_regexes(change)
            # A new expression bumps the epoch when it is resolved, but only if it matches topics.
            is_resolved = not regex or regex in group.resolved_regexes
            if is_resolved or topics_before != group.topic_ids_of(member, self.image):
                return True
        return set(member.subscribed_topic_names) != set(known.subscribed_topic_names) or (
            self.config.release.behaviour.reassigns_for_another_assignor
            and assignor != preferred_assignor(group, self.config)
        )

    def advance(
        self, change: Change[ConsumerGroup], member_id: str, owned: set[Partition] | None
    ) -> None:
        """Compute the target assignment if it is due, and move the member towards its target."""
        group = change.group
        if self.is_assignment_due(group, change.now):
            assignor = preferred_assignor(group, self.config)
            targets = changed_targets(group, self.assignors[assignor], self.image)
            self.write_targets(change, targets, change.now.wall_ms)
            log.info(
                "group %s: epoch %d has %s (%s assignor)",
                group.group_id,
                group.epoch,
                count_text(len(group.members), "member"),
                assignor,
            )
        # Without records, the member's subscription has not changed.
        may_move = change.records or not group.is_reconciled(member_id)
        if may_move and (moved := self._next_assignment(group, member_id, owned)):
            change.write(CURRENT, member_id, moved)

    def _next_assignment(
        self, group: ConsumerGroup, member_id: str, owned: set[Partition] | None
    ) -> Current | None:
        """Return a member's next step towards its target, or None if it cannot take one."""
        before = group.current(member_id)
        subscribed = group.topic_ids_of(group.members[member_id], self.image)
        after = reconcile(group, member_id, subscribed, owned)
        # Comparing whole values is slow, and most steps change the epoch.
        return after if after.member_epoch != before.member_epoch or after != before else None

    def _accept(
        self,
        change: Change[ConsumerGroup],
        member_id: str,
        current: Current,
        *,
        sends_assignment: bool,
    ) -> None:
        """Extend a member's session, and set the response to its heartbeat."""
        self.extend_session(change.group, member_id, change.now)
        response = change.response = ConsumerGroupHeartbeatResponse()
        response.member_id, response.member_epoch = member_id, current.member_epoch
        response.heartbeat_interval_ms = self.setting(
            change.group.group_id, "heartbeat_interval_ms"
        )
        if sends_assignment:
            response.assignment = response_assignment(current)

    def _leave(self, request: ConsumerGroupHeartbeatRequest, now: Now) -> Change[ConsumerGroup]:
        group, member_id = self.find(request.group_id), request.member_id
        membership.check_member(group, member_id, request.instance_id)
        if request.member_epoch == STATIC_LEAVE_EPOCH:
            current = group.current(member_id)
            # Its successor starts at epoch 0, and must be able to commit for these partitions.
            kept = dict.fromkeys(assigned_epochs(current), JOIN_EPOCH)
            away = replaced(
                current,
                member_epoch=STATIC_LEAVE_EPOCH,
                assigned_partitions=stored_epochs(kept),
                partitions_pending_revocation=[],
            )
            with Change(group, now) as change:
                change.write(CURRENT, member_id, away)
        else:
            change = self.fence(group, [member_id], "it has left", now)
        change.response = ConsumerGroupHeartbeatResponse(
            member_id=member_id, member_epoch=request.member_epoch
        )
        return change

    # --- migration and timers

    def take_over(self, change: Change[ConsumerGroup], classic: ClassicGroup) -> None:
        if not classic.is_empty:
            upgrade(self, change, classic)

    def on_members_removed(self, change: Change[ConsumerGroup]) -> None:
        if can_downgrade(change.group, self.config):
            downgrade(self, change, "the last member of the consumer protocol has left")
        else:
            drop_unused_regexes(change)
            super().on_members_removed(change)

    def session_timeout_ms(self, group: ConsumerGroup, member_id: str) -> int:
        classic = group.members[member_id].classic_member_metadata
        if classic is not None:
            return classic.session_timeout_ms
        return super().session_timeout_ms(group, member_id)

    def revocation_timeout_ms(self, group: ConsumerGroup, member_id: str) -> int | None:
        if group.current(member_id).partitions_pending_revocation and not group.is_classic(
            member_id
        ):
            return group.members[member_id].rebalance_timeout_ms
        return None

    # --- offsets

    def validate_commit(
        self,
        group: ConsumerGroup,
        request: OffsetCommitRequest,
        api_version: int,
        *,
        is_transactional: bool,
    ) -> ErrorCode:
        def has_held_since(epoch: int) -> bool:
            epochs = held_epochs(group.current(member_id))
            held = {each for each, since in epochs.items() if since <= epoch}
            return all(
                (topic.topic_id, partition.partition_index) in held
                for topic in request.topics
                for partition in topic.partitions
            )

        member_id = request.member_id
        if member_id in group.members and group.is_classic(member_id):
            api_version = offset_checks.COMMIT_VERSION_WITH_MEMBER_EPOCH  # it may use any version
        error = offset_checks.validate_commit(
            group, request, api_version, has_held_since, is_transactional=is_transactional
        )
        return _for_protocol(group, member_id, error)

    def validate_fetch(self, group: ConsumerGroup, request: OffsetFetchRequestGroup) -> ErrorCode:
        error = offset_checks.validate_fetch(group, request)
        return _for_protocol(group, request.member_id or "", error)


def _for_protocol(group: ConsumerGroup, member_id: str, error: ErrorCode) -> ErrorCode:
    """Translate a stale epoch into the error that a classic member understands."""
    if error is ErrorCode.STALE_MEMBER_EPOCH and group.is_classic(member_id):
        return ErrorCode.ILLEGAL_GENERATION
    return error
