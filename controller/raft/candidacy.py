"""Elections: a voter first holds a pre-vote, then becomes a candidate in a new epoch.

Source: KafkaRaftClient, QuorumState; KIP-996.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .quorum import is_lost, is_won
from .roles import Candidate, Follower, Leader, Prospective, Resigned, Unattached

if TYPE_CHECKING:
    from .node import RaftNode
    from .roles import Role

# At least this many split votes can be retried within one election timeout.
SPLITS_A_TIMEOUT = 4
# Without pre-votes: how many epochs may fail before nodes back off, and for how many election
# timeouts at most.
QUICK_EPOCHS = 2
BACKOFF_TIMEOUTS_MAX = 4


def stand_for_pre_vote(node: RaftNode, now_ms: int) -> None:
    """Begin a pre-vote. In a release without pre-votes, it is won without asking."""
    role = node.role
    assert isinstance(role, Unattached | Follower | Candidate)
    node.become(
        Prospective(
            epoch=role.epoch,
            leader_id=node.leader_id,
            endpoints=role.endpoints if isinstance(role, Follower) else (),
            voted=role.voted,
            granted=_own_vote(node) if node.config.has_pre_vote else frozenset(node.voters.ids),
            deadline_ms=node.election_deadline(now_ms),
        )
    )
    count_votes(node, now_ms)


def _own_vote(node: RaftNode) -> frozenset[int]:
    """Return this node's vote for itself, which is empty unless it is a voter."""
    return frozenset({node.local.id} if node.is_voter else ())


def count_votes(node: RaftNode, now_ms: int) -> None:
    """Move on if the pre-vote or the election is decided."""
    role = node.role
    if isinstance(role, Prospective) and is_won(role.granted, len(node.voters)):
        node.become(
            Candidate(
                epoch=role.epoch + 1,
                voted=node.local,
                granted=_own_vote(node),
                deadline_ms=node.election_deadline(now_ms),
            )
        )
        role = node.role
    if isinstance(role, Candidate) and is_won(role.granted, len(node.voters)):
        node.lead(role, now_ms)
    elif isinstance(role, Prospective) and is_lost(role.rejected, len(node.voters)):
        _lose_pre_vote(node, role, now_ms)
    elif isinstance(role, Candidate) and role.rejected and _has_heard_of_all(node, role):
        # The vote is split, and no outstanding response can decide it. Without a pre-vote this log
        # may also be too short, so a voter with a longer one gets to stand first.
        head_start_ms = node.config.election_timeout_ms // SPLITS_A_TIMEOUT
        stand_soon(node, role, now_ms + (0 if node.config.has_pre_vote else head_start_ms))


def stand_soon(node: RaftNode, role: Candidate | Unattached, now_ms: int) -> None:
    """Start the next election after a short random pause, unless one is due sooner."""
    pause_ms = node.rng.randrange(1 + node.config.election_timeout_ms // SPLITS_A_TIMEOUT)
    pause_ms += backoff_ms(node)
    node.become(role._replace(deadline_ms=min(role.deadline_ms, now_ms + pause_ms)))


def backoff_ms(node: RaftNode) -> int:
    """Return a random extra delay, whose range doubles with each epoch that has failed.

    Without pre-votes, every timeout ends the epoch for all voters. If disks or links are slow,
    candidates would otherwise split the vote, or depose each other, forever.
    """
    failed = node.fruitless_epochs - QUICK_EPOCHS
    if node.config.has_pre_vote or failed <= 0:
        return 0
    splits = min(1 << min(failed, 16), SPLITS_A_TIMEOUT * BACKOFF_TIMEOUTS_MAX)
    return node.rng.randrange(1 + splits * node.config.election_timeout_ms // SPLITS_A_TIMEOUT)


def _has_heard_of_all(node: RaftNode, role: Candidate) -> bool:
    return len(role.granted | role.rejected | role.silent) == len(node.voters)


def _lose_pre_vote(node: RaftNode, role: Prospective, now_ms: int) -> None:
    if role.leader_id is not None and node.address(role.endpoints) is not None:
        node.become_follower(role.epoch, role.leader_id, role.endpoints, now_ms)
        return
    node.become(
        Unattached(
            epoch=role.epoch,
            leader_id=role.leader_id,
            voted=role.voted,
            deadline_ms=node.election_deadline(now_ms),
        )
    )


def excuse_leader(node: RaftNode, now_ms: int) -> bool:
    """Restart the fetch timeout of a follower whose own flush has kept it from fetching.

    Without pre-votes, one slow disk would depose every leader. Returns whether it was restarted.
    """
    role = node.role
    if node.config.has_pre_vote or not isinstance(role, Follower) or not role.has_fetched:
        return False
    node.become(role._replace(deadline_ms=node.fetch_deadline(now_ms)))
    return True


def time_out(node: RaftNode, role: Role, now_ms: int) -> None:
    if node.log.flushed_offset < node.log.end_offset and excuse_leader(node, now_ms):
        return
    match role:
        case Resigned():
            node.become_unattached(role.epoch + 1, now_ms)
        case Prospective():
            _lose_pre_vote(node, role, now_ms)
        case Leader():
            raise AssertionError("a leader has no election timeout")
        case Unattached() | Candidate() | Follower() if node.may_stand:
            stand_for_pre_vote(node, now_ms)
        case Unattached():
            node.become(role._replace(deadline_ms=node.election_deadline(now_ms)))
        case Follower() | Candidate():
            node.become_unattached(role.epoch, now_ms, node.leader_id)
