"""Empties a drive's cache on macOS, once for all threads that wait for that.

There `fsync` only hands a file to the drive. `F_FULLFSYNC` takes many milliseconds, and by fcntl(2)
it also makes everything durable that was handed to the same device before it.
"""

import fcntl
import os
import sys
import threading
from typing import Final

from .errors import UNSUPPORTED

assert sys.platform != "win32"


class _Drive:
    """Counts the flushes of one device's cache. At most one runs at a time."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._begun = self._ended = 0
        self._failure: OSError | None = None  # the latest

    def sync(self, fd: int) -> None:
        earlier_failure = self._failure
        os.fsync(fd)
        with self._changed:
            needed = self._begun + 1  # one that is running may have begun before the fsync
            self._changed.wait_for(lambda: self._ended >= needed or self._ended == self._begun)
            is_first = self._begun < needed
            self._begun += is_first
        if is_first:
            self._flush(fd)
        # A flush that failed may have lost this file's data, even if the next one succeeded.
        if (failure := self._failure) is not None and failure is not earlier_failure:
            raise OSError(failure.errno, failure.strerror)

    def _flush(self, fd: int) -> None:
        try:
            fcntl.fcntl(fd, getattr(fcntl, "F_FULLFSYNC"))  # noqa: B009
        except OSError as error:
            if error.errno not in UNSUPPORTED:  # on such a file system, fsync is all there is
                self._failure = OSError(error.errno, error.strerror)
        finally:
            with self._changed:
                self._ended += 1
                self._changed.notify_all()


_drives: Final[dict[int, _Drive]] = {}  # by device number; all brokers of a process share them


def sync(fd: int) -> None:
    """Make a file or a directory durable. Raises OSError on failure."""
    _drives.setdefault(os.fstat(fd).st_dev, _Drive()).sync(fd)
