"""A node's requests to other nodes: votes, epoch changes and leader discovery.

After every step, the node sends any request that its role needs and that is not in flight
(`ask_what_is_due`). So a lost message does no harm, and no role waits for a response that will
never come. Any response tells a lagging node of the newer epoch and its leader. Source:
KafkaRaftClient.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .answers import Answers
from .candidacy import count_votes
from .effects import Ask
from .following import Following
from .knowledge import learn
from .messages import (
    BeginQuorumEpoch,
    BeginQuorumEpochReply,
    EndQuorumEpoch,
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
from .quorum import is_lost
from .requests import TOKEN_MAX, Requests
from .roles import (
    Candidate,
    Follower,
    Prospective,
    Resigned,
    Unattached,
)

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .leading import Leading
    from .messages import Reply, Request
    from .node import RaftNode
    from .voters import Endpoint

# The placeholder node id for a request that only looks for the leader.
ANYBODY = -1


class Peers:
    """One node's communication with the others. Role changes go through the RaftNode."""

    def __init__(self, node: RaftNode) -> None:
        self._node = node
        self._requests = Requests(node.rng.randrange(TOKEN_MAX))
        self.following = Following(node)
        self._answers = Answers(node, self)

    @property
    def deadline_ms(self) -> int:
        deadline = min(self._requests.deadline_ms, self._answers.deadline_ms)
        if self._node.leading is not None:
            for _, due_ms in self._begin_epoch_dues(self._node.leading):
                deadline = min(deadline, due_ms)
        return deadline

    def on_role_changed(self) -> None:
        """Forget the old role's requests, and fail the fetches that wait on this node."""
        self._requests.clear()
        self.following = Following(self._node)
        self._answers.on_role_changed()

    def wake_fetches(self) -> None:
        """Respond to waiting fetches, because records were appended or committed."""
        self._answers.wake_fetches()

    def rest(self, now_ms: int) -> None:
        """Pause fetching for a while, because the disk is full."""
        role = self._node.role
        if isinstance(role, Follower):
            until_ms = now_ms + self._node.config.election_timeout_ms
            self._requests.back_off(Fetch, role.leader_id, until_ms)

    def on_snapshot_stored(self) -> None:
        """Resume ordinary fetches, whether the snapshot was stored or lost."""
        self.following.on_snapshot_stored()

    # Outgoing requests

    def ask_what_is_due(self, now_ms: int) -> None:
        """Send the requests that the current role needs and that are not yet in flight."""
        self._requests.forget_overdue(now_ms)
        self._answers.expire_fetches(now_ms)
        if self._node.is_relieved:
            self._node.resign(now_ms)
        if self._node.leading is not None:
            self._tell_of_leadership(self._node.leading, now_ms)
        match self._node.role:
            case Prospective() | Candidate() as role:
                self._ask_for_votes(role, now_ms)
                if not self._node.config.has_pre_vote and self._node.kraft_version > 0:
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
            patience_ms = self._node.config.request_timeout_ms
        token = self._requests.begin(message, node_id, now_ms + patience_ms)
        self._node.effects.ask.append(Ask(token, to, message))

    def _address_of(self, node_id: int) -> Endpoint | None:
        return self._node.address(self._node.endpoints_of(node_id))

    def _ask_for_votes(self, role: Prospective | Candidate, now_ms: int) -> None:
        if is_lost(role.rejected, len(self._node.voters)):
            return
        answered = role.granted | role.rejected
        for voter in self._node.voters:
            if voter.key.id in answered or not self._requests.may_ask(Vote, voter.key.id):
                continue
            vote = Vote(
                epoch=role.epoch,
                candidate=self._node.local,
                voter=voter.key,
                log_end=self._node.log.end,
                pre_vote=isinstance(role, Prospective),
            )
            self._ask(voter.key.id, self._address_of(voter.key.id), vote, now_ms)

    def _ask_for_records(self, role: Follower, now_ms: int) -> None:
        leader = self._node.address(role.endpoints)
        under_way = self._requests.under_way(role.leader_id)
        for message in self.following.wanted(role, under_way):
            self._ask(role.leader_id, leader, message, now_ms)

    def _look_for_leader(self, now_ms: int) -> None:
        """Send a fetch to a random node, since every response names the leader."""
        if not self._requests.may_ask(Fetch, ANYBODY):
            return
        node = self._node
        voters = [
            self._address_of(each.key.id) for each in node.voters if each.key.id != node.local.id
        ]
        me = node.address(node.endpoints)
        found = [
            each for each in (*voters, *node.config.bootstrap_servers) if each not in (None, me)
        ]
        if found:
            to = node.rng.choice(found)
            self._ask(ANYBODY, to, self.following.fetch(node.log.durable_end), now_ms)

    def _begin_epoch_dues(self, leading: Leading) -> Iterator[tuple[int, int]]:
        """Yield (voter id, due time) for the next BeginQuorumEpoch to each reachable voter.

        It is due when the voter has been silent for so long that it may not know the leader.
        """
        for node_id, told_ms in leading.tracker.told().items():
            if self._requests.may_ask(BeginQuorumEpoch, node_id) and self._address_of(node_id):
                yield node_id, told_ms + self._node.config.fetch_timeout_ms // 2

    def _tell_of_leadership(self, leading: Leading, now_ms: int) -> None:
        node = self._node
        for node_id in [i for i, due_ms in self._begin_epoch_dues(leading) if now_ms >= due_ms]:
            voter = node.voters.get(node_id)
            assert voter is not None
            message = BeginQuorumEpoch(node.epoch, node.local.id, voter.key, node.endpoints)
            patience_ms = node.config.fetch_timeout_ms // 2
            self._ask(node_id, self._address_of(node_id), message, now_ms, patience_ms)

    def _tell_of_resignation(self, role: Resigned, now_ms: int) -> None:
        message = EndQuorumEpoch(
            role.epoch, self._node.local.id, role.successors, self._node.endpoints
        )
        for node_id in sorted(role.unacknowledged):
            if self._requests.may_ask(EndQuorumEpoch, node_id):
                self._ask(node_id, self._address_of(node_id), message, now_ms)

    # Replies

    def on_reply(self, token: int, reply: Reply, now_ms: int) -> None:
        request = self._requests.end(token)
        if request is None:
            return
        node_id, asked = request
        role = self._node.role
        learn(self._node, reply.known, now_ms)
        if self._node.role is not role:
            return
        is_useless = reply.known.epoch < self._node.epoch or reply.refusal is not Refusal.NONE
        if isinstance(reply, VoteReply):
            self._on_vote_reply(node_id, reply, now_ms)
        elif isinstance(reply, BeginQuorumEpochReply) and self._node.leading is not None:
            self._node.leading.tracker.acknowledge(node_id, now_ms)
        elif isinstance(reply, EndQuorumEpochReply) and isinstance(role, Resigned):
            rest = role.unacknowledged - {node_id}
            self._node.become(role._replace(unacknowledged=rest))
        elif is_useless or node_id == ANYBODY:
            self.following.on_refusal(asked)
            self._back_off(node_id, asked, now_ms)
            if isinstance(role, Follower) and reply.refusal is Refusal.NOT_LEADER_OR_FOLLOWER:
                self.following.on_resignation(now_ms)
        elif isinstance(reply, FetchReply) and isinstance(asked, Fetch):
            self.following.on_records(asked, reply, now_ms)
        elif isinstance(reply, FetchSnapshotReply):
            self.following.on_chunk(reply, now_ms)
        elif isinstance(reply, UpdateVoterReply):
            self.following.on_described()

    def on_silence(self, token: int, now_ms: int) -> None:
        """Handle a request that gets no response, which may mean that the leader is gone."""
        request = self._requests.end(token)
        if request is None:
            return
        node_id, asked = request
        self._back_off(node_id, asked, now_ms, is_gone=True)
        role = self._node.role
        if isinstance(role, Follower) and role.has_fetched and not isinstance(asked, UpdateVoter):
            if self.following.forgives_silence():
                self._back_off(node_id, asked, now_ms)
            else:
                # Voters that still hear from the leader will reject the pre-vote.
                self.following.doubt(now_ms)
        if isinstance(role, Candidate) and isinstance(asked, Vote) and asked.epoch == role.epoch:
            self._node.become(role._replace(silent=role.silent | {node_id}))
            count_votes(self._node, now_ms)

    def _back_off(
        self, node_id: int, asked: Request, now_ms: int, *, is_gone: bool = False
    ) -> None:
        """Delay the retry of a request, for longer if a quick retry is unlikely to help."""
        config = self._node.config
        pause_ms = config.retry_backoff_ms
        if is_gone or node_id == ANYBODY:
            pause_ms = max(pause_ms, config.election_timeout_ms // 10)
        self._requests.back_off(type(asked), node_id, now_ms + pause_ms)

    def _on_vote_reply(self, node_id: int, reply: VoteReply, now_ms: int) -> None:
        role = self._node.role
        if not isinstance(role, Prospective | Candidate):
            return
        if reply.granted:
            role = role._replace(granted=role.granted | {node_id})
        else:
            role = role._replace(rejected=role.rejected | {node_id})
        self._node.become(role)
        count_votes(self._node, now_ms)

    def on_request(self, sender: object, message: Request, now_ms: int) -> None:
        self._answers.on_request(sender, message, now_ms)
