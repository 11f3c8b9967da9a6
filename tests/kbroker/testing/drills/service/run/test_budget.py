"""The forecast of a run's length."""

import re

import pytest

from kbroker.testing.drills.service.plan.schedule import Schedule
from kbroker.testing.drills.service.run.budget import Budget
from tests.kbroker.testing.drills.service.samples import cell, profile

RESETS = [f"db.{number}+reset" for number in range(1, 201)]


def forecast_s(names, jobs, slowdown):
    cells = [*map(cell, names)]
    schedule = Schedule(cells=cells, search_s=0, essential=cells)
    return int(
        re.search(r"about (\d+) s", Budget(schedule, profile(), jobs, slowdown).forecast())[1]
    )


@pytest.mark.parametrize("jobs", [1, 6])
@pytest.mark.parametrize("names", [RESETS, ["idle+rolling-restart"]])
def test_a_calm_run_that_waited_for_the_cpu_makes_the_forecast_longer(names, jobs):
    assert forecast_s(names, jobs, slowdown=5) >= 2.5 * forecast_s(names, jobs, slowdown=1)


def test_an_outage_lasts_no_longer_on_a_busy_machine():
    busy_s, quiet_s = (forecast_s(["db.1+long-down"], 1, slowdown) for slowdown in (5, 1))
    assert busy_s <= quiet_s + 5
