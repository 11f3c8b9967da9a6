"""Writes and reads files that hold a secret or grant control, and so belong to one user alone."""

import os
import stat
from contextlib import suppress
from typing import TYPE_CHECKING, BinaryIO

from kbroker.system import files

if TYPE_CHECKING:
    from collections.abc import Callable


class NotPrivate(Exception):
    """Another user could have read or written a file. `str(error)` is a sentence."""


def write_private(
    path: str, content: bytes, publish: Callable[[str, str], None] = files.replace
) -> None:
    """Write a file atomically, private from its creation. Raises OSError.

    With `os.link` as `publish`, an existing file stays and FileExistsError is raised.
    """
    temporary = os.path.join(os.path.dirname(path), f".{os.urandom(8).hex()}")
    descriptor = files.open_descriptor(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with open(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(descriptor)
        publish(temporary, path)
    finally:
        with suppress(FileNotFoundError):
            files.remove(temporary)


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
    descriptor = files.open_descriptor(path, os.O_RDONLY | files.O_NONBLOCK)
    try:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            raise NotPrivate(f"{path} is not a regular file.")
        if (problem := files.why_not_private(descriptor, path)) is not None:
            raise NotPrivate(problem)
    except NotPrivate, OSError:
        os.close(descriptor)
        raise
    return open(descriptor, "rb")
