"""Decides which findings are failures that the team has accepted. It does no I/O.

An entry covers a finding with its harm, in its places, if the finding has no other cause. It names
a bug as `bugs.py` does, by a cause or a symptom, and covers that in any cell. An entry with neither
covers only its own cells, and those that add troubles or have larger sizes. A cell without a
service or an aim stands for any, and so does an entry without a service.
"""

from __future__ import annotations

import re
from dataclasses import replace
from functools import lru_cache
from itertools import combinations
from typing import TYPE_CHECKING, Final, TypeVar

from kbroker.drills.bug_keys import causes_of, fault_shown, symptom_of
from kbroker.drills.results import Accepted
from kbroker.drills.troubles.moments import RESERVED_NAMES
from kbroker.drills.troubles.names import parse_cell
from kbroker.drills.wording import OWN_HARMS

from .tables import HARMS, REASON

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.drills.events.played import Played
    from kbroker.drills.results import DrillFinding
    from kbroker.drills.troubles.cells import Cell


T = TypeVar("T")

EXPLAINED_MAX: Final = 30  # results of one finding that each get a diagnosis


def entries_covering(
    entries: Sequence[Accepted], played: Played, finding: DrillFinding
) -> list[int]:
    """Return the numbers of the entries that accept a finding, or none if a cause is left over."""
    numbers = [_covering(entries, played, finding, each) for each in causes_of(finding)]
    if finding.level == "note" or not all(numbers):
        return []
    return sorted({number for each in numbers for number in each})


def divided_by_cause(
    results: Sequence[T],
    explain: Callable[[Sequence[T]], DrillFinding],
    is_accepted: Callable[[DrillFinding], object],
) -> list[DrillFinding]:
    """Return one finding on harmed results, or two if only some of them are accepted.

    A finding tells the story of one result, but another may have been harmed by another mistake.
    """
    whole = explain(results)
    if len(results) == 1:
        return [whole]
    step = -(-len(results) // EXPLAINED_MAX)
    singles = [(each, explain([each])) for each in results[::step]]

    def with_causes(finding: DrillFinding, of: Sequence[T]) -> DrillFinding:
        causes = (cause for each, alone in singles if each in of for cause in alone.causes)
        return replace(finding, causes=list(dict.fromkeys([*finding.causes, *causes])))

    new = [each for each, alone in singles if not is_accepted(alone)]
    if len(new) in (0, len(singles)):
        return [with_causes(whole, results)]
    old = [each for each, _ in singles if each not in new]
    return [with_causes(explain(each), each) for each in (new, old)]


def entries_for(
    entries: Sequence[Accepted], played: Played, finding: DrillFinding, history: Sequence[Cell] = ()
) -> list[Accepted]:
    """Return the entries that would accept a failure, if any can. It may need a `history`."""
    if finding.rule not in HARMS:
        return []
    # The trouble of a history's last cell only brings out the harm, so it is no symptom.
    symptom = fault_shown(played, finding) if history else symptom_of(played, finding)
    causes = causes_of(finding)
    new = [each for each in causes if not _covering(entries, played, finding, each)]
    return [
        Accepted(
            reason=REASON,
            harm=finding.rule,
            service=finding.service,
            cause=each,
            symptom="" if each else symptom,
            where=places_of(finding),
            cells=[",".join(map(str, history or [played.cell]))],
        )
        for each in new or causes
    ]


def is_named(entry: Accepted) -> bool:
    """Return True if an entry has a cause or a symptom. Each rule of the checker is a cause."""
    return bool(entry.cause or entry.symptom) or entry.harm not in OWN_HARMS


def is_round_of(name: str, played: Played) -> bool:
    """Return True if a round is the last of a history, or has the cell with this name."""
    *before, last = name.split(",")
    return stands_for(last, played.cell) and _has_played(before, played.earlier)


def spoils(entries: Sequence[Accepted], earlier: Sequence[Cell], cell: Cell) -> bool:
    """Return True if `earlier` rounds are accepted to break the service, but not before `cell`."""
    histories = [name.split(",") for each in entries for name in each.cells if "," in name]
    lasts = {last for *before, last in histories if _has_played(before, earlier)}
    return bool(lasts) and not any(stands_for(each, cell) for each in lasts)


def stands_for(name: str, cell: Cell) -> bool:
    """Return True if a name is that of a cell, apart from a service or an aim that it lacks."""
    named = _parsed(name)
    return named is not None and named.stands_for(cell)


def has_cell_of(entry: Accepted, other: Accepted) -> bool:
    """Return True if one of an entry's cells or histories stands for one of another entry."""

    def is_meant(names: Sequence[str], others: Sequence[str]) -> bool:
        pairs = zip(names, map(_parsed, others), strict=True)
        return len(names) == len(others) and all(c and stands_for(name, c) for name, c in pairs)

    return any(is_meant(a.split(","), b.split(",")) for a in entry.cells for b in other.cells)


@lru_cache(maxsize=1024)  # each is compared with every round
def _parsed(name: str) -> Cell | None:
    """Return the cell of a name that has been checked, so that any link in it is known."""
    return parse_cell(name, set(re.findall(r"\w+", name)) - RESERVED_NAMES)


def _has_played(names: Sequence[str], earlier: Sequence[Cell]) -> bool:
    rest = iter(earlier)
    return all(any(stands_for(name, each) for each in rest) for name in names)  # in this order


def _covering(
    entries: Sequence[Accepted], played: Played, finding: DrillFinding, cause: str
) -> list[int]:
    """Return the numbers of the entries for one cause, if together they have all its places."""
    alike = {
        number: each
        for number, each in enumerate(entries, 1)
        if (each.harm, each.cause) == (finding.rule, cause)
        if each.service in ("", finding.service) and _is_of_bug(each, played, finding)
    }
    places, numbers = places_of(finding), set()
    for place in places or [""]:
        found = {n for n, e in alike.items() if not place or not e.where or place in e.where}
        if not found:
            return []
        numbers |= found
    return sorted(numbers)


def _is_of_bug(entry: Accepted, played: Played, finding: DrillFinding) -> bool:
    """Return True if an entry with a finding's harm and cause also fits its round."""
    if not entry.symptom:
        return is_named(entry) or _has_trouble(entry, played)
    # A further trouble makes no new bug of the harm that one does alone.
    troubles = played.cell.troubles
    parts = (part for count in range(len(troubles)) for part in combinations(troubles, count + 1))
    rounds = (replace(played, cell=replace(played.cell, troubles=each)) for each in parts)
    return any(entry.symptom == symptom_of(each, finding) for each in (played, *rounds))


def _has_trouble(entry: Accepted, played: Played) -> bool:
    # A service that earlier rounds have broken may never get to the last trouble.
    if any("," in each and is_round_of(each, played) for each in entry.cells):
        return True
    named = (_parsed(each) for each in entry.cells if "," not in each)
    return played.unreached is None and any(each and played.cell.includes(each) for each in named)


def places_of(finding: DrillFinding) -> list[str]:
    if finding.rule in OWN_HARMS:
        return finding.sources
    return [] if finding.topic is None else [finding.topic]
