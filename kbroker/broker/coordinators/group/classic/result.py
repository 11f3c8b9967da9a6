"""The follow-ups of group decisions, which are processed once their records are committed."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.records import Record
from kbroker.broker.coordinators.runtime.result import Result

if TYPE_CHECKING:
    from kbroker.broker.coordinators.runtime.result import Parked
    from kbroker.wire.messages.join_group import JoinGroupResponse

    from .group import ClassicGroup

# Each holds the group object, because another group with the same id may have been created since.


@dataclass(frozen=True, slots=True)
class GroupCreated:
    """A group that a JoinGroup created is in the log."""

    group: ClassicGroup


@dataclass(frozen=True, slots=True)
class AssignmentStored:
    """The leader's assignment is in the log: the generation can become stable."""

    group: ClassicGroup
    generation_id: int
    assignment: dict[str, bytes]


@dataclass(frozen=True, slots=True)
class StaticMemberStored:
    """A static member's new id is in the log, and needs no rebalance (KIP-345)."""

    group: ClassicGroup
    old_member_id: str
    new_member_id: str
    old_leader_id: str
    old_rebalance_timeout_ms: int
    old_session_timeout_ms: int
    old_protocols: list[tuple[str, bytes]]
    parked: Parked[JoinGroupResponse]
    api_version: int


OnCommit = GroupCreated | AssignmentStored | StaticMemberStored

type GroupResult[ResponseT] = Result[Record, OnCommit, ResponseT]
