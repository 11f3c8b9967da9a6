"""DIR/kbroker.pid, by which `kbroker stop` finds the broker or cluster that runs in a directory.

The process keeps the file locked, and others ask the system who holds the lock. The number in the
file is only for people: after a crash it may belong to an unrelated process.
"""

import errno
import logging
import os
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.storage.disk.reserved_space import RESERVE_FILE
from kbroker.storage.errors import LogDirLocked
from kbroker.storage.log_dir.directory_contents import PID_FILE_NAME
from kbroker.system import files
from kbroker.system.files.errors import is_held, outwait

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


_ATTEMPTS_MAX: Final = 3


class _InUse(UserError):
    """Another process has the lock."""


@contextmanager
def hold_pid_file(directory: str) -> Iterator[None]:
    """Mark this process as the owner of a directory. Raises UserError if it has an owner.

    The process must not open the file again, since closing it would release the lock.
    """
    path = f"{directory}/{PID_FILE_NAME}"
    pid = os.getpid()
    try:
        fd = _outwait_owner(partial(_open_locked, path))
    except OSError as error:
        raise UserError(f"{path}: {error.strerror}.") from error
    try:
        files.resize(fd, 0)
        os.write(fd, f"{pid}\n".encode())
    except OSError as error:
        # The lock is enough, and a broker must start on a full disk to delete records from it.
        logging.getLogger("kbroker").warning("cannot write %s: %s", path, error.strerror)
    try:
        yield
    finally:
        if os.getpid() == pid:  # the forked nodes of a cluster pass through here too
            with suppress(OSError):  # a leftover file is harmless once it is unlocked
                os.unlink(path)
        os.close(fd)


def owner_of(directory: str) -> int | None:
    """Return the id of the process that runs in a directory, or None if there is none.

    Raises UserError if the file cannot be read, or the process cannot be named from here.
    """
    path = f"{directory}/{PID_FILE_NAME}"
    try:
        with open(_open(path, os.O_RDONLY), "rb") as file:
            pid = files.locking_process(file.fileno())
    except FileNotFoundError, NotADirectoryError:
        return None
    except OSError as error:
        raise UserError(f"Cannot read {path}: {error.strerror}.") from error
    if pid is not None and pid <= 0:
        raise UserError(f"{directory} is in use by a process of another container or machine.")
    return pid


def check_unowned(directory: str) -> None:
    """Raise UserError if a process runs in a directory."""

    def check() -> None:
        if (owner := owner_of(directory)) is not None:
            raise _InUse(f"{directory} is in use by process {owner}. kbroker stop ends it.")

    _outwait_owner(check)


def create_in_data(path: str, flags: int) -> int:
    """Open or create a file in the directory of a broker or cluster. Raises OSError.

    If no inode is free, it takes one that a log directory has reserved for a start.
    """
    try:
        return _open(path, flags | os.O_CREAT)
    except OSError as error:
        if error.errno != errno.ENOSPC or not _free_reserved_inode(os.path.dirname(path)):
            raise
    return _open(path, flags | os.O_CREAT)


def _outwait_owner[T](call: Callable[[], T]) -> T:
    """Repeat a call that finds the lock taken, on a system where its owner may have ended."""
    return outwait(call, lambda error: files.UNLOCKS_LATE and isinstance(error, _InUse))


def _open(path: str, flags: int) -> int:
    # On Windows, a file that its owner has removed may refuse to open until all have closed it.
    return outwait(partial(files.open_descriptor, path, flags), is_held)


def _free_reserved_inode(directory: str) -> bool:
    """Delete the last empty file of the fullest reserve. Return False if there is none."""
    from glob import glob

    found = [
        name
        for place in ("", "node*/data/")
        for name in glob(f"{place}{RESERVE_FILE}.[0-9]", root_dir=directory)
    ]
    if found:
        os.unlink(os.path.join(directory, max(found, key=os.path.basename)))
    return bool(found)


def _open_locked(path: str) -> int:
    """Return a descriptor of the locked file. Raises _InUse and OSError."""
    for _ in range(_ATTEMPTS_MAX):
        fd = create_in_data(path, os.O_RDWR | files.O_NOFOLLOW)
        # The previous owner may have removed the file since it was opened.
        if files.lock_for_process(fd) and os.fstat(fd).st_nlink:
            return fd
        os.close(fd)
    raise _InUse(f"{LogDirLocked(path.rpartition('/')[0])}.")
