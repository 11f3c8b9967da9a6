"""Collects each occurrence of an error in a service's rounds, to be grouped into bugs."""

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.drills.bug_grouping import Occurrence, occurrences_in
from kbroker.drills.bug_keys import as_standstill, bug_of
from kbroker.drills.judge.grade.levels import failing_warnings

from .drills import round_result

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.drills.bug_keys import BugKey
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillFinding, DrillReport, DrillResult
    from kbroker.drills.round_verdicts import Verdict


def occurrences_of(
    report: DrillReport, options: Options, rounds: Mapping[str, Sequence[Verdict]]
) -> dict[Occurrence, Verdict | None]:
    """Map each error of the failed drills to the verdict that contains it, or else to None.

    `rounds` has the verdicts on all runs of each scenario, by the scenario's name.
    """
    baseline = report.drills[0]
    failed = [each for each in report.drills if each.result == "failed"]
    drills_of: dict[str, list[DrillResult]] = {}
    for drill in failed:
        for result in drill.scenarios:
            drills_of.setdefault(result.name, []).append(drill)
    verdicts = [(scenario, each) for scenario in drills_of for each in rounds.get(scenario, ())]
    confirmed = {
        bug_of(each.observed, error)
        for _, each in verdicts
        if not each.same_as
        for error in each.errors
    }

    def confirmed_key(verdict: Verdict, finding: DrillFinding) -> BugKey:
        key = bug_of(verdict.observed, finding)
        if key in confirmed or any(each.id for each in finding.diagnoses[:1]):
            return key
        # The search has attributed this symptom to the failure of another scenario.
        others = rounds.get(verdict.same_as or "", ())
        alike = (bug_of(e.observed, f) for e in others for f in e.errors if f.rule == finding.rule)
        return next(alike, key)

    out_of_group = {
        standstill: confirmed_key(each, error)
        for _, each in verdicts
        for error in each.errors
        if (standstill := as_standstill(each.observed, error)) != bug_of(each.observed, error)
    }

    def key_of(verdict: Verdict, finding: DrillFinding) -> BugKey:
        key = confirmed_key(verdict, finding)
        return out_of_group.get(key, key)

    found: dict[Occurrence, Verdict | None] = {}
    for scenario, verdict in verdicts:
        findings = [
            *verdict.errors,
            *failing_warnings(options, verdict.findings, baseline.findings),
        ]
        if not findings:
            continue
        drills = sorted(drills_of[scenario], key=lambda each: each.confirmed_in != scenario)
        run = round_result(options, drills[0], verdict, baseline.findings)
        # The result's stories also tell of the earlier rounds of a history.
        stories = {(each.rule, each.message): each.story for each in run.findings}
        for each in findings:
            story = stories.get((each.rule, each.message), each.story)
            occurrence = Occurrence(
                key=key_of(verdict, each),
                finding=replace(each, story=story),
                run=run,
                drills=[drill.name for drill in drills],
                scenarios=[verdict.name],
            )
            found[occurrence] = verdict
    listed = {name for each in found for name in each.drills}
    return found | dict.fromkeys(occurrences_in(e for e in failed if e.name not in listed))
