"""Tracks a log's durability: its recovery point and its unsynced writes.

Crash recovery rebuilds indexes from the segment of the recovery point on, so the active segment's
indexes need no fsync. Those of a rolled segment need one before the recovery point may pass its
end.
"""

import os
from typing import TYPE_CHECKING

from kbroker.storage.disk.flush_plan import FlushPlan

if TYPE_CHECKING:
    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.segment.log_segment import LogSegment
    from kbroker.storage.segment.log_segments import Segments


class Durability:
    """Keeps account of what a log has written and not synced."""

    __slots__ = (
        "_checkpointed_offset",
        "_directories",
        "_disk",
        "_indexed_to",
        "_is_syncing_names",
        "_paths",
        "_truncations",
        "recovery_point",
    )

    def __init__(
        self, disk: Disk, recovery_point: int, *, indexed_to: int, checkpointed_offset: int
    ) -> None:
        """Start tracking at `recovery_point`.

        Segments that start below `indexed_to` have synced indexes. `checkpointed_offset` is the
        recovery point in the checkpoint file.
        """
        self.recovery_point = recovery_point
        self._checkpointed_offset = checkpointed_offset
        self._disk = disk
        self._truncations = 0  # a truncation invalidates flushes that began before it
        self._indexed_to = indexed_to
        self._paths: list[str] = []
        self._directories: set[str] = set()
        self._is_syncing_names = False  # a flush has taken directories, and not finished

    @property
    def truncations(self) -> int:
        """The number of truncations since the log was opened."""
        return self._truncations

    @property
    def has_unsynced_names(self) -> bool:
        return bool(self._directories) or self._is_syncing_names

    def note_file(self, path: str) -> None:
        """Record a file that needs a sync."""
        self._paths.append(path)

    def note_names(self, directory: str) -> None:
        """Record a directory whose entries have changed and need a sync."""
        self._directories.add(directory)

    def update_directory(self, old: str, new: str) -> None:
        """Record an unsynced rename of the partition's directory."""
        self._paths = [path.replace(old, new, 1) for path in self._paths]
        if old in self._directories:
            self._directories.remove(old)
            self._directories.add(new)
        self._directories.add(os.path.dirname(new))

    def note_cut(self) -> None:
        """Record the start of a truncation, which aborts any cleaning."""
        self._truncations += 1

    def note_end(self, end_offset: int, active_base_offset: int) -> None:
        """Record that the log and its indexes were truncated to `end_offset`."""
        self._truncations += 1
        self.recovery_point = min(self.recovery_point, end_offset)
        self._indexed_to = min(self._indexed_to, active_base_offset)

    def note_start(self, offset: int) -> None:
        """Record that the log is durably empty and restarts at `offset`."""
        self._truncations += 1
        self.recovery_point = self._indexed_to = offset

    def sync_before_roll(self, segment: LogSegment, base_offset: int) -> None:
        """Sync `segment` if recovery would skip it after a roll at `base_offset`.

        That happens if the checkpoint already has this offset: the log was closed here, reopened,
        and truncated after a crash.

        Other segments are synced in the background, as in Kafka, so a power loss can leave a gap.
        Syncing them here would block the broker for seconds when many partitions roll by time.
        """
        if base_offset <= self._checkpointed_offset and segment.is_written:
            plan = FlushPlan(self._disk, base_offset, segment.base_offset, self._truncations)
            plan.files.append(segment.file)
            plan.paths += segment.indexes.paths()
            plan.run()

    def is_roll_synced(self, base_offset: int) -> bool:
        """Return True if a flush has synced the snapshot and the names of this roll."""
        return base_offset <= self._indexed_to

    def plan_roll_sync(self, base_offset: int, snapshot: str) -> FlushPlan:
        """Plan a sync of the snapshot and the names of a roll."""
        plan = FlushPlan(self._disk, base_offset, base_offset, self._truncations)
        plan.paths.append(snapshot)
        plan.directories.append(os.path.dirname(snapshot))
        return plan

    def begin(self, segments: Segments, end_offset: int) -> FlushPlan:
        active = segments.active
        plan = FlushPlan(self._disk, end_offset, active.base_offset, self._truncations)
        for segment in segments.from_offset(min(self.recovery_point, self._indexed_to)):
            if segment.base_offset >= end_offset:
                break
            if segment is active:
                if end_offset > self.recovery_point:
                    plan.files.append(segment.file)
                break
            # This sync is free if the segment lies below the recovery point.
            plan.files.append(segment.file)
            plan.paths += segment.indexes.paths()
        plan.paths += self._paths
        plan.directories += sorted(self._directories)
        self._is_syncing_names = bool(plan.directories)
        self._paths = []
        self._directories = set()
        return plan

    def finish(self, plan: FlushPlan) -> None:
        assert plan.is_done, "a plan is finished after it has run"
        assert plan.error is None, "a failed flush is told by `fail`"
        self._is_syncing_names = False
        if plan.truncations == self._truncations:
            self.recovery_point = max(self.recovery_point, plan.end_offset)
            self._indexed_to = max(self._indexed_to, min(plan.active_base_offset, plan.end_offset))

    def take_back(self, plan: FlushPlan) -> None:
        """Requeue the work of an unfinished plan in which no sync has failed."""
        assert plan.error is None, "a failed flush is told by `fail`"
        self._paths += plan.paths
        self._directories.update(plan.directories)

    def closed(self, end_offset: int) -> None:
        """Record that everything is synced, including the active segment's indexes."""
        self._indexed_to = self.recovery_point = end_offset
        self._paths.clear()
        self._directories.clear()
        self._is_syncing_names = False

    def checkpoint_offset(self, segments: Segments, log_end_offset: int) -> int:
        """Return the recovery point to checkpoint, which the caller must now write.

        It lies below the end of the first segment with unsynced indexes, because a new segment may
        start at that end, and recovery would begin there.
        """
        unsynced = segments.floor(self._indexed_to) or segments.first
        behind = segments.after(unsynced)
        offset = self.recovery_point
        if behind is not None or unsynced.is_written:
            end_offset = log_end_offset if behind is None else behind.base_offset
            offset = min(offset, max(end_offset - 1, unsynced.base_offset))
        self._checkpointed_offset = offset
        return offset
