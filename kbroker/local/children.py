"""Tells the parent of a detached service or of a node how and why that has ended."""

import os
import re
from typing import Final

from kbroker.system.processes import killing_signal

from .pid_file import create_in_data

LOG_END_BYTES: Final = 10_000
_START_BYTES_MAX: Final = 10_000_000
_WARNING: Final = re.compile(r"^\S+ \S+ (?:WARNING|ERROR|CRITICAL) [^\r\n]*", re.MULTILINE)


class ProcessLog:
    """The file that a child has as its standard error. Create it before the child."""

    def __init__(self, path: str) -> None:
        """Open the file for appending. Raises OSError."""
        self.path = path
        self.fd = create_in_data(path, os.O_WRONLY | os.O_APPEND)
        self._begin = os.fstat(self.fd).st_size

    def last_line(self) -> str:
        """Return the last line that the process logged, or an empty string."""
        lines = self._end(LOG_END_BYTES).split("\n")
        # Without the frame that Python draws around an exception group.
        plain = (line.strip(" |+-\r") for line in reversed(lines))
        return next(filter(None, plain), "")

    def warnings(self) -> list[str]:
        """Return the first line of each warning and error that the process has logged."""
        return _WARNING.findall(self._end(_START_BYTES_MAX))

    def _end(self, size: int) -> str:
        try:
            with open(self.path, "rb") as file:
                file.seek(max(self._begin, file.seek(0, os.SEEK_END) - size))
                return file.read().decode(errors="replace")
        except OSError:
            return ""


def describe_ending(status: int) -> str:
    """Return how a process ended, as the rest of a sentence about it."""
    if (name := killing_signal(status)) is not None:
        return f"was ended by {name}"
    return "has stopped" if status == 0 else f"has ended with status {status}"
