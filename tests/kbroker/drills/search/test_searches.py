"""Searches real processes for the bugs that need a link, a held call, a pair or a cluster."""

import json
import os
import signal
import socket
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import until
from kbroker.testing import BrokerFailed, drill
from tests.kbroker.drills.samples import POST

from .store import store

pytest.importorskip("confluent_kafka")

SHOP = [sys.executable, str(Path(__file__).with_name("shop.py"))]
# Each bug, the scenario in which it loses records, and some words of the cause.
BUGS = {
    "quick-stop": ("db.2+sigterm", "polled but not finished"),
    "without-group": ("idle+sigterm", "starts at the end"),
    "outbox": ("write+down+sigkill", "counts as done before its output is"),
    "few-retries": ("db.2+long-down", "After a failed call to db"),
    "unchecked-delivery": ("write+rejection", "failed for good"),
    "unchecked-status": ("db.2+refused", "After a failed call to db"),
    "permanent-errors": ("db.2+status-404", "After a failed call to db"),
    "highest-offset": ("db.2+record-down+sigkill", ""),
    "full-queue": ("busy+sigterm", ""),
}
# The recordings have the faulty versions of the last three.
SCENARIOS_OF_FIXES = {name: scenario for name, (scenario, _) in BUGS.items()} | {
    "lost-coordinator": "commit+move",
    "unchecked-dead-letter": "db.2+down+rejection",
    "two-epochs": "write+split",
}


@pytest.fixture
def searched(folder):
    """Return a function that drills a service of shop.py with the options that its team gives."""

    def run(name, *words, **more):
        options = {"links": {"db": address}, "setup": ": >rows", "results": "sed '/^at /d' rows"}
        if name == "outbox":
            del options["results"]
        elif name == "two-epochs":
            options = {"fail_on": "warning"}
        elif name == "unchecked-delivery":
            options = {}
        elif name == "early-response":
            options = {"env": {"PORT": "{port}"}, "feed": POST}
        return drill([*SHOP, name, *words], service=True, seed="seed.jsonl", **options | more)

    with store(folder / "rows") as address:
        yield run


def errors_in(report):
    return [f for each in report.drills for f in each.findings if f.level == "error"]


@pytest.mark.slow
def test_a_failed_insert_is_confirmed_by_three_repeats(searched):
    baseline, result = searched("failed-insert", only=["db.2+reset"], patience=4).drills
    assert (baseline.result, result.result) == ("ok", "failed")
    assert (result.failures, result.repeats) == (3, 3)
    assert [(each.rule, each.count) for each in result.findings] == [("lost", 1)]


@pytest.mark.full
@pytest.mark.parametrize(
    ("way", "more"), [("fixed", []), ("exits", ["db.2+status-404", "db.2+poison-record"])]
)
def test_a_sink_that_writes_a_dead_letter_or_exits_after_a_status_passes(searched, way, more):
    scenarios = [*more, "db.2+status-413", "db.2+status-409-after"]
    report = searched("permanent-errors", way, only=scenarios)
    outcomes = [(each.result, each.has_warning) for each in report.drills]
    assert outcomes == [("ok", False)] * (1 + len(scenarios))


@pytest.mark.full
def test_a_sink_that_drops_a_record_whose_call_always_fails_has_lost_it(searched):
    report = searched("permanent-errors", only=["db.2+poison-record"], patience=4)
    assert [(each.rule, each.count) for each in errors_in(report)] == [("lost", 1)]


@pytest.mark.slow
def test_a_spent_budget_leaves_only_the_scenarios_untried_that_are_not_essential(searched):
    report = searched("failed-insert", "fixed", only=["eviction", "work.30+freeze"], budget=0.1)
    assert [(each.outcome, each.is_essential) for each in report.drills[1:]] == [
        ("ok", True),
        ("untried", False),
    ]
    states = {each.name: each.state for each in report.essential}
    assert (states["an eviction"], states["a deployment"]) == ("happened", "skipped")


@pytest.mark.full
@pytest.mark.parametrize(("words", "has_failed"), [([], True), (["fixed"], False)])
def test_the_essential_faults_alone_tell_a_bug_from_its_fix(searched, words, has_failed):
    report = searched("failed-insert", *words, budget=0)
    assert (report.has_failed, report.missing_essentials) == (has_failed, [])
    assert all(each.is_essential for each in report.drills[1:])
    assert len(report.untried) >= 100


@pytest.mark.slow
def test_after_ctrl_c_the_report_has_the_scenarios_that_were_tried(folder):
    words = [sys.executable, "-m", "kbroker", "drill", "--service", "--seed", "seed.jsonl"]
    words += ["--json=out", "--only=fetch+short,write+blackout,write+down", "--jobs=1", "--nodes=1"]
    words += ["--", *SHOP, "unchecked-delivery", "fixed"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert any(each.startswith("fetch+short") for each in process.stdout)
        finally:
            process.send_signal(signal.SIGINT)
            process.communicate()
    report = json.loads(Path("out").read_text())
    assert (process.returncode, report["interrupted_by"]) == (128 + signal.SIGINT, "SIGINT")
    assert [each["result"] for each in report["drills"]] == ["ok", "ok", *["not reached"] * 2]
    assert report["drills"][-1]["reason"] == "the run was interrupted by SIGINT"
    assert [e["name"] for e in report["essential"] if e["state"] == "untried"] == [
        "an outage of Kafka"
    ]


def test_a_link_that_the_service_never_uses_is_an_error(searched):
    with pytest.raises(BrokerFailed, match="never used the link db"):
        searched("two-epochs", links={"db": f"127.0.0.1:{free_ports(1)[0]}"})


@pytest.mark.slow
def test_a_link_to_a_server_that_is_not_there_is_an_error(searched):
    with pytest.raises(BrokerFailed, match=r"--link db: cannot connect to \S+: [\w ]+ refused"):
        searched("failed-insert", links={"db": f"127.0.0.1:{free_ports(1)[0]}"}, patience=5)


@pytest.mark.slow
def test_a_feed_that_always_fails_is_an_error(searched):
    with pytest.raises(BrokerFailed, match=r"--feed never succeeded. It exited with status 7: no"):
        searched("early-response", feed="echo no; exit 7", patience=3)


@pytest.mark.slow
def test_ctrl_c_leaves_no_process_and_closes_the_port_of_the_link(folder):
    service = 'echo "$KBROKER_LINK_DB" >link.new; mv link.new link; sleep 600'
    words = [sys.executable, "-m", "kbroker", "drill", "--service", "--seed", "seed.jsonl"]
    words += ["--link", f"db=127.0.0.1:{free_ports(1)[0]}", "--feed", "sleep 600"]
    with subprocess.Popen([*words, "--", "sh", "-c", service], process_group=0) as process:
        try:
            until(Path("link").exists)
        finally:
            os.killpg(process.pid, signal.SIGINT)
    assert process.returncode == 128 + signal.SIGINT
    host, _, port = Path("link").read_text().strip().partition(":")
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((host, int(port)))


@pytest.mark.full
@pytest.mark.parametrize("name", BUGS)
def test_the_scenario_for_a_bug_finds_and_names_it(searched, name):
    scenario, cause = BUGS[name]
    (found, *_) = errors_in(searched(name, only=[scenario], patience=10))
    assert (found.rule, cause in found.cause) == ("lost", True), found


@pytest.mark.full
@pytest.mark.parametrize("name", SCENARIOS_OF_FIXES)
def test_the_scenario_for_a_bug_passes_once_that_is_fixed(searched, name):
    report = searched(name, "fixed", only=[SCENARIOS_OF_FIXES[name]])
    assert [(each.result, each.has_warning) for each in report.drills] == [("ok", False)] * 2


@pytest.mark.full
def test_a_result_that_comes_late_through_a_retry_topic_is_not_lost(searched):
    report = searched("retry-topic", "fixed", only=["db.2+reset", "db.2+lost-response"])
    assert [(each.result, each.has_warning) for each in report.drills] == [("ok", False)] * 3


@pytest.mark.full
def test_a_record_that_is_dropped_in_a_retry_topic_is_lost(searched):
    assert [each.rule for each in errors_in(searched("retry-topic", only=["db.2+reset"]))] == [
        "lost"
    ]


@pytest.mark.full
def test_a_pair_is_reduced_to_the_fault_that_does_the_harm_alone(searched):
    _, result = searched("failed-insert", only=["db.2+reset+sigterm"], patience=4).drills
    assert (result.result, result.confirmed_in) == ("failed", "db.2+reset")


@pytest.mark.full
def test_a_failure_is_named_repeated_and_kept_with_its_smallest_sizes(searched):
    name = "db.2+down:lasts=7s+large:bytes=1000"
    _, drawn, least = searched("few-retries", only=[name], patience=4).drills
    assert (drawn.name, drawn.same_as) == (name, least.name)
    assert least.failures == least.repeats > 0
    assert least.name == "db.2+down:lasts=7s"
    assert f"--only {least.name} --" in least.repeat
    assert tomllib.loads(least.to_keep) == {"keep": [{"scenarios": [least.name]}]}


@pytest.mark.full
def test_an_outage_is_blamed_for_a_loss_in_the_round_after_it(searched):
    scenarios = ["db.2+long-down", "commit+refused"]
    _, outage, later = searched("broken-by-outage", only=scenarios, patience=4).drills
    assert (outage.result, outage.confirmed_in) == ("failed", scenarios[0])
    assert outage.failures == outage.repeats  # how many fit depends on the machine's load
    assert (later.result, later.has_warning) == ("ok", False)
    assert f"--only {','.join(scenarios)} --" in outage.repeat
