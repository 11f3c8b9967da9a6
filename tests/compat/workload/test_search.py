"""The search for the fewest settings with which a failure still occurs."""

from math import inf

import pytest

from kbroker.compat.marks import Invariant
from kbroker.compat.reports.baseline import Baseline
from kbroker.compat.reports.findings import findings_of as causes_of
from kbroker.compat.reports.results import WORKLOAD, Check, Difference
from kbroker.compat.workload.applications import Failure
from kbroker.compat.workload.running import findings_of, judged_again, search
from kbroker.compat.workload.settings import Setting

A, B, C, D = Setting.ACKS_0, Setting.GZIP, Setting.RACK, Setting.SEEKS
CLOSED = Failure(detail="closed", invariant=Invariant.CONNECTIONS)
LOST = Failure(detail="lost", invariant=Invariant.ONCE)


def searched(fail, deadline=inf):
    """Return the finding of an application with four settings, and the number of rounds."""
    rounds = []

    def run(trials):
        rounds.append(trials)
        return [fail(settings) or None for settings, _ in trials]

    findings = findings_of([(frozenset({A, B, C, D}), "1")], [CLOSED])
    search(findings, run, deadline)
    return findings[0], len(rounds)


@pytest.mark.parametrize("needed", [set(), {A}, {A, C}, {A, B, C, D}], ids=len)
def test_two_rounds_find_the_settings_that_a_failure_needs(needed):
    finding, rounds = searched(lambda settings: settings >= needed and CLOSED)
    assert (finding.settings, finding.is_searched, rounds) == (needed, True, 2)


def test_one_of_two_settings_is_kept_if_either_causes_the_failure():
    finding, _ = searched(lambda settings: A in settings and settings & {B, C} and CLOSED)
    assert finding.settings in ({A, B}, {A, C})


def test_another_failure_does_not_count_as_the_same():
    finding, _ = searched(lambda settings: CLOSED if B in settings else LOST)
    assert finding.settings == {B}


def test_no_round_begins_after_the_deadline():
    finding, rounds = searched(lambda _: CLOSED, deadline=0)
    assert (len(finding.settings), finding.is_searched, rounds) == (4, False, 0)


def test_each_kind_of_failure_is_one_finding_with_its_smallest_application():
    trials = [(frozenset(one), "1") for one in ({A, B}, {A}, {C}, {D}, {B})]
    findings = findings_of(trials, [CLOSED, CLOSED, LOST, None, Failure(detail="late")])
    assert [(one.failure, one.settings, one.count) for one in findings] == [
        (LOST, {C}, 1),
        (CLOSED, {A}, 2),
    ]


def test_each_broken_invariant_is_a_cause_of_its_own():
    differences = [
        Difference(step="", failure="text", place=one.name, marks=frozenset([one]))
        for one in Invariant
    ]
    causes = causes_of([Check(WORKLOAD, WORKLOAD, differences=differences)], Baseline())
    ranks = [one.cause.severity.label for one in causes]
    assert ranks == ["risks data"] * 5 + ["breaks clients"] * 6


LATE = Failure(detail="late", is_of_slowness=True, is_excused=True)
BEHIND = Failure(detail="behind", is_of_slowness=True)
REFUSED = Failure(detail="not the leader", is_excused=True)


@pytest.mark.parametrize(
    ("first", "second", "deadline", "expected"),
    [
        ([None, LATE], [None], inf, [None, None]),
        ([None, LATE], [LOST], inf, [None, LOST]),
        ([None, LATE], [BEHIND], inf, [None, LATE]),
        ([None, BEHIND], [LATE], inf, [None, LATE]),
        ([None, BEHIND], [None], inf, [None, None]),
        ([None, LATE], None, 0, [None, LATE]),
        ([LOST, LATE], None, inf, [LOST, LATE]),
        ([None, LATE, BEHIND], None, inf, [None, LATE, BEHIND]),
        ([None, REFUSED], [REFUSED], inf, [None, REFUSED]),
    ],
)
def test_the_few_applications_without_a_verdict_run_once_more_alone(
    first, second, deadline, expected
):
    trials = [(frozenset(), str(number)) for number in range(len(first))]
    rounds = []

    def run(some):
        rounds.append(some)
        return second

    assert judged_again(trials, first, run, deadline) == expected
    assert rounds == ([trials[1:]] if second else [])
