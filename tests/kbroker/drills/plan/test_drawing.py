"""The sizes and loads that a search draws, and the breadth of its order."""

from collections import Counter
from dataclasses import replace
from functools import cache

import pytest

from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.fault import Target
from kbroker.drills.faults.profile import Pace
from kbroker.drills.faults.scenarios import why_illegal
from kbroker.drills.plan.drawing import VALUES_MIN, drawn_scenarios
from kbroker.drills.plan.planning import why_impossible
from kbroker.drills.plan.ranking import cost_s, is_long_wait
from tests.kbroker.drills.samples import scenario

from .schedules import SHOP, names, scheduled

SEEN = replace(SHOP, seed_records=30)
NUMBERS = range(8)


@cache
def scenarios_in(number):
    return scheduled(SEEN, number).scenarios


def drawn(scenarios):
    return [each for each in scenarios if each.is_drawn]


def test_the_same_order_number_draws_the_same_sizes_on_a_slower_machine():
    slow = replace(SEEN, pace=Pace(start_s=20, work_s=3, busy_s=2, commit_s=8))
    assert scheduled(slow, 1).scenarios == scenarios_in(1)
    assert (
        len({*drawn(scenarios_in(1))} & {*drawn(scenarios_in(2))}) < len(drawn(scenarios_in(1))) / 2
    )


def test_each_drawn_scenario_can_happen_has_a_drill_and_is_found_by_its_name():
    schedule = scheduled(SEEN)
    reported = {each.drill.name for each in schedule.drills}
    for each in drawn(schedule.scenarios):
        assert (why_illegal(each), why_impossible(each, SEEN, True)) == (None, None)
        assert (scenario(str(each)), str(each) in reported) == (each, True)


def test_a_few_searches_draw_every_duration_and_each_has_a_backlog_of_30000_records():
    (size,) = FAULTS["down"].sizes
    outages = (e for n in NUMBERS for e in scenarios_in(n) if e.faults[0].name == "down")
    assert {each.size(size) for each in outages} == set(size.steps)
    assert all(max(e.backlog_copies for e in scenarios_in(n)) * 30 > 30_000 for n in NUMBERS)


def test_a_fault_with_many_values_is_drawn_often_enough_however_many_moments_it_has():
    counts = Counter(e.faults[0].name for e in drawn(scenarios_in(1)) if not e.faults[1:])
    for name in ("no-response", "no-leader", "freeze", "down"):  # with one to four moments
        assert counts[name] >= VALUES_MIN, name


def test_each_load_is_drawn_together_with_faults_of_every_target():
    loaded = (e for n in NUMBERS for e in drawn(scenarios_in(n)) if e.of(Target.LOAD))
    pairs = {(each.faults[0].target, each.faults[-1].name) for each in loaded}
    assert pairs == {(t, name) for t in Target for name in ("backlog", "trickle", "large")}


def test_a_skipped_scenario_is_drawn_in_no_size_and_a_skipped_load_with_no_fault():
    exact = next(str(each) for each in drawn(scenarios_in(1)) if "freeze:" in str(each))
    left = scheduled(SEEN, skip=["short-outage", "backlog", exact]).scenarios
    assert not [e for e in left if e.backlog_copies or e.plain == scenario("write+down")]
    assert exact not in names(left)


def test_nothing_is_drawn_without_a_search_or_for_chosen_drills():
    scenarios = [*scheduled(budget_s=0).scenarios, *scheduled(only=["short-outage"]).scenarios]
    assert all(e == e.plain and e.unusual_copies for e in drawn(scenarios))  # those are planned


def test_the_cheap_kinds_of_fault_come_early_although_the_scenarios_are_many():
    for number in NUMBERS[:3]:
        scenarios = [each for each in scenarios_in(number) if not each.is_absorbed]
        singles = [e for e in scenarios if not e.parts and not e.is_drawn and cost_s(e, SEEN) < 5]
        kinds = {each.faults for each in singles}
        early = {each.plain.faults for each in scenarios[: 2 * len(kinds)]}
        assert len(scenarios) > 6 * len(kinds)
        assert len(kinds & early) > 0.75 * len(kinds)


def test_the_waits_of_minutes_come_after_all_other_scenarios_of_their_part():
    flags = [is_long_wait(each) for each in scenarios_in(1) if not each.is_absorbed]
    assert flags == sorted(flags) != [False] * len(flags)


def drawn_for(name, numbers=range(30), loads=()):
    """Return for each of these searches the scenarios that it draws for one scenario."""
    return [drawn_scenarios([scenario(name)], loads, number, lambda _: True) for number in numbers]


def test_some_searches_draw_one_other_size_for_a_pair_and_most_draw_none():
    counts = Counter(map(len, drawn_for("write+down+sigterm", range(60))))
    assert counts.keys() == {0, 1}
    assert counts[0] > counts[1]


def test_each_search_draws_other_values_than_the_default_for_a_single_fault():
    assert all(found == drawn(found) != [] for found in drawn_for("write+down", NUMBERS))


def test_sizes_are_drawn_for_a_fault_with_a_kill_unless_the_kill_ends_its_outage():
    assert not any(drawn_for("write+down+sigkill"))
    assert any(drawn_for("idle+sigkill+compacted-between", NUMBERS))


def test_a_load_comes_in_each_size_and_beside_sized_faults_but_never_beside_a_long_wait():
    searches = drawn_for("write+down", range(60), [FAULTS["large"]])
    loaded = [[each for each in found if each.of(Target.LOAD)] for found in searches]
    assert set(map(len, loaded)) == {1}
    scenarios, (size,) = [each for (each,) in loaded], FAULTS["large"].sizes
    assert {each.size(size) for each in scenarios} == set(size.steps)
    assert {each.parts[0].is_drawn for each in scenarios} == {False, True}
    assert not any(map(is_long_wait, scenarios))


def test_each_search_has_each_unusual_input_with_a_restart_and_within_a_backlog():
    inputs = [
        e.faults[0]
        for e in scenarios_in(1)
        if e.unusual_input and e == e.plain and not (e.faults[1:] or e.faults[0].is_alone)
    ]
    assert len(inputs) > 25
    for number in NUMBERS[:2]:
        wanted = {name for e in inputs for name in (f"idle+sigterm+{e}", f"idle+{e}+backlog")}
        assert wanted <= {*names(scenarios_in(number))}


def test_a_skipped_input_comes_neither_with_a_restart_nor_within_a_backlog():
    left = names(scheduled(SEEN, skip=["unreadable-record", "idle+null-key"]).scenarios)
    assert not [each for each in left if "unreadable" in each or "null-key" in each]


@pytest.mark.parametrize("name", ["idle+sigterm+{}", "idle+{}+backlog"])
@pytest.mark.parametrize("bad", ["unreadable", "tombstone"])
def test_the_commonest_bad_records_come_early_with_a_restart_and_within_a_backlog(name, bad):
    for scenarios in map(scenarios_in, NUMBERS):
        assert scenarios.index(scenario(name.format(bad))) < len(scenarios) / 8
