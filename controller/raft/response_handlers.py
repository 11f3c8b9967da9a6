"""A node's handling of the responses to its requests, and of requests that get none.

Any response tells a lagging node of the newer epoch and its leader. Source: KafkaRaftClient.
"""

from typing import TYPE_CHECKING

from .inflight_requests import ANYBODY
from .messages import (
    BeginQuorumEpochReply,
    EndQuorumEpochReply,
    Fetch,
    FetchReply,
    FetchSnapshotReply,
    Refusal,
    UpdateVoter,
    UpdateVoterReply,
    Vote,
    VoteReply,
)
from .roles import Candidate, Follower, Prospective, Resigned
from .transitions import learn

if TYPE_CHECKING:
    from .candidate_rules import CandidateRules
    from .follower_rules import FollowerRules
    from .inflight_requests import Requests
    from .leader_check import LeaderCheck
    from .messages import Reply, Request
    from .role_state import RoleState
    from .timeouts import RaftConfig, Timeouts
    from .voter_view import VoterView


class ResponseHandlers:
    """The rules for what follows from the end of a request, and for when it is sent again."""

    def __init__(
        self,
        role_state: RoleState,
        voter_view: VoterView,
        requests: Requests,
        timeouts: Timeouts,
        config: RaftConfig,
        candidate_rules: CandidateRules,
        follower_rules: FollowerRules,
        leader_check: LeaderCheck,
    ) -> None:
        self._role_state = role_state
        self._voter_view = voter_view
        self._requests = requests
        self._timeouts = timeouts
        self._config = config
        self._candidate_rules = candidate_rules
        self._follower_rules = follower_rules
        self._leader_check = leader_check

    def on_reply(self, token: int, reply: Reply, now_ms: int) -> None:
        request = self._requests.end(token)
        if request is None:
            return
        node_id, asked = request
        role = self._role_state.role
        self._leader_check.check_epoch(reply.known, now_ms)
        learn(self._role_state, self._voter_view, self._timeouts, reply.known, now_ms)
        if self._role_state.role is not role:
            return
        is_useless = reply.known.epoch < self._role_state.epoch or reply.refusal is not Refusal.NONE
        if isinstance(reply, VoteReply):
            self._on_vote_reply(node_id, reply, now_ms)
        elif isinstance(reply, BeginQuorumEpochReply) and self._role_state.leader_state is not None:
            self._role_state.leader_state.tracker.acknowledge(node_id, now_ms)
        elif isinstance(reply, EndQuorumEpochReply) and isinstance(role, Resigned):
            rest = role.unacknowledged - {node_id}
            self._role_state.become(role._replace(unacknowledged=rest))
        elif is_useless or node_id == ANYBODY:
            self._follower_rules.on_refusal(asked)
            self._back_off(node_id, asked, now_ms)
            if isinstance(role, Follower) and reply.refusal is Refusal.NOT_LEADER_OR_FOLLOWER:
                self._follower_rules.on_resignation(now_ms)
        elif isinstance(reply, FetchReply) and isinstance(asked, Fetch):
            self._follower_rules.on_records(asked, reply, now_ms)
        elif isinstance(reply, FetchSnapshotReply):
            self._follower_rules.on_chunk(reply, now_ms)
        elif isinstance(reply, UpdateVoterReply):
            self._follower_rules.on_described()

    def on_silence(self, token: int, now_ms: int) -> None:
        """Handle a request that gets no response, which may mean that the leader is gone."""
        request = self._requests.end(token)
        if request is None:
            return
        node_id, asked = request
        self._back_off(node_id, asked, now_ms, is_gone=True)
        role = self._role_state.role
        if isinstance(role, Follower) and role.has_fetched and not isinstance(asked, UpdateVoter):
            if self._follower_rules.forgives_silence():
                self._back_off(node_id, asked, now_ms)
            else:
                # Voters that still hear from the leader will reject the pre-vote.
                self._follower_rules.doubt(now_ms)
        if isinstance(role, Candidate) and isinstance(asked, Vote) and asked.epoch == role.epoch:
            self._role_state.become(role._replace(silent=role.silent | {node_id}))
            self._candidate_rules.count_votes(now_ms)

    def rest(self, now_ms: int) -> None:
        """Pause fetching for a while, because the disk is full."""
        role = self._role_state.role
        if isinstance(role, Follower):
            until_ms = now_ms + self._config.election_timeout_ms
            self._requests.back_off(Fetch, role.leader_id, until_ms)

    def _back_off(
        self, node_id: int, asked: Request, now_ms: int, *, is_gone: bool = False
    ) -> None:
        """Delay the retry of a request, for longer if a quick retry is unlikely to help."""
        config = self._config
        pause_ms = config.retry_backoff_ms
        if is_gone or node_id == ANYBODY:
            pause_ms = max(pause_ms, config.election_timeout_ms // 10)
        self._requests.back_off(type(asked), node_id, now_ms + pause_ms)

    def _on_vote_reply(self, node_id: int, reply: VoteReply, now_ms: int) -> None:
        role = self._role_state.role
        if not isinstance(role, Prospective | Candidate):
            return
        if reply.granted:
            role = role._replace(granted=role.granted | {node_id})
        else:
            role = role._replace(rejected=role.rejected | {node_id})
        self._role_state.become(role)
        self._candidate_rules.count_votes(now_ms)
