"""A node's requests to other nodes: votes, epoch changes, fetches and leader discovery.

After every step, the node sends any request that its role needs and that is not in flight
(`ask_what_is_due`). So a lost message does no harm, and no role waits for a response that will
never come. Source: KafkaRaftClient.
"""

from typing import TYPE_CHECKING

from .effects import Ask
from .inflight_requests import ANYBODY
from .messages import BeginQuorumEpoch, EndQuorumEpoch, Fetch, Vote
from .quorum import is_lost
from .roles import NEVER, Candidate, Follower, Prospective, Resigned, Unattached

if TYPE_CHECKING:
    from collections.abc import Iterator
    from random import Random

    from .effects import Outbox
    from .follower_rules import FollowerRules
    from .inflight_requests import Requests
    from .leader_state import LeaderState
    from .log import EpochLog
    from .messages import Request
    from .role_state import RoleState
    from .timeouts import RaftConfig
    from .voter_view import VoterView
    from .voters import Endpoint


class OutboundRequests:
    """The rules for which requests each role sends, and to whom."""

    def __init__(
        self,
        role_state: RoleState,
        voter_view: VoterView,
        log: EpochLog,
        requests: Requests,
        config: RaftConfig,
        rng: Random,
        outbox: Outbox,
        follower_rules: FollowerRules,
    ) -> None:
        self._role_state = role_state
        self._voter_view = voter_view
        self._log = log
        self._requests = requests
        self._config = config
        self._rng = rng
        self._outbox = outbox
        self._follower_rules = follower_rules

    @property
    def deadline_ms(self) -> int:
        """The time at which a leader next has to announce itself to a voter."""
        leader_state = self._role_state.leader_state
        dues = () if leader_state is None else self._begin_epoch_dues(leader_state)
        return min((due_ms for _, due_ms in dues), default=NEVER)

    def ask_what_is_due(self, now_ms: int) -> None:
        """Send the requests that the current role needs and that are not yet in flight."""
        if self._role_state.leader_state is not None:
            self._tell_of_leadership(self._role_state.leader_state, now_ms)
        match self._role_state.role:
            case Prospective() | Candidate() as role:
                self._ask_for_votes(role, now_ms)
                if not self._config.has_pre_vote and self._voter_view.kraft_version > 0:
                    # Its voters may all be outdated, and no lost pre-vote ends its candidacy.
                    self._look_for_leader(now_ms)
            case Follower() as role:
                self._ask_for_records(role, now_ms)
            case Unattached():
                self._look_for_leader(now_ms)
            case Resigned() as role:
                self._tell_of_resignation(role, now_ms)

    def _ask(
        self,
        node_id: int,
        to: Endpoint | None,
        message: Request,
        now_ms: int,
        patience_ms: int | None = None,
    ) -> None:
        """Send a request that is not yet in flight, unless the node's address is unknown."""
        if to is None:
            return
        if patience_ms is None:
            patience_ms = self._config.request_timeout_ms
        token = self._requests.begin(message, node_id, now_ms + patience_ms)
        self._outbox.effects.ask.append(Ask(token, to, message))

    def _ask_for_votes(self, role: Prospective | Candidate, now_ms: int) -> None:
        if is_lost(role.rejected, len(self._voter_view.voters)):
            return
        answered = role.granted | role.rejected
        for voter in self._voter_view.voters:
            if voter.key.id in answered or not self._requests.may_ask(Vote, voter.key.id):
                continue
            vote = Vote(
                epoch=role.epoch,
                candidate=self._voter_view.local,
                voter=voter.key,
                log_end=self._log.end,
                pre_vote=isinstance(role, Prospective),
            )
            self._ask(voter.key.id, self._voter_view.address_of(voter.key.id), vote, now_ms)

    def _ask_for_records(self, role: Follower, now_ms: int) -> None:
        leader = self._voter_view.address(role.endpoints)
        under_way = self._requests.under_way(role.leader_id)
        for message in self._follower_rules.wanted(role, under_way):
            self._ask(role.leader_id, leader, message, now_ms)

    def _look_for_leader(self, now_ms: int) -> None:
        """Send a fetch to a random node, since every response names the leader."""
        if not self._requests.may_ask(Fetch, ANYBODY):
            return
        voter_view = self._voter_view
        voters = [
            voter_view.address_of(each.key.id)
            for each in voter_view.voters
            if each.key.id != voter_view.local.id
        ]
        me = voter_view.address(voter_view.endpoints)
        found = [
            each for each in (*voters, *self._config.bootstrap_servers) if each not in (None, me)
        ]
        if found:
            to = self._rng.choice(found)
            self._ask(ANYBODY, to, self._follower_rules.fetch(self._log.durable_end), now_ms)

    def _begin_epoch_dues(self, leader_state: LeaderState) -> Iterator[tuple[int, int]]:
        """Yield (voter id, due time) for the next BeginQuorumEpoch to each reachable voter.

        It is due when the voter has been silent for so long that it may not know the leader.
        """
        for node_id, told_ms in leader_state.tracker.told().items():
            may_ask = self._requests.may_ask(BeginQuorumEpoch, node_id)
            if may_ask and self._voter_view.address_of(node_id):
                yield node_id, told_ms + self._config.fetch_timeout_ms // 2

    def _tell_of_leadership(self, leader_state: LeaderState, now_ms: int) -> None:
        for node_id in [
            i for i, due_ms in self._begin_epoch_dues(leader_state) if now_ms >= due_ms
        ]:
            voter = self._voter_view.voters.get(node_id)
            assert voter is not None
            message = BeginQuorumEpoch(
                self._role_state.epoch,
                self._voter_view.local.id,
                voter.key,
                self._voter_view.endpoints,
            )
            patience_ms = self._config.fetch_timeout_ms // 2
            self._ask(node_id, self._voter_view.address_of(node_id), message, now_ms, patience_ms)

    def _tell_of_resignation(self, role: Resigned, now_ms: int) -> None:
        message = EndQuorumEpoch(
            role.epoch, self._voter_view.local.id, role.successors, self._voter_view.endpoints
        )
        for node_id in sorted(role.unacknowledged):
            if self._requests.may_ask(EndQuorumEpoch, node_id):
                self._ask(node_id, self._voter_view.address_of(node_id), message, now_ms)
