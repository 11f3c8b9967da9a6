"""The reduction of a failure to its smallest sizes."""

import math

import pytest

from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.search.reducing import smallest
from tests.kbroker.drills.samples import scenario

(LASTS,) = FAULTS["down"].sizes


async def reduced(name, is_failure):
    """Return the name of the reduced scenario, and the names of those that were tried."""

    async def fails(each):
        tried.append(str(each))
        return is_failure(each)

    tried = []
    return str(await smallest(scenario(name), fails)), tried


async def test_each_threshold_is_found_by_halving():
    for least_s in (each for each in LASTS.steps if each > LASTS.default):
        name, tried = await reduced("write+down:lasts=312s", lambda e, s=least_s: e.lasts_s >= s)
        assert scenario(name).lasts_s == least_s
        assert len(tried) <= 1 + math.ceil(math.log2(len(LASTS.steps)))


async def test_each_size_of_each_fault_is_reduced():
    def fails(each):
        return each.lasts_s >= 10 and each.load.copies >= 300 and each.load.batch_bytes < 20_000

    name, _ = await reduced("write+down:lasts=47s+backlog:copies=3000:batch=16384", fails)
    assert name == "write+down:lasts=12s+backlog:copies=400:batch=1000"


async def test_the_fault_is_blamed_if_both_it_and_the_load_fail_alone():
    assert await reduced("write+down+trickle", lambda _: True) == ("write+down", ["write+down"])


async def test_a_scenario_with_the_usual_sizes_and_no_load_takes_no_further_round():
    assert await reduced("write+down+sigkill", lambda _: True) == ("write+down+sigkill", [])


@pytest.mark.parametrize(("least_s", "lasts"), [(10, "12s"), (15, "20s")])
async def test_a_value_that_no_search_draws_stays_unless_a_smaller_one_fails(least_s, lasts):
    name, _ = await reduced("write+down:lasts=20s", lambda each: each.lasts_s >= least_s)
    assert name == f"write+down:lasts={lasts}"
