"""Rebuilds the indexes of a segment so that a crash leaves no partial index.

Nothing shows that an index is partial, so the new files have temporary names until they are
durable. The offset index is removed first and renamed last: a start that finds none rebuilds, so
old and new indexes are never mixed.

A rebuild blocks for its syncs, also on the event loop when the first use of a segment finds the
damage. Only a recovery of unsynced segments overwrites their indexes in place, since the next start
repeats it if it is interrupted.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.storage.disk.flush_plan import FlushPlan
from kbroker.storage.disk.interface import TEMPORARY_SUFFIX, syncing
from kbroker.storage.errors import DiskError
from kbroker.storage.record.batch import INT64_MAX

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.storage.disk.interface import Disk, File

    from .offset_index import OffsetIndex
    from .time_index import TimeIndex
    from .transaction_index import TransactionIndex


class IndexRebuild:
    """The new index files of one segment. `LogSegment.replacing_indexes` calls the steps."""

    def __init__(
        self, disk: Disk, indexes: Sequence[TransactionIndex | TimeIndex | OffsetIndex]
    ) -> None:
        """Prepare to replace `indexes`, of which the offset index must be the last."""
        self._disk = disk
        self._indexes = indexes
        self._paths = [index.path for index in indexes]

    def begin(self) -> None:
        """Make the indexes write to temporary files."""
        for index, path in zip(self._indexes, self._paths, strict=True):
            index.path = path + TEMPORARY_SUFFIX
            if self._disk.exists(path):
                self._disk.open(index.path, create=True)  # it may get no entry

    def install(self, log_file: File, directory: str) -> None:
        """Sync the log file and the temporary files, and rename those."""
        disk = self._disk
        plan = FlushPlan(disk, INT64_MAX, 0, 0)  # no log reads its offsets
        plan.files.append(log_file)  # recovery may have truncated it
        written = [path for path in self._paths if disk.exists(path + TEMPORARY_SUFFIX)]
        plan.paths += (path + TEMPORARY_SUFFIX for path in written)
        plan.run()
        disk.unlink(self._paths[-1])
        for path in written:
            disk.rename(path + TEMPORARY_SUFFIX, path)
        with syncing():
            disk.fsync_dir(directory)

    def discard(self) -> None:
        """Remove the temporary files."""
        with suppress(DiskError):  # the next start removes them too
            for path in self._paths:
                self._disk.unlink(path + TEMPORARY_SUFFIX)

    def end(self) -> None:
        """Give the indexes their own paths again."""
        for index, path in zip(self._indexes, self._paths, strict=True):
            index.path = path
