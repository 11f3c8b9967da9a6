"""Whether missing results count as lost, as wrong, or as the work of a stuck service."""

import pytest

from kbroker.drills.faults.fault import Exemption
from kbroker.drills.judge.attribute.tracing import Traces
from tests.kbroker.drills.judge.judged import BASELINE, ONCE, excusing, judged, outcome, summary
from tests.kbroker.drills.samples import (
    NEVER,
    STALLED,
    expected_results_of,
    lines,
    options,
    records,
    verdict_on,
)
from tests.kbroker.drills.traces import trace


def test_missing_results_are_stuck_if_their_input_is_still_waiting():
    (stuck,) = judged(outcome(records("1"), **STALLED))
    assert (stuck.rule, stuck.level, stuck.group, stuck.offsets) == ("stuck", "error", "g", [7])
    assert stuck.message == (
        "The service made no progress for 60 s. Group g stays at offset 7 of in-2. "
        "2 results are missing."
    )


def test_missing_results_are_lost_if_the_input_was_consumed_whatever_ended_the_run():
    assert summary(judged(outcome(records("1"), end="stuck"))) == [("lost", "error")]


def test_a_service_with_all_results_is_not_stuck():
    assert judged(outcome(BASELINE, **STALLED)) == []


def test_a_total_that_has_changed_is_wrong_and_neither_lost_nor_duplicated():
    (wrong,) = judged(outcome(lines("bob|12")), lines("bob|10"), **ONCE)
    assert (wrong.rule, wrong.level) == ("wrong", "error")
    assert wrong.message == "1 result is wrong: bob|12, in place of bob|10"


def test_a_long_wrong_result_is_told_by_the_field_that_differs():
    (wrong,) = judged(outcome(lines(f"{'bob' * 70}|12")), lines(f"{'bob' * 70}|10"))
    assert wrong.message.startswith("1 result is wrong: column 2 of --results is 12 and not 10 in ")


@pytest.mark.parametrize(
    ("values", "facts", "rule"),
    [("12", {}, "stuck"), ("13", {}, "lost"), ("12", {"has_skipped": True}, "lost")],
)
def test_without_commits_missing_last_results_mean_stuck_unless_the_input_was_skipped(
    values, facts, rule
):
    assert summary(judged(outcome(records(*values), **facts), pace=NEVER)) == [(rule, "error")]


def test_commits_that_do_not_catch_up_fail_a_round_with_all_results():
    (found,) = judged(outcome(BASELINE, "commit+move", **STALLED | {"end": "uncommitted"}))
    assert (found.rule, found.level, found.group, found.offsets) == (
        "uncommitted",
        "error",
        "g",
        [7],
    )


def test_a_backlog_that_does_not_drain_is_stuck_even_if_no_result_is_known_to_be_missing():
    assert summary(judged(outcome(BASELINE, "idle+backlog", **STALLED))) == [("stuck", "error")]


def test_a_service_that_may_keep_exiting_may_not_commit_a_record_without_its_result(monkeypatch):
    page, round_ = excusing(Exemption.EXITS, records("1", "2"), **STALLED | {"end": "exits"})
    monkeypatch.setattr(Traces, "behind", lambda *_: trace("fetch commit exit"))
    differences = expected_results_of(BASELINE).differences_in(page, page.outputs)
    found = verdict_on(options(), round_, differences).findings
    assert summary(found) == [("lost", "error"), ("stuck", "warning")]
