"""The lines that a failure prints, and what the reports say of an accepted failure."""

import json
import tomllib
from dataclasses import replace

import pytest

from kbroker.drills.accepting.suggesting import with_advice
from kbroker.drills.accepting.tables import REASON, read_accepted
from kbroker.drills.bug_grouping import bugs_in
from kbroker.drills.report_building.bugs import with_bugs
from kbroker.drills.report_building.drills import baseline_result
from kbroker.drills.report_types import Accepted, Diagnosis, DrillReport, EssentialResult
from kbroker.drills.reports.files import json_text
from kbroker.drills.reports.text import details, line
from kbroker.drills.round_verdicts import FinalVerdicts, Verdict
from kbroker.drills.search.reproducing import unconfirmed
from tests.kbroker.drills.failures import EARLY, EARLY_ID, LOST, failure, report_on
from tests.kbroker.drills.reports.outcomes import cases, page_of, styled, words
from tests.kbroker.drills.samples import checked, observed, options, scenario

ENTRY = Accepted(reason="SHOP-12", harm="lost", id=EARLY_ID, scenarios=["db.2+reset"])


def pasted(report):
    """Return the tables that the terminal shows, with the reason that a team would write."""
    lines = [each for each in details(report).splitlines() if " = " in each or each.endswith("]]")]
    return tomllib.loads("\n".join(lines).replace(REASON, "SHOP-12"))


@pytest.mark.parametrize("fail_on", ["error", "warning"])
def test_the_printed_lines_accept_every_failure_of_the_run(fail_on):
    verdicts = [
        failure("db.2+reset", LOST, checked("commit-past-end", topic="in")),
        failure("db.1+reset+sigkill", LOST, same_as="db.2+reset"),
        failure("commit+sigkill", EARLY, checked("write-abandoned", "warning")),
        failure("write+sigkill", replace(EARLY, sources=["audit"]), same_as="commit+sigkill"),
    ]
    entries = read_accepted(pasted(report_on(verdicts, fail_on=fail_on))["accept"], ["db"])
    assert [(e.harm, e.id, e.where, e.scenarios) for e in entries] == [
        ("lost", "harm-after:fault-at-db", ["out"], ["db.2+reset"]),
        ("commit-past-end", "", ["in"], ["db.2+reset"]),
        ("lost", EARLY_ID, ["out", "audit"], ["commit+sigkill"]),
        *[("write-abandoned", "", [], ["commit+sigkill"])] * (fail_on == "warning"),
    ]
    again = report_on(verdicts, accepted=entries, fail_on=fail_on)
    assert not again.has_failed
    assert {each.state for each in again.accepted} == {"still fails"}


def test_a_bug_whose_records_have_different_ids_prints_an_entry_for_each():
    verdicts = [failure("db.2+reset", replace(EARLY, diagnoses=[*EARLY.diagnoses, Diagnosis()]))]
    one, other = read_accepted(pasted(report_on(verdicts))["accept"], ["db"])
    assert (one.id, other.id) == (EARLY_ID, "harm-after:fault-at-db")
    assert not report_on(verdicts, accepted=[one, other]).has_failed
    assert report_on(verdicts, accepted=[one]).has_failed


def test_an_entry_accepts_the_ids_and_rules_in_also():
    verdicts = [failure("db.2+reset", LOST, checked("commit-past-end"))]
    entry = replace(ENTRY, also=["harm-after:fault-at-db", "commit-past-end"])
    assert not report_on(verdicts, accepted=[entry]).has_failed


def test_losses_with_one_diagnosis_are_called_one_bug():
    report = report_on([failure(each, EARLY) for each in ("commit+sigkill", "write+sigkill")])
    assert "Bug 1 of 1: records are lost\n" in details(report)


def test_undiagnosed_losses_are_not_called_one_bug_and_are_accepted_one_by_one():
    first = failure("idle+odd-headers", LOST)
    second = failure("idle+unordered-timestamps", LOST, same_as=first.name)
    report = report_on([first, second])
    assert "Failure 1 of 1: records are lost, because of one or more bugs" in details(report)
    assert "found at least 1 bug" in details(report)
    assert "rerun all the scenarios that failed" in details(report)

    entries = read_accepted(pasted(report)["accept"], [])
    assert report_on([first, second], accepted=entries[:1]).has_failed
    half_fixed = report_on([Verdict(first.observed), second], rounds=3, accepted=entries)
    assert [each.state for each in half_fixed.accepted] == ["no longer fails", "still fails"]


@pytest.mark.parametrize("is_listed", [False, True])
def test_the_summary_names_a_scenario_that_an_entry_covers_but_does_not_list(is_listed):
    names = ["commit+sigkill", "write+sigterm"]
    entry = replace(ENTRY, scenarios=names if is_listed else names[:1])
    report = report_on([failure(each, EARLY) for each in names], accepted=[entry])
    summary = " ".join(details(report).partition("PASSED")[2].split())
    assert ("a scenario that it does not list: write+sigterm." in summary) != is_listed
    assert ("nothing new needs fixing" in summary) == is_listed


def test_a_bug_whose_repeat_had_another_harm_prints_both_entries_and_one_count():
    rounds = [Verdict(observed("commit+sigkill"), [each]) for each in (EARLY, checked("stuck"))]
    report = report_on([failure("commit+sigkill", EARLY, other_rounds=rounds)])

    entry, _ = pasted(report)["accept"]
    assert (entry["id"], entry["frequency"]) == (EARLY_ID, "2 of 3")
    assert "It failed again in 2 of 3 reruns" in details(report)
    assert "A round of commit+sigkill also showed stuck" in details(report)
    assert json.loads(json_text(report))["bugs"][0]["to_accept"].count("[[accept]]") == 2
    assert words(page_of(report).find("body")).count("[[accept]]") == 2


def test_a_bug_that_was_confirmed_in_two_scenarios_tells_of_the_one_in_its_entry():
    rare = replace(failure("commit+sigkill", EARLY), failures=2)
    report = report_on([failure("db.1+reset+sigkill", EARLY), rare])
    (entry,) = pasted(report)["accept"]
    assert (entry["scenarios"], entry["frequency"]) == (["commit+sigkill"], "2 of 3")
    assert "It failed again in 2 of 3 reruns" in details(report)


def test_harm_that_was_not_confirmed_also_has_the_lines_that_would_accept_it():
    suspect = Verdict(observed("commit+sigkill"), [EARLY])
    report = report_on([unconfirmed(suspect)])

    assert not report.has_failed
    assert "A later run may confirm the harm in commit+sigkill" in details(report)
    entries = read_accepted(pasted(report)["accept"], ["db"])
    assert not report_on([suspect], accepted=entries).has_failed


def test_one_unconfirmed_bug_in_several_drills_has_one_entry():
    scenarios = ("commit+sigkill", "write+sigkill", "write+sigterm")
    suspects = [Verdict(observed(each), [EARLY]) for each in scenarios]
    report = report_on([*map(unconfirmed, suspects)])

    (entry,) = read_accepted(pasted(report)["accept"], ["db"])
    assert details(report).count("[[accept]]") == 1
    assert not report_on(suspects, accepted=[entry]).has_failed


def test_two_unconfirmed_bugs_each_have_an_entry():
    suspects = [
        Verdict(observed("commit+sigkill"), [EARLY]),
        Verdict(observed("db.2+reset"), [LOST]),
    ]
    entries = read_accepted(pasted(report_on([*map(unconfirmed, suspects)]))["accept"], ["db"])
    assert len(entries) == 2
    assert not report_on(suspects, accepted=entries).has_failed


def test_a_round_without_results_cannot_be_accepted():
    report = report_on([failure("db.2+reset", checked("command-failed"))])
    assert "accept" not in pasted(report)
    for text in (details(report), words(page_of(report).find("body"))):
        assert "leave out the scenario with --skip db.2+reset." in text


@pytest.mark.parametrize(
    ("rule", "advice"),
    [("stuck", "Fix it first."), ("stored-twice", "Fix it, or pass --allow stored-twice.")],
)
def test_a_failure_of_the_baseline_run_says_what_to_do_in_place_of_accepting_it(rule, advice):
    baseline = with_advice(baseline_result(options(), None, Verdict(observed(), [checked(rule)])))
    report = DrillReport(
        bugs=bugs_in([baseline]), command=["x"], is_service=True, drills=[baseline]
    )
    assert advice in details(report)
    assert advice in details(with_bugs(report, options(), FinalVerdicts()))


@pytest.mark.parametrize(
    ("finding", "changes", "clause"),
    [
        (EARLY, {"where": ["audit"], "scenarios": ["write+reset"]}, "its where lacks out"),
        (EARLY, {"harm": "duplicated"}, "its harm is duplicated, and this one is lost"),
        (replace(EARLY, rule="duplicated"), {}, "its harm is lost, and this one is duplicated"),
        (
            EARLY,
            {"id": ""},
            f"it has this harm and scenario, but this failure has the id {EARLY_ID}",
        ),
        (
            LOST,
            {},
            "it has this harm and scenario, but this failure has the id harm-after:fault-at-db",
        ),
        (LOST, {"id": "", "scenarios": ["db.1+reset"]}, "without an id, it covers only db.1+reset"),
        (EARLY, {"id": "acks-0", "scenarios": ["write+reset"]}, ""),
        (EARLY, {"harm": "duplicated", "id": "counted-again"}, ""),
    ],
)
def test_a_failure_names_an_entry_that_nearly_accepts_it(finding, changes, clause):
    report = report_on([failure("db.2+reset", finding)], accepted=[replace(ENTRY, **changes)])
    said = f"[[accept]] number 1 does not cover this: {clause}"
    assert (said in details(report), report.has_failed) == (bool(clause), True)


@pytest.mark.parametrize(
    ("frequency", "needed"), [("3 of 3", 3), ("2 of 3", 5), ("", 5), ("1 of 1", 5)]
)
def test_the_rarer_a_failure_was_the_more_rounds_must_pass(frequency, needed):
    entry, passed = replace(ENTRY, frequency=frequency), [Verdict(observed("db.2+reset"))]
    early, late = (report_on(passed, rounds=n, accepted=[entry]) for n in (needed - 1, needed))
    assert [each.accepted[0].state for each in (early, late)] == ["not checked", "no longer fails"]
    assert f"it passed {needed - 1} rounds, which a race may do by luck" in details(early)


def test_only_a_failure_that_does_not_run_every_time_offers_to_be_kept():
    history = [scenario("db.1+down"), scenario("db.2+reset")]
    verdicts = [failure("commit+sigkill", EARLY), failure("db.1+down", LOST, history=history)]
    crash = EssentialResult(name="a crash", scenarios=["commit+sigkill"], state="happened")
    assert pasted(report_on(verdicts, [crash]))["keep"] == [{"scenarios": ["db.1+down,db.2+reset"]}]
    assert "keep" not in pasted(report_on(verdicts, [crash], kept=["db.1+down,db.2+reset"]))


@pytest.mark.parametrize(
    ("verdict", "state"),
    [
        (Verdict(observed("commit+sigkill"), [EARLY]), "still fails"),
        (Verdict(observed("db.2+reset")), "no longer fails"),
        (Verdict(observed("db.2+reset"), [checked("restart-loop", "warning")]), "no longer fails"),
        (Verdict(observed("commit+sigkill")), "not checked"),
        (Verdict(observed("db.2+reset", unreached="no call")), "not checked"),
        (Verdict(observed("db.2+reset"), [LOST]), "not checked"),
        (Verdict(observed("db.2+reset"), [checked("stuck", "warning")]), "not checked"),
    ],
)
def test_a_failure_is_gone_only_if_its_own_scenario_could_have_shown_it(verdict, state):
    report = report_on([verdict], rounds=5, accepted=[ENTRY])
    assert json.loads(json_text(report))["accepted"][0]["state"] == state
    case = cases(report)[f"lost: {EARLY_ID}"]
    assert (case.find("skipped") is None) == (state == "no longer fails")
    for text in (
        details(report),
        words(page_of(report).find("body")),
        words(case) or case[0].get("message"),
    ):
        assert state in text
        assert "SHOP-12" in text


def test_a_failure_is_not_gone_while_one_round_of_its_scenario_has_that_harm_with_another_cause():
    later = observed("db.2+reset", earlier=[scenario("write+reset")])
    doubt = Verdict(later, [replace(LOST, level="warning")])
    report = report_on([Verdict(observed("db.2+reset")), doubt], rounds=5, accepted=[ENTRY])
    assert (report.accepted[0].state, report.accepted[0].passed_in) == ("not checked", [])


def test_a_history_is_not_cleared_by_its_last_scenario_alone():
    entry = replace(ENTRY, scenarios=["db.1+down,db.2+reset"])
    for earlier, state in (([], "not checked"), ([scenario("db.1+down")], "no longer fails")):
        passed = Verdict(observed("db.2+reset", earlier=earlier))
        report = report_on([passed], rounds=5, accepted=[entry])
        assert report.accepted[0].state == state


def test_histories_that_end_in_the_same_scenario_each_have_their_own_state():
    names = ["db.1+down", "write+down"]
    entries = [replace(ENTRY, id="", scenarios=[f"{each},db.2+reset"]) for each in names]
    first, second = (observed("db.2+reset", earlier=[scenario(each)]) for each in names)
    report = report_on([Verdict(first, [LOST]), Verdict(second)], rounds=5, accepted=entries)
    assert [each.state for each in report.accepted] == ["still fails", "no longer fails"]


def test_the_printed_lines_accept_all_histories_that_begin_with_the_same_scenario():
    histories = [["db.1+down", each] for each in ("db.2+reset", "write+reset")]
    verdicts = [failure("db.1+down", LOST, history=[*map(scenario, each)]) for each in histories]
    assert pasted(report_on(verdicts))["accept"][0]["scenarios"] == [*map(",".join, histories)]


def test_no_report_shows_an_accepted_loss_as_no_loss():
    report = report_on([Verdict(observed("db.2+reset"), [EARLY])], accepted=[ENTRY])
    drill, page = report.drills[1], page_of(report)
    assert " ".join(line(drill, report.drills[0]).split()[1:3]) == "accepted: lost:"
    assert "found no new bug, but 1 accepted bug." in details(report)
    assert "held, except for accepted bugs: lost records" in details(report)
    assert "0 ok, 1 accepted, 0 failed" in words(page_of(report))
    assert (drill.result, drill.scenarios[0].result) == ("ok", "accepted")
    assert "Loses records, as accepted" in map(words, styled(page, "verdict"))
    assert cases(report)["db.2+reset"].find("skipped").get("message").startswith("accepted: lost")


def test_the_lines_for_a_system_accept_a_bug_only_in_the_service_that_has_it():
    def in_service(name):
        failed = failure(f"{name}:commit+sigkill", replace(EARLY, service=name))
        services = {name: replace(failed.observed.hit, name=name)}
        return replace(failed, observed=replace(failed.observed, services=services, target=name))

    both = [in_service("orders"), in_service("stock")]
    entries = read_accepted(pasted(report_on(both))["accept"], [], ["orders", "stock"])
    assert [(each.service, each.scenarios) for each in entries] == [
        ("orders", ["orders:commit+sigkill"]),
        ("stock", ["stock:commit+sigkill"]),
    ]
    assert not report_on(both, accepted=entries).has_failed
    assert not report_on(both, accepted=[replace(entries[0], service="")]).has_failed
    (bug,) = report_on(both, accepted=entries[:1]).bugs
    assert "its service is orders, and this failure is in stock" in bug.example.on_accepting[0]


@pytest.mark.parametrize(
    ("named", "is_covered"),
    [
        ("commit+eviction", True),
        ("pay:commit+eviction", True),
        ("commit@billing+eviction", True),
        ("commit@audit+eviction", False),
        ("stock:commit+eviction", False),
    ],
)
def test_a_scenario_without_a_service_or_an_aim_stands_for_any(named, is_covered):
    name, entry = "pay:commit@billing+eviction", replace(ENTRY, id="", scenarios=[named])
    assert report_on([failure(name, LOST)], accepted=[entry]).has_failed is not is_covered
    (result,) = report_on([Verdict(observed(name))], rounds=5, accepted=[entry]).accepted
    assert result.state == ("no longer fails" if is_covered else "not checked")
