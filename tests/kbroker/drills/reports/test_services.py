"""How each form of the report keeps the services of a system apart."""

import json
import re
from dataclasses import replace

import pytest

from kbroker.drills.report_types import EssentialResult
from kbroker.drills.reports.files import json_text, junit_text
from kbroker.drills.reports.grid import CALLS, INCIDENTS
from kbroker.drills.reports.page import html_text
from kbroker.drills.reports.text import brief, details, line
from kbroker.drills.reports.timeline import timeline
from kbroker.drills.wording import bug_title, is_success

from .outcomes import cases, drill, finding, moment, page_of, report, scenarios, styled, words
from .systems import CHARGED_TWICE, failed, system

FORMS = [brief, details, junit_text, json_text, html_text]
SCENARIO = "orders:commit+sigkill"
CRASH = EssentialResult(name="a crash", scenarios=[SCENARIO], state="happened")


@pytest.mark.parametrize("form", FORMS)
def test_a_bugs_heading_names_the_service_that_is_to_blame(form):
    outcome = system(failed(SCENARIO, CHARGED_TWICE))
    assert "Bug 1 of 1, in payments: records are duplicated" in form(outcome)


def test_a_drills_line_its_test_case_and_the_json_name_the_service_that_is_to_blame():
    result = replace(failed(SCENARIO, CHARGED_TWICE), reason="duplicated: 1 result")
    assert line(result) == f"{SCENARIO} FAILED  payments: duplicated: 1 result"
    assert line(replace(result, same_as="a+b")) == f"{SCENARIO} FAILED  payments: as in a+b"
    assert cases(system(result))[SCENARIO][0].get("message") == "payments: duplicated: 1 result"
    assert json.loads(json_text(system(result)))["bugs"][0]["service"] == "payments"


@pytest.mark.parametrize("rule", ["duplicated", "stored-twice", "command-failed"])
def test_the_errors_of_two_services_are_two_bugs(rule):
    outcome = system(failed(SCENARIO, CHARGED_TWICE, finding(rule, service="orders")))
    assert [[e.service for e in each.example.findings] for each in outcome.bugs] == [
        ["payments"],
        ["orders"],
    ]


@pytest.mark.parametrize("form", [brief, details, junit_text, html_text])
def test_the_same_warning_of_two_services_is_shown_for_each(form):
    warnings = [finding("risky", "warning", service=each) for each in ("orders", "payments")]
    text = form(system(drill("a", *warnings)))
    assert "orders: risky" in text
    assert "payments: risky" in text


def test_a_system_whose_baseline_run_failed_is_shown_without_a_command():
    outcome = system(drill("baseline", finding("command-failed")), services=[])
    assert "the system does not work" in bug_title(outcome, 1)
    assert words(page_of(outcome).find("body/header/p")) == "system"


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("findings", [[], [CHARGED_TWICE]])
def test_the_summary_of_a_single_service_too_names_what_was_never_hit(form, findings):
    outcome = replace(report(drill("a", *findings), is_service=True), never_hit=["the group audit"])
    assert re.search("(No fault hit|A failure that hits) the group audit", form(outcome))
    assert not is_success(outcome)


def test_only_the_terminal_shortens_a_long_list_of_what_was_never_hit():
    outcome = system(drill("a"), never_hit=[f"the group g{at}" for at in range(9)])
    assert ["g8" in each(outcome) for each in FORMS] == [False, False, True, True, True]


@pytest.mark.parametrize(
    ("passed", "sentence", "missed"),
    [
        ("orders:a+b payments:a+b shipping:a+b", "It covers orders, payments and shipping.", []),
        (
            "orders:a+b idle+b",
            "It covers orders, but not payments and shipping.",
            ["payments and shipping"],
        ),
        ("idle+b", "No service had a fault of its own.", ["orders, payments and shipping"]),
    ],
)
def test_a_run_without_a_failure_says_which_services_it_covers(passed, sentence, missed):
    tried = drill("a", scenarios=scenarios(ok=passed, not_reached="payments:c+d"))
    outcome = system(tried, essential=[CRASH])
    assert all(sentence in each(outcome) for each in (junit_text, json_text, html_text))
    assert "that this system can meet" in html_text(outcome)
    assert re.findall(r"A failure that hits (.*?)\.", brief(outcome)) == missed


def test_many_essential_faults_keep_the_summary_and_the_page_short():
    missed = [replace(CRASH, name=f"crash {at}", state="not reached") for at in range(9)]
    outcome = system(drill("a"), essential=[*[CRASH] * 30, *missed])
    assert ["crash 8:" in each(outcome) for each in (details, html_text)] == [False, True]
    shown, folded = styled(page_of(outcome), "list")[0]
    assert (len(shown), folded[0].text) == (9, "30 that happened or were not due")


def test_the_grid_has_tables_for_each_service_and_a_row_for_each_aim():
    aimed = "payments:commit@b.1+eviction payments:commit@a+eviction payments:fetch+eviction"
    drills = failed("orders:write+down", CHARGED_TWICE), drill("a", scenarios=scenarios(ok=aimed))
    outcome = system(*drills, untried=["idle+rolling-restart", "orders:write+down:lasts=8s"])
    parts = styled(page_of(outcome), "grid")[0].findall("details")
    assert [(words(each[0]), "open" in each.attrib) for each in parts] == [
        ("orders 1 failed, 1 untried", True),
        ("payments 3 ok", False),
        ("The whole system 1 untried", False),
    ]
    assert [[each.text for each in part.iter("caption")] for part in parts[:2]] == [
        [CALLS],
        [INCIDENTS],
    ]
    rows = [each.text for each in parts[1].iterfind(".//tbody/tr/th")]
    assert rows == ["fetch", "commit@a", "commit@b.1"]
    assert parts[0].find(".//td/a").get("href") == "#bug-1"


def test_the_timeline_has_lanes_for_each_involved_service_and_one_for_each_other():
    figure = page_of(system(failed(SCENARIO, CHARGED_TWICE))).find("body/article/figure/svg")
    lanes = {int(each.get("y")): each.text for each in styled(figure, "lane-name")}
    work = ["fetches", "writes", "commits"]
    assert [*lanes.values()] == [
        "fault",
        "orders",
        *work,
        "process",
        "payments",
        *work,
        "shipping",
    ]
    rows = {}
    for mark in styled(figure, "fetch"):
        if mark.tag == "line":
            row = [*lanes].index(int(mark.get("y1")) + 5)
            rows.setdefault(row, set()).add(mark.findtext("title").split()[-2])
    assert rows == {2: {"orders:"}, 7: {"payments:"}, 10: {"shipping:"}}


def test_the_services_beyond_a_dozen_share_a_lane():
    names = [f"s{at}" for at in range(30)]
    moments = [moment(at, "fetch", actor=f"{each}: app") for at, each in enumerate(names)]
    lanes = styled(timeline(drill("a", timeline=moments), names), "lane-name")
    assert [each.text for each in lanes] == [*names[:12], "other services"]
