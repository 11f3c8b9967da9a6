"""Tells in a report whether accepted failures still occur, and how to accept new ones. No I/O."""

from __future__ import annotations

from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Final

from kbroker.drills import wording
from kbroker.drills.listing import bug_from, grouped
from kbroker.drills.options.known import accept_text, keep_text
from kbroker.drills.results import AcceptedResult

from .accepting import entries_for, is_named, is_round_of
from .sightings import name_of, sightings_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from kbroker.drills.listing import Sighting
    from kbroker.drills.options import Options
    from kbroker.drills.results import Accepted, DrillReport, DrillResult

    from .verdict import Verdict
    from .verdicts import Verdicts

# After these, a round's other results are missing or unjudged, so no harm is shown to be gone.
_MASKING: Final = (wording.COMMAND_FAILED, "stuck", "uncommitted", "wrong")


def with_known(report: DrillReport, options: Options, verdicts: Verdicts) -> DrillReport:
    named = {str(cell): each for cell, each in verdicts.items()}
    rounds = {str(cell): verdicts.on_rounds(cell) for cell in verdicts}
    always = {*options.kept, *(cell for each in report.essential for cell in each.cells)}

    sightings = sightings_of(report, options, rounds)
    groups = grouped(list(sightings))

    def lines_for(found: Sequence[Sighting]) -> tuple[str, str]:
        """Return the lines that accept these errors, and those that keep the first."""
        errors = [(v, each.finding) for each in found if (v := sightings[each]) and each.finding]
        entries = (
            entry
            for verdict, finding in errors
            for entry in entries_for(options.accepted, verdict.played, finding, name_of(verdict))
        )
        first = next((name_of(verdict) for verdict, _ in errors), None)
        to_keep = "" if first is None or first in always else keep_text(first)
        return accept_text(_merged(entries)), to_keep

    def finished(drill: DrillResult) -> DrillResult:
        accepted = {e.name for e in drill.cells if e.result == "ok" and named[e.name].is_accepted}
        cells = [replace(e, result="accepted") if e.name in accepted else e for e in drill.cells]
        drill = replace(drill, cells=cells)
        if drill.outcome == "accepted":
            return replace(drill, reason=wording.reason_of(drill))
        if drill.result != "failed":
            # The next run may confirm these, and a team should not need one run for each.
            suspected = (
                entry
                for cell in drill.cells
                for each in rounds.get(cell.name, ())
                for finding in each.suspected
                for entry in entries_for(options.accepted, each.played, finding, name_of(each))
            )
            return replace(drill, to_accept=accept_text(_merged(suspected)))
        own = (group for group in groups if any(drill.name in each.drills for each in group))
        to_accept, to_keep = lines_for([each for group in own for each in group])
        return replace(drill, to_accept=to_accept, to_keep=to_keep)

    bugs = []
    for group in groups:
        to_accept, to_keep = lines_for(group)
        bugs.append(replace(bug_from(group), to_accept=to_accept, to_keep=to_keep))
    entries = [_accepted_result(*each, rounds) for each in enumerate(options.accepted, 1)]
    drills = [report.drills[0], *map(finished, report.drills[1:])]
    return replace(report, bugs=bugs, drills=drills, accepted=entries)


def _accepted_result(
    number: int, entry: Accepted, rounds: Mapping[str, list[Verdict]]
) -> AcceptedResult:
    seen = [name for name, each in rounds.items() if any(number in _numbers(v) for v in each)]
    verdicts = [verdict for each in rounds.values() for verdict in each]
    passed = [e for e in entry.cells if any(_has_passed(entry, e, v) for v in verdicts)]
    is_gone = len(passed) == len(entry.cells)
    return AcceptedResult(
        **asdict(entry),
        state="still fails" if seen else "no longer fails" if is_gone else "not checked",
        seen_in=seen,
        passed_in=passed,
    )


def _has_passed(entry: Accepted, name: str, verdict: Verdict) -> bool:
    """Return True if a round with this cell or history would have shown the harm, and has not."""
    played = verdict.played
    harms = {each.rule for each in verdict.findings if each.level != "note" or each.accepted_by}
    is_proved = played.unreached is None and not played.is_void and not verdict.errors
    return is_round_of(name, played) and is_proved and harms.isdisjoint((entry.harm, *_MASKING))


def _numbers(verdict: Verdict) -> set[int]:
    return {number for each in verdict.findings for number in each.accepted_by}


def _merged(entries: Iterable[Accepted]) -> list[Accepted]:
    """Return one entry for each harm and cause. A named cause needs only its first cell."""
    found: dict[tuple[str, str], Accepted] = {}
    for each in entries:
        first = found.setdefault((each.harm, each.cause), each)
        cells = first.cells if is_named(each) else _union(first.cells, each.cells)
        where = _union(first.where, each.where)
        found[each.harm, each.cause] = replace(first, cells=cells, where=where)
    return list(found.values())


def _union(ones: Sequence[str], others: Sequence[str]) -> list[str]:
    return list(dict.fromkeys([*ones, *others]))
