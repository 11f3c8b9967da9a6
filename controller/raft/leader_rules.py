"""The leader's rules: it takes office, appends, commits, changes the voters and resigns.

It counts its own log only as far as it is flushed. Source: LeaderState, KafkaRaftClient.
"""

from typing import TYPE_CHECKING

from .control import leader_change_batch, quorum_batch
from .leader_state import LeaderState
from .log import NewBatch
from .roles import Candidate, Leader, Resigned

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .effects import Outbox
    from .log_state import LogState
    from .role_state import RoleState
    from .timeouts import RaftConfig, Timeouts
    from .voter_view import VoterView
    from .voters import Membership

# The leader tolerates some travel time beyond the followers' fetch timeout
# (LeaderState.CHECK_QUORUM_TIMEOUT_FACTOR).
CHECK_QUORUM_TIMEOUT_FACTOR = 1.5


class LeaderRules:
    """The rules for a node that leads. Only `lead` and the queries may be used on other nodes."""

    def __init__(
        self,
        role_state: RoleState,
        voter_view: VoterView,
        log_state: LogState,
        timeouts: Timeouts,
        config: RaftConfig,
        outbox: Outbox,
    ) -> None:
        self._role_state = role_state
        self._voter_view = voter_view
        self._log_state = log_state
        self._timeouts = timeouts
        self._config = config
        self._outbox = outbox
        self._log = log_state.log

    @property
    def may_change_voters(self) -> bool:
        """True if a voter may be added or removed now.

        The leader must have committed a record of its epoch, and the current voter set. Any two
        successive majorities then share a voter.
        """
        return self._has_committed_voters and self._voter_view.kraft_version > 0

    @property
    def is_relieved(self) -> bool:
        """True if this node is still leader although its removal as a voter is committed."""
        return self._has_committed_voters and not self._voter_view.is_voter

    @property
    def _has_committed_voters(self) -> bool:
        leader_state = self._role_state.leader_state
        watermark = None if leader_state is None else leader_state.fresh_watermark
        return watermark is not None and self._voter_view.history.latest_offset < watermark

    @property
    def _leader_state(self) -> LeaderState:
        leader_state = self._role_state.leader_state
        assert leader_state is not None, f"{self._role_state.role} does not lead"
        return leader_state

    def lead(self, won: Candidate, now_ms: int) -> None:
        """Become the leader, and append the epoch's first batch."""
        voter_view, start = self._voter_view, self._log.end_offset
        role = Leader(epoch=won.epoch, start_offset=start, granting=won.granted)
        self._role_state.become(role)
        timeout = int(self._config.fetch_timeout_ms * CHECK_QUORUM_TIMEOUT_FACTOR)
        # Other nodes may lack the voter set that this directory was formatted with, and only this
        # node can announce its new endpoints.
        is_moved = voter_view.is_listed_otherwise
        names_voters = voter_view.kraft_version > 0 and (
            voter_view.history.latest_offset < 0 or is_moved
        )
        if names_voters:
            latest = voter_view.history.latest
            membership = latest.with_voter(voter_view.described) if is_moved else latest
            self._log_state.note_membership(membership)
        self._role_state.leader_state = LeaderState(
            role, voter_view.local, voter_view.voters, now_ms, timeout
        )
        self._leader_state.describe(voter_view.described)
        self._append(
            leader_change_batch(
                base_offset=start,
                epoch=won.epoch,
                leader=voter_view.local,
                voters=voter_view.voters,
                granting=won.granted,
                membership=voter_view.history.latest if names_voters else None,
            )
        )

    def resign(self, now_ms: int) -> None:
        """Give up leadership so that another voter can take over."""
        successors = tuple(self._leader_state.tracker.successors())
        self._role_state.become(
            Resigned(
                epoch=self._role_state.epoch,
                successors=successors,
                unacknowledged=frozenset(each.id for each in successors),
                deadline_ms=self._timeouts.election_deadline(now_ms),
            )
        )

    def check_quorum(self, now_ms: int) -> None:
        """Forget silent observers, and resign if no majority has fetched in time."""
        self._leader_state.tracker.forget_silent_observers(now_ms)
        if self._leader_state.lost_quorum(now_ms):
            self.resign(now_ms)

    def append(self, values: Sequence[bytes]) -> None:
        role = self._role_state.role
        assert isinstance(role, Leader), f"{role} cannot append"
        self._append(NewBatch(base_offset=self._log.end_offset, epoch=role.epoch, values=values))

    def change_membership(self, membership: Membership, now_ms: int) -> None:
        """Append a membership change. It takes effect as soon as it is in the log."""
        leader_state, base_offset = self._leader_state, self._log.end_offset
        assert membership.voters.ids == self._voter_view.voters.ids or self.may_change_voters
        self._log_state.note_membership(membership)
        leader_state.tracker.change_voters(membership.voters, now_ms)
        self._append(
            quorum_batch(membership, base_offset=base_offset, epoch=self._role_state.epoch)
        )

    def on_flushed(self) -> None:
        """Count the leader's own flushed records towards the majority."""
        self._leader_state.tracker.note_local(self._log.flushed_offset)
        self.commit_replicated()

    def commit_replicated(self) -> None:
        """Advance the high watermark to the offset that a majority has replicated."""
        leader_state = self._leader_state
        if not leader_state.advance_watermark():
            return
        assert leader_state.fresh_watermark is not None
        self._log_state.set_high_watermark(leader_state.fresh_watermark)
        self._wake_fetches()

    def _append(self, batch: NewBatch) -> None:
        self._log_state.append(batch)
        self._wake_fetches()

    def _wake_fetches(self) -> None:
        leader_state = self._leader_state
        if leader_state.purgatory is not None:
            self._outbox.effects.answer += leader_state.purgatory.wake(leader_state.fresh_watermark)
