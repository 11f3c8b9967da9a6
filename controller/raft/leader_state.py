"""The leader's view of the voters' logs, from which it computes the high watermark.

Source: LeaderState.
"""

from typing import TYPE_CHECKING

from .quorum import Tracker
from .voters import VoterSet

if TYPE_CHECKING:
    from .purgatory import FetchPurgatory
    from .roles import Leader
    from .voters import ReplicaKey, Voter


class LeaderState:
    """One epoch of leadership. `fresh_watermark` is None until a record of this epoch is
    replicated.
    """

    def __init__(
        self,
        role: Leader,
        local: ReplicaKey,
        voters: VoterSet,
        now_ms: int,
        quorum_timeout_ms: int,
    ) -> None:
        self.role = role
        self.tracker = Tracker(local, voters, now_ms, quorum_timeout_ms)
        self.fresh_watermark: int | None = None
        self.purgatory: FetchPurgatory | None = None  # until the first fetch
        self._described: dict[int, Voter] = {}

    def lost_quorum(self, now_ms: int) -> bool:
        """Return True if no majority has fetched in time, so another node may be leader."""
        deadline = self.tracker.quorum_deadline_ms
        return deadline is not None and now_ms >= deadline

    def advance_watermark(self) -> bool:
        """Recompute this epoch's high watermark. Return True if it advanced."""
        replicated = self.tracker.replicated_offset()
        # A record of this epoch must be replicated before older ones count as committed (Raft,
        # figure 8).
        if replicated <= max(self.role.start_offset, self.fresh_watermark or 0):
            return False
        self.fresh_watermark = replicated
        return True

    def describe(self, voter: Voter) -> None:
        """Remember a voter's self-reported details, which the static configuration lacks."""
        self._described[voter.key.id] = voter

    def described_voters(self) -> VoterSet | None:
        """Return the voters with directories and listeners, or None until all have reported."""
        if not self.tracker.voters.ids <= self._described.keys():
            return None
        return VoterSet({i: self._described[i] for i in self.tracker.voters.ids})
