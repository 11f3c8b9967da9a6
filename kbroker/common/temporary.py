"""Temporary directories that the next start removes if their owner was killed.

The owner and its forks, or the processes that adopt it, hold a lock on the directory. The system
releases it when the last of them has ended. Unlike a process id, that is also reliable between
containers that share /tmp.
"""

import errno
import os
import re
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from kbroker.system import files

if TYPE_CHECKING:
    from collections.abc import Mapping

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
            try:
                fd = files.hold_directory(self.path)
            except OSError:
                os.rmdir(self.path)
                raise
            if fd is not None:  # else another start has taken it for an abandoned one
                self._fd = fd
                return
        raise OSError(errno.EBUSY, "other processes keep removing it", self.path)

    @classmethod
    def adopt(cls, path: str) -> TemporaryDirectory:
        """Take a share of a directory that another process still holds. Raises OSError."""
        fd = files.hold_directory(path)
        if fd is None:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)
        adopted = cls.__new__(cls)
        adopted.path, adopted._fd = path, fd
        return adopted

    def remove(self) -> None:
        self.release()  # first, because Windows cannot remove a directory that is held
        files.remove_tree(self.path)

    def release(self) -> None:
        """Give up this process's share of the lock."""
        os.close(self._fd)


def temporary_root(environment: Mapping[str, str]) -> str:
    """Return the temporary directory, without the 10 ms that importing tempfile costs."""
    found = (environment.get(name) for name in ("TMPDIR", "TEMP", "TMP"))
    root = next(filter(None, found), None) or files.default_temporary_root(environment)
    return root.rstrip("/" + os.sep)


def remove_if_abandoned(path: str) -> None:
    """Remove `path` if it is a temporary directory that no process uses."""
    if _NAME.fullmatch(os.path.basename(path)):
        with suppress(OSError):  # it is in use, another user's, or removed already
            fd = files.take_abandoned_directory(path)
            try:
                if not _has_broker(path):
                    files.remove_tree(path)
            finally:
                os.close(fd)


def _remove_abandoned(root: str) -> None:
    try:
        names = os.listdir(root or "/")
    except OSError:  # creating a directory in it will report the error, or work nevertheless
        return
    for name in filter(_NAME.fullmatch, names):
        remove_if_abandoned(f"{root}/{name}")


def _has_broker(path: str) -> bool:
    """Return True if a broker has locked a log directory in `path`, as one started by hand does."""
    from kbroker.storage.disk.interface import LOCK_FILE_NAME

    for folder, _, names in os.walk(files.native_path(path)):
        if LOCK_FILE_NAME in names:
            with open(os.path.join(folder, LOCK_FILE_NAME), "r+b") as file:
                if not files.lock_for_descriptor(file.fileno()):
                    return True
    return False
