"""Locks on whole files. The calls and the layout of `struct flock` differ between systems."""

from __future__ import annotations

import errno
import os
import struct
import sys
from typing import Final

from .disk import requiring

if sys.platform != "win32":  # commands that also work on Windows import this module
    import fcntl

_LINUX_FLOCK: Final = struct.Struct("hhqqi0q")  # type, whence, start, length, pid
_BSD_FLOCK: Final = struct.Struct("qqihh8x")  # start, length, pid, type, whence; FreeBSD has more
_NO_LOCKS: Final = "has no file locks, so two brokers could write the same files"


@requiring(_NO_LOCKS, errno.ENOLCK)
def lock_for_descriptor(fd: int) -> bool:
    """Lock a file until `fd` is closed. Return False if it is locked already. Raises OSError.

    The lock excludes both a second broker in this process and Apache Kafka, whose FileChannel.lock
    is a POSIX record lock. On Linux only an open file description lock does both. On macOS and the
    BSDs flock does, because there it conflicts with record locks.
    """
    try:
        if sys.platform == "linux" and hasattr(fcntl, "F_OFD_SETLK"):
            fcntl.fcntl(fd, fcntl.F_OFD_SETLK, _whole_file())
        else:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except (BlockingIOError, PermissionError):
        return False
    return True


@requiring(_NO_LOCKS, errno.ENOLCK)
def lock_for_process(fd: int) -> bool:
    """Take a POSIX record lock. Return False if another process has one. Raises OSError.

    Forks do not inherit the lock. It ends when this process closes any descriptor of the file.
    """
    try:
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except (BlockingIOError, PermissionError):
        return False
    return True


@requiring(_NO_LOCKS, errno.ENOLCK)
def locking_process(fd: int) -> int | None:
    """Return the id of the other process that has locked the file, or None. Raises OSError.

    The id is not positive if the system cannot name the process, as for one in another container.
    """
    found = fcntl.fcntl(fd, fcntl.F_GETLK, _whole_file())
    if sys.platform == "linux":
        kind, _, _, _, pid = _LINUX_FLOCK.unpack(found)
    else:
        _, _, pid, kind, _ = _BSD_FLOCK.unpack(found)
    return None if kind == fcntl.F_UNLCK else int(pid)


def _whole_file() -> bytes:
    if sys.platform == "linux":
        return _LINUX_FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
    return _BSD_FLOCK.pack(0, 0, 0, fcntl.F_WRLCK, os.SEEK_SET)
