"""Which scenarios are replayed, in which order, and which of their steps are judged."""

import pickle
from dataclasses import replace

import pytest

from kbroker.common.releases.release import find_release
from kbroker.compat import login
from kbroker.compat.command import replaying, worker
from kbroker.compat.command.plan import Events, RunPlan
from kbroker.compat.command.target import Advertised, Target
from kbroker.compat.differential.normal import Names
from kbroker.compat.differential.peer import Entry
from kbroker.compat.differential.recording import Recording
from kbroker.compat.differential.scenario_runner import Observations
from kbroker.compat.differential.scenarios import Scenario
from kbroker.compat.guard import Guard
from kbroker.compat.marks import Needs
from kbroker.compat.raw import Connector
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.fetch import FetchRequest

from .scripted import Clock

SERVED = dict.fromkeys(ApiKey, range(20))
READ = Entry("read", "Fetch", 12, {}, {"high_watermark": 1})
LATER = replace(READ, version=13)
WRONG = replace(READ, answer={"high_watermark": 2})
WITHHELD = replace(READ, answer="withheld")
PLAIN = Scenario("a.b", (FetchRequest,), print)
EQUAL, DIFFERENT, GUARDED = ("equal", ""), ("different", ""), ("not judged", "needs --disposable")


def observed(steps, end=""):
    return Observations(Names("host", 1, "prefix", 0, 1, {}), list(steps), end)


class Replay:
    """Stands in for the recording and for the broker's responses."""

    def __init__(self, patch, folder):
        self.scenarios, self.theirs, self.ours, self.seconds = [PLAIN], [READ], observed([READ]), 0
        self.sent, self.connectors, self.clock = [], [], Clock()
        target = Target(Advertised(1, "a", "a:1"), {}, 1, {1: ("a", 1)}, dict(SERVED))
        self.plan = RunPlan(
            folder=folder, release="4.4", areas=[], words=[], target=target, seed="s"
        )
        self.events = Events(self.plan)
        patch.setattr(login, "chosen", lambda: None)
        patch.setattr(replaying, "time", self.clock)
        patch.setattr(replaying, "read", self._read)
        patch.setattr(replaying, "all_scenarios", lambda: self.scenarios)
        patch.setattr(replaying, "run_all", self._run_scenario)

    def _read(self, _path):
        recorded = {one.name: observed(self.theirs) for one in self.scenarios}
        return Recording("Kafka", "", "", {}, SERVED, recorded)

    def _run_scenario(self, scenarios, sides, _versions, seed, at_once):
        self.connectors.append(sides["r"].connector)
        assert (list(sides), seed, at_once) == (["r"], "s", 1)  # the guard's mark is "-sr-"
        self.sent += [one.name for one in scenarios]
        self.clock.sleep(self.seconds)
        return [{"r": self.ours}]

    def outcomes(self):
        for jobs in replaying.Replays(self.plan, Connector(Guard("")), find_release("4.4")).jobs():
            for job in jobs:
                job()
        (first, started), (second, checks) = self.events.new()
        assert (first, len(started), second) == ("started", 1, "done")
        return [(check.outcome, check.reason) for check in checks]


@pytest.fixture
def replay(monkeypatch, tmp_path):
    return Replay(monkeypatch, tmp_path)


@pytest.mark.parametrize("change", [{"alone": True}, {"marks": {Needs.DISPOSABLE}}])
def test_a_scenario_that_changes_the_cluster_is_sent_only_to_a_disposable_broker(replay, change):
    replay.scenarios = [replace(PLAIN, **change)]
    ((outcome, reason),) = replay.outcomes()
    assert (outcome, reason.partition(":")[0], replay.sent) == (*GUARDED, [])
    replay.plan.is_disposable = True
    assert replay.outcomes() == [EQUAL]


def test_a_scenario_is_not_sent_to_a_broker_that_lacks_its_api(replay):
    del replay.plan.target.served[ApiKey.FETCH]
    assert (replay.outcomes(), replay.sent) == ([("not supported", "Fetch is not advertised")], [])


def test_only_the_selected_checks_of_the_selected_scenarios_are_reported(replay):
    replay.scenarios.append(replace(PLAIN, name="a.c"))
    replay.theirs, replay.ours = [READ, LATER], observed([WRONG, LATER])
    replay.plan.words = ["a.c/Fetch/v13"]
    assert (replay.outcomes(), replay.sent) == ([EQUAL], ["a.c"])


@pytest.mark.parametrize(
    ("theirs", "ours", "end", "outcomes"),
    [
        ([READ, LATER], [WRONG, LATER], "", [DIFFERENT, EQUAL]),
        ([READ, LATER], [WITHHELD, LATER], "", [GUARDED, EQUAL]),
        ([READ, LATER], [WRONG], "Unsafe: no (a)", [DIFFERENT, GUARDED]),
        ([READ, LATER], [READ], "", [EQUAL, ("not judged", "the scenario took another course")]),
    ],
)
def test_only_what_the_guard_withheld_needs_disposable(replay, theirs, ours, end, outcomes):
    replay.theirs, replay.ours = theirs, observed(ours, end)
    assert replay.outcomes() == outcomes


def test_a_step_that_a_setting_decides_gets_that_reason(replay):
    replay.plan.target.settings["delete.topic.enable"] = "false", 4
    replay.theirs = [READ, LATER]
    replay.ours = observed([replace(WRONG, marks={Needs.DELETION}), LATER])
    assert replay.outcomes() == [("not judged", "needs delete.topic.enable=true"), EQUAL]


def test_a_throttled_replay_is_not_judged(replay):
    theirs, ours = (replace(READ, answer={"throttle_time_ms": n}) for n in (0, 5))
    replay.theirs, replay.ours = [theirs], observed([ours])
    assert replay.outcomes() == [("not judged", "a quota throttles the run")]


@pytest.mark.parametrize(("seconds", "outcome"), [(44, "different"), (45, "not judged")])
def test_a_group_scenario_that_takes_45_seconds_is_not_judged(replay, seconds, outcome):
    theirs, ours = (Entry("a", "ShareGroupHeartbeat", 1, {}, {"x": n}) for n in (0, 5))
    replay.theirs, replay.ours, replay.seconds = [theirs], observed([ours]), seconds
    replay.clock.now = 100
    assert replay.outcomes()[0][0] == outcome


@pytest.mark.parametrize(("name", "outcome"), [("retention.ms", EQUAL), ("flush.ms", DIFFERENT)])
def test_only_a_config_that_inherits_a_changed_setting_may_differ(replay, name, outcome):
    def step(value):
        configs = [{"name": name, "value": value, "config_source": 4}]
        return Entry("a", "CreateTopics", 7, {}, {"topics": [{"name": "t", "configs": configs}]})

    replay.plan.target.settings["log.retention.hours"] = "1", 4
    replay.theirs, replay.ours = [step("1")], observed([step("2")])
    assert replay.outcomes() == [outcome]


@pytest.mark.parametrize(
    ("release", "is_disposable", "words", "phases"),
    [
        ("4.4", False, [], ["slow a.keeps a.deletes test"]),
        ("4.4", True, [], ["slow test", "a.keeps", "a.deletes", "a.alone"]),
        ("3.9", False, [], ["slow a.keeps", "a.deletes test"]),
        ("3.9", True, [], ["slow", "test", "a.keeps", "a.deletes", "a.alone"]),
        ("4.4", False, ["a"], ["a.keeps a.deletes"]),
        ("4.4", False, ["a.keeps", "clients.a"], ["slow a.keeps test"]),
    ],
)
def test_jobs_that_would_disturb_each_other_run_in_separate_phases(
    replay, monkeypatch, release, is_disposable, words, phases
):
    def side_by_side(jobs, _plan):
        for job in jobs:
            job()
        found.append(" ".join(replay.sent))
        replay.sent.clear()

    def with_tests(_plan, _connector, _doubts, _folders, run):
        run([lambda: replay.sent.append("test")], [lambda: replay.sent.append("slow")])

    found, plan = [], replay.plan
    plan.release, plan.is_disposable, plan.words = release, is_disposable, words
    replay.scenarios = [
        replace(PLAIN, name="a.alone", alone=True),
        replace(PLAIN, name="a.deletes", requests=(DeleteTopicsRequest,)),
        replace(PLAIN, name="a.keeps"),
    ]
    (plan.folder / "plan").write_bytes(pickle.dumps(plan))
    monkeypatch.setattr(worker.os, "fork", lambda: 1)
    monkeypatch.setattr(worker.apache, "choose", id)
    monkeypatch.setattr(worker.Limit, "default_s", worker.Limit.default_s)  # the worker lowers it
    monkeypatch.setattr(worker, "_side_by_side", side_by_side)
    monkeypatch.setattr("kbroker.compat.command.testing.with_tests", with_tests)
    worker.main(plan.folder)
    assert found + replay.sent == phases
    assert {one.guard.is_disposable for one in replay.connectors} == {is_disposable}
