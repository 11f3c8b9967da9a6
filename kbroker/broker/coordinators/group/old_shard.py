"""Where the groups of Kafka's old coordinator (kafka.coordinator.group) behave differently.

It knows only classic groups, keeps a new group in memory until it has something to store, and
removes an empty group as soon as a deletion leaves it without offsets.
"""

from itertools import chain
from operator import attrgetter
from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.runtime.replaced import LATEST
from kbroker.broker.coordinators.runtime.result import Result
from kbroker.common.java_order import string_hash
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.leave_group import LeaveGroupResponse, MemberResponse

from .classic.group import ClassicGroup, GroupState
from .classic.result import GroupCreated
from .committed_offsets import NO_PRODUCER
from .partition_maps import each_partition_once
from .records import GroupRemoved, ModernRecord, OffsetRemoved
from .shard import GroupShard

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from kbroker.broker.coordinators.runtime.result import Now, Parked
    from kbroker.turns.steps import Steps
    from kbroker.wire.messages.describe_groups import DescribedGroup
    from kbroker.wire.messages.join_group import JoinGroupRequest, JoinGroupResponse
    from kbroker.wire.messages.leave_group import LeaveGroupRequest, MemberIdentity
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
    from kbroker.wire.messages.offset_delete import OffsetDeleteRequest, OffsetDeleteResponse
    from kbroker.wire.messages.offset_fetch import OffsetFetchRequestGroup, OffsetFetchResponseGroup
    from kbroker.wire.messages.sync_group import SyncGroupRequest, SyncGroupResponse

    from .classic.join_rules import Client
    from .classic.result import GroupResult
    from .records import Record

_INT_MASK: Final = 0xFFFFFFFF
_INDEX: Final = attrgetter("partition_index")


class OldClassicGroup(ClassicGroup):
    """A group whose votes for a protocol are counted in a Scala map."""

    __slots__ = ()

    @staticmethod
    def in_counting_order(protocols: Collection[str]) -> list[str]:
        return _trie_order({name: _improved(string_hash(name)) for name in protocols})


class OldGroupShard(GroupShard):
    """One partition's groups, with the old coordinator's differences."""

    classic_group_class = OldClassicGroup

    # --- members

    def decide_join(
        self,
        request: JoinGroupRequest,
        client: Client,
        parked: Parked[JoinGroupResponse],
        member_uuid: str,
        now: Now,
    ) -> GroupResult[JoinGroupResponse]:
        result = super().decide_join(request, client, parked, member_uuid, now)
        if isinstance(result.on_commit, GroupCreated):
            result.records, result.on_commit = [], None
        group = self.groups.get(request.group_id)
        if group is not None and group.generation_id > 0:
            group.new_member_added = False  # newcomers extend only a group's very first delay
        return result

    def decide_sync(
        self, request: SyncGroupRequest, parked: Parked[SyncGroupResponse], now: Now
    ) -> GroupResult[SyncGroupResponse]:
        result = super().decide_sync(request, parked, now)
        if result.response is not None and not result.response.error_code:
            member = self.groups[request.group_id].members[request.member_id]
            self._classic.rebalance_rules.put_off_session(member, now)
        return result

    def decide_leave(
        self, request: LeaveGroupRequest, identities: list[MemberIdentity], now: Now
    ) -> GroupResult[LeaveGroupResponse]:
        """Remove members one by one, so that a rebalance may complete between two of them."""
        members: list[MemberResponse] = []
        result: GroupResult[LeaveGroupResponse] = Result(now, LeaveGroupResponse(members=members))
        group, rules = self.groups.get(request.group_id), self._classic.rebalance_rules
        for identity in identities:
            member_id, instance_id = identity.member_id, identity.group_instance_id
            if group is not None and member_id in group.pending_joins:
                rules.remove(group, member_id)  # it had no assignment, so no rebalance starts
                rules.maybe_complete_join(group, result)
                members.append(MemberResponse(member_id=member_id, group_instance_id=instance_id))
                continue
            one = super().decide_leave(request, [identity], now)
            assert one.response is not None
            members += one.response.members
            result.records += one.records
            result.answers += one.answers
        return result

    # --- offsets

    def ensure_group(self, group_id: str, now: Now) -> None:
        """Create an empty group in memory, unless it exists. It expires if it stays unused."""
        if group_id not in self.groups:
            self._classic.add_empty(group_id, now.wall_ms)

    def _decide_commit(
        self, request: OffsetCommitRequest, api_version: int, now: Now, *, is_transactional: bool
    ) -> GroupResult[OffsetCommitResponse] | ErrorCode:
        request.topics = each_partition_once(request.topics, attrgetter("partitions"), _INDEX)
        if is_transactional or request.generation_id_or_member_epoch < 0:
            self.ensure_group(request.group_id, now)
        elif request.group_id not in self.groups:
            return ErrorCode.ILLEGAL_GENERATION
        return super()._decide_commit(request, api_version, now, is_transactional=is_transactional)

    def fetch_offsets(
        self, request: OffsetFetchRequestGroup, *, require_stable: bool, committed_end: int = LATEST
    ) -> Steps[OffsetFetchResponseGroup]:
        if request.topics is not None:
            indexes = attrgetter("partition_indexes")
            request.topics = each_partition_once(request.topics, indexes, int)
        return super().fetch_offsets(
            request, require_stable=require_stable, committed_end=committed_end
        )

    def decide_delete_offsets(
        self, request: OffsetDeleteRequest, now: Now
    ) -> GroupResult[OffsetDeleteResponse]:
        request.topics = each_partition_once(request.topics, attrgetter("partitions"), _INDEX)
        result = super().decide_delete_offsets(request, now)
        group = self.groups.get(request.group_id)
        if group is not None and request.topics and self._is_unused(group, len(result.records)):
            result.records.append(GroupRemoved(group.group_id))
        return result

    def decide_topics_deleted(self, deleted: Mapping[str, bytes], now: Now) -> GroupResult[None]:
        """Also remove every empty group that has no offsets afterwards, whatever it has read."""
        result = super().decide_topics_deleted(deleted, now)
        assert result.rest is not None
        result.rest = chain(result.rest, self._unused_without(deleted))
        return result

    def _unused_without(self, deleted: Mapping[str, bytes]) -> Iterator[list[Record]]:
        for group_id in list(self.groups):
            # The last tombstones for the deleted topics may not have been applied yet.
            going = sum(
                self.offsets.is_of_deleted(topic, value, deleted)
                for topic, _, value in self.offsets.of_group(group_id)
            )
            group = self.groups.get(group_id)
            yield [GroupRemoved(group_id)] if group and self._is_unused(group, going) else []

    def _is_unused(self, group: ClassicGroup, going_count: int) -> bool:
        """Return True if a group has no members, and no offsets but those being removed."""
        return (
            group.is_empty
            and not group.pending_joins
            and not self.offsets.has_open_transactions(group.group_id)
            and sum(1 for _ in self.offsets.of_group(group.group_id)) == going_count
        )

    # --- administration and the log

    def describe(
        self, group_id: str, api_version: int, *, committed_end: int = LATEST
    ) -> DescribedGroup:
        described = super().describe(group_id, api_version, committed_end=committed_end)
        if described.group_state != GroupState.STABLE.value:
            for member in described.members:
                member.member_assignment = b""
        return described

    def _note_uncommitted(
        self, record: Record, offset: int, committed_end: int, producer_id: int
    ) -> None:
        """Show a deletion at once, since its response does not wait for the commit either."""
        super()._note_uncommitted(record, offset, committed_end, producer_id)
        if isinstance(record, OffsetRemoved):
            self.offsets.reveal(record, offset)
        elif isinstance(record, GroupRemoved):
            self._classic.replaced.reveal(record.group_id, offset)

    def replay(self, record: Record, record_offset: int, producer_id: int = NO_PRODUCER) -> None:
        """Apply a record. Of a group of another protocol, only the offsets remain."""
        if not isinstance(record, ModernRecord):
            super().replay(record, record_offset, producer_id)


def _improved(code: int) -> int:
    """Spread the bits of a hash code, as scala.collection.Hashing.improve does."""
    code = (code + ~(code << 9)) & _INT_MASK
    code ^= code >> 14
    code = (code + (code << 4)) & _INT_MASK
    return code ^ code >> 10


def _trie_order(hashes: Mapping[str, int]) -> list[str]:
    """Order keys as Scala's immutable HashMap does: by five bits a level, lone keys first."""
    if not any(hashes.values()):
        return list(hashes)
    slots: dict[int, dict[str, int]] = {}
    for key, code in hashes.items():
        slots.setdefault(code & 31, {})[key] = code >> 5
    order = sorted(slots, key=lambda slot: (len(slots[slot]) > 1, slot))
    return [key for slot in order for key in _trie_order(slots[slot])]
