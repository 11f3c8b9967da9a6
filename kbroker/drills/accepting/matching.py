"""Decides which findings are known failures that `[[accept]]` entries cover. It does no I/O.

An entry covers a finding if its `harm` (the finding's rule), service and topics fit, and it names
the finding's bug by an id. Such an entry holds in any scenario. An entry that names no bug holds
only in its own scenarios, also with further or stronger faults. If an entry or its scenario names
no service, or no group, producer or topic after `@`, then any fits. The key `also` has further ids
and rules of the checker.
"""

import re
from dataclasses import replace
from functools import lru_cache
from itertools import combinations
from typing import TYPE_CHECKING, Final

from kbroker.drills.bug_keys import own_symptom, symptom_of
from kbroker.drills.faults.moments import RESERVED_NAMES
from kbroker.drills.faults.names import parse_scenario
from kbroker.drills.report_types import Accepted, Diagnosis
from kbroker.drills.wording import OWN_HARMS

from .tables import HARMS, REASON

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.report_types import DrillFinding


EXPLAINED_MAX: Final = 30  # how many of a finding's results are diagnosed one by one


def entries_covering(
    entries: Sequence[Accepted], observed: Observations, finding: DrillFinding
) -> list[int]:
    """Return the numbers, from 1, of the `[[accept]]` entries that together cover a finding.

    The list is empty if any of the finding's results has a cause that no entry covers.
    """
    numbers = [_covering(entries, observed, finding, each) for each in _diagnoses_of(finding)]
    if finding.level == "note" or not all(numbers):
        return []
    return sorted({number for each in numbers for number in each})


def divided_by_cause[T](
    results: Sequence[T],
    explain: Callable[[Sequence[T]], DrillFinding],
    is_accepted: Callable[[DrillFinding], object],
) -> list[DrillFinding]:
    """Return one finding for these bad results, or two if `[[accept]]` covers only some of them.

    Each result is also diagnosed alone, so that accepting one mistake cannot hide another that has
    affected a different result in the same round.
    """
    whole = explain(results)
    if len(results) == 1:
        return [whole]
    step = -(-len(results) // EXPLAINED_MAX)
    singles = [(each, explain([each])) for each in results[::step]]

    def with_diagnoses(finding: DrillFinding, of: Sequence[T]) -> DrillFinding:
        others = (found for each, alone in singles if each in of for found in alone.diagnoses)
        return replace(finding, diagnoses=list(dict.fromkeys([*finding.diagnoses, *others])))

    new = [each for each, alone in singles if not is_accepted(alone)]
    if len(new) in (0, len(singles)):
        return [with_diagnoses(whole, results)]
    old = [each for each, _ in singles if each not in new]
    return [with_diagnoses(explain(each), each) for each in (new, old)]


def entries_for(
    entries: Sequence[Accepted],
    observed: Observations,
    finding: DrillFinding,
    history: Sequence[Scenario] = (),
) -> list[Accepted]:
    """Return new `[[accept]]` entries that would cover a finding, or [] if it cannot be accepted.

    `history` has the scenarios that must run in order for the failure to show.
    """
    if finding.rule not in HARMS:
        return []
    # The last scenario of a history only reveals earlier damage, so its fault is no symptom.
    symptom = (own_symptom if history else symptom_of)(observed, finding)

    def entry_for(diagnosis: Diagnosis) -> Accepted:
        return Accepted(
            reason=REASON,
            harm=finding.rule,
            service=finding.service,
            id=diagnosis.id or symptom,
            where=places_of(finding),
            scenarios=[",".join(map(str, history or [observed.scenario]))],
        )

    diagnoses = _diagnoses_of(finding)
    new = [each for each in diagnoses if not _covering(entries, observed, finding, each)]
    return [entry_for(each) for each in new or diagnoses]


def is_named(entry: Accepted) -> bool:
    """Return True if an `[[accept]]` entry names a specific bug, and so holds in any scenario.

    A rule of the checker counts as naming a bug.
    """
    return bool(entry.id) or entry.harm not in OWN_HARMS


def is_round_of(name: str, observed: Observations) -> bool:
    """Return True if `observed` comes from a run of the scenario called `name`.

    If `name` is a comma-separated sequence of scenarios, `observed` must be from the last one, and
    the others must have run before it.
    """
    *before, last = name.split(",")
    return stands_for(last, observed.scenario) and _has_run(before, observed.earlier)


def spoils(entries: Sequence[Accepted], earlier: Sequence[Scenario], scenario: Scenario) -> bool:
    """Return True if the service must be started afresh before it runs `scenario`.

    An `[[accept]]` entry can list scenarios that fail only in sequence. Once all but the last are
    among the `earlier` scenarios, the service is known to be damaged, and only the last may follow.
    """
    histories = [name.split(",") for each in entries for name in each.scenarios if "," in name]
    lasts = {last for *before, last in histories if _has_run(before, earlier)}
    return bool(lasts) and not any(stands_for(each, scenario) for each in lasts)


def stands_for(name: str, scenario: Scenario) -> bool:
    """Return True if `name` matches `scenario`.

    A name that specifies no service, group, producer or topic matches any.
    """
    named = _parsed(name)
    return named is not None and named.stands_for(scenario)


def has_scenario_of(entry: Accepted, other: Accepted) -> bool:
    """Return True if two `[[accept]]` entries list a matching scenario or sequence of scenarios."""

    def is_meant(names: Sequence[str], others: Sequence[str]) -> bool:
        pairs = zip(names, map(_parsed, others), strict=True)
        return len(names) == len(others) and all(c and stands_for(name, c) for name, c in pairs)

    return any(
        is_meant(a.split(","), b.split(",")) for a in entry.scenarios for b in other.scenarios
    )


@lru_cache(maxsize=1024)  # each name is compared with the scenario of every round
def _parsed(name: str) -> Scenario | None:
    """Parse an already validated scenario name, taking any unknown word for a `--link` name."""
    return parse_scenario(name, set(re.findall(r"\w+", name)) - RESERVED_NAMES)


def _has_run(names: Sequence[str], earlier: Sequence[Scenario]) -> bool:
    rest = iter(earlier)
    return all(any(stands_for(name, each) for each in rest) for name in names)  # in this order


def _diagnoses_of(finding: DrillFinding) -> list[Diagnosis]:
    return finding.diagnoses or [Diagnosis()]  # a finding of the checker has none


def _covering(
    entries: Sequence[Accepted], observed: Observations, finding: DrillFinding, diagnosis: Diagnosis
) -> list[int]:
    """Return the numbers of the `[[accept]]` entries that cover one diagnosed cause of a finding.

    The list is empty unless they together cover all topics in which the finding has results.
    """
    alike = {
        number: each
        for number, each in enumerate(entries, 1)
        if each.service in ("", finding.service)
        if _is_of_bug(each, observed, finding, diagnosis)
    }
    places, numbers = places_of(finding), set()
    for place in places or [""]:
        found = {n for n, e in alike.items() if not place or not e.where or place in e.where}
        if not found:
            return []
        numbers |= found
    return sorted(numbers)


def _is_of_bug(
    entry: Accepted, observed: Observations, finding: DrillFinding, diagnosis: Diagnosis
) -> bool:
    """Return True if an `[[accept]]` entry matches a finding by its id, or else by scenario."""
    if entry.harm != finding.rule:
        return finding.rule in entry.also  # a rule of the checker
    if entry.id:
        ids = [diagnosis.id] if diagnosis.id else _symptoms(observed, finding)
        return not {entry.id, *entry.also}.isdisjoint(ids)
    return not diagnosis.id and (is_named(entry) or _has_fault(entry, observed))


def _symptoms(observed: Observations, finding: DrillFinding) -> Iterator[str]:
    """Yield the id of a finding's symptom, and the ids that it would have with fewer faults.

    If one fault alone causes a failure, the same failure with a further fault is no new bug.
    """
    yield symptom_of(observed, finding)
    faults = observed.scenario.faults
    for part in (each for size in range(1, len(faults)) for each in combinations(faults, size)):
        yield symptom_of(
            replace(observed, scenario=replace(observed.scenario, faults=part)), finding
        )


def _has_fault(entry: Accepted, observed: Observations) -> bool:
    """Return True if a round had the faults of a scenario that an `[[accept]]` entry lists."""
    # A history counts even if its last fault did not happen, since the service may be broken.
    if any("," in each and is_round_of(each, observed) for each in entry.scenarios):
        return True
    named = (_parsed(each) for each in entry.scenarios if "," not in each)
    return observed.unreached is None and any(
        each and observed.scenario.includes(each) for each in named
    )


def places_of(finding: DrillFinding) -> list[str]:
    """Return the topics or commands that a finding concerns, for `where` in `[[accept]]`."""
    if finding.rule in OWN_HARMS:
        return finding.sources
    return [] if finding.topic is None else [finding.topic]
