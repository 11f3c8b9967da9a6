"""Tells in a report whether accepted failures still occur, and how to accept new ones. No I/O."""

from __future__ import annotations

from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Final

from kbroker.drills import wording
from kbroker.drills.options.known import accept_text, keep_text
from kbroker.drills.results import AcceptedResult

from .accepting import entries_for, is_named, is_round_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from kbroker.drills.options import Options
    from kbroker.drills.results import Accepted, DrillFinding, DrillReport, DrillResult

    from .verdict import Verdict
    from .verdicts import Verdicts

# After these, a round's other results are missing or unjudged, so no harm is shown to be gone.
_MASKING: Final = (wording.COMMAND_FAILED, "stuck", "uncommitted", "wrong")


def with_known(report: DrillReport, options: Options, verdicts: Verdicts) -> DrillReport:
    named = {str(cell): each for cell, each in verdicts.items()}
    rounds = {str(cell): verdicts.on_rounds(cell) for cell in verdicts}
    calm, drills = report.drills[0], {each.name: each for each in report.drills}
    others = {drill.name: names for drill, names in wording.failures_by_cause(report)}
    always = {*options.kept, *(cell for each in report.essential for cell in each.cells)}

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
                for entry in entries_for(options.accepted, each.played, finding, _name(each))
            )
            return replace(drill, to_accept=accept_text(_merged(suspected)))
        # A report explains several drills by one, so its lines must accept them all.
        group = (drills[each] for each in (drill.name, *others.get(drill.name, ())))
        found = [e for each in group for cell in each.cells for e in rounds.get(cell.name, ())]
        found.sort(key=lambda each: (not each.failures, not each.errors))
        entries = _merged(e for each in found for e in _entries(options, each, calm))
        first = next((_name(each) for each in found if _failing(options, each, calm)), None)
        to_keep = "" if first is None or first in always else keep_text(first)
        return replace(drill, to_accept=accept_text(entries), to_keep=to_keep)

    entries = [_accepted_result(*each, rounds) for each in enumerate(options.accepted, 1)]
    return replace(report, drills=[calm, *map(finished, report.drills[1:])], accepted=entries)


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


def _name(verdict: Verdict) -> str:
    return ",".join(map(str, verdict.history or [verdict.played.cell]))


def _failing(options: Options, verdict: Verdict, calm: DrillResult) -> list[DrillFinding]:
    if options.fail_on != "warning":
        return verdict.errors
    old = {wording.mistake_of(each) for each in calm.findings}
    warnings = (each for each in verdict.findings if each.level == "warning")
    return [*verdict.errors, *(each for each in warnings if wording.mistake_of(each) not in old)]


def _entries(options: Options, verdict: Verdict, calm: DrillResult) -> Iterator[Accepted]:
    for each in _failing(options, verdict, calm):
        yield from entries_for(options.accepted, verdict.played, each, _name(verdict))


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
