"""The role changes that need no election: at a start, and on news of an epoch or a leader.

Source: QuorumState.initialize, KafkaRaftClient.maybeTransition.
"""

from typing import TYPE_CHECKING

from .roles import Candidate, Follower, Leader, Prospective, Resigned, Unattached

if TYPE_CHECKING:
    from .messages import Known
    from .role_state import RoleState
    from .roles import ElectionState, Role
    from .timeouts import RaftConfig, Timeouts
    from .voter_view import VoterView
    from .voters import Endpoints, ReplicaKey

# For how many turns a starting voter looks for a leader, if its candidacy would depose one.
LOOKING_TURNS = 5


def first_role(
    stored: ElectionState,
    last_epoch: int,
    voter_view: VoterView,
    timeouts: Timeouts,
    config: RaftConfig,
    now_ms: int,
) -> Role:
    """Return the role that the stored state allows, given the `last_epoch` of the log.

    Voters take turns instead of waiting for an election timeout: usually they all start at once,
    and if there is a leader, its followers reject the pre-vote. Without pre-votes, they first take
    some time to look for that leader.
    """
    before = sum(1 for each in voter_view.voters.ids if each < voter_view.local.id)
    before += 0 if config.has_pre_vote else LOOKING_TURNS
    turn_ms = now_ms + timeouts.turns_ms(before)
    endpoints = voter_view.endpoints_of(stored.leader_id)
    if stored.epoch < last_epoch:
        return Unattached(epoch=last_epoch, deadline_ms=turn_ms)
    if stored.leader_id == voter_view.local.id:
        # Unflushed records of our old epoch may be lost, so no record may ever be written in it
        # again.
        return Unattached(epoch=stored.epoch + 1, deadline_ms=turn_ms)
    if stored.leader_id is not None and voter_view.address(endpoints) is not None:
        return Follower(
            epoch=stored.epoch,
            leader_id=stored.leader_id,
            endpoints=endpoints,
            voted=stored.voted,
            deadline_ms=timeouts.fetch_deadline(now_ms),
        )
    return Unattached(
        epoch=stored.epoch,
        leader_id=stored.leader_id,
        voted=stored.voted,
        deadline_ms=turn_ms if stored.leader_id is None else timeouts.election_deadline(now_ms),
    )


def learn(
    role_state: RoleState, voter_view: VoterView, timeouts: Timeouts, known: Known, now_ms: int
) -> None:
    """Update the role from the epoch and leader that another node reported."""
    role = role_state.role
    # A report that this node is the leader refers to an incarnation with another disk.
    leader_id = None if known.leader_id == voter_view.local.id else known.leader_id
    endpoints = known.endpoints or voter_view.endpoints_of(leader_id)
    if known.epoch < role.epoch or (known.epoch == role.epoch and leader_id is None):
        return
    if known.epoch == role.epoch:
        assert role_state.leader_id in (None, leader_id), f"{leader_id} leads, says {role}"
        if role_state.leader_id is not None and not isinstance(role, Unattached):
            return
    if leader_id is not None and voter_view.address(endpoints) is not None:
        become_follower(role_state, timeouts, known.epoch, leader_id, endpoints, now_ms)
    elif known.epoch > role.epoch:
        become_unattached(role_state, timeouts, known.epoch, now_ms, leader_id)


def become_unattached(
    role_state: RoleState, timeouts: Timeouts, epoch: int, now_ms: int, leader_id: int | None = None
) -> None:
    """Look for the leader of `epoch`. An election timeout that is running keeps running."""
    role = role_state.role
    deadline = role.deadline_ms
    if not isinstance(role, Unattached | Prospective | Candidate):
        deadline = timeouts.election_deadline(now_ms)
    voted = _vote_in(epoch, role)
    role_state.become(
        Unattached(epoch=epoch, leader_id=leader_id, voted=voted, deadline_ms=deadline)
    )


def become_follower(
    role_state: RoleState,
    timeouts: Timeouts,
    epoch: int,
    leader_id: int,
    endpoints: Endpoints,
    now_ms: int,
) -> None:
    role_state.become(
        Follower(
            epoch=epoch,
            leader_id=leader_id,
            endpoints=endpoints,
            voted=_vote_in(epoch, role_state.role),
            deadline_ms=timeouts.fetch_deadline(now_ms) + timeouts.backoff_ms(),
        )
    )


def stand_soon(
    role_state: RoleState, timeouts: Timeouts, role: Candidate | Unattached, now_ms: int
) -> None:
    """Move the election timeout up to a short random pause, unless it ends sooner."""
    deadline_ms = min(role.deadline_ms, now_ms + timeouts.short_pause_ms())
    role_state.become(role._replace(deadline_ms=deadline_ms))


def _vote_in(epoch: int, role: Role) -> ReplicaKey | None:
    """Return the vote that still binds a node that leaves `role` for another one in `epoch`."""
    if epoch != role.epoch or isinstance(role, Leader | Resigned):
        return None
    return role.voted
