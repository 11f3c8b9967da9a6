"""Elections: a voter first holds a pre-vote, then becomes a candidate in a new epoch.

Source: KafkaRaftClient, QuorumState; KIP-996.
"""

from typing import TYPE_CHECKING

from .quorum import is_lost, is_won
from .roles import Candidate, Follower, Leader, Prospective, Resigned, Unattached
from .transitions import become_follower, become_unattached, stand_soon

if TYPE_CHECKING:
    from .leader_rules import LeaderRules
    from .log_state import LogState
    from .role_state import RoleState
    from .timeouts import RaftConfig, Timeouts
    from .voter_view import VoterView


class CandidateRules:
    """The rules by which a node stands for election."""

    def __init__(
        self,
        role_state: RoleState,
        voter_view: VoterView,
        log_state: LogState,
        timeouts: Timeouts,
        config: RaftConfig,
        leader_rules: LeaderRules,
    ) -> None:
        self._role_state = role_state
        self._voter_view = voter_view
        self._log_state = log_state
        self._timeouts = timeouts
        self._config = config
        self._leader_rules = leader_rules
        self._log = log_state.log

    @property
    def may_stand(self) -> bool:
        """True if this node may be a candidate.

        This includes a voter whose removal may still be uncommitted, because the others may need
        its log.
        """
        watermark, voter_view = self._log_state.high_watermark, self._voter_view
        committed = self._log.start_offset if watermark is None else watermark
        return voter_view.is_voter or voter_view.history.named_since(committed, voter_view.local)

    def time_out(self, now_ms: int) -> None:
        """Move on from a role whose deadline has passed."""
        role = self._role_state.role
        if self._log.flushed_offset < self._log.end_offset and self.excuse_leader(now_ms):
            return
        match role:
            case Resigned():
                become_unattached(self._role_state, self._timeouts, role.epoch + 1, now_ms)
            case Prospective():
                self._lose_pre_vote(role, now_ms)
            case Leader():
                raise AssertionError("a leader has no election timeout")
            case Unattached() | Candidate() | Follower() if self.may_stand:
                self.stand_for_pre_vote(now_ms)
            case Unattached():
                self._role_state.become(
                    role._replace(deadline_ms=self._timeouts.election_deadline(now_ms))
                )
            case Follower() | Candidate():
                become_unattached(
                    self._role_state, self._timeouts, role.epoch, now_ms, self._role_state.leader_id
                )

    def excuse_leader(self, now_ms: int) -> bool:
        """Restart the fetch timeout of a follower whose own flush has kept it from fetching.

        Without pre-votes, one slow disk would depose every leader. Returns True if it restarted.
        """
        role = self._role_state.role
        if self._config.has_pre_vote or not isinstance(role, Follower) or not role.has_fetched:
            return False
        self._role_state.become(role._replace(deadline_ms=self._timeouts.fetch_deadline(now_ms)))
        return True

    def stand_for_pre_vote(self, now_ms: int) -> None:
        """Begin a pre-vote. In a release without pre-votes, it is won without asking."""
        role = self._role_state.role
        assert isinstance(role, Unattached | Follower | Candidate)
        granted = self._own_vote() if self._config.has_pre_vote else self._voter_view.voters.ids
        self._role_state.become(
            Prospective(
                epoch=role.epoch,
                leader_id=self._role_state.leader_id,
                endpoints=role.endpoints if isinstance(role, Follower) else (),
                voted=role.voted,
                granted=granted,
                deadline_ms=self._timeouts.election_deadline(now_ms),
            )
        )
        self.count_votes(now_ms)

    def count_votes(self, now_ms: int) -> None:
        """Move on if the pre-vote or the election is decided."""
        role = self._role_state.role
        if isinstance(role, Prospective) and is_won(role.granted, len(self._voter_view.voters)):
            self._role_state.become(
                Candidate(
                    epoch=role.epoch + 1,
                    voted=self._voter_view.local,
                    granted=self._own_vote(),
                    deadline_ms=self._timeouts.election_deadline(now_ms),
                )
            )
            role = self._role_state.role
        if isinstance(role, Candidate) and is_won(role.granted, len(self._voter_view.voters)):
            self._leader_rules.lead(role, now_ms)
        elif isinstance(role, Prospective) and is_lost(role.rejected, len(self._voter_view.voters)):
            self._lose_pre_vote(role, now_ms)
        elif isinstance(role, Candidate) and role.rejected and self._has_heard_of_all(role):
            # The vote is split, and no outstanding response can decide it. Without a pre-vote this
            # log may also be too short, so a voter with a longer one gets to stand first.
            head_start_ms = 0 if self._config.has_pre_vote else self._timeouts.split_ms
            stand_soon(self._role_state, self._timeouts, role, now_ms + head_start_ms)

    def _own_vote(self) -> frozenset[int]:
        """Return this node's vote for itself, which is empty unless it is a voter."""
        return frozenset({self._voter_view.local.id} if self._voter_view.is_voter else ())

    def _has_heard_of_all(self, role: Candidate) -> bool:
        return len(role.granted | role.rejected | role.silent) == len(self._voter_view.voters)

    def _lose_pre_vote(self, role: Prospective, now_ms: int) -> None:
        if role.leader_id is not None and self._voter_view.address(role.endpoints) is not None:
            become_follower(
                self._role_state, self._timeouts, role.epoch, role.leader_id, role.endpoints, now_ms
            )
            return
        self._role_state.become(
            Unattached(
                epoch=role.epoch,
                leader_id=role.leader_id,
                voted=role.voted,
                deadline_ms=self._timeouts.election_deadline(now_ms),
            )
        )
