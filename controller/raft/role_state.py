"""A node's role, and the state that ends with the role.

Every transition is checked against `MOVES`, and stored if it must survive a crash. The rules above
decide which transition to make. Source: QuorumState.
"""

from typing import TYPE_CHECKING, NamedTuple

from .roles import (
    MOVES,
    Candidate,
    ElectionState,
    Follower,
    Leader,
    Prospective,
    Resigned,
    Unattached,
)

if TYPE_CHECKING:
    from .effects import Outbox
    from .inflight_requests import Requests
    from .leader_state import LeaderState
    from .log import SnapshotId
    from .roles import Role
    from .timeouts import Timeouts


class PartialSnapshot(NamedTuple):
    """The part of a snapshot that has been fetched. `position` is the number of bytes received."""

    id: SnapshotId
    position: int = 0
    is_whole: bool = False


class FollowerState:
    """A follower's replication state under one leader."""

    def __init__(self) -> None:
        self.snapshot: PartialSnapshot | None = None
        self.is_described = False  # the leader has acknowledged this voter's UpdateVoter
        self.has_lost_request = False  # since the leader's last response
        # The leader's first high watermark since the contact with it was last interrupted.
        self.catch_up_end: int | None = None
        self.is_left = False  # the leader has said that it leads no more
        self.is_compared = False  # the log's last batch with the leader's, on `connection`
        self.connection: object = None


class RoleState:
    """The role. `leader_state`, `follower` and `requests` start anew with each role or epoch."""

    def __init__(
        self, local_id: int, stored: ElectionState | None, timeouts: Timeouts, outbox: Outbox
    ) -> None:
        self.role: Role = Unattached(epoch=0, deadline_ms=0)
        self.stored = stored or ElectionState(epoch=0)
        self.leader_state: LeaderState | None = None
        self.follower = FollowerState()
        self.requests: Requests | None = None  # until this node has peers
        self._local_id = local_id
        self._timeouts = timeouts
        self._outbox = outbox

    @property
    def epoch(self) -> int:
        return self.role.epoch

    @property
    def leader_id(self) -> int | None:
        match self.role:
            case Leader() | Resigned():
                return self._local_id
            case Follower() | Unattached() | Prospective():
                return self.role.leader_id
            case Candidate():
                return None

    def begin_as(self, role: Role) -> None:
        """Take the first role after a start."""
        self.role = role
        self._persist()

    def become(self, role: Role) -> None:
        """Change the role. Every transition goes through this method."""
        assert type(role) in MOVES[type(self.role)], f"{self.role} cannot become {role}"
        assert role.epoch >= self.role.epoch, f"epoch would fall: {self.role} to {role}"
        if role.epoch > self.role.epoch:
            self._timeouts.note_new_epoch()
        entered = type(role) is not type(self.role) or role.epoch != self.role.epoch
        self.role = role
        self._persist()
        if entered:
            self._end_old_role()

    def _end_old_role(self) -> None:
        """Forget the old role's requests, and fail the fetches that wait on this node."""
        if self.requests is not None:
            self.requests.clear()
        self.follower = FollowerState()
        if self.leader_state is not None and self.leader_state.purgatory is not None:
            self._outbox.effects.answer += self.leader_state.purgatory.abandon(self.role)
        self.leader_state = None

    def _persist(self) -> None:
        match self.role:
            case Leader() | Resigned():
                state = ElectionState(epoch=self.role.epoch, leader_id=self._local_id)
            case Candidate():
                state = ElectionState(epoch=self.role.epoch, voted=self.role.voted)
            case Unattached() | Prospective() | Follower():
                state = ElectionState(
                    epoch=self.role.epoch, leader_id=self.role.leader_id, voted=self.role.voted
                )
        if state != self.stored:
            self.stored = state
            self._outbox.effects.persist = state
