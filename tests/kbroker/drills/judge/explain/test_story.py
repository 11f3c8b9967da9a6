import time

import pytest

from kbroker.drills.judge.explain.story import FIRST_LINES, LAST_LINES, silence_text, story_of
from tests.kbroker.drills.traces import trace

FETCHED = "fetched from in-2, offset 17"
COMMITTED = "offset 18 was committed"


def told(words, **fields):
    return [each.text for each in story_of(trace(words, **fields), 0)]


def test_a_story_has_the_steps_of_its_record_with_their_times_and_marks_the_fault():
    story = story_of(trace("other-fetch fetch other-call reset short-commit commit"), 1.0, ["end"])
    assert [(each.time, each.text, each.is_fault) for each in story] == [
        (1.0, FETCHED, False),
        (3.0, "its call to db was reset", True),
        (5.0, COMMITTED, False),
        (None, "end", False),
    ]


@pytest.mark.parametrize(
    ("word", "text"),
    [
        ("other-reset", "a call to db for another record was reset"),
        ("blind-reset", "a call to db, which the trace cannot tie to a record, was reset"),
        ("refused", "its write to out-0 was not stored (NOT_ENOUGH_REPLICAS)"),
        ("dropped", "its write to out-0 was dropped"),
        ("unsure", "its write to out-0 was stored, but got REQUEST_TIMED_OUT"),
        ("duplicate", "its write to out-0 was acknowledged as a retry of one that is stored"),
        ("unacked", "its write to out-0 was not stored"),
        ("void", "its write to out-0 was stored in a transaction that was never committed"),
        ("failed-commit", "the commit of offset 18 got NOT_COORDINATOR"),
        ("held-commit", "the commit of offset 18 was sent, and held"),
        ("fetch", "fetched again"),
        ("join", "group g rebalanced"),
        ("exit", "instance 1 exited with status 1"),
    ],
)
def test_each_kind_of_step_has_its_sentence_in_the_story(word, text):
    assert told(f"fetch {word}") == [FETCHED, text]


def test_the_first_start_and_the_joins_of_a_new_instance_are_left_out():
    assert told("start join fetch kill start join join") == [
        *(FETCHED, "instance 1 got SIGKILL", "instance 1 was started")
    ]


def test_the_join_of_an_instance_that_has_exited_is_no_rebalance_of_its_own():
    assert told("fetch exit join fetch")[2:] == ["fetched again"]


def test_only_the_commits_that_pass_a_record_or_go_back_before_it_are_told():
    assert told("fetch commit commit short-commit short-commit commit") == [
        *(FETCHED, COMMITTED, "offset 17 was committed", COMMITTED)
    ]


def test_a_record_is_followed_through_a_retry_topic():
    assert told("fetch to-retries commit fetch-retry commit-retry")[3:] == [
        *("fetched from retries-1, offset 7", "offset 8 of retries-1 was committed")
    ]


def test_a_step_that_duplicates_is_counted_and_a_long_story_is_shortened():
    assert told("fetch reset reset reset")[1:] == ["its call to db was reset, 3 times"]
    assert told("fetch join join")[1:] == ["group g rebalanced"]  # both may be of one rebalance
    long = told("fetch reset " * 50)
    assert (len(long), long[FIRST_LINES]) == (FIRST_LINES + 1 + LAST_LINES, "(85 more steps)")


def test_a_story_says_if_its_record_was_never_fetched_or_is_not_known():
    assert told("kill")[-1] == "it was never fetched from in-2"
    assert told("fetch kill", name="")[-1] == "the trace cannot tie this result to a record"


def test_the_wait_for_a_result_is_given_in_rounds_or_else_in_seconds():
    assert "next 90 s and 40 further rounds" in silence_text(
        trace("", later_rounds=40, waited_s=90)
    )
    assert silence_text(trace("", waited_s=0.2)) == "no result came"
    waited = silence_text(trace("", waited_s=15.2))
    assert waited == "no result came in the next 15 s (--patience can wait longer)"


def test_the_commits_of_several_groups_are_told_apart_and_their_fetches_are_not():
    assert told("fetch audit-commit fetch commit") == [
        *(FETCHED, "group audit committed offset 18", "fetched again"),
        "group g committed offset 18",
        "several groups read it, and the trace cannot tell their fetches apart",
    ]


def test_a_story_of_a_service_in_a_tight_loop_is_told_in_linear_time():
    began_s = time.process_time()
    looped = trace("fetch reset join " * 5000 + "commit")
    assert looped.delivered_s == 14998
    assert len(story_of(looped, 0)) == FIRST_LINES + 1 + LAST_LINES
    assert time.process_time() - began_s < 5


def test_a_story_ends_with_the_errors_that_its_lines_have_not_named():
    errors = [("Produce", "NOT_ENOUGH_REPLICAS"), ("Fetch", "X1"), ("Sync", "X2"), ("Join", "X1")]
    last = story_of(trace("fetch refused"), 0, errors=errors)[-1]
    assert last.text == "in this round, Kafka returned X1 to Fetch and Join; X2 to Sync"
    assert len(story_of(trace("fetch refused"), 0, errors=errors[:1])) == 2


def test_the_story_of_a_record_that_was_never_accepted_says_why_it_needs_results():
    remark = "it was never accepted, so it must have all of its results or none"
    assert remark in told("feed failed-feed")
    assert remark not in told("feed failed-feed feed ack")
