"""Proposes `[[accept]]` entries for a run's failures, and says why some cannot be accepted."""

from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills import wording

from .matching import entries_covering, entries_for, is_named
from .near_misses import near_misses
from .tables import HARMS

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import Accepted, DrillFinding, DrillResult
    from kbroker.drills.round_verdicts import Verdict

_WITHOUT_RESULTS: Final = (
    "A failure of --results cannot be accepted, since it would hide every harm. Fix that command, "
    "or leave out the scenario with --skip {}."
)
_OF_BASELINE: Final = (
    "A failure of the baseline run cannot be accepted, since the drills are compared with that run."
)


class Error(NamedTuple):
    """An error of a round, for which an `[[accept]]` entry may be proposed."""

    verdict: Verdict  # the final verdict on its scenario
    observed: Observations  # the round that had the error
    finding: DrillFinding
    frequency: str = ""


def with_advice(baseline: DrillResult) -> DrillResult:
    """Add advice to the result of a failed baseline run, which `[[accept]]` cannot cover."""
    if baseline.result != "failed" or any(each.is_of_setup for each in baseline.findings):
        return baseline
    rules = dict.fromkeys(each.rule for each in wording.errors_in(baseline))
    allowed = " ".join(f"--allow {each}" for each in rules if each not in wording.OWN_RULES)
    advice = f"Fix it, or pass {allowed}." if allowed else "Fix it first."
    return replace(baseline, on_accepting=[f"{_OF_BASELINE} {advice}"])


def confirmed_error(verdict: Verdict, finding: DrillFinding) -> Error:
    """Wrap a finding in an `Error` whose `frequency` says how many reruns broke the same rule."""
    if not verdict.failures or all(each.rule != finding.rule for each in verdict.errors):
        return Error(verdict, verdict.observed, finding)
    repeats = verdict.other_rounds[: verdict.failures - 1]
    without = sum(all(e.rule != finding.rule for e in each.errors) for each in repeats)
    frequency = f"{verdict.failures - without} of {verdict.repeats}"
    return Error(verdict, verdict.observed, finding, frequency)


def unconfirmed_errors(verdict: Verdict) -> Iterator[Error]:
    """Yield the errors of a scenario that no rerun has confirmed, although a later run may."""
    for each in verdict.suspected:
        yield Error(verdict, verdict.observed, each)
    for other in verdict.other_rounds:
        for each in other.errors:
            yield Error(verdict, other.observed, each)


def entries_to_accept(known: Sequence[Accepted], errors: Sequence[Error]) -> list[Accepted]:
    """Return the `[[accept]]` entries to add to the `known` ones to cover all these errors."""
    entries: list[Accepted] = []
    in_order = sorted(errors, key=lambda e: (not e.frequency, len(e.observed.scenario.faults)))
    for verdict, observed, finding, frequency in in_order:
        # The verdict on a history carries the round of its first scenario. Since the error came in
        # a later round, the first scenario cannot show whether an entry covers it.
        is_of_other_scenario = verdict.history and observed is verdict.observed
        so_far = [*known, *entries]
        if is_of_other_scenario or not entries_covering(so_far, observed, finding):
            new = entries_for(so_far, observed, finding, verdict.history)
            entries += [replace(each, frequency=frequency) for each in new]
    return merged(entries)


def remarks_on(
    options: Options,
    errors: Sequence[Error],
    entries: Sequence[Accepted],
    doubts: Sequence[Accepted],
) -> Iterator[str]:
    """Yield the notes that a report prints beside the `[[accept]]` entries proposed for a bug.

    They say which errors cannot be accepted, why an existing entry does not fit, and which further
    failures this run has seen but not confirmed. `doubts` has the entries for those failures.
    """
    for each in [each for each in errors if each.finding.rule not in HARMS][:1]:
        yield _WITHOUT_RESULTS.format(each.observed.scenario)
    for entry in entries:
        yield from near_misses(options.accepted, entry)
    for entry in doubts:
        if all(each.harm != entry.harm for each in entries):
            scenario = entry.scenarios[0]
            yield f"A round of {scenario} also showed {entry.harm}, which a run may confirm."


def merged(entries: Iterable[Accepted]) -> list[Accepted]:
    """Merge `[[accept]]` entries with the same kind of failure, service and bug id.

    Their topics are combined. So are their scenarios, unless they name a specific bug: such an
    entry applies in any scenario, so it keeps only the scenarios of the first.
    """
    found: dict[tuple[str, ...], Accepted] = {}
    for each in entries:
        first = found.setdefault(key := (each.harm, each.service, each.id), each)
        scenarios = first.scenarios if is_named(each) else _union(first.scenarios, each.scenarios)
        found[key] = replace(first, scenarios=scenarios, where=_union(first.where, each.where))
    return list(found.values())


def _union(ones: Sequence[str], others: Sequence[str]) -> list[str]:
    return list(dict.fromkeys([*ones, *others]))
