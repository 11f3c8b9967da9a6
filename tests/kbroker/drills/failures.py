"""Builds verdicts with failures, and the report on them."""

from dataclasses import replace

from kbroker.drills.catalogue import drill_of
from kbroker.drills.judge.rounds import _accepted
from kbroker.drills.own_findings import own_finding
from kbroker.drills.plan.planning import Planned
from kbroker.drills.report_building.bugs import with_bugs
from kbroker.drills.report_building.drills import baseline_result, drill_result
from kbroker.drills.report_types import Diagnosis, DrillReport
from kbroker.drills.round_verdicts import FinalVerdicts, Verdict
from tests.kbroker.drills.samples import (
    expected_results_of,
    observed,
    options,
    records,
    reference_with,
)

LOST = own_finding("lost", "1 result is missing", sources=["out"])
EARLY_ID = "commit-before-work:result"
EARLY = replace(LOST, id=EARLY_ID, cause="Early.", diagnoses=[Diagnosis(EARLY_ID)])


def report_on(verdicts, essential=(), rounds=1, **asked):
    given = options(**asked)

    def judged(each):
        return replace(each, findings=[_accepted(given, each.observed, f) for f in each.findings])

    by_scenario = FinalVerdicts()
    for each in verdicts:
        by_scenario.add(
            each.observed.scenario, [*each.observed.earlier, *each.history], judged(each), 1
        )
        for _ in range(rounds - 1):
            by_scenario.add_repeat(each.observed.scenario, judged(each), 1)
    reference = reference_with(expected_results_of(records("1")))
    baseline = baseline_result(given, None, Verdict(observed()))
    drills = [
        baseline,
        *(
            drill_result(given, reference, Planned(drill_of(e)), by_scenario, [])
            for e in by_scenario
        ),
    ]
    report = DrillReport(command=["x"], is_service=True, drills=drills, essential=list(essential))
    return with_bugs(report, given, by_scenario)


def failure(name, *findings, same_as=None, **fields):
    return Verdict(observed(name), findings, 0 if same_as else 3, 3, same_as, **fields)
