"""Heartbeats and descriptions of share groups.

Members share partitions, so nothing is revoked: a member gets its target with its next heartbeat.
"""

from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.modern.change import Change
from kbroker.broker.coordinators.group.modern.group import JOIN_EPOCH, LEAVE_EPOCH
from kbroker.broker.coordinators.group.modern.membership import (
    check_epoch,
    check_member,
    check_not_blank,
)
from kbroker.broker.coordinators.group.modern.rules import ModernRules
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages import share_group_describe as described
from kbroker.wire.messages import share_group_heartbeat as heartbeat
from kbroker.wire.records.share_group_current_member_assignment_value import TopicPartitions
from kbroker.wire.records.share_group_target_assignment_member_value import TopicPartition

from . import assignor
from .group import CURRENT, MEMBER, Current, Member, ShareGroup, Target, by_topic, flattened

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from kbroker.broker.coordinators.group.classic.group import ClassicGroup
    from kbroker.broker.coordinators.group.classic.join_rules import Client
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.controller.image.metadata_image import TopicImage
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest
    from kbroker.wire.messages.offset_fetch import OffsetFetchRequestGroup


class ShareRules(ModernRules[ShareGroup]):
    """The decisions about the members of share groups."""

    group_class = ShareGroup
    yields_to_classic = False

    def validate_commit(
        self,
        group: ShareGroup,
        request: OffsetCommitRequest,
        api_version: int,
        *,
        is_transactional: bool,
    ) -> ErrorCode:
        return ErrorCode.GROUP_ID_NOT_FOUND

    def validate_fetch(self, group: ShareGroup, request: OffsetFetchRequestGroup) -> ErrorCode:
        return ErrorCode.NONE  # Kafka reports no offsets, as for a group that does not exist

    def take_over(self, change: Change[ShareGroup], classic: ClassicGroup) -> None:
        raise self.wrong_type(classic.group_id)

    @staticmethod
    def check_heartbeat(request: heartbeat.ShareGroupHeartbeatRequest) -> None:
        """Raise RequestError if a heartbeat is invalid for any group."""
        check_not_blank(request.member_id, "MemberId")
        check_not_blank(request.group_id, "GroupId")
        check_not_blank(request.rack_id, "RackId")
        if request.member_epoch == JOIN_EPOCH and not request.subscribed_topic_names:
            message = "SubscribedTopicNames must be set in first request."
            raise RequestError(ErrorCode.INVALID_REQUEST, message)
        if request.member_epoch < LEAVE_EPOCH:
            raise RequestError(ErrorCode.INVALID_REQUEST, "MemberEpoch is invalid.")

    def decide_heartbeat(
        self,
        request: heartbeat.ShareGroupHeartbeatRequest,
        client: Client,
        initialize: Callable[[], None],
        now: Now,
    ) -> Change[ShareGroup]:
        """Decide on a heartbeat. `initialize` is called if a subscribed partition has no state."""
        group_id, member_id, epoch = request.group_id, request.member_id, request.member_epoch
        if epoch == LEAVE_EPOCH:
            return self._leave(self.find(group_id), member_id, now)
        if epoch == JOIN_EPOCH:
            change = self.begin_join(group_id, now)
        else:
            change = Change(self.find(group_id, "Share group"), now)
        with change:
            group = change.group
            self.check_capacity(group, member_id, None)
            if epoch != JOIN_EPOCH:
                _check_member_epoch(group, member_id, epoch)
            is_stale = (
                _update_member(change, request, client)
                or self._has_unassigned(group)
                or self.have_topics_changed(change)
            )
            if is_stale:
                self.bump_epoch(change)
            if self.is_assignment_due(group, now):
                self._assign(change)
            before = group.current(member_id)
            if is_stale or before.member_epoch != group.assignment_epoch:
                self._reconcile(change, member_id)
            change.response = self._response(group, request, before)
            change.after_write(lambda: self.extend_session(group, member_id, now))
            if self.uninitialized_topics(group):
                change.after_write(initialize)
        return change

    def uninitialized_topics(self, group: ShareGroup) -> list[TopicImage]:
        """Return the subscribed topics that have a partition without state."""
        return [
            topic
            for topic in self._topics(group.subscribed_topics)
            if len(group.initialized.get(topic.topic_id, ())) < len(topic.partitions)
        ]

    def describe(self, group_id: str, committed_end: int) -> described.DescribedGroup:
        group = self.find_committed(group_id, committed_end)
        return described.DescribedGroup(
            group_id=group_id,
            group_state=group.state_name,
            group_epoch=group.epoch,
            assignment_epoch=group.assignment_epoch,
            assignor_name=assignor.NAME,
            members=[self._describe_member(group, each) for each in group.members],
        )

    def _describe_member(self, group: ShareGroup, member_id: str) -> described.Member:
        member, current = group.members[member_id], group.current(member_id)
        assigned = [
            described.TopicPartitions(
                topic_id=topic.topic_id, topic_name=topic.name, partitions=each.partitions
            )
            for each in current.assigned_partitions
            if (topic := self.image.topics_by_id.get(each.topic_id))
        ]
        return described.Member(
            member_id=member_id,
            rack_id=member.rack_id,
            member_epoch=current.member_epoch,
            client_id=member.client_id,
            client_host=member.client_host,
            subscribed_topic_names=member.subscribed_topic_names,
            assignment=described.Assignment(topic_partitions=assigned),
        )

    def _leave(self, group: ShareGroup, member_id: str, now: Now) -> Change[ShareGroup]:
        check_member(group, member_id)
        change = self.fence(group, [member_id], "it has left", now)
        change.response = heartbeat.ShareGroupHeartbeatResponse(
            member_id=member_id, member_epoch=LEAVE_EPOCH
        )
        return change

    def _topics(self, names: Iterable[str]) -> list[TopicImage]:
        return [self.image.topics[name] for name in names if name in self.image.topics]

    def _topic_ids(self, member: Member) -> frozenset[bytes]:
        return frozenset(each.topic_id for each in self._topics(member.subscribed_topic_names))

    def _has_unassigned(self, group: ShareGroup) -> bool:
        """Return True if partitions were initialized after this epoch's assignment was made."""
        return group.assignment_epoch >= group.epoch and any(
            len(group.initialized.get(each.topic_id, ()))
            != len(group.targeted.get(each.topic_id, ()))
            for each in self._topics(group.subscribed_topics)
        )

    def _assign(self, change: Change[ShareGroup]) -> None:
        group = change.group
        previous = {member_id: group.target(member_id) for member_id in group.members}
        subscriptions = {name: self._topic_ids(member) for name, member in group.members.items()}
        targets = {}
        for member_id, share in assignor.assign(subscriptions, group.initialized, previous).items():
            if share != previous[member_id] or member_id not in group.targets:
                topics = [TopicPartition(topic_id=t, partitions=p) for t, p in by_topic(share)]
                targets[member_id] = Target(topic_partitions=topics)
        self.write_targets(change, targets, change.now.wall_ms)

    def _reconcile(self, change: Change[ShareGroup], member_id: str) -> None:
        group = change.group
        before = group.current(member_id)
        subscribed = self._topic_ids(group.members[member_id])
        is_same_epoch = before.member_epoch == group.assignment_epoch
        previous_epoch = before.previous_member_epoch if is_same_epoch else before.member_epoch
        current = Current(
            member_epoch=group.assignment_epoch,
            previous_member_epoch=previous_epoch,
            assigned_partitions=[
                TopicPartitions(topic_id=topic_id, partitions=indexes)
                for topic_id, indexes in by_topic(group.target(member_id))
                if topic_id in subscribed
            ],
        )
        if current != before:
            change.write(CURRENT, member_id, current)

    def _response(
        self, group: ShareGroup, request: heartbeat.ShareGroupHeartbeatRequest, before: Current
    ) -> heartbeat.ShareGroupHeartbeatResponse:
        current = group.current(request.member_id)
        response = heartbeat.ShareGroupHeartbeatResponse(
            member_id=request.member_id,
            member_epoch=current.member_epoch,
            heartbeat_interval_ms=self.setting(group.group_id, "heartbeat_interval_ms"),
        )
        assigned = current.assigned_partitions
        if request.subscribed_topic_names is not None or (
            current is not before and flattened(assigned) != flattened(before.assigned_partitions)
        ):
            topics = [
                heartbeat.TopicPartitions(topic_id=each.topic_id, partitions=each.partitions)
                for each in assigned
            ]
            response.assignment = heartbeat.Assignment(topic_partitions=topics)
        return response


def _check_member_epoch(group: ShareGroup, member_id: str, epoch: int) -> None:
    check_member(group, member_id)
    current = group.current(member_id)
    if epoch < current.member_epoch and epoch != current.previous_member_epoch:
        raise RequestError(
            ErrorCode.FENCED_MEMBER_EPOCH,
            f"The share group member has a smaller member epoch ({epoch}) than the one known by "
            f"the group coordinator ({current.member_epoch}), and it does not match the previous "
            f"member epoch ({current.previous_member_epoch}). The member must abandon all its "
            "partitions and rejoin.",
        )
    check_epoch(group, member_id, epoch, lambda: True)


def _update_member(
    change: Change[ShareGroup], request: heartbeat.ShareGroupHeartbeatRequest, client: Client
) -> bool:
    """Write the member's metadata if it has changed. Return True if its subscription has."""
    old = change.group.members.get(request.member_id) or Member(rack_id=None)
    names = request.subscribed_topic_names
    new = Member(
        rack_id=old.rack_id if request.rack_id is None else request.rack_id,
        client_id=client.client_id,
        client_host=client.host,
        subscribed_topic_names=old.subscribed_topic_names if names is None else sorted(set(names)),
    )
    if new == old:
        return False
    change.write(MEMBER, request.member_id, new)
    return set(new.subscribed_topic_names) != set(old.subscribed_topic_names)
