"""The terminal shows what the user must act on, and the files of a report have the rest."""

import json
from dataclasses import replace

import pytest

from kbroker.drills.faults.events import Wrote
from kbroker.drills.judge.compare.outputs import LINES, Output
from kbroker.drills.reports.files import json_text
from kbroker.drills.reports.promises import promise_lines
from kbroker.drills.reports.text import brief, details
from tests.kbroker.drills.reports.outcomes import page_of, unwrapped, words
from tests.kbroker.drills.reports.summaries import check_summary

from .replay import load, names, replay, report_of


@pytest.mark.parametrize("name", names())
def test_the_summary_of_each_recording_agrees_with_the_exit_status(name):
    check_summary(report_of(name))


def test_a_failed_baseline_run_has_a_line_for_each_promise_of_the_options():
    report = report_of("baseline-key-missing", expect="exactly-once")
    assert report.promised == ["at-least-once", "exactly-once", "ordered"]
    assert "  exactly-once   not checked: no scenario was tried\n" in brief(report)
    assert "  ordered        BROKEN by 1 bug: reordered records\n" in brief(report)


def test_notes_on_allowed_duplicates_do_not_follow_a_bug_in_the_terminal():
    failed = report_of("example-system")
    assert "allowed-repeat" not in details(failed)
    assert "allowed-repeat" in json_text(failed)
    assert "allowed-repeat" in words(page_of(failed).find("body"))
    assert "allowed-repeat" in details(report_of("example-system-fixed"))


def test_a_loss_that_the_checker_sees_too_is_one_bug_with_an_entry_for_each_finding():
    (bug,) = report_of("latest-after-retention").bugs
    assert bug.to_accept.count("[[accept]]") == 2


@pytest.mark.parametrize("form", [brief, details])
@pytest.mark.parametrize(
    ("name", "harm"),
    [
        ("no-commit", "duplicates at a clean restart"),
        ("exits-at-bad-record", "getting stuck at an unreadable record"),
    ],
)
def test_the_summary_names_a_tolerated_harm_and_how_to_fail_on_it(form, name, harm):
    text = form(report_of(name, expect="at-least-once"))
    assert f"such as {harm}. To fail on them, add --fail-on warning." in unwrapped(text)
    strict = report_of(name, expect="at-least-once", fail_on="warning")
    assert (strict.has_failed, "To fail on them" in unwrapped(form(strict))) == (True, False)


def test_the_summary_names_no_tolerated_harm_for_another_warning():
    assert "above, such as" not in unwrapped(details(report_of("two-epochs", fail_on="error")))


def test_many_masked_fields_are_summed_up_and_the_files_list_them_all():
    replayed = replay(load("example"))
    masks = replayed.reference.expected_results.expected.identify.masks
    masks.clear()
    masks.update({f"topic{n}": {"value.at", f"value.{n}"} for n in range(40)})

    report = replayed.report()

    summed = "80 fields in 40 places, namely at, column 0, column 1, column 2, column 3 and 36 more"
    advice = "No action is needed for times and random ids."
    assert f"What differs even when nothing fails: {summed}. {advice}" in report.drills[0].unchecked
    assert len(json.loads(json_text(report))["drills"][0]["masked"]) == 80
    assert "column 39 of topic39" in words(page_of(report).find("body"))


def test_a_field_that_only_a_further_baseline_round_has_masked_is_listed_as_not_checked():
    assert "What differs even when nothing fails" in details(report_of("pod-name-with-invariant"))


@pytest.mark.parametrize(
    ("name", "texts"),
    [
        (
            "baseline-three-threads",
            ["1: records are duplicated", "24 results", "a result too many."],
        ),
        ("baseline-three-threads", ["a column of --results", "A generated id would only hide"]),
        (
            "baseline-skips-polls",
            ["1: records are lost", "was lost.", "fetched from", "was committed"],
        ),
        ("baseline-no-results", ["set-up: records are read and committed, but have no result"]),
    ],
)
def test_the_report_of_a_failed_baseline_run_names_the_harm_and_its_evidence(name, texts):
    shown = details(report_of(name))
    assert [each for each in texts if each not in shown] == []
    assert "--setup" not in shown


@pytest.mark.parametrize(
    ("name", "may_be_meant"), [("baseline-skips-polls", True), ("baseline-buffer-reused", False)]
)
def test_a_loss_in_one_baseline_round_breaks_the_promise_unless_it_is_meant(name, may_be_meant):
    line = promise_lines(report_of(name))[0]
    assert (line.state, "by design" in line.text) == ("BROKEN", may_be_meant)


def test_a_loss_in_the_baseline_run_claims_no_wait_since_a_rerun_has_waited():
    recording = load("baseline-skips-polls")
    for at, each in enumerate(rounds := recording.baseline.rounds):
        observed = replace(each.observed, ended_s=each.observed.ended_s + 1)
        rounds[at] = replace(each, observed=observed)
    assert replay(recording).baseline.errors[0].story[-1].text == "no result came"


def test_a_filter_passes_even_with_fail_on_warning_but_only_for_the_records_with_a_result():
    recording = load("feed-fixed").with_options(fail_on="warning")
    pages = [each.page for each in recording.baseline.rounds]
    pages += [page for _, start in recording.starts for page in start.ledger.pages.values()]
    for page in pages:
        dropped = b"%d" % (recording.baseline.ids.round_of(page.copy.number) + 1)
        for outputs in (page.records, *page.history.values()):
            outputs[:] = [each for each in outputs if dropped not in each.value]
    report = replay(recording).report()
    check_summary(report)
    assert not report.has_failed
    assert "input records had no final result: number 1." in brief(report)
    assert promise_lines(report)[0].text == "held, leaving out the records of the no-result warning"


def test_copies_in_the_baseline_run_are_a_warning_unless_exactly_once_is_expected():
    baseline = replay(load("baseline-three-threads").with_options(expect="at-least-once")).baseline
    assert [(each.level, each.rule) for each in baseline.findings] == [("warning", "duplicated")]


def test_a_baseline_run_lists_each_lost_result_once_although_the_other_round_duplicates_it():
    lost, _ = replay(load("baseline-buffer-reused")).baseline.errors
    assert len(lost.results) == len({*lost.results})


@pytest.mark.parametrize("is_stored", [False, True])
def test_an_early_commit_gets_advice_on_an_outbox_if_the_results_show_the_lost_record(is_stored):
    recording = load("example")
    baseline, ids = recording.baseline.rounds[0].page, recording.baseline.ids
    pages = [each.page for each in recording.baseline.rounds]
    pages += [each for _, start in recording.starts for each in start.ledger.pages.values()]
    for page in pages if is_stored else ():
        values = (
            ids.translate(e.value, baseline.copy.number, page.copy.number) for e in baseline.records
        )
        page.lines = [Output(LINES, None, each) for each in values]
        page.history.update(dict.fromkeys(page.history, page.outputs))

    (error,) = (error for each in replay(recording).verdicts for error in each.errors)

    assert error.id == "commit-before-work:output"
    assert error.fix.startswith("if the record comes from an outbox") == is_stored


@pytest.mark.parametrize("later_s", [0, 1])
def test_an_unfenced_owner_is_blamed_on_aiokafka_whichever_write_is_stored_first(later_s):
    recording = load("aiokafka-unfenced-owner")
    ((_, start),) = recording.starts
    steps = start.steps[""].steps
    for each in steps:
        if isinstance(each, Wrote) and each.time_s > each.sent_s + 1:  # the drill has held it
            each.time_s += later_s
    steps.sort(key=lambda each: each.time_s)

    (error,) = (error for each in replay(recording).verdicts for error in each.errors)

    assert error.id == "aiokafka-does-not-fence-owner"
