"""Defines the verdict on a round, and keeps the final verdicts of a search. It does no I/O."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from .events.proof import INHERITED
from .troubles.cells import Cell

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from .events.played import Played
    from .results import DrillFinding


@dataclass(frozen=True, slots=True)
class Verdict:
    """The outcome of one round. An error is only a suspicion until it is confirmed."""

    played: Played
    findings: Sequence[DrillFinding] = ()  # errors first, and among them the worst harm
    failures: int = 0  # among the repeats on a fresh service
    repeats: int = 0
    same_as: str | None = None  # the cell in which its cause was confirmed
    history: Sequence[Cell] = ()  # the rounds that it needs on one start, if one is not enough
    suspected: Sequence[DrillFinding] = ()  # errors that were not confirmed, and are warnings now
    # Its further repeats that failed, and then the rounds that led to them. Errors may differ.
    other_rounds: Sequence[Verdict] = ()

    @property
    def errors(self) -> list[DrillFinding]:
        return [each for each in self.findings if each.level == "error"]

    @property
    def has_loss(self) -> bool:
        """True if records were lost, whether or not that is an error. An accepted loss is none."""
        return any(each.rule == "lost" and each.level != "note" for each in self.findings)

    @property
    def is_accepted(self) -> bool:
        """True if one of its findings is a failure that the team has accepted."""
        return any(each.accepted_by for each in self.findings)

    @property
    def is_reached(self) -> bool:
        """True if the round has met its trouble, or has got as far as an accepted hang lets it."""
        hangs = any(each.accepted_by and each.rule == "stuck" for each in self.findings)
        return self.played.unreached is None or (hangs and self.played.unreached != INHERITED)

    @property
    def output(self) -> str:
        """What the service of the first finding has printed, or else the one that was hit."""
        return self.played.of(next((each.service for each in self.findings), "")).output

    @property
    def name(self) -> str:
        """The name of its cell or its history, as --only takes it."""
        return ",".join(map(str, self.history or [self.played.cell]))


class FinalVerdicts(Mapping[Cell, Verdict]):
    """Maps a cell to its first failure, or else to the latest of its most informative rounds.

    A cell can have several rounds, as when two kept histories share it. Each keeps its own verdict.
    """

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
        return replace(found, played=found.played.with_seconds(self._seconds[cell]))

    def __iter__(self) -> Iterator[Cell]:
        return iter(self._rounds)

    def __len__(self) -> int:
        return len(self._rounds)


def _weight(verdict: Verdict) -> tuple[bool, ...]:
    has_warning = any(each.level == "warning" for each in verdict.findings)
    return verdict.has_loss, verdict.played.unreached is None, has_warning, verdict.is_accepted
