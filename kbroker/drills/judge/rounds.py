"""Turns what was observed under each fault scenario into a verdict with findings."""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from kbroker.drills.accepting.matching import divided_by_cause, entries_covering
from kbroker.drills.bug_keys import with_id
from kbroker.drills.events.proof import why_not_happened, why_not_recovered
from kbroker.drills.own_findings import worst_first
from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.wording import OWN_RULES

from .account import Accountant, unreported_in
from .attribute.blame import Blame
from .attribute.exemptions import exemptions_in
from .attribute.harms import cases_in, held_back
from .attribute.invariant import suspect_of
from .attribute.missing import UNFINISHED
from .awkward import garbled_in, uncompared_in
from .explain.checker_advice import without_contradictions
from .explain.findings import explain, results_failed
from .explain.invariant import violation_finding, with_output
from .grade.cases import Case, Kind, graded
from .grade.facts import Fact
from .grade.levels import regraded

if TYPE_CHECKING:
    from kbroker.drills.events.observations import Observations
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillFinding
    from kbroker.harness.check.findings import Level

    from .attribute.part import Part
    from .compare.differences import Differences
    from .inputs import Reference, Start


def judge_start(options: Options, reference: Reference, start: Start) -> list[Verdict]:
    """Return a verdict for each scenario that was run since the services were started."""
    pages, blame = start.ledger.pages.values(), Blame(options, reference, start)
    differences = reference.expected_results.differences_by_round(pages, start.read_topics)
    accountant, verdicts = Accountant(options, reference, start), []
    for observed in start.rounds:
        own = differences[observed.number]
        verdict, cases = _judged(options, observed, own, blame)
        account = (
            accountant.unjudged(observed)
            if cases is None
            else accountant.account(observed, own, cases)
        )
        # The user must act on an error anyway, and it explains why the rest went unchecked.
        observed = verdict.observed.with_unchecked([] if verdict.errors else unreported_in(account))
        verdicts.append(replace(verdict, observed=observed, account=account))
    return verdicts


def judge_round(
    options: Options, observed: Observations, differences: Differences, blame: Blame
) -> Verdict:
    """Return the verdict on one test round's results so far, without counting held guarantees."""
    return _judged(options, observed, differences, blame)[0]


def _judged(
    options: Options, observed: Observations, differences: Differences, blame: Blame
) -> tuple[Verdict, list[tuple[Case, Level]] | None]:
    """Return a test round's verdict, and its reported problems or None if it cannot be judged."""
    observed = replace(observed, unreached=observed.unreached or why_not_happened(observed))
    if observed.is_void:
        return Verdict(observed), None
    if observed.results_failures and observed.awkward:  # the service is not to blame
        return Verdict(replace(observed, unreached="--results failed after the record")), None
    if observed.results_failures:
        return Verdict(observed, [results_failed(observed.results_failures)]), None

    whole = blame.whole(observed, differences)
    parts = [(each, cases_in(each)) for each in blame.parts(observed, differences)]
    # If work is unfinished, a finding already says how the service failed to recover.
    if not any(case.subject in UNFINISHED for _, cases in parts for case in cases):
        observed = replace(observed, unreached=observed.unreached or why_not_recovered(observed))

    found, reported = [explain(whole, *each) for each in graded(options, held_back(observed))], []
    for part, cases in parts:
        reported += (own := [*graded(options, cases)])
        explained = [
            (case, finding)
            for case, level in own
            for finding in _findings_of(options, part, case, level)
        ]
        found += without_contradictions(part.service, explained)
    awkward = [blame.ledger.pages[each] for each in observed.awkward]
    for case, level in graded(options, garbled_in(awkward)):
        found.append(replace(explain(whole, case, level), service=""))
        reported.append((replace(case, subject=Kind.WRONG), level))
    observed = observed.with_unchecked(uncompared_in(observed, awkward))
    found = sorted((_accepted(options, observed, each) for each in found), key=worst_first)
    return Verdict(observed, _with_violation(options, observed, whole, blame, found)), reported


def _with_violation(
    options: Options, observed: Observations, whole: Part, blame: Blame, found: list[DrillFinding]
) -> list[DrillFinding]:
    """Return the findings (`found`) with any failure of the user's --invariant command added.

    If the worst finding is an error about the service's behaviour (`OWN_RULES`), the command's
    output is appended to it. Otherwise the failure becomes a separate finding.
    """
    if (violation := observed.violation) is None:
        return found
    if found and found[0].level == "error" and found[0].rule in OWN_RULES:
        return [with_output(found[0], violation), *found[1:]]
    # An invariant may expect a result of each record, and a service may reject an awkward one.
    facts = exemptions_in(whole) | Fact.of({Fact.MAY_CHANGE_RESULTS: observed.awkward})
    ((_, level),) = graded(options, [Case(Kind.VIOLATED, facts=facts)])
    new = replace(violation_finding(violation, suspect_of(violation, whole, blame)), level=level)
    new = with_id(observed, new)
    return sorted([*found, _accepted(options, observed, new)], key=worst_first)


def _findings_of(options: Options, part: Part, case: Case, level: Level) -> list[DrillFinding]:
    """Return the findings for one problem (`case`), which is usually a single finding.

    Lost or duplicated results can have several causes. They are split into several findings, so
    that an `[[accept]]` entry for one cause does not hide the other causes.
    """
    if level == "note" or case.subject not in (Kind.LOST, Kind.DUPLICATED):
        return [explain(part, case, level)]
    return divided_by_cause(
        case.outputs,
        lambda outputs: explain(part, replace(case, outputs=outputs), level),
        partial(entries_covering, options.accepted, part.observed),
    )


def _accepted(options: Options, observed: Observations, finding: DrillFinding) -> DrillFinding:
    numbers = entries_covering(options.accepted, observed, finding)
    return replace(regraded(finding, Fact.ACCEPTED), accepted_by=numbers) if numbers else finding
