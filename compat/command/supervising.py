"""Starts the worker, gathers its checks, and ends it when the run must stop."""

import os
import pickle
import signal
import subprocess
import time
from contextlib import contextmanager, suppress
from math import inf
from typing import TYPE_CHECKING

from kbroker.compat.compare import SILENT
from kbroker.compat.programs import IMPORT_ROOT, module_command
from kbroker.compat.reports.results import Obstacle
from kbroker.system.processes import STOP_SIGNALS, hang_up_signals

from .plan import DONE, PLANNED, REQUESTS, STARTED, UNANSWERED, Events, job_of
from .slowness import after_a_pause
from .watching import INTERVAL_S

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.reports.results import Check, Difference

    from .plan import RunPlan
    from .watching import Watch

POLL_INTERVAL_S = 0.1
STALLED_JOBS = 3  # whose preparations get no response, although the probes do
LOG_CHARACTERS_SHOWN = 1500


class Worker:
    """The worker's process group, and the checks that it has reported."""

    def __init__(self, plan: RunPlan) -> None:
        self.checks: dict[str, Check] = {}
        self.done_at: dict[str, float] = {}
        self._started_at: dict[str, float] = {}
        self.unanswered: dict[str, Check] = {}  # by scenario
        self.stalled: dict[str, float] = {}  # when each job with an unanswered preparation began
        self._timeout_s = plan.request_timeout_s
        self._request = ""
        self._events = Events(plan)
        self._log = plan.folder / "log"
        (plan.folder / "plan").write_bytes(pickle.dumps(plan))
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(
                module_command("command.worker", str(plan.folder)),
                cwd=IMPORT_ROOT,
                env=child_environment(),
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                start_new_session=True,  # Ctrl-C is for the command, which then cleans up
            )

    def __enter__(self) -> Worker:
        return self

    def __exit__(self, *_: object) -> None:
        assert self._process.stdin is not None
        # One member of the group lives until its input closes, so the id is still ours.
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.stdin.close()
        self._process.wait()
        self._gather()

    def runs(self) -> bool:
        """Wait a moment, take in the new checks, and return whether more may come."""
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(POLL_INTERVAL_S)
        self._gather()
        return self._process.returncode is None

    @property
    def failure(self) -> str | None:
        """Return why the worker itself failed, or None."""
        if not self._process.returncode:
            return None
        said = self._log.read_text("utf-8", errors="replace").strip()[-LOG_CHARACTERS_SHOWN:]
        last = said.rpartition("\n")[2]
        return f"the suite failed with status {self._process.returncode}: {last}\n{said}"

    def take_request(self) -> str:
        """Return the request for whose reply the worker waits, once, or else ""."""
        request, self._request = self._request, ""
        return request

    @property
    def has_begun(self) -> bool:
        """Return whether a check has started. By then all are planned."""
        return bool(self._started_at)

    @property
    def is_in_a_scenario(self) -> bool:
        return any(job_of(one) != one for one in self._started_at if one not in self.done_at)

    def running_at(self, moment: float) -> str:
        """Name the tests and scenarios that were under way at a moment, or just after it."""
        later = [one for one in self._started_at if self.done_at.get(one, inf) >= moment]
        soon = [one for one in later if self._started_at[one] <= moment + INTERVAL_S]
        return ", ".join(map(job_of, soon or later[:1])) or "no check"

    def jobs_since(self, moment: float) -> list[str]:
        """Return the tests and scenarios that have run since a moment, or else the last one."""
        later = [one for one in self._started_at if self.done_at.get(one, inf) >= moment]
        return [job_of(one) for one in later or list(self._started_at)[-1:]]

    def began_before(self, moment: float) -> set[str]:
        return {job_of(one) for one, began in self._started_at.items() if began < moment}

    def results(self, watch: Watch, *, is_complete: bool) -> list[Check]:
        """Return all checks. Those not done, or differing since a failure, are not judged."""
        obstacle = Obstacle.CLIENT_CRASH if is_complete else Obstacle.UNFINISHED
        trusted_until = watch.well_at if watch.failure else inf
        started_at = {job_of(check_id): at for check_id, at in self._started_at.items()}
        found = []
        for check in self.checks.values():
            done_at = self.done_at.get(check.id)
            if done_at is None or (check.differences and done_at > trusted_until):
                check = check.unjudged(obstacle)
            elif pause_s := watch.longest_pause(started_at.get(job_of(check.id), inf), done_at):
                check = after_a_pause(check, pause_s)
            found.append(check)
        return found

    def _gather(self) -> None:
        for kind, checks in self._events.new():
            if kind in (PLANNED, DONE):
                self.checks.update((check.id, check) for check in checks)
            if kind in REQUESTS:
                self._request = kind
            elif kind == UNANSWERED:
                self.unanswered.update((job_of(check.id), check) for check in checks)
            elif kind in (STARTED, DONE):
                times = self.done_at if kind == DONE else self._started_at
                times.update((check.id, time.monotonic()) for check in checks)
            if any(map(_is_stalled, (one for check in checks for one in check.differences))):
                began = min(self._started_at.get(check.id, inf) for check in checks)
                since = began - STALLED_JOBS * self._timeout_s  # earlier ones are not this stall
                near = {job: at for job, at in self.stalled.items() if at > since}
                self.stalled = near | {job_of(checks[0].id): began}


@contextmanager
def noting_signals() -> Iterator[list[str]]:
    """Yield a list that collects the names of signals. The third one raises KeyboardInterrupt."""
    received: list[str] = []

    def note(number: int, _frame: object) -> None:
        received.append(signal.Signals(number).name)
        if len(received) > 2:
            raise KeyboardInterrupt

    # A signal that is ignored, as under nohup, stays so.
    numbers = (*STOP_SIGNALS, *hang_up_signals())
    heeded = [one for one in numbers if signal.getsignal(one) is not signal.SIG_IGN]
    before = {number: signal.signal(number, note) for number in heeded}
    try:
        yield received
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def _is_stalled(one: Difference) -> bool:
    """Return whether a preparation of a scenario or a test has waited in vain for a response."""
    is_silent = one.actual == SILENT or one.raised == TimeoutError.__name__
    return one.is_preparation and one.is_unanswered and is_silent


def child_environment() -> dict[str, str]:
    """Return the user's environment, without what would change how the tests run."""
    ignored = ("PYTEST_", "PYTHONOPTIMIZE", "PYTHONWARNINGS", "PYTHONSAFEPATH", "PYTHONDEVMODE")
    kept = {name: value for name, value in os.environ.items() if not name.startswith(ignored)}
    paths = [os.path.abspath(one) for one in kept.get("PYTHONPATH", "").split(os.pathsep) if one]
    return kept | {
        "PYTHONPATH": os.pathsep.join([str(IMPORT_ROOT), *paths]),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }
