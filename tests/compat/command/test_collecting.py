"""Which tests of the suite start, and what becomes of their results."""

import pytest

from kbroker.compat import login
from kbroker.compat.brokers import Address
from kbroker.compat.command import testing
from kbroker.compat.command.plan import Events, RunPlan
from kbroker.compat.command.target import Target
from kbroker.compat.guard import Guard
from kbroker.compat.marks import Needs, Sees
from kbroker.compat.raw import Connector
from kbroker.compat.reports.results import Difference, Field
from kbroker.wire.api_keys import ApiKey

from .doubting import differing, doubts

BEHAVIOUR, CLIENT = "compat/behaviour/test_fetch.py::test_a", "compat/clients/test_b.py::test_a"


class Item:
    """A test that fails, after its guard has refused something if there is a `refusal`."""

    def __init__(self, nodeid, mark=None, *, fixtures=(), refusal="", fields=()):
        self.nodeid, self._mark, self._refusal, self._fields = nodeid, mark, refusal, fields
        self.ihook, self.fixturenames = self, fixtures

    def get_closest_marker(self, name):
        return self._mark if self._mark and self._mark.name == name else None

    def iter_markers(self, name):
        return filter(None, [self.get_closest_marker(name)])

    def pytest_runtest_protocol(self, item, nextitem):
        self.session.ran.append((item, nextitem, self.session.timer))
        self.session.connector.guard.refusal += self._refusal
        difference = Difference(step="", fields=self._fields)
        self.session.tests.conclude(differing("a.b/test_a", difference))


class Session:
    """Stands in for pytest's session and for the timer signal."""

    testsfailed, timer, Interrupted = 0, 0, RuntimeError
    SIGALRM = ITIMER_REAL = None

    def __init__(self, folder):
        self.config = self.option = self
        self.doubts, self.ran = doubts(), []
        self.connector = Connector(Guard("-mark-"), None, 1)
        target = Target(Address(1, "a"), {}, 1, {}, {ApiKey.CREATE_TOPICS: range(8)})
        self.plan = RunPlan(folder=folder, release="4.4", areas=[], words=[], target=target)
        self.plan.request_timeout_s = 8

    def signal(self, _number, _handler):
        pass

    def setitimer(self, _kind, *seconds):
        self.timer = seconds

    def run(self, *items):
        def run_jobs(jobs, slow_jobs):
            self.jobs = len(jobs), len(slow_jobs)
            for job in jobs + slow_jobs:
                job()

        self.items, events = items, Events(self.plan)
        for item in items:
            item.session = self
        self.tests = testing._Tests(self.plan, self.connector, self.doubts, run_jobs)
        assert self.tests.pytest_runtestloop(self)
        self.events = events.new()
        return [(c.outcome, c.reason) for kind, some in self.events if kind == "done" for c in some]


@pytest.fixture
def session(monkeypatch, tmp_path):
    monkeypatch.setattr(login, "chosen", lambda: None)
    monkeypatch.setattr(testing, "signal", session := Session(tmp_path))
    return session


RAN = ("different", "")


def test_a_test_runs_against_the_target_under_a_timer_that_stops_after_it(session):
    assert session.run(item := Item(BEHAVIOUR)) == [RAN]
    assert (session.bootstrap.bootstrap, session.timer) == ("a:1", (0,))
    assert session.bootstrap.connector is session.connector
    assert session.ran == [(item, session, (2, 2))]
    assert [kind for kind, checks in session.events if checks] == ["planned", "started", "done"]


def test_a_long_test_runs_only_with_long(session):
    item = Item(BEHAVIOUR, pytest.mark.full)
    assert (session.run(item), session.ran) == ([("not judged", "needs --long")], [])
    session.plan.is_long = True
    assert session.run(item) == [RAN]


def test_a_skipped_test_is_reported_unless_it_needs_java_or_is_not_selected(session):
    items = [Item(BEHAVIOUR, pytest.mark.skip(reason=why)) for why in ("needs Java 17", "why")]
    session.plan.areas = ["fetch"]
    assert session.run(*items, Item(CLIENT)) == [("not judged", "why")]
    assert len(session.events[0][1]) == 1


def test_client_tests_do_not_start_without_create_topics(session):
    session.plan.target.served.clear()
    lacking = "not supported", "CreateTopics is not advertised"
    assert session.run(Item(CLIENT), Item(BEHAVIOUR)) == [lacking, RAN]


def test_client_tests_do_not_start_with_a_login_that_clients_cannot_use(session, monkeypatch):
    class Login:
        unusable_by_clients = "why"

    monkeypatch.setattr(login, "chosen", Login)
    assert session.run(Item(CLIENT), Item(BEHAVIOUR)) == [("not judged", "why"), RAN]


def test_the_brokers_settings_keep_a_test_from_starting_or_excuse_it(session):
    session.doubts = doubts({"delete.topic.enable": "false"}, node_id=7)
    throttled = Item(BEHAVIOUR, fields=(Field("throttle_time_ms", 0, 1),))
    marked = [Item(BEHAVIOUR, pytest.mark.marked(one)) for one in (Needs.DELETION, Sees.NODE_ID)]
    assert session.run(*marked, throttled) == [
        ("not judged", "needs delete.topic.enable=true"),
        ("not judged", "needs a broker with node id 1"),
        ("not judged", "a quota throttles the run"),
    ]


def test_a_refusal_of_the_guard_excuses_only_the_test_that_met_it(session):
    found = session.run(Item(BEHAVIOUR, refusal="why"), Item(f"{BEHAVIOUR}2"))
    assert found == [("not judged", "needs --disposable: why"), RAN]


@pytest.mark.parametrize(("fixture", "jobs"), [("written", 1), ("broker", 2), ("topic", 2)])
def test_tests_share_a_job_only_for_a_fixture_of_their_module(session, monkeypatch, fixture, jobs):
    monkeypatch.setattr(pytest, "Function", Item)
    first, second = (Item(f"{BEHAVIOUR}{n}", fixtures=[fixture]) for n in (1, 2))
    session.run(first, second, Item("compat/clients/test_groups.py::test_a"))
    assert (session.jobs, session.ran[0][1]) == ((jobs, 1), second if jobs == 1 else session)


def test_nothing_runs_if_a_module_could_not_be_collected(session):
    session.testsfailed = 1
    with pytest.raises(RuntimeError, match="could not be collected"):
        session.run(Item(BEHAVIOUR))
