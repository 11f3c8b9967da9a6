"""From the verdicts on scenarios to the results of drills, and to the reports on them."""

import json
from dataclasses import replace
from xml.etree import ElementTree

import pytest

from kbroker.drills.catalogue import NAMED, drill_of
from kbroker.drills.faults.definitions.changes import WAS_MET
from kbroker.drills.plan.planning import Planned
from kbroker.drills.report_building.drills import BACKLOG_RESULTS, baseline_result, drill_result
from kbroker.drills.report_types import StoryLine
from kbroker.drills.reports.files import json_text, junit_text
from kbroker.drills.reports.page import html_text
from kbroker.drills.reports.text import details, line
from kbroker.drills.round_verdicts import Verdict
from tests.kbroker.drills.reports import outcomes
from tests.kbroker.drills.samples import (
    checked,
    expected_results_of,
    lines,
    observed,
    options,
    profile,
    records,
    reference_with,
    scenario,
)

BASELINE = records("1", "2", "3")
LOST = replace(checked("lost"), message="1 result is missing")
WARNED = replace(checked("stuck", "warning"), message="It blocks a partition")
CONFIRMED = Verdict(observed("db.1+reset"), [LOST], failures=3, repeats=3)


def result_of(name, verdicts, known=(), right=BASELINE, reason=None, **asked):
    """Return a drill's result. The `verdicts` are those of its first scenarios."""
    drill = NAMED.get(name) or drill_of(scenario(name))
    reference = reference_with(
        expected_results_of(right), profile(seed_records=3, separates_copies=False)
    )
    by_scenario = dict(zip(drill.scenarios, verdicts, strict=False))
    return drill_result(options(**asked), reference, Planned(drill, reason), by_scenario, known)


def report_of(*results, untried=()):
    drills = [baseline_result(options(), None, Verdict(observed())), *results]
    return outcomes.report(*drills, command=["service"], is_service=True, untried=untried)


@pytest.mark.parametrize(
    ("verdicts", "shown"),
    [
        ([Verdict(observed())] * 3, "ok"),
        ([Verdict(observed())], "ok the budget left time for 1 of its 3 scenarios"),
        ([Verdict(observed(), [LOST])], "FAILED lost: 1 result is missing"),
        ([Verdict(observed(), [WARNED])], "WARNING stuck: It blocks a partition"),
        ([Verdict(observed(unreached="no moment"))], "not reached: no moment"),
        ([Verdict(observed(unreached="no moment")), *[Verdict(observed())] * 2], "ok"),
        ([Verdict(observed(), [WARNED]), CONFIRMED], "FAILED lost: 1 result is missing"),
        (
            [Verdict(observed(unreached="no moment"), [WARNED])],
            "not reached: the drill's fault did not happen, but stuck: It blocks a partition",
        ),
        ([], "untried: the budget left no time for it"),
        (
            [Verdict(observed(), [replace(checked("duplicated", "note"), count=2)])] * 3,
            "ok 6 duplicates, as at-least-once allows",
        ),
    ],
)
def test_a_drill_is_shown_as_ok_only_if_its_fault_happened_and_it_has_no_warning(verdicts, shown):
    assert " ".join(line(result_of("second-instance", verdicts)).split()[1:]) == shown


def test_a_drill_that_cannot_happen_has_the_reason_of_the_plan():
    assert result_of("fenced", [], reason="no transaction").reason == "no transaction"


@pytest.mark.parametrize(("fail_on", "has_failed"), [("error", False), ("warning", True)])
def test_a_warning_fails_a_drill_only_on_request(fail_on, has_failed):
    result = result_of(
        "tombstone", [Verdict(observed("idle+tombstone"), [WARNED])], fail_on=fail_on
    )
    report = report_of(result)
    assert (report.has_failed, result.has_warning) == (has_failed, not has_failed)
    assert ("0 ok, 1 with a warning" in html_text(report)) is not has_failed
    assert len(ElementTree.fromstring(junit_text(report)).findall(".//failure")) == has_failed
    assert "It blocks a partition" in details(report)


def test_a_warning_of_the_baseline_run_marks_no_drill():
    verdict = Verdict(observed(), [checked("risky-setting", "warning")])
    verdicts = [verdict] * len(NAMED["zombie"].scenarios)
    result = result_of("zombie", verdicts, known=verdict.findings, fail_on="warning")
    assert (result.result, result.has_warning) == ("ok", False)
    assert line(result, baseline_result(options(), None, verdict)).split() == [
        "zombie",
        "ok",
    ]


def test_a_failure_shows_how_often_it_recurred_and_the_command_for_its_smallest_scenario():
    report = report_of(result_of("db.1+reset+sigkill", [CONFIRMED]))
    for text in (details(report), html_text(report), junit_text(report)):
        assert "3 of 3" in text
        assert "kbroker drill --only db.1+reset -- service" in text


@pytest.mark.parametrize("step", [1, -1])
def test_one_cause_is_reported_once_under_the_scenario_that_has_confirmed_it(step):
    same = result_of("db.2+down", [Verdict(observed("db.2+down"), [LOST], same_as="db.1+reset")])
    text = details(report_of(*[result_of("db.1+reset", [CONFIRMED]), same][::step]))
    assert (text.count(" FAILED. "), text.split("\n")[1].split()[0]) == (1, "db.1+reset")
    assert "Seen in db.1+reset and db.2+down." in text
    assert line(same).endswith("FAILED  as in db.1+reset")


def test_the_scenario_to_which_a_pair_was_reduced_shows_its_harm_and_not_a_reference_to_itself():
    again = Verdict(observed("db.1+reset"), [LOST], same_as="db.1+reset")
    single = result_of("db.1+reset", [again])
    assert line(single) == line(result_of("db.1+reset", [CONFIRMED]))
    assert (single.same_as, single.confirmed_in) == (None, "db.1+reset")
    text = details(report_of(single, result_of("db.1+reset+sigkill", [CONFIRMED])))
    assert (text.count(" FAILED. "), "3 of 3" in text) == (1, True)


def test_the_report_says_what_the_budget_has_left_untried():
    untried = ["write+second-instance", "commit+second-instance"]
    report = report_of(result_of("second-instance", [Verdict(observed())]), untried=untried)
    assert "2 other scenarios. To try more of them" in details(report)
    assert "The budget had time for 1 of their 3 scenarios." in html_text(report)
    found = json.loads(json_text(report))
    assert found["untried"] == untried
    assert [each["result"] for each in found["drills"][1]["scenarios"]] == [
        "ok",
        "untried",
        "untried",
    ]


def test_the_json_keeps_its_results_and_adds_the_scenarios_and_the_count():
    warned = result_of("tombstone", [Verdict(observed(), [WARNED])])
    report = report_of(result_of("db.1+reset+sigkill", [CONFIRMED]), warned)
    _, failed, warned = json.loads(json_text(report))["drills"]
    assert (warned["result"], warned["has_warning"]) == ("ok", True)
    assert (failed["failures"], failed["repeats"], failed["confirmed_in"]) == (3, 3, "db.1+reset")
    parts = {"moment": "db.1", "fault": "reset", "incident": "sigkill", "is_essential": False}
    assert failed["scenarios"] == [
        {"name": "db.1+reset+sigkill", "service": "", "result": "failed", **parts}
    ]


def test_a_mistake_of_several_scenarios_is_listed_once():
    verdicts = [Verdict(observed(), [replace(LOST, count=each)]) for each in (1, 2, 3)]
    assert result_of("second-instance", verdicts).findings == [LOST]


@pytest.mark.parametrize(
    ("right", "is_ordered", "does"),
    [(BASELINE, True, True), (BASELINE, False, False), (lines("1", "2"), True, False)],
)
def test_a_drill_claims_to_check_order_only_if_it_is_promised_and_the_results_have_one(
    right, is_ordered, does
):
    result = result_of("zombie", [Verdict(observed())], right=right, is_ordered=is_ordered)
    assert ("order" in result.questions) is does


def test_a_backlog_has_its_rate_and_says_that_results_without_ids_were_not_judged():
    result = result_of("backlog", [Verdict(observed("idle+backlog", records_per_second=150))])
    assert (result.reason, result.unchecked) == ("300 records at 150 per second", [BACKLOG_RESULTS])


def test_a_failure_without_its_fault_says_so():
    result = result_of("zombie", [Verdict(observed(unreached="no moment"), [LOST])])
    assert result.reason == "the drill's fault did not happen, but lost: 1 result is missing"


def test_a_change_that_a_hanging_service_never_met_is_not_reported_as_a_failed_fault():
    hung = observed("idle+deleted-group", unreached=WAS_MET.missing)
    del hung.hit.summary.proved[hung.scenario.faults[0], WAS_MET]
    assert result_of("zombie", [Verdict(hung, [WARNED])]).reason == (
        "no request of the service met the change; stuck: It blocks a partition"
    )


def test_a_fault_without_any_evidence_is_said_not_to_have_happened():
    missed = observed("idle+deleted-group", unreached="no group was deleted")
    missed.hit.summary.proved.clear()
    assert result_of("zombie", [Verdict(missed, [WARNED])]).reason == (
        "the drill's fault did not happen, but stuck: It blocks a partition"
    )


def test_a_drill_without_a_warning_is_ok_even_if_warnings_fail():
    assert result_of("zombie", [Verdict(observed())], fail_on="warning").result == "ok"


def test_a_failed_baseline_run_is_repeated_by_its_own_name():
    result = baseline_result(options(), None, Verdict(observed(), [LOST]))
    assert (result.result, result.repeat) == ("failed", "kbroker drill --only baseline -- service")


def test_the_baseline_run_says_how_many_results_it_saw_and_where():
    expected_results = expected_results_of([*records("1", "2"), *lines("1")])
    reference = reference_with(expected_results, profile(seed_records=3))
    reason = baseline_result(options(), reference, Verdict(observed())).reason
    assert reason == "3 records gave 2 results in out and 1 result of --results"


def test_a_failure_says_what_causes_its_faults_in_production():
    both = scenario("db.1+reset+sigkill")
    causes = zip(both.faults, ["a proxy restarts", "memory runs out"], strict=True)
    both = replace(both, faults=tuple(replace(e, in_production=text) for e, text in causes))
    failed = Verdict(replace(observed(), scenario=both), [LOST])
    said = "In production, this happens when a proxy restarts, and when memory runs out."
    assert said in details(report_of(result_of("db.1+reset+sigkill", [failed])))
    assert said not in result_of("db.1+reset+sigkill", [replace(failed, findings=[])]).fault


@pytest.mark.parametrize(
    ("failures", "said"),
    [
        (3, "only when the same start of the service goes on to db.2+reset and idle+sigterm."),
        (2, "It does not always show, so idle+sigterm alone may also cause it."),
    ],
)
def test_a_history_is_called_necessary_only_if_each_repeat_has_failed(failures, said):
    history = [scenario("db.1+reset"), scenario("db.2+reset"), scenario("idle+sigterm")]
    failed = replace(CONFIRMED, failures=failures, history=history)
    assert result_of("db.1+reset", [failed]).fault.endswith(said)


def test_the_story_of_a_history_marks_the_earlier_round_as_the_fault():
    story = [StoryLine(time=1.0, text="instance 1 got SIGTERM", is_fault=True)]
    history = [scenario("db.1+reset"), scenario("idle+sigterm")]
    failed = replace(CONFIRMED, findings=[replace(LOST, story=story)], history=history)
    (finding,) = result_of("db.1+reset", [failed]).findings
    assert [(each.text, each.is_fault) for each in finding.story] == [
        ("the service had been through db.1+reset", True),
        ("instance 1 got SIGTERM", False),
    ]


def test_a_drill_with_a_loss_is_not_ok_even_if_the_baseline_run_had_it_too():
    lost = replace(LOST, level="warning")
    verdicts = [Verdict(observed(), [WARNED]), Verdict(observed(), [lost]), Verdict(observed())]
    result = result_of("crash-after-commit", verdicts, known=[lost])
    assert (result.outcome, result.reason) == ("warning", "lost: 1 result is missing")
    assert [each.result for each in result.scenarios] == ["warning", "warning", "ok"]


def test_a_drill_tells_its_worst_harm_first():
    verdicts = [Verdict(observed(), [replace(WARNED, level="error")]), Verdict(observed(), [LOST])]
    result = result_of("crash-after-commit", verdicts)
    assert [each.rule for each in result.findings] == ["lost", "stuck"]
    assert result.reason.startswith("lost")
