from collections import Counter
from dataclasses import replace
from itertools import groupby

import pytest

from kbroker.drills.faults.profile import Pace
from kbroker.drills.plan.ranking import BACKLOG_S, CLUSTER_SCENARIOS, cost_s, in_order, is_long_wait
from tests.kbroker.drills.samples import DB, scenario

from .plans import WITH_LINK, scenarios_of

SCENARIOS = scenarios_of()


def times_first(*names, tried=()):
    """Count how often each scenario comes first among these, in 200 orders."""
    scenarios = [scenario(each) for each in names]
    counts = Counter(str(in_order(scenarios, WITH_LINK, n, tried)[0]) for n in range(200))
    return [counts[each] for each in names]


def test_the_same_order_number_gives_the_same_order_on_a_slower_machine():
    slow = replace(WITH_LINK, pace=Pace(start_s=20, work_s=3, commit_s=8))
    ordered = in_order(SCENARIOS, WITH_LINK, 7)
    assert in_order(SCENARIOS[::-1], slow, 7) == ordered != in_order(SCENARIOS, WITH_LINK, 8)
    assert Counter(ordered) == Counter(SCENARIOS)


def test_ten_short_searches_cover_over_twice_the_scenarios_of_one():
    assert len({each for n in range(10) for each in in_order(SCENARIOS, WITH_LINK, n)[:20]}) > 40


def test_every_fault_comes_once_before_any_comes_at_a_second_moment():
    ordered = [
        e for e in in_order(SCENARIOS, WITH_LINK, 7) if not (e.is_absorbed or is_long_wait(e))
    ]
    seen = set()
    for each in ordered:
        if (kind := (each.faults, each.moment.callee == DB)) in seen:
            break
        seen.add(kind)
    met = {fault for faults, _ in seen for fault in faults}
    assert met == {fault for each in ordered for fault in each.faults}


def test_a_pair_with_an_untried_fault_runs_before_a_scenario_whose_fault_was_tried():
    names, tried = ("idle+sigkill+transactions", "db.3+sigkill"), [scenario("write+sigkill")]
    assert times_first(*names, tried=tried) == [200, 0]


def test_of_two_new_kinds_the_much_cheaper_one_comes_first():
    assert times_first("idle+unreadable", "idle+rebalance-timeout") == [200, 0]


def test_the_faults_that_client_libraries_absorb_come_after_all_others():
    names = [str(each) for each in in_order(SCENARIOS, WITH_LINK, 7)]
    own = ("idle+unreadable", "db.1+reset", "write+rejection", "write+sigterm", "idle+backlog")
    absorbed = ("idle+gzip", "write+move", "commit+old-coordinator", "idle+lz4")
    assert max(map(names.index, own)) < min(map(names.index, absorbed))
    assert [key for key, _ in groupby(scenario(each).is_absorbed for each in names)] == [
        False,
        True,
    ]


def test_every_fault_comes_once_before_any_comes_with_a_larger_size():
    assert times_first("idle+unreadable", "db.3+down:lasts=8s") == [200, 0]


def test_a_fault_that_was_tried_on_kafka_still_counts_as_untried_on_a_link():
    names = ("db.3+reset", "db.3+lost-response")
    assert times_first(*names, tried=[scenario("write+reset")]) == times_first(*names)


def test_a_failed_call_to_the_database_runs_before_a_failed_fetch():
    last_call, first_call, fetch = times_first("db.3+reset", "db.1+reset", "fetch+refused")
    assert last_call > first_call > fetch == 0


def test_a_pair_mostly_runs_after_its_parts_unless_it_is_a_leading_one():
    names = ("db.3+sigterm", "db.3+down+sigterm", "db.3+down+sigkill")
    tried = [scenario(each) for each in ("write+sigterm", "write+sigkill", "db.1+down")]
    single, leading, plain = times_first(*names, tried=tried)
    assert single > leading > plain > 0


def test_the_scenarios_for_a_cluster_come_in_groups_that_leave_time_for_others():
    for number in range(5):
        scenarios = in_order(SCENARIOS, WITH_LINK, number)
        ordered = [each for each in scenarios if each.is_absorbed and not is_long_wait(each)]
        runs = [len([*run]) for key, run in groupby(ordered, lambda e: e.wants_cluster) if key]
        assert len(runs) > 1
        # The first scenario of each kind and the further scenarios are grouped apart, each with a
        # rest.
        assert sum(each % CLUSTER_SCENARIOS != 0 for each in runs[:-1]) <= 1


def test_scenarios_that_need_a_cluster_run_in_full_groups_apart_from_the_last_group():
    for number in range(5):
        scenarios = in_order(SCENARIOS, WITH_LINK, number, tried=SCENARIOS)
        ordered = [each for each in scenarios if each.is_absorbed and not is_long_wait(each)]
        runs = [len([*run]) for key, run in groupby(ordered, lambda e: e.wants_cluster) if key]
        assert len(runs) > 1
        assert all(each % CLUSTER_SCENARIOS == 0 for each in runs[:-1])


def test_a_kind_of_fault_that_an_essential_scenario_has_comes_after_a_new_kind():
    names = ("db.3+reset", "db.3+lost-response")
    (usually, _), (now, _) = (
        times_first(*names),
        times_first(*names, tried=[scenario("db.1+reset")]),
    )
    assert now < 0.8 * usually


@pytest.mark.parametrize(
    ("tried", "is_new"), [("", True), (":lasts=1s", True), (":lasts=8s", False)]
)
def test_a_larger_size_is_a_new_kind_of_fault_until_any_larger_one_was_tried(tried, is_new):
    scenarios = [scenario("db.3+down:lasts=7s"), scenario("db.3+delayed:lasts=6s")]
    firsts = {
        in_order(scenarios, WITH_LINK, n, [scenario(f"db.1+down{tried}")])[0] for n in range(20)
    }
    assert (scenarios[0] in firsts) == is_new


@pytest.mark.parametrize(
    ("name", "is_long"),
    [
        ("write+down:lasts=54s", False),
        ("write+down:lasts=55s", True),
        ("write+reset+trickle:gap=7s", False),
        ("write+down:lasts=28s+trickle:gap=7s", True),
    ],
)
def test_a_wait_is_long_from_55_seconds_of_fault_and_gaps_together(name, is_long):
    assert is_long_wait(scenario(name)) == is_long


@pytest.mark.parametrize(
    "name",
    ["write+down:lasts=32s", "write+down:lasts=32s+sigkill", "write+down+trickle:gap=12s"],
)
def test_a_round_costs_at_least_its_waits(name):
    assert cost_s(scenario(name), WITH_LINK) > scenario(name).wait_s


def test_the_cost_of_a_backlog_grows_with_its_size_and_a_slow_service_up_to_a_limit():
    def backlog_s(copies, seed_records=30, busy_s=0.01):
        seen = replace(WITH_LINK, seed_records=seed_records, pace=Pace(busy_s=busy_s))
        return cost_s(scenario(f"idle+backlog:copies={copies}"), seen)

    assert backlog_s(100) < min(backlog_s(400), backlog_s(100, 300), backlog_s(100, busy_s=0.1))
    assert BACKLOG_S < backlog_s(3000, busy_s=1) == backlog_s(30_000, busy_s=1) < BACKLOG_S + 5
