"""Adds the distinct bugs to a report, each with its lines for `[[accept]]` and `[[keep]]`."""

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.drills.accepting.rechecking import state_of
from kbroker.drills.accepting.suggesting import (
    confirmed_error,
    entries_to_accept,
    merged,
    remarks_on,
    unconfirmed_errors,
)
from kbroker.drills.accepting.tables import accept_text, counts_in, keep_text
from kbroker.drills.bug_grouping import bug_from, grouped
from kbroker.drills.wording import reason_of

from .occurrences import occurrences_of
from .tolerated import tolerated_harms

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.drills.bug_grouping import Occurrence
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import Accepted, DrillBug, DrillReport, DrillResult
    from kbroker.drills.round_verdicts import FinalVerdicts


def with_bugs(report: DrillReport, options: Options, verdicts: FinalVerdicts) -> DrillReport:
    """Return the report with its list of bugs, and the state of each `[[accept]]` entry."""
    named = {str(scenario): each for scenario, each in verdicts.items()}
    rounds = {str(scenario): verdicts.on_rounds(scenario) for scenario in verdicts}
    always = {
        *options.kept,
        *(scenario for each in report.essential for scenario in each.scenarios),
    }
    occurrences = occurrences_of(report, options, rounds)

    def simplest_first(group: list[Occurrence]) -> list[Occurrence]:
        """Sort a bug's occurrences so that the confirmed one with the fewest faults is first.

        The bug's example and its proposed `[[accept]]` entry then show the same scenario.
        """

        def rank(each: Occurrence) -> tuple[bool, bool, int]:
            verdict = occurrences[each]
            count = len(verdict.observed.scenario.faults) if verdict and verdict.failures else 0
            return each.key != group[0].key, not count, count

        return sorted(group, key=rank)

    groups = [simplest_first(each) for each in grouped(list(occurrences))]
    errors = [
        [confirmed_error(v, e.finding) for e in group if (v := occurrences[e]) and e.finding]
        for group in groups
    ]
    entries = [entries_to_accept(options.accepted, each) for each in errors]
    known = [*options.accepted, *(entry for each in entries for entry in each)]

    def doubts_in(drills: Iterable[DrillResult]) -> list[Accepted]:
        """Propose `[[accept]]` entries for unconfirmed errors, which a later run may confirm."""
        found = (
            e
            for drill in drills
            for scenario in drill.scenarios
            for e in rounds.get(scenario.name, ())
        )
        doubts = entries_to_accept(known, [e for each in found for e in unconfirmed_errors(each)])
        known.extend(doubts)  # so that no later bug or drill repeats them
        return doubts

    bugs: list[DrillBug] = []
    for bug, its_errors, its_entries in zip(map(bug_from, groups), errors, entries, strict=True):
        doubts = doubts_in(each for each in report.drills if each.name in bug.drills)
        first = next((each.verdict.name for each in its_errors), None)
        remarks = [*bug.example.on_accepting, *remarks_on(options, its_errors, its_entries, doubts)]
        example = replace(bug.example, on_accepting=list(dict.fromkeys(remarks)))
        # A rerun that has failed only with another harm does not count for this bug.
        if its_errors and (counts := counts_in(its_errors[0].frequency)):
            example = replace(example, failures=counts[0])
        bugs.append(
            replace(
                bug,
                to_accept=accept_text(merged([*its_entries, *doubts])),
                to_keep="" if first is None or first in always else keep_text(first),
                example=example,
            )
        )

    def finished(drill: DrillResult) -> DrillResult:
        accepted = {
            e.name for e in drill.scenarios if e.result == "ok" and named[e.name].is_accepted
        }
        scenarios = [
            replace(e, result="accepted") if e.name in accepted else e for e in drill.scenarios
        ]
        drill = replace(drill, scenarios=scenarios)
        if drill.outcome == "accepted":
            return replace(drill, reason=reason_of(drill))
        if drill.result != "failed":
            return replace(drill, to_accept=accept_text(doubts_in([drill])))
        own = [each for each in bugs if drill.name in each.drills]
        return replace(
            drill,
            to_accept="".join(each.to_accept for each in own),
            to_keep="".join(dict.fromkeys(each.to_keep for each in own)),
            on_accepting=[text for each in own for text in each.example.on_accepting],
        )

    states = [state_of(*each, verdicts) for each in enumerate(options.accepted, 1)]
    drills = [report.drills[0], *map(finished, report.drills[1:])]
    tolerated = tolerated_harms(drills, named)
    return replace(report, bugs=bugs, drills=drills, accepted=states, tolerated=tolerated)
