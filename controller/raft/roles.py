"""The roles of a quorum node, and the table of allowed transitions between them.

A role is an immutable value. `RoleState.become` performs every transition: it checks the table, and
stores the state that must survive a crash.

Source: org.apache.kafka.raft.QuorumState and ElectionState of 4.x, with pre-vote (KIP-996).
"""

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from .voters import Endpoints, ReplicaKey


NEVER = 1 << 62
"""A deadline, in milliseconds, that is never reached."""

PRE_VOTE_SINCE = 2
"""The first version of Vote that has pre-votes."""

TURNS_A_TIMEOUT = 20
"""The number of slots within an election timeout in which voters take turns to be candidates."""


class ElectionState(NamedTuple):
    """A node's epoch, leader and vote.

    Only this and the log must survive a crash, so it is stored in the quorum-state file.
    The epoch never decreases. Within an epoch, `voted` and `leader_id` never change once set.
    """

    epoch: int
    leader_id: int | None = None
    voted: ReplicaKey | None = None


class Unattached(NamedTuple):
    """A node that knows an epoch and is looking for its leader.

    `voted` is its binding vote in this epoch. It may know the leader's id, but not its address.
    """

    epoch: int
    deadline_ms: int
    leader_id: int | None = None
    voted: ReplicaKey | None = None


class Prospective(NamedTuple):
    """A node that holds a non-binding pre-vote in the current epoch."""

    epoch: int
    deadline_ms: int
    leader_id: int | None = None
    endpoints: Endpoints = ()
    voted: ReplicaKey | None = None
    granted: frozenset[int] = frozenset()
    rejected: frozenset[int] = frozenset()


class Candidate(NamedTuple):
    """A node that has started a new epoch, voted for itself, and is requesting votes."""

    epoch: int
    deadline_ms: int
    voted: ReplicaKey
    granted: frozenset[int] = frozenset()
    rejected: frozenset[int] = frozenset()
    silent: frozenset[int] = frozenset()  # voters that will not respond


class Leader(NamedTuple):
    """The winner of an epoch.

    It may commit older records only once its own first record, at `start_offset`, is replicated.
    """

    epoch: int
    start_offset: int
    granting: frozenset[int]
    deadline_ms: int = NEVER


class Follower(NamedTuple):
    """A node that replicates from the leader at `endpoints`.

    Once the leader has responded, `has_fetched` is True and the node rejects pre-votes.
    """

    epoch: int
    deadline_ms: int
    leader_id: int
    endpoints: Endpoints = ()
    voted: ReplicaKey | None = None
    has_fetched: bool = False


class Resigned(NamedTuple):
    """A leader that has given up its epoch, and will not vote in it again."""

    epoch: int
    deadline_ms: int
    successors: tuple[ReplicaKey, ...] = ()
    unacknowledged: frozenset[int] = frozenset()


type Role = Unattached | Prospective | Candidate | Leader | Follower | Resigned

# Which role may follow which. Moves to a higher epoch lead to Unattached or Follower; a role may
# also replace itself.
MOVES: dict[type, frozenset[type]] = {
    Unattached: frozenset({Unattached, Prospective, Follower}),
    Prospective: frozenset({Unattached, Prospective, Candidate, Follower}),
    Candidate: frozenset({Unattached, Candidate, Prospective, Leader, Follower}),
    Leader: frozenset({Unattached, Resigned, Follower}),
    Follower: frozenset({Unattached, Prospective, Follower}),
    Resigned: frozenset({Unattached, Resigned, Follower}),
}


def can_grant_vote(
    role: Role, candidate: ReplicaKey, *, log_is_up_to_date: bool, pre_vote: bool
) -> bool:
    """Return True if `role` may vote for `candidate` in the role's own epoch.

    Source: EpochState.canGrantVote.
    """
    match role:
        case Leader() | Resigned():
            return False
        case Follower():
            # A follower grants a pre-vote only if it has not heard from its leader.
            return pre_vote and log_is_up_to_date and not role.has_fetched
        case Candidate():
            return pre_vote and log_is_up_to_date
        case Unattached() | Prospective():
            if pre_vote:
                return log_is_up_to_date
            if role.voted is not None:
                return role.voted.id == candidate.id and (
                    role.voted.directory_id is None
                    or role.voted.directory_id == candidate.directory_id
                )
            return role.leader_id is None and log_is_up_to_date
