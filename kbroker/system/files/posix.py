"""Files on Linux, macOS and the BSDs. The docstrings here are the contract for every system."""

import errno
import fcntl
import os
import stat
import struct
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from . import drive_cache, nowait
from .errors import NO_DIRECTORY_SYNC, NO_LOCKS, requiring

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

assert sys.platform != "win32"

# Whether an open or mapped file, and a directory that contains one, can be renamed and removed.
MOVES_OPEN_FILES: bool = True
O_NOFOLLOW: Final = os.O_NOFOLLOW
O_NONBLOCK: Final = os.O_NONBLOCK
UNLOCKS_LATE: bool = False  # whether a lock can outlast its process or its descriptor

_PROBE_BYTES: Final = 128 * 1024  # the kernel's read-ahead unit, cached as a whole
_BUFFERS_MAX: Final = 64  # per call; Linux allows 1024
_LINUX_FLOCK: Final = struct.Struct("hhqqi0q")  # type, whence, start, length, pid
_BSD_FLOCK: Final = struct.Struct("qqihh8x")  # start, length, pid, type, whence; FreeBSD has more

# Several threads may call these two on one descriptor. Each may transfer less than it was asked to.
read_at = os.pread
write_at = os.pwrite


def native_path(path: str) -> str:
    """Return the form of a path that the system accepts whatever its length and its names."""
    return path


def open_descriptor(path: str, flags: int, mode: int = 0o644) -> int:
    """Open like `os.open`, in binary mode. A new file with the mode 0o600 is private."""
    return os.open(path, flags, mode)


def resize(fd: int, size: int) -> None:
    """Truncate a file, or extend it with zeros."""
    os.ftruncate(fd, size)


def rename(old: str, new: str) -> None:
    """Rename a file or a directory, replacing a file `new`."""
    os.rename(old, new)


def unlink(path: str) -> None:
    """Remove a file, also if it is read-only."""
    os.unlink(path)


def sync(fd: int) -> None:
    """Make the content of a file durable. It must be open for writing."""
    # fdatasync is enough: it also syncs the size of a file that has grown.
    _sync(fd, getattr(os, "fdatasync", os.fsync))


def sync_directory(path: str) -> None:
    """Make the names in a directory durable."""
    fd = os.open(path, os.O_RDONLY)
    try:
        # EBADF comes from those that sync only what is open for writing.
        with requiring(NO_DIRECTORY_SYNC, errno.EBADF):
            _sync(fd, os.fsync)
    finally:
        os.close(fd)


def can_sync_file_system(path: str) -> bool:
    """Return True if `sync_file_system` is as safe for `path` as a sync of every file."""
    from . import syncfs  # only a large stop needs it

    return syncfs.is_reliable(path)


def sync_file_system(fd: int) -> None:
    """Sync the file system of `fd`. Raises OSError if any write failed since `fd` was opened."""
    from . import syncfs

    syncfs.sync(fd)


def is_resident(fd: int, position: int, size: int) -> bool:
    """Return False if a sample of the range's pages shows that it is not all in the page cache."""
    if (read := nowait.reader()) is None:
        return True
    probe = bytearray(1)
    last = position + size - 1
    for at in (*range(position, last, _PROBE_BYTES), last):
        try:
            read(fd, probe, at)
        except BlockingIOError:
            return False
        except OSError:
            return True  # a file system that cannot tell
    return True


def read_resident(fd: int, position: int, size: int) -> bytes | bytearray | None:
    """Read the whole range, or return None if the system says that this would wait for the disk."""
    if (read := nowait.reader()) is None:
        content = os.pread(fd, size, position)
        return content if len(content) == size else None
    chunk = bytearray(size)
    try:
        got = read(fd, chunk, position)
    except OSError:
        return None  # it would wait, or cannot tell
    return chunk if got == size else None


def prefetch(fd: int, position: int, size: int) -> None:
    """Start reading the range into the page cache, if the system can, without waiting."""
    if size > 0 and hasattr(os, "posix_fadvise"):  # size 0 would mean the whole file
        os.posix_fadvise(fd, position, size, os.POSIX_FADV_WILLNEED)


def warm(fd: int, position: int, size: int) -> None:
    """Read the range into the page cache."""
    end = position + size
    if hasattr(os, "posix_fadvise"):
        # Request every window first, then read one byte of each to wait for it without copying.
        windows = range(position, end, _PROBE_BYTES)
        for at in windows:
            os.posix_fadvise(fd, at, min(_PROBE_BYTES, end - at), os.POSIX_FADV_WILLNEED)
        for at in windows:
            os.pread(fd, 1, min(at + _PROBE_BYTES, end) - 1)
        return
    # The data is discarded, so reuse one buffer.
    buffer = memoryview(bytearray(min(_PROBE_BYTES, size)))
    while position < end:
        whole, rest = divmod(end - position, len(buffer))
        buffers = [buffer] * min(whole, _BUFFERS_MAX) or [buffer[:rest]]
        got = os.preadv(fd, buffers, position)
        if not got:
            return
        position += got


def space(directory: str) -> tuple[int, int]:
    """Return the total and usable bytes of a directory's volume."""
    volume = os.statvfs(directory)
    return volume.f_blocks * volume.f_frsize, volume.f_bavail * volume.f_frsize


def lacks_inodes(directory: str) -> bool:
    """Return True if a directory's file system cannot hold another file."""
    volume = os.statvfs(directory)
    return bool(volume.f_files and not volume.f_favail)  # some file systems count no inodes


@requiring(NO_LOCKS, errno.ENOLCK)
def lock_for_descriptor(fd: int) -> bool:
    """Lock a file until `fd` is closed. Return False if it is locked already.

    The lock excludes both a second broker in this process and Apache Kafka, whose FileChannel.lock
    is a POSIX record lock. On Linux only an open file description lock does both. On macOS and the
    BSDs flock does, because there it conflicts with record locks.
    """
    try:
        if sys.platform == "linux" and hasattr(fcntl, "F_OFD_SETLK"):
            fcntl.fcntl(fd, fcntl.F_OFD_SETLK, _whole_file())
        else:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError, PermissionError:
        return False
    return True


@requiring(NO_LOCKS, errno.ENOLCK)
def lock_for_process(fd: int) -> bool:
    """Take a lock that `locking_process` can name. Return False if another process has one.

    Forks do not inherit the lock. It may end when this process closes any descriptor of the file.
    """
    try:
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError, PermissionError:
        return False
    return True


@requiring(NO_LOCKS, errno.ENOLCK)
def locking_process(fd: int) -> int | None:
    """Return the id of the other process that has locked the file, or None.

    The id is not positive if the system cannot name the process, as for one in another container.
    """
    found = fcntl.fcntl(fd, fcntl.F_GETLK, _whole_file())
    if sys.platform == "linux":
        kind, _, _, _, pid = _LINUX_FLOCK.unpack(found)
    else:
        _, _, pid, kind, _ = _BSD_FLOCK.unpack(found)
    return None if kind == fcntl.F_UNLCK else int(pid)


def hold_directory(path: str) -> int | None:
    """Mark a directory as in use, until the returned descriptor and its copies are closed.

    Returns None if `take_abandoned_directory` was first, or the directory is gone.
    """
    try:
        fd = _open_directory(path)
    except FileNotFoundError:
        return None
    try:
        fcntl.flock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
        is_ours = os.path.isdir(path)
    except OSError as error:
        # On a file system without locks, nobody can lock and remove it either.
        is_ours = not isinstance(error, BlockingIOError)
    if is_ours:
        return fd
    os.close(fd)
    return None


def take_abandoned_directory(path: str) -> int:
    """Keep others from holding a directory, until the returned descriptor is closed.

    Raises OSError if it is held, is a link, or belongs to another user.
    """
    fd = _open_directory(path)
    try:
        if os.fstat(fd).st_uid != os.geteuid():
            raise PermissionError(errno.EPERM, "it belongs to another user", path)
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        os.close(fd)
        raise
    return fd


def why_not_private(fd: int, path: str) -> str | None:
    """Return a sentence if another user owns the open file or has access to it, else None."""
    status = os.fstat(fd)
    if status.st_uid != os.geteuid():
        return f"{path} belongs to another user."
    if status.st_mode & 0o077:
        return f"Other users have access to {path}. Use chmod 600 on it."
    return None


def is_shared(directory: str) -> bool:
    """Return True if another user owns a directory, or all can write to it."""
    status = os.stat(directory)
    return status.st_uid not in (0, os.geteuid()) or bool(status.st_mode & stat.S_IWOTH)


def default_temporary_root(environment: Mapping[str, str]) -> str:
    """Return the directory for temporary files if TMPDIR, TEMP and TMP name none."""
    return "/tmp"


@contextmanager
def scratch_file() -> Iterator[str]:
    """Provide the path of an empty file, which a library of this process can open in the block."""
    # A file in memory also works in a container whose file systems are read-only.
    if hasattr(os, "memfd_create") and os.path.isdir("/proc/self/fd"):
        with open(os.memfd_create("kbroker-scratch"), "rb") as memory:
            yield f"/proc/self/fd/{memory.fileno()}"
    else:
        import tempfile

        with tempfile.NamedTemporaryFile(prefix="kbroker-scratch-") as file:
            yield file.name


def _sync(fd: int, plain_sync: Callable[[int], None]) -> None:
    if hasattr(fcntl, "F_FULLFSYNC"):
        drive_cache.sync(fd)
    else:
        plain_sync(fd)


def _open_directory(path: str) -> int:
    return os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)


def _whole_file() -> bytes:
    if sys.platform == "linux":
        return _LINUX_FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
    return _BSD_FLOCK.pack(0, 0, 0, fcntl.F_WRLCK, os.SEEK_SET)
