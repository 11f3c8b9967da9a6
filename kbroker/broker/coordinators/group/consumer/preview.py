"""Where the preview of the consumer protocol (Kafka 3.9) differs from the finished one."""

from functools import partial
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.modern import membership
from kbroker.broker.coordinators.group.modern.group import JOIN_EPOCH, replaced
from kbroker.wire.errors import ErrorCode, ProtocolError, RequestError
from kbroker.wire.messages.consumer_group_describe import DescribedGroup

from .assignors import ASSIGNORS, assign_uniform
from .description import with_names
from .group import by_topic
from .heartbeats import assigned_epochs, is_assigned
from .reconciliation import reconcile
from .rules import ConsumerRules

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.classic.group import ClassicGroup
    from kbroker.broker.coordinators.group.modern.change import Change
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest

    from .group import ConsumerGroup, Current, Partition


class PreviewRules(ConsumerRules):
    """The decisions about consumer groups, with the preview's differences."""

    assignors = {**ASSIGNORS, "uniform": partial(assign_uniform, favours_first=True)}  # noqa: RUF012

    def describe(self, group_id: str, committed_end: int) -> DescribedGroup:
        """Describe a group without the partitions that are being revoked, or an error's text."""
        try:
            described = super().describe(group_id, committed_end)
        except RequestError as error:
            return DescribedGroup(group_id=group_id, error_code=error.code)
        group = self.find_committed(group_id, committed_end)
        for member in described.members:
            assigned = assigned_epochs(group.current(member.member_id))
            member.assignment = with_names(by_topic(assigned), self.image)
        return described

    def new_group(self, group_id: str) -> ConsumerGroup:
        group = super().new_group(group_id)
        group.epoch = group.assignment_epoch = 0
        return group

    def is_assignment_due(self, group: ConsumerGroup, now: Now) -> bool:
        return group.assignment_epoch < group.epoch  # there is no assignment interval

    def take_over(self, change: Change[ConsumerGroup], classic: ClassicGroup) -> None:
        try:
            super().take_over(change, classic)
        except RequestError as error:
            if not isinstance(error.__cause__, ProtocolError):
                raise self.wrong_type(classic.group_id) from error
            raise RequestError(
                error.code,
                f"Cannot upgrade the classic group {classic.group_id} to consumer group because "
                "the embedded consumer protocol is malformed.",
            ) from error

    def _admit(
        self,
        change: Change[ConsumerGroup],
        request: ConsumerGroupHeartbeatRequest,
        owned: set[Partition] | None,
    ) -> None:
        """Also fence a known member that joins again, and protect a classic static member."""
        group, member_id, instance_id = change.group, request.member_id, request.instance_id
        self.check_capacity(group, member_id, instance_id)
        if request.member_epoch == JOIN_EPOCH and instance_id is None:
            owns_only_assigned = partial(is_assigned, owned, group.current(member_id))
            membership.check_epoch(group, member_id, JOIN_EPOCH, owns_only_assigned)
        elif request.member_epoch == JOIN_EPOCH and instance_id in group.static_members:
            membership.check_released(group, member_id, instance_id)
        super()._admit(change, request, owned)

    def _next_assignment(
        self, group: ConsumerGroup, member_id: str, owned: set[Partition] | None
    ) -> Current | None:
        """Go by the target alone, and give a new epoch for each confirmed revocation."""
        before = group.current(member_id)
        topic_ids = (each.topic_id for each in before.assigned_partitions)
        after = reconcile(
            group, member_id, frozenset((*topic_ids, *group.target(member_id))), owned
        )
        if after == before:
            return None
        if before.partitions_pending_revocation and after.partitions_pending_revocation:
            return replaced(after, member_epoch=before.member_epoch + 1)
        return after

    def validate_commit(
        self,
        group: ConsumerGroup,
        request: OffsetCommitRequest,
        api_version: int,
        *,
        is_transactional: bool,
    ) -> ErrorCode:
        """Also refuse an older epoch, and a transaction that names no member."""
        error = super().validate_commit(
            group, request, api_version, is_transactional=is_transactional
        )
        member_id = request.member_id
        if error is not ErrorCode.NONE or group.is_empty:
            return error
        if member_id not in group.members:
            return ErrorCode.UNKNOWN_MEMBER_ID
        if request.generation_id_or_member_epoch == group.current(member_id).member_epoch:
            return ErrorCode.NONE
        if group.is_classic(member_id):
            return ErrorCode.ILLEGAL_GENERATION
        return ErrorCode.STALE_MEMBER_EPOCH
