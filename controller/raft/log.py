"""Raft's view of a log: a summary of its offsets and epochs, and the driver's interface.

Source: org.apache.kafka.raft.ReplicatedLog, LeaderEpochFileCache.
"""

from bisect import bisect_right
from typing import TYPE_CHECKING, NamedTuple, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from .roles import ElectionState
    from .voters import VoterSet


class LogPosition(NamedTuple):
    """A position in a log. Ordered by epoch first, which is Raft's "more up to date"."""

    epoch: int
    offset: int


class EpochStart(NamedTuple):
    """The first offset a leader epoch wrote."""

    epoch: int
    start_offset: int


class SnapshotId(NamedTuple):
    """A snapshot holds everything before `end_offset`; `epoch` is that of its last record. Kafka's
    OffsetAndEpoch.
    """

    end_offset: int
    epoch: int


class EpochLog:
    """The offsets and leader epochs of the local log, mirroring the driver's appends.

    `flushed_offset` is the end of the durable records, the only ones that this node may
    acknowledge. `committed_at_start` is the end of those that were known to be committed when this
    node started.
    """

    __slots__ = (
        "committed_at_start",
        "end_offset",
        "epochs",
        "flushed_offset",
        "snapshot",
        "start_epoch",
        "start_offset",
    )

    def __init__(
        self,
        *,
        start_offset: int = 0,
        start_epoch: int = 0,
        end_offset: int = 0,
        flushed_offset: int | None = None,
        epochs: Iterable[EpochStart] = (),
        snapshot: SnapshotId | None = None,
    ) -> None:
        """Create the summary. `flushed_offset` defaults to `end_offset`.

        `start_epoch` is the epoch of the last record before `start_offset`, or 0 at offset 0.
        `snapshot` is the latest snapshot.
        """
        self.start_offset = start_offset
        self.start_epoch = start_epoch
        self.end_offset = end_offset
        self.flushed_offset = end_offset if flushed_offset is None else flushed_offset
        self.epochs = list(epochs)
        self.snapshot = snapshot
        self.committed_at_start = 0

    @property
    def last_epoch(self) -> int:
        return self.epochs[-1].epoch if self.epochs else self.start_epoch

    @property
    def end(self) -> LogPosition:
        return LogPosition(self.last_epoch, self.end_offset)

    def append(self, epoch: int, base_offset: int, end_offset: int) -> None:
        """Note a batch appended at the end."""
        assert base_offset == self.end_offset, f"append at {base_offset}, end {self.end_offset}"
        assert end_offset > base_offset, f"empty batch at {base_offset}"
        assert epoch >= self.last_epoch, f"epoch {epoch} after epoch {self.last_epoch}"
        if not self.epochs or epoch > self.epochs[-1].epoch:
            self.epochs.append(EpochStart(epoch, base_offset))
        self.end_offset = end_offset

    def truncate_to(self, offset: int) -> None:
        """Forget everything from `offset` on."""
        assert self.start_offset <= offset <= self.end_offset, f"truncation to {offset}"
        while self.epochs and self.epochs[-1].start_offset >= offset:
            self.epochs.pop()
        self.end_offset = offset
        self.flushed_offset = min(self.flushed_offset, offset)

    def advance_start(self, position: LogPosition) -> None:
        """Move the log start to `position`. Earlier records remain only in a snapshot."""
        assert self.start_offset <= position.offset <= self.end_offset
        if position.offset == self.start_offset:
            return
        kept = [entry for entry in self.epochs if entry.start_offset > position.offset]
        if position.offset < self.end_offset:
            kept.insert(0, EpochStart(self.epoch_at(position.offset + 1), position.offset))
        self.epochs = kept
        self.start_offset, self.start_epoch = position.offset, position.epoch

    def start_over_at(self, snapshot: SnapshotId) -> None:
        """Forget all records; the next one comes after `snapshot`."""
        self.snapshot = snapshot
        self.start_offset, self.start_epoch = snapshot.end_offset, snapshot.epoch
        self.end_offset = self.flushed_offset = snapshot.end_offset
        self.epochs.clear()

    def end_of_epoch(self, epoch: int) -> LogPosition:
        """Return the largest known epoch up to `epoch`, with its end offset (KIP-101)."""
        index = bisect_right(self.epochs, epoch, key=lambda entry: entry.epoch)
        if index == 0:
            return LogPosition(self.start_epoch, self.start_offset)
        end = self.epochs[index].start_offset if index < len(self.epochs) else self.end_offset
        return LogPosition(self.epochs[index - 1].epoch, end)

    def epoch_at(self, offset: int) -> int:
        """Return the epoch of the record before `offset`."""
        index = bisect_right(self.epochs, offset - 1, key=lambda entry: entry.start_offset)
        return self.epochs[index - 1].epoch if index else self.start_epoch

    @property
    def durable_end(self) -> LogPosition:
        """The end of the flushed part of the log."""
        return LogPosition(self.epoch_at(self.flushed_offset), self.flushed_offset)

    def includes(self, snapshot: SnapshotId) -> bool:
        """Return True if the log has, or once had, the committed records in `snapshot`."""
        offset, epoch = snapshot
        if offset <= self.start_offset:
            return True
        return offset <= self.end_offset and self.epoch_at(offset) == epoch

    def lies_before(self, offset: int, last_epoch: int) -> bool:
        """Return True if a follower at (`offset`, `last_epoch`) needs a snapshot.

        It does if this log no longer has the records that it lacks, or those that would show where
        it diverges.
        """
        if self.start_offset == 0:
            return False
        return (
            offset < self.start_offset
            or last_epoch < self.start_epoch
            or (offset == self.start_offset and last_epoch != self.start_epoch)
        )

    def divergence(self, offset: int, last_epoch: int) -> LogPosition | None:
        """Return where a follower's log that ends at (`offset`, `last_epoch`) diverges.

        Returns None if it is a prefix of this log. `lies_before` must be False for it.
        """
        known = self.end_of_epoch(last_epoch)
        if known.epoch != last_epoch or known.offset < offset:
            return known
        return None

    def truncation_point(self, diverging: LogPosition) -> int:
        """Return the offset to truncate to when the leader reports a diverging epoch.

        Source: ReplicatedLog.truncateToEndOffset.
        """
        if diverging.epoch == 0:
            return min(diverging.offset, self.end_offset)
        local = self.end_of_epoch(diverging.epoch)
        if local.epoch == diverging.epoch:
            return min(local.offset, diverging.offset)
        return local.offset


class LogBatch(NamedTuple):
    """One record batch, as read back: values only, for metadata records have no keys and no
    headers.

    A control batch's `values` are its records' values and `control_types` their types
    (ControlRecordType).
    """

    base_offset: int
    end_offset: int
    epoch: int
    timestamp_ms: int
    values: Sequence[bytes | memoryview]
    control_types: Sequence[int] = ()

    @property
    def is_control(self) -> bool:
        return bool(self.control_types)


class NoRoom(Exception):
    """The disk is full. Nothing was written, and it may be tried again."""


class LostMetadata(Exception):
    """The leader lacks records that it must have. The message says how that shows."""


class NewBatch(NamedTuple):
    """A batch for the driver to append to the log or to a snapshot."""

    base_offset: int
    epoch: int
    values: Sequence[bytes]
    control_types: Sequence[int] = ()

    @property
    def end_offset(self) -> int:
        return self.base_offset + len(self.values)


class Flush(Protocol):
    """A flush that was begun. `run` blocks, and may be called in a thread while appends go on."""

    def run(self) -> None:
        """Sync the log. If this raises NoRoom, abandon the flush and try another later."""
        ...

    def abandon(self) -> None:
        """Leave the work to the next flush, if `run` was not called or raised NoRoom."""
        ...

    def finish(self) -> int:
        """Complete the flush after `run`, and return the end offset of the durable records."""
        ...

    def fail(self, error: Exception) -> None:
        """Block all further writes, after `run` raised an error other than NoRoom."""
        ...


class SnapshotWriter(Protocol):
    """A snapshot being written, invisible to readers until `freeze`. Usable in a thread.

    Every method except `abandon` may raise NoRoom. The snapshot must then be abandoned.
    """

    def append(self, batch: NewBatch) -> None: ...

    def freeze(self) -> None:
        """Sync the file and give it its final name."""
        ...

    def abandon(self) -> None:
        """Remove what was written."""
        ...


class ArrivingSnapshot(Protocol):
    """A snapshot being fetched from the leader.

    Until the log starts over at it, it has no effect and does not survive a crash. `append` and
    `finish` may raise NoRoom. The snapshot must then be abandoned.
    """

    def append(self, data: bytes) -> None: ...

    def finish(self) -> bool:
        """Sync the complete file and return True if it is a valid snapshot.

        May be called in a thread.
        """
        ...

    def read(self) -> Iterator[LogBatch]: ...

    def abandon(self) -> None: ...


class ReplicatedLog(Protocol):
    """The quorum's log and its related files. Calls block, and must come from one task.

    `Flush.run` and a SnapshotWriter may run in a thread. A failed write raises. Unless the error is
    NoRoom, the quorum node then stops, because it cannot know what is on disk.
    """

    @property
    def start(self) -> LogPosition:
        """The log start offset, and the epoch of the last record before it.

        Earlier records are in a snapshot that ends there.
        """
        ...

    @property
    def end_offset(self) -> int: ...

    @property
    def flushed_offset(self) -> int:
        """The end offset of the records known to be durable."""
        ...

    @property
    def batch_bytes_max(self) -> int:
        """The maximum total size of the record values in one batch."""
        ...

    def epochs(self) -> list[EpochStart]:
        """Return the first offset of each leader epoch, from the log start offset on."""
        ...

    def append(self, batch: NewBatch, timestamp_ms: int) -> None:
        """Append a batch at the log end offset, as leader. Raises NoRoom if the disk is full."""
        ...

    def append_fetched(self, records: bytes | memoryview, now_ms: int) -> None:
        """Append a leader's batches unchanged. Raises NoRoom if the disk is full."""
        ...

    def outline(self, records: bytes) -> tuple[Sequence[LogBatch], int]:
        """Parse the batches that a leader sent, and return them with their total size.

        Only control batches have their values decoded. Parsing stops at the first damaged or
        incomplete batch.
        """
        ...

    def read_raw(self, offset: int, max_bytes: int) -> bytes:
        """Read about `max_bytes` of whole batches from `offset`, for a follower.

        Returns at least one batch, unless `offset` is the log end offset.
        """
        ...

    def read(self, offset: int, end_offset: int) -> Iterator[LogBatch]:
        """Yield decoded batches, from the one that contains `offset` up to `end_offset`."""
        ...

    def read_control(self, offset: int) -> Iterator[LogBatch]:
        """Yield the control batches from `offset` on, skipping other batches cheaply."""
        ...

    def truncate_to(self, offset: int, now_ms: int) -> None: ...

    def begin_flush(self) -> Flush: ...

    def read_committed(self) -> LogPosition | None:
        """Return a position that `note_committed` has stored, if any. The log may end before it."""
        ...

    def note_committed(self, position: LogPosition) -> None:
        """Store the end of the committed records without a sync, unless the disk is full."""
        ...

    def include_committed_in_flush(self) -> None:
        """Let the next flush sync what `note_committed` has stored."""
        ...

    def read_election_state(self) -> ElectionState | None: ...

    def read_static_voters(self) -> tuple[int, ...]:
        """Return the voter ids stored with the election state, which kraft.version 1 omits."""
        ...

    def write_election_state(
        self, state: ElectionState, voters: VoterSet, kraft_version: int
    ) -> None:
        """Replace the quorum-state file durably.

        May be called in a thread. Raises NoRoom if the disk is full.
        """
        ...

    def latest_snapshot(self) -> SnapshotId | None: ...

    def read_snapshot(self, snapshot: SnapshotId) -> Iterator[LogBatch]: ...

    def create_snapshot(self, snapshot: SnapshotId, timestamp_ms: int) -> SnapshotWriter: ...

    def read_snapshot_raw(
        self, snapshot: SnapshotId, position: int, max_bytes: int
    ) -> tuple[int, bytes] | None:
        """Return a snapshot's size and a chunk of its bytes, or None if it no longer exists."""
        ...

    def receive_snapshot(self, snapshot: SnapshotId) -> ArrivingSnapshot:
        """Start storing a snapshot from the leader. Raises NoRoom if the disk is full."""
        ...

    def start_over_at(self, snapshot: ArrivingSnapshot, now_ms: int) -> None:
        """Drop the log; the next record comes after `snapshot`, which is finished."""
        ...

    def clean(self, now_ms: int) -> Iterator[Callable[[], None]]:
        """Delete old snapshots, and log segments that a newer one covers, as settings allow.

        Yields blocking functions. Run each one, optionally in a thread, before resuming the
        iterator.
        """
        ...
