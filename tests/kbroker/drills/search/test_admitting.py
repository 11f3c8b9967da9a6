"""The rounds for which a budget has time, and what it learns from those that have ended."""

import math

import pytest

from kbroker.drills.plan.schedule import Schedule
from kbroker.drills.search.budget import Budget
from tests.kbroker.drills.samples import PROMPT, profile, scenario

RESET, BACKLOG = scenario("db.1+reset"), scenario("idle+backlog:copies=3000")
WAITS = [scenario("write+down:lasts=62s"), scenario("idle+trickle:gap=12s")]


def budget_of(search_s=300):
    return Budget(Schedule(scenarios=[], search_s=search_s), profile(), 1, 1)


@pytest.mark.parametrize(("tried", "starts"), [(RESET, 0), *((each, 1) for each in WAITS)], ids=str)
async def test_only_a_long_wait_needs_time_for_a_start_of_its_own(autojump_clock, tried, starts):
    needed_s = budget_of().round_s(tried) + starts * PROMPT.start_s
    assert [budget_of(needed_s + each).admits(tried) for each in (-0.1, 0.1)] == [False, True]


@pytest.mark.parametrize(("search_s", "cut_s"), [(20, 20), (300, 60), (math.inf, math.inf)])
async def test_a_drawn_backlog_is_followed_for_a_minute_within_a_budget_and_else_to_its_end(
    autojump_clock, search_s, cut_s
):
    assert budget_of(search_s).cut_s(BACKLOG) == cut_s


@pytest.mark.parametrize("wait", WAITS, ids=str)
def test_slow_rounds_stretch_the_estimate_of_work_but_not_of_a_wait(wait):
    usual, slow = budget_of(), budget_of()
    for _ in range(20):
        slow.note_round(RESET, 5 * usual.round_s(RESET))
    assert slow.round_s(RESET) > 2 * usual.round_s(RESET)
    assert usual.round_s(wait) < slow.round_s(wait) < usual.round_s(wait) + 10


@pytest.mark.parametrize("other", [*WAITS, BACKLOG], ids=str)
def test_a_wait_or_a_backlog_does_not_change_how_slow_the_machine_seems(other):
    budget = budget_of()
    budget.note_round(RESET, 60)
    before_s = budget.round_s(RESET)
    budget.note_round(other, budget.round_s(other) if other.wait_s else 500)
    assert budget.round_s(RESET) == pytest.approx(before_s)


def test_fast_rounds_do_not_shorten_the_estimates():
    budget = budget_of()
    budget.note_round(RESET, 0)
    assert budget.round_s(RESET) == budget_of().round_s(RESET)
