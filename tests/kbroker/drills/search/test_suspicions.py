"""The decisions of confirming, without a service or a clock."""

import math
from dataclasses import replace

import pytest

from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.search.suspicions import CONFIRMATIONS_MAX, REDUCTION_S, Ruling, Suspicions
from tests.kbroker.drills.samples import checked, observed, scenario

ESSENTIAL, OTHER, DRAWN = "db.1+reset", "db.2+reset", "write+down:lasts=48s"


def failing(name, rule="lost"):
    return Verdict(observed(name), [checked(rule)])


@pytest.fixture
def suspicions():
    return Suspicions([scenario(ESSENTIAL)], {})


def test_reruns_for_an_already_confirmed_kind_of_harm_must_fit_into_the_budget(suspicions):
    assert suspicions.time_to_confirm_s(failing(OTHER), 9, 0) == math.inf
    suspicions.rule(failing(ESSENTIAL), failing(ESSENTIAL))
    assert [suspicions.time_to_confirm_s(failing(OTHER), 9, left) for left in (8, 9)] == [0, 9]


@pytest.mark.parametrize(("attempts", "left_s"), [(1, 0), (CONFIRMATIONS_MAX, 100)])
def test_false_alarms_end_the_reruns_of_all_but_essential_scenarios(suspicions, attempts, left_s):
    for _ in range(attempts):
        suspicions.note_attempt(scenario(OTHER), Ruling(Verdict(observed(OTHER))), left_s)
    times = [suspicions.time_to_confirm_s(failing(each), 9, left_s) for each in (OTHER, ESSENTIAL)]
    assert times == [0, math.inf]


def test_a_failure_that_outlasts_the_budget_leaves_time_for_another_harm(suspicions):
    ruling = suspicions.rule(failing(OTHER, "stuck"), failing(OTHER, "stuck"))
    suspicions.note_attempt(scenario(OTHER), ruling, -1)
    assert suspicions.time_to_confirm_s(failing(OTHER), 9, -1) == math.inf


def test_a_harm_stays_unconfirmed_if_the_reruns_show_only_another_one(suspicions):
    suspicions.rule(failing(OTHER), failing(OTHER, "stuck"))
    assert [suspicions.is_new(failing(OTHER, each)) for each in ("lost", "stuck")] == [True, False]


def test_only_the_first_failure_may_exceed_the_budget_to_try_smaller_sizes(suspicions):
    assert suspicions.time_to_reduce_s(scenario(DRAWN), 9, 0) == REDUCTION_S
    assert suspicions.time_to_reduce_s(scenario(OTHER), 9, 100) == 0
    suspicions.rule(failing(ESSENTIAL), failing(ESSENTIAL))
    assert [suspicions.time_to_reduce_s(scenario(DRAWN), 9, left) for left in (0, 100)] == [0, 91]


def test_a_scenario_that_passes_its_reruns_no_longer_postpones_scenarios_that_include_it(
    suspicions,
):
    suspect, pair = failing(OTHER), scenario(f"{OTHER}+sigkill")
    suspicions.note_round(suspect)
    assert suspicions.is_foreseeable(pair)
    suspicions.rule(suspect, replace(suspect, findings=[]))
    assert not suspicions.is_foreseeable(pair)
    assert suspicions.is_new(suspect)


def test_a_failure_is_reported_under_the_scenario_with_its_smallest_sizes(suspicions):
    verdict, elsewhere = suspicions.rule(failing(DRAWN), failing("write+down"))
    assert (verdict.same_as, elsewhere.observed.scenario) == ("write+down", scenario("write+down"))
    assert [where for _, where in suspicions.known_errors(failing(DRAWN))] == [
        scenario("write+down")
    ]
