import pytest

from kbroker.drills.events.observations import Violation
from kbroker.drills.judge.baseline.failures import baseline_difference, baseline_failure
from kbroker.drills.judge.baseline.unchecked import masked_fields, masked_text
from tests.kbroker.drills.judge.baseline.baseline_rounds import BASELINE, outcome
from tests.kbroker.drills.samples import (
    STALLED,
    checked,
    expected_results_of,
    lines,
    options,
    page_with,
    record,
    records,
)

GONE = {"is_polling": False, "fetched_topics": ["in"]}


@pytest.mark.parametrize(
    ("left", "asked", "text"),
    [
        (outcome([], exit="exited with status 2", has_read=False), {}, "never read in. It ex"),
        (outcome([], has_read=False, limit_s=9), {}, "did not read all partitions of in within 9"),
        (outcome([], has_read=False, fetched_topics=["in", "x"]), {}, "It read in, x."),
        (outcome(BASELINE, results_failures={"": "hung"}), {}, "The command of --results hung"),
        (outcome(BASELINE, end="stuck", is_writing=True), {}, "still writing results"),
        (outcome(BASELINE, end="stuck", is_writing=True, **GONE), {}, "still writing results"),
        (outcome(BASELINE, end="stuck", **GONE), {}, "has stopped fetching"),
        (outcome(BASELINE, end="stuck", have_left=[""]), {}, "has stopped fetching"),
        (outcome(BASELINE, **STALLED, **GONE), {}, "has stopped fetching"),
        (outcome([], end="stuck", **GONE), {}, "has stopped fetching"),
        (outcome([], end="stuck", number=2), {}, "now fetches records without any"),
        (outcome(BASELINE, **STALLED, **GONE, exit="exited"), {}, "made no progress"),
        (outcome(BASELINE, **STALLED, is_polling=False), {"feed": "curl"}, "made no progress"),
        (outcome(BASELINE, end="stuck"), {}, "made no progress"),
        (outcome(BASELINE, **STALLED), {}, "made no progress"),
        (outcome([]), {}, "had no result: it wrote no committed record."),
        (outcome([], end="stuck"), {}, "had no result"),
        (outcome([]), {"results": "cat"}, "--results printed nothing"),
        (outcome([], lines_before=3), {"results": "cat"}, "printed 3 lines before the service"),
        (outcome(BASELINE), {"results": "cat"}, "wrote records, but --results printed nothing"),
        (outcome(BASELINE, lines_before=3), {"results": "cat"}, "but --results printed 3 lines"),
        (outcome(records({"order": 1})), {"identify": ["oder"]}, "Did you mean order?"),
    ],
)
def test_a_baseline_run_that_cannot_be_compared_with_fails_and_says_why(left, asked, text):
    found = baseline_failure(options(**asked), left, ["in"])
    assert found.level == "error"
    assert text in found.message


@pytest.mark.parametrize(
    ("left", "asked"),
    [
        (outcome([], has_read=False), {}),
        (outcome([], has_read=False, fetched_topics=["in"]), {}),
        (outcome([], has_read=False, fetched_topics=["in", "table"]), {}),
        (outcome([], exit="exited with status 1", has_read=False), {}),
        (outcome(BASELINE, end="stuck", is_writing=True), {}),
        (outcome([], end="stuck", number=2), {}),
        (outcome(BASELINE, **STALLED), {}),
        (outcome([]), {}),
        (outcome([]), {"results": "cat"}),
    ],
)
def test_a_failed_baseline_run_has_advice_but_no_cause_unless_it_shows_one(left, asked):
    found = baseline_failure(options(**asked), left, ["in"])
    assert (found.cause, bool(found.fix)) == ("", True)


@pytest.mark.parametrize(("asked", "chooser"), [([], "the seed"), (["in", "x"], "--input")])
def test_an_input_topic_that_the_service_does_not_fetch_is_named(asked, chooser):
    left = outcome([], has_read=False, fetched_topics=["in"])
    found = baseline_failure(options(inputs=asked), left, ["in", "x"])
    assert f"does not fetch from x, which {chooser}" in found.cause


def test_a_stuck_baseline_run_keeps_the_cause_that_the_checker_has_seen():
    left = outcome(BASELINE, **STALLED, findings=[checked("eviction-loop")])
    assert baseline_failure(options(), left, ["in"]).cause == "cause of eviction-loop"


NEVER = {"has_read": False, "unstarted": [""]}


@pytest.mark.parametrize(
    ("left", "is_of_setup", "fix"),
    [
        (outcome([], exit="exited with status 1", **NEVER), True, "kbroker run"),
        (outcome([], exit="ended", exit_status=0, **NEVER), True, "foreground"),
        (outcome([], exit="exited with status 1", has_read=False), False, "see its output"),
        (outcome(BASELINE, exit="exited with status 1", **STALLED), False, "see its output"),
        (outcome(BASELINE, results_failures={"": "exited with status 127"}), True, "make it print"),
        (outcome(BASELINE, violation=Violation("failed: x", [], 127)), True, "correct"),
        (outcome(BASELINE, violation=Violation("failed: x", [], 126)), True, "correct"),
        (outcome(BASELINE, violation=Violation("exited: can't open file x", [])), True, "correct"),
        (outcome(BASELINE, violation=Violation("exited: No module named x", [])), True, "correct"),
        (outcome(BASELINE, violation=Violation("exited with status 1", [])), False, "status 0"),
    ],
)
def test_only_a_command_that_has_never_worked_is_reported_as_a_problem_of_the_setup(
    left, is_of_setup, fix
):
    found = baseline_failure(options(), left, ["in"])
    assert (found.is_of_setup, fix in found.fix) == (is_of_setup, True)


@pytest.mark.parametrize("end", ["finished", "exits"])
def test_a_baseline_run_that_has_consumed_the_seed_and_has_results_passes(end):
    assert baseline_failure(options(identify=["key"]), outcome(BASELINE, end=end), ["in"]) is None


def test_equal_baseline_runs_do_not_differ():
    assert baseline_difference(expected_results_of(BASELINE), outcome(BASELINE[::-1])) is None


@pytest.mark.parametrize("second", [BASELINE[:2], BASELINE * 2, BASELINE + records("4")])
def test_baseline_runs_with_other_numbers_of_results_differ(second):
    found = baseline_difference(expected_results_of(BASELINE), outcome(second))
    assert f"3 with the seed written at once, and {len(second)} with" in found.message
    assert found.cause == ""


def test_lines_left_over_from_the_first_baseline_run_are_named_as_the_cause_of_a_difference():
    found = baseline_difference(
        expected_results_of(lines("a", "b")), outcome(lines("a"), lines_before=1)
    )
    assert found.cause == "The second run saw what the first had left."


def test_baseline_runs_that_differ_in_a_field_are_equal_once_it_is_masked_and_the_report_says_so():
    first, second = ([record({"id": n, "at": at}) for n in (1, 2)] for at in (8, 9))
    expected_results = expected_results_of(first)
    found = baseline_difference(expected_results, outcome(second))
    assert "the field at of out was 8 in one run and 9 in the other" in found.message
    assert baseline_difference(expected_results_of(first, "id"), outcome(second)) is None
    expected_results.learn(page_with(second))
    assert baseline_difference(expected_results, outcome(second)) is None
    said = masked_text(masked_fields(expected_results.expected))
    assert said.startswith("What differs even when nothing fails: the field at of out. No action")


def test_baseline_runs_that_differ_in_every_field_cannot_be_masked():
    expected_results = expected_results_of(lines("8"))
    expected_results.learn(page_with(lines("9")))
    assert "{{id}}" in baseline_difference(expected_results, outcome(lines("9"))).fix
