"""Separates a forked process from its terminal, and tells its parent how and why it ended."""

from __future__ import annotations

import os
import signal
from typing import Final

from .pid_file import create_in_data

LOG_END_BYTES: Final = 10_000


class ProcessLog:
    """The file that a forked process has as its standard error. Create it before the fork."""

    def __init__(self, path: str) -> None:
        """Open the file for appending. Raises OSError."""
        self.path = path
        self.fd = create_in_data(path, os.O_WRONLY | os.O_APPEND)
        self._begin = os.fstat(self.fd).st_size

    def last_line(self) -> str:
        """Return the last line that the process logged, or an empty string."""
        try:
            with open(self.path, "rb") as file:
                file.seek(max(self._begin, file.seek(0, os.SEEK_END) - LOG_END_BYTES))
                lines = file.read().decode(errors="replace").split("\n")
        except OSError:
            return ""
        # Without the frame that Python draws around an exception group.
        plain = (line.strip(" |+-") for line in reversed(lines))
        return next(filter(None, plain), "")


def leave_terminal(output: int, log: ProcessLog) -> None:
    """Start a session that Ctrl-C does not reach, and replace the three standard streams."""
    os.setsid()
    nothing = os.open(os.devnull, os.O_RDONLY)
    for standard, mine in enumerate((nothing, output, log.fd)):
        os.dup2(mine, standard)
        os.close(mine)


def describe_ending(wait_status: int) -> str:
    """Return how a process ended, as the rest of a sentence about it."""
    status = os.waitstatus_to_exitcode(wait_status)
    if status < 0:
        return f"was ended by {signal.Signals(-status).name}"
    return "has stopped" if status == 0 else f"has ended with status {status}"
