"""Fails the drills for harm that no rerun has shown again, if it is evident. It does no I/O.

A race may strike only once. A result that is still missing after the whole patience was lost all
the same, and one that is there twice was duplicated. Slowness explains neither, but a parallel job
that shares something with the service may. Such a job does harm often, and at any moment. So
unconfirmed harm beside other jobs counts only if the records' own events show a mistake in all of
it, or if it came in a single round and kbroker has seen nothing that the jobs share.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.drills.own_findings import worst_first
from kbroker.drills.wording import RESULT_HARMS

if TYPE_CHECKING:
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.report_types import DrillFinding
    from kbroker.drills.round_verdicts import FinalVerdicts, Verdict


def is_diagnosed(finding: DrillFinding) -> bool:
    return any(each.id for each in finding.diagnoses[:1])


def fail_evident(verdicts: FinalVerdicts, *, seem_separate: bool) -> list[Scenario]:
    """Make the evident ones of the unconfirmed errors count, and return their scenarios.

    `seem_separate` says that kbroker has watched the service, and saw nothing that jobs share.
    """
    rounds = (each for scenario in verdicts for each in verdicts.on_rounds(scenario))
    doubts = [
        harms
        for each in rounds
        if each.is_beside_others
        if (harms := [e for e in each.suspected if e.rule in RESULT_HARMS])
    ]
    is_explained = all(is_diagnosed(e) for each in doubts for e in each)
    is_of_service = is_explained or (seem_separate and len(doubts) == 1)
    failed = []

    def counts(verdict: Verdict, finding: DrillFinding) -> bool:
        is_own = is_of_service or not verdict.is_beside_others
        return bool(finding.sightings) and finding.rule in verdict.evident and is_own

    def revised(verdict: Verdict) -> Verdict:
        errors = [_as_error(each) for each in verdict.findings if counts(verdict, each)]
        if not errors:
            return verdict
        failed.append(verdict.observed.scenario)
        others = (each for each in verdict.findings if not counts(verdict, each))
        return replace(
            verdict,
            findings=sorted([*errors, *others], key=worst_first),
            suspected=[each for each in verdict.suspected if each not in errors],
        )

    verdicts.revise(revised)
    return failed


def _as_error(warning: DrillFinding) -> DrillFinding:
    message = warning.message.removesuffix(warning.sightings)
    return replace(warning, level="error", message=message, sightings="")
