"""The base of a segment's two mapped indexes: the file, its mapping and the binary search.

Kafka's AbstractIndex. Opening a log reads no index: the first lookup or append loads it. An empty
file is mapped only when its first entry is written. An existing file is assumed to be full of
entries, because closing an index trims it. After an unclean stop, recovery rebuilds the index from
the log file.
"""

import mmap
from typing import TYPE_CHECKING, ClassVar

from kbroker.storage.errors import DiskError

if TYPE_CHECKING:
    import struct

    from kbroker.storage.disk.interface import Disk, Mapping

_NO_VIEW = memoryview(b"")


class MappedIndex:
    """Fixed-size ascending entries in a mapped file. Not thread-safe."""

    ENTRY_SIZE: ClassVar[int]
    RESERVED_ENTRIES: ClassVar[int] = 0

    __slots__ = (
        "_capacity",
        "_disk",
        "_entries",
        "_file_size",
        "_loaded",
        "_mapped_bytes",
        "_view",
        "_written",
        "base_offset",
        "max_bytes",
        "path",
    )

    def __init__(self, disk: Disk, path: str, base_offset: int, max_bytes: int) -> None:
        """Create an index that may grow to `max_bytes` (`segment.index.bytes`)."""
        self._disk = disk
        self.path = path
        self.base_offset = base_offset
        self.max_bytes = max_bytes - max_bytes % self.ENTRY_SIZE
        self._capacity = self.max_bytes // self.ENTRY_SIZE - self.RESERVED_ENTRIES
        self._entries = 0
        self._file_size = 0
        self._loaded = False
        self._view: Mapping = _NO_VIEW
        self._mapped_bytes = 0
        self._written = 0  # bytes known to have disk blocks

    @property
    def entries(self) -> int:
        """The number of entries."""
        if not self._loaded:
            self._load()
        return self._entries

    def is_full(self) -> bool:
        """Return True if the segment must roll before another entry is added."""
        if not self._loaded:
            self._load()
        return self._entries >= self._capacity

    def load(self) -> None:
        """Read the file's size and its entries, once. An absent file is an empty index."""
        if not self._loaded:
            self._load()

    def reset(self) -> None:
        """Forget every entry, for a rebuild that must end with `trim`.

        The new entries overwrite the old ones. Freeing a disk block and allocating another one
        would cost more than all the rest of a small segment's recovery.
        """
        self.release()
        self._file_size = self._disk.open(self.path, create=True).size
        self._written = self._entries = 0
        self._loaded = True
        self._on_entries_changed()

    def trim(self) -> None:
        """Truncate the file to its entries on roll or close. Raises DiskError on failure."""
        if not self._loaded:
            return
        size = self._entries * self.ENTRY_SIZE
        if self._file_size != size:
            file = self._disk.open(self.path, create=True)
            self.release()
            file.truncate(size)

    def close(self) -> None:
        """Trim and unmap. It loads again if it is used again."""
        self.trim()
        self.release()

    def release(self) -> None:
        """Unmap without writing, after a disk failure or before deletion."""
        self._release()
        self._loaded = False

    def _load(self) -> None:
        try:
            size = self._disk.size(self.path)
        except FileNotFoundError:
            size = 0
        self._file_size = self._written = size
        self._entries = size // self.ENTRY_SIZE
        if size:
            self._view = self._disk.map(self.path, size)
            self._mapped_bytes = size
        self._loaded = True
        self._on_entries_changed()

    def reserve(self) -> bool:
        """Reserve space so that the next append cannot fail. Return False if full.

        Raises DiskError on failure.
        """
        if not self._loaded:
            self._load()
        if self._entries >= self._capacity:
            return False
        end = (self._entries + 1) * self.ENTRY_SIZE
        if end > self._written:
            self._extend(end)
        return True

    def _next_slot(self) -> int:
        """Return the position of the next entry, mapped and backed by disk space."""
        if not self._loaded:
            self._load()
        at = self._entries * self.ENTRY_SIZE
        end = at + self.ENTRY_SIZE
        assert end <= self.max_bytes, f"{self.path} is full"
        if end > self._written:
            self._extend(end)
        return at

    def _extend(self, end: int) -> None:
        if self._mapped_bytes < self.max_bytes:
            self._release()
            self._resize(self.max_bytes)
        # On a full disk, storing into an unallocated mapped page kills the process (SIGBUS).
        # Writing zeros raises an error instead.
        written = -(-end // mmap.PAGESIZE) * mmap.PAGESIZE
        written = min(written, self.max_bytes)
        self._disk.open(self.path).write_at(self._written, bytes(written - self._written))
        self._written = written

    def _keep(self, entries: int) -> None:
        if entries < self._entries:
            self._entries = entries
            self._on_entries_changed()

    def _resize(self, size: int) -> None:
        try:
            self._view = self._disk.map(self.path, size)
        except DiskError:
            # Reload the unchanged file on next use, unless `reset` has dropped its entries.
            self._loaded = not self._entries
            raise
        self._file_size = self._mapped_bytes = size

    def _release(self) -> None:
        view, self._view, self._mapped_bytes = self._view, _NO_VIEW, 0
        if view is not _NO_VIEW:
            view.release()

    def _floor(self, key: struct.Struct, at: int, target: int) -> int:
        """Return the last slot whose key, `at` bytes into the entry, is <= `target`, or -1."""
        view = self._view
        size = self.ENTRY_SIZE
        unpack_from = key.unpack_from
        low = 0
        high = self._entries
        while low < high:
            middle = (low + high) >> 1
            if unpack_from(view, middle * size + at)[0] <= target:
                low = middle + 1
            else:
                high = middle
        return low - 1

    def _size_defect(self) -> str | None:
        self.load()
        if self._file_size % self.ENTRY_SIZE:
            return f"the size {self._file_size} is not a multiple of {self.ENTRY_SIZE}"
        return None

    def _on_entries_changed(self) -> None:
        """Refresh the cached last entry."""
        raise NotImplementedError
