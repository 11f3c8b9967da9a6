"""Disk space that a log directory holds back, so that a full disk can still be cleaned up.

Only a running broker deletes records, but a start must write, and so must the deletion of a topic.
The space is held by a file without meaning, which Apache Kafka ignores. A start on a nearly full
disk frees up to half for the recovery of logs, and takes back what is left before producers can.
Metadata writes take what they need, but leave half for the next start.

A file system can also run out of inodes. A few empty files hold some back in the same way.
"""

import threading
from contextlib import suppress
from random import Random
from typing import TYPE_CHECKING, Final

from kbroker.storage.errors import DiskFull, OutOfDescriptors, OutOfInodes

if TYPE_CHECKING:
    from collections.abc import Callable

    from .interface import Disk

RESERVE_FILE: Final = "kbroker.reserve"
RESERVE_BYTES: Final = 4 << 20
# For up to three pid files, and for files being replaced, which return their inodes.
RESERVE_INODES: Final = 8
_SHARES_OF_A_VOLUME: Final = 16  # a small volume gives up one of them at most
_PAGE_BYTES: Final = 4096
_OPENING_BYTES: Final = 8 * _PAGE_BYTES  # to recover the metadata log, which is opened first
_CHUNK_BYTES: Final = 128 << 10


class Reserve:
    """A log directory's reserve. It does nothing before `begin`. Calls may run in threads."""

    def __init__(self, disk: Disk, directory: str) -> None:
        self._disk = disk
        self._directory = directory
        self._path = f"{directory}/{RESERVE_FILE}"
        self._lock = threading.Lock()
        self._wanted_bytes = 0
        self._held_bytes = 0
        self._kept_bytes = 0  # for the next start
        self._wanted_inodes = self._held_inodes = self._kept_inodes = 0

    @property
    def needs_fill(self) -> bool:
        """Whether the reserve is short, or still keeps nothing for the next start."""
        is_starting = self._kept_bytes < _whole_pages(self._held_bytes // 2)
        is_short = self._held_bytes < self._wanted_bytes or self._held_inodes < self._wanted_inodes
        return is_starting or is_short

    def begin(self, bytes_max: int) -> None:
        """Take over the file at a start, and free a part of it if the disk is nearly full.

        Raises DiskError on failure.
        """
        if not bytes_max:
            return
        total, usable = self._disk.space(self._directory)
        self._wanted_bytes = _whole_pages(min(bytes_max, total // _SHARES_OF_A_VOLUME))
        self._wanted_inodes = RESERVE_INODES
        while self._held_inodes < RESERVE_INODES and self._disk.exists(self._next_inode):
            self._held_inodes += 1
        with suppress(FileNotFoundError):
            self._held_bytes = self._disk.size(self._path)
        if self._held_bytes and usable < self._wanted_bytes:
            # Recovery may use up all that it gets, so it cannot have the last quarter.
            spare_bytes = max(self._held_bytes - self._wanted_bytes // 4, _OPENING_BYTES)
            self._shrink_to(
                _whole_pages(max(self._held_bytes // 2, self._held_bytes - spare_bytes))
            )

    def fill(self) -> None:
        """Take free space until the reserve is whole or the disk is full. This ends the start.

        Raises DiskError if the disk fails.
        """
        with self._lock:
            if self._held_bytes < self._wanted_bytes and self._disk.space(self._directory)[1]:
                with suppress(DiskFull):  # the next call tries again
                    self._grow()
            self._kept_bytes = max(self._kept_bytes, _whole_pages(self._held_bytes // 2))
            with suppress(DiskFull):
                while self._held_inodes < self._wanted_inodes:
                    self._disk.open(self._next_inode, create=True).close()
                    self._held_inodes += 1
            self._kept_inodes = max(self._kept_inodes, self._held_inodes // 2)

    def spend_on(self, write: Callable[[], object]) -> None:
        """Call `write`, and repeat it with more space for as long as it raises DiskFull.

        Raises DiskFull if the reserve has no more to give.
        """
        step_bytes = _PAGE_BYTES  # small, since producers may take what `write` leaves
        while True:
            try:
                write()
                return
            except OutOfInodes:
                if not self._release_inode():
                    raise
            except DiskFull as error:
                if isinstance(error, OutOfDescriptors) or not self._release(step_bytes):
                    raise
                step_bytes *= 2

    @property
    def _next_inode(self) -> str:
        return f"{self._path}.{self._held_inodes + 1}"

    def _release_inode(self) -> bool:
        """Free an inode. Return False if there is none to spare."""
        with self._lock:
            if self._held_inodes <= self._kept_inodes:
                return False
            self._held_inodes -= 1
            self._disk.unlink(self._next_inode)
        return True

    def _release(self, size: int) -> bool:
        """Free up to `size` bytes. Return False if there are none to spare."""
        if self._held_bytes <= self._kept_bytes:
            return False
        with self._lock:
            self._shrink_to(max(self._kept_bytes, self._held_bytes - size))
        return True

    def _shrink_to(self, size: int) -> None:
        # Somebody may have deleted the file to make space, which must not stop the metadata log.
        file = self._disk.open(self._path, create=True)
        file.truncate(min(size, file.size))
        self._held_bytes = file.size

    def _grow(self) -> None:
        file = self._disk.open(self._path, create=True)
        # A file system that compresses would store zeros in no space.
        chunk = Random(0).randbytes(_CHUNK_BYTES)
        while file.size < self._wanted_bytes and len(chunk) >= _PAGE_BYTES:
            try:
                file.append(chunk[: self._wanted_bytes - file.size])
            except DiskFull:
                chunk = chunk[: len(chunk) // 2]
        self._held_bytes = file.size


def _whole_pages(size: int) -> int:
    return size - size % _PAGE_BYTES
