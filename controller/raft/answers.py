"""Handles requests from other nodes: votes, epoch changes, and leader-only requests.

Source: KafkaRaftClient.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .candidacy import stand_soon
from .effects import Answer
from .knowledge import known_by, learn
from .messages import (
    BeginQuorumEpoch,
    BeginQuorumEpochReply,
    EndQuorumEpoch,
    EndQuorumEpochReply,
    Fetch,
    FetchReply,
    FetchSnapshot,
    FetchSnapshotReply,
    Known,
    Refusal,
    UpdateVoter,
    UpdateVoterReply,
    Vote,
    VoteReply,
)
from .roles import NEVER, Follower, Prospective, Unattached, can_grant_vote
from .serving import Server

if TYPE_CHECKING:
    from .leading import Leading
    from .messages import Reply, Request
    from .node import RaftNode
    from .peers import Peers
    from .voters import ReplicaKey


class Answers:
    """The request handlers of one Raft node."""

    def __init__(self, node: RaftNode, peers: Peers) -> None:
        self._node = node
        self._peers = peers
        self._server: Server | None = None
        """While this node leads and was asked for records."""

    @property
    def deadline_ms(self) -> int:
        return NEVER if self._server is None else self._server.deadline_ms

    def on_role_changed(self) -> None:
        if self._server is not None:
            self._server.abandon(known_by(self._node))
            self._server = None

    def wake_fetches(self) -> None:
        if self._server is not None:
            self._server.wake()

    def expire_fetches(self, now_ms: int) -> None:
        if self._server is not None:
            self._server.expire(now_ms)

    def on_request(self, sender: object, message: Request, now_ms: int) -> None:
        match message:
            case Vote():
                answer: Reply | None = self._on_vote(message, now_ms)
            case BeginQuorumEpoch():
                answer = self._on_begin_epoch(message, now_ms)
            case EndQuorumEpoch():
                answer = self._on_end_epoch(message, now_ms)
            case UpdateVoter():
                answer = self._on_update_voter(message, now_ms)
            case FetchSnapshot():
                answer = self._on_fetch_snapshot(message, now_ms)
            case Fetch():
                answer = self._on_fetch(sender, message, now_ms)
        if answer is not None:
            self._node.effects.answer.append(Answer(sender, answer))

    def _voter_request_refusal(self, epoch: int) -> Refusal:
        return Refusal.FENCED_LEADER_EPOCH if epoch < self._node.epoch else Refusal.NONE

    def _leader_request_refusal(self, epoch: int, sender: ReplicaKey) -> Refusal:
        if epoch < self._node.epoch:
            return Refusal.FENCED_LEADER_EPOCH
        if epoch > self._node.epoch:
            return Refusal.UNKNOWN_LEADER_EPOCH
        if self._node.leading is None:
            return Refusal.NOT_LEADER_OR_FOLLOWER
        if sender.id == self._node.local.id:
            return Refusal.INVALID_REQUEST
        return Refusal.NONE

    def _is_meant_for_us(self, voter: ReplicaKey) -> bool:
        return voter.id == self._node.local.id and (
            voter.directory_id is None or voter.directory_id == self._node.local.directory_id
        )

    def _hear_candidate(self, node_id: int) -> None:
        """Forget a candidate's rejection of our pre-vote, so that we ask it again.

        It may have rejected us while it still trusted the leader, which it no longer does. If its
        log is shorter than ours, the election would otherwise stall for a long time.
        """
        role = self._node.role
        if isinstance(role, Prospective) and node_id in role.rejected:
            self._node.become(role._replace(rejected=role.rejected - {node_id}))

    def _on_vote(self, vote: Vote, now_ms: int) -> VoteReply:
        refusal = self._voter_request_refusal(vote.epoch)
        past_epoch = vote.epoch if vote.pre_vote else vote.epoch - 1
        if vote.log_end.epoch > past_epoch or vote.log_end.offset < 0:
            refusal = Refusal.INVALID_REQUEST
        granted = False
        if refusal is Refusal.NONE:
            if vote.epoch > self._node.epoch:
                self._node.become_unattached(vote.epoch, now_ms)
            self._hear_candidate(vote.candidate.id)
            if self._is_meant_for_us(vote.voter):
                granted = not self._node.abstains(vote.log_end.offset, now_ms) and can_grant_vote(
                    self._node.role,
                    vote.candidate,
                    log_is_up_to_date=vote.log_end >= self._node.log.end,
                    pre_vote=vote.pre_vote,
                )
            else:
                refusal = Refusal.INVALID_VOTER_KEY
        if granted and not vote.pre_vote:
            # The candidate's log is at least as up to date as ours, so our candidacy can wait.
            assert isinstance(self._node.role, Unattached | Prospective)
            self._node.become(
                Unattached(
                    epoch=vote.epoch,
                    voted=vote.candidate,
                    deadline_ms=self._node.election_deadline(now_ms),
                )
            )
        elif refusal is Refusal.NONE and vote.log_end < self._node.log.end:
            self._outrun_candidate(now_ms)
        return VoteReply(known_by(self._node), refusal, granted)

    def _outrun_candidate(self, now_ms: int) -> None:
        """Stand soon, if no pre-vote kept a voter with a shorter log from ending the epoch."""
        node, role = self._node, self._node.role
        if (
            not node.config.has_pre_vote
            and isinstance(role, Unattached)
            and role.voted is None
            and role.leader_id is None
        ):
            stand_soon(node, role, now_ms)

    def _on_begin_epoch(self, begin: BeginQuorumEpoch, now_ms: int) -> BeginQuorumEpochReply:
        refusal = self._voter_request_refusal(begin.epoch)
        if refusal is Refusal.NONE:
            learn(self._node, Known(begin.epoch, begin.leader_id, begin.endpoints), now_ms)
            if not self._is_meant_for_us(begin.voter):
                refusal = Refusal.INVALID_VOTER_KEY
        return BeginQuorumEpochReply(known_by(self._node), refusal)

    def _on_end_epoch(self, end: EndQuorumEpoch, now_ms: int) -> EndQuorumEpochReply:
        refusal = self._voter_request_refusal(end.epoch)
        if refusal is Refusal.NONE:
            learn(self._node, Known(end.epoch, end.leader_id, end.endpoints), now_ms)
            role = self._node.role
            if isinstance(role, Follower) and role.leader_id == end.leader_id:
                self._peers.following.is_left = True
                deadline_ms = now_ms + self._succession_delay_ms(end.successors)
                self._node.become(role._replace(deadline_ms=deadline_ms, has_fetched=False))
        return EndQuorumEpochReply(known_by(self._node), refusal)

    def _succession_delay_ms(self, successors: tuple[ReplicaKey, ...]) -> int:
        """Return the delay before this node starts an election after the leader resigns.

        The most caught-up voter starts at once. The others wait longer the further behind they are.
        """
        config = self._node.config
        if not self._node.is_voter:
            return config.fetch_timeout_ms
        place = next(
            (i for i, each in enumerate(successors) if self._is_meant_for_us(each)),
            len(successors),
        )
        if place == 0:
            return 0
        bound = config.election_backoff_max_ms
        return self._node.rng.randrange(bound // 2 + 1) + min(
            bound * place // len(successors), bound
        )

    # Requests to the leader

    def _serve(self, leading: Leading) -> Server:
        if self._server is None:
            self._server = Server(self._node, leading, known_by(self._node))
        return self._server

    def _on_fetch(self, sender: object, fetch: Fetch, now_ms: int) -> FetchReply | None:
        refusal = self._leader_request_refusal(fetch.epoch, fetch.replica)
        if fetch.offset < 0 or fetch.last_epoch < 0 or fetch.last_epoch > fetch.epoch:
            refusal = Refusal.INVALID_REQUEST
        if refusal is Refusal.UNKNOWN_LEADER_EPOCH and fetch.replica.id >= 0:
            self._overtake(fetch.epoch, now_ms)
        if refusal is not Refusal.NONE or self._node.leading is None:
            return FetchReply(known_by(self._node), refusal)
        return self._serve(self._node.leading).serve(sender, fetch, now_ms)

    def _overtake(self, epoch: int, now_ms: int) -> None:
        """As the leader of dynamic voters, hold an election above a replica's higher epoch.

        A removed voter may have raised its epoch among others that were removed. No vote request
        tells the present voters of that, and it could never follow a leader of a lower epoch.
        """
        node = self._node
        if node.leading is not None and node.kraft_version > 0:
            node.become_unattached(epoch, now_ms)
            assert isinstance(node.role, Unattached)
            stand_soon(node, node.role, now_ms)

    def _on_fetch_snapshot(self, fetch: FetchSnapshot, now_ms: int) -> FetchSnapshotReply:
        refusal = self._leader_request_refusal(fetch.epoch, fetch.replica)
        if refusal is Refusal.NONE and self._node.leading is not None:
            self._node.leading.tracker.note_alive(fetch.replica, now_ms)
        return FetchSnapshotReply(
            known_by(self._node), fetch.snapshot, refusal, fetch.position, max_bytes=fetch.max_bytes
        )

    def _on_update_voter(self, update: UpdateVoter, now_ms: int) -> UpdateVoterReply:
        """Handle UpdateVoter. At kraft.version 0, keep the details in memory for an upgrade."""
        node, voter = self._node, update.voter
        refusal = self._leader_request_refusal(update.epoch, voter.key)
        if refusal is Refusal.NONE and not node.voters.contains(voter.key):
            refusal = Refusal.VOTER_NOT_FOUND
        if refusal is not Refusal.NONE or node.leading is None:
            return UpdateVoterReply(known_by(self._node), refusal)
        if node.kraft_version == 0:
            node.leading.describe(voter)
        elif node.voters.get(voter.key.id) != voter:
            if not node.may_change_voters:
                return UpdateVoterReply(known_by(self._node), Refusal.REQUEST_TIMED_OUT)
            node.change_membership(node.history.latest.with_voter(voter), now_ms)
        return UpdateVoterReply(known_by(self._node))
