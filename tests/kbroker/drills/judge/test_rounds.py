import pytest

from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.run.rounds.round_runner import is_fit_to_go_on
from tests.kbroker.drills.judge.judged import BASELINE, judged, outcome, summary
from tests.kbroker.drills.samples import (
    STALLED,
    checked,
    lines,
    observed,
    record,
    records,
)


def test_the_results_of_the_baseline_run_have_no_finding():
    assert judged(outcome(BASELINE), expect="exactly-once", is_ordered=True) == []


def test_missing_results_are_lost_and_are_listed():
    (lost,) = judged(outcome(records("2")))
    assert (lost.rule, lost.level, lost.count) == ("lost", "error", 2)
    assert lost.message == "2 results are missing: out: k = 1 and 1 more"
    assert lost.results == ["out: k = 1", "out: k = 3"]
    assert (lost.cause, lost.fix, lost.story) == ("", "", [])


def test_a_finding_lists_a_hundred_results_and_counts_all():
    (lost,) = judged(outcome([]), lines(*map(str, range(500))))
    assert (len(lost.results), lost.count) == (100, 500)


def test_a_failed_results_command_is_reported_in_place_of_a_loss():
    (found,) = judged(outcome([], results_failures={"": "exited with status 1: locked"}))
    assert found.message == "The command of --results exited with status 1: locked"


@pytest.mark.parametrize(
    ("facts", "text"),
    [
        ({"end": "exits", "exit": "exited with status 3"}, "It exited with status 3."),
        ({"end": "timeout"}, "had not finished after 60 s"),
        ({"end": "evictions"}, "gets new members again and again"),
        ({"feed_failure": "exited with status 7"}, "--feed exited with status 7"),
    ],
)
def test_a_stuck_service_is_described_by_what_ended_its_round(facts, text):
    (stuck,) = judged(outcome([], **STALLED | facts))
    assert stuck.rule == "stuck"
    assert text in stuck.message


def test_commits_that_lag_behind_a_bad_record_are_explained_by_that_record():
    (found,) = judged(outcome(BASELINE, "idle+tombstone", **STALLED | {"end": "uncommitted"}))
    assert (found.rule, "cannot handle a tombstone" in found.cause) == ("uncommitted", True)


def test_nothing_counts_against_a_service_if_a_step_of_the_drill_has_failed():
    assert judged(outcome([], is_void=True, **STALLED)) == []


def test_errors_come_before_notes():
    left = outcome(BASELINE * 2, findings=[checked("commit-past-end")])
    assert summary(judged(left)) == [("commit-past-end", "error"), ("duplicated", "note")]


@pytest.mark.parametrize(
    ("facts", "differences", "is_fit"),
    [
        ({}, Differences(), True),
        ({}, Differences(missing=BASELINE[:1]), True),
        ({}, Differences(missing=BASELINE[2:], lacks_end=True), False),
        ({}, Differences(wrong=BASELINE), False),
        ({}, Differences(duplicates_start=True), False),
        ({"summary": RoundSummary((), commits=1)}, Differences(duplicates_start=True), True),
        ({"has_new_group": True}, Differences(), False),
        (STALLED, Differences(), False),
    ],
)
def test_a_service_is_restarted_if_its_round_has_left_something_that_would_affect_the_next(
    facts, differences, is_fit
):
    assert is_fit_to_go_on(observed(**facts), differences) is is_fit


@pytest.mark.parametrize(
    ("wrong", "right", "text"),
    [
        (
            [record("8", "ada"), record("9", "bob")],
            [record("5", "bob"), record("6", "ada")],
            "2 results are wrong: out: ada = 8, in place of out: ada = 6, and 1 more",
        ),
        (
            lines("12|bob", "13|ada"),
            lines("12|ada", "10|bob"),
            "2 results are wrong: 12|bob, in place of 10|bob, and 1 more",
        ),
        (lines("12"), lines("10"), "1 result is wrong: 12, in place of 10"),
        (
            [record("8", "ada")],
            [record("8", "bob")],
            "1 result is wrong: out: ada = 8. 1 result is missing: out: bob = 8",
        ),
    ],
)
def test_a_wrong_result_is_paired_only_with_the_right_one_of_its_key(wrong, right, text):
    assert judged(outcome(wrong), right)[0].message == text


def test_a_stuck_service_without_a_story_is_told_the_errors_that_it_got():
    errors = [("SyncGroup", "UNKNOWN_SERVER_ERROR")]
    (stuck,) = judged(outcome(records("1"), **STALLED, errors=errors))
    assert stuck.message.endswith(" Kafka returned UNKNOWN_SERVER_ERROR to SyncGroup.")
