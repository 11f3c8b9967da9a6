"""A voter's responses to Vote, BeginQuorumEpoch and EndQuorumEpoch.

A vote is stored before it is sent, because it is part of the role. Source: KafkaRaftClient.
"""

from typing import TYPE_CHECKING

from .messages import (
    BeginQuorumEpochReply,
    EndQuorumEpochReply,
    Known,
    Refusal,
    VoteReply,
    known_by,
)
from .roles import Follower, Prospective, Unattached, can_grant_vote
from .transitions import become_unattached, learn, stand_soon

if TYPE_CHECKING:
    from .log import EpochLog
    from .messages import BeginQuorumEpoch, EndQuorumEpoch, Vote
    from .role_state import RoleState
    from .timeouts import RaftConfig, Timeouts
    from .voter_view import VoterView
    from .voters import ReplicaKey


class VoteHandlers:
    """The rules by which a node takes part in the elections of others."""

    def __init__(
        self,
        role_state: RoleState,
        voter_view: VoterView,
        log: EpochLog,
        timeouts: Timeouts,
        config: RaftConfig,
    ) -> None:
        self._role_state = role_state
        self._voter_view = voter_view
        self._log = log
        self._timeouts = timeouts
        self._config = config

    def on_vote(self, vote: Vote, now_ms: int) -> VoteReply:
        refusal = self._refusal(vote.epoch)
        past_epoch = vote.epoch if vote.pre_vote else vote.epoch - 1
        if vote.log_end.epoch > past_epoch or vote.log_end.offset < 0:
            refusal = Refusal.INVALID_REQUEST
        granted = False
        if refusal is Refusal.NONE:
            if vote.epoch > self._role_state.epoch:
                become_unattached(self._role_state, self._timeouts, vote.epoch, now_ms)
            self._hear_candidate(vote.candidate.id)
            if self._is_meant_for_us(vote.voter):
                granted = not self._abstains(vote.log_end.offset, now_ms) and can_grant_vote(
                    self._role_state.role,
                    vote.candidate,
                    log_is_up_to_date=vote.log_end >= self._log.end,
                    pre_vote=vote.pre_vote,
                )
            else:
                refusal = Refusal.INVALID_VOTER_KEY
        if granted and not vote.pre_vote:
            # The candidate's log is at least as up to date as ours, so our candidacy can wait.
            assert isinstance(self._role_state.role, Unattached | Prospective)
            self._role_state.become(
                Unattached(
                    epoch=vote.epoch,
                    voted=vote.candidate,
                    deadline_ms=self._timeouts.election_deadline(now_ms),
                )
            )
        elif refusal is Refusal.NONE and vote.log_end < self._log.end:
            self._outrun_candidate(now_ms)
        return VoteReply(self._known, refusal, granted)

    def on_begin_epoch(self, begin: BeginQuorumEpoch, now_ms: int) -> BeginQuorumEpochReply:
        refusal = self._refusal(begin.epoch)
        if refusal is Refusal.NONE:
            known = Known(begin.epoch, begin.leader_id, begin.endpoints)
            learn(self._role_state, self._voter_view, self._timeouts, known, now_ms)
            if not self._is_meant_for_us(begin.voter):
                refusal = Refusal.INVALID_VOTER_KEY
        return BeginQuorumEpochReply(self._known, refusal)

    def on_end_epoch(self, end: EndQuorumEpoch, now_ms: int) -> EndQuorumEpochReply:
        refusal = self._refusal(end.epoch)
        if refusal is Refusal.NONE:
            known = Known(end.epoch, end.leader_id, end.endpoints)
            learn(self._role_state, self._voter_view, self._timeouts, known, now_ms)
            role = self._role_state.role
            if isinstance(role, Follower) and role.leader_id == end.leader_id:
                self._role_state.follower.is_left = True
                deadline_ms = now_ms + self._succession_delay_ms(end.successors)
                self._role_state.become(role._replace(deadline_ms=deadline_ms, has_fetched=False))
        return EndQuorumEpochReply(self._known, refusal)

    @property
    def _known(self) -> Known:
        return known_by(self._role_state.role, self._voter_view.described)

    def _refusal(self, epoch: int) -> Refusal:
        return Refusal.FENCED_LEADER_EPOCH if epoch < self._role_state.epoch else Refusal.NONE

    def _is_meant_for_us(self, voter: ReplicaKey) -> bool:
        return voter.id == self._voter_view.local.id and (
            voter.directory_id is None or voter.directory_id == self._voter_view.local.directory_id
        )

    def _hear_candidate(self, node_id: int) -> None:
        """Forget a candidate's rejection of our pre-vote, so that we ask it again.

        It may have rejected us while it still trusted the leader, which it no longer does. If its
        log is shorter than ours, the election would otherwise stall for a long time.
        """
        role = self._role_state.role
        if isinstance(role, Prospective) and node_id in role.rejected:
            self._role_state.become(role._replace(rejected=role.rejected - {node_id}))

    def _abstains(self, candidate_end_offset: int, now_ms: int) -> bool:
        """Return whether this node withholds its vote because its disk may have been replaced.

        A static quorum cannot tell it from the voter that it was. Its vote could elect a candidate
        that lacks committed records, so the other voters first get time to decide without it.
        """
        return (
            self._voter_view.kraft_version == 0
            and len(self._voter_view.voters) > 2
            and self._log.end_offset == 0 < candidate_end_offset
            and now_ms < self._timeouts.abstains_until_ms
        )

    def _outrun_candidate(self, now_ms: int) -> None:
        """Stand soon, if no pre-vote kept a voter with a shorter log from ending the epoch."""
        role = self._role_state.role
        if (
            not self._config.has_pre_vote
            and isinstance(role, Unattached)
            and role.voted is None
            and role.leader_id is None
        ):
            stand_soon(self._role_state, self._timeouts, role, now_ms)

    def _succession_delay_ms(self, successors: tuple[ReplicaKey, ...]) -> int:
        """Return the delay before this node starts an election after the leader resigns."""
        if not self._voter_view.is_voter:
            return self._config.fetch_timeout_ms
        place = next(
            (i for i, each in enumerate(successors) if self._is_meant_for_us(each)),
            len(successors),
        )
        return self._timeouts.succession_ms(place, len(successors))
