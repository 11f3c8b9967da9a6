"""One classic group: its members, its state, and which changes of state are legal (Kafka's
ClassicGroup).
"""

import logging
from collections import Counter, OrderedDict
from enum import Enum
from struct import error as StructError
from typing import TYPE_CHECKING, Final

from kbroker.common.java_order import hash_map_order, string_hash
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.join_group import JoinGroupResponseMember

from .member import Member
from .subscription import CONSUMER_PROTOCOL, subscription_topics

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.broker.coordinators.group.deadlines import GroupEvent
    from kbroker.broker.coordinators.runtime.deadlines import Deadline
    from kbroker.broker.coordinators.runtime.result import Parked
    from kbroker.wire.messages.join_group import JoinGroupResponse
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest

log = logging.getLogger("kbroker.groups")


class GroupState(Enum):
    """A group's state, spelled as in DescribeGroups and ListGroups."""

    EMPTY = "Empty"  # no members; offsets may linger
    PREPARING_REBALANCE = "PreparingRebalance"  # waiting for members to join
    COMPLETING_REBALANCE = "CompletingRebalance"  # waiting for the leader's assignment
    STABLE = "Stable"
    DEAD = "Dead"  # only reported, for a group that does not exist


_MAY_COME_FROM: Final = {
    GroupState.EMPTY: {GroupState.PREPARING_REBALANCE},
    GroupState.PREPARING_REBALANCE: {
        GroupState.STABLE,
        GroupState.COMPLETING_REBALANCE,
        GroupState.EMPTY,
    },
    GroupState.COMPLETING_REBALANCE: {GroupState.PREPARING_REBALANCE},
    GroupState.STABLE: {GroupState.COMPLETING_REBALANCE},
}


class ClassicGroup:
    """A group and its members.

    The methods keep its counts consistent. The protocol's rules are in the other modules.
    """

    __slots__ = (
        "_supported",
        "assigned_generation",
        "awaiting_join_count",
        "generation_id",
        "group_id",
        "initial_delay",
        "join_due",
        "leader_id",
        "members",
        "new_member_added",
        "pending_joins",
        "pending_syncs",
        "previous_state",
        "protocol_name",
        "protocol_type",
        "state",
        "state_timestamp_ms",
        "static_members",
        "subscribed_topics",
        "sync_due",
    )

    def __init__(
        self,
        group_id: str,
        *,
        state: GroupState,
        state_timestamp_ms: int,
        join_due: Deadline[GroupEvent],
        sync_due: Deadline[GroupEvent],
        generation_id: int,
        protocol_type: str | None,
        protocol_name: str | None,
        leader_id: str | None,
    ) -> None:
        self.group_id = group_id
        self.state = state
        self.previous_state = GroupState.DEAD
        self.state_timestamp_ms = state_timestamp_ms  # -1: not known, in records of old versions
        self.generation_id = generation_id
        self.assigned_generation = -1  # the last generation with an assignment
        self.protocol_type = protocol_type  # None: nobody ever joined, the group only holds offsets
        self.protocol_name = protocol_name
        self.leader_id = leader_id
        # A plain dict finds its first key, the next leader, by scanning past all removed ones.
        self.members: dict[str, Member] = OrderedDict()
        self.static_members: dict[str, str] = {}  # group.instance.id -> member id
        # Member ids that were issued, and with which their clients must join again.
        self.pending_joins: dict[str, Deadline[GroupEvent]] = {}
        self.pending_syncs: set[str] = set()
        self.awaiting_join_count = 0
        # Topics the members subscribe to; None if they are not known (another protocol, metadata
        # we cannot read).
        self.subscribed_topics: set[str] | None = None
        self.new_member_added = False  # during the initial delay, which may then be extended
        self.initial_delay: tuple[int, int] | None = None  # (this delay, what remains), ms
        self.join_due = join_due
        self.sync_due = sync_due
        self._supported: dict[str, int] = {}  # protocol -> how many members have it

    # --- queries

    @property
    def uses_consumer_protocol(self) -> bool:
        return self.protocol_type == CONSUMER_PROTOCOL

    @property
    def is_empty(self) -> bool:
        return self.state is GroupState.EMPTY

    @property
    def state_name(self) -> str:
        return self.state.value

    @property
    def retention_start_ms(self) -> int | None:
        """When the retention of offsets began: -1 for the time of each commit, None for not yet."""
        if self.protocol_type is None:
            return -1
        if self.state is GroupState.EMPTY:
            return self.state_timestamp_ms
        knows_topics = self.uses_consumer_protocol and self.subscribed_topics is not None
        return -1 if knows_topics and self.state is GroupState.STABLE else None

    @property
    def can_rebalance(self) -> bool:
        return self.state in _MAY_COME_FROM[GroupState.PREPARING_REBALANCE]

    @property
    def rebalance_timeout_ms(self) -> int:
        """The longest rebalance timeout of any member."""
        return max((member.rebalance_timeout_ms for member in self.members.values()), default=0)

    @property
    def has_all_joined(self) -> bool:
        return len(self.members) == self.awaiting_join_count and not self.pending_joins

    def is_subscribed_to(self, topic: str) -> bool:
        if self.subscribed_topics is None:
            return self.uses_consumer_protocol
        return topic in self.subscribed_topics

    def validate_member(self, member_id: str, instance_id: str | None) -> ErrorCode:
        """Check a member's identity.

        Returns NONE, UNKNOWN_MEMBER_ID, or FENCED_INSTANCE_ID if another process has taken the
        instance id.
        """
        if instance_id is not None:
            current = self.static_members.get(instance_id)
            if current is None:
                return ErrorCode.UNKNOWN_MEMBER_ID
            if current != member_id:
                return ErrorCode.FENCED_INSTANCE_ID
        return ErrorCode.NONE if member_id in self.members else ErrorCode.UNKNOWN_MEMBER_ID

    def validate_offset_commit(
        self, request: OffsetCommitRequest, *, is_transactional: bool = False
    ) -> ErrorCode:
        """Return the error for an offset commit, or NONE.

        A transactional commit may omit the member's identity.
        """
        generation_id = request.generation_id_or_member_epoch
        if generation_id < 0 and self.state is GroupState.EMPTY:
            return ErrorCode.NONE
        if generation_id < 0 and not request.member_id and request.group_instance_id is None:
            # Not even an admin may change the offsets of a group that has members.
            return ErrorCode.NONE if is_transactional else ErrorCode.UNKNOWN_MEMBER_ID
        error = self.validate_member(request.member_id, request.group_instance_id)
        if error is not ErrorCode.NONE:
            return error
        if generation_id != self.generation_id:
            return ErrorCode.ILLEGAL_GENERATION
        if self.state is GroupState.COMPLETING_REBALANCE and not is_transactional:
            return ErrorCode.REBALANCE_IN_PROGRESS
        return ErrorCode.NONE

    def supports(self, protocol_type: str, protocols: Sequence[tuple[str, bytes]]) -> bool:
        """Return True if one of these protocols is supported by every current member."""
        names = _named_once(protocols)
        if self.state is GroupState.EMPTY:
            return protocol_type != "" and len(names) > 0
        size = len(self.members)
        return self.protocol_type == protocol_type and any(
            self._supported.get(name, 0) == size for name in names
        )

    # --- state

    def transition(self, state: GroupState, wall_ms: int) -> None:
        assert self.state in _MAY_COME_FROM[state], f"{self.group_id}: {self.state} -> {state}"
        self.previous_state = self.state
        self.state = state
        self.state_timestamp_ms = wall_ms

    def next_generation(self, wall_ms: int) -> None:
        """Start the next generation with the joined members, or become EMPTY without any."""
        self.generation_id += 1
        self.protocol_name = self.select_protocol() if self.members else None
        self.subscribed_topics = self.compute_subscribed_topics()
        self.transition(
            GroupState.COMPLETING_REBALANCE if self.members else GroupState.EMPTY, wall_ms
        )
        self.pending_syncs.clear()

    # --- members

    def add(self, member: Member, parked: Parked[JoinGroupResponse] | None = None) -> None:
        if member.instance_id is not None:
            assert member.instance_id not in self.static_members, member.instance_id
            self.static_members[member.instance_id] = member.member_id
        if not self.members:
            self.protocol_type = member.protocol_type
        assert self.protocol_type == member.protocol_type, member.protocol_type
        if self.leader_id is None:
            self.leader_id = member.member_id
        self.members[member.member_id] = member
        self._count(member, 1)
        self.park_join(member, parked)
        self.pending_joins.pop(member.member_id, None)

    def remove(self, member_id: str) -> Member | None:
        """Remove a member or pending member. If it was the leader, the next member takes over."""
        member = self.members.pop(member_id, None)
        if member is not None:
            self._count(member, -1)
            self.park_join(member, None)
            if member.instance_id is not None:
                del self.static_members[member.instance_id]
        if self.leader_id == member_id:
            self.leader_id = next(iter(self.members), None)
        self.pending_joins.pop(member_id, None)
        self.pending_syncs.discard(member_id)
        return member

    def replace_static(
        self, member: Member, new_member_id: str, session: Deadline[GroupEvent]
    ) -> Member:
        """Replace a static member with a new one that has the same instance id.

        The caller must respond to the old member's parked requests.
        """
        assert member.instance_id is not None
        del self.members[member.member_id]
        self.park_join(member, None)
        replacement = Member(
            member_id=new_member_id,
            instance_id=member.instance_id,
            client_id=member.client_id,
            client_host=member.client_host,
            rebalance_timeout_ms=member.rebalance_timeout_ms,
            session_timeout_ms=member.session_timeout_ms,
            protocol_type=member.protocol_type,
            protocols=member.protocols,
            session=session,
            assignment=member.assignment,
        )
        self.members[new_member_id] = replacement
        if self.leader_id == member.member_id:
            self.leader_id = new_member_id
        self.static_members[member.instance_id] = new_member_id
        return replacement

    def update(
        self,
        member: Member,
        protocols: list[tuple[str, bytes]],
        rebalance_timeout_ms: int,
        session_timeout_ms: int,
        parked: Parked[JoinGroupResponse] | None,
    ) -> None:
        """Update the protocols and timeouts of a member that joins again."""
        self._count(member, -1)
        member.protocols = protocols
        self._count(member, 1)
        member.rebalance_timeout_ms = rebalance_timeout_ms
        member.session_timeout_ms = session_timeout_ms
        self.park_join(member, parked)

    def park_join(self, member: Member, parked: Parked[JoinGroupResponse] | None) -> None:
        """Set the member's JoinGroup that waits for the rebalance, or clear it with None."""
        self.awaiting_join_count += (parked is not None) - (member.awaiting_join is not None)
        member.awaiting_join = parked

    def elect_joined_leader(self) -> bool:
        """Ensure that the leader is a member that has rejoined. Return False if none has."""
        if self.leader_id is None:
            return False
        if self.members[self.leader_id].awaiting_join is not None:
            return True
        for member in self.members.values():
            if member.awaiting_join is not None:
                log.info(
                    "group %s: leader %s did not rejoin in time, the new leader is %s",
                    self.group_id,
                    self.leader_id,
                    member.member_id,
                )
                self.leader_id = member.member_id
                return True
        return False

    # --- protocols

    # No fault injection: it is the middle of a change of the members.
    def _count(self, member: Member, change: int) -> None:
        for name in _named_once(member.protocols):
            self._supported[name] = self._supported.get(name, 0) + change
            if self._supported[name] == 0:
                del self._supported[name]

    def select_protocol(self) -> str | None:
        """Return the protocol with the most votes among those that all members support."""
        size = len(self.members)
        candidates = {name for name, count in self._supported.items() if count == size}
        votes: dict[str, int] = {}
        for member in self.members.values():
            choice = member.vote(candidates)
            if choice is not None:
                votes[choice] = votes.get(choice, 0) + 1
        if len(votes) <= 1:
            return next(iter(votes), None)
        return max(self.in_counting_order(votes), key=votes.__getitem__)

    @staticmethod
    def in_counting_order(protocols: Collection[str]) -> list[str]:
        """Order protocols as Kafka's map of votes does. The first one wins a tie."""
        return hash_map_order(protocols, string_hash)

    def compute_subscribed_topics(self) -> set[str] | None:
        if not self.uses_consumer_protocol:
            return None
        if not self.members:
            return set()
        if self.protocol_name is None:
            return None
        topics: set[str] = set()
        try:
            for member in self.members.values():
                topics.update(subscription_topics(member.metadata(self.protocol_name)))
        except (StructError, ValueError) as error:
            log.warning(
                "group %s: cannot read the subscriptions of protocol %s: %s",
                self.group_id,
                self.protocol_name,
                error,
            )
            return None
        return topics

    def joined_members(self) -> list[JoinGroupResponseMember]:
        """Return the member list from which the leader computes assignments."""
        protocol = self.protocol_name
        assert protocol is not None
        return [
            JoinGroupResponseMember(
                member_id=member.member_id,
                group_instance_id=member.instance_id,
                metadata=member.metadata(protocol),
            )
            for member in self.members.values()
        ]


def _named_once(protocols: Sequence[tuple[str, bytes]]) -> list[str]:
    """Return the protocol names that appear exactly once, the only ones that can be chosen.

    Kafka counts a repeated name as two members, and so picks another. If there is none, it never
    responds.
    """
    if len(distinct := dict(protocols)) == len(protocols):
        return list(distinct)
    times = Counter(name for name, _ in protocols)
    return [name for name, count in times.items() if count == 1]
