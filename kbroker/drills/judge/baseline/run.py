"""Checks the two runs without faults, and derives the expected results from them."""

from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.drills.judge.attribute.harms import checker_cases, disorder
from kbroker.drills.judge.attribute.part import Part
from kbroker.drills.judge.awkward import garbled_without_fault
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.judge.compare.expected_results import ExpectedResults
from kbroker.drills.judge.compare.outputs import is_of_lines
from kbroker.drills.judge.explain.findings import explain
from kbroker.drills.judge.grade.cases import graded
from kbroker.drills.judge.inputs import Reference
from kbroker.drills.options.services import UNNAMED
from kbroker.drills.round_verdicts import Verdict

from .blind_spots import blind_spots, unnoticed_harm, unverifiable
from .failures import baseline_difference, baseline_failure, lost_after_start
from .harms import duplicates, losses, unaccounted
from .services import exits_in
from .unchecked import promise_without_results, unchecked_by

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.drills.faults.profile import Profile
    from kbroker.drills.judge.inputs import BaselineRound, BaselineRun
    from kbroker.drills.judge.topology import Promise
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillFinding


def judge_baseline(options: Options, run: BaselineRun) -> tuple[Verdict, Reference | None]:
    """Return the verdict on the two runs without faults, and the `Reference` learned from them.

    Runs with faults are compared with that reference. It is None if either run has failed, or if
    the two have different results.
    """
    if failed := failed_round(options, run):
        return failed, None
    first, second = run.rounds
    expected_results = _expected_results_of(options, run)
    found = (f for e in run.rounds for f in (*_of_checker(options, run, e), *exits_in(e.observed)))
    findings = [*garbled_without_fault(first.page), *_each_once([*found])]
    if difference := baseline_difference(expected_results, second):
        verdict = losses(options, run, _reference_of(options, run, expected_results, Differences()))
        verdict = verdict or Verdict(second.observed, [difference])
        return replace(verdict, findings=[*verdict.findings, *findings]), None

    differences = expected_results.differences_in(second.page, second.outputs)
    # The second round can have the results of each key in one partition by chance.
    if not differences.scattered:
        differences.scattered = expected_results.ordering.scattered(first.outputs)
    reference = _reference_of(options, run, expected_results, differences)
    disordered = [*_disorder(options, run, reference, differences)]
    unnoticed = unnoticed_harm(options, run, reference)
    errors = [
        promise_without_results(options, reference),
        *unverifiable(options, reference, unnoticed),
    ]
    # Results that are out of order have shown that the order can be checked, though not by a swap.
    unfit = [] if disordered else [*filter(None, errors)][:1]
    reference = replace(reference, blind_spots=[*blind_spots(options, reference, unnoticed)])
    observed = first.observed.with_unchecked([*reference.blind_spots, *unchecked_by(reference)])
    harms = [*duplicates(options, run, reference), *disordered, *unfit]
    return Verdict(observed, [*harms, *findings, *unaccounted(expected_results, first)]), reference


def failed_round(options: Options, run: BaselineRun) -> Verdict | None:
    """Return the verdict on the first run without faults that has failed by itself, or None.

    This does not require equal results in both runs, so it also works after only one.
    """
    if run.is_on_one_start and (lost := lost_after_start(run.rounds[0], run.rounds[-1])):
        return Verdict(run.rounds[0].observed, [lost])
    for each in run.rounds:
        failure = baseline_failure(options, each, run.input_topics)
        findings = [*filter(None, [failure]), *_of_checker(options, run, each)]
        if (verdict := Verdict(each.observed, findings)).errors:
            return verdict
    return None


def _expected_results_of(options: Options, run: BaselineRun) -> ExpectedResults:
    """Return the results of the first run without faults, minus fields that vary in the second."""
    (first, second), has_state = run.rounds, run.profile.has_state
    tables = {*run.compacted_topics}
    if has_state:
        # Kafka Streams' cache merges the updates of a key between two commits.
        counts = Counter(each.source for each in first.outputs if not is_of_lines(each.source))
        tables |= {source for source, n in counts.items() if n < len(first.page.copy.records)}
    may_differ = options.invariant is not None
    expected_results = ExpectedResults(
        first.page, run.ids, options.identify, tables, may_differ=may_differ
    )
    expected_results.learn(second.page)
    if has_state:
        unexpected = expected_results.compare(second.page).unexpected
        expected_results.add_tables({each.source for each in unexpected})
        expected_results.learn(second.page)
    return expected_results


def _reference_of(
    options: Options, run: BaselineRun, expected_results: ExpectedResults, differences: Differences
) -> Reference:
    """Build the `Reference`: the results and behaviour to expect of the services under faults.

    A service whose results came in different orders in the two runs without faults is marked
    parallel.
    """
    late = {each.late.source for each in differences.overtakings}
    parallel = {name for each in late for name in run.topology.writers_of(each)}
    promises = {e: _promise_of(options, run, e, run.rounds[0]) for e in run.topology.services}
    once = {name for name, each in promises.items() if each.is_exactly_once}
    services = {
        name: replace(each, is_parallel=name in parallel, promises_exactly_once=name in once)
        for name, each in run.profile.services.items()
    }
    uncleared = [each for each in options.services if not (options.setup or each.setup)]
    profile = replace(
        run.profile,
        is_parallel=bool(late),
        promises_exactly_once=UNNAMED in once,
        has_lasting_results=any(each.results for each in uncleared),
        has_lasting_invariant=bool(options.invariant) and uncleared == options.services,
        services=services,
    )
    return Reference(expected_results=expected_results, profile=profile, topology=run.topology)


def _promise_of(
    options: Options, run: BaselineRun, service: str, baseline: BaselineRound
) -> Promise:
    sources = run.topology.sources_of(service, (each.source for each in baseline.outputs))
    return run.topology.promise_of(options, service, sources)


def _parts(
    options: Options, run: BaselineRun, baseline: BaselineRound, profile: Profile
) -> Iterator[Part]:
    for name, own in baseline.observed.services.items():
        promise = _promise_of(options, run, name, baseline)
        yield Part(
            observed=baseline.observed, service=own, profile=profile.of(name), promise=promise
        )


def _of_checker(
    options: Options, run: BaselineRun, baseline: BaselineRound
) -> Iterator[DrillFinding]:
    """Yield a finding for each misuse of Kafka seen in the requests of a run without faults."""
    for part in _parts(options, run, baseline, run.profile):
        yield from (explain(part, *each) for each in graded(options, checker_cases(part)))


def _disorder(
    options: Options, run: BaselineRun, reference: Reference, differences: Differences
) -> Iterator[DrillFinding]:
    """Yield a finding for each service that promises order but broke it in the baseline run."""
    for whole in _parts(options, run, run.rounds[1], reference.profile):
        places = whole.promise.ordered_in
        overtakings = [each for each in differences.overtakings if each.late.source in places]
        scattered = [each for each in differences.scattered if each.source in places]
        part = replace(whole, differences=Differences(overtakings=overtakings, scattered=scattered))
        yield from (explain(part, *each) for each in graded(options, disorder(part)))


def _each_once(findings: Sequence[DrillFinding]) -> list[DrillFinding]:
    first = {(e.rule, e.level, e.topic, e.service): e for e in reversed(findings)}
    return list(reversed(first.values()))
