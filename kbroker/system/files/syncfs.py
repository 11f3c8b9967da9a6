"""Linux's syncfs(2), and where it is as safe as an fsync of every file."""

import os
import re
import sys
from typing import Final

assert sys.platform != "win32"

# Linux 5.8 began to report failed writes of data, and 5.17 those of the file system's journal.
_KERNEL_MIN: Final = (5, 17)
# ext4, XFS and Btrfs, from statfs(2). FUSE, network and overlay file systems may not pass on the
# sync or its errors.
_TRUSTED_TYPES: Final = (0xEF53, 0x58465342, 0x9123683E)
_STATFS_WORDS: Final = 64  # more than any struct statfs, whose first word is the type


def is_reliable(path: str) -> bool:
    """Return True if `sync` is known to be durable and to report errors for `path`."""
    system = os.uname()
    version = tuple(int(number) for number in re.findall(r"\d+", system.release)[:2])
    if system.sysname != "Linux" or version < _KERNEL_MIN:
        return False
    try:
        import ctypes
    except ImportError:  # Python can be built without it
        return False
    words = (ctypes.c_ulong * _STATFS_WORDS)()
    return ctypes.CDLL(None).statfs(os.fsencode(path), words) == 0 and words[0] in _TRUSTED_TYPES


def sync(fd: int) -> None:
    """Sync the file system of `fd`. Raises OSError if any write failed since `fd` was opened."""
    import ctypes

    if ctypes.CDLL(None, use_errno=True).syncfs(fd):
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    # ext4 without a journal writes its last metadata after it has flushed the drive's cache.
    os.fsync(fd)
