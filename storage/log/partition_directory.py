"""The directory of one partition: creates, renames and removes the files of its log.

Removed files are renamed at once and deleted later (`Deletions`). Every change is reported to the
log's `Durability`, because a power loss may undo it until the directory is synced.
"""

from typing import TYPE_CHECKING

from kbroker.storage import file_names
from kbroker.storage.checkpoint.checkpoint_files import (
    PARTITION_METADATA,
    read_partition_metadata,
    write_partition_metadata,
)
from kbroker.storage.errors import DiskFull
from kbroker.storage.segment.log_segment import new_segment

if TYPE_CHECKING:
    from random import Random

    from kbroker.storage.disk.delayed_deletion import Deletions
    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log_config import LogConfig
    from kbroker.storage.segment.log_segment import LogSegment
    from kbroker.storage.segment.log_segments import Segments

    from .recovery_point import Durability


class PartitionDirectory:
    """A partition's directory. Not thread-safe. Every method may raise DiskError."""

    __slots__ = ("_disk", "_durability", "_rng", "_topic_id", "copy_epoch", "deletions", "path")

    def __init__(
        self,
        disk: Disk,
        path: str,
        *,
        durability: Durability,
        deletions: Deletions,
        rng: Random,
        topic_id: bytes | None = None,
        copy_epoch: int | None = None,
    ) -> None:
        """Wrap the directory at `path`. Pass `topic_id` if it was already read from there."""
        self.path = path
        self.copy_epoch = copy_epoch  # the leader epoch in which an unfinished copy began
        self.deletions = deletions
        self._disk = disk
        self._durability = durability
        self._rng = rng
        self._topic_id = topic_id

    @property
    def log_dir(self) -> str:
        """The path of the log directory that contains it."""
        return self.path.rpartition("/")[0]  # as it was configured, with any separator at its end

    @property
    def topic_id(self) -> bytes | None:
        """The id in partition.metadata, or None if missing. Raises CorruptFile if damaged."""
        if self._topic_id is None:
            self._topic_id = read_partition_metadata(self._disk, self._metadata_path)
        return self._topic_id

    def assign_topic_id(self, topic_id: bytes) -> None:
        """Write partition.metadata, if there is none."""
        assert self._topic_id in (None, topic_id), f"{self.path} already has another topic id"
        if self._topic_id is None:
            write_partition_metadata(self._disk, self._metadata_path, topic_id, sync=False)
            self._topic_id = topic_id
            self.note_unsynced(self._metadata_path)

    def set_copy_epoch(self, leader_epoch: int | None) -> None:
        """Name the epoch of an unfinished copy, or none. This is durable after `sync`."""
        self._durability.note_names(self.path)
        for name in self._disk.list_dir(self.path):
            if file_names.parse_copy_epoch(name) is not None:
                self._disk.unlink(f"{self.path}/{name}")
        self.copy_epoch = None
        if leader_epoch is not None:
            path = f"{self.path}/{file_names.COPY_PREFIX}{leader_epoch}"
            self._disk.open(path, create=True).close()
            self.copy_epoch = leader_epoch

    def create_segment(self, base_offset: int, config: LogConfig, now_ms: int) -> LogSegment:
        """Create the files of a new segment."""
        segment = new_segment(self._disk, self.path, base_offset, config, now_ms, self._rng)
        self._durability.note_names(self.path)
        try:
            segment.create()
        except DiskFull:
            # The log goes on in its old segment, but the next start would end it at this one.
            segment.unlink()
            raise
        return segment

    def roll(self, segments: Segments, base_offset: int, config: LogConfig, now_ms: int) -> None:
        """Finish the active segment and begin one at `base_offset`."""
        active = segments.active
        active.deactivate()
        self._durability.sync_before_roll(active, base_offset)
        # Each mapping holds a descriptor, and is reopened on demand.
        active.indexes.release()
        segments.add(self.create_segment(base_offset, config, now_ms))

    def discard_segment(self, segment: LogSegment, due_ms: int) -> None:
        """Schedule a segment's removal at `due_ms`. Readers may continue until then."""
        segment.release()
        for path in segment.rename(file_names.DELETED):
            self.deletions.add(path, due_ms)
        self._durability.note_names(self.path)

    def discard_snapshot(self, path: str, due_ms: int) -> None:
        """Schedule a producer snapshot's removal at `due_ms`."""
        try:
            self._disk.rename(path, path + file_names.DELETED)
        except FileNotFoundError:
            return  # it was damaged, or somebody has deleted it
        self.deletions.add(path + file_names.DELETED, due_ms)
        self._durability.note_names(self.path)

    def note_unsynced(self, path: str) -> None:
        """Record a file in this directory that needs a sync."""
        self._durability.note_file(path)
        self._durability.note_names(self.path)

    def sync(self) -> None:
        """Make the names of its files durable."""
        self._disk.fsync_dir(self.path)

    def rename(self, name: str) -> None:
        """Rename the directory. Raises FileNotFoundError if it is missing.

        This is durable once the log directory is synced.
        """
        old, new = self.path, f"{self.log_dir}/{name}"
        self._disk.rename(old, new)
        self.path = new
        self._durability.update_directory(old, new)

    def discard(self, name: str, due_ms: int) -> None:
        """Rename the directory and schedule its removal at `due_ms`.

        This is durable once the log directory is synced. Raises FileNotFoundError if it is missing.
        """
        path = f"{self.log_dir}/{name}"
        self._disk.rename(self.path, path)
        self.deletions.add(path, due_ms, is_dir=True)

    def discard_renamed(self, due_ms: int) -> None:
        """Sync an earlier rename for deletion, and schedule the removal at `due_ms`."""
        self._disk.fsync_dir(self.log_dir)
        self.deletions.add(self.path, due_ms, is_dir=True)

    @property
    def _metadata_path(self) -> str:
        return f"{self.path}/{PARTITION_METADATA}"
