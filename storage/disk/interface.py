"""The interface to the file system: storage accesses all files through a `Disk`.

`os_disk.OsDisk` is the real one. In tests, `tests/sim/simulator/disk.py` loses, tears and reorders
unsynced writes. A failed call raises only `DiskError`, or `FileNotFoundError` for a missing file.
Surviving a power loss takes two syncs: `File.fsync` for a file's bytes, and `Disk.fsync_dir` for
its name (create, rename, unlink).
"""

import errno
from contextlib import contextmanager
from typing import TYPE_CHECKING, Protocol

from kbroker.storage.errors import DiskError, DiskFull, FileHeld, MissingFile, OutOfDescriptors
from kbroker.system.files.errors import is_held

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from _typeshed import ReadableBuffer

LOCK_FILE_NAME = ".lock"
TEMPORARY_SUFFIX = ".tmp"


class File(Protocol):
    """One open file. It stays open for as long as something refers to it, also after an unlink."""

    path: str
    size: int  # bytes; where the next append goes

    def append(self, chunk: ReadableBuffer) -> int:
        """Write all of `chunk` at the end, and return the position where it starts.

        Raises DiskError on failure. `size` is then unchanged, and the file is truncated back to it
        if possible.
        """
        ...

    def read_at(self, position: int, size: int) -> bytes:
        """Read `size` bytes from `position`, or fewer at the end of the file."""
        ...

    def write_at(self, position: int, chunk: ReadableBuffer) -> None:
        """Write all of `chunk` at `position`, which may lie past the end."""
        ...

    def truncate(self, size: int) -> None:
        """Truncate the file, or extend it with zeros, to `size` bytes."""
        ...

    def reserve(self, size: int) -> None:
        """Preallocate the file to `size` bytes. Appends still start at `self.size`."""
        ...

    def fsync(self) -> None:
        """Make the bytes written so far durable. May run in a thread."""
        ...

    def is_resident(self, position: int, size: int) -> bool:
        """Return True if the range is probably in the page cache, by sampling pages."""
        ...

    def read_resident(self, position: int, size: int) -> bytes | bytearray | None:
        """Read like `read_at`, but return None instead of waiting for the disk."""
        ...

    def prefetch(self, position: int, size: int) -> None:
        """Start reading the range into the page cache, if the system can, without waiting."""
        ...

    def warm(self, position: int, size: int) -> None:
        """Read the range into the page cache. Blocks, so use a thread.

        Raises DiskError on failure.
        """
        ...

    def fileno(self) -> int:
        """Return the descriptor for sendfile, valid while this object is referenced.

        Raises OSError on a disk whose files have none, as on Windows.
        """
        ...

    def close(self) -> None:
        """Close at once. Only for a file that has not been handed to anyone."""
        ...


class Mapping(Protocol):
    """The bytes of a file in memory, as a buffer. A memoryview is one."""

    def __buffer__(self, flags: int, /) -> memoryview: ...

    def __setitem__(self, where: slice, chunk: bytes, /) -> None:
        """Write to the file. Raises DiskError on failure."""
        ...

    def release(self) -> None: ...


class DirectoryLock(Protocol):
    """Exclusive use of a directory."""

    def release(self) -> None:
        """Release the lock. Idempotent."""
        ...

    def sync_file_system(self) -> None:
        """Make all files and names of the directory's file system durable. May run in a thread.

        Requires `Disk.can_sync_file_system`. Raises DiskError if any write to the file system has
        failed since the lock was taken.
        """
        ...


class Disk(Protocol):
    """A file system.

    Paths are absolute or relative to the working directory. Parents must exist unless stated
    otherwise.
    """

    def open(self, path: str, *, create: bool = False) -> File:
        """Open for reading and writing. Raises FileNotFoundError if missing, unless `create`."""
        ...

    def map(self, path: str, size: int) -> Mapping:
        """Map a file as writable memory for `size` (> 0) bytes, and truncate a longer one.

        A shorter file may grow at once, or as it is written: read only what it had, or was written
        through the mapping. That lasts until it is released. After an error the file has its old
        size. Writes are visible to reads at once, and durable after an fsync of the file. A page
        never written through a `File` may have no disk block: write zeros there first, or a full
        disk is fatal.
        """
        ...

    def read_file(self, path: str) -> bytes:
        """Read all of a small file. Raises FileNotFoundError if it is missing."""
        ...

    def write_file_atomic(self, path: str, content: bytes, *, sync: bool = True) -> None:
        """Replace a small file atomically: a crash leaves the old or the new content.

        With `sync`, the new content is durable on return. Without it, a power loss may leave
        anything, including an empty file.
        """
        ...

    def exists(self, path: str) -> bool: ...

    def is_dir(self, path: str) -> bool: ...

    def size(self, path: str) -> int:
        """Return the file's size in bytes. Raises FileNotFoundError if it is missing."""
        ...

    def modified_ms(self, path: str) -> int:
        """Return the mtime in epoch milliseconds. Raises FileNotFoundError if missing."""
        ...

    def set_modified_ms(self, path: str, modified_ms: int) -> None:
        """Set the file's mtime. Raises FileNotFoundError if it is missing."""
        ...

    def list_dir(self, path: str) -> list[str]:
        """Return a directory's sorted names. Raises FileNotFoundError if it is missing."""
        ...

    def make_dir(self, path: str, mode: int = 0o777) -> None:
        """Create the directory and its parents, unless it exists. `mode` is not the parents'."""
        ...

    def rename(self, old: str, new: str) -> None:
        """Rename atomically, replacing a file `new`.

        Raises FileNotFoundError if `old` is missing.
        """
        ...

    def unlink(self, path: str) -> None:
        """Remove a file if it exists."""
        ...

    def remove_tree(self, path: str) -> None:
        """Remove a directory and its contents if it exists."""
        ...

    def abandon(self, path: str) -> None:
        """Give up the open files below a directory, where they would keep it from being removed."""
        ...

    def fsync_dir(self, path: str) -> None:
        """Make creations, renames and removals in `path` durable. May run in a thread."""
        ...

    def run_together(self, calls: Sequence[Callable[[], object]]) -> list[Exception]:
        """Make calls that sync, in any order and at the same time. Return their exceptions.

        All calls are made, and have ended on return. They may run in other threads, and must not
        depend on each other.
        """
        ...

    def can_sync_file_system(self, path: str) -> bool:
        """Return True if one sync of the file system is as safe as an fsync of every file."""
        ...

    def device(self, path: str) -> int:
        """Return a number that identifies the file system of `path`, following links."""
        ...

    def lock(self, path: str) -> DirectoryLock:
        """Lock the directory through its `.lock` file, against this and other processes.

        Raises LogDirLocked if it is already locked.
        """
        ...

    def space(self, path: str) -> tuple[int, int]:
        """Return the total and usable bytes of the volume that holds `path`."""
        ...


class FileRange:
    """A byte range of a file, which stays open while this is referenced.

    It is normally sent without being read. `content` holds the bytes of a small range that the
    lookup has already read.
    """

    __slots__ = ("content", "file", "position", "size")

    def __init__(self, file: File, position: int, size: int, content: bytes | None = None) -> None:
        self.file = file
        self.position = position
        self.size = size
        self.content = content

    def __len__(self) -> int:
        return self.size

    @property
    def is_resident(self) -> bool:
        """Whether the range can probably be read without waiting for the disk."""
        return self.content is not None or self.file.is_resident(self.position, self.size)

    def read_resident(self) -> bytes | bytearray | None:
        """Return the bytes, or None if that would wait for the disk."""
        if self.content is not None:
            return self.content
        return self.file.read_resident(self.position, self.size)

    def read(self) -> bytes:
        if self.content is not None:
            return self.content
        return self.file.read_at(self.position, self.size)


def raise_worst(errors: Sequence[Exception]) -> None:
    """Raise the gravest error of `Disk.run_together`: a bug, a failure, or else a shortage."""
    if errors:
        raise min(errors, key=lambda each: isinstance(each, DiskError) + isinstance(each, DiskFull))


@contextmanager
def syncing() -> Iterator[None]:
    """Convert DiskFull to DiskError in a block that only syncs.

    Unlike a rejected write, a sync that runs out of space may have lost data, and must not be
    retried.
    """
    try:
        yield
    except OutOfDescriptors:
        raise  # a file could not be opened
    except DiskFull as error:
        raise DiskError(error.log_dir, error.reason) from error


def disk_error(path: str, error: OSError) -> DiskError:
    """Convert an OSError on `path` to the matching DiskError."""
    kind = DiskError
    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        kind = DiskFull
    elif error.errno in (errno.EMFILE, errno.ENFILE):
        kind = OutOfDescriptors
    elif error.errno == errno.ENOENT:
        kind = MissingFile
    elif is_held(error):
        kind = FileHeld
    return kind(path, error.strerror or str(error))
