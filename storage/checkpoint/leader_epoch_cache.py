"""Where each leader epoch of a partition starts, to find where two logs diverge (KIP-101, KIP-279).

Kafka's LeaderEpochFileCache over `leader-epoch-checkpoint`. Epochs and start offsets both increase.
A new entry replaces those that contradict it. After a crash the file must have the epochs of the
log up to the recovery point; recovery adds the rest from the batches behind it. So `assign` may
leave the writing to `flush`, which must come before the recovery point moves, and before compaction
removes batches. A write waits for the disk, so that of a flush may run in a thread. A write that
comes late does not overwrite a newer one.

An epoch that starts at the log end has no records, and the next epoch takes its place. A flush
leaves it out of the file. So an election writes nothing, and neither does a log that nobody writes
to.
"""

import threading
from bisect import bisect_right
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.disk.interface import TEMPORARY_SUFFIX
from kbroker.storage.errors import DiskFull

from .checkpoint_files import (
    LEADER_EPOCH_CHECKPOINT,
    encode_leader_epochs,
    read_leader_epochs,
    write_leader_epochs,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from kbroker.storage.disk.interface import Disk

UNDEFINED_EPOCH = -1
UNDEFINED_EPOCH_OFFSET = -1


class EpochEndOffset(NamedTuple):
    """A leader epoch and its end offset (exclusive); (-1, -1) is undefined."""

    leader_epoch: int
    end_offset: int


def write_if_possible(write: Callable[[], object]) -> None:
    """Run a write of `begin_flush`, but leave the file stale if the disk is full."""
    # The log may have been deleted or moved meanwhile. Its next flush writes the epochs too.
    with suppress(FileNotFoundError, DiskFull):
        write()


class LeaderEpochCache:
    """The leader epochs of one partition."""

    def __init__(self, disk: Disk, directory: str, *, is_new: bool = False) -> None:
        """Load the checkpoint unless the directory is new. Raises CorruptFile if damaged."""
        self._disk = disk
        self._path = f"{directory}/{LEADER_EPOCH_CHECKPOINT}"
        self._epochs: list[int] = []
        self.latest_epoch: int | None = None  # the last of them, which each append reads
        self._start_offsets: list[int] = []
        self._stored = [] if is_new else read_leader_epochs(disk, self._path)
        self._changes = self._written = 0  # numbers of the last requested and completed writes
        self._writing = threading.Lock()
        self._is_discarded = False
        # Set by a log until it has compared these epochs with its last batch.
        self.verify: Callable[[], None] | None = None
        for epoch, start_offset in self._stored:
            self._assign(epoch, start_offset)

    @property
    def path(self) -> str:
        return self._path

    @property
    def has_history(self) -> bool:
        """Whether there are several epochs, or the file has any, which may be truncated ones."""
        return len(self._epochs) > 1 or bool(self._stored)

    @property
    def entries(self) -> list[tuple[int, int]]:
        """(epoch, start offset), ascending."""
        return list(zip(self._epochs, self._start_offsets, strict=True))

    def assign(self, epoch: int, start_offset: int, *, write: bool = True) -> None:
        """Record that `epoch` starts at `start_offset`, unless it is already the latest.

        Without `write`, the file is stale until `flush`.
        """
        if self.latest_epoch == epoch and self._start_offsets[-1] <= start_offset:
            return
        self._assign(epoch, start_offset)
        if write:
            self._write()

    def replace(self, entries: Iterable[tuple[int, int]]) -> None:
        """Replace all epochs. The file is stale until `flush`."""
        self.clear(write=False)
        for epoch, start_offset in entries:
            self._assign(epoch, start_offset)

    def _assign(self, epoch: int, start_offset: int) -> None:
        if epoch < 0 or start_offset < 0:
            raise ValueError(f"leader epoch {epoch} cannot start at offset {start_offset}")
        if self.latest_epoch == epoch and self._start_offsets[-1] <= start_offset:
            return
        keep = len(self._epochs)
        while keep and (
            self._epochs[keep - 1] >= epoch or self._start_offsets[keep - 1] >= start_offset
        ):
            keep -= 1
        self._epochs[keep:] = [epoch]
        self.latest_epoch = epoch
        self._start_offsets[keep:] = [start_offset]

    def end_offset_for(self, requested_epoch: int, log_end_offset: int) -> EpochEndOffset:
        """Return the largest epoch <= the requested one and its end offset, in O(log n).

        The latest epoch ends at `log_end_offset`. If all known epochs are later, the result is the
        requested epoch, ending where the first one starts. It is (-1, -1) if the request is -1 or
        later than all. Raises DiskError if the log must be read first, and that fails.
        """
        if self.verify is not None:
            self.verify()
        epochs = self._epochs
        if requested_epoch == UNDEFINED_EPOCH or not epochs or requested_epoch > epochs[-1]:
            return EpochEndOffset(UNDEFINED_EPOCH, UNDEFINED_EPOCH_OFFSET)
        if requested_epoch == epochs[-1]:
            return EpochEndOffset(requested_epoch, log_end_offset)
        index = bisect_right(epochs, requested_epoch)
        epoch = epochs[index - 1] if index else requested_epoch
        return EpochEndOffset(epoch, self._start_offsets[index])

    def epoch_for_offset(self, offset: int) -> int | None:
        """Return the epoch in which `offset` was written, or None before the first."""
        index = bisect_right(self._start_offsets, offset)
        return self._epochs[index - 1] if index else None

    def next_start(self, offset: int) -> int | None:
        """Return the first offset from `offset` on at which an epoch starts, or None."""
        index = bisect_right(self._start_offsets, offset - 1)
        return self._start_offsets[index] if index < len(self._start_offsets) else None

    def truncate_from_end(self, end_offset: int, *, write: bool = True) -> bool:
        """Drop the epochs that start at or after `end_offset`. Return True if there were any.

        Without `write`, the file is stale until `flush` or `begin_write`. That is safe if every
        batch after `end_offset` is read again after a crash (`epoch_rebuild`).
        """
        keep = len(self._epochs)
        while keep and self._start_offsets[keep - 1] >= end_offset:
            keep -= 1
        if end_offset >= 0 and keep < len(self._epochs):
            del self._epochs[keep:], self._start_offsets[keep:]
            self.latest_epoch = self._epochs[-1] if keep else None
            # Write at once: the replacement batches may have an earlier epoch, and then recovery
            # could not tell that these entries are stale.
            if write:
                self._write()
            return True
        return False

    def truncate_from_start(self, start_offset: int) -> None:
        """Drop the epochs before `start_offset`, and start the one that holds it there.

        The file may stay stale, because loading a log truncates again.
        """
        drop = bisect_right(self._start_offsets, start_offset)
        if drop and not (drop == 1 and self._start_offsets[0] == start_offset):
            del self._epochs[: drop - 1], self._start_offsets[: drop - 1]
            self._start_offsets[0] = start_offset

    def clear(self, *, write: bool = True) -> bool:
        """Drop all epochs, on disk too if `write`. Return True if there were any."""
        if not self._epochs and not self._stored:
            return False
        self._epochs.clear()
        self.latest_epoch = None
        self._start_offsets.clear()
        if write:
            self._write()
        return True

    def flush(self, end_offset: int) -> None:
        """Make the file hold every epoch that has records below `end_offset`, durably."""
        write = self.begin_flush(end_offset)
        if write is not None:
            write()

    def begin_flush(self, end_offset: int) -> Callable[[], None] | None:
        """Return the blocking write that `flush` needs, or None if the file is current.

        It may run in a thread. It raises DiskError, or FileNotFoundError if the partition's
        directory is gone.
        """
        return (
            self._begin_write(self._below(end_offset, self.entries))
            if self.is_stale(end_offset)
            else None
        )

    def stage(self, end_offset: int) -> bool:
        """Write what `flush` would to a temporary file. Return False if there is no need.

        The caller syncs that file, calls `install_staged` and syncs the directory. The cache must
        not be used meanwhile. Raises DiskError on failure.
        """
        if not self.is_stale(end_offset):
            return False
        file = self._disk.open(self._path + TEMPORARY_SUFFIX, create=True)
        if file.size:
            file.truncate(0)
        file.append(encode_leader_epochs(self._below(end_offset, self.entries)))
        return True

    def install_staged(self, end_offset: int) -> None:
        """Replace the checkpoint with the file of `stage`. Raises DiskError on failure."""
        self._disk.rename(self._path + TEMPORARY_SUFFIX, self._path)
        self._stored = self._below(end_offset, self.entries)

    def is_stale(self, end_offset: int) -> bool:
        """Return True if `flush` has to write the file."""
        return self._below(end_offset, self.entries) != self._below(end_offset, self._stored)

    def is_saved(self, end_offset: int) -> bool:
        """Return True if the file gives the right epoch for each offset below `end_offset`.

        Unlike `is_stale`, this ignores what `truncate_from_start` has dropped.
        """
        entries = self._below(end_offset, self.entries)
        if not entries:
            return True
        stored = self._below(end_offset, self._stored)[-len(entries) :]
        start_offset = entries[0][1]
        return [(epoch, max(offset, start_offset)) for epoch, offset in stored] == entries

    @staticmethod
    def _below(end_offset: int, entries: list[tuple[int, int]]) -> list[tuple[int, int]]:
        return [entry for entry in entries if entry[1] < end_offset]

    def update_directory(self, directory: str) -> None:
        """Update the path after the partition's directory was renamed."""
        self._path = f"{directory}/{LEADER_EPOCH_CHECKPOINT}"

    def discard(self) -> None:
        """Skip the writes that have not begun, since a new log may soon have this path."""
        self._is_discarded = True

    def _write(self) -> None:
        self.begin_write()()

    def begin_write(self) -> Callable[[], None]:
        """Return a blocking call that writes the current epochs. See `begin_flush`."""
        return self._begin_write(self.entries)

    def _begin_write(self, entries: list[tuple[int, int]]) -> Callable[[], None]:
        self._changes += 1
        return partial(self._write_entries, entries, self._changes)

    def _write_entries(self, entries: list[tuple[int, int]], changes: int) -> None:
        with self._writing:
            if changes > self._written and not self._is_discarded:
                write_leader_epochs(self._disk, self._path, entries)
                self._stored, self._written = entries, changes
