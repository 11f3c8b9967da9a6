"""How the command follows its worker, ends the run and cleans up, with no real process."""

import io
import json
import os
import pickle
import signal
from contextlib import nullcontext

import pytest

from kbroker.compat.brokers import Address
from kbroker.compat.command import main, progress, rounds, supervising
from kbroker.compat.command.plan import DONE, PLANNED, STARTED, Events, RunPlan
from kbroker.compat.command.target import Target
from kbroker.compat.command.watching import Watch
from kbroker.compat.reports.results import Check, Difference, Obstacle, Outcome

from .running import compat
from .scripted import Clock

FIRST, SECOND = "a.b/Fetch/v4", "c.d/test_e"
BEGUN = [(PLANNED, [Check(FIRST, "fetch"), Check(SECOND, "fetch")]), (STARTED, [Check(FIRST, "")])]


def done(name, outcome=Outcome.EQUAL, **more):
    return DONE, [Check(name, "fetch", outcome, **more)]


class Stage:
    """Stands in for the worker's process, which does one of `steps` in each second."""

    pid = 0

    def __init__(self, patch, folder):
        self.folder, self.clock, self.calls, self.signals = folder, Clock(), [], []
        self.stdin, self.returncode, self.status, self.unfit = io.BytesIO(), None, 0, None
        self.steps = [*BEGUN, done(FIRST), done(SECOND)]
        self.watch = Watch(None)
        self.watch._run, self.watch.settle = int, lambda: self.calls.append("settle")
        target = Target(Address(1), {}, 1, {}, {}, foreign_names=frozenset({"orders"}))
        for module in (main, rounds, supervising, progress):
            patch.setattr(module, "time", self.clock)
        patch.setattr(supervising.subprocess, "Popen", self._start)
        patch.setattr(supervising.os, "killpg", lambda _, number: self.calls.append(number.name))
        patch.setattr(rounds, "survey", lambda *_: target)
        patch.setattr(rounds, "Watch", lambda *_: self.watch)
        patch.setattr(main, "noting_signals", lambda: nullcontext(self.signals))
        patch.setattr(rounds, "why_unfit", lambda *_: self.calls.append("trial") or self.unfit)
        patch.setattr(rounds, "remove", self._remove)

    def _start(self, command, **options):
        self.calls.append("start")
        self.options = options
        with open(f"{command[-1]}/plan", "rb") as file:
            self.plan = pickle.load(file)
        return self

    def _remove(self, broker, session):
        self.calls.append("remove")
        self.session, self.connector = session, broker.connector
        return ["a topic"]

    def wait(self, timeout=None):
        if timeout is None:
            return
        self.clock.now += 1
        if not self.steps:
            self.returncode = self.status
        elif callable(step := self.steps.pop(0)):
            step()
        else:
            self.plan.emit(*step)

    def run(self, *words):
        return compat(self.folder, "127.0.0.1:1", *words)


@pytest.fixture
def stage(monkeypatch, tmp_path):
    return Stage(monkeypatch, tmp_path)


def test_a_run_tries_a_topic_then_checks_and_cleans_up_after_its_worker_is_gone(stage):
    ended = stage.run()
    assert stage.calls == ["trial", "start", "settle", "SIGKILL", "remove"]
    assert (ended.status, ended.report["left_behind"], ended.report["seconds"]) == (
        0,
        ["a topic"],
        5,
    )
    mark, shown = ended.err.splitlines()
    assert mark.split()[-1] == f"-{stage.session}-" == f"-{stage.plan.seed}r-"
    assert shown == "1 of 2 checks done, 0 different; waiting for a.b"
    plan = stage.plan
    assert (plan.at_once, plan.request_timeout_s, plan.is_long) == (12, 30, False)
    assert (plan.is_disposable, ended.report["disposable"], ended.report["notes"]) == (0, 0, [])
    assert stage.options["start_new_session"]


def test_the_options_reach_the_worker_and_the_cleanup_stays_guarded(stage):
    words = "--disposable --long --at-once=3 --request-timeout=7 --area=fetch,groups --area=topics"
    assert stage.run(*words.split()).report["disposable"]
    plan = stage.plan
    assert (plan.at_once, plan.request_timeout_s, plan.is_long, plan.is_disposable) == (3, 7, 1, 1)
    assert plan.areas == ["fetch", "groups", "topics"]
    assert (stage.connector.guard.is_disposable, stage.connector.timeout_max_s) == (False, 7)


@pytest.mark.parametrize(
    ("words", "is_stopped"),
    [
        ("", 1),
        ("--area=fetch", 1),
        ("--area=fetch --check=a", 1),
        ("--check=a", 0),
        ("--disposable", 0),
    ],
)
def test_an_unfit_broker_stops_only_a_large_run_that_is_not_disposable(stage, words, is_stopped):
    stage.unfit = "it may not"
    ended = stage.run(*words.split())
    assert (ended.status, "start" in stage.calls) == ((2, False) if is_stopped else (0, True))
    assert ended.report["left_behind"] == ["a topic"]


def test_the_time_limit_ends_the_run_and_names_what_was_running(stage):
    stage.steps[3:] = [(STARTED, [Check(SECOND, "")]), *[int] * 9]
    ended = stage.run("--timeout=5")
    assert ended.report["ended"] == "it reached --timeout while it ran c.d/test_e"
    assert ended.outcomes() == {FIRST: ("equal", ""), SECOND: ("not judged", "the run ended early")}
    assert (ended.status, stage.clock.now, stage.calls[-1]) == (2, 6, "remove")


def test_the_default_time_limit_is_900_seconds(stage):
    stage.steps[3:] = [lambda: stage.clock.sleep(895), *[int] * 9]
    assert (stage.run().status, stage.clock.now) == (2, 901)


def test_a_signal_ends_the_run_and_the_cleanup_starts_without_another_probe(stage):
    stage.steps.insert(2, lambda: stage.signals.append("SIGTERM"))
    ended = stage.run()
    assert ended.report["ended"] == "it was interrupted by SIGTERM"
    assert stage.calls[2:] == ["SIGKILL", "remove"]
    assert "Cleaning up" in ended.err


@pytest.mark.parametrize(("timeout_s", "last_try_s"), [(30, 3), (1, 1)])
def test_a_failed_broker_ends_the_run_and_gets_a_short_guarded_cleanup(
    stage, timeout_s, last_try_s
):
    stage.steps.insert(3, lambda: vars(stage.watch).update(failure="is gone", well_at=2))
    ended = stage.run(f"--request-timeout={timeout_s}", "--disposable")
    assert ended.report["ended"] == "the broker at 127.0.0.1:1 is gone; this began during a.b"
    assert ended.outcomes() == {FIRST: ("equal", ""), SECOND: ("not judged", "the run ended early")}
    assert (stage.connector.timeout_max_s, stage.connector.guard.is_disposable) == (
        last_try_s,
        False,
    )


def test_a_failed_worker_makes_the_run_incomplete_and_its_last_words_are_redacted(stage):
    stage.status = 3
    stage.steps.append(lambda: (stage.plan.folder / "log").write_text("first\nno 'orders'\n"))
    ended = stage.run()
    assert ended.report["ended"].startswith("the suite failed with status 3: no '[foreign]'\nfirst")
    assert (ended.status, "orders" in json.dumps(ended.report)) == (2, False)


def test_a_check_that_never_ends_has_crashed_and_slow_checks_are_counted(stage):
    stage.steps[2:] = [done(FIRST, Outcome.NOT_JUDGED, obstacle=Obstacle.TOO_SLOW)]
    ended = stage.run()
    assert ended.outcomes()[SECOND] == ("not judged", "its process crashed in a client library")
    assert ended.report["notes"][0].startswith("Checks that were too slow to judge: 1.")


@pytest.mark.parametrize("events", [4, 1])
def test_an_unknown_check_is_refused_as_soon_as_all_are_planned(stage, events):
    del stage.steps[events:]
    ended = stage.run("--check=a.b", "--check=a.x")
    assert (ended.status, ended.report, stage.clock.now) == (2, None, 2)
    assert "--check a.x: there is no such check" in ended.err
    assert stage.calls[-1] == "remove"


def test_an_unknown_skip_is_refused_and_a_list_leaves_out_a_known_one(stage):
    assert "--skip a.x: there is no such check" in stage.run("--skip=a.x").err
    stage.steps, stage.returncode = BEGUN[:1], None
    assert stage.run("--list", "--skip=a.b").out.split() == ["fetch", SECOND]


def test_a_check_that_is_planned_late_is_not_refused(stage):
    stage.steps.insert(0, (PLANNED, [Check(FIRST, "fetch")]))
    assert stage.run("--check=c.d").status == 0


def test_a_written_baseline_makes_the_same_run_pass(stage):
    failed = [Difference(step="", failure="no", place="here")]
    steps = [*BEGUN, done(SECOND, Outcome.DIFFERENT, differences=failed)]
    for option, status in (("--write-baseline", 1), ("--baseline", 0)):
        stage.steps, stage.returncode = list(steps), None
        ended = stage.run(option, "known.toml")
        assert (ended.status, "1 of 2 checks done, 1 different" in ended.err) == (status, True)


def test_a_run_that_is_out_of_time_writes_a_baseline_that_remembers_what_it_did_not_judge(stage):
    def differs(name, place):
        failed = [Difference(step="", failure="no", place=place)]
        return done(name, Outcome.DIFFERENT, differences=failed)

    def status(option, *steps):
        stage.steps, stage.returncode = [*BEGUN, *steps], None
        return stage.run(option, "known.toml", "--timeout=6").status

    known, stuck = differs(FIRST, "here"), [int] * 9
    assert status("--write-baseline", known, *stuck) == 2
    assert status("--baseline", known, differs(SECOND, "there")) == 0
    assert status("--baseline", differs(FIRST, "elsewhere"), done(SECOND)) == 1
    # Once a check has been judged, it stays so, even if a later run does not reach it.
    assert status("--write-baseline", known, differs(SECOND, "there")) == 1
    assert status("--write-baseline", known, *stuck) == 2
    assert status("--baseline", known, differs(SECOND, "there")) == 0
    assert status("--baseline", known, differs(SECOND, "elsewhere")) == 1


def test_the_list_is_in_the_order_of_the_areas_and_touches_no_broker(stage):
    stage.steps = [(PLANNED, [Check("a", "fetch"), Check("b", "protocol")])]
    assert stage.run("--list").out.split() == ["protocol", "b", "fetch", "a"]
    assert (stage.calls, stage.plan.target) == (["start", "SIGKILL"], None)


@pytest.mark.parametrize(("status", "said"), [(0, "no such check"), (1, "the suite failed")])
def test_a_list_fails_for_an_unknown_check_or_a_failed_worker(stage, status, said):
    stage.status = status
    ended = stage.run("--list", "--check=x")
    assert (ended.status, said in ended.err) == (2, True)


@pytest.mark.parametrize(
    "word", ["--timeout=0", "--request-timeout=0", "--write-baseline=no/a", "--write-baseline=."]
)
def test_an_invalid_limit_or_file_is_refused_before_anything_is_sent(stage, word):
    assert (stage.run(word).status, stage.calls) == (2, [])


def test_the_worker_gets_no_variable_that_changes_how_tests_run(stage, monkeypatch):
    dropped = "PYTEST_ADDOPTS PYTHONOPTIMIZE PYTHONWARNINGS PYTHONSAFEPATH PYTHONDEVMODE"
    for name in (*dropped.split(), "PYTHONPATH", "KEPT"):
        monkeypatch.setenv(name, "a")
    stage.run()
    found = stage.options["env"]
    assert found.keys() & {*dropped.split(), "KEPT"} == {"KEPT"}
    assert found["PYTHONPATH"] == f"{stage.options['cwd']}{os.pathsep}{stage.folder / 'a'}"
    assert found["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] == "1"


def test_two_signals_are_noted_the_third_interrupts_and_an_ignored_one_stays_so(monkeypatch):
    handlers = {signal.SIGINT: "old", signal.SIGTERM: "old", signal.SIGHUP: signal.SIG_IGN}
    before = dict(handlers)

    def swap(number, handler):
        old, handlers[number] = handlers[number], handler
        return old

    class Signals:
        Signals, SIG_IGN = signal.Signals, signal.SIG_IGN
        signal, getsignal = swap, handlers.get

    monkeypatch.setattr(supervising, "signal", Signals)
    with supervising.noting_signals() as received:
        for number in (signal.SIGTERM, signal.SIGINT):
            handlers[number](number, None)
        assert (received, handlers[signal.SIGHUP]) == (["SIGTERM", "SIGINT"], signal.SIG_IGN)
        with pytest.raises(KeyboardInterrupt):
            handlers[signal.SIGINT](signal.SIGINT, None)
    assert handlers == before
    handlers[signal.SIGHUP] = "old"
    with supervising.noting_signals():
        assert callable(handlers[signal.SIGHUP])


def test_each_event_is_read_once_and_only_when_it_is_whole(tmp_path):
    plan = RunPlan(folder=tmp_path, release="", areas=[], words=[])
    events, path = Events(plan), tmp_path / "events"
    for event in BEGUN:
        plan.emit(*event)
    whole = path.read_bytes()
    path.write_bytes(whole[:-3])
    assert events.new() == BEGUN[:1]
    path.write_bytes(whole)
    assert (events.new(), events.new()) == (BEGUN[1:], [])


def test_every_check_that_was_running_at_the_time_limit_is_named(stage):
    stage.steps[2:] = [(STARTED, [Check(SECOND, "")]), *[int] * 9]
    assert stage.run("--timeout=5").report["ended"].endswith("while it ran a.b, c.d/test_e")


def test_a_failure_between_checks_is_placed_at_the_next_one_to_start(stage):
    stage.steps[2:] = [
        (STARTED, [Check(SECOND, "")]),
        lambda: vars(stage.watch).update(failure="is gone", well_at=0),
    ]
    assert stage.run().report["ended"].endswith("this began during a.b")


def test_only_the_last_1500_characters_of_a_failed_workers_log_are_shown(stage):
    stage.status = 3
    stage.steps.append(lambda: (stage.plan.folder / "log").write_text("x" * 2000 + "\nend"))
    assert stage.run().report["ended"].endswith(f": end\n{'x' * 1496}\nend")
