"""The part of `RaftNode.step` that exchanges messages: it passes each to its rule.

A single voter needs none of this, so the module is imported when a node first has peers.
"""

from typing import TYPE_CHECKING

from .effects import Answer
from .follower_rules import FollowerRules
from .inflight_requests import TOKEN_MAX, Requests
from .leader_check import LeaderCheck
from .leader_handlers import LeaderHandlers
from .messages import BeginQuorumEpoch, EndQuorumEpoch, Fetch, FetchSnapshot, UpdateVoter, Vote
from .outbound_requests import OutboundRequests
from .response_handlers import ResponseHandlers
from .vote_handlers import VoteHandlers

if TYPE_CHECKING:
    from random import Random

    from .candidate_rules import CandidateRules
    from .effects import Outbox
    from .leader_rules import LeaderRules
    from .log_state import LogState
    from .messages import Reply, Request
    from .role_state import RoleState
    from .timeouts import RaftConfig, Timeouts
    from .voter_view import VoterView


class Peers:
    """The rules that involve other nodes, each with the state that it needs."""

    def __init__(
        self,
        *,
        role_state: RoleState,
        voter_view: VoterView,
        log_state: LogState,
        timeouts: Timeouts,
        config: RaftConfig,
        rng: Random,
        outbox: Outbox,
        leader_rules: LeaderRules,
        candidate_rules: CandidateRules,
    ) -> None:
        log = log_state.log
        requests = role_state.requests = Requests(rng.randrange(TOKEN_MAX))
        self.leader_check = check = LeaderCheck(role_state, voter_view, log_state, config)
        follower_rules = FollowerRules(
            role_state, voter_view, log_state, timeouts, config, outbox, check
        )
        self.follower_rules = follower_rules
        self.responses = ResponseHandlers(
            role_state,
            voter_view,
            requests,
            timeouts,
            config,
            candidate_rules,
            follower_rules,
            check,
        )
        self._outbound = OutboundRequests(
            role_state, voter_view, log, requests, config, rng, outbox, follower_rules
        )
        self._vote_handlers = VoteHandlers(role_state, voter_view, log, timeouts, config)
        self._leader_handlers = LeaderHandlers(role_state, voter_view, log, leader_rules)
        self._leader_rules = leader_rules
        self._role_state = role_state
        self._requests = requests
        self._outbox = outbox

    @property
    def deadline_ms(self) -> int:
        deadline = min(self._requests.deadline_ms, self._outbound.deadline_ms)
        leader_state = self._role_state.leader_state
        if leader_state is not None and leader_state.purgatory is not None:
            deadline = min(deadline, leader_state.purgatory.deadline_ms)
        return deadline

    def on_request(self, sender: object, message: Request, now_ms: int) -> None:
        match message:
            case Vote():
                answer: Reply | None = self._vote_handlers.on_vote(message, now_ms)
            case BeginQuorumEpoch():
                answer = self._vote_handlers.on_begin_epoch(message, now_ms)
            case EndQuorumEpoch():
                answer = self._vote_handlers.on_end_epoch(message, now_ms)
            case UpdateVoter():
                answer = self._leader_handlers.on_update_voter(message, now_ms)
            case FetchSnapshot():
                answer = self._leader_handlers.on_fetch_snapshot(message, now_ms)
            case Fetch():
                answer = self._leader_handlers.on_fetch(sender, message, now_ms)
        if answer is not None:
            self._outbox.effects.answer.append(Answer(sender, answer))

    def finish_step(self, now_ms: int) -> None:
        """End the requests and waiting fetches whose time is up, and send what is due."""
        self._requests.forget_overdue(now_ms)
        leader_state = self._role_state.leader_state
        if leader_state is not None and leader_state.purgatory is not None:
            self._outbox.effects.answer += leader_state.purgatory.expire(
                leader_state.fresh_watermark, now_ms
            )
        if self._leader_rules.is_relieved:
            self._leader_rules.resign(now_ms)
        self._outbound.ask_what_is_due(now_ms)
