"""Finds lost and duplicated results in the baseline run, by the input record of each result."""

from collections import Counter
from dataclasses import replace
from math import gcd
from typing import TYPE_CHECKING, Final

from kbroker.drills.judge.attribute.blame import Blame
from kbroker.drills.judge.compare.counting import without
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.judge.explain.findings import explain, with_cause
from kbroker.drills.judge.grade.cases import Case, Kind, graded
from kbroker.drills.judge.grade.facts import Fact
from kbroker.drills.judge.grade.levels import NO_RESULT
from kbroker.drills.own_findings import own_finding, worst_first
from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.seen_harm import Doubt
from kbroker.drills.wording import names_text

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.drills.judge.compare.expected_results import ExpectedResults
    from kbroker.drills.judge.compare.outputs import Output
    from kbroker.drills.judge.inputs import BaselineRound, BaselineRun, Reference
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillFinding

NUMBERS_MAX: Final = 30
CANNOT_JUDGE: Final = "Drills cannot judge samplers, rate limiters or windowed counts without ids."
DROPS: Final = "drops-records"  # the id of a loss that may be by design
# Each is a cause and its fix.
_SKIPS: Final = (
    "The two baseline rounds differ: committed records have a result in only one. That is a loss, "
    f"unless the service drops them by design. {CANNOT_JUDGE}",
    "handle every polled record before its commit. If results are only late, raise --patience. If "
    "only the last one of each key counts, give its topic cleanup.policy=compact in the seed",
)
_OVERWRITES: Final = (
    "One record's result takes the place of another's, as when a buffer is reused before its "
    "record is sent.",
    "give each result its own copy of the record's data",
)
_MULTIPLIES: Final = (
    "Every result is there several times, as when threads or groups each get all the input.",
    "give each record to one handler. If the copies are intended, show what each is for in its "
    "key, its value or a column of --results. A generated id would only hide duplicates",
)


def losses(options: Options, run: BaselineRun, reference: Reference) -> Verdict | None:
    """Return a verdict if inputs lack results in just one of two runs without faults, or None."""
    expected_results, (first, second) = reference.expected_results, run.rounds
    expected = expected_results.expected
    for one, other in ((first, second), (second, first)):
        own, usual = (
            expected.judged(expected_results.translated(e.page, e.outputs)) for e in (one, other)
        )
        distinct = dict.fromkeys(each._replace(partition=0) for each in usual)
        present = _owners_in(expected_results, one)
        lost = [each for each in distinct if expected_results.owner(each) not in present]
        totals = filter(expected_results.may_be_total, without(own, usual))
        named = [each for each in without(own, totals) if expected_results.owner(each) is not None]
        duplicated = without(expected.duplicates_among(named), expected.duplicates_among(usual))
        # A record may be part of a batch's result, or be known to the service from the run before.
        may_be_merged = {e.source for e in lost} <= {e.source for e in without(own, named)}
        may_be_known = one.lines_before > other.lines_before
        if lost and (duplicated or (one.is_committed and not (may_be_merged or may_be_known))):
            harm = Differences(
                missing=expected_results.as_in(one.page, lost),
                duplicated=expected_results.as_in(one.page, duplicated),
            )
            why, name = _SKIPS, DROPS
            if duplicated:  # only an unchanged total suggests that they have replaced the lost
                why, name = _OVERWRITES if len(own) == len(usual) else ("", ""), ""
            found = _findings(options, reference, one, harm)
            return Verdict(one.observed, [replace(with_cause(e, *why), id=name) for e in found])
    return None


def in_discarded(
    options: Options, reference: Reference, rounds: Sequence[BaselineRound]
) -> list[DrillFinding]:
    """Return the harm in rounds on one start, which have made way for rounds on fresh starts.

    State may give a later round other results, but explains no duplicate that breaks a promise.
    Whether it explains a loss in the first round, kbroker cannot tell.
    """
    expected_results, found = reference.expected_results, []
    for each in rounds:
        own = expected_results.differences_in(each.page, each.outputs)
        copies = _findings(options, reference, each, Differences(duplicated=own.duplicated))
        found += [finding for finding in copies if finding.level == "error"]
        # A result that names no single record may be that of a batch.
        may_be_merged = None in {expected_results.owner_in(each.page, e) for e in own.wrong}
        if each is rounds[0] and each.is_committed and not may_be_merged:
            known = _owners_in(expected_results, each)
            lost = [e for e in own.missing if expected_results.owner_in(each.page, e) not in known]
            found += [
                replace(with_cause(loss, "", ""), level="warning", doubt=str(Doubt.STATE))
                for loss in _findings(options, reference, each, Differences(missing=lost))
                if loss.level == "error"
            ]
    return sorted(found, key=worst_first)


def _owners_in(expected_results: ExpectedResults, baseline: BaselineRound) -> set[int | None]:
    """Return the input records that have a result, and None: an unclear result is never lost."""
    return {expected_results.owner_in(baseline.page, each) for each in baseline.outputs} | {None}


def unaccounted(expected: ExpectedResults, baseline: BaselineRound) -> Iterator[DrillFinding]:
    """Yield a warning for the input records with no result, or only in topics that are read."""
    final = expected.sources.difference(baseline.fetched_topics)
    dropped = expected.without_results(final) or expected.without_results(expected.sources)
    if numbers := [str(at + 1) for at in dropped]:
        share = f"{len(numbers)} of {len(expected.copy.records)} input records"
        message = f"{share} had no final result: number {names_text(numbers, NUMBERS_MAX)}."
        cause = f"The service loses them, unless it is meant to filter them out. {CANNOT_JUDGE}"
        yield own_finding(NO_RESULT, message, level="warning", cause=cause)


def duplicates(options: Options, run: BaselineRun, reference: Reference) -> list[DrillFinding]:
    """Return findings for the outputs in which every result is duplicated even without faults.

    The two runs without faults must already be known to have equal results.
    """
    harm = Differences(duplicated=[*_copies(reference.expected_results, run)])
    return [with_cause(e, *_MULTIPLIES) for e in _findings(options, reference, run.rounds[0], harm)]


def _copies(expected_results: ExpectedResults, run: BaselineRun) -> Iterator[Output]:
    """Yield the duplicates in each output where the baseline run has all results several times.

    All fields are compared, since a random id may tell two results apart.
    """
    header_counts = Counter(run.rounds[0].page.with_headers)
    for source in sorted(expected_results.sources):
        first, second = (
            expected_results.expected.judged(e for e in each.outputs if e.source == source)
            for each in run.rounds
        )
        counts = Counter(each._replace(partition=0) for each in first)
        if (
            gcd(*counts.values()) > 1  # not just some records, such as orders with two equal items
            # A header may name the event, so all copies must have the same ones.
            and all(count >= counts[each] for (each, _), count in header_counts.items())
            and None not in map(expected_results.owner, counts)
            and len(first) > len(expected_results.copy.records)  # no aggregate that stays the same
            and any(len({*e}) < len(e) for e in (first, second))  # no broadcast to all partitions
        ):
            yield from without(counts.elements(), counts.keys())


def _findings(
    options: Options, reference: Reference, baseline: BaselineRound, harm: Differences
) -> Iterator[DrillFinding]:
    """Yield findings for the losses or duplicates (`harm`) of a run without faults."""
    for part in Blame(options, reference, baseline.as_start()).parts(baseline.observed, harm):
        own, is_once = part.differences, part.promise.is_exactly_once
        facts = Fact.of({Fact.EXACTLY_ONCE: is_once, Fact.NEEDS_NO_FAULT: harm.missing})
        cases = Case(Kind.LOST, own.missing, facts), Case(Kind.DUPLICATED, own.duplicated, facts)
        for case, level in graded(options, (each for each in cases if each.outputs)):
            yield explain(part, case, level)
