"""Collects the tests of behaviour/ and clients/ with pytest, and offers them as jobs."""

import signal
import time
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.common.releases.release import find_release
from kbroker.compat import login
from kbroker.compat.patience import forget_waits
from kbroker.compat.reports.results import Check, Obstacle, Outcome
from kbroker.wire.api_keys import ApiKey

from .plan import DONE, PLANNED
from .predating import may_have_old_coordinator
from .pytest_checks import Observer, declared, planned_check
from .slowness import Position

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import FrameType

    from kbroker.compat.raw import Connector

    from .assumptions import Doubts
    from .plan import Job, RunPlan
    from .target import Target

SUITE = Path(__file__).resolve().parents[1]
# One call of a test, and the whole test, may take this many times --request-timeout.
TIMEOUTS_PER_CALL, TIMEOUTS_PER_TEST = 4, 10
LOOKS_PER_TIMEOUT = 4
# These wait longest, so they start first.
SLOW = ("clients.groups/", "clients.codecs/", "behaviour.timeouts_and_fencing/test_a_timed_out")
DELETING_TOPICS = (
    *("behaviour.fetch/", "behaviour.offset_commits/", "behaviour.topics/", "behaviour.versions/"),
    "clients.admin_",
)
# The fixtures of module scope, except `broker`. pytest has no public way to ask for a scope.
SHARED_FIXTURES = frozenset(("cleaned", "old", "restartable", "restarted", "stamped", "written"))


def with_tests(
    plan: RunPlan,
    connector: Connector,
    doubts: Doubts,
    folders: Sequence[str],
    run: Callable[[list[Job], list[Job]], None],
) -> None:
    """Call `run` inside a pytest session, with the jobs that may start late and early."""
    settings = plan.folder / "pytest.ini"
    settings.write_bytes(b"[pytest]\nmarkers = full\n")
    tests = _Tests(plan, connector, doubts, run)
    status = pytest.main(
        [
            *(str(SUITE / folder) for folder in folders),
            *("-c", str(settings), f"--rootdir={SUITE.parent}", f"--confcutdir={SUITE}"),
            *("-p", "kbroker.pytest_plugin", "-p", "no:cacheprovider", "-p", "no:faulthandler"),
            *("--import-mode=importlib", "--capture=no", "--tb=line", "-qq"),
            *(f"--basetemp={plan.folder / 'pytest'}", f"--kafka={plan.release}"),
            "--bootstrap=unused:0",
        ],
        plugins=[tests, Observer(connector, tests.conclude)],
    )
    if status not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
        raise SystemExit(f"pytest ended with status {status}")


class _Tests:
    """A pytest plugin that replaces the loop over the tests."""

    def __init__(
        self,
        plan: RunPlan,
        connector: Connector,
        doubts: Doubts,
        run: Callable[[list[Job], list[Job]], None],
    ) -> None:
        assert connector.guard is not None
        self._plan = plan
        self._connector, self._guard = connector, connector.guard
        self._run = run
        self._doubts = doubts
        self._marks: frozenset[Any] = frozenset()  # of the running test

    @pytest.hookimpl(tryfirst=True)
    def pytest_configure(self, config: pytest.Config) -> None:
        config.option.connector = self._connector
        config.option.restart = self._restart  # for the tests with the marker `restarts`

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed:
            raise session.Interrupted("the tests could not be collected")
        if self._plan.target is not None:
            session.config.option.bootstrap = self._plan.target.broker.through(self._connector)
        planned, omitted = [], []
        batches: dict[str, list[pytest.Item]] = {}
        for item in session.items:
            check = planned_check(item.nodeid)
            check.reason = self._why_not(item, check)
            if check.reason.startswith("needs Java") or not self._plan.wants(check):
                continue
            target = self._plan.target
            if target and check.area == "clients" and ApiKey.CREATE_TOPICS not in target.served:
                # They create their topics, and librdkafka would only time out.
                check.outcome = Outcome.NOT_SUPPORTED
                check.reason = "CreateTopics is not advertised"
            planned.append(check)
            if check.reason:
                omitted.append(check)
            else:
                batch = item.nodeid.partition("::")[0] if _shares_a_fixture(item) else item.nodeid
                batches.setdefault(batch, []).append(item)
        self._plan.emit(PLANNED, planned)
        self._plan.emit(DONE, omitted)
        jobs: tuple[list[Job], list[Job]] = [], []
        by_id = {planned_check(items[0].nodeid).id: items for items in batches.values()}
        for check_id in sorted(by_id, key=lambda one: not one.startswith(SLOW)):
            is_early = starts_early(check_id, self._plan.release, self._plan.target)
            jobs[is_early].append(partial(self._run_batch, by_id[check_id]))
        self._run(*jobs)
        return True

    def conclude(self, check: Check) -> None:
        if refusal := self._guard.refusal:
            check = Check(check.id, check.area, reason=f"needs --disposable: {refusal}")
        else:
            check = self._doubts.reconsidered(check, self._marks)
        self._plan.emit(DONE, [check])

    def _why_not(self, item: pytest.Item, check: Check) -> str:
        if mark := item.get_closest_marker("skip"):
            return str(mark.kwargs.get("reason", "skipped"))
        if item.get_closest_marker("full") and not self._plan.is_long:
            return "needs --long"
        if reason := self._plan.why_skipped([check.id]):
            return reason
        if item.get_closest_marker("restarts") and not self._plan.may_restart:
            check.obstacle = Obstacle.NEEDS_START
            return check.obstacle.value
        chosen = login.chosen()
        if check.area == "clients" and chosen and chosen.unusable_by_clients:
            return chosen.unusable_by_clients
        return self._doubts.against(declared(item, "marked"))

    def _run_batch(self, items: list[pytest.Item]) -> None:
        # With the session as the next item, pytest keeps only the fixtures of the session.
        following: list[Any] = [*items[1:], items[0].session]
        for item, after in zip(items, following, strict=True):
            self._plan.begin(planned_check(item.nodeid))
            self._guard.refusal = ""
            self._marks = declared(item, "marked")
            self._start_timer()
            try:
                item.ihook.pytest_runtest_protocol(item=item, nextitem=after)
            finally:
                signal.setitimer(signal.ITIMER_REAL, 0)

    def _start_timer(self) -> None:
        interval_s = self._plan.request_timeout_s / LOOKS_PER_TIMEOUT
        signal.signal(signal.SIGALRM, time_limits(self._plan.request_timeout_s))
        signal.setitimer(signal.ITIMER_REAL, interval_s, interval_s)

    def _restart(self, signal_name: str) -> None:
        """Have the command restart the broker, which does not count toward the test's time."""
        signal.setitimer(signal.ITIMER_REAL, 0)
        reason = self._plan.request(signal_name)
        forget_waits(self._connector)
        self._start_timer()
        if reason:
            pytest.skip(reason)


def starts_early(check_id: str, release: str, target: Target | None = None) -> bool:
    """Return whether a test is slow, or must be over before any topic is deleted."""
    if may_have_old_coordinator(find_release(release), target):
        return not check_id.startswith(DELETING_TOPICS)
    return check_id.startswith(SLOW)


def time_limits(
    timeout_s: float, clock: Callable[[], float] = time.monotonic
) -> Callable[[int, FrameType | None], None]:
    """Return a signal handler that fails a test that is stuck, and skips one that is only slow."""
    call_s, test_s = timeout_s * TIMEOUTS_PER_CALL, timeout_s * TIMEOUTS_PER_TEST
    began = clock()
    position = Position(began)

    def look(_number: int, frame: FrameType | None) -> None:
        stuck_s = position.stuck_for(frame, clock())
        if stuck_s is None:
            return
        if stuck_s >= call_s:
            pytest.fail(f"no progress for {call_s:g} s")
        if clock() - began >= test_s:
            reason = f"{Obstacle.TOO_SLOW}: it was still making progress after {test_s:g} s"
            raise pytest.skip.Exception(reason) from TimeoutError

    return look


def _shares_a_fixture(item: pytest.Item) -> bool:
    """Return whether a test uses something costly that is made once for its module."""
    return isinstance(item, pytest.Function) and not SHARED_FIXTURES.isdisjoint(item.fixturenames)
