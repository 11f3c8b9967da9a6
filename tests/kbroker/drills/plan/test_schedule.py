"""The essential faults, kept failures and shards of a run, and what the report says of them."""

import math
from collections import Counter
from dataclasses import replace

import pytest

from kbroker.drills.faults.moments import Link, Site
from kbroker.drills.faults.profile import Pace
from kbroker.drills.options.values import Shard
from kbroker.harness.control.errors import InvalidArgument
from tests.kbroker.drills.samples import DB, profile, working

from .schedules import READS, SHOP, WRITES, names, scheduled, states


def test_the_essential_scenarios_come_first_and_only_several_jobs_begin_with_the_cluster():
    expected = [
        *("first.commit+eviction", "commit+sigkill", "commit+reset+sigkill"),
        *("write+delayed+sigkill", "db.2+sigkill", "write+sigterm", "db.2+sigterm"),
        *("write+lost-response", "db.2+lost-response", "db.2+down", "write+down"),
        *("write+rejection", "commit+eviction", "write+second-instance", "db.2+freeze"),
        "idle+rolling-restart",
    ]
    schedule = scheduled()
    assert names(schedule.essential) == names(schedule.scenarios[: len(expected)]) == expected
    assert names(scheduled(jobs=2).scenarios[: len(expected)]) == [expected[-1], *expected[:-1]]


@pytest.mark.parametrize(
    ("seen", "expected"),
    [
        (
            profile(calls=READS, record_count=90),
            "due-commit+sigkill work.45+sigkill work.30+sigterm commit+lost-response commit+down",
        ),
        (
            profile(calls=WRITES | working(Site.END), has_transactions=True),
            "end+sigkill end+reset+sigkill end+lost-response end+fencing",
        ),
        (profile(calls=READS | working(DB, Link("cache"))), "db.1+down cache.1+down"),
    ],
)
def test_the_essential_scenarios_follow_from_the_calls_of_the_baseline_run(seen, expected):
    assert set(expected.split()) <= set(names(scheduled(seen).essential))


@pytest.mark.parametrize(
    ("facts", "is_planned", "is_essential"),
    [
        ({}, True, True),
        ({"reads_committed": True}, True, False),
        ({"promises_exactly_once": False}, False, False),
        ({"has_transactional_offsets": False}, False, False),
    ],
)
def test_read_uncommitted_spares_a_service_aborted_input_unless_it_relies_on_transactions(
    facts, is_planned, is_essential
):
    own = replace(
        SHOP, **{"promises_exactly_once": True, "has_transactional_offsets": True} | facts
    )
    reader = replace(SHOP, reads_committed=True)
    services = {"a": reader, "b": own, "c": replace(SHOP, is_downstream=True)}
    for schedule in map(scheduled, (own, replace(reader, services=services))):
        assert any(each.aborts_input for each in schedule.scenarios) == is_planned
        assert ("idle+aborted-input" in names(schedule.essential)) == is_essential


def test_the_speed_and_the_batches_of_a_baseline_run_do_not_change_the_essential_scenarios():
    fast = profile(calls=working(Site.FETCH, Site.WRITE, Site.COMMIT, DB, count=2), record_count=30)
    calls = working(Site.FETCH, Site.WRITE, Site.COMMIT, DB, count=11)
    slow = replace(fast, calls=calls, pace=Pace(start_s=20, work_s=9, commit_s=15))
    assert names(scheduled(fast, 1).essential) == names(scheduled(slow, 2).essential)


def test_a_budget_of_0_reports_only_the_essential_scenarios_and_no_order():
    schedule = scheduled(budget_s=0)
    assert {c for each in schedule.drills for c in each.drill.scenarios} == set(schedule.essential)
    assert all(each.drill.scenarios for each in schedule.drills)
    assert schedule.order is None


def test_an_order_number_from_the_user_replaces_the_random_one():
    drawn, given = scheduled(drawn=5), scheduled(order=5)
    assert drawn.order == given.order == 5
    assert drawn.scenarios == given.scenarios != scheduled(drawn=6).scenarios


def test_scenarios_that_are_chosen_by_name_all_run_in_their_order():
    schedule = scheduled(only=["fetch+short", "write+down"], budget_s=1)
    assert (names(schedule.scenarios), schedule.search_s) == (
        ["fetch+short", "write+down"],
        math.inf,
    )


def test_kept_failures_run_with_the_essential_faults_even_if_no_plan_has_them():
    kept = ["db.9+reset", "db.2+long-down,commit+refused", "end+move"]
    schedule = scheduled(kept=kept, budget_s=0)
    reported = {str(scenario) for each in schedule.drills for scenario in each.drill.scenarios}
    assert {"db.9+reset", "db.2+long-down", "commit+refused"} <= reported
    assert [names(each) for each in schedule.histories] == [kept[1].split(",")]
    assert [states(schedule)[each] for each in kept] == ["happened", "happened", "not applicable"]


def test_one_shard_runs_a_kept_history_whole():
    history = ["db.2+long-down", "commit+refused", "write+reset", "db.1+reset"]
    shards = [scheduled(kept=[",".join(history)], shard=Shard(n, 8)) for n in range(1, 9)]
    assert [names(each) for shard in shards for each in shard.histories] == [history]


@pytest.mark.parametrize("entry", ["deployment", "db.1+rest", "db.1+reset,"])
def test_a_kept_failure_that_is_no_scenario_is_refused(entry):
    with pytest.raises(InvalidArgument):
        scheduled(kept=[entry])


@pytest.mark.parametrize("total", [1, 3, 8])
def test_shards_with_their_own_baseline_runs_and_numbers_try_each_scenario_once(total):
    shards = [
        scheduled(replace(SHOP, pace=Pace(start_s=n, work_s=1 / n)), n, shard=Shard(n, total))
        for n in range(1, total + 1)
    ]
    whole = scheduled()
    counts = Counter(c for each in shards for c in each.scenarios)
    assert {c for c in counts if not c.is_drawn} == {c for c in whole.scenarios if not c.is_drawn}
    assert set(counts.values()) == {1}
    assert Counter(c for each in shards for c in each.essential) == Counter(list(whole.essential))
    assert min(len(each.scenarios) for each in shards) > len(whole.scenarios) / total / 2
    restarts = Counter(states(each)["a rolling restart"] for each in shards)
    assert restarts == Counter({"happened": 1, "other shard": total - 1})


def test_a_links_outage_is_in_one_shard_although_the_baseline_runs_number_its_call_differently():
    outages = []
    for number in range(1, 9):
        seen = replace(SHOP, calls=WRITES | working(DB, count=30 * number))
        essential = names(scheduled(seen, shard=Shard(number, 8)).essential)
        outages += [each for each in essential if each == f"db.{2 * number}+down"]
    assert len(outages) == 1
