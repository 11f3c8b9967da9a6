"""The list of distinct bugs, for test suites and for services."""

import tomllib
from dataclasses import replace

import pytest

from kbroker.drills.bug_grouping import RULES, bugs_in
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.own_findings import own_finding
from kbroker.drills.report_types import StoryLine
from kbroker.drills.reports.questions import HARMS
from kbroker.drills.reports.text import brief
from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.wording import bug_title

from .failures import EARLY, LOST, failure, report_on
from .reports.outcomes import drill, finding, report
from .samples import STALLED, checked, observed, options, records, verdict_on

HANGS = own_finding("stuck", "It has stopped.", cause="Hangs.")


def listed(bugs):
    return [
        (each.harm, [one.rule for one in each.example.findings], each.scenarios or each.drills)
        for each in bugs
    ]


def test_every_rule_that_harms_records_has_one_harm():
    rules = [rule for each in RULES.values() for rule in each]
    assert len(rules) == len(set(rules))
    assert set(HARMS) - set(rules) == {"producer-per-record", "risky-setting"}


def test_the_worst_harm_comes_first():
    rules = ["command-failed", "retry-overtaken", "stored-twice", "stuck", "wrong", "lost"]
    harms = [each.harm for each in bugs_in([drill(rule, finding(rule)) for rule in rules])]
    assert harms == ["lost", "wrong", "stuck", "duplicated", "reordered", "other"]


def test_tests_that_fail_beside_an_error_of_the_checker_are_no_further_bug():
    failed, twice = finding("command-failed"), finding("stored-twice")
    drills = [drill("a", failed, twice), drill("b", twice), drill("c", failed), drill("d")]
    assert listed(bugs_in(drills)) == [
        ("duplicated", ["stored-twice", "command-failed"], ["a", "b"]),
        ("other", ["command-failed"], ["c"]),
    ]


@pytest.mark.parametrize(
    ("rule", "title"),
    [
        ("command-failed", ", or a problem of the set-up: the service does not work"),
        ("duplicated", ": records are duplicated"),
    ],
)
def test_a_failed_baseline_run_comes_first(rule, title):
    outcome = report(drill("a", finding("lost")), drill("baseline", finding(rule)), is_service=True)
    assert bug_title(outcome, 1) == f"Bug 1 of 2{title}, without any fault"


def test_each_bug_of_a_round_has_its_own_scenarios_command_and_lines():
    verdicts = [
        failure("write+sigkill", EARLY, same_as="commit+sigkill"),
        failure("commit+eviction", HANGS, EARLY),
        failure("commit+sigkill", EARLY, checked("commit-past-end")),
    ]
    lost, stuck = bugs = report_on(verdicts).bugs
    assert listed(bugs) == [
        ("lost", ["lost"], ["commit+eviction", "commit+sigkill", "write+sigkill"]),
        ("stuck", ["stuck"], ["commit+eviction"]),
    ]
    assert "--only commit+eviction" in stuck.repeat
    accepted = [[e["harm"] for e in tomllib.loads(each.to_accept)["accept"]] for each in bugs]
    assert accepted == [["lost", "commit-past-end"], ["stuck"]]
    assert tomllib.loads(lost.to_keep) == {"keep": [{"scenarios": ["commit+eviction"]}]}


def test_a_failure_of_a_pair_that_was_reduced_to_one_fault_is_listed_with_that_bug():
    pair = failure("db.2+reset+sigkill", LOST, same_as="db.2+reset")
    bugs = report_on([pair, failure("db.2+reset", LOST)]).bugs
    assert listed(bugs) == [("lost", ["lost"], ["db.2+reset", "db.2+reset+sigkill"])]


@pytest.mark.parametrize(("fail_on", "harms"), [("error", []), ("warning", ["lost"])])
def test_a_warning_is_a_bug_only_if_it_fails_the_run(fail_on, harms):
    warned = Verdict(observed("db.2+reset"), [replace(LOST, level="warning")])
    assert [each.harm for each in report_on([warned], fail_on=fail_on).bugs] == harms


def test_two_bugs_in_many_scenarios_take_about_fifty_lines():
    told = {"headline": "o1 was lost.", "story": [StoryLine(time=1, text="x")] * 5, "fix": "y"}
    lost, hangs = replace(EARLY, **told), replace(HANGS, **told)
    verdicts = [failure(f"db.{at}+reset", lost) for at in range(1, 9)]
    verdicts += [failure(f"db.{at}+down", hangs) for at in range(1, 9)]
    bugs, _, _summary = brief(report_on(verdicts)).rpartition("\n\n")
    assert len(bugs.split("\n")) <= 48


def stall(name, fields, **of_verdict):
    found = verdict_on(options(), observed(name, **STALLED | fields), Differences(records("1")))
    return replace(found, **of_verdict or {"failures": 3, "repeats": 3})


def test_a_stall_is_one_bug_whether_or_not_its_consumer_is_still_in_the_group():
    stalls = [
        stall("commit+server-error", {}),
        stall("commit+eviction", {"has_members": False}),
        stall("db.1+reset", {}),
    ]
    of_consumer, of_link = report_on(stalls).bugs
    assert (len(of_consumer.scenarios), of_link.scenarios) == (2, ["db.1+reset"])
    entries = tomllib.loads(of_consumer.to_accept)["accept"]
    assert {each["id"] for each in entries} == {"left-group", "stands-still:consumer"}


def test_a_stall_that_the_search_has_put_down_to_another_scenario_is_listed_with_that_bug():
    later = stall("write+move", {"is_polling": False}, same_as="write+reset")
    (bug,) = report_on([stall("write+reset", {}), later]).bugs
    assert bug.scenarios == ["write+reset", "write+move"]
