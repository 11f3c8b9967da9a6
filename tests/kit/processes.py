"""Finds the processes that a test has started, even after their parents have ended."""

from contextlib import suppress
from pathlib import Path


def processes_with(variable):
    """List the live processes that started with `variable`, given as NAME=VALUE."""
    found = []
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # it has ended, or is another user's
            if variable.encode() in (entry / "environ").read_bytes().split(b"\0"):
                found.append(int(entry.name))
    return found
