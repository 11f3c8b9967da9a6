"""Tells in a report whether accepted failures still occur, and how to accept new ones. No I/O."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills import wording
from kbroker.drills.listing import bug_from, grouped
from kbroker.drills.options.known import HARMS, accept_text, keep_text

from .accepting import entries_for, is_named, marked
from .near_misses import near_misses
from .sightings import name_of, sightings_of
from .standing import standing

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kbroker.drills.events.played import Played
    from kbroker.drills.options import Options
    from kbroker.drills.results import Accepted, DrillBug, DrillFinding, DrillReport, DrillResult

    from .verdict import Verdict
    from .verdicts import Verdicts

_WITHOUT_RESULTS: Final = (
    "A failure of --results cannot be accepted, since it would hide every harm. Fix that command, "
    "or leave out the cell with --skip {}."
)
_OF_CALM: Final = (
    "A failure of the calm run cannot be accepted, since the drills are compared with that run."
)


class _Error(NamedTuple):
    verdict: Verdict  # the final one
    played: Played  # the round that had the error
    finding: DrillFinding
    frequency: str = ""


def with_known(report: DrillReport, options: Options, verdicts: Verdicts) -> DrillReport:
    named = {str(cell): each for cell, each in verdicts.items()}
    rounds = {str(cell): verdicts.on_rounds(cell) for cell in verdicts}
    always = {*options.kept, *(cell for each in report.essential for cell in each.cells)}
    sightings = sightings_of(report, options, rounds)
    groups = grouped(list(sightings))
    errors = [
        [_confirmed(v, each.finding) for each in group if (v := sightings[each]) and each.finding]
        for group in groups
    ]
    entries = [_entries(options.accepted, each) for each in errors]
    known = [*options.accepted, *(entry for each in entries for entry in each)]

    def doubts_in(drills: Iterable[DrillResult]) -> list[Accepted]:
        """Return entries for what the next run may confirm; a team should not need a run each."""
        found = (e for drill in drills for cell in drill.cells for e in rounds.get(cell.name, ()))
        return _entries(known, [error for each in found for error in _unconfirmed(each)])

    bugs: list[DrillBug] = []
    for bug, its_errors, its_entries in zip(map(bug_from, groups), errors, entries, strict=True):
        doubts = doubts_in(each for each in report.drills if each.name in bug.drills)
        known += doubts
        first = next((name_of(each.verdict) for each in its_errors), None)
        remarks = [*bug.example.on_accepting, *_remarks(options, its_errors, its_entries, doubts)]
        bugs.append(
            replace(
                bug,
                to_accept=accept_text(_merged([*its_entries, *doubts])),
                to_keep="" if first is None or first in always else keep_text(first),
                example=replace(bug.example, on_accepting=list(dict.fromkeys(remarks))),
            )
        )

    def finished(drill: DrillResult) -> DrillResult:
        accepted = {e.name for e in drill.cells if e.result == "ok" and named[e.name].is_accepted}
        cells = [replace(e, result="accepted") if e.name in accepted else e for e in drill.cells]
        drill = replace(drill, cells=cells)
        if drill.outcome == "accepted":
            return replace(drill, reason=wording.reason_of(drill))
        if drill.result != "failed":
            known.extend(doubts := doubts_in([drill]))  # so that no later drill repeats them
            return replace(drill, to_accept=accept_text(doubts))
        own = [each for each in bugs if drill.name in each.drills]
        return replace(
            drill,
            to_accept="".join(each.to_accept for each in own),
            to_keep="".join(dict.fromkeys(each.to_keep for each in own)),
            on_accepting=[text for each in own for text in each.example.on_accepting],
        )

    standings = [standing(*each, verdicts) for each in enumerate(options.accepted, 1)]
    drills = [report.drills[0], *map(finished, report.drills[1:])]
    return replace(report, bugs=bugs, drills=drills, accepted=standings)


def with_advice(calm: DrillResult) -> DrillResult:
    """Say of a calm run that has failed what to do in place of accepting that."""
    if calm.result != "failed" or any(each.is_of_setup for each in calm.findings):
        return calm
    rules = dict.fromkeys(each.rule for each in wording.errors_in(calm))
    allowed = " ".join(f"--allow {each}" for each in rules if each not in wording.OWN_RULES)
    advice = f"Fix it, or pass {allowed}." if allowed else "Fix it first."
    return replace(calm, on_accepting=[f"{_OF_CALM} {advice}"])


def _confirmed(verdict: Verdict, finding: DrillFinding) -> _Error:
    """Return an error with the count of the repeats that had its harm, if there were any."""
    if not verdict.failures or all(each.rule != finding.rule for each in verdict.errors):
        return _Error(verdict, verdict.played, finding)
    repeats = verdict.other_rounds[: verdict.failures - 1]
    without = sum(all(e.rule != finding.rule for e in each.errors) for each in repeats)
    frequency = f"{verdict.failures - without} of {verdict.repeats}"
    return _Error(verdict, verdict.played, finding, frequency)


def _unconfirmed(verdict: Verdict) -> Iterator[_Error]:
    for each in verdict.suspected:
        yield _Error(verdict, verdict.played, each)
    for other in verdict.other_rounds:
        for each in other.errors:
            yield _Error(verdict, other.played, each)


def _entries(known: Sequence[Accepted], errors: Sequence[_Error]) -> list[Accepted]:
    """Return the fewest entries that accept these errors, together with the `known` ones."""
    entries: list[Accepted] = []
    in_order = sorted(errors, key=lambda e: (not e.frequency, len(e.played.cell.troubles)))
    for verdict, played, finding, frequency in in_order:
        # The verdict on a history is filed under its first cell, which did not have the error.
        is_of_other_cell = verdict.history and played is verdict.played
        so_far = [*known, *entries]
        if is_of_other_cell or not marked(so_far, played, finding).accepted_by:
            new = entries_for(so_far, played, finding, verdict.history)
            entries += [replace(each, frequency=frequency) for each in new]
    return _merged(entries)


def _remarks(
    options: Options,
    errors: Sequence[_Error],
    entries: Sequence[Accepted],
    doubts: Sequence[Accepted],
) -> Iterator[str]:
    for each in [each for each in errors if each.finding.rule not in HARMS][:1]:
        yield _WITHOUT_RESULTS.format(each.played.cell)
    for entry in entries:
        yield from near_misses(options.accepted, entry)
    for entry in doubts:
        if all(each.harm != entry.harm for each in entries):
            yield f"A round of {entry.cells[0]} also showed {entry.harm}, which a run may confirm."


def _merged(entries: Iterable[Accepted]) -> list[Accepted]:
    """Return one entry for each bug. A named one needs only its first cell."""
    found: dict[tuple[str, ...], Accepted] = {}
    for each in entries:
        first = found.setdefault(key := (each.harm, each.service, each.cause, each.symptom), each)
        cells = first.cells if is_named(each) else _union(first.cells, each.cells)
        found[key] = replace(first, cells=cells, where=_union(first.where, each.where))
    return list(found.values())


def _union(ones: Sequence[str], others: Sequence[str]) -> list[str]:
    return list(dict.fromkeys([*ones, *others]))
