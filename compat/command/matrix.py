"""Gives a pytest session with `--bootstrap` or `--matrix` the report of `kbroker compat`."""

import time
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.compat import apache
from kbroker.compat.reports import SUFFIXES, write_report
from kbroker.compat.reports.document import document_of
from kbroker.compat.reports.items import CLIENTS
from kbroker.compat.reports.results import Check, Difference, Outcome, Run
from kbroker.compat.reports.text import as_summary
from kbroker.wire.api_keys import API_TABLE

from .pytest_checks import Observer

if TYPE_CHECKING:
    from collections.abc import Callable, Generator

    from kbroker.compat.raw import Connector


class Matrix:
    """A pytest plugin that reports on the tests for which `is_reported` returns True.

    `left_behind` is where the session stores the names that it could not remove.
    """

    def __init__(
        self,
        config: pytest.Config,
        connector: Connector,
        is_reported: Callable[[pytest.Item], bool],
        left_behind: pytest.StashKey[list[str]],
    ) -> None:
        for path in config.getoption("matrix"):
            if path.suffix not in SUFFIXES:
                raise pytest.UsageError(
                    f"--matrix {path}: the name must end in {', '.join(SUFFIXES)}."
                )
            if config.getoption("numprocesses", None):
                raise pytest.UsageError("--matrix needs all tests in one process. Leave out -n.")
        self._bootstrap = config.getoption("bootstrap")
        self._is_reported = is_reported
        self._left_behind = left_behind
        self._began = time.monotonic()
        self._run = Run(
            target=self._bootstrap.bootstrap if self._bootstrap else config.getoption("broker"),
            reference=f"Apache Kafka {apache.chosen().version}",
            command=[],
            has_matrix=True,
        )
        self._observed: list[Check] = []
        self._asked: set[tuple[int, int]] = set()
        self._failure = ""
        self._summary = ""
        config.pluginmanager.register(Observer(connector, self._observed.append))

    # Outermost, so that the observer and pytest's handling of xfail have seen the report.
    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if call.when == "setup":
            fixtures: dict[str, Any] = getattr(item, "funcargs", {})
            self._asked, self._failure = fixtures.get("asked_versions", set()), ""
        if report.failed and not self._failure:
            self._failure = call.excinfo.exconly() if call.excinfo else report.longreprtext
        if self._bootstrap and call.excinfo and call.excinfo.errisinstance(ConnectionRefusedError):
            item.session.shouldstop = gone = f"{self._run.target} takes no more connections"
            self._run.ended = f"{gone}, since {item.name} or the one before"
        if call.when == "teardown":
            check = self._observed.pop()
            if self._is_reported(item):
                self._run.checks.append(self._completed(check, item))
        return report

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        self._run.seconds = time.monotonic() - self._began
        self._run.left_behind = session.config.stash.get(self._left_behind, [])
        done, selected = len(self._run.checks), sum(map(self._is_reported, session.items))
        if done < selected and not self._run.ended:  # as after Ctrl-C or with -x
            self._run.ended = f"pytest stopped after {done} of {selected} tests"
        document = document_of(self._run, None)
        for example in filter(None, (one["example"] for one in document["findings"])):
            # Nothing redacts this report, and a response may name other people's topics.
            example.update(api=None, version=None, request=None, actual=None)
        self._summary = as_summary(document)
        for path in session.config.getoption("matrix"):
            if problem := write_report(document, path):
                self._summary += f"--matrix: {problem}\n"
                session.exitstatus = pytest.ExitCode.USAGE_ERROR

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        terminalreporter.section("verdict")
        terminalreporter.write(self._summary)

    def _completed(self, check: Check, item: pytest.Item) -> Check:
        """Give a check its checklist items, client and API versions, and return it.

        A failure that the observer does not count, such as one in a teardown, fails the check too.
        """
        if self._failure and not check.differences:
            check.outcome, check.reason = Outcome.DIFFERENT, ""
            check.differences = [Difference(step="", failure=self._failure, place="it failed")]
        if mark := item.get_closest_marker("item"):
            check.items = frozenset(mark.args)
        named = item.get_closest_marker("client")
        parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
        clients = [*(named.args if named else ()), *parameters]
        check.client = next((one for one in clients if one in CLIENTS), None)
        check.asked = frozenset((API_TABLE[key].name, version) for key, version in self._asked)
        return check
