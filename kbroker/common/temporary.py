"""Temporary directories that the next start removes if their owner was killed.

The owner and its forks hold a lock on the directory. The system releases it when the last of them
has ended. Unlike a process id, that is also reliable between containers that share /tmp.
"""

from __future__ import annotations

import errno
import os
import re
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

if sys.platform != "win32":  # pytest imports this module on every system
    import fcntl

# Not the names of kbroker 0.3 and earlier, whose directories are in use without a lock.
_PREFIX: Final = "kbroker-tmp-"
_NAME: Final = re.compile(_PREFIX + "[0-9a-f]{12}")
_ATTEMPTS_MAX: Final = 10


class TemporaryDirectory:
    """A private directory at `path`, which is in use until `release` or `remove`."""

    def __init__(self, root: str) -> None:
        """Remove the abandoned directories in `root`, and create one. Raises OSError."""
        _remove_abandoned(root)
        for _ in range(_ATTEMPTS_MAX):
            self.path = f"{root}/{_PREFIX}{os.urandom(6).hex()}"
            os.mkdir(self.path, 0o700)
            if self._lock():
                return
        raise OSError(errno.EBUSY, "other processes keep removing it", self.path)

    def remove(self) -> None:
        _remove_tree(self.path)
        self.release()

    def release(self) -> None:
        """Give up this process's share of the lock."""
        os.close(self._fd)

    def _lock(self) -> bool:
        """Return False if another start has taken the new directory for an abandoned one."""
        try:
            self._fd = _open(self.path)
        except FileNotFoundError:
            return False
        except OSError:
            os.rmdir(self.path)
            raise
        try:
            fcntl.flock(self._fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
            is_ours = os.path.isdir(self.path)
        except OSError as error:
            # On a file system without locks, no other start can lock and remove it either.
            is_ours = not isinstance(error, BlockingIOError)
        if not is_ours:
            self.release()
        return is_ours


def temporary_root(environment: Mapping[str, str]) -> str:
    """Return the temporary directory, without the 10 ms that importing tempfile costs."""
    found = (environment.get(name) for name in ("TMPDIR", "TEMP", "TMP"))
    return next(filter(None, found), "/tmp").rstrip("/")


def _remove_abandoned(root: str) -> None:
    try:
        names = os.listdir(root or "/")
    except OSError:  # creating a directory in it will report the error, or work nevertheless
        return
    for name in filter(_NAME.fullmatch, names):
        path = f"{root}/{name}"
        with suppress(OSError):  # it is in use, another user's, or removed already
            fd = _open(path)
            try:
                if os.fstat(fd).st_uid == os.geteuid():
                    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    if not _has_broker(path):
                        _remove_tree(path)
            finally:
                os.close(fd)


def _has_broker(path: str) -> bool:
    """Return True if a broker has locked a log directory in `path`, as one started by hand does."""
    from kbroker.storage.disk import LOCK_FILE_NAME
    from kbroker.storage.file_locks import lock_for_descriptor

    for folder, _, files in os.walk(path):
        if LOCK_FILE_NAME in files:
            with open(f"{folder}/{LOCK_FILE_NAME}", "r+b") as file:
                if not lock_for_descriptor(file.fileno()):
                    return True
    return False


def _open(path: str) -> int:
    return os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)


def _remove_tree(path: str) -> None:
    import shutil  # a start does not need it

    shutil.rmtree(path, ignore_errors=True)
