"""What the command tells its worker process, and the events that come back.

Both travel as files in a private folder. Any process appends an event with one write.
"""

from __future__ import annotations

import os
import pickle
from base64 import b64decode, b64encode
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kbroker.compat.reports.results import selects

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from kbroker.compat.reports.results import Check

    from .target import Target

    Job = Callable[[], None]  # runs some checks of a plan, and emits their events

# The kinds of events. Each has a list of checks.
PLANNED, STARTED, DONE = "planned", "started", "done"


@dataclass(kw_only=True)
class RunPlan:
    """A run. Without a `target`, the checks are only listed."""

    folder: Path
    release: str
    areas: list[str]
    words: list[str]
    target: Target | None = None
    seed: str = ""
    is_disposable: bool = False
    is_long: bool = False
    at_once: int = 1
    request_timeout_s: float = 0

    def wants(self, check: Check) -> bool:
        """Return whether a check is in one of the areas, or has one of the ids."""
        if not self.areas and not self.words:
            return True
        return check.area in self.areas or any(selects(word, check.id) for word in self.words)

    def emit(self, kind: str, checks: list[Check]) -> None:
        line = b64encode(pickle.dumps((kind, checks))) + b"\n"
        file = os.open(self.folder / "events", os.O_WRONLY | os.O_APPEND)
        try:
            if os.write(file, line) != len(line):
                raise OSError(f"{self.folder} is full")
        finally:
            os.close(file)


class Events:
    """The reading end of a plan's events."""

    def __init__(self, plan: RunPlan) -> None:
        self._path = plan.folder / "events"
        self._path.write_bytes(b"")
        self._position = 0

    def new(self) -> list[tuple[str, list[Check]]]:
        with self._path.open("rb") as file:
            file.seek(self._position)
            *lines, _unfinished = file.read().split(b"\n")
        self._position += sum(len(line) + 1 for line in lines)
        return [pickle.loads(b64decode(line)) for line in lines]
