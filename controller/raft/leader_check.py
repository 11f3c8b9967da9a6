"""Checks that a leader has everything that this node knows to be committed.

Raft guarantees that, unless voters have gone back in time, as the only controller does when it is
restored from a backup. Apache Kafka follows such a leader. This node raises LostMetadata instead,
before it changes its log.

A restored leader may also write an epoch for the second time, and then offsets and epochs match
although the records do not. So an observer fetches its own last batch again on each connection,
and the driver compares the two.
"""

from typing import TYPE_CHECKING, Final

from .log import LostMetadata
from .messages import Fetch
from .voters import ReplicaKey

if TYPE_CHECKING:
    from .log import LogPosition, SnapshotId
    from .log_state import LogState
    from .messages import FetchReply, Known
    from .role_state import RoleState
    from .timeouts import RaftConfig
    from .voter_view import VoterView

# The leader does not count a fetch without a replica id as any replica's progress.
READER: Final = ReplicaKey(-1)
# How long the only voter may lead in an older epoch, as when it has started without its volume.
OLDER_EPOCH_MS_MAX: Final = 20_000


class LeaderCheck:
    """The rules by which a follower refuses a leader. Each `check_*` raises LostMetadata."""

    def __init__(
        self, role_state: RoleState, voter_view: VoterView, log_state: LogState, config: RaftConfig
    ) -> None:
        self.older_since_ms: int | None = None  # while the only voter leads in an older epoch
        self._role_state = role_state
        self._voter_view = voter_view
        self._log_state = log_state
        self._config = config
        self._log = log_state.log

    @property
    def _compares(self) -> bool:
        return not self._voter_view.is_voter and self._log.end_offset > self._log.start_offset

    def due_comparison(self) -> Fetch | None:
        """Return the fetch of this log's last batch, if that must precede any other fetch."""
        if self._role_state.follower.is_compared or not self._compares:
            return None
        offset = self._log.end_offset - 1
        return Fetch(
            epoch=self._role_state.epoch,
            replica=READER,
            offset=offset,
            last_epoch=self._log.epoch_at(offset),
            max_wait_ms=self._config.fetch_max_wait_ms,
            max_bytes=self._config.fetch_max_bytes,
        )

    def check_comparison(self, reply: FetchReply) -> None:
        """Check the response to `due_comparison`. The next fetch resolves a mere divergence."""
        if reply.conflicts:
            raise LostMetadata(f"it has written other records in epoch {self._log.last_epoch}")
        if reply.diverging is not None:
            self._check_own_epoch()
        if reply.batches or reply.diverging is not None or reply.snapshot is not None:
            self._note_compared(reply)
        elif 0 <= reply.high_watermark < self._log_state.committed_end:
            raise LostMetadata(f"its log ends at offset {self._log.end_offset - 1}")

    def admits(self, reply: FetchReply) -> bool:
        """Return False if the response may come from another process than the comparison did."""
        follower = self._role_state.follower
        if not self._compares:
            self._note_compared(reply)
        elif reply.connection is not follower.connection:
            follower.is_compared = False
        return follower.is_compared

    def check_truncation(self, diverging: LogPosition) -> None:
        self._check_own_epoch()
        offset = min(diverging.offset, self._log.truncation_point(diverging))
        if offset < self._log_state.committed_end:
            raise LostMetadata(f"its log lacks committed records from offset {offset} on")
        self._role_state.follower.is_compared = False  # another batch is about to be the last

    def check_snapshot(self, snapshot: SnapshotId) -> None:
        if snapshot.end_offset < self._log_state.committed_end:
            raise LostMetadata(f"it has written other records before offset {snapshot.end_offset}")

    def check_epoch(self, known: Known, now_ms: int) -> None:
        """Check the epoch that any response reports."""
        if known.epoch >= self._log.last_epoch:
            self.older_since_ms = None
        elif self._voter_view.voters.ids == {known.leader_id}:
            if self.older_since_ms is None:
                self.older_since_ms = now_ms
            if now_ms >= self.older_since_ms + OLDER_EPOCH_MS_MAX:
                raise LostMetadata(f"it is the only voter, and is back in epoch {known.epoch}")

    def _check_own_epoch(self) -> None:
        """Refuse a divergence in the leader's own epoch, of which it has every record."""
        if self._log.last_epoch == self._role_state.epoch:
            raise LostMetadata(f"its log lacks records of its own epoch, {self._log.last_epoch}")

    def _note_compared(self, reply: FetchReply) -> None:
        follower = self._role_state.follower
        follower.is_compared, follower.connection = True, reply.connection
