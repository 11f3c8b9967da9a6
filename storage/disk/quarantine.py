"""Preserves the data that recovery removes: truncated tails, segments and damaged files.

Each removal is logged as a warning. The bytes stay in the partition's directory, in
`aside-N-FILE-POSITION`: the Nth recovery that removed something took them from FILE, starting at
POSITION. Apache Kafka ignores these files, and retention does not count them. Only the latest
KEPT_RECOVERIES recoveries are kept, so that repeated crashes cannot fill the disk. Trailing zeros,
as in a preallocated file, are mostly dropped.
"""

import logging
import os
import re
from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.storage.errors import DiskError

if TYPE_CHECKING:
    from .interface import Disk, File

logger = logging.getLogger("kbroker.storage.aside")

KEPT_RECOVERIES = 16

ASIDE = "aside-"  # file name prefix

_NAME = re.compile(ASIDE + r"(\d+)-.+")
_COPIED_BYTES = 1 << 20
_PAGE = 4096


class Aside:
    """Stores the data removed by one recovery of one partition."""

    __slots__ = ("_directory", "_disk", "_number")

    def __init__(self, disk: Disk, directory: str) -> None:
        self._disk = disk
        self._directory = directory
        self._number: int | None = None  # assigned at the first removal

    def move(self, path: str, reason: object) -> None:
        """Rename a file aside. Delete it if empty, and ignore it if missing.

        Raises DiskError on failure.
        """
        try:
            size = self._disk.size(path)
        except FileNotFoundError:
            return
        if not size:
            self._disk.unlink(path)
            return
        target = self._path(os.path.basename(path), 0)
        self._disk.rename(path, target)
        logger.warning("%s: %s. Its %d bytes are kept as %s", path, reason, size, target)

    def copy_end(self, file: File, position: int, next_offset: int, reason: object) -> None:
        """Copy the file's tail from `position` aside, so that the caller can truncate it.

        The copy is durable once the directory is synced. Raises DiskError if nothing was saved, in
        which case the caller must not truncate.
        """
        cut = (
            f"{file.path}: removing {file.size - position} bytes from position {position} on, "
            "where offset "
        )
        cut += f"{next_offset} comes next: {reason}"
        end = _end_of_content(file, position)
        if end == position:
            logger.warning("%s. They are all zeros", cut)
            return
        path = self._path(os.path.basename(file.path), position)
        copy = self._disk.open(path, create=True)
        try:
            for at in range(position, end, _COPIED_BYTES):
                copy.append(file.read_at(at, min(_COPIED_BYTES, end - at)))
            copy.fsync()
        except DiskError:
            with suppress(DiskError):
                self._disk.unlink(path)
            raise
        logger.warning("%s. They are kept as %s", cut, path)

    def _path(self, name: str, position: int) -> str:
        if self._number is None:
            self._number = self._make_room()
        return f"{self._directory}/{ASIDE}{self._number}-{name}-{position}"

    def _make_room(self) -> int:
        """Delete the files of the oldest recoveries, and return this recovery's number."""
        found: dict[int, list[str]] = {}
        for name in self._disk.list_dir(self._directory):
            match = _NAME.fullmatch(name)
            if match is not None:
                found.setdefault(int(match[1]), []).append(f"{self._directory}/{name}")
        numbers = sorted(found)
        for number in numbers[: -(KEPT_RECOVERIES - 1)]:
            for path in found[number]:
                logger.warning(
                    "deleting %s, because only the files of %d later recoveries are kept",
                    path,
                    KEPT_RECOVERIES - 1,
                )
                self._disk.unlink(path)
        return numbers[-1] + 1 if numbers else 1


def _end_of_content(file: File, position: int) -> int:
    """Return the end of the last page that is not all zeros, or `position` if there is none.

    The file may be preallocated far ahead, so it is read backwards.
    """
    end = file.size
    while end > position:
        start = max(position, end - _COPIED_BYTES)
        content = file.read_at(start, end - start).rstrip(b"\0")
        if content:
            return min(file.size, -(-(start + len(content)) // _PAGE) * _PAGE)
        end = start
    return position
