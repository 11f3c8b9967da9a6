import pytest

from kbroker.drills.faults.profile import Pace
from kbroker.drills.plan.waiting import (
    Limits,
    State,
    baseline_end,
    has_paused,
    last_end,
    limits_of,
    round_end,
)
from tests.kbroker.drills.samples import BY_TIMER, NEVER, PROMPT

SLOW = Pace(work_s=30.0, gap_s=3.0, commit_s=30.0)
LIMITS = Limits(lost_s=15.0, stuck_s=60.0, late_s=15.0)


def end_of(state, pace=PROMPT, needs_commit=False):
    return round_end(state, pace, LIMITS, needs_commit=needs_commit)


def state(facts, seconds):
    flags = {f"has_{e}" if e == "results" else f"is_{e}": True for e in facts.split()}
    return State(quiet_s=seconds, stalled_s=seconds, **flags)


def assert_ends_after(decide, facts, seconds, end):
    assert decide(state(facts, seconds + 0.01)) == end
    assert not seconds or not decide(state(facts, seconds - 0.01))


@pytest.mark.parametrize(
    ("facts", "gap_s", "seconds", "end"),
    [
        ("committed drained fetched results", 0, 1, "finished"),
        ("committed drained fetched results", 2, 8, "finished"),
        ("committed drained fetched results", 20, 80, "finished"),
        ("committed drained fetched", 0, 7.5, "finished"),
        ("fetched results", 0, 7.5, "finished"),
        ("fetched", 0, 60, "stuck"),
        ("results", 0, 60, "stuck"),
        ("committed drained fetched results rebalancing", 0, 60, "stuck"),
    ],
)
def test_the_first_baseline_run_ends_after_a_silence(facts, gap_s, seconds, end):
    pace = Pace(start_s=1.0, gap_s=gap_s)
    assert_ends_after(lambda each: baseline_end(each, pace, 60, 1), facts, seconds, end)


@pytest.mark.parametrize(
    ("facts", "pace", "seconds"),
    [
        ("committed", PROMPT, 0),
        ("fetched results", PROMPT, 1),
        ("fetched results", BY_TIMER, 0.05),
        ("fetched", BY_TIMER, 0.25),
        ("fetched results", SLOW, 6),
    ],
)
def test_the_next_portion_waits_for_a_commit_or_a_pause(facts, pace, seconds):
    assert_ends_after(lambda each: has_paused(each, pace), facts, seconds, True)


def test_the_next_portion_waits_until_the_last_was_fetched():
    assert not has_paused(state("results", 100), PROMPT)


@pytest.mark.parametrize(
    ("facts", "pace", "seconds", "end"),
    [
        ("complete committed", PROMPT, 0, "finished"),
        ("complete fetched", BY_TIMER, 0.3, "finished"),
        ("complete fetched", NEVER, 0.3, "finished"),
        ("complete fetched", SLOW, 12, "finished"),
        ("complete", BY_TIMER, 19, "finished"),
        ("complete committed fetched rebalancing", BY_TIMER, 19, "finished"),
        ("committed fetched", PROMPT, 1.4, "finished"),
        ("committed fetched rebalancing", PROMPT, 60, "stuck"),
        ("fetched", NEVER, 1.4, "finished"),
        ("fetched", PROMPT, 60, "stuck"),
        ("fetched", BY_TIMER, 60, "stuck"),
        ("", NEVER, 60, "stuck"),
    ],
)
def test_a_round_ends_soon_with_all_results_and_late_if_it_hangs(facts, pace, seconds, end):
    assert_ends_after(lambda each: end_of(each, pace), facts, seconds, end)


def test_a_round_waits_longer_for_timed_commits_and_then_ends_as_uncommitted():
    assert end_of(state("complete fetched", 10), BY_TIMER, needs_commit=True) is None
    assert end_of(state("complete fetched", 61), BY_TIMER, needs_commit=True) == "uncommitted"
    assert end_of(state("complete committed", 0), BY_TIMER, needs_commit=True) == "finished"


@pytest.mark.parametrize(
    ("facts", "seconds", "end"),
    [
        ("complete", 0, "finished"),
        ("committed drained", 15, "finished"),
        ("committed", 60, "stuck"),
        ("committed drained rebalancing", 60, "stuck"),
    ],
)
def test_a_missing_result_is_given_up_only_once_the_retry_topics_are_drained(facts, seconds, end):
    assert_ends_after(lambda each: last_end(each, LIMITS), facts, seconds, end)


def test_a_service_that_is_busy_without_progress_is_stuck():
    assert end_of(State(quiet_s=0, stalled_s=61)) == "stuck"


def test_the_fourth_exit_without_progress_ends_a_round():
    assert end_of(State(exits=3)) is None
    assert end_of(State(exits=4)) == "exits"
    assert end_of(State(exits=4, is_complete=True)) == "finished"
    assert baseline_end(State(exits=4), PROMPT, 60, 1) == "exits"


def test_a_baseline_round_ends_at_once_when_all_is_committed_and_no_result_is_missing():
    assert baseline_end(state("committed drained results complete", 0), Pace(), 60, 1) == "finished"


@pytest.mark.parametrize("patience_s", [None, 1, 200])
@pytest.mark.parametrize("pace", [Pace(), BY_TIMER, SLOW])
def test_a_confirmation_waits_at_least_as_long_as_the_search(pace, patience_s):
    quick, thorough = (limits_of(pace, patience_s, is_thorough=each) for each in (False, True))
    assert quick.lost_s <= thorough.lost_s
    assert quick.stuck_s <= thorough.stuck_s
    assert thorough.stuck_s >= (patience_s or 60)


def test_the_patience_grows_with_the_baseline_run():
    assert limits_of(Pace(start_s=2, work_s=3), 10, is_thorough=True).stuck_s == 20
    assert limits_of(Pace(commit_s=5), 10, is_thorough=True).stuck_s == 15
    assert limits_of(Pace(gap_s=20), 10, is_thorough=False) == (80, 80, 80)


@pytest.mark.parametrize(("patience_s", "seconds"), [(None, 15), (6, 6), (120, 120)])
def test_a_given_patience_is_the_wait_for_a_missing_result_in_a_confirmation(patience_s, seconds):
    quick, thorough = (limits_of(Pace(), patience_s, is_thorough=each) for each in (False, True))
    assert_ends_after(lambda each: last_end(each, thorough), "drained", seconds, "finished")
    assert_ends_after(lambda each: last_end(each, thorough), "complete", 0, "finished")
    assert_ends_after(lambda each: last_end(each, quick), "drained", 4, "finished")
    assert thorough.lost_s == min(seconds, 15)  # the waits for optional events do not grow
