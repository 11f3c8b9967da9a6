"""The offset checkpoints of a log directory: recovery points, log start offsets, high watermarks,
and up to where logs are compacted.

Each is one file with an offset for every partition of the directory, so a write costs as much as
there are partitions. It is therefore done seldom, and only if an offset has changed. To find out
which have changed costs only what has changed: a log puts itself into `queue` when its recovery
point or its log start offset may have moved, and the high watermarks are reported by their owner.

Writes may run in threads. They are taken as callables, each with the offsets of the moment at which
it was taken.
"""

import logging
import threading
from functools import partial
from typing import TYPE_CHECKING

from kbroker.storage.checkpoint.checkpoint_files import (
    CLEANER_OFFSET_CHECKPOINT,
    LOG_START_OFFSET_CHECKPOINT,
    RECOVERY_POINT_CHECKPOINT,
    REPLICATION_OFFSET_CHECKPOINT,
    read_offsets,
    write_offsets,
)
from kbroker.storage.checkpoint.leader_epoch_cache import write_if_possible
from kbroker.storage.errors import CorruptFile

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.storage.checkpoint.checkpoint_files import Partition
    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log.unified_log import Log

    from .hosted_logs import HostedLogs

logger = logging.getLogger("kbroker.storage.offset_checkpoints")


class OffsetCheckpoints:
    """The four files, and the offsets that their next writes contain."""

    def __init__(self, disk: Disk, directory: str, logs: HostedLogs, futures: HostedLogs) -> None:
        """Load the checkpoints of the log directory that holds `logs` and `futures`."""
        self._logs = logs
        self._futures = futures
        # A write in a thread and one on the event loop may overlap. Both use the same temporary
        # file.
        lock = threading.Lock()
        self._recovery_points = _OffsetCheckpoint(disk, directory, RECOVERY_POINT_CHECKPOINT, lock)
        self._log_start_offsets = _OffsetCheckpoint(
            disk, directory, LOG_START_OFFSET_CHECKPOINT, lock
        )
        self._high_watermarks = _OffsetCheckpoint(
            disk, directory, REPLICATION_OFFSET_CHECKPOINT, lock
        )
        self._cleaned_ends = _OffsetCheckpoint(disk, directory, CLEANER_OFFSET_CHECKPOINT, lock)
        self._files = (
            self._recovery_points,
            self._log_start_offsets,
            self._high_watermarks,
            self._cleaned_ends,
        )
        # False if that file is missing, cut off or damaged.
        self.has_log_starts = self._log_start_offsets.is_whole()
        if not self.has_log_starts:
            self._log_start_offsets.note_change()  # Kafka writes this file even if it is empty
        # Logs whose offsets may have changed since they were last recorded here.
        self.queue: dict[Log, None] = {}
        # Logs whose leader epochs must show their new start offset (`log_start_check`).
        self._shortened: dict[Log, None] = {}
        # Partitions that may no longer have a directory here.
        self._gone: set[Partition] = set()
        for file in self._files:
            self._gone.update(key for key in file.offsets if not self._has_directory(key))

    # Lookups.

    def partitions(self) -> list[list[Partition]]:
        """Return the partitions that each checkpoint names."""
        return [list(file.offsets) for file in self._files]

    def recovery_point(self, key: Partition) -> int | None:
        """Return the partition's recovery point, or None if it is unknown."""
        return self._recovery_points.offsets.get(key)

    def log_start_offset(self, key: Partition) -> int | None:
        """Return the log start offset, or None if unknown or that of the first segment."""
        return self._log_start_offsets.offsets.get(key)

    def cleaned_to(self, key: Partition) -> int | None:
        """Return the end of the compacted part, or None if the log was never compacted."""
        return self._cleaned_ends.offsets.get(key)

    def high_watermark(self, topic: str, partition: int) -> int:
        """Return the partition's high watermark, or 0 if it is unknown."""
        return self._high_watermarks.offsets.get((topic, partition), 0)

    # Updates.

    def note_high_watermark(self, topic: str, partition: int, high_watermark: int) -> None:
        """Record a high watermark for the next write."""
        self._high_watermarks.set((topic, partition), high_watermark)

    def note_recovery_point(self, key: Partition, offset: int) -> None:
        """Record the recovery point of a log that is not open for the next write."""
        self._recovery_points.set(key, offset)

    def note_offsets(self, most: int) -> int:
        """Record the offsets of up to `most` queued logs, and return their number.

        The limit lets the caller yield to other tasks between steps.
        """
        count = min(most, len(self.queue))
        for _ in range(count):
            self._note(self.queue.popitem()[0])
        return count

    def note_log_removed(self, key: Partition) -> None:
        """Forget a removed log, so that a successor does not inherit its high watermark."""
        self.note_directory_removed(key)
        self._high_watermarks.remove(key)

    def note_directory_removed(self, key: Partition) -> None:
        """Record that the directory of the partition's log or future log is gone."""
        self._gone.add(key)

    def forget_gone(self) -> None:
        """Drop the offsets of partitions that no longer have a directory here."""
        for key in sorted(self._gone):
            if not self._has_directory(key):
                for file in self._files:
                    file.remove(key)
        self._gone.clear()

    # Writing.

    def offset_writes(self) -> list[Callable[[], None]]:
        """Return the writes of all changed checkpoints except the high watermarks.

        Each blocks, may run in a thread, and may raise DiskError.
        """
        self.note_offsets(len(self.queue))
        self.forget_gone()
        shortened, self._shortened = self._shortened, {}
        epoch_writes = (
            log.epochs.begin_flush(max(log.log_end_offset, log.log_start_offset + 1))
            for log in shortened
            if self._logs.has_open(log) and not log.is_offline
        )
        return [
            # First, since recovery points without this file mean that it was lost.
            *self._log_start_offsets.writes(),
            *self._recovery_points.writes(),
            *self._cleaned_ends.writes(),
            *(partial(write_if_possible, write) for write in epoch_writes if write is not None),
        ]

    def high_watermark_writes(self) -> list[Callable[[], None]]:
        """Return the write of the high watermarks, if changed. See `offset_writes`."""
        self.forget_gone()
        return self._high_watermarks.writes()

    def write_offsets(self) -> None:
        """Write the checkpoints now, as required between a truncation and the next append.

        Raises DiskError on failure.
        """
        for write in self.offset_writes():
            write()

    def writes_without(self, key: Partition) -> list[Callable[[], None]]:
        """Return the writes that a new log needs first, if a file may name its predecessor.

        A crash must not apply the offsets of a log that is gone to the new one.
        """
        if self._has_directory(key) or not any(file.may_name(key) for file in self._files):
            return []
        return [*self.offset_writes(), *self.high_watermark_writes()]

    def write_without(self, key: Partition) -> None:
        """Run the writes of `writes_without` now. Raises DiskError on failure."""
        for write in self.writes_without(key):
            write()

    def _note(self, log: Log) -> None:
        if not self._logs.has_open(log) and not self._futures.has_open(log):
            return
        key = (log.topic, log.partition)
        recovery_point = log.durability.checkpoint_offset(log.segments, log.log_end_offset)
        self._recovery_points.set(key, recovery_point)
        # As in Kafka, a log that starts with its first segment has no entry, but only once the
        # segments before that one cannot come back.
        if log.log_start_offset > log.segments.first.base_offset or (
            log.log_start_offset and log.durability.has_unsynced_names
        ):
            if self.log_start_offset(key) != log.log_start_offset:
                self._shortened[log] = None
            self._log_start_offsets.set(key, log.log_start_offset)
        else:
            self._log_start_offsets.remove(key)
        if log.cleaned_to is None:
            self._cleaned_ends.remove(key)
        else:
            self._cleaned_ends.set(key, log.cleaned_to)

    def _has_directory(self, key: Partition) -> bool:
        return self._logs.holds(*key) or self._futures.holds(*key)


class _OffsetCheckpoint:
    """One of the files, and the offsets that its next write contains."""

    __slots__ = (
        "_changes",
        "_directory",
        "_disk",
        "_is_unreadable",
        "_lock",
        "_name",
        "_removed",
        "_written",
        "offsets",
    )

    def __init__(self, disk: Disk, directory: str, name: str, lock: threading.Lock) -> None:
        """Load the checkpoint. `lock` serializes writes."""
        self._disk = disk
        self._directory = directory
        self._name = name
        self._lock = lock
        # How often `offsets` has changed, and how many of these changes the file contains. The two
        # are compared, so a write that failed or was never run is repeated.
        self._changes = 0
        self._written = 0
        self._removed: dict[Partition, int] = {}  # by which of these changes
        self._is_unreadable = False  # the file is then kept under another name, not overwritten
        self.offsets = self._read()

    def is_whole(self) -> bool:
        """Return True if the file exists and has all its lines. Call it before any change."""
        try:
            size = self._disk.size(f"{self._directory}/{self._name}")
        except FileNotFoundError:
            return False
        return size >= len("0\n0") and not self._is_unreadable

    def set(self, key: Partition, offset: int) -> None:
        if self.offsets.get(key) != offset:
            self.offsets[key] = offset
            self._changes += 1

    def remove(self, key: Partition) -> None:
        if self.offsets.pop(key, None) is not None:
            self._changes += 1
            self._removed[key] = self._changes

    def may_name(self, key: Partition) -> bool:
        """Return True if the file, or a write of it that is under way or due, may have the key."""
        return key in self.offsets or self._removed.get(key, 0) > self._written

    def note_change(self) -> None:
        """Force the next write even if no offset has changed."""
        self._changes += 1

    def writes(self) -> list[Callable[[], None]]:
        """Return a write of the current offsets, or nothing if the file is up to date."""
        self._removed = {key: at for key, at in self._removed.items() if at > self._written}
        if self._changes == self._written:
            return []
        return [partial(self._write, dict(self.offsets), self._changes)]

    def _write(self, offsets: dict[Partition, int], changes: int) -> None:
        with self._lock:
            if changes <= self._written:
                return  # another write was faster, perhaps with newer offsets
            path = f"{self._directory}/{self._name}"
            if self._is_unreadable:
                # A start after a clean stop does without it.
                from kbroker.storage.disk.quarantine import Aside

                Aside(self._disk, self._directory).move(path, "the file cannot be read")
                self._is_unreadable = False
            write_offsets(self._disk, path, offsets)
            self._written = changes

    def _read(self) -> dict[Partition, int]:
        try:
            return read_offsets(self._disk, f"{self._directory}/{self._name}")
        except CorruptFile as error:
            # As if it were not there: every log is checked from its beginning.
            logger.warning("%s. Continuing without this file", error)
            self._is_unreadable = True
            return {}
