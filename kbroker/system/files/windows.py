"""Files on Windows. `posix.py` has the contract of each function."""

import bisect
import errno
import msvcrt
import os
import stat
import sys
import threading
import time
from collections import defaultdict
from contextlib import ContextDecorator, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import ntsecuritycon as rights
import pywintypes
import win32con
import win32file
import winerror

from .errors import NO_DIRECTORY_SYNC, NO_LOCKS, outwait, requiring
from .windows_access import access_of, private_attributes
from .windows_paths import native_path as native_path

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from _typeshed import ReadableBuffer

assert sys.platform == "win32"

MOVES_OPEN_FILES: bool = False
O_NOFOLLOW: Final = 0  # only privileged users can create a link to a file
O_NONBLOCK: Final = 0  # a directory cannot contain a pipe
# LockFileEx: when an owner ends, the time until its locks do depends on available resources.
UNLOCKS_LATE: bool = True

_READ: Final = rights.FILE_GENERIC_READ
_WRITE: Final = rights.FILE_GENERIC_WRITE | rights.FILE_READ_ATTRIBUTES  # the latter for `os.fstat`
_SHARE_READ_WRITE: Final = win32con.FILE_SHARE_READ | win32con.FILE_SHARE_WRITE
_SHARE_ALL: Final = _SHARE_READ_WRITE | win32con.FILE_SHARE_DELETE

_READ_BYTES_MAX: Final = 1 << 20
# A lock keeps others from reading its bytes, so it lies behind all content. Apache Kafka's lock
# covers every position.
_LOCK_POSITION: Final = 1 << 40
_PIDS: Final = range(1 << 31)
_LOCK_ATTEMPTS_MAX: Final = 5
_LOCK_PAUSE_S: Final = 0.01

# By descriptor, of which there are at most 8,192: a seek and its read or write belong together.
_positions: defaultdict[int, threading.Lock] = defaultdict(threading.Lock)


class _OsErrors(ContextDecorator):
    """Converts the errors of pywin32 to OSError.

    A generator would form a cycle with the error, which keeps all callers' files open.
    """

    def __init__(self, path: str | None = None) -> None:
        self._path = path

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, pywintypes.error):
            raise OSError(None, error.strerror.rstrip("."), self._path, error.winerror) from error


def open_descriptor(path: str, flags: int, mode: int = 0o644) -> int:
    """Open a file that others may read, write, rename and remove meanwhile."""
    access = _WRITE if flags & os.O_WRONLY else _READ | _WRITE if flags & os.O_RDWR else _READ
    if flags & os.O_APPEND:
        # The system then appends, also for a process that inherits the handle.
        access &= ~rights.FILE_WRITE_DATA
    disposition, attributes = win32con.OPEN_EXISTING, None
    if flags & os.O_CREAT:
        disposition = win32con.CREATE_NEW if flags & os.O_EXCL else win32con.OPEN_ALWAYS
        attributes = None if mode & 0o077 else private_attributes()
    fd = _open(path, access, _SHARE_ALL, disposition, win32con.FILE_ATTRIBUTE_NORMAL, attributes)
    if flags & os.O_TRUNC:
        try:
            resize(fd, 0)
        except OSError:
            os.close(fd)
            raise
    return fd


def read_at(fd: int, size: int, position: int) -> bytes:
    with _positions[fd]:
        os.lseek(fd, position, os.SEEK_SET)
        return os.read(fd, size)


def write_at(fd: int, chunk: ReadableBuffer, position: int) -> int:
    with _positions[fd]:
        os.lseek(fd, position, os.SEEK_SET)
        return os.write(fd, chunk)


@_OsErrors()
def resize(fd: int, size: int) -> None:
    # `os.ftruncate` would write the zeros, and would not tell that the file is mapped.
    handle = msvcrt.get_osfhandle(fd)
    win32file.SetFileInformationByHandle(handle, win32file.FileEndOfFileInfo, size)


def rename(old: str, new: str) -> None:
    old, new = native_path(old), native_path(new)
    # `os.replace` passes MOVEFILE_REPLACE_EXISTING, which is documented only for files.
    (os.rename if os.path.isdir(old) else os.replace)(old, new)


def unlink(path: str) -> None:
    path = native_path(path)
    try:
        os.unlink(path)
    except PermissionError:
        if os.lstat(path).st_mode & stat.S_IWRITE:
            raise
        os.chmod(path, stat.S_IWRITE)  # Apache Kafka makes its snapshots read-only
        os.unlink(path)


@_OsErrors()
def sync(fd: int) -> None:
    win32file.FlushFileBuffers(msvcrt.get_osfhandle(fd))  # `os.fsync` calls every failure EBADF


def sync_directory(path: str) -> None:
    # A backup may read the directory without sharing it. ACCESS_DENIED is not worth a wait, since
    # each first start meets it on the way to the root.
    fd = outwait(partial(_open_for_sync, path), _is_unshared)
    try:
        with requiring(NO_DIRECTORY_SYNC):
            sync(fd)
    finally:
        os.close(fd)


def can_sync_file_system(path: str) -> bool:
    return False  # only administrators can flush a volume


def sync_file_system(fd: int) -> None:
    raise OSError(errno.ENOTSUP, os.strerror(errno.ENOTSUP))


def is_resident(fd: int, position: int, size: int) -> bool:
    return True  # Windows cannot tell


def read_resident(fd: int, position: int, size: int) -> bytes | bytearray | None:
    chunk = read_at(fd, size, position)
    return chunk if len(chunk) == size else None


def prefetch(fd: int, position: int, size: int) -> None:
    """Do nothing: Windows has no such hint for a range."""


def warm(fd: int, position: int, size: int) -> None:
    end = position + size
    for at in range(position, end, _READ_BYTES_MAX):
        read_at(fd, min(_READ_BYTES_MAX, end - at), at)


@_OsErrors()
def space(directory: str) -> tuple[int, int]:
    # Unlike `shutil.disk_usage`, this respects the user's quota. A share needs the backslash.
    usable, total, _ = win32file.GetDiskFreeSpaceEx(native_path(directory).rstrip("\\") + "\\")
    return total, usable


def lacks_inodes(directory: str) -> bool:
    return False


def lock_for_descriptor(fd: int) -> bool:
    return _lock(fd, _LOCK_POSITION, 1, win32con.LOCKFILE_EXCLUSIVE_LOCK)


def lock_for_process(fd: int) -> bool:
    """Lock as many bytes as the process's id says, since Windows does not name a lock's owner."""
    for _ in range(_LOCK_ATTEMPTS_MAX):
        if _lock(fd, _LOCK_POSITION, os.getpid(), win32con.LOCKFILE_EXCLUSIVE_LOCK):
            return True
        if _is_locked(fd, 0):
            return False
        time.sleep(_LOCK_PAUSE_S)  # it was only a test by `locking_process`
    return False


def locking_process(fd: int) -> int | None:
    for _ in range(_LOCK_ATTEMPTS_MAX):
        if not _is_locked(fd, 0):
            return None
        pid = bisect.bisect_left(_PIDS, True, key=lambda at: not _is_locked(fd, at))
        # The owner may have changed during the search.
        if _is_locked(fd, pid - 1) and not _is_locked(fd, pid):
            return None if pid == os.getpid() else pid
    return 0


def hold_directory(path: str) -> int | None:
    """Open a directory for writing, which `take_abandoned_directory` refuses to share."""
    try:
        return _open_directory(path, _READ | rights.FILE_ADD_FILE, _SHARE_READ_WRITE)
    except OSError as error:
        if error.errno == errno.ENOENT or error.winerror == winerror.ERROR_SHARING_VIOLATION:
            return None
        raise


@_OsErrors()
def take_abandoned_directory(path: str) -> int:
    if os.lstat(native_path(path)).st_file_attributes & stat.FILE_ATTRIBUTE_REPARSE_POINT:
        raise NotADirectoryError(errno.ENOTDIR, "it is a link", path)
    # Not with the right to delete, since listing the directory may refuse to share that.
    fd = _open_directory(path, _READ, win32con.FILE_SHARE_READ | win32con.FILE_SHARE_DELETE)
    try:
        if not access_of(msvcrt.get_osfhandle(fd)).is_ours:
            raise PermissionError(errno.EPERM, "it belongs to another user", path)
    except BaseException:
        os.close(fd)
        raise
    return fd


@_OsErrors()
def why_not_private(fd: int, path: str) -> str | None:
    access = access_of(msvcrt.get_osfhandle(fd))
    if not access.is_ours:
        return f"{path} belongs to another user."
    if access.admits_others:
        return f"Other users have access to {path}. Remove them under Properties, Security."
    return None


@_OsErrors()
def is_shared(directory: str) -> bool:
    fd = _open_directory(directory, rights.READ_CONTROL, _SHARE_ALL)
    try:
        access = access_of(msvcrt.get_osfhandle(fd))
    finally:
        os.close(fd)
    return not access.is_ours or access.lets_all_write


def default_temporary_root(environment: Mapping[str, str]) -> str:
    import tempfile

    return tempfile.gettempdir()


@contextmanager
def scratch_file() -> Iterator[str]:
    import tempfile

    # A NamedTemporaryFile cannot be opened a second time.
    with tempfile.TemporaryDirectory(prefix="kbroker-scratch-", ignore_cleanup_errors=True) as made:
        path = os.path.join(made, "file")
        open(path, "xb").close()
        yield path


def _open_for_sync(directory: str) -> int:
    try:
        return _open_directory(directory, _WRITE, _SHARE_ALL)
    except PermissionError as error:
        if error.winerror != winerror.ERROR_ACCESS_DENIED:
            raise
    # Ordinary users may only add directories to C:\. NtFlushBuffersFile takes that right, which is
    # FILE_APPEND_DATA, for enough.
    return _open_directory(directory, rights.FILE_ADD_SUBDIRECTORY, _SHARE_ALL)


def _is_unshared(error: Exception) -> bool:
    return isinstance(error, OSError) and error.winerror == winerror.ERROR_SHARING_VIOLATION


def _open_directory(path: str, access: int, share: int) -> int:
    flags = win32con.FILE_FLAG_BACKUP_SEMANTICS
    return _open(path, access, share, win32con.OPEN_EXISTING, flags, None)


def _open(path: str, access: int, share: int, disposition: int, flags: int, attributes: Any) -> int:
    """Call CreateFile, which unlike `os.open` tells why it failed, and return a descriptor."""
    if "\0" in path:
        raise ValueError("embedded null character")  # as `os.open` does
    with _OsErrors(path):
        handle = win32file.CreateFile(
            native_path(path), access, share, attributes, disposition, flags, None
        )
    try:
        fd = msvcrt.open_osfhandle(int(handle), os.O_NOINHERIT)  # binary, without O_TEXT
    except OSError:
        handle.Close()
        raise
    handle.Detach()
    return fd


@requiring(NO_LOCKS)
@_OsErrors()
def _lock(fd: int, position: int, size: int, kind: int) -> bool:
    flags = kind | win32con.LOCKFILE_FAIL_IMMEDIATELY
    try:
        win32file.LockFileEx(msvcrt.get_osfhandle(fd), flags, size, 0, _at(position))
    except pywintypes.error as error:
        if error.winerror != winerror.ERROR_LOCK_VIOLATION:
            raise
        return False
    return True


@_OsErrors()
def _is_locked(fd: int, index: int) -> bool:
    """Test one byte with a shared lock, which other tests do not take for an owner's."""
    if not _lock(fd, _LOCK_POSITION + index, 1, 0):
        return True
    win32file.UnlockFileEx(msvcrt.get_osfhandle(fd), 1, 0, _at(_LOCK_POSITION + index))
    return False


def _at(position: int) -> Any:
    overlapped = pywintypes.OVERLAPPED()
    overlapped.OffsetHigh, overlapped.Offset = divmod(position, 1 << 32)
    return overlapped
