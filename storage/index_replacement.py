"""Replaces the index files of a segment so that a crash leaves no partial index.

Nothing shows that an index is partial, so the new files have temporary names until they are
durable. The offset index is removed first and renamed last: a start that finds none rebuilds, so
old and new indexes are never mixed.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from .batch import INT64_MAX
from .disk import TEMPORARY_SUFFIX, syncing
from .errors import DiskError
from .flush_plan import FlushPlan

if TYPE_CHECKING:
    from .disk import Disk, File
    from .offset_index import OffsetIndex
    from .time_index import TimeIndex
    from .txn_index import TransactionIndex


class IndexReplacement:
    """One replacement. Release the indexes before each step, and restore their paths afterwards."""

    def __init__(
        self,
        disk: Disk,
        directory: str,
        offset_index: OffsetIndex,
        time_index: TimeIndex,
        txn_index: TransactionIndex | None,
    ) -> None:
        """Describe the replacement. Without `txn_index`, the transaction index stays."""
        self._disk = disk
        self._directory = directory
        self._indexes: list[TransactionIndex | TimeIndex | OffsetIndex]
        self._indexes = [] if txn_index is None else [txn_index]
        self._indexes += (time_index, offset_index)
        self._paths = [index.path for index in self._indexes]

    def begin(self) -> None:
        """Point the indexes at temporary files."""
        for index, path in zip(self._indexes, self._paths, strict=True):
            index.path = path + TEMPORARY_SUFFIX
            if self._disk.exists(path):
                self._disk.open(index.path, create=True)  # it may get no entry

    def install(self, log_file: File) -> None:
        """Sync the log file and the new indexes, and rename those over the old ones."""
        written = [path for path in self._paths if self._disk.exists(path + TEMPORARY_SUFFIX)]
        plan = FlushPlan(self._disk, INT64_MAX, 0, 0)  # no log reads its offsets
        plan.files.append(log_file)  # recovery may have truncated it
        plan.paths += (path + TEMPORARY_SUFFIX for path in written)
        plan.run()
        self._disk.unlink(self._paths[-1])  # the offset index
        for path in written:
            self._disk.rename(path + TEMPORARY_SUFFIX, path)
        with syncing():
            self._disk.fsync_dir(self._directory)

    def discard(self) -> None:
        """Remove the temporary files after a failure."""
        with suppress(DiskError):  # the next start removes them too
            for path in self._paths:
                self._disk.unlink(path + TEMPORARY_SUFFIX)
