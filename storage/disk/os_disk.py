"""The disk of the operating system: files, a lock, and the page cache."""

import errno
import os
import stat
from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.storage.errors import DiskError, LogDirLocked, OutOfInodes
from kbroker.system import files
from kbroker.system.files import native_path
from kbroker.system.files.together import Together

from .interface import LOCK_FILE_NAME, TEMPORARY_SUFFIX, disk_error
from .mappings import map_file

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from _typeshed import ReadableBuffer

    from .interface import File, Mapping


def creation_mode(path: str) -> int:
    """Return the mode of a new file. The cluster's metadata hold credentials and passwords."""
    path = path.replace(os.sep, "/")
    is_metadata = "/__cluster_metadata-0/" in path or "/bootstrap.checkpoint" in path
    return 0o600 if is_metadata else 0o644


class OsFile:
    """A file of the operating system."""

    __slots__ = ("_fd", "_is_temporary", "path", "size")

    def __init__(self, path: str, fd: int, size: int, *, is_temporary: bool = False) -> None:
        self.path = path
        self.size = size
        self._fd = fd
        self._is_temporary = is_temporary

    def __del__(self) -> None:
        self.close()

    def append(self, chunk: ReadableBuffer) -> int:
        position = self.size
        try:
            written = files.write_at(self._fd, chunk, position)
            size = memoryview(chunk).nbytes
            if written != size:
                _write_rest(self._fd, memoryview(chunk).cast("B"), position, written)
        except OSError as error:
            # Remove the partial write, which recovery could mistake for a complete one.
            try:
                files.resize(self._fd, position)
            except OSError as also:
                raise disk_error(self.path, also) from error
            raise disk_error(self.path, error) from error
        self.size = position + size
        return position

    def read_at(self, position: int, size: int) -> bytes:
        try:
            chunk = files.read_at(self._fd, size, position)
            while len(chunk) < size and position + len(chunk) < self.size:
                more = files.read_at(self._fd, size - len(chunk), position + len(chunk))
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
            files.resize(self._fd, size)
        except OSError as error:
            raise disk_error(self.path, error) from error
        self.size = size

    def reserve(self, size: int) -> None:
        try:
            if size > os.fstat(self._fd).st_size:
                files.resize(self._fd, size)
        except OSError as error:
            raise disk_error(self.path, error) from error

    def fsync(self) -> None:
        if self._is_temporary:
            return
        try:
            files.sync(self._fd)
        except OSError as error:
            raise disk_error(self.path, error) from error

    def is_resident(self, position: int, size: int) -> bool:
        return files.is_resident(self._fd, position, size)

    def read_resident(self, position: int, size: int) -> bytes | bytearray | None:
        try:
            return files.read_resident(self._fd, position, size)
        except OSError as error:
            raise disk_error(self.path, error) from error

    def prefetch(self, position: int, size: int) -> None:
        try:
            files.prefetch(self._fd, position, size)
        except OSError as error:
            raise disk_error(self.path, error) from error

    def warm(self, position: int, size: int) -> None:
        try:
            files.warm(self._fd, position, size)
        except OSError as error:
            raise disk_error(self.path, error) from error

    def fileno(self) -> int:
        return self._fd

    def close(self) -> None:
        fd, self._fd = self._fd, -1
        if fd >= 0:
            os.close(fd)


class OsDirectoryLock:
    """The lock on a directory's `.lock` file."""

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
        try:
            # This descriptor is older than all writes to the logs, so it sees all their errors.
            files.sync_file_system(self._fd)
        except OSError as error:
            raise disk_error(self._path, error) from error


class PlainDisk:
    """The machine's file system, with its own rules for open files. Use `OsDisk`."""

    __slots__ = ("_together", "is_temporary")

    def __init__(self, *, is_temporary: bool = False) -> None:
        """With `is_temporary`, nothing is synced, since nobody reads it after a power loss."""
        self.is_temporary = is_temporary
        self._together = Together()

    def open(self, path: str, *, create: bool = False) -> File:
        try:
            flags = os.O_RDWR | (os.O_CREAT if create else 0)
            fd = files.open_descriptor(path, flags, creation_mode(path))
            return self._file(path, fd, os.fstat(fd).st_size)
        except OSError as error:
            raise _creation_error(path, error) from error

    def map(self, path: str, size: int) -> Mapping:
        return map_file(self.open(path, create=True), size)

    def read_file(self, path: str) -> bytes:
        # Kafka makes its snapshots read-only.
        try:
            fd = files.open_descriptor(path, os.O_RDONLY)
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
        return os.path.exists(native_path(path))

    def is_dir(self, path: str) -> bool:
        return os.path.isdir(native_path(path))

    def size(self, path: str) -> int:
        return self._stat(path).st_size

    def modified_ms(self, path: str) -> int:
        return self._stat(path).st_mtime_ns // 1_000_000

    def set_modified_ms(self, path: str, modified_ms: int) -> None:
        try:
            os.utime(native_path(path), ns=(modified_ms * 1_000_000, modified_ms * 1_000_000))
        except OSError as error:
            raise disk_error(path, error) from error

    def list_dir(self, path: str) -> list[str]:
        try:
            return sorted(os.listdir(native_path(path)))
        except OSError as error:
            raise disk_error(path, error) from error

    def make_dir(self, path: str, mode: int = 0o777) -> None:
        try:
            files.make_directory(path, mode)
        except OSError as error:
            raise type(_creation_error(path, error))(path, _why_not_made(path, error)) from error

    def rename(self, old: str, new: str) -> None:
        try:
            files.rename(old, new)
        except OSError as error:
            raise disk_error(old, error) from error

    def unlink(self, path: str) -> None:
        try:
            files.unlink(path)
        except FileNotFoundError:
            pass
        except OSError as error:
            raise disk_error(path, error) from error

    def remove_tree(self, path: str) -> None:
        try:
            with os.scandir(native_path(path)) as entries:
                for entry in entries:
                    if entry.is_dir(follow_symlinks=False):
                        self.remove_tree(f"{path}/{entry.name}")
                    else:
                        self.unlink(f"{path}/{entry.name}")
            os.rmdir(native_path(path))
        except FileNotFoundError:
            pass
        except OSError as error:
            raise disk_error(path, error) from error

    def abandon(self, path: str) -> None:
        """Do nothing, since POSIX removes open files."""

    def fsync_dir(self, path: str) -> None:
        if self.is_temporary:
            return
        try:
            files.sync_directory(path)
        except OSError as error:
            raise disk_error(path, error) from error

    def run_together(self, calls: Sequence[Callable[[], object]]) -> list[Exception]:
        if self.is_temporary:  # no call waits, so threads would only cost time
            return [error for call in calls for error in self._together.run([call])]
        return self._together.run(calls)

    def can_sync_file_system(self, path: str) -> bool:
        return not self.is_temporary and files.can_sync_file_system(path)

    def device(self, path: str) -> int:
        return self._stat(path).st_dev

    def lock(self, path: str) -> OsDirectoryLock:
        lock_path = f"{path}/{LOCK_FILE_NAME}"
        try:
            fd = files.open_descriptor(lock_path, os.O_RDWR | os.O_CREAT)
        except OSError as error:
            raise _creation_error(lock_path, error) from error
        try:
            is_ours = files.lock_for_descriptor(fd)
        except OSError as error:
            os.close(fd)
            raise disk_error(lock_path, error) from error
        if not is_ours:
            os.close(fd)
            raise LogDirLocked(path)
        return OsDirectoryLock(path, fd)

    def space(self, path: str) -> tuple[int, int]:
        try:
            return files.space(path)
        except OSError as error:
            raise disk_error(path, error) from error

    def _file(self, path: str, fd: int, size: int) -> OsFile:
        return OsFile(path, fd, size, is_temporary=self.is_temporary)

    def _stat(self, path: str) -> os.stat_result:
        try:
            return os.stat(native_path(path))
        except OSError as error:
            raise disk_error(path, error) from error


if TYPE_CHECKING or files.MOVES_OPEN_FILES:

    class OsDisk(PlainDisk):
        """The machine's file system."""

        __slots__ = ()

else:
    from .windows_open_files import OpenFiles, Reopening

    class OsDisk(Reopening, PlainDisk):
        """The machine's file system, on which open files can be renamed and removed after all."""

        open_files = OpenFiles()  # a stopped broker of this process may still have some


def _creation_error(path: str, error: OSError) -> DiskError:
    """Convert an error like `disk_error`. ENOSPC can also mean that no inode is free."""
    if error.errno == errno.ENOSPC:
        with suppress(OSError):
            if files.lacks_inodes(os.path.dirname(path) or "."):
                return OutOfInodes(path, "the file system has no free inode")
    return disk_error(path, error)


def _why_not_made(path: str, error: OSError) -> str:
    """Explain why a directory could not be created, by inspecting its path."""
    wanted = place = os.path.abspath(path)
    while not os.path.lexists(native_path(place)):
        if place == os.path.dirname(place):
            return f"{place} does not exist"  # a drive or a share
        place = os.path.dirname(place)
    what = "it" if place == wanted else place
    try:
        if not stat.S_ISDIR(os.stat(native_path(place)).st_mode):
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
        count = files.write_at(fd, view[written:], position + written)
        if count == 0:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        written += count
