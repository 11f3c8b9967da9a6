"""The workload as a check of `kbroker compat`."""

import pytest

from kbroker.compat.command import main
from kbroker.compat.reports.results import Check, Outcome
from tests.compat.command.running import compat
from tests.compat.planted.bugs import FETCHED, each
from tests.compat.planted.proxy import behind_proxy

from . import plants


@pytest.mark.slow
def test_a_failure_is_one_cause_with_its_seed_and_settings(new_broker, tmp_path, monkeypatch):
    def hide_the_high_watermark(call):
        yield
        for one in each(call.response, FETCHED):
            one.high_watermark = -1

    def with_gzip(settings):
        return new_broker(settings | {"compression.type": "gzip"})

    monkeypatch.setattr(main, "WORKLOAD_S", 3)
    with behind_proxy(with_gzip, [("Fetch", hide_the_high_watermark)], {}) as bootstrap:
        ended = compat(tmp_path, bootstrap, "--check=workload", "--seed=7")
    assert (ended.status, ended.different, ended.report["left_behind"]) == (1, ["workload"], [])
    cause = ended.report["findings"][0]
    assert "Seed 7; smallest set of settings found: none (the plain application)" in ended.out
    assert (
        cause["title"] == "The workload breaks “watermarks and listed offsets agree with the log”"
    )
    assert "Repeating" not in ended.err  # on kbroker, although a setting differs
    assert cause["severity"] == "risks data"
    assert "--seed 7" in cause["repeat"]


@pytest.mark.slow
def test_the_workload_can_be_skipped(broker, tmp_path):
    ended = compat(tmp_path, broker.bootstrap, "--check=workload", "--skip=workload")
    assert ended.outcomes() == {"workload": ("not judged", "left out by --skip workload")}


def test_the_note_of_a_check_is_printed_and_reported(tmp_path, monkeypatch):
    check = Check("workload", "workload", Outcome.EQUAL, note="It passed only in a second run.")
    monkeypatch.setattr(main.Rounds, "run_round", lambda self, _: self.run.checks.append(check))
    ended = compat(tmp_path, "127.0.0.1:1")
    assert (ended.status, ended.report["notes"]) == (0, [check.note])
    assert check.note in ended.out


@pytest.mark.full
def test_kbroker_keeps_the_invariants(new_broker, tmp_path):
    ended = compat(tmp_path, new_broker().bootstrap, "--check=workload")
    assert ended.outcomes()["workload"][0] == "equal", ended.out
    assert (ended.status, ended.report["left_behind"]) == (0, [])


@pytest.mark.full
def test_a_whole_run_finds_two_bugs_and_the_settings_of_each(new_broker, tmp_path):
    planted = [
        ("Produce", plants.a_connection_is_closed_after_256_writes_with_acks_0),
        ("JoinGroup", plants.a_member_expires_while_its_join_waits),
    ]
    with behind_proxy(new_broker, planted, {}) as bootstrap:
        ended = compat(tmp_path, bootstrap, "--check=workload")
    failures = [one["example"]["failure"].splitlines()[0] for one in ended.report["findings"]]
    assert sorted(one.rpartition("found: ")[2] for one in failures) == [
        "group=classic members=slow",
        "producer=acks-0 writes=many",
    ], ended.out
