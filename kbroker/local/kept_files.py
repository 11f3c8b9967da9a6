"""Limits and announces the files of failed tests. All calls block.

A file is first written under a hidden name. It gets its real one when the test is known to have
failed, which may be after the end of its broker.
"""

import os
import shutil
from contextlib import suppress
from typing import Final

from kbroker.system import commands

from .interpreter import kbroker_command

SUFFIX: Final = ".kbroker"
KEPT_MAX: Final = 20  # files in a directory
NOT_KEPT: Final = "The data was not kept."
_PENDING: Final = ".pending"


def pending_path(directory: str, name: str) -> str:
    return os.path.join(directory, f".{name}{_PENDING}")


def signature(name: str) -> bytes:
    """Return the last bytes of a file that kbroker has written under this name."""
    return b"kept by kbroker as " + os.fsencode(name)


def publish(pending: str, run_began_s: float) -> str:
    """Give a file its name. Return a line with the command that opens it, or with the error."""
    directory, name = os.path.split(pending)
    path = os.path.join(directory, name[1:].removesuffix(_PENDING))
    try:
        for each in files_to_replace(directory, run_began_s):
            discard(each)
        os.rename(pending, path)
    except OSError as error:
        discard(pending)
        return f"{NOT_KEPT} {error}"
    program = ["kbroker"] if shutil.which("kbroker") else kbroker_command()
    return f"The data is kept. Open it with: {commands.join([*program, 'open', path])}"


def discard(path: str) -> None:
    with suppress(FileNotFoundError, PermissionError):  # another test's doing, or another user's
        os.unlink(path)


def files_to_replace(directory: str, run_began_s: float) -> list[str]:
    """Return the oldest files that must go for a new one. Raises OSError if this run wrote any."""
    own = []
    for entry in list(os.scandir(directory)) if os.path.isdir(directory) else ():
        with suppress(OSError):  # it is another user's, or another test has just deleted it
            if _is_own(entry):
                own.append((entry.stat().st_mtime, entry.path))
    oldest = sorted(own, reverse=True)[KEPT_MAX - 1 :]
    if any(written_s >= run_began_s for written_s, _ in oldest):
        raise OSError(
            f"{directory} has {KEPT_MAX} recent files, and kbroker keeps no more. "
            "Delete those that you do not need."
        )
    return [path for _, path in oldest]


def _is_own(entry: os.DirEntry[str]) -> bool:
    if not entry.name.endswith(SUFFIX) or not entry.is_file(follow_symlinks=False):
        return False
    expected = signature(entry.name)
    with open(entry, "rb") as file:
        file.seek(max(entry.stat().st_size - len(expected), 0))
        return file.read() == expected
