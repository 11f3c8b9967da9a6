"""Turns one service's lost, duplicated or reordered results into `Case`s that can be graded.

A `Case` is one problem, with the facts that decide whether it is an error, a warning or a note.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.drills.faults.fault import Exemption
from kbroker.drills.judge.compare.outputs import ARCHIVED, REJECTED
from kbroker.drills.judge.grade.cases import Case, Kind
from kbroker.drills.judge.grade.facts import Fact

from .exemptions import TRACED_MAX, exemptions_in, hit_by_fault
from .missing import unfinished_work

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.judge.compare.outputs import Output

    from .part import Part


def cases_in(part: Part) -> list[Case]:
    """Return a `Case` for each problem, such as a loss, that one service showed under faults."""
    observed, summary, unfinished = part.observed, part.service.summary, unfinished_work(part)
    of_round = {
        Fact.FINISHED: observed.end == "finished",
        Fact.KEEPS_EXITING: observed.end == "exits",
        Fact.STUCK: any(each.rule == "stuck" for each in unfinished),
        Fact.NOTHING_MISSING: not part.differences.missing,
        Fact.REQUEST_FAILED: summary.has_failures,
        Fact.FETCHED_AGAIN: summary.rewinds,
        Fact.BAD_RECORD: observed.scenario.bad_record is not None,
    }
    allowed = Case(Kind.DUPLICATED, part.allowed_duplicates, Fact.NO_PROMISE_THERE)
    cases = [
        *unfinished,
        *_duplicates(part),
        *disorder(part),
        *_set_aside(part),
        *checker_cases(part),
        *([allowed] if allowed.outputs else []),
    ]
    return _with_facts(cases, _facts_of_service(part) | exemptions_in(part) | Fact.of(of_round))


def disorder(part: Part) -> list[Case]:
    """Return a list with one case if results are out of order, and otherwise an empty list."""
    scattered, late = part.differences.scattered, [e.late for e in part.differences.overtakings]
    case = Case(Kind.SCATTERED, scattered) if scattered else Case(Kind.OVERTAKEN, late)
    return _with_facts([case] if case.outputs else [], _facts_of_service(part))


def checker_cases(part: Part) -> list[Case]:
    """Return a `Case` for each misuse of Kafka that was detected in the service's requests."""
    cases = []
    for each in part.service.findings:
        facts = {
            Fact.CHECKER_WARNS: each.level == "warning",
            Fact.CHECKER_NOTES: each.level == "note",
            Fact.NO_PROMISE_THERE: each.topic in part.promise.may_duplicate_in,
        }
        cases.append(Case(each, facts=Fact.of(facts)))
    return _with_facts(cases, _facts_of_service(part))


def held_back(observed: Observations) -> Iterator[Case]:
    """Yield a `Case` for each idle input topic that made the service delay its other input."""
    for each in observed.waits:
        facts = {
            Fact.HELD_BACK: True,
            Fact.DID_NOT_WAIT_LATER: each.is_avoidable,
            Fact.SEPARATE_TOPICS: each.is_separate,
            Fact.HAS_STATE: each.has_state,
        }
        yield Case(each, facts=Fact.of(facts))


def _facts_of_service(part: Part) -> Fact:
    facts = {
        Fact.EXACTLY_ONCE: part.promise.is_exactly_once,
        Fact.ORDERED: part.promise.is_ordered,
        Fact.COMMITS_ALL: part.profile.commits_all,
        Fact.MAY_RESEND: part.profile.has_refusable_writes,
    }
    return Fact.of(facts)


def _with_facts(cases: Iterable[Case], facts: Fact) -> list[Case]:
    return [replace(each, facts=each.facts | facts) for each in cases]


def _duplicates(part: Part) -> Iterator[Case]:
    duplicated, additional = part.differences.duplicated, part.differences.additional
    if not (duplicated or additional):
        return
    unavoidable = Fact.of({Fact.UNAVOIDABLE: _is_unavoidable(part)})
    of_aborted = Fact.of({Fact.OF_ABORTED_INPUT: part.observed.scenario.aborts_input})
    for outputs, facts in ((duplicated, Fact.NONE), (additional, Fact.ADDITIONAL | of_aborted)):
        if outputs:
            hit = hit_by_fault(part, Exemption.REPLAYS, outputs)
            yield Case(Kind.DUPLICATED, outputs, facts | unavoidable, hit)


def _is_unavoidable(part: Part) -> bool:
    """Return True if the service's duplicates could also come from a correct at-least-once one."""
    scenario, service, differences = part.observed.scenario, part.service, part.differences
    if service.has_new_group or service.shares_no_group:
        return False
    # Without ids, a result for an aborted record looks like a duplicate of its committed twin.
    if scenario.aborts_input and not part.profile.separates_copies:
        return False
    if part.profile.never_commits and part.rereads_all:
        return False
    if service.errors and part.evidence(differences.duplicated).has_started_over:
        return False
    is_disturbed = service.summary.has_failures or service.exit is not None
    if scenario.exempts(Exemption.DUPLICATES) or is_disturbed or part.duplicated_in:
        return True
    duplicates, traces = differences.duplicated or differences.additional, part.traces
    if traces and all(traces.is_left_over(part.observed, each) for each in duplicates[:TRACED_MAX]):
        return True
    return (
        part.observed.is_system and part.evidence(duplicates).trace.upstream_duplicate is not None
    )


def _set_aside(part: Part) -> Iterator[Case]:
    set_aside, observed = part.differences.set_aside, part.observed
    letters = [each for each in set_aside if each.source not in (ARCHIVED, REJECTED)]
    is_records_fault = observed.awkward or any(e.fails_one_record for e in observed.scenario.faults)
    for source in (ARCHIVED, REJECTED):
        if records := [each for each in set_aside if each.source == source]:
            may_give_up = is_records_fault or not _has_vanished(part, records, letters)
            yield Case(Kind.GIVEN_UP, records, Fact.of({Fact.MAY_GIVE_UP: may_give_up}))
    if letters:
        yield Case(Kind.SET_ASIDE, letters)


def _has_vanished(part: Part, records: Sequence[Output], letters: Sequence[Output]) -> bool:
    """Return True if any of a share group's `records` has neither its results nor a dead letter."""
    missing = [each.output for each in part.differences.exempt if each.is_missing]
    if not letters or (traces := part.traces) is None:
        return bool(missing)
    own, lacking, lettered = (
        {record for each in outputs for record in traces.records_behind(each)}
        for outputs in (records, missing, letters)
    )
    return bool(own & (lacking - lettered))
