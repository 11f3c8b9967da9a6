"""The leader's responses to Fetch, FetchSnapshot and UpdateVoter, which other nodes refuse.

A fetch gets records, a diverging epoch, or the snapshot to start from. If there is nothing to send,
it waits in the purgatory.

Source: KafkaRaftClient.tryCompleteFetchRequest, ReplicatedLog.validateOffsetAndEpoch.
"""

from typing import TYPE_CHECKING

from .messages import FetchReply, FetchSnapshotReply, Refusal, UpdateVoterReply, known_by
from .purgatory import FetchPurgatory

if TYPE_CHECKING:
    from .leader_rules import LeaderRules
    from .leader_state import LeaderState
    from .log import EpochLog
    from .messages import Fetch, FetchSnapshot, Known, UpdateVoter
    from .role_state import RoleState
    from .voter_view import VoterView
    from .voters import ReplicaKey


class LeaderHandlers:
    """The rules by which a leader serves its replicas."""

    def __init__(
        self,
        role_state: RoleState,
        voter_view: VoterView,
        log: EpochLog,
        leader_rules: LeaderRules,
    ) -> None:
        self._role_state = role_state
        self._voter_view = voter_view
        self._log = log
        self._leader_rules = leader_rules

    def on_fetch(self, sender: object, fetch: Fetch, now_ms: int) -> FetchReply | None:
        """Return the response to a fetch, or None if the fetch has to wait."""
        refusal = self._refusal(fetch.epoch, fetch.replica)
        if fetch.offset < 0 or fetch.last_epoch < 0 or fetch.last_epoch > fetch.epoch:
            refusal = Refusal.INVALID_REQUEST
        if refusal is not Refusal.NONE or self._role_state.leader_state is None:
            return FetchReply(self._known, refusal)
        return self._serve(self._role_state.leader_state, sender, fetch, now_ms)

    def _serve(
        self, leader_state: LeaderState, sender: object, fetch: Fetch, now_ms: int
    ) -> FetchReply | None:
        if leader_state.purgatory is None:
            leader_state.purgatory = FetchPurgatory(
                leader_state.role, self._voter_view.described, self._log
            )
        log, tracker, purgatory = self._log, leader_state.tracker, leader_state.purgatory
        if log.lies_before(fetch.offset, fetch.last_epoch):
            assert log.snapshot is not None, f"the log starts at {log.start_offset}"
            tracker.note_alive(fetch.replica, now_ms)
            return FetchReply(self._known, snapshot=log.snapshot)
        diverging = log.divergence(fetch.offset, fetch.last_epoch) if fetch.offset > 0 else None
        if diverging is not None:
            tracker.note_alive(fetch.replica, now_ms)
            reply = purgatory.reply(fetch, leader_state.fresh_watermark)
            return reply._replace(diverging=diverging, read_from=None)
        tracker.note_fetch(fetch.replica, fetch.offset, log.end_offset, now_ms)
        self._leader_rules.commit_replicated()
        watermark = leader_state.fresh_watermark
        is_news = watermark is not None and watermark > fetch.high_watermark
        if fetch.max_wait_ms > 0 and fetch.offset == log.end_offset and not is_news:
            purgatory.park(sender, fetch, now_ms)
            return None
        return purgatory.reply(fetch, watermark)

    def on_fetch_snapshot(self, fetch: FetchSnapshot, now_ms: int) -> FetchSnapshotReply:
        refusal = self._refusal(fetch.epoch, fetch.replica)
        if refusal is Refusal.NONE and self._role_state.leader_state is not None:
            self._role_state.leader_state.tracker.note_alive(fetch.replica, now_ms)
        return FetchSnapshotReply(
            self._known, fetch.snapshot, refusal, fetch.position, max_bytes=fetch.max_bytes
        )

    def on_update_voter(self, update: UpdateVoter, now_ms: int) -> UpdateVoterReply:
        """Handle UpdateVoter. At kraft.version 0, keep the details in memory for an upgrade."""
        voter = update.voter
        refusal = self._refusal(update.epoch, voter.key)
        if refusal is Refusal.NONE and not self._voter_view.voters.contains(voter.key):
            refusal = Refusal.VOTER_NOT_FOUND
        if refusal is not Refusal.NONE or self._role_state.leader_state is None:
            return UpdateVoterReply(self._known, refusal)
        if self._voter_view.kraft_version == 0:
            self._role_state.leader_state.describe(voter)
        elif self._voter_view.voters.get(voter.key.id) != voter:
            if not self._leader_rules.may_change_voters:
                return UpdateVoterReply(self._known, Refusal.REQUEST_TIMED_OUT)
            membership = self._voter_view.history.latest.with_voter(voter)
            self._leader_rules.change_membership(membership, now_ms)
        return UpdateVoterReply(self._known)

    @property
    def _known(self) -> Known:
        return known_by(self._role_state.role, self._voter_view.described)

    def _refusal(self, epoch: int, sender: ReplicaKey) -> Refusal:
        if epoch < self._role_state.epoch:
            return Refusal.FENCED_LEADER_EPOCH
        if epoch > self._role_state.epoch:
            # This leader may have lost its log. If it rose above that epoch, the sender would
            # follow it, and give up the real metadata.
            return Refusal.UNKNOWN_LEADER_EPOCH
        if self._role_state.leader_state is None:
            return Refusal.NOT_LEADER_OR_FOLLOWER
        if sender.id == self._voter_view.local.id:
            return Refusal.INVALID_REQUEST
        return Refusal.NONE
