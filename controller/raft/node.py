"""RaftNode: one node of the quorum, as a state machine without I/O, clock or randomness.

The node keeps a summary of the local log (EpochLog). The driver must carry out the effects of each
step before the next step. Safety depends on three orders: a vote is stored before it is sent; a
follower's records are durable before it fetches from behind them; a leader counts its own log only
as far as it is flushed.

This module only passes each event to a rule. The state lies in `role_state`, `voter_view`,
`log_state` and `timeouts`. Each rule is given the parts that it needs, and none knows the node.

Sources: KafkaRaftClient, QuorumState and LeaderState of 4.x. Not here: the encoding of RPCs and the
connections (transport).
"""

from typing import TYPE_CHECKING, assert_never

from .candidate_rules import CandidateRules
from .effects import (
    Answered,
    Append,
    Asked,
    ChangeMembership,
    Condensed,
    Flushed,
    Outbox,
    Resign,
    SnapshotStored,
    Tick,
    Unanswered,
    Unwritten,
)
from .leader_rules import LeaderRules
from .log_state import LogState
from .role_state import RoleState
from .roles import Leader
from .timeouts import Timeouts
from .transitions import first_role
from .voter_view import VoterView

if TYPE_CHECKING:
    from random import Random

    from .effects import Effects, Event
    from .leader_state import LeaderState
    from .log import EpochLog
    from .peers import Peers
    from .quorum import Tracker
    from .roles import ElectionState, Role
    from .timeouts import RaftConfig
    from .voters import Endpoints, MembershipHistory, ReplicaKey, VoterSet


class RaftNode:
    """The Raft state machine of one node.

    Call `start` once, then `step` for every event, and carry out each step's effects before the
    next. All else is only for reading. A single voter has no Peers until another node contacts it.
    """

    def __init__(
        self,
        *,
        local: ReplicaKey,
        history: MembershipHistory,
        log: EpochLog,
        stored: ElectionState | None,
        config: RaftConfig,
        rng: Random,
        endpoints: Endpoints = (),
    ) -> None:
        """Create a node from its stored state.

        `stored` comes from the quorum-state file, and is None before the first election.
        `endpoints` are this node's advertised listeners.
        """
        self.local = local
        self.history = history
        self.log = log
        self.config = config
        self.voter_view = voter_view = VoterView(local, endpoints, history, config.listener)
        self._rng = rng
        self._outbox = outbox = Outbox()
        self._timeouts = timeouts = Timeouts(config, rng)
        self._log_state = log_state = LogState(log, history, timeouts, outbox)
        self._role_state = role_state = RoleState(local.id, stored, timeouts, outbox)
        self._leader_rules = LeaderRules(
            role_state, voter_view, log_state, timeouts, config, outbox
        )
        self._candidate_rules = CandidateRules(
            role_state, voter_view, log_state, timeouts, config, self._leader_rules
        )
        self._peers: Peers | None = None
        if self.has_others:
            self._meet_peers()

    def _meet_peers(self) -> Peers:
        if self._peers is None:
            from .peers import Peers

            self._peers = Peers(
                role_state=self._role_state,
                voter_view=self.voter_view,
                log_state=self._log_state,
                timeouts=self._timeouts,
                config=self.config,
                rng=self._rng,
                outbox=self._outbox,
                leader_rules=self._leader_rules,
                candidate_rules=self._candidate_rules,
            )
        return self._peers

    # Queries

    @property
    def role(self) -> Role:
        return self._role_state.role

    @property
    def epoch(self) -> int:
        return self._role_state.role.epoch

    @property
    def election(self) -> ElectionState:
        """The state that belongs in the quorum-state file."""
        return self._role_state.stored

    @property
    def is_leader(self) -> bool:
        return isinstance(self._role_state.role, Leader)

    @property
    def leader_id(self) -> int | None:
        return self._role_state.leader_id

    @property
    def leader_state(self) -> LeaderState | None:
        """The state of this node's leadership; None unless it leads."""
        return self._role_state.leader_state

    @property
    def tracker(self) -> Tracker | None:
        """The leader's view of its replicas; None on other nodes."""
        return self.leader_state.tracker if self.leader_state is not None else None

    @property
    def high_watermark(self) -> int | None:
        return self._log_state.high_watermark

    @property
    def committed_end(self) -> int:
        """The end offset of the records that are known to be committed, also before a restart."""
        return self._log_state.committed_end

    @property
    def catch_up_end(self) -> int | None:
        """What the leader had committed when this follower last regained contact, if it has."""
        return self._role_state.follower.catch_up_end

    @property
    def has_outdated_leader(self) -> bool:
        """True while the only voter leads in an epoch before that of this node's last record."""
        return self._peers is not None and self._peers.leader_check.older_since_ms is not None

    @property
    def voters(self) -> VoterSet:
        return self.voter_view.voters

    @property
    def kraft_version(self) -> int:
        return self.voter_view.kraft_version

    @property
    def is_voter(self) -> bool:
        return self.voter_view.is_voter

    @property
    def has_others(self) -> bool:
        """True unless this node is the only voter."""
        return self.voter_view.has_others

    @property
    def may_change_voters(self) -> bool:
        """True if this node leads, and a voter may be added or removed now."""
        return self._leader_rules.may_change_voters

    @property
    def deadline_ms(self) -> int:
        """When step(Tick) is due at the latest."""
        deadline = self.role.deadline_ms
        if (
            self.leader_state is not None
            and self.leader_state.tracker.quorum_deadline_ms is not None
        ):
            deadline = self.leader_state.tracker.quorum_deadline_ms
        return min(deadline, self._peers.deadline_ms) if self._peers is not None else deadline

    # Events

    def start(self, now_ms: int) -> Effects:
        """Assume the role that the stored state and the log allow.

        A single voter is leader when this returns.
        """
        role_state, log, timeouts = self._role_state, self.log, self._timeouts
        timeouts.note_start(now_ms)
        role_state.begin_as(
            first_role(
                role_state.stored, log.last_epoch, self.voter_view, timeouts, self.config, now_ms
            )
        )
        # Records that a process crash left in the page cache are not durable yet.
        self._outbox.effects.flush = log.flushed_offset < log.end_offset
        if not self.has_others:
            self._candidate_rules.stand_for_pre_vote(now_ms)
        return self._finish_step(now_ms)

    def step(self, event: Event, now_ms: int) -> Effects:
        """Process one event and return the effects for the driver to carry out.

        Raises LostMetadata if the leader lacks committed records. The node must then stop.
        """
        match event:
            case Tick():
                self._on_tick(now_ms)
            case Append():
                self._leader_rules.append(event.values)
            case ChangeMembership():
                self._leader_rules.change_membership(event.membership, now_ms)
                if self.has_others:
                    self._meet_peers()
            case Unwritten():
                self._on_unwritten(event.base_offset, now_ms)
            case Flushed():
                self._on_flushed(event.end_offset, now_ms)
            case Asked():
                self._meet_peers().on_request(event.sender, event.message, now_ms)
            case Answered():
                self._meet_peers().responses.on_reply(event.token, event.message, now_ms)
            case Unanswered():
                self._meet_peers().responses.on_silence(event.token, now_ms)
            case Condensed():
                self._log_state.condense(event.start, event.snapshot)
            case SnapshotStored():
                self._on_snapshot_stored(event, now_ms)
            case Resign():
                if self.leader_state is not None and self.has_others:
                    self._leader_rules.resign(now_ms)
            case _:
                assert_never(event)
        return self._finish_step(now_ms)

    def _finish_step(self, now_ms: int) -> Effects:
        if self._peers is not None:
            self._peers.finish_step(now_ms)
        return self._outbox.take()

    def _on_tick(self, now_ms: int) -> None:
        if self.leader_state is not None:
            self._leader_rules.check_quorum(now_ms)
        elif now_ms >= self.role.deadline_ms:
            self._candidate_rules.time_out(now_ms)

    def _on_flushed(self, end_offset: int, now_ms: int) -> None:
        self._log_state.note_flushed(end_offset)
        if self.leader_state is not None:
            self._leader_rules.on_flushed()
        self._candidate_rules.excuse_leader(now_ms)

    def _on_unwritten(self, base_offset: int, now_ms: int) -> None:
        loses_membership = self.history.latest_offset >= base_offset
        self._log_state.roll_back(base_offset)
        if self.leader_state is not None and loses_membership:
            self.leader_state.tracker.change_voters(self.voters, now_ms)
        if self.leader_state is not None and self.has_others:
            self._leader_rules.resign(now_ms)
        elif self._peers is not None:
            self._peers.responses.rest(now_ms)

    def _on_snapshot_stored(self, event: SnapshotStored, now_ms: int) -> None:
        peers = self._meet_peers()
        peers.follower_rules.on_snapshot_stored(event.snapshot, event.quorum)
        if event.quorum is None:
            peers.responses.rest(now_ms)
