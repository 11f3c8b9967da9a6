"""Decides which suspicions are confirmed, and what follows from their repeats. It does no I/O.

An error of a round is only a suspicion, since a busy machine or another job may have caused it. It
fails the run once repeats on a fresh service show it again. The exit status depends on the first
failure, so its repeats get all the time that they need. Later ones only add to the report, and take
their time from the budget.
"""

from __future__ import annotations

import math
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from kbroker.drills.judge.verdict import Verdict
    from kbroker.drills.troubles.cells import Cell

# Further suspicions stay warnings, unless the exit status depends on them.
CONFIRMATIONS_MAX: Final = 8
REDUCTION_S: Final = 60.0  # for the sizes of the first failure, if the budget has less left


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
        self._causes: dict[object, Cell] = {}  # with the cell in which each was confirmed
        self._confirmations = 0
        self._has_failed = False
        # Repeats have outlasted the budget. Without this, false alarms could go on without end.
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
        return any(each.is_accepted for each in self._verdicts_on_parts(cell))

    def is_new(self, verdict: Verdict) -> bool:
        """Return True for an error whose cause is not confirmed yet."""
        return bool(verdict.errors) and verdict.cause not in self._causes

    def explained_by(self, suspect: Verdict) -> Cell | None:
        """Return the cell of a confirmed failure that makes repeats of a suspicion needless.

        That failure has the same cause, or does the same harm with a part of the troubles.
        """
        parts = self._verdicts_on_parts(suspect.played.cell)
        alike = (e for e in parts if e.errors and e.errors[0].rule == suspect.errors[0].rule)
        of_part = next((self._causes.get(each.cause) for each in alike), None)
        return self._causes.get(suspect.cause) or of_part

    def time_to_confirm_s(self, cell: Cell, needed_s: float, left_s: float) -> float:
        """Return how long the repeats of a suspicion may take, or 0 if it must stay a warning."""
        if cell in self._essential and not self._has_failed:
            return math.inf
        if self._confirmations >= CONFIRMATIONS_MAX:
            return 0.0
        if not self._has_failed and not self._is_overdue:
            return math.inf
        return left_s if needed_s <= left_s else 0.0

    def time_to_reduce_s(self, cell: Cell, needed_s: float, left_s: float) -> float:
        """Return how long smaller sizes may be tried, before repeats that take `needed_s`."""
        # A kept failure is essential, and has been reduced by the run that found it.
        if not cell.is_drawn or cell in self._essential:
            return 0.0
        return max(left_s - needed_s, 0.0 if self._has_failed else REDUCTION_S)

    def note_attempt(self, cell: Cell, left_s: float) -> None:
        """Count the repeats of a suspicion, whether or not they came to an end."""
        self._confirmations += 1
        self._is_overdue |= cell not in self._essential and left_s <= 0

    def rule(self, suspect: Verdict, found: Verdict) -> Ruling:
        """Take in what the repeats of a suspicion have `found`."""
        cell = suspect.played.cell
        if not found.errors:
            self.note_cleared(cell)
            return Ruling(found)
        self._has_failed = True
        known = self._causes.get(found.cause)
        for cause in (suspect.cause, found.cause):
            self._causes.setdefault(cause, known or found.played.cell)
        found = replace(found, same_as=None if known is None else str(known))
        if not cell.is_drawn or (reduced := found.played.cell) == cell:
            return Ruling(found)
        self._suspects.add(reduced)
        return Ruling(replace(suspect, same_as=str(known or reduced)), found)

    def blame_history(self, suspect: Verdict, alone: Verdict, blamed: Verdict) -> Ruling:
        """Take in that a suspicion has passed its repeats `alone`, but fails after other rounds."""
        self._has_failed = True
        self._suspects.add(blamed.played.cell)
        self._causes.setdefault(blamed.cause, blamed.played.cell)
        self.note_cleared(suspect.played.cell)
        # Its errors had become warnings, and now belong to the earlier round.
        return Ruling(replace(alone, findings=alone.findings[len(suspect.errors) :]), blamed)

    def _verdicts_on_parts(self, cell: Cell) -> list[Verdict]:
        """Return those on the cells that have fewer of a cell's troubles, or smaller sizes."""
        return [self._verdicts[e] for e in self._verdicts if e != cell and cell.includes(e)]
