"""The forecast of a run's length."""

import re

import pytest

from kbroker.drills.plan.schedule import Schedule
from kbroker.drills.search.budget import Budget
from tests.kbroker.drills.samples import profile, scenario

RESETS = [f"db.{number}+reset" for number in range(1, 201)]


def budget_of(names, jobs, slowdown, search_s=0):
    scenarios = [*map(scenario, names)]
    schedule = Schedule(scenarios=scenarios, search_s=search_s, essential=scenarios)
    return Budget(schedule, profile(), jobs, slowdown)


def seconds_in(sentence):
    return int(re.search(r"about (\d+) s", sentence)[1])


def forecast_s(names, jobs, slowdown):
    return seconds_in(budget_of(names, jobs, slowdown).forecast())


@pytest.mark.parametrize("jobs", [1, 6])
@pytest.mark.parametrize("names", [RESETS, ["idle+rolling-restart"]])
def test_a_baseline_run_that_waited_for_the_cpu_makes_the_forecast_longer(names, jobs):
    assert forecast_s(names, jobs, slowdown=5) >= 2.5 * forecast_s(names, jobs, slowdown=1)


def test_an_outage_lasts_no_longer_on_a_busy_machine():
    busy_s, quiet_s = (forecast_s(["db.1+long-down"], 1, slowdown) for slowdown in (5, 1))
    assert busy_s <= quiet_s + 5


def test_more_jobs_save_less_time_on_a_busy_machine():
    quiet, busy = (forecast_s(RESETS, 1, each) / forecast_s(RESETS, 6, each) for each in (1, 9))
    assert quiet > 2.5 > 1.5 > busy > 1


def test_the_rest_of_a_run_shrinks_while_a_long_round_goes_on():
    budget = budget_of(["idle+rolling-restart"], 1, slowdown=10)
    at_first, later, overdue = (
        seconds_in(budget.progress([], lambda _, spent_s=each: spent_s)) for each in (0, 60, 999)
    )
    assert at_first - 60 == later > overdue > 0


def test_progress_names_no_search_if_all_scenarios_are_essential():
    budget = budget_of(RESETS[:1], 1, slowdown=1, search_s=60)
    assert budget.progress([scenario(RESETS[0])], lambda _: 0) == "Tried all essential scenarios."


def test_more_jobs_do_not_shorten_the_longest_wait():
    assert forecast_s(["write+down:lasts=125s", *RESETS[:5]], 6, slowdown=1) >= 125


def test_several_jobs_are_not_told_that_long_waits_come_last():
    schedule = Schedule(scenarios=[scenario("write+down:lasts=125s")], search_s=300)
    assert (
        Budget(schedule, profile(), 2, 1).forecast() == "The search has 300 s for 1 other scenario."
    )
