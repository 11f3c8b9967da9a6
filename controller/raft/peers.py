"""The part of `RaftNode.step` that exchanges messages: it passes each to its rule.

A single voter needs none of this, so the module is imported when a node first has peers.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .effects import Answer
from .follower_rules import LogFollowing
from .inflight_requests import TOKEN_MAX, Requests
from .leader_handlers import ReplicaServing
from .messages import BeginQuorumEpoch, EndQuorumEpoch, Fetch, FetchSnapshot, UpdateVoter, Vote
from .outbound_requests import Asking
from .response_handlers import Replies
from .vote_handlers import Voting

if TYPE_CHECKING:
    from random import Random

    from .candidate_rules import Candidacy
    from .effects import Outbox
    from .leader_rules import Leadership
    from .log_state import LogState
    from .messages import Reply, Request
    from .role_state import Standing
    from .timeouts import RaftConfig, Timeouts
    from .voter_view import Roster


class Peers:
    """The rules that involve other nodes, each with the state that it needs."""

    def __init__(
        self,
        *,
        standing: Standing,
        roster: Roster,
        log_state: LogState,
        timeouts: Timeouts,
        config: RaftConfig,
        rng: Random,
        outbox: Outbox,
        leadership: Leadership,
        candidacy: Candidacy,
    ) -> None:
        log = log_state.log
        requests = standing.requests = Requests(rng.randrange(TOKEN_MAX))
        following = LogFollowing(standing, roster, log_state, timeouts, config, outbox)
        self.following = following
        self.replies = Replies(standing, roster, requests, timeouts, config, candidacy, following)
        self._asking = Asking(standing, roster, log, requests, config, rng, outbox, following)
        self._voting = Voting(standing, roster, log, timeouts, config)
        self._serving = ReplicaServing(standing, roster, log, timeouts, leadership)
        self._leadership = leadership
        self._standing = standing
        self._requests = requests
        self._outbox = outbox

    @property
    def deadline_ms(self) -> int:
        deadline = min(self._requests.deadline_ms, self._asking.deadline_ms)
        leading = self._standing.leading
        if leading is not None and leading.purgatory is not None:
            deadline = min(deadline, leading.purgatory.deadline_ms)
        return deadline

    def on_request(self, sender: object, message: Request, now_ms: int) -> None:
        match message:
            case Vote():
                answer: Reply | None = self._voting.on_vote(message, now_ms)
            case BeginQuorumEpoch():
                answer = self._voting.on_begin_epoch(message, now_ms)
            case EndQuorumEpoch():
                answer = self._voting.on_end_epoch(message, now_ms)
            case UpdateVoter():
                answer = self._serving.on_update_voter(message, now_ms)
            case FetchSnapshot():
                answer = self._serving.on_fetch_snapshot(message, now_ms)
            case Fetch():
                answer = self._serving.on_fetch(sender, message, now_ms)
        if answer is not None:
            self._outbox.effects.answer.append(Answer(sender, answer))

    def finish_step(self, now_ms: int) -> None:
        """End the requests and waiting fetches whose time is up, and send what is due."""
        self._requests.forget_overdue(now_ms)
        leading = self._standing.leading
        if leading is not None and leading.purgatory is not None:
            self._outbox.effects.answer += leading.purgatory.expire(leading.fresh_watermark, now_ms)
        if self._leadership.is_relieved:
            self._leadership.resign(now_ms)
        self._asking.ask_what_is_due(now_ms)
