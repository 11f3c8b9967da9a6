"""Decides which findings are failures that the team has accepted. It does no I/O.

An entry covers a finding with its harm, in its places, if the finding has no other cause.
A named cause is the same in any cell. Nothing shows that two unnamed causes are the same, so such
an entry covers only its own cells, and those that add troubles or have larger sizes.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.options.known import HARMS, OWN_HARMS, REASON
from kbroker.drills.results import Accepted
from kbroker.drills.troubles.names import parse_cell

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.drills.events.played import Played
    from kbroker.drills.results import DrillFinding
    from kbroker.drills.troubles.cells import Cell

    from .outputs import Output

EXPLAINED_MAX: Final = 30  # results of one finding that each get a diagnosis


def marked(entries: Sequence[Accepted], played: Played, finding: DrillFinding) -> DrillFinding:
    """Return a finding as a note with the numbers of its entries, if they cover all its causes."""
    numbers = [_covering(entries, played, finding, each) for each in _causes(finding)]
    if finding.level == "note" or not all(numbers):
        return finding
    return replace(finding, level="note", accepted_by=sorted({n for e in numbers for n in e}))


def by_cause(
    entries: Sequence[Accepted],
    played: Played,
    outputs: Sequence[Output],
    explain: Callable[[Sequence[Output]], DrillFinding],
) -> list[DrillFinding]:
    """Return the finding on harmed results, or two if only some of them are accepted.

    A finding tells the story of one result, but another may have been harmed by another mistake.
    """
    whole = explain(outputs)
    if len(outputs) == 1:
        return [whole]
    step = -(-len(outputs) // EXPLAINED_MAX)
    singles = [(each, explain([each])) for each in outputs[::step]]

    def with_causes(finding: DrillFinding, of: Sequence[Output]) -> DrillFinding:
        causes = (cause for each, alone in singles if each in of for cause in alone.causes)
        return replace(finding, causes=list(dict.fromkeys([*finding.causes, *causes])))

    new = [each for each, alone in singles if not marked(entries, played, alone).accepted_by]
    if len(new) in (0, len(singles)):
        return [with_causes(whole, outputs)]
    old = [each for each, _ in singles if each not in new]
    return [with_causes(explain(each), each) for each in (new, old)]


def entries_for(
    entries: Sequence[Accepted], played: Played, finding: DrillFinding, name: str
) -> list[Accepted]:
    """Return the entries that would accept a finding in the cell or history with this name."""
    return [
        Accepted(reason=REASON, harm=finding.rule, cause=each, where=_places(finding), cells=[name])
        for each in _causes(finding)
        if finding.rule in HARMS and not _covering(entries, played, finding, each)
        if each or finding.rule not in OWN_HARMS or played.unreached is None
    ]


def is_named(entry: Accepted) -> bool:
    """Return True if an entry has a cause. Each rule of the checker is one."""
    return bool(entry.cause) or entry.harm not in OWN_HARMS


def is_round_of(name: str, played: Played) -> bool:
    """Return True if a round is the last of a history, or has the cell with this name."""
    *before, last = name.split(",")
    return last == str(played.cell) and _has_played(before, played.earlier)


def spoils(entries: Sequence[Accepted], earlier: Sequence[Cell], cell: Cell) -> bool:
    """Return True if `earlier` rounds are accepted to break the service, but not before `cell`."""
    histories = [name.split(",") for each in entries for name in each.cells if "," in name]
    lasts = {last for *before, last in histories if _has_played(before, earlier)}
    return bool(lasts) and str(cell) not in lasts


def _has_played(names: Sequence[str], earlier: Sequence[Cell]) -> bool:
    rest = map(str, earlier)
    return all(each in rest for each in names)  # in this order


def _covering(
    entries: Sequence[Accepted], played: Played, finding: DrillFinding, cause: str
) -> list[int]:
    """Return the numbers of the entries for one cause, if together they have all its places."""
    alike = {
        number: each
        for number, each in enumerate(entries, 1)
        if (each.harm, each.cause) == (finding.rule, cause)
        if is_named(each) or _has_trouble(each, played)
    }
    places, numbers = _places(finding), set()
    for place in places or [""]:
        found = {n for n, e in alike.items() if not place or not e.where or place in e.where}
        if not found:
            return []
        numbers |= found
    return sorted(numbers)


def _has_trouble(entry: Accepted, played: Played) -> bool:
    named = (parse_cell(each, [str(played.cell.moment.callee)]) for each in entry.cells)
    is_in = any(each and played.cell.includes(each) for each in named)
    is_in |= any(is_round_of(each, played) for each in entry.cells)
    return is_in and played.unreached is None


def _causes(finding: DrillFinding) -> list[str]:
    return finding.causes or [""]


def _places(finding: DrillFinding) -> list[str]:
    if finding.rule in OWN_HARMS:
        return finding.sources
    return [] if finding.topic is None else [finding.topic]
