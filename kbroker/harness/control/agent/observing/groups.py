"""Turns the requests of consumer groups into events for the checker.

Partition owners and previous offsets come from the coordinator's own state, so they are right after
a move of the coordinator, a snapshot restore, or a change by an administrator.
"""

from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.group.classic.group import GroupState
from kbroker.broker.coordinators.group.consumer.embedded import decode_embedded
from kbroker.broker.coordinators.group.consumer.group import ConsumerGroup
from kbroker.broker.coordinators.group.modern.group import JOIN_EPOCH, LEAVE_EPOCH
from kbroker.client.admin.groups import assigned_partitions, subscribed_topics
from kbroker.harness.check.events import (
    NO_OFFSET,
    Assigned,
    CommitFailed,
    Committed,
    Disturbed,
    Dropped,
    Heard,
    Joined,
    Left,
    Resumed,
)
from kbroker.wire.errors import ErrorCode, ProtocolError
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.heartbeat import HeartbeatRequest
from kbroker.wire.messages.join_group import JoinGroupRequest
from kbroker.wire.messages.leave_group import LeaveGroupRequest
from kbroker.wire.messages.offset_commit import OffsetCommitRequest
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest
from kbroker.wire.messages.sync_group import SyncGroupRequest
from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitRequest
from kbroker.wire.records.consumer_protocol_subscription import ConsumerProtocolSubscription

from .request_watch import Watch, place_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kbroker.broker.coordinators.group.classic.group import ClassicGroup
    from kbroker.broker.coordinators.group.shard import GroupShard
    from kbroker.harness.check.events import Place, Share

    from .request_watch import Ended

# Kafka Streams assigns tasks, and its members subscribe to more than they read.
STREAMS_ASSIGNOR: Final = "stream"
_GENERATIONS: Final = ("generation_id", "member_epoch", "generation_id_or_member_epoch")
_NO_MEMBER: Final = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH)

Commit = OffsetCommitRequest | TxnOffsetCommitRequest
Membership = JoinGroupRequest | HeartbeatRequest | LeaveGroupRequest | ConsumerGroupHeartbeatRequest


class CommitWatch(Watch[Commit]):
    EVENTS = (CommitFailed, Committed, Disturbed, Dropped)

    def serving(self, request: Commit) -> Ended:
        shard = self.observer.shard_of(request.group_id)
        commits = {} if shard is None else self._commits(shard, request)

        def served(response: Any, failure: str | None) -> None:
            by = self.origin()
            for entry in response.topics if response else ():
                topic = self.topic(entry)
                for each in entry.partitions:
                    commit = commits.get(place_of(topic, each.partition_index)) if topic else None
                    if commit is not None and not each.error_code:
                        commit.by = by
                        self.observer.add(commit)

        return served

    def ended(self, response: Any, failure: str | None) -> None:
        topics = response.topics if response else ()
        _note_errors(self, (each.error_code for entry in topics for each in entry.partitions))
        if isinstance(self.request, OffsetCommitRequest):
            self._note_failed_partitions(response, failure)

    def _note_failed_partitions(self, response: Any, failure: str | None) -> None:
        errors = {
            place_of(topic, each.partition_index): ErrorCode(each.error_code).name
            for entry in (response.topics if response else ())
            for each in entry.partitions
            if each.error_code and (topic := self.topic(entry))
        }
        by, group, member = self.origin(), self.request.group_id, self.request.member_id
        for place, offset in self._offsets(self.request) if errors or failure else ():
            if name := errors.get(place, failure):
                self.observer.add(CommitFailed(by, group, member, place, offset, name))

    def note_failure(self, api: str, response: Any, failure: str | None) -> None:
        """Report any failed offset commit to the checker, even if no fault rule affected it.

        A fault injected into an earlier request may be the cause.
        """
        self.add_failure(api, response, failure)

    def _offsets(self, request: Commit) -> Iterable[tuple[Place, int]]:
        entries: list[Any] = list(request.topics)
        for entry in entries:
            if (topic := self.topic(entry)) is not None:
                for each in entry.partitions:
                    yield place_of(topic, each.partition_index), each.committed_offset

    def _commits(self, shard: GroupShard, request: Commit) -> dict[Place, Committed]:
        found, by = {}, self.origin()
        for place, offset in self._offsets(request):
            before = shard.offsets.get(request.group_id, place.topic, place.partition)
            log = self.ctx.services.partitions.get(place.topic, place.partition)
            found[place] = Committed(
                by,
                request.group_id,
                request.member_id,
                place,
                offset,
                NO_OFFSET if before is None else before.offset,
                log_end_offset=log.log.log_end_offset if log and log.is_leader else NO_OFFSET,
                transactional_id=getattr(request, "transactional_id", None),
            )
        for client_id, places in _others_own(shard, request, list(found)):
            for place in places:
                found[place].owner = client_id
        return found


def _others_own(
    shard: GroupShard, request: Commit, places: list[Place]
) -> Iterable[tuple[str, list[Place]]]:
    """Yield each group member's client id with the partitions in `places` that it owns.

    Partitions that the sender of the commit owns are left out.
    """
    classic = shard.groups.get(request.group_id)
    modern = shard.modern.groups.get(request.group_id)
    members: Mapping[str, Any]
    if isinstance(modern, ConsumerGroup):
        members = modern.members
    elif classic and _has_plain_consumers(classic) and classic.state is GroupState.STABLE:
        members = classic.members  # during a rebalance, members commit what they are giving up
    else:
        return

    def owned_by(member_id: str) -> list[Place]:
        if not isinstance(modern, ConsumerGroup):
            assert classic is not None
            named = set(assigned_partitions(classic.members[member_id].assignment))
            return [each for each in places if each[:2] in named]
        current = modern.current(member_id)
        topics = (*current.assigned_partitions, *current.partitions_pending_revocation)
        ids = {(topic.topic_id, index) for topic in topics for index in topic.partitions}
        return [each for each in places if (each.topic_id, each.partition) in ids]

    if request.member_id in members:
        own = set(owned_by(request.member_id))
        places = [each for each in places if each not in own]
        for member_id, member in members.items() if places else ():
            yield member.client_id, owned_by(member_id)


def _has_plain_consumers(group: ClassicGroup) -> bool:
    return group.uses_consumer_protocol and group.protocol_name not in (None, STREAMS_ASSIGNOR)


class OffsetFetchWatch(Watch[OffsetFetchRequest]):
    EVENTS = (Resumed,)

    def ended(self, response: Any, failure: str | None) -> None:
        if response is None:
            return
        # Only tools ask for all offsets of a group.
        entries: list[Any] = [self.request, *self.request.groups]
        asked = {each.group_id for each in entries if each.topics}
        by = self.origin()
        for group in response.groups or [response]:
            name = getattr(group, "group_id", self.request.group_id)
            for entry in group.topics if name in asked and not group.error_code else ():
                topic = self.topic(entry)
                for each in entry.partitions:
                    if topic is not None and not each.error_code:
                        place, count = place_of(topic, each.partition_index), len(topic.partitions)
                        self.observer.add(Resumed(by, name, place, each.committed_offset, count))


class MembershipWatch(Watch[Membership]):
    EVENTS = (Joined, Heard, Left, Disturbed, Dropped)

    def arrived(self) -> None:
        request, group = self.request, self.request.group_id
        epoch = getattr(request, "member_epoch", None)
        if isinstance(request, LeaveGroupRequest):
            reason = " ".join(each.reason or "" for each in request.members)
            self.observer.add(Left(self.origin(), group, reason))
        elif isinstance(request, HeartbeatRequest):
            return
        elif isinstance(request, JoinGroupRequest) or epoch == JOIN_EPOCH:
            self.observer.add(Joined(self.origin(), group, request.rebalance_timeout_ms / 1000))
        elif epoch == LEAVE_EPOCH:
            self.observer.add(Left(self.origin(), group))

    def ended(self, response: Any, failure: str | None) -> None:
        _note_errors(self, [response.error_code] if response else [])
        request = self.request
        is_heartbeat = isinstance(request, HeartbeatRequest) or (
            isinstance(request, ConsumerGroupHeartbeatRequest) and request.member_epoch > JOIN_EPOCH
        )
        if is_heartbeat and response and not response.error_code:
            self.observer.add(Heard(self.origin(), request.group_id, request.member_id))


class SyncWatch(Watch[SyncGroupRequest]):
    EVENTS = (Assigned, Disturbed)

    def serving(self, request: SyncGroupRequest) -> Ended | None:
        shard = self.observer.shard_of(request.group_id)
        group = None if shard is None else shard.groups.get(request.group_id)
        if (
            group is None
            or not _has_plain_consumers(group)
            or (group.state, group.leader_id)
            != (GroupState.COMPLETING_REBALANCE, request.member_id)
        ):
            return None
        assignor = group.protocol_name or ""
        given = {each.member_id: bytes(each.assignment) for each in request.assignments}
        shares: list[Share] = [
            (
                member.client_id,
                _subscribed(member.metadata(assignor)),
                _owned_before(member.metadata(assignor)),
                assigned_partitions(given.get(member_id, b"")),
            )
            for member_id, member in group.members.items()
        ]
        topics = self.ctx.services.image.topics
        counts = {t: len(topics[t].partitions) for s in shares for t in s[1] if t in topics}

        def served(response: Any, failure: str | None) -> None:
            if response and not response.error_code:
                assigned = Assigned(self.origin(), request.group_id, assignor, shares, counts)
                self.observer.add(assigned, 64 * sum(counts.values()))

        return served

    def ended(self, response: Any, failure: str | None) -> None:
        _note_errors(self, ())


def _subscribed(subscription: bytes) -> list[str]:
    """Return the topics of a subscription, even of kafka-go's, which labels version 0 as 1."""
    return subscribed_topics(subscription) or subscribed_topics(bytes(2) + subscription[2:])


def _owned_before(subscription: bytes) -> list[tuple[str, int]]:
    """Return the partitions that a member of a cooperative group says it still has."""
    try:
        topics = decode_embedded(ConsumerProtocolSubscription, subscription).owned_partitions
    except ProtocolError:
        return []
    return [(each.topic, index) for each in topics for index in each.partitions]


def _note_errors(watch: Watch[Any], codes: Iterable[int]) -> None:
    """Tell the checker if this request may cost its sender its group membership.

    Emits `Disturbed` if a fault rule affected the request, or else `Dropped` if one of `codes` says
    that the member is unknown or fenced.
    """
    if watch.faults:
        watch.observer.add(Disturbed(watch.origin(), watch.request.group_id))
    elif any(code in _NO_MEMBER for code in codes):
        request = watch.request
        generation = next((getattr(request, n) for n in _GENERATIONS if hasattr(request, n)), None)
        membership = f"{request.member_id} {generation}"
        watch.observer.add(Dropped(watch.origin(), request.group_id, membership))
