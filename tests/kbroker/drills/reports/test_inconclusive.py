"""Each form of the report says that a run is inconclusive, what it saw and how to find out."""

import json
from xml.etree import ElementTree

import pytest

from kbroker.cli.drill import exit_status
from kbroker.drills.reports.files import json_text, junit_text
from kbroker.drills.reports.text import brief, details, line
from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.seen_harm import Doubt, SeenHarm
from tests.kbroker.drills.failures import LOST, failure, report_on
from tests.kbroker.drills.samples import observed

from .outcomes import page_of, words
from .summaries import check_summary, states_in

NAME = "db.1+reset"


def doubted(doubt=Doubt.SHARED):
    return Verdict(observed(NAME), [SeenHarm(observed(NAME), LOST, doubt=doubt).as_reported])


@pytest.fixture
def report():
    return report_on([doubted(), Verdict(observed("db.2+reset"))])


def test_an_inconclusive_run_has_its_own_status_and_does_not_pass(report):
    assert (exit_status(report), report.is_inconclusive, report.has_failed) == (75, True, True)
    assert ([each.result for each in report.drills], report.bugs) == (
        ["ok", "inconclusive", "ok"],
        [],
    )


@pytest.mark.parametrize("doubt", Doubt)
@pytest.mark.parametrize("form", [brief, details])
def test_the_text_says_what_was_seen_and_how_to_find_out(form, doubt):
    report = report_on([doubted(doubt)])
    check_summary(report)
    text = " ".join(form(report).split())
    assert f"Inconclusive in {NAME}: lost" in text
    assert (doubt in text, "PASSED" in text) == (True, False)
    assert states_in(report) == {"at-least-once": "UNPROVEN"}
    assert line(report.drills[1]).split()[:3] == [NAME, "INCONCLUSIVE", "lost:"]


def test_the_json_has_the_result_and_the_doubt(report):
    document = json.loads(json_text(report))
    drill = document["drills"][1]
    assert (document["is_inconclusive"], drill["result"]) == (True, "inconclusive")
    assert drill["scenarios"][0]["result"] == "inconclusive"
    assert drill["findings"][0]["doubt"] == Doubt.SHARED
    assert "1 ok, 0 failed, 0 not reached, 1 inconclusive" in document["summary"]


def test_junit_counts_an_inconclusive_drill_as_an_error(report):
    suites = ElementTree.fromstring(junit_text(report))
    (error,) = suites.iter("error")
    assert (suites.get("errors"), error.get("type")) == ("1", "inconclusive")
    assert Doubt.SHARED in error.text


def test_the_page_begins_with_the_doubt(report):
    (conclusion,) = page_of(report).iterfind(".//p[@class='conclusion inconclusive']")
    assert words(conclusion).startswith(f"The run is inconclusive. {Doubt.SHARED}")


def test_a_failure_outweighs_a_doubt():
    report = report_on([doubted(), failure("db.2+reset", LOST)])
    assert (exit_status(report), report.is_inconclusive) == (65, False)
    check_summary(report)
