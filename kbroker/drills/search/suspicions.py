"""Decides which suspicions are confirmed, and what follows from their repeats. It does no I/O.

An error of a round is only a suspicion, since a busy machine or another job may have caused it. It
fails the run once repeats on a fresh service show it again. Each bug is confirmed once. What the
essential troubles show must not depend on the budget, and a loss must not stay a warning because a
hang came first. So their repeats, and those of each new kind of harm, get all the time that they
need. Others must fit into the budget.
"""

from __future__ import annotations

import math
from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills.bug_keys import bug_of

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from kbroker.drills.bug_keys import BugKey
    from kbroker.drills.results import DrillFinding
    from kbroker.drills.troubles.cells import Cell
    from kbroker.drills.verdicts import Verdict

CONFIRMATIONS_MAX: Final = 8  # in the search; further suspicions stay warnings
REDUCTION_S: Final = 60.0  # for the sizes of the first failure, if the budget has less left
SIGHTINGS_MAX: Final = 2  # of known bugs after the same troubles; further such cells come last


class Ruling(NamedTuple):
    """The final verdict on a suspected round."""

    verdict: Verdict
    # The failure, if it is reported under another cell: an earlier one, or one with smaller sizes.
    elsewhere: Verdict | None = None


class Suspicions:
    def __init__(self, essential: Collection[Cell], verdicts: Mapping[Cell, Verdict]) -> None:
        """Begin without any. `verdicts` gains the final ones as the search goes on."""
        self._essential, self._verdicts = essential, verdicts
        self._suspects: set[Cell] = set()  # that have failed, and have not been cleared
        self._bugs: dict[BugKey, Cell] = {}  # with the cell in which each was confirmed
        self._harms: set[str] = set()  # their rules
        self._sightings: Counter[object] = Counter()
        self._confirmations = 0
        # A false alarm has outlasted the budget, and no other may lengthen the run.
        self._is_overdue = False
        self._is_blocked_by_bad_record = False

    def note_round(self, verdict: Verdict) -> None:
        """Note the verdict on a round, before any repeat."""
        played = verdict.played
        if played.cell.bad_record is not None and played.end != "finished":
            self._is_blocked_by_bad_record = True
        if verdict.errors:
            self._suspects.add(played.cell)

    def note_cleared(self, cell: Cell) -> None:
        self._suspects.discard(cell)

    def is_foreseeable(self, cell: Cell) -> bool:
        """Return True if a trouble like that of a cell has done harm, so that others tell more."""
        if cell.bad_record is not None:
            return self._is_blocked_by_bad_record
        if any(each != cell and cell.includes(each) for each in self._suspects):
            return True
        if self._sightings[_troubles_of(cell)] >= SIGHTINGS_MAX:
            return True
        return any(each.is_accepted for each in self._verdicts_on_parts(cell))

    def is_new(self, verdict: Verdict) -> bool:
        """Return True if a round has an error whose bug is not confirmed yet."""
        return len(self.known_errors(verdict)) < len(verdict.errors)

    def known_errors(self, suspect: Verdict) -> list[tuple[DrillFinding, Cell]]:
        """Return the errors that need no repeats, each with the cell of a confirmed failure.

        That failure has the same bug, or does the same harm with a part of the troubles.
        """
        parts = self._verdicts_on_parts(suspect.played.cell) if suspect.errors else []
        of_parts = {
            error.rule: self._bugs.get(bug_of(each.played, error))
            for each in reversed(parts)
            for error in each.errors
        }
        found = (
            (each, self._bugs.get(bug_of(suspect.played, each)) or of_parts.get(each.rule))
            for each in suspect.errors
        )
        return [(error, cell) for error, cell in found if cell is not None]

    def note_known(self, cell: Cell) -> None:
        """Note a round that has shown nothing but confirmed bugs."""
        self._sightings[_troubles_of(cell)] += 1

    def time_to_confirm_s(self, suspect: Verdict, needed_s: float, left_s: float) -> float:
        """Return how long the repeats of a suspicion may take, or 0 if it must stay a warning."""
        is_new_harm = any(each.rule not in self._harms for each in suspect.errors)
        if suspect.played.cell in self._essential:
            return math.inf
        if self._confirmations >= CONFIRMATIONS_MAX:
            return 0.0
        if is_new_harm and not self._is_overdue:
            return math.inf
        return left_s if needed_s <= left_s else 0.0

    def time_to_reduce_s(self, cell: Cell, needed_s: float, left_s: float) -> float:
        """Return how long smaller sizes may be tried, before repeats that take `needed_s`."""
        # A kept failure is essential, and has been reduced by the run that found it.
        if not cell.is_drawn or cell in self._essential:
            return 0.0
        return max(left_s - needed_s, 0.0 if self._bugs else REDUCTION_S)

    def note_attempt(self, cell: Cell, ruling: Ruling, left_s: float) -> None:
        """Count the repeats of a suspicion, whether or not they came to an end."""
        if cell not in self._essential:
            self._confirmations += 1
            self._is_overdue |= left_s <= 0 and not (ruling.verdict.errors or ruling.elsewhere)

    def rule(self, suspect: Verdict, found: Verdict) -> Ruling:
        """Take in what the repeats of a suspicion have `found`."""
        cell = suspect.played.cell
        if not found.errors:
            self.note_cleared(cell)
            return Ruling(found)
        known = None if self.is_new(found) else self.known_errors(found)[0][1]
        self._note_confirmed(found, known or found.played.cell)
        # The repeats may name another cause, or none. A harm that they lack is not confirmed.
        rules = {each.rule for each in found.errors}
        alike = [each for each in suspect.errors if each.rule in rules]
        self._note_confirmed(replace(suspect, findings=alike), known or found.played.cell)
        found = replace(found, same_as=None if known is None else str(known))
        if not cell.is_drawn or (reduced := found.played.cell) == cell:
            return Ruling(found)
        self._suspects.add(reduced)
        return Ruling(replace(suspect, same_as=str(known or reduced)), found)

    def blame_history(self, suspect: Verdict, alone: Verdict, blamed: Verdict) -> Ruling:
        """Take in that a suspicion has passed its repeats `alone`, but fails after other rounds."""
        self._suspects.add(blamed.played.cell)
        self._note_confirmed(blamed, blamed.played.cell)
        self.note_cleared(suspect.played.cell)
        # Its errors had become warnings, and now belong to the earlier round.
        return Ruling(replace(alone, findings=alone.findings[len(suspect.errors) :]), blamed)

    def _note_confirmed(self, verdict: Verdict, cell: Cell) -> None:
        for each in verdict.errors:
            self._bugs.setdefault(bug_of(verdict.played, each), cell)
            self._harms.add(each.rule)

    def _verdicts_on_parts(self, cell: Cell) -> list[Verdict]:
        """Return those on the cells that have fewer of a cell's troubles, or smaller sizes."""
        return [self._verdicts[e] for e in self._verdicts if e != cell and cell.includes(e)]


def _troubles_of(cell: Cell) -> object:
    """Return what cells that likely show the same bug share. A fault depends on its call."""
    return cell.plain.troubles, cell.moment.callee if cell.fault else None
