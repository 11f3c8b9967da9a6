"""The report of a pytest session with --bootstrap. Pytest and the broker are stand-ins."""

import json

import pytest

from kbroker.compat.brokers import Address
from kbroker.compat.command.matrix import Matrix
from kbroker.compat.plugin import LEFT_BEHIND
from kbroker.compat.raw import Connector
from kbroker.compat.reports.results import Check, Outcome


class Item:
    def __init__(self, name, session):
        self.name, self.session = name, session

    def get_closest_marker(self, _name):
        return None


class Session:
    """Stands in for a session, its configuration and its plugin manager."""

    def __init__(self, path):
        self.config, self.items, self.shouldstop = self, [], False
        self.stash = {LEFT_BEHIND: ["a topic"]}
        self.getoption = {"matrix": [path], "bootstrap": Address.parse("127.0.0.1:1")}.get
        observers = []
        self.pluginmanager, self.register = self, observers.append
        self.matrix = Matrix(self, Connector(None), lambda _: True, LEFT_BEHIND)
        (self._observer,) = observers
        self._path = path

    def run(self, name, **errors):
        """Run a test that the observer finds equal, and whose phases raise these errors."""
        item = Item(name, self)
        self.items.append(item)
        self._observer._on_check(Check(f"behaviour.a/{name}", "fetch", Outcome.EQUAL))
        for when in ("setup", "call", "teardown"):
            call = pytest.CallInfo.from_call(lambda when=when: fail(errors.get(when)), when)
            hook = self.matrix.pytest_runtest_makereport(item, call)
            next(hook)
            outcome = "failed" if when in errors else "passed"
            report = pytest.TestReport(name, ("", 0, ""), {}, outcome, "[XPASS(strict)]", when)
            with pytest.raises(StopIteration):
                hook.send(report)

    def report(self):
        self.matrix.pytest_sessionfinish(self)
        return json.loads(self._path.read_text())


def fail(error):
    if error is not None:
        raise error


@pytest.fixture
def session(tmp_path):
    return Session(tmp_path / "matrix.json")


def test_a_broker_that_refuses_connections_stops_the_session(session):
    session.run("test_a", call=OSError())
    assert not session.shouldstop
    session.run("test_b", call=ConnectionRefusedError())
    session.items.append("a test that is not reached")
    assert session.shouldstop == "127.0.0.1:1 takes no more connections"
    report = session.report()
    assert report["ended"] == f"{session.shouldstop}, since test_b or the one before"
    assert report["left_behind"] == ["a topic"]
    assert 0 <= report["seconds"] < 300  # the limit of any test


def test_each_test_is_reported_with_its_own_first_failure(session):
    session.run("test_a", call=OSError("first"), teardown=OSError("second"))
    session.run("test_b")
    session.run("test_c", call=None)
    report = session.report()
    assert report["others"]["why"] == ["test_a: OSError: first", "test_c: [XPASS(strict)]"]
    assert [one["outcome"] for one in report["checks"]] == ["different", "equal", "different"]
    assert report["ended"] is None
