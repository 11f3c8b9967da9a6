"""What the drills say that they cannot check after a baseline run."""

import pytest

from kbroker.drills.faults.moments import Site
from kbroker.drills.judge.baseline.unchecked import (
    FEW_ACKS,
    TIMED,
    alike,
    promise_without_results,
    unchecked_by,
)
from kbroker.drills.judge.compare.outputs import Output
from kbroker.drills.judge.topology import Connections, Topology
from tests.kbroker.drills.judge.baseline.baseline_rounds import BASELINE, unchecked
from tests.kbroker.drills.samples import (
    DB,
    expected,
    expected_results_of,
    lines,
    profile,
    reference_with,
    service,
    system_options,
    working,
)


def test_results_that_cannot_be_told_apart_are_mentioned():
    assert alike(expected(BASELINE)) == alike(expected(BASELINE, "key", tables=["out"])) == []
    (text,) = alike(expected(BASELINE, "key"))
    assert "3 results have the same identity as out: k = 1" in text


def test_the_baseline_run_says_what_its_results_cannot_show():
    (same,) = unchecked(expected_results_of(lines("a", "a")), profile())
    assert same.partition(":")[0] == "A loss that a duplicate hides"


@pytest.mark.parametrize(("callee", "said"), [(Site.COMMIT, [TIMED]), (Site.WRITE, []), (DB, [])])
def test_a_service_that_makes_no_calls_while_it_works_is_told_that_its_moments_are_timed(
    callee, said
):
    seen = profile(calls=working(Site.FETCH, callee))
    assert unchecked(expected_results_of(BASELINE), seen) == said


def test_a_service_that_writes_without_all_acks_is_told_that_no_leader_will_crash():
    (said,) = unchecked(expected_results_of(BASELINE), profile(acks=frozenset({-1, 1})))
    assert said == f"{FEW_ACKS} --only write+isolated-node shows such a loss."


def test_a_service_with_acks_0_is_not_pointed_to_a_scenario_that_it_cannot_meet():
    (said,) = unchecked(expected_results_of(BASELINE), profile(acks=frozenset({0})))
    assert said == FEW_ACKS
    assert "isolated-node" not in said


# In this system, orders writes to placed, and payments only reads that.
CHAIN = Topology({"orders": Connections({"in"}, {"placed"}), "payments": Connections({"placed"})})


def asked(own=None, **shared):
    return system_options([service("orders"), service("payments", **own or {})], **shared)


def baseline_with(*sources, seen=None, topology=CHAIN):
    """Return the reference of a baseline run that had one result in each of these places."""
    return reference_with(
        expected_results_of([Output(each, None, b"1") for each in sources]), seen, topology
    )


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (asked({"expect": "exactly-once"}), "The promise of payments cannot be checked"),
        (asked(exactly_once=["plced"]), "the baseline run wrote no result there"),
    ],
)
def test_a_promise_under_which_no_result_falls_fails_the_run(options, message):
    assert message in promise_without_results(options, baseline_with("placed")).message
    if not options.exactly_once:
        assert promise_without_results(options, baseline_with("placed", "payments:results")) is None


def test_a_service_without_results_is_named_as_unchecked():
    seen = profile(services={"orders": profile(writes={"placed"}), "payments": profile()})
    assert unchecked_by(baseline_with("placed", seen=seen))[1:] == [
        "The work of payments, since it has no results. Give it a results command."
    ]
    assert unchecked_by(baseline_with("placed", "payments:results", seen=seen))[1:] == []
