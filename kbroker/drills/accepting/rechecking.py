"""Decides whether an accepted failure is gone. It does no I/O.

One round without the harm shows little: a race passes now and then, even one that failed all its
repeats. So the first cell of an entry must pass until luck is an unlikely explanation, by how often
the failure came when it was accepted. A cell that stands for several services or aims must pass
so often in each that was played.
"""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Final

from kbroker.drills.plan.fixed import kept_cells
from kbroker.drills.plan.ranking import is_long_wait
from kbroker.drills.results import AcceptedResult
from kbroker.drills.wording import COMMAND_FAILED

from .matching import is_round_of, stands_for
from .tables import counts_in

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.drills.options import Options
    from kbroker.drills.results import Accepted
    from kbroker.drills.troubles.cells import Cell
    from kbroker.drills.verdicts import FinalVerdicts, Verdict

LUCK_MAX: Final = 0.05  # the chance that a bug which is still there passes all those rounds
PASSES_MAX: Final = 5  # that a run makes for one entry; a rarer failure is never said to be gone
_ASSUMED: Final = (2, 3)  # the frequency of an entry without one
# After these, a round's other results are missing or unjudged, so no harm is shown to be gone.
_MASKING: Final = (COMMAND_FAILED, "stuck", "uncommitted", "wrong")


def state_of(number: int, entry: Accepted, verdicts: FinalVerdicts) -> AcceptedResult:
    """Return what a run has shown so far of the entry with this number."""
    rounds = [(cell, each) for cell in verdicts for each in verdicts.on_rounds(cell)]
    seen = [str(c) for c, each in rounds if any(number in f.accepted_by for f in each.findings)]
    passes = {e: min(passes_by_cell(entry, e, verdicts).values(), default=0) for e in entry.cells}
    # The harm in its own cells, with another cause or place, may be this bug all the same.
    doubted = {name for name in passes if any(_has_harm(entry, name, v) for _, v in rounds)}
    passed = [name for name, count in passes.items() if count and name not in doubted]
    first = passes[entry.cells[0]]
    is_gone = len(passed) == len(passes) and is_evidence(entry, first)
    return AcceptedResult(
        **asdict(entry),
        state="still fails" if seen else "no longer fails" if is_gone else "not checked",
        seen_in=list(dict.fromkeys(seen)),
        passed_in=passed,
        passes=first,
    )


def cells_to_recheck(
    options: Options, number: int, verdicts: FinalVerdicts
) -> Iterator[tuple[Cell, ...]]:
    """Yield the cell or history to play next, for as long as an entry seems to be fixed by luck.

    The caller adds the verdict on each round to `verdicts` before it takes the next.
    """
    entry = options.accepted[number - 1]
    # This allows one more round for each cell than is needed, for a trouble that does not happen.
    for _ in range(PASSES_MAX * len(passes_by_cell(entry, entry.cells[0], verdicts))):
        if not needs_more_rounds(state_of(number, entry, verdicts)):
            return
        if any(map(is_long_wait, cells := _least_passed(entry, options, verdicts))):
            return
        yield cells


def _least_passed(entry: Accepted, options: Options, verdicts: FinalVerdicts) -> tuple[Cell, ...]:
    """Return an entry's first cell or history, with the service and aim that have passed least."""
    services = [each.name for each in options.named_services]
    *earlier, _ = kept_cells(entry.cells[0], options.link_names, services)
    passes = passes_by_cell(entry, entry.cells[0], verdicts)
    last = min(passes, key=passes.__getitem__)
    played = sorted(verdicts, key=lambda each: each.service != last.service)
    return (*(next(filter(each.stands_for, played), each) for each in earlier), last)


def passes_by_cell(entry: Accepted, name: str, verdicts: FinalVerdicts) -> dict[Cell, int]:
    """Count the passes in each played cell that a name, or the last of a history, stands for."""
    last = name.rpartition(",")[2]
    passes: dict[Cell, int] = {}
    for each in (each for cell in verdicts for each in verdicts.on_rounds(cell)):
        if stands_for(last, cell := each.played.cell):
            passes[cell] = passes.get(cell, 0) + _has_passed(entry, name, each)
    return passes


def is_evidence(entry: Accepted, passes: int) -> bool:
    """Return True if so many rounds without a failure would hardly come by luck."""
    failures, repeats = counts_in(entry.frequency) or _ASSUMED
    luck = 1.0
    for count in range(passes):  # by Laplace's rule of succession
        luck *= (repeats - failures + count + 1) / (repeats + count + 2)
    return luck <= LUCK_MAX


def needs_more_rounds(result: AcceptedResult) -> bool:
    """Return True if an entry seems to be fixed, and a few more passes would show that."""
    has_passed = set(result.passed_in) == set(result.cells)
    return result.state == "not checked" and has_passed and is_evidence(result, PASSES_MAX)


def _has_passed(entry: Accepted, name: str, verdict: Verdict) -> bool:
    """Return True if a round with this cell or history would have shown the harm, and has not."""
    played = verdict.played
    is_proved = played.unreached is None and not played.is_void and not verdict.errors
    is_clean = _harms(verdict).isdisjoint((entry.harm, *_MASKING))
    return is_round_of(name, played) and is_proved and is_clean


def _has_harm(entry: Accepted, name: str, verdict: Verdict) -> bool:
    return is_round_of(name, verdict.played) and entry.harm in _harms(verdict)


def _harms(verdict: Verdict) -> set[str]:
    return {each.rule for each in verdict.findings if each.level != "note" or each.accepted_by}
