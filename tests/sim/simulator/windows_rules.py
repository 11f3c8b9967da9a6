"""Windows' rules for open files, and a virus scanner, for the simulated disk.

These are the strictest rules, those for files that were opened without FILE_SHARE_DELETE: an open
file cannot be renamed, replaced or removed, and neither can a directory above it. The scanner now
and then holds a file just when it is needed, and then it cannot be opened or truncated either.
The locks of a process that has ended are released late.
"""

import errno
from collections import Counter
from copy import copy
from random import Random
from weakref import WeakSet

from kbroker.storage.disk.interface import disk_error
from kbroker.storage.errors import LogDirLocked

SCANNED = 0.02  # of the calls
SCAN_S = (0.001, 0.001, 0.005, 0.02, 0.2)
UNLOCK_S = 0.3
_DISTURBED = ("open", "rename", "unlink", "rmdir", "truncate", "utime")
ACCESS_DENIED, SHARING_VIOLATION, DIR_NOT_EMPTY = 5, 32, 145


class WindowsRules:
    """A layer over the `PosixDisk` that follows it among a class's bases."""

    def __init__(self, rng, **options):
        super().__init__(rng, **options)
        self.scanned = SCANNED
        self.refusals = Counter()  # by "open" and "scanner"
        self._scanner = Random(copy(rng).random())
        self._held_s = {}  # by path, for how much longer
        self._locked_s = {}  # likewise
        self._open_files = WeakSet()

    def hold(self, path, seconds):
        """Let the scanner hold a file, until the disk's user has waited this long."""
        self._held_s[path] = seconds

    def waited(self, seconds):
        self._held_s, self._locked_s = (
            {path: s - seconds for path, s in each.items() if s > seconds}
            for each in (self._held_s, self._locked_s)
        )

    def process_ended(self):
        self._locked_s |= dict.fromkeys(self.locked, UNLOCK_S)
        super().process_ended()

    def lock(self, path):
        if path in self._locked_s:
            raise LogDirLocked(path)
        return super().lock(path)

    def open(self, path, *, create=False):
        file = super().open(path, create=create)
        self._open_files.add(file)
        return file

    def map(self, path, size):
        raise AssertionError(f"{path} is mapped, so nobody could rename, remove or truncate it")

    def rename(self, old, new):
        if self.exists(old):
            self._check_closed(new)
            self._check_scanner(new)
        super().rename(old, new)

    def call(self, operation, path, part=None):
        if operation in ("rename", "unlink"):
            self._check_closed(path)
        if operation == "rmdir" and self.names(path):
            raise _refusal(path, DIR_NOT_EMPTY)
        if operation in _DISTURBED and self.exists(path):
            if self._scanner.random() < self.scanned:
                self._held_s.setdefault(path, self._scanner.choice(SCAN_S))
            self._check_scanner(path)
        super().call(operation, path, part)

    def _check_closed(self, path):
        node = self._find(path)
        inodes = [] if node is None else node.inodes()
        if any(file.is_open and file.inode in inodes for file in list(self._open_files)):
            self.refusals["open"] += 1
            raise _refusal(path, ACCESS_DENIED if self.is_dir(path) else SHARING_VIOLATION)

    def _check_scanner(self, path):
        if any(f"{held}/".startswith(f"{path}/") for held in self._held_s):
            self.refusals["scanner"] += 1
            raise _refusal(path, SHARING_VIOLATION)


def _refusal(path, code):
    error = OSError(errno.EACCES, "The file is being used by another process")
    error.winerror = code
    return disk_error(path, error)
