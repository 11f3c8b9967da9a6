"""Collects what the broker of `--start` prints, without passwords, and tells when it did so."""

import os
import re
import tempfile
import threading
import time
from bisect import bisect_left
from dataclasses import replace
from math import inf
from typing import IO, TYPE_CHECKING

from kbroker.common.text import cut

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from kbroker.compat.reports.results import Run

LINES_MAX, CHARACTERS_MAX = 500_000, 64 << 20  # beyond either, the older half is dropped
LINE_BYTES_MAX = 1 << 16  # a longer line counts as several
FIRST_LINES, LAST_LINES, CHARACTERS_SHOWN = 12, 5, 300
LATE_S = 0.05  # a broker may print after it has responded, or closed the connection
DRAIN_S = 1.0  # for the end of the output, which a process that is left behind may keep open
COLOUR = re.compile(r"\x1b\[[\d;]*m")
# Of more than LAST_LINES lines, only these are shown, if there are any. A trace is indented.
TROUBLE = re.compile(r"(?i)clos|err|fail|warn|fatal|panic|except|invalid|cannot|^\s|^[EW]\d{4} ")
PASSWORD = r"""(?i:((?:password|secret)[\w.-]{0,40}["']? ?[=:] ?)(?:"[^"]*"|'[^']*'|\S+))"""


class Output:
    """The lines of all processes of a run, each with the monotonic time at which it came."""

    def __init__(self, secrets: Sequence[str] = ()) -> None:
        parts = [line.strip() for secret in secrets for line in secret.splitlines()]
        self._known = [one for one in parts if one]
        self._lines: list[tuple[float, str]] = []
        self._characters = self._dropped = 0
        self._reader: threading.Thread | None = None

    def pipe(self) -> IO[bytes]:
        """Return a file for a new process to write to. The caller closes it."""
        reading, writing = os.pipe()
        self._reader = threading.Thread(target=self._read, args=[reading], daemon=True)
        self._reader.start()
        return open(writing, "wb")

    def drain(self) -> None:
        """Wait for the last lines of a process that has ended."""
        if self._reader:
            self._reader.join(DRAIN_S)

    def between(self, start: float = 0, end: float = inf) -> list[str]:
        lines = self._lines
        return [
            text for _, text in lines[bisect_left(lines, (start,)) : bisect_left(lines, (end,))]
        ]

    def add_to(self, run: Run, path: Path | None) -> None:
        """Give each difference its lines, and write all to `path` or else to a temporary file."""
        for check in run.checks:
            for index, one in enumerate(check.differences):
                if one.during and (lines := self.between(one.during[0], one.during[1] + LATE_S)):
                    if len(lines := list(dict.fromkeys(lines))) > LAST_LINES:
                        lines = list(filter(TROUBLE.search, lines)) or lines
                    shown = both_ends(lines, CHARACTERS_SHOWN)
                    check.differences[index] = replace(one, output=tuple(shown))
        if not self._lines:
            return
        try:
            kept, name = (path, path) if path else tempfile.mkstemp(".broker.log", "kbroker-")
            with open(kept, "w", encoding="utf-8", newline="") as file:
                file.writelines(f"{line}\n" for line in self.between())
        except OSError as error:
            run.notes.append(f"The broker's output could not be kept: {error}")
        else:
            lack = f", without its first {self._dropped} lines" if self._dropped else ""
            run.notes.append(f"The broker's output is in {name}{lack}.")

    def _read(self, descriptor: int) -> None:
        with open(descriptor, "rb") as file:
            while line := file.readline(LINE_BYTES_MAX):
                text = COLOUR.sub("", line.decode(errors="replace").rstrip("\r\n"))
                for secret in self._known:
                    text = text.replace(secret, "[hidden]")
                self._lines.append((time.monotonic(), re.sub(PASSWORD, r"\1[hidden]", text)))
                self._characters += len(self._lines[-1][1])
                if len(self._lines) > LINES_MAX or self._characters > CHARACTERS_MAX:
                    self._dropped += (half := len(self._lines) // 2)
                    self._lines = self._lines[half:]
                    self._characters = sum(len(text) for _, text in self._lines)


def both_ends(lines: Sequence[str], characters_max: int) -> list[str]:
    """Return the first and the last lines, shortened."""
    if (omitted := len(lines) - FIRST_LINES - LAST_LINES) > 0:
        lines = [*lines[:FIRST_LINES], f"... {omitted} more lines ...", *lines[-LAST_LINES:]]
    return [cut(line, characters_max) for line in lines]
