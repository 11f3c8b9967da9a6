"""The storage of a simulated quorum node: its log, its snapshots and its vote.

Fault model: a crash of the process keeps what was written, a loss of power takes any part of the
tail that was not flushed. The vote, and a snapshot that was finished, are durable at once.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from kbroker.controller.raft.log import EpochLog, LogPosition, SnapshotId
from kbroker.controller.raft.voters import (
    NO_QUORUM_RECORDS,
    MembershipHistory,
    QuorumRecords,
    VoterSet,
)

if TYPE_CHECKING:
    import random

    from kbroker.controller.raft.effects import SnapshotChunk
    from kbroker.controller.raft.roles import ElectionState

BEGINNING = LogPosition(0, 0)
EMPTY = SnapshotId(0, 0)


class Entry(NamedTuple):
    """A batch in a simulated log."""

    epoch: int
    base_offset: int
    values: tuple[bytes, ...]
    quorum: QuorumRecords = NO_QUORUM_RECORDS

    @property
    def end_offset(self) -> int:
        return self.base_offset + len(self.values)


class Snapshot(NamedTuple):
    """A simulated snapshot. `state` summarizes all records up to its end."""

    id: SnapshotId
    state: int
    quorum: QuorumRecords


@dataclass(slots=True)
class _Flush:
    """A flush in progress, which covers the first `entries` entries."""

    entries: int


@dataclass(slots=True)
class Disk:
    """A log whose `entries` follow the position `start`. The first `flushed` are durable."""

    start: LogPosition = BEGINNING
    entries: list[Entry] = field(default_factory=list)
    flushed: int = 0
    election: ElectionState | None = None
    snapshots: dict[SnapshotId, Snapshot] = field(default_factory=dict)
    is_full: bool = False
    _flushes: list[_Flush] = field(default_factory=list)
    arrived: Snapshot | None = None
    """One that was fetched, and may be taken for the beginning of the log."""
    _part: tuple[SnapshotId, bytes] = (EMPTY, b"")

    @property
    def end_offset(self) -> int:
        return self.entries[-1].end_offset if self.entries else self.start.offset

    @property
    def durable_end(self) -> int:
        return self.entries[self.flushed - 1].end_offset if self.flushed else self.start.offset

    @property
    def latest_snapshot(self) -> Snapshot | None:
        return max(self.snapshots.values(), default=None)

    def position_at(self, offset: int) -> LogPosition | None:
        """Return the position of the batch that ends at `offset`, or None."""
        if offset == self.start.offset:
            return self.start
        found = (LogPosition(e.epoch, offset) for e in self.entries if e.end_offset == offset)
        return next(found, None)

    # Writing

    def truncate_to(self, offset: int) -> None:
        while self.entries and self.entries[-1].end_offset > offset:
            self.entries.pop()
        assert self.end_offset == offset, "truncation inside a batch"
        self.flushed = min(self.flushed, len(self.entries))
        for flush in self._flushes:
            flush.entries = min(flush.entries, len(self.entries))

    def start_over_at(self, snapshot: Snapshot) -> None:
        self.snapshots[snapshot.id] = snapshot
        self.truncate_to(self.start.offset)
        self.start = LogPosition(snapshot.id.epoch, snapshot.id.end_offset)

    def begin_flush(self) -> _Flush:
        self._flushes.append(_Flush(len(self.entries)))
        return self._flushes[-1]

    def finish_flush(self, flush: _Flush) -> int:
        self._flushes.remove(flush)
        self.flushed = max(self.flushed, flush.entries)
        return self.durable_end

    def store(self, chunk: SnapshotChunk) -> bytes:
        """Store a snapshot chunk and return all bytes received so far."""
        if chunk.position == 0:
            self._part = (chunk.snapshot, b"")
        assert (chunk.snapshot, chunk.position) == (self._part[0], len(self._part[1]))
        self._part = (chunk.snapshot, self._part[1] + chunk.data)
        return self._part[1]

    def drop_before(self, snapshot: SnapshotId) -> None:
        """Move the log start to this snapshot and delete older snapshots."""
        dropped = [e for e in self.entries if e.end_offset <= snapshot.end_offset]
        del self.entries[: len(dropped)]
        self.flushed = max(0, self.flushed - len(dropped))
        for flush in self._flushes:
            flush.entries = max(0, flush.entries - len(dropped))
        self.start = LogPosition(snapshot.epoch, snapshot.end_offset)
        self.snapshots = {key: each for key, each in self.snapshots.items() if key >= snapshot}

    # Crashing

    def crash(self, rng: random.Random, *, loses_power: bool) -> None:
        self._flushes.clear()
        self._part, self.arrived = (EMPTY, b""), None
        if loses_power:
            self.flushed = rng.randint(self.flushed, len(self.entries))
            del self.entries[self.flushed :]

    def recover(self, static: VoterSet) -> tuple[EpochLog, MembershipHistory]:
        """Return the log and the voter history that a node loads from this disk at startup."""
        latest = self.latest_snapshot
        if latest is not None and not self._epochs().includes(latest.id):
            self.start_over_at(latest)
        history = MembershipHistory(static)
        if latest is not None:
            history.start_over_at(latest.id.end_offset, latest.quorum)
        for entry in self.entries:
            if latest is None or entry.base_offset >= latest.id.end_offset:
                history.note(entry.base_offset, entry.quorum)
        return self._epochs(), history

    def _epochs(self) -> EpochLog:
        latest = self.latest_snapshot
        log = EpochLog(
            start_offset=self.start.offset,
            start_epoch=self.start.epoch,
            end_offset=self.start.offset,
            snapshot=None if latest is None else latest.id,
        )
        for entry in self.entries:
            log.append(entry.epoch, entry.base_offset, entry.end_offset)
        log.flushed_offset = self.durable_end
        return log
