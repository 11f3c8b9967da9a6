"""Writes and reads files that hold a secret or grant control, and so belong to one user alone."""

from __future__ import annotations

import os
import stat
import tempfile
from contextlib import suppress
from typing import TYPE_CHECKING, BinaryIO

if TYPE_CHECKING:
    from collections.abc import Callable


class NotPrivate(Exception):
    """Another user could have read or written a file. `str(error)` is a sentence."""


def write_private(
    path: str, content: bytes, publish: Callable[[str, str], None] = os.replace
) -> None:
    """Write a file atomically, with mode 0600 from its creation. Raises OSError.

    With `os.link` as `publish`, an existing file stays and FileExistsError is raised.
    """
    descriptor, temporary = tempfile.mkstemp(prefix=".", dir=os.path.dirname(path))
    try:
        with open(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(descriptor)
        publish(temporary, path)
    finally:
        with suppress(FileNotFoundError):
            os.unlink(temporary)


def update_private(path: str, content: bytes) -> None:
    """Call `write_private` unless the file is private and has this content. Raises OSError.

    A restart on a full disk relies on not writing.
    """
    with suppress(OSError, NotPrivate), open_private(path) as file:
        if file.read() == content:
            return
    write_private(path, content)


def open_private(path: str) -> BinaryIO:
    """Open a file that only this user has access to. Raises NotPrivate or OSError."""
    # The open file is checked, since the path may change. Without O_NONBLOCK a pipe would block.
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    status = os.fstat(descriptor)
    if not stat.S_ISREG(status.st_mode):
        problem = f"{path} is not a regular file."
    elif status.st_uid != os.geteuid():
        problem = f"{path} belongs to another user."
    elif status.st_mode & 0o077:
        problem = f"Other users have access to {path}. Use chmod 600 on it."
    else:
        return open(descriptor, "rb")
    os.close(descriptor)
    raise NotPrivate(problem)


def is_shared(directory: str) -> bool:
    """Return True if another user owns a directory, or all can write to it. Raises OSError."""
    status = os.stat(directory)
    return status.st_uid not in (0, os.geteuid()) or bool(status.st_mode & stat.S_IWOTH)
