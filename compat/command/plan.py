"""What the command tells its worker process, and the events that come back.

Both travel as files in a private folder. Any process appends an event with one write.
"""

import os
import pickle
import time
from base64 import b64decode, b64encode
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.compat.reports.results import selects

if TYPE_CHECKING:
    from collections.abc import Callable, Collection
    from pathlib import Path

    from kbroker.compat.fatal import Fatal
    from kbroker.compat.reports.results import Check

    from .target import Target

    Job = Callable[[], None]  # runs some checks of a plan, and emits their events

# The kinds of events. Each has a list of checks.
PLANNED, STARTED, DONE = "planned", "started", "done"
UNANSWERED = "unanswered"  # has the request after which a scenario got no more responses
# These events are requests, and the worker waits for the reply. A signal asks for a restart.
PROBE = "probe"
REQUESTS = (PROBE, "SIGTERM", "SIGKILL")
POLL_INTERVAL_S = 0.02
DYING_S = 0.2  # the time that a crashing broker gets to close its port


@dataclass(kw_only=True)
class RunPlan:
    """A round of a run. Without a `target`, the checks are only listed."""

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
    skipped: list[str] = field(default_factory=list)
    only: frozenset[str] | None = None  # the ids of the checks, in any round but the first
    is_stepwise: bool = False  # whether checks run one at a time, with a probe between them
    may_restart: bool = False
    stalls_left: int = 2  # restarts of a broker that responds to probes, and not to preparations
    fatal: list[Fatal] = field(default_factory=list)
    workload_seed: int = 1
    workload_s: float = 0  # for which its producers write
    search_deadline: float = 0  # the monotonic time after which its failures are not minimised

    def wants(self, check: Check) -> bool:
        """Return whether a check is in one of the areas, or has one of the ids."""
        if self.only is not None:
            return check.id in self.only
        if not self.areas and not self.words:
            return True
        return check.area in self.areas or any(selects(word, check.id) for word in self.words)

    def why_skipped(self, ids: Collection[str]) -> str:
        """Return a reason if --skip names any check of a test or scenario, or else ""."""
        words = (word for word in self.skipped if _skips(word, ids))
        return next((f"left out by --skip {word}" for word in words), "")

    def refuse_unknown(self, ids: Collection[str]) -> None:
        """Raise UserError if an option names none of the planned checks."""
        if self.only is not None:
            return
        unknown = [f"--check {w}" for w in self.words if not any(selects(w, one) for one in ids)]
        if not self.areas and not self.words:  # else it may name a check that is not selected
            unknown += [f"--skip {word}" for word in self.skipped if not _skips(word, ids)]
        if unknown:
            raise UserError(f"{unknown[0]}: there is no such check. --list prints them all.")

    def begin(self, check: Check) -> None:
        """Announce a test, or the first check of a scenario."""
        if self.is_stepwise:
            time.sleep(0 if self.may_restart else DYING_S)
            self.request(PROBE)
        self.emit(STARTED, [check])

    def request(self, kind: str) -> str:
        """Return the command's reply. If the broker has failed, it ends the worker instead."""
        path = self.folder / "reply"
        path.unlink(missing_ok=True)
        self.emit(kind, [])
        while not path.exists():
            time.sleep(POLL_INTERVAL_S)
        return path.read_text("utf-8")

    def reply(self, text: str) -> None:
        draft = self.folder / "reply.new"
        draft.write_bytes(text.encode())
        draft.replace(self.folder / "reply")

    def emit(self, kind: str, checks: list[Check]) -> None:
        line = b64encode(pickle.dumps((kind, checks))) + b"\n"
        file = os.open(self.folder / "events", os.O_WRONLY | os.O_APPEND)
        try:
            if os.write(file, line) != len(line):
                raise OSError(f"{self.folder} is full")
        finally:
            os.close(file)


def job_of(check_id: str) -> str:
    """Return the name of a check's test or scenario."""
    return check_id if "/test_" in check_id else check_id.partition("/")[0]


def _skips(word: str, ids: Collection[str]) -> bool:
    pattern = word.replace("[", "[[]")  # ids have brackets
    return any(selects(word, one) or fnmatchcase(one, pattern) for one in ids)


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
