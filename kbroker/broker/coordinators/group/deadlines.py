"""The events of the group coordinator's deadlines."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class SessionDue:
    """A member's session has timed out, or a pending member did not join with its id."""

    group_id: str
    member_id: str


@dataclass(frozen=True, slots=True)
class JoinDue:
    """The time to join a rebalance is over."""

    group_id: str


@dataclass(frozen=True, slots=True)
class SyncDue:
    """The time to send SyncGroup for a generation is over."""

    group_id: str
    generation_id: int


@dataclass(frozen=True, slots=True)
class TimerDue:
    """A named timer of a modern group, or of one of its members, has expired."""

    group_id: str
    member_id: str
    name: str


@dataclass(frozen=True, slots=True)
class CleanupDue:
    """Time to look for expired offsets and groups."""


GroupEvent = SessionDue | JoinDue | SyncDue | TimerDue | CleanupDue
