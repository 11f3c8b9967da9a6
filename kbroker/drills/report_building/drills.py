"""Combines the verdicts on a drill's scenarios into the `DrillResult` that reports show."""

from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING, Final, Literal

from kbroker.common.text import count_text
from kbroker.drills.catalogue import BASELINE, NamedDrill
from kbroker.drills.commands import history_command, repeat_command
from kbroker.drills.events.proof import why_not_happened, why_not_recovered
from kbroker.drills.faults.fault import Target
from kbroker.drills.judge.baseline.unchecked import masked_fields, masked_text
from kbroker.drills.judge.compare.outputs import LINES, is_of_lines
from kbroker.drills.judge.compare.varying import field_text
from kbroker.drills.judge.explain.story import after_rounds
from kbroker.drills.judge.grade.levels import failing_warnings, new_warnings
from kbroker.drills.own_findings import clause_of, worst_first
from kbroker.drills.report_types import DrillResult, ScenarioResult
from kbroker.drills.wording import FAULTS_MAX, mistake_of, names_text

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.judge.inputs import Reference
    from kbroker.drills.options import Options
    from kbroker.drills.plan.planning import Planned
    from kbroker.drills.report_types import DrillFinding, ScenarioOutcome
    from kbroker.drills.round_verdicts import Verdict

UNTRIED: Final = "the budget left no time for it"
BACKLOG_RESULTS: Final = (
    "The results of the backlog, because its records duplicate those of the seed. Put {{id}} "
    "into the seed where it reaches the results."
)
_WORST_FIRST: Final = ("failed", "inconclusive", "warning", "ok", "not reached", "untried")


def baseline_result(options: Options, reference: Reference | None, verdict: Verdict) -> DrillResult:
    result = _result(options, BASELINE, [verdict], known=())
    if reference is None:
        return result
    # Further baseline rounds during the search can add fields, so the verdict does not have them
    # all.
    if masked := masked_fields(reference.expected_results.expected):
        unchecked = [*result.unchecked, masked_text(masked)]
        result = replace(result, masked=[field_text(*e) for e in masked], unchecked=unchecked)
    if result.reason:
        return result
    counts = Counter(each.source for each in reference.expected_results.expected.outputs)
    seen = [
        f"{count_text(count, 'result')} {_place_text(source)}" for source, count in counts.items()
    ]
    records = count_text(reference.profile.seed_records, "record")
    return replace(result, reason=f"{records} gave {names_text(seen)}")


def _place_text(source: str) -> str:
    if not is_of_lines(source):
        return f"in {source}"
    return "of --results" if source == LINES else f"of {source.partition(':')[0]}"


def drill_result(
    options: Options,
    reference: Reference,
    planned: Planned,
    verdicts: Mapping[Scenario, Verdict],
    known: Sequence[DrillFinding],
    essential: Collection[Scenario] = (),
    interrupted: str = "",
) -> DrillResult:
    """Combine the verdicts on a drill's scenarios into the drill's result.

    `known` are the findings of the baseline run, whose warnings are not held against the drill.
    `interrupted` says why scenarios were not tried, and is empty if the budget ran out.
    """
    drill, expected_results = planned.drill, reference.expected_results
    is_ordered = options.is_ordered or any(e.is_ordered for e in options.services)
    if not (is_ordered and expected_results.has_order):
        drill = drill._replace(questions=tuple(q for q in drill.questions if q != "order"))
    found = [verdicts[each] for each in drill.scenarios if each in verdicts]
    result = _result(options, drill, found, known)
    scenarios = [
        replace(_scenario_result(each, verdicts.get(each), known), is_essential=each in essential)
        for each in drill.scenarios
    ]
    result = replace(
        result, scenarios=scenarios, is_essential=any(each.is_essential for each in scenarios)
    )
    if not found:
        return replace(result, reason=planned.reason or interrupted or UNTRIED)
    if result.result == "ok" and not result.has_warning and len(found) < len(scenarios):
        why = f"{interrupted} after" if interrupted else "the budget left time for"
        share = f"{why} {len(found)} of its {len(scenarios)} scenarios"
        return replace(result, reason="; ".join(filter(None, [result.reason, share])))
    if not drill.scenarios[0].backlog_copies:
        return result
    if not reference.profile.separates_copies:
        result = replace(result, unchecked=[*result.unchecked, BACKLOG_RESULTS])
    if result.records_per_second is not None and not result.reason:
        count = drill.scenarios[0].backlog_copies * reference.profile.seed_records
        return replace(
            result, reason=f"{count} records at {result.records_per_second:.0f} per second"
        )
    return result


def round_result(
    options: Options, drill: DrillResult, verdict: Verdict, known: Sequence[DrillFinding]
) -> DrillResult:
    """Return the result that `drill` would have if `verdict` were its only verdict."""
    alone = NamedDrill(
        drill.name, drill.fault, tuple(drill.questions), (verdict.observed.scenario,)
    )
    return _result(options, alone, [verdict], known)


def _result(
    options: Options,
    drill: NamedDrill,
    verdicts: Sequence[Verdict],
    known: Sequence[DrillFinding],
) -> DrillResult:
    result = DrillResult(
        name=drill.name,
        result="not reached",
        reason="",
        fault=drill.fault,
        questions=list(drill.questions),
        findings=[],
        faults=[],
        unchecked=list(
            dict.fromkeys(t for each in verdicts for t in each.observed.transcript.unchecked)
        ),
        repeat=repeat_command(options, drill.name),
        seconds=sum(each.observed.transcript.seconds for each in verdicts),
    )
    if not verdicts:
        return result
    ranked = sorted(verdicts, key=lambda each: _rank(each, known))
    worst, observed = ranked[0], ranked[0].observed
    outcome = _outcome(worst, known)
    if outcome != "failed" and (errors := failing_warnings(options, worst.findings, known)):
        rest = [each for each in worst.findings if each not in new_warnings(worst.findings, known)]
        ranked[0] = worst = replace(worst, findings=[*errors, *rest])
        outcome = "failed"
    by_mistake = {mistake_of(f): f for each in ranked[::-1] for f in each.findings[::-1]}
    findings = [f for each in ranked for f in each.findings if by_mistake[mistake_of(f)] is f]
    is_proved = any(each.is_reached for each in verdicts)
    passed: Literal["ok", "not reached"] = "ok" if is_proved else "not reached"
    # Confirming a pair of faults has reduced it to this scenario.
    is_reduced_to = worst.same_as == str(observed.scenario)
    result = replace(
        result,
        result=outcome if outcome in ("failed", "inconclusive") else passed,
        reason=_reason(worst, ranked, known),
        findings=sorted(findings, key=worst_first),
        faults=list(dict.fromkeys(observed.transcript.faults))[:FAULTS_MAX],
        records_per_second=observed.transcript.records_per_second if outcome != "failed" else None,
        output=worst.output,
        timeline=list(observed.transcript.timeline),
        moments_left_out=observed.transcript.moments_left_out,
        has_warning=outcome == "warning" and is_proved,
        failures=worst.failures,
        repeats=worst.repeats,
        confirmed_in=str(observed.scenario) if worst.failures or is_reduced_to else None,
        same_as=None if is_reduced_to else worst.same_as,
    )
    if worst.history:
        return replace(
            result,
            findings=[
                replace(each, story=after_rounds(each.story, worst.history[:-1]))
                if each in worst.findings
                else each
                for each in result.findings
            ],
            repeat=history_command(options, [str(each) for each in worst.history]),
            fault=f"{observed.scenario.sentence} {_need_of_history(worst)}"
            + _in_production(observed.scenario),
        )
    if outcome in ("failed", "inconclusive", "warning") and drill.scenarios:
        # A failure may have been reduced to fewer faults than the drill has.
        result = replace(result, repeat=repeat_command(options, str(observed.scenario)))
        return replace(result, fault=observed.scenario.sentence + _in_production(observed.scenario))
    return result


def _rank(verdict: Verdict, known: Sequence[DrillFinding]) -> tuple[int, tuple[int, ...], bool]:
    """Return a sort key that puts the verdict with the worst outcome and finding first."""
    harm = min(
        map(worst_first, verdict.errors or new_warnings(verdict.findings, known)), default=()
    )
    return _WORST_FIRST.index(_outcome(verdict, known)), harm, bool(verdict.same_as)


def _need_of_history(verdict: Verdict) -> str:
    """Return a sentence saying which later scenarios must also run before a failure shows."""
    later = [str(each) for each in verdict.history[1:]]
    when = f"when the same start of the service goes on to {names_text(later)}"
    if verdict.failures == verdict.repeats:
        return f"The harm shows only {when}."
    return (
        f"The harm shows {when}. It does not always show, so {later[-1]} alone may also cause it."
    )


def _in_production(scenario: Scenario) -> str:
    """Return " In production, this happens when ..." for a scenario, or "" if no cause is known."""
    causes = ", and when ".join(e.in_production for e in scenario.faults if e.in_production)
    return f" In production, this happens when {causes}." if causes else ""


def _outcome(verdict: Verdict | None, known: Sequence[DrillFinding]) -> ScenarioOutcome:
    if verdict is None:
        return "untried"
    if verdict.errors:
        return "failed"
    if verdict.is_inconclusive:
        return "inconclusive"
    if new_warnings(verdict.findings, known):
        return "warning"
    return "ok" if verdict.is_reached else "not reached"


def _reason(worst: Verdict, verdicts: Sequence[Verdict], known: Sequence[DrillFinding]) -> str:
    doubted = [each for each in worst.findings if each.doubt]
    if found := worst.errors or doubted or new_warnings(worst.findings, known):
        clause = clause_of(found[0])
        if (unreached := worst.observed.unreached) is None:
            return clause
        observed = worst.observed
        # A service that hangs at a change never meets it, although the change was made.
        has_begun = observed.hit.summary.proved and unreached == why_not_happened(observed)
        if has_begun or unreached == why_not_recovered(observed):
            return f"{unreached}; {clause}"
        return f"the drill's fault did not happen, but {clause}"
    if worst.observed.unreached is not None:
        return worst.observed.unreached
    findings = [finding for each in verdicts for finding in each.findings]
    duplicated = sum(each.count for each in findings if each.rule == "duplicated")
    set_aside = sum(each.count for each in findings if each.rule == "set-aside")
    is_system = worst.observed.is_system
    why_allowed = "where they are allowed" if is_system else "as at-least-once allows"
    remarks = [
        f"{count_text(duplicated, 'duplicate')}, {why_allowed}" if duplicated else "",
        f"{count_text(set_aside, 'record')} set aside" if set_aside else "",
    ]
    return "; ".join(filter(None, remarks))


def _scenario_result(
    scenario: Scenario, verdict: Verdict | None, known: Sequence[DrillFinding]
) -> ScenarioResult:
    return ScenarioResult(
        name=str(scenario),
        moment=str(scenario.moment),
        fault=str(scenario.of(Target.CALL) or ""),
        incident=str(scenario.of(Target.SYSTEM) or ""),
        service=scenario.service,
        result=_outcome(verdict, known),
    )
