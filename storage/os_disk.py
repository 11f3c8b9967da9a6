"""The disk of the operating system: files, a lock, and the page cache."""

from __future__ import annotations

import errno
import mmap
import os
import stat
import sys
from contextlib import suppress
from typing import TYPE_CHECKING

from .disk import LOCK_FILE_NAME, TEMPORARY_SUFFIX, UNSUPPORTED, disk_error, requiring
from .errors import DiskError, LogDirLocked, OutOfInodes
from .file_locks import lock_for_descriptor

if sys.platform != "win32":  # commands that also work on Windows import this module
    import fcntl

if TYPE_CHECKING:
    from collections.abc import Callable

    from _typeshed import ReadableBuffer

_NO_DIRECTORY_SYNC = "cannot sync directories, so a power loss could lose whole files"
_RWF_NOWAIT = getattr(os, "RWF_NOWAIT", 0)
_PROBE_BYTES = 128 * 1024  # the kernel's read-ahead unit, cached as a whole
_BUFFERS_MAX = 64  # per call; Linux allows 1024


def creation_mode(path: str) -> int:
    """Return the mode of a new file. The cluster's metadata hold credentials and passwords."""
    is_metadata = "/__cluster_metadata-0/" in path or "/bootstrap.checkpoint" in path
    return 0o600 if is_metadata else 0o644


class OsFile:
    """A file of the operating system."""

    __slots__ = ("_fd", "path", "size")

    def __init__(self, path: str, fd: int, size: int) -> None:
        self.path = path
        self.size = size
        self._fd = fd

    def __del__(self) -> None:
        self.close()

    def append(self, chunk: ReadableBuffer) -> int:
        position = self.size
        try:
            written = os.pwrite(self._fd, chunk, position)
            size = memoryview(chunk).nbytes
            if written != size:
                _write_rest(self._fd, memoryview(chunk).cast("B"), position, written)
        except OSError as error:
            # Remove the partial write, which recovery could mistake for a complete one.
            try:
                os.ftruncate(self._fd, position)
            except OSError as also:
                raise disk_error(self.path, also) from error
            raise disk_error(self.path, error) from error
        self.size = position + size
        return position

    def read_at(self, position: int, size: int) -> bytes:
        try:
            chunk = os.pread(self._fd, size, position)
            while len(chunk) < size and position + len(chunk) < self.size:
                more = os.pread(self._fd, size - len(chunk), position + len(chunk))
                if not more:
                    break
                chunk += more
        except OSError as error:
            raise disk_error(self.path, error) from error
        return chunk

    def write_at(self, position: int, chunk: ReadableBuffer) -> None:
        view = memoryview(chunk).cast("B")
        try:
            _write_rest(self._fd, view, position, 0)
        except OSError as error:
            raise disk_error(self.path, error) from error
        self.size = max(self.size, position + len(view))

    def truncate(self, size: int) -> None:
        try:
            os.ftruncate(self._fd, size)
        except OSError as error:
            raise disk_error(self.path, error) from error
        self.size = size

    def reserve(self, size: int) -> None:
        try:
            if size > os.fstat(self._fd).st_size:
                os.ftruncate(self._fd, size)
        except OSError as error:
            raise disk_error(self.path, error) from error

    def fsync(self) -> None:
        try:
            # fdatasync is enough: it also syncs the size of a file that has grown.
            _sync(self._fd, getattr(os, "fdatasync", os.fsync))
        except OSError as error:
            raise disk_error(self.path, error) from error

    def is_resident(self, position: int, size: int) -> bool:
        if not _RWF_NOWAIT:
            return True
        probe = [bytearray(1)]
        last = position + size - 1
        for at in (*range(position, last, _PROBE_BYTES), last):
            try:
                os.preadv(self._fd, probe, at, _RWF_NOWAIT)
            except BlockingIOError:
                return False
            except OSError:
                return True  # a file system that cannot tell
        return True

    def read_resident(self, position: int, size: int) -> bytes | bytearray | None:
        if not _RWF_NOWAIT:
            read = self.read_at(position, size)
            return read if len(read) == size else None
        chunk = bytearray(size)
        try:
            got = os.preadv(self._fd, [chunk], position, _RWF_NOWAIT)
        except OSError:
            return None  # it would wait, or cannot tell
        return chunk if got == size else None

    def prefetch(self, position: int, size: int) -> None:
        if size > 0 and hasattr(os, "posix_fadvise"):  # size 0 would mean the whole file
            try:
                os.posix_fadvise(self._fd, position, size, os.POSIX_FADV_WILLNEED)
            except OSError as error:
                raise disk_error(self.path, error) from error

    def warm(self, position: int, size: int) -> None:
        end = position + size
        try:
            if hasattr(os, "posix_fadvise"):
                # Request every window first, then read one byte of each to wait for it without
                # copying.
                windows = range(position, end, _PROBE_BYTES)
                for at in windows:
                    os.posix_fadvise(
                        self._fd, at, min(_PROBE_BYTES, end - at), os.POSIX_FADV_WILLNEED
                    )
                for at in windows:
                    os.pread(self._fd, 1, min(at + _PROBE_BYTES, end) - 1)
                return
            # The data is discarded, so reuse one buffer.
            buffer = memoryview(bytearray(min(_PROBE_BYTES, size)))
            while position < end:
                whole, rest = divmod(end - position, len(buffer))
                buffers = [buffer] * min(whole, _BUFFERS_MAX) or [buffer[:rest]]
                got = os.preadv(self._fd, buffers, position)
                if not got:
                    return
                position += got
        except OSError as error:
            raise disk_error(self.path, error) from error

    def fileno(self) -> int:
        return self._fd

    def close(self) -> None:
        fd, self._fd = self._fd, -1
        if fd >= 0:
            os.close(fd)


class OsDirectoryLock:
    """An open file description lock, or flock where there is none."""

    __slots__ = ("_fd", "_path")

    def __init__(self, path: str, fd: int) -> None:
        self._path = path
        self._fd = fd

    def __del__(self) -> None:
        self.release()

    def release(self) -> None:
        fd, self._fd = self._fd, -1
        if fd >= 0:
            os.close(fd)

    def sync_file_system(self) -> None:
        from . import syncfs

        try:
            # This descriptor is older than all writes to the logs, so it sees all their errors.
            syncfs.sync(self._fd)
        except OSError as error:
            raise disk_error(self._path, error) from error


class OsDisk:
    """The machine's file system."""

    __slots__ = ()

    def open(self, path: str, *, create: bool = False) -> OsFile:
        try:
            flags = os.O_RDWR | os.O_CLOEXEC | (os.O_CREAT if create else 0)
            fd = os.open(path, flags, creation_mode(path))
            return OsFile(path, fd, os.fstat(fd).st_size)
        except OSError as error:
            raise _creation_error(path, error) from error

    def map(self, path: str, size: int) -> memoryview:
        file = self.open(path, create=True)
        before = file.size
        if before != size:
            file.truncate(size)
        try:
            return memoryview(mmap.mmap(file.fileno(), size))
        except OSError as error:
            if before != size:
                file.truncate(before)
            raise disk_error(path, error) from error

    def read_file(self, path: str) -> bytes:
        # Kafka makes its snapshots read-only.
        try:
            fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
            file = OsFile(path, fd, os.fstat(fd).st_size)
        except OSError as error:
            raise disk_error(path, error) from error
        return file.read_at(0, file.size)

    def write_file_atomic(self, path: str, content: bytes, *, sync: bool = True) -> None:
        temporary = path + TEMPORARY_SUFFIX
        file = self.open(temporary, create=True)
        if file.size:
            file.truncate(0)
        file.append(content)
        if sync:
            file.fsync()
        self.rename(temporary, path)
        if sync:
            self.fsync_dir(os.path.dirname(path) or ".")

    def exists(self, path: str) -> bool:
        return os.path.exists(path)

    def is_dir(self, path: str) -> bool:
        return os.path.isdir(path)

    def size(self, path: str) -> int:
        return self._stat(path).st_size

    def modified_ms(self, path: str) -> int:
        return self._stat(path).st_mtime_ns // 1_000_000

    def set_modified_ms(self, path: str, modified_ms: int) -> None:
        try:
            os.utime(path, ns=(modified_ms * 1_000_000, modified_ms * 1_000_000))
        except OSError as error:
            raise disk_error(path, error) from error

    def list_dir(self, path: str) -> list[str]:
        try:
            return sorted(os.listdir(path))
        except OSError as error:
            raise disk_error(path, error) from error

    def make_dir(self, path: str) -> None:
        try:
            try:
                os.mkdir(path)  # the parents usually exist
            except FileNotFoundError:
                os.makedirs(path, exist_ok=True)
            except FileExistsError:
                if not os.path.isdir(path):
                    raise
        except OSError as error:
            raise type(_creation_error(path, error))(path, _why_not_made(path, error)) from error

    def rename(self, old: str, new: str) -> None:
        try:
            os.rename(old, new)
        except OSError as error:
            raise disk_error(old, error) from error

    def unlink(self, path: str) -> None:
        try:
            os.unlink(path)
        except FileNotFoundError:
            pass
        except OSError as error:
            raise disk_error(path, error) from error

    def remove_tree(self, path: str) -> None:
        try:
            with os.scandir(path) as entries:
                for entry in entries:
                    if entry.is_dir(follow_symlinks=False):
                        self.remove_tree(entry.path)
                    else:
                        self.unlink(entry.path)
            os.rmdir(path)
        except FileNotFoundError:
            pass
        except OSError as error:
            raise disk_error(path, error) from error

    def fsync_dir(self, path: str) -> None:
        try:
            fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
            try:
                # EBADF comes from those that sync only what is open for writing.
                with requiring(_NO_DIRECTORY_SYNC, errno.EBADF):
                    _sync(fd, os.fsync)
            finally:
                os.close(fd)
        except OSError as error:
            raise disk_error(path, error) from error

    def can_sync_file_system(self, path: str) -> bool:
        from . import syncfs  # only a large stop needs it

        return syncfs.is_reliable(path)

    def device(self, path: str) -> int:
        return self._stat(path).st_dev

    def lock(self, path: str) -> OsDirectoryLock:
        lock_path = f"{path}/{LOCK_FILE_NAME}"
        try:
            fd = os.open(lock_path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
        except OSError as error:
            raise _creation_error(lock_path, error) from error
        try:
            is_ours = lock_for_descriptor(fd)
        except OSError as error:
            os.close(fd)
            raise disk_error(lock_path, error) from error
        if not is_ours:
            os.close(fd)
            raise LogDirLocked(path)
        return OsDirectoryLock(path, fd)

    def space(self, path: str) -> tuple[int, int]:
        try:
            volume = os.statvfs(path)
        except OSError as error:
            raise disk_error(path, error) from error
        return volume.f_blocks * volume.f_frsize, volume.f_bavail * volume.f_frsize

    def _stat(self, path: str) -> os.stat_result:
        try:
            return os.stat(path)
        except OSError as error:
            raise disk_error(path, error) from error


def _sync(fd: int, plain_sync: Callable[[int], None]) -> None:
    """Make a file durable. On macOS, fsync alone leaves the data in the drive's cache."""
    if hasattr(fcntl, "F_FULLFSYNC"):
        try:
            fcntl.fcntl(fd, fcntl.F_FULLFSYNC)
        except OSError as error:
            if error.errno not in UNSUPPORTED:
                raise
        else:
            return
    plain_sync(fd)


def _creation_error(path: str, error: OSError) -> DiskError:
    """Convert an error like `disk_error`. ENOSPC can also mean that no inode is free."""
    if error.errno == errno.ENOSPC:
        with suppress(OSError):
            volume = os.statvfs(os.path.dirname(path) or ".")
            if volume.f_files and not volume.f_favail:  # some file systems count no inodes
                return OutOfInodes(path, "the file system has no free inode")
    return disk_error(path, error)


def _why_not_made(path: str, error: OSError) -> str:
    """Explain why a directory could not be created, by inspecting its path."""
    wanted = place = os.path.abspath(path)
    while not os.path.lexists(place):
        place = os.path.dirname(place)
    what = "it" if place == wanted else place
    try:
        if not stat.S_ISDIR(os.stat(place).st_mode):
            return f"{what} is not a directory"
    except OSError as failed:
        if failed.errno == errno.ENOENT:
            return f"{what} is a link to {os.readlink(place)}, which does not exist"
        if failed.errno == errno.ELOOP:
            return f"{what} is a link that leads to itself"
    if error.errno == errno.EACCES:
        return str(error.strerror)  # it may exist
    return f"it cannot be created: {error.strerror}"


def _write_rest(fd: int, view: memoryview, position: int, written: int) -> None:
    while written < len(view):
        count = os.pwrite(fd, view[written:], position + written)
        if count == 0:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        written += count
