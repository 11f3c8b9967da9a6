"""The local log as Raft knows it: its offsets, the membership in it, and how much is committed.

The three change only here, together with the effects that make the driver change the real log.
"""

from typing import TYPE_CHECKING

from .voters import QuorumRecords

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .effects import Outbox
    from .log import EpochLog, LogPosition, NewBatch, SnapshotId
    from .messages import FetchedBatch
    from .timeouts import Timeouts
    from .voters import Membership, MembershipHistory


class LogState:
    """The summary of the local log, the membership that it records, and the high watermark."""

    def __init__(
        self, log: EpochLog, history: MembershipHistory, timeouts: Timeouts, outbox: Outbox
    ) -> None:
        self.log = log
        self.high_watermark: int | None = None
        self._history = history
        self._timeouts = timeouts
        self._outbox = outbox

    @property
    def committed_end(self) -> int:
        """The end offset of the records that are known to be committed, also before a restart."""
        return max(self.high_watermark or 0, self.log.committed_at_start)

    def append(self, batch: NewBatch) -> None:
        """Append a batch of this node's own, as leader."""
        self.log.append(batch.epoch, batch.base_offset, batch.end_offset)
        self._outbox.effects.append.append(batch)
        self._outbox.effects.flush = True

    def note_membership(self, membership: Membership) -> None:
        """Put a membership into effect. The next batch to be appended must hold it."""
        self._history.note(self.log.end_offset, QuorumRecords(*membership))

    def append_fetched(self, batches: Sequence[FetchedBatch], records: bytes) -> None:
        """Append the leader's `records`, which consist of `batches`."""
        for batch in batches:
            self.log.append(batch.epoch, batch.base_offset, batch.end_offset)
            self._history.note(batch.base_offset, batch.quorum)
        if batches:
            self._outbox.effects.append_fetched = records
            self._outbox.effects.flush = True

    def note_flushed(self, end_offset: int) -> None:
        # A truncation may have happened since the flush began.
        self.log.flushed_offset = min(max(self.log.flushed_offset, end_offset), self.log.end_offset)

    def set_high_watermark(self, offset: int) -> None:
        """Raise the high watermark to `offset`. It never falls, even under a new leader."""
        if self.high_watermark is not None and offset <= self.high_watermark:
            return
        assert offset <= self.log.end_offset, f"high watermark {offset}, log end {self.log.end}"
        self.high_watermark = offset
        self._timeouts.note_commit()
        self._outbox.effects.commit = offset

    def truncate(self, offset: int) -> None:
        """Truncate the log to `offset`, removing records that the leader does not have."""
        assert offset >= self.committed_end, f"{offset} is below {self.committed_end}"
        self.log.truncate_to(offset)
        self._history.truncate_to(offset)
        self._outbox.effects.truncate_to = offset

    def roll_back(self, offset: int) -> None:
        """Forget the records from `offset` on, which the driver could not write."""
        self.log.truncate_to(offset)
        if self.high_watermark is not None and self.high_watermark > offset:
            # A follower received the records together with a high watermark that covers them.
            self.high_watermark = offset
        self._history.truncate_to(offset)

    def condense(self, start: LogPosition, snapshot: SnapshotId) -> None:
        """Note that `snapshot` is the latest, and that the log starts at `start`."""
        if start.offset < self.log.start_offset:
            return  # the log has since been replaced by a later snapshot from the leader
        self.log.snapshot = snapshot
        self.log.advance_start(start)
        self._history.advance_start(start.offset)

    def start_over_at(self, snapshot: SnapshotId, quorum: QuorumRecords) -> None:
        """Replace the log with a snapshot from the leader, whose membership is `quorum`."""
        self.log.start_over_at(snapshot)
        self._history.start_over_at(snapshot.end_offset, quorum)
        self._outbox.effects.start_over_at = snapshot
        self.set_high_watermark(snapshot.end_offset)
