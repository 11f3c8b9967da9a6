"""RaftNode: one node of the quorum, as a state machine without I/O, clock or randomness.

The node keeps a summary of the local log (EpochLog). The driver must carry out the effects of each
step before the next step. Safety depends on three orders: a vote is stored before it is sent; a
follower's records are durable before it fetches from behind them; a leader counts its own log only
as far as it is flushed.

Sources: KafkaRaftClient, QuorumState and LeaderState of 4.x. Not here: the encoding of RPCs and the
connections (transport).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, assert_never

from .candidacy import backoff_ms, excuse_leader, stand_for_pre_vote, time_out
from .control import leader_change_batch, quorum_batch
from .effects import (
    Answered,
    Append,
    Asked,
    ChangeMembership,
    Condensed,
    Effects,
    Event,
    Flushed,
    Resign,
    SnapshotStored,
    Tick,
    Unanswered,
    Unwritten,
)
from .election import ElectionState
from .leading import Leading
from .log import NewBatch
from .roles import (
    MOVES,
    TURNS_A_TIMEOUT,
    Candidate,
    Follower,
    Leader,
    Prospective,
    Resigned,
    Role,
    Unattached,
)
from .voters import QuorumRecords, Voter, endpoint_of

if TYPE_CHECKING:
    from random import Random

    from .log import EpochLog
    from .peers import Peers
    from .quorum import Tracker
    from .voters import Endpoint, Endpoints, Membership, MembershipHistory, ReplicaKey, VoterSet

# The leader tolerates some travel time beyond the followers' fetch timeout
# (LeaderState.CHECK_QUORUM_TIMEOUT_FACTOR).
CHECK_QUORUM_TIMEOUT_FACTOR = 1.5
# For how many election timeouts after its start a static voter with an empty log abstains.
ABSTENTION_TIMEOUTS = 5
# For how many turns a starting voter looks for a leader, if its candidacy would depose one.
LOOKING_TURNS = 5


class RaftConfig(NamedTuple):
    """The `controller.quorum.*` settings and other Raft options of this node.

    A node that cannot find the leader among its voters asks `bootstrap_servers`. `listener` names
    the listener that quorum nodes use. A node that `can_become_voter` flushes its log before each
    fetch, because the leader may count it as a voter before it knows that itself.

    Without `has_pre_vote`, a voter becomes a candidate at once. Without `upgrades_kraft_version`,
    static voters do not tell the leader their directories, which kraft.version 1 would need.
    """

    election_timeout_ms: int = 1000
    election_backoff_max_ms: int = 1000
    fetch_timeout_ms: int = 2000
    fetch_max_bytes: int = 1 << 20
    fetch_snapshot_max_bytes: int = 1 << 20
    request_timeout_ms: int = 2000
    retry_backoff_ms: int = 20
    bootstrap_servers: tuple[Endpoint, ...] = ()
    fetch_max_wait_ms: int = 500
    listener: str = "CONTROLLER"
    can_become_voter: bool = True
    has_pre_vote: bool = True
    upgrades_kraft_version: bool = True


class RaftNode:
    """The Raft state machine of one node.

    Call `start` once, then `step` for every event, and carry out each step's effects before the
    next. The other public methods are for Peers, the part of the node that talks to others. A
    single voter has no Peers until another node contacts it.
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
        self.endpoints = endpoints
        self.history = history
        self.log = log
        self.config = config
        self.rng = rng
        self.high_watermark: int | None = None
        self.role: Role = Unattached(epoch=0, deadline_ms=0)
        self.effects = Effects()
        self.leading: Leading | None = None
        self.fruitless_epochs = 0  # entered since this node last saw a record committed
        self._stored = stored or ElectionState(epoch=0)
        self._peers: Peers | None = None
        self._abstains_until_ms = 0
        # If all voters move, the log has no address at which they could meet to update it.
        configured = history.static.get(local.id)
        has_moved = (
            self.is_listed_otherwise
            and configured is not None
            and {each.port for _, each in configured.endpoints}
            <= {each.port for _, each in endpoints}
        )
        self._outdated_voters = tuple(self.voters) if has_moved else ()
        if self.has_others:
            self._meet_peers()

    def _meet_peers(self) -> Peers:
        if self._peers is None:
            from .peers import Peers

            self._peers = Peers(self)
        return self._peers

    # Queries

    @property
    def epoch(self) -> int:
        return self.role.epoch

    @property
    def voters(self) -> VoterSet:
        """The latest voter set in the log, committed or not."""
        return self.history.latest.voters

    @property
    def kraft_version(self) -> int:
        return self.history.latest.kraft_version

    @property
    def is_leader(self) -> bool:
        return isinstance(self.role, Leader)

    @property
    def leader_id(self) -> int | None:
        match self.role:
            case Leader() | Resigned():
                return self.local.id
            case Follower() | Unattached() | Prospective():
                return self.role.leader_id
            case Candidate():
                return None

    @property
    def is_voter(self) -> bool:
        return self.voters.contains(self.local)

    @property
    def may_stand(self) -> bool:
        """True if this node may be a candidate.

        This includes a voter whose removal may still be uncommitted, because the others may need
        its log.
        """
        committed = self.log.start_offset if self.high_watermark is None else self.high_watermark
        return self.is_voter or self.history.named_since(committed, self.local)

    @property
    def has_others(self) -> bool:
        """True unless this node is the only voter."""
        return not self.voters.is_only(self.local)

    @property
    def tracker(self) -> Tracker | None:
        """The leader's view of its replicas; None on other nodes."""
        return self.leading.tracker if self.leading is not None else None

    @property
    def described(self) -> Voter:
        """This node's entry in a voter set at kraft.version 1."""
        return Voter(self.local, self.endpoints)

    @property
    def is_listed_otherwise(self) -> bool:
        """True if the log's entry for this voter is outdated, for example in its endpoints."""
        known = self.voters.get(self.local.id)
        return (
            known is not None
            and self.is_voter
            and bool(self.endpoints)
            and not known.says_the_same(self.described)
        )

    @property
    def may_change_voters(self) -> bool:
        """True if a voter may be added or removed now.

        The leader must have committed a record of its epoch, and the current voter set. Any two
        successive majorities then share a voter.
        """
        watermark = None if self.leading is None else self.leading.fresh_watermark
        return (
            watermark is not None
            and self.kraft_version > 0
            and self.history.latest_offset < watermark
        )

    @property
    def is_relieved(self) -> bool:
        """True if this node is still leader although its removal as a voter is committed."""
        watermark = None if self.leading is None else self.leading.fresh_watermark
        return (
            watermark is not None and not self.is_voter and self.history.latest_offset < watermark
        )

    @property
    def deadline_ms(self) -> int:
        """When step(Tick) is due at the latest."""
        deadline = self.role.deadline_ms
        if self.leading is not None and self.leading.tracker.quorum_deadline_ms is not None:
            deadline = self.leading.tracker.quorum_deadline_ms
        return min(deadline, self._peers.deadline_ms) if self._peers is not None else deadline

    def abstains(self, candidate_end_offset: int, now_ms: int) -> bool:
        """Return whether this node withholds its vote because its disk may have been replaced.

        A static quorum cannot tell it from the voter that it was. Its vote could elect a candidate
        that lacks committed records, so the other voters first get time to decide without it.
        """
        return (
            self.kraft_version == 0
            and len(self.voters) > 2
            and self.log.end_offset == 0 < candidate_end_offset
            and now_ms < self._abstains_until_ms
        )

    # Events

    def start(self, now_ms: int) -> Effects:
        """Assume the role that the stored state and the log allow.

        A single voter is leader when this returns. Other voters take turns instead of waiting for
        an election timeout: usually they all start at once, and if there is a leader, its followers
        reject the pre-vote. Without pre-votes, they first take some time to look for that leader.
        """
        stored = self._stored
        self._abstains_until_ms = now_ms + ABSTENTION_TIMEOUTS * self.config.election_timeout_ms
        before = sum(1 for each in self.voters.ids if each < self.local.id)
        before += 0 if self.config.has_pre_vote else LOOKING_TURNS
        turn_ms = now_ms + before * (self.config.election_timeout_ms // TURNS_A_TIMEOUT)
        endpoints = self.endpoints_of(stored.leader_id)
        if stored.epoch < self.log.last_epoch:
            role: Role = Unattached(epoch=self.log.last_epoch, deadline_ms=turn_ms)
        elif stored.leader_id == self.local.id:
            # Unflushed records of our old epoch may be lost, so no record may ever be written in it
            # again.
            role = Unattached(epoch=stored.epoch + 1, deadline_ms=turn_ms)
        elif stored.leader_id is not None and self.address(endpoints) is not None:
            role = Follower(
                epoch=stored.epoch,
                leader_id=stored.leader_id,
                endpoints=endpoints,
                voted=stored.voted,
                deadline_ms=self.fetch_deadline(now_ms),
            )
        else:
            role = Unattached(
                epoch=stored.epoch,
                leader_id=stored.leader_id,
                voted=stored.voted,
                deadline_ms=turn_ms if stored.leader_id is None else self.election_deadline(now_ms),
            )
        self.role = role
        self._persist()
        # Records that a process crash left in the page cache are not durable yet.
        self.effects.flush = self.log.flushed_offset < self.log.end_offset
        if not self.has_others:
            stand_for_pre_vote(self, now_ms)
        return self._finish_step(now_ms)

    def step(self, event: Event, now_ms: int) -> Effects:
        """Process one event and return the effects for the driver to carry out."""
        match event:
            case Tick():
                self._on_tick(now_ms)
            case Append():
                self._on_append(event)
            case ChangeMembership():
                self._on_change_membership(event.membership, now_ms)
            case Unwritten():
                self._on_unwritten(event, now_ms)
            case Flushed():
                self._on_flushed(event)
                excuse_leader(self, now_ms)
            case Asked():
                self._meet_peers().on_request(event.sender, event.message, now_ms)
            case Answered():
                self._meet_peers().on_reply(event.token, event.message, now_ms)
            case Unanswered():
                self._meet_peers().on_silence(event.token, now_ms)
            case Condensed():
                self._on_condensed(event)
            case SnapshotStored():
                self._on_snapshot_stored(event, now_ms)
            case Resign():
                if self.leading is not None and self.has_others:
                    self.resign(now_ms)
            case _:
                assert_never(event)
        return self._finish_step(now_ms)

    def _finish_step(self, now_ms: int) -> Effects:
        if self._peers is not None:
            self._peers.ask_what_is_due(now_ms)
        effects, self.effects = self.effects, Effects()
        return effects

    # Roles

    def become(self, role: Role) -> None:
        """Change the role. Every transition goes through this method."""
        assert type(role) in MOVES[type(self.role)], f"{self.role} cannot become {role}"
        assert role.epoch >= self.role.epoch, f"epoch would fall: {self.role} to {role}"
        self.fruitless_epochs += role.epoch > self.role.epoch
        entered = type(role) is not type(self.role) or role.epoch != self.role.epoch
        self.role = role
        self._persist()
        if not entered:
            return
        if self._peers is not None:
            self._peers.on_role_changed()
        self.leading = None

    def _persist(self) -> None:
        match self.role:
            case Leader() | Resigned():
                state = ElectionState(epoch=self.role.epoch, leader_id=self.local.id)
            case Candidate():
                state = ElectionState(epoch=self.role.epoch, voted=self.role.voted)
            case Unattached() | Prospective() | Follower():
                state = ElectionState(
                    epoch=self.role.epoch, leader_id=self.role.leader_id, voted=self.role.voted
                )
        if state != self._stored:
            self._stored = state
            self.effects.persist = state

    def endpoints_of(self, node_id: int | None) -> Endpoints:
        """Return a voter's listeners: from the log, or the configuration if the quorum moved."""
        voter = None if node_id is None else self.voters.get(node_id)
        if voter is not None and voter in self._outdated_voters:
            voter = self.history.static.get(voter.key.id) or voter
        return () if voter is None else voter.endpoints

    def address(self, endpoints: Endpoints) -> Endpoint | None:
        """Return the endpoint of the quorum's listener, or None if `endpoints` lacks it."""
        return endpoint_of(endpoints, self.config.listener)

    def election_deadline(self, now_ms: int) -> int:
        timeout = self.config.election_timeout_ms
        return now_ms + timeout + self.rng.randrange(timeout + 1) + backoff_ms(self)

    def fetch_deadline(self, now_ms: int) -> int:
        return now_ms + self.config.fetch_timeout_ms

    def become_unattached(self, epoch: int, now_ms: int, leader_id: int | None = None) -> None:
        deadline = self.role.deadline_ms
        if not isinstance(self.role, Unattached | Prospective | Candidate):
            deadline = self.election_deadline(now_ms)
        voted = None
        if epoch == self.epoch and not isinstance(self.role, Leader | Resigned):
            voted = self.role.voted
        self.become(Unattached(epoch=epoch, leader_id=leader_id, voted=voted, deadline_ms=deadline))

    def become_follower(
        self, epoch: int, leader_id: int, endpoints: Endpoints, now_ms: int
    ) -> None:
        voted = None
        if epoch == self.epoch and not isinstance(self.role, Leader | Resigned):
            voted = self.role.voted
        self.become(
            Follower(
                epoch=epoch,
                leader_id=leader_id,
                endpoints=endpoints,
                voted=voted,
                deadline_ms=self.fetch_deadline(now_ms) + backoff_ms(self),
            )
        )

    def lead(self, won: Candidate, now_ms: int) -> None:
        start = self.log.end_offset
        role = Leader(epoch=won.epoch, start_offset=start, granting=won.granted)
        self.become(role)
        timeout = int(self.config.fetch_timeout_ms * CHECK_QUORUM_TIMEOUT_FACTOR)
        # Other nodes may lack the voter set that this directory was formatted with, and only this
        # node can announce its new endpoints.
        is_moved = self.is_listed_otherwise
        names_voters = self.kraft_version > 0 and (self.history.latest_offset < 0 or is_moved)
        if names_voters:
            latest = self.history.latest
            membership = latest.with_voter(self.described) if is_moved else latest
            self.history.note(start, QuorumRecords(*membership))
        self.leading = Leading(role, self.local, self.voters, now_ms, timeout)
        self.leading.describe(self.described)
        self._append(
            leader_change_batch(
                base_offset=start,
                epoch=won.epoch,
                leader=self.local,
                voters=self.voters,
                granting=won.granted,
                membership=self.history.latest if names_voters else None,
            )
        )

    def resign(self, now_ms: int) -> None:
        """Give up leadership so that another voter can take over."""
        assert self.leading is not None
        successors = tuple(self.leading.tracker.successors())
        self.become(
            Resigned(
                epoch=self.epoch,
                successors=successors,
                unacknowledged=frozenset(each.id for each in successors),
                deadline_ms=self.election_deadline(now_ms),
            )
        )

    # Time

    def _on_tick(self, now_ms: int) -> None:
        if self.leading is not None:
            self.leading.tracker.forget_silent_observers(now_ms)
            if self.leading.lost_quorum(now_ms):
                self.resign(now_ms)
        elif now_ms >= self.role.deadline_ms:
            time_out(self, self.role, now_ms)

    # The log

    def _append(self, batch: NewBatch) -> None:
        self.log.append(batch.epoch, batch.base_offset, batch.end_offset)
        self.effects.append.append(batch)
        self.effects.flush = True
        if self._peers is not None:
            self._peers.wake_fetches()

    def _on_append(self, event: Append) -> None:
        assert isinstance(self.role, Leader), f"{self.role} cannot append"
        self._append(
            NewBatch(base_offset=self.log.end_offset, epoch=self.epoch, values=event.values)
        )

    def _on_change_membership(self, membership: Membership, now_ms: int) -> None:
        assert self.leading is not None, f"{self.role} cannot change the quorum"
        assert membership.voters.ids == self.voters.ids or self.may_change_voters
        self.change_membership(membership, now_ms)

    def change_membership(self, membership: Membership, now_ms: int) -> None:
        """Append a membership change as leader. It takes effect as soon as it is in the log."""
        assert self.leading is not None
        base_offset = self.log.end_offset
        self.history.note(base_offset, QuorumRecords(*membership))
        self.leading.tracker.change_voters(membership.voters, now_ms)
        if self.has_others:
            self._meet_peers()
        self._append(quorum_batch(membership, base_offset=base_offset, epoch=self.epoch))

    def _on_unwritten(self, event: Unwritten, now_ms: int) -> None:
        self.log.truncate_to(event.base_offset)
        if self.high_watermark is not None and self.high_watermark > event.base_offset:
            # A follower received the records together with a high watermark that covers them.
            self.high_watermark = event.base_offset
        if self.history.latest_offset >= event.base_offset:
            self.history.truncate_to(event.base_offset)
            if self.leading is not None:
                self.leading.tracker.change_voters(self.voters, now_ms)
        if self.leading is not None and self.has_others:
            self.resign(now_ms)
        elif self._peers is not None:
            self._peers.rest(now_ms)

    def _on_flushed(self, event: Flushed) -> None:
        # A truncation may have happened since the flush began.
        self.log.flushed_offset = min(
            max(self.log.flushed_offset, event.end_offset), self.log.end_offset
        )
        if self.leading is not None:
            self.leading.tracker.note_local(self.log.flushed_offset)
            self.commit_replicated()

    def commit_replicated(self) -> None:
        """Advance the leader's high watermark to the offset that a majority has replicated."""
        leading = self.leading
        assert leading is not None
        if not leading.advance_watermark():
            return
        assert leading.fresh_watermark is not None
        self.set_high_watermark(leading.fresh_watermark)
        if self._peers is not None:
            self._peers.wake_fetches()

    def set_high_watermark(self, offset: int) -> None:
        """Raise the high watermark to `offset`. It never falls, even under a new leader."""
        if self.high_watermark is not None and offset <= self.high_watermark:
            return
        assert offset <= self.log.end_offset, f"high watermark {offset}, log end {self.log.end}"
        self.high_watermark = offset
        self.fruitless_epochs = 0
        self.effects.commit = offset

    def truncate(self, offset: int) -> None:
        """Truncate the log to `offset`, removing records that the leader does not have."""
        assert self.high_watermark is None or offset >= self.high_watermark, (
            f"leader asks to truncate to {offset}, below the high watermark {self.high_watermark}"
        )
        self.log.truncate_to(offset)
        self.history.truncate_to(offset)
        self.effects.truncate_to = offset

    def _on_condensed(self, event: Condensed) -> None:
        if event.start.offset < self.log.start_offset:
            return  # the log has since been replaced by a later snapshot from the leader
        self.log.snapshot = event.snapshot
        self.log.advance_start(event.start)
        self.history.advance_start(event.start.offset)

    def _on_snapshot_stored(self, event: SnapshotStored, now_ms: int) -> None:
        peers, snapshot = self._meet_peers(), event.snapshot
        peers.on_snapshot_stored()
        if event.quorum is None:
            peers.rest(now_ms)
            return
        if self.log.includes(snapshot):
            return
        assert self.leading is None, "a leader has all that is committed"
        self.log.start_over_at(snapshot)
        self.history.start_over_at(snapshot.end_offset, event.quorum)
        self.effects.start_over_at = snapshot
        self.set_high_watermark(snapshot.end_offset)
