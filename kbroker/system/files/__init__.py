"""Files: descriptors, syncs, locks, the page cache and access rights.

`posix.py` documents each function, and `windows.py` says where it differs. All raise OSError on
failure. Pass the path of a broker's data through `native_path` before a call of the standard
library: on Windows it may be too long for that call, or be taken for the name of a device.
"""

import os
import sys
from contextlib import suppress
from functools import partial

from .errors import is_held, outwait

if sys.platform == "win32":
    from . import windows as _system
else:
    from . import posix as _system

MOVES_OPEN_FILES = _system.MOVES_OPEN_FILES
O_NOFOLLOW = _system.O_NOFOLLOW
O_NONBLOCK = _system.O_NONBLOCK
UNLOCKS_LATE = _system.UNLOCKS_LATE

PRIVATE_DIRECTORY = 0o700  # the one mode that `os.mkdir` also applies on Windows

native_path = _system.native_path
open_descriptor = _system.open_descriptor
read_at = _system.read_at
write_at = _system.write_at
resize = _system.resize
rename = _system.rename
unlink = _system.unlink

sync = _system.sync
sync_directory = _system.sync_directory
can_sync_file_system = _system.can_sync_file_system
sync_file_system = _system.sync_file_system

is_resident = _system.is_resident
read_resident = _system.read_resident
prefetch = _system.prefetch
warm = _system.warm

space = _system.space
lacks_inodes = _system.lacks_inodes

lock_for_descriptor = _system.lock_for_descriptor
lock_for_process = _system.lock_for_process
locking_process = _system.locking_process
hold_directory = _system.hold_directory
take_abandoned_directory = _system.take_abandoned_directory

why_not_private = _system.why_not_private
is_shared = _system.is_shared

default_temporary_root = _system.default_temporary_root
scratch_file = _system.scratch_file


def make_directory(path: str, mode: int = 0o777) -> None:
    """Create a directory with `mode`, and its missing parents. Existing ones stay as they are.

    Only the umask limits the parents, since the directory may be given to another user later.
    """
    os.makedirs(native_path(path), mode, exist_ok=True)


def replace(old: str, new: str) -> None:
    """Rename a file over another one, and wait briefly if another program holds either."""
    outwait(partial(rename, old, new), is_held)


def remove(path: str) -> None:
    """Remove a file, and wait briefly if another program holds it."""
    outwait(partial(unlink, path), is_held)


def remove_tree(path: str) -> None:
    """Remove as much of a directory as possible. Raises no error."""
    import shutil  # a start does not need it

    native = native_path(path)
    with suppress(OSError):
        outwait(partial(shutil.rmtree, native), is_held)
        return
    shutil.rmtree(native, ignore_errors=True)
