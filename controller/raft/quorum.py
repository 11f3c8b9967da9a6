"""Majorities and the high watermark, and what a leader knows of its replicas.

Source: LeaderState (maybeUpdateHighWatermark, checkQuorum), EpochElection.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from .voters import ReplicaKey, VoterSet

# A replica that is no voter and has not fetched for so long is forgotten
# (LeaderState.OBSERVER_SESSION_TIMEOUT_MS).
OBSERVER_SESSION_TIMEOUT_MS = 300_000

NEVER_TOLD = -(1 << 62)


def majority(voters: int) -> int:
    """Return the size of the smallest majority of this many voters."""
    return voters // 2 + 1


def is_won(granted: Collection[int], voters: int) -> bool:
    return len(granted) >= majority(voters)


def is_lost(rejected: Collection[int], voters: int) -> bool:
    """Return True if so many voters have rejected that a majority is impossible."""
    return voters - len(rejected) < majority(voters)


def replicated_offset(match_offsets: Iterable[int]) -> int:
    """Return the largest offset that a majority has reached.

    `match_offsets` has each voter's durable end offset, or -1 if it is unknown.
    """
    descending = sorted(match_offsets, reverse=True)
    return descending[majority(len(descending)) - 1]


@dataclass(slots=True)
class Progress:
    """The leader's view of one replica. Times are -1 until the replica has fetched."""

    key: ReplicaKey
    match_offset: int = -1
    last_fetch_ms: int = -1
    last_fetch_leader_end: int = -1
    last_caught_up_ms: int = -1
    told_ms: int = NEVER_TOLD
    """The time at which the replica last showed that it knows this leader."""


class Tracker:
    """A leader's view of its voters and observers over one epoch."""

    __slots__ = (
        "_fetched",
        "_local",
        "_local_end",
        "_observers",
        "_quorum_deadline_ms",
        "_timeout_ms",
        "_voters",
        "voters",
    )

    def __init__(self, local: ReplicaKey, voters: VoterSet, now_ms: int, timeout_ms: int) -> None:
        """Start tracking. `timeout_ms` is the check-quorum timeout for a majority to fetch."""
        self._local = local
        self._local_end = -1
        self.voters = voters
        self._voters = {voter.key.id: Progress(voter.key) for voter in voters}
        self._observers: dict[ReplicaKey, Progress] = {}
        self._fetched: set[int] = set()
        self._timeout_ms = timeout_ms
        self._quorum_deadline_ms = now_ms + timeout_ms

    def change_voters(self, voters: VoterSet, now_ms: int) -> None:
        """Switch to a new voter set, keeping the progress of known replicas."""
        known = [*self._voters.values(), *self._observers.values()]
        self.voters = voters
        self._voters = {voter.key.id: Progress(voter.key) for voter in voters}
        self._observers = {}
        for progress in known:
            key = progress.key
            voter = voters.get(key.id)
            if voter is not None and key.directory_id in (None, voter.key.directory_id):
                progress.key = voter.key
                self._voters[key.id] = progress
            elif key != self._local:
                self._observers[key] = progress
        self.note_local(self._local_end)
        self._fetched &= voters.ids
        self._quorum_deadline_ms = now_ms + self._timeout_ms

    def _of(self, key: ReplicaKey) -> Progress:
        if self.voters.contains(key):
            return self._voters[key.id]
        return self._observers.setdefault(key, Progress(key))

    def note_local(self, durable_offset: int) -> None:
        """Note that the leader's own log is durable up to `durable_offset`."""
        self._local_end = durable_offset
        if self.voters.contains(self._local):
            self._voters[self._local.id].match_offset = durable_offset

    def note_fetch(self, key: ReplicaKey, offset: int, leader_end: int, now_ms: int) -> None:
        """Note a fetch at `offset`, which shows that the replica's log is durable up to it."""
        if key.id < 0:
            return  # a reader of the log, not a replica
        progress = self._of(key)
        if offset >= leader_end:
            progress.last_caught_up_ms = now_ms
        elif 0 < progress.last_fetch_leader_end <= offset:
            progress.last_caught_up_ms = max(progress.last_caught_up_ms, progress.last_fetch_ms)
        progress.last_fetch_leader_end = leader_end
        progress.last_fetch_ms = now_ms
        progress.match_offset = offset
        self.note_alive(key, now_ms)

    def note_alive(self, key: ReplicaKey, now_ms: int) -> None:
        """Note that a replica follows this leader, even if its log does not match yet."""
        if key.id < 0:
            return
        self._of(key).told_ms = now_ms
        if self.voters.contains(key):
            self._fetched.add(key.id)
            if len(self._fetched) >= majority(len(self._voters)) - self._own_vote:
                self._fetched.clear()
                self._quorum_deadline_ms = now_ms + self._timeout_ms

    @property
    def _own_vote(self) -> int:
        return 1 if self.voters.contains(self._local) else 0

    @property
    def quorum_deadline_ms(self) -> int | None:
        """When this leader must step down unless a majority fetches; None if its own vote is a
        majority.
        """
        return None if majority(len(self._voters)) <= self._own_vote else self._quorum_deadline_ms

    @property
    def follows_others(self) -> bool:
        """True if some other node replicates this log."""
        return bool(self._observers) or len(self._voters) > self._own_vote

    def acknowledge(self, node_id: int, now_ms: int) -> None:
        """Note that a voter has acknowledged this leader."""
        if node_id in self._voters:
            self._voters[node_id].told_ms = now_ms

    def told(self) -> dict[int, int]:
        """Return the time at which each other voter last acknowledged this leader."""
        return {
            node_id: progress.told_ms
            for node_id, progress in self._voters.items()
            if node_id != self._local.id
        }

    def replicated_offset(self) -> int:
        return replicated_offset(progress.match_offset for progress in self._voters.values())

    def successors(self) -> list[ReplicaKey]:
        """Return the other voters in their order of succession, the most caught up first."""
        others = [p for p in self._voters.values() if p.key.id != self._local.id]
        return [p.key for p in sorted(others, key=lambda p: (-p.match_offset, p.key.id))]

    def forget_silent_observers(self, now_ms: int) -> None:
        for key, progress in list(self._observers.items()):
            if now_ms - progress.last_fetch_ms >= OBSERVER_SESSION_TIMEOUT_MS:
                del self._observers[key]

    def replicas(self) -> tuple[list[Progress], list[Progress]]:
        """Return the progress of the voters and of the observers, for DescribeQuorum."""
        return list(self._voters.values()), list(self._observers.values())
