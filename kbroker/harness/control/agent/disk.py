"""A disk for tests that can simulate being full, and release a killed broker's locks."""

import errno
import os
from typing import TYPE_CHECKING

from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.storage import file_names
from kbroker.storage.disk.interface import disk_error
from kbroker.storage.disk.os_disk import OsDisk, OsFile

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

    from kbroker.storage.disk.os_disk import OsDirectoryLock


class ControlledDisk(OsDisk):
    """While `is_full`, appends to the segments of partitions fail as on a full disk."""

    def __init__(self, *, is_temporary: bool) -> None:
        super().__init__(is_temporary=is_temporary)
        self.is_full = False
        self.can_fill = True  # if False, appends skip the check of `is_full`
        self._locks: list[OsDirectoryLock] = []

    def space(self, path: str) -> tuple[int, int]:
        total, usable = super().space(path)
        return total, 0 if self.is_full else usable

    def lock(self, path: str) -> OsDirectoryLock:
        self._locks.append(super().lock(path))
        return self._locks[-1]

    def release_locks(self) -> None:
        """Unlock all directories, as the system does when a process is killed."""
        while self._locks:
            self._locks.pop().release()

    def _file(self, path: str, fd: int, size: int) -> OsFile:
        if self.can_fill:
            return _File(path, fd, size, self)
        return super()._file(path, fd, size)


class _File(OsFile):
    __slots__ = ("_disk",)

    def __init__(self, path: str, fd: int, size: int, disk: ControlledDisk) -> None:
        super().__init__(path, fd, size, is_temporary=disk.is_temporary)
        self._disk = disk

    def append(self, chunk: ReadableBuffer) -> int:
        # The metadata log stays writable, as if on its own disk, so that the quorum is unaffected.
        if (
            self._disk.is_full
            and self.path.endswith(file_names.LOG)
            and CLUSTER_METADATA not in self.path
        ):
            text = f"{os.strerror(errno.ENOSPC)} (simulated by faults.fill_disk)"
            raise disk_error(self.path, OSError(errno.ENOSPC, text))
        return super().append(chunk)
