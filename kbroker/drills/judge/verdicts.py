"""Keeps the final verdicts of a run. It does no I/O.

A cell can have several rounds, as when two kept histories share it. Each keeps its own verdict.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.drills.troubles.cells import Cell

from .verdict import Verdict

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence


class Verdicts(Mapping[Cell, Verdict]):
    """Maps a cell to its first failure, or else to the latest of its most informative rounds."""

    def __init__(self) -> None:
        self._rounds: dict[Cell, dict[tuple[Cell, ...] | int, Verdict]] = {}
        self._seconds: dict[Cell, float] = {}
        self.reached: set[Cell] = set()  # in any round, even if another one is more informative

    def add(self, cell: Cell, others: Sequence[Cell], verdict: Verdict, seconds: float) -> None:
        """Note the verdict on a cell that was played with `others`. A failure is never replaced.

        Only a failure replaces a loss. `seconds` is the time of all rounds of the cell so far.
        """
        self._seconds[cell] = seconds
        if verdict.played.unreached is None:
            self.reached.add(cell)
        rounds, key = self._rounds.setdefault(cell, {}), tuple(others)
        old = rounds.get(key)
        if old is None or not (old.errors or (old.has_loss and not verdict.errors)):
            rounds.pop(key, None)
            rounds[key] = verdict

    def add_repeat(self, cell: Cell, verdict: Verdict, seconds: float) -> None:
        """Note a further round of a cell, which replaces none."""
        self._seconds[cell], rounds = seconds, self._rounds.setdefault(cell, {})
        rounds[len(rounds)] = verdict

    def revise(self, change: Callable[[Verdict], Verdict]) -> None:
        for rounds in self._rounds.values():
            rounds.update({key: change(each) for key, each in rounds.items()})

    def on_rounds(self, cell: Cell) -> list[Verdict]:
        return list(self._rounds[cell].values())

    def __getitem__(self, cell: Cell) -> Verdict:
        rounds = self.on_rounds(cell)
        found = next((e for e in rounds if e.errors), None) or max(rounds[::-1], key=_weight)
        return replace(found, played=replace(found.played, seconds=self._seconds[cell]))

    def __iter__(self) -> Iterator[Cell]:
        return iter(self._rounds)

    def __len__(self) -> int:
        return len(self._rounds)


def _weight(verdict: Verdict) -> tuple[bool, ...]:
    has_warning = any(each.level == "warning" for each in verdict.findings)
    return verdict.has_loss, verdict.played.unreached is None, has_warning, verdict.is_accepted
