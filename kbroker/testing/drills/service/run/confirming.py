"""Repeats a failure on a fresh service, with the fewest troubles that cause it."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from kbroker.testing.drills.service.judge.verdict import Verdict, as_warning

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.testing.drills.service.troubles.cells import Cell

REPEATS: Final = 3
_OF_WAITS: Final = ("lost", "stuck", "uncommitted")


class Repeated(NamedTuple):
    verdict: Verdict
    slow_s: float | None = None  # its longest silence, if the search would not have waited so long


class Repeat(Protocol):
    async def __call__(self, cell: Cell, *, is_thorough: bool) -> Repeated:
        """Play a cell on a fresh service. With `is_thorough`, wait as long as the user allows."""


async def confirm(suspect: Verdict, parts: Sequence[Cell], repeat: Repeat) -> Repeated:
    """Return the verdict on a suspicion. `parts` are its single troubles that may cause it alone.

    A service that only needs longer than the search has waited is cleared, but not before all
    repeats have passed: it could be slow and also lose a record now and then.
    """
    for part in parts:
        if (alone := (await repeat(part, is_thorough=False)).verdict).errors:
            found = await confirm(alone, [], repeat)
            if found.verdict.errors:
                return found
    failed: list[Verdict] = []
    slow: Repeated | None = None
    for _ in range(REPEATS):
        # One long wait shows that nothing more comes. The others only count.
        again = await repeat(suspect.played.cell, is_thorough=not failed)
        if again.verdict.errors:
            failed.append(again.verdict)
        elif again.slow_s is not None and suspect.errors[0].rule in _OF_WAITS:
            slow = again
    if not failed:
        return slow or Repeated(unconfirmed(replace(suspect, repeats=REPEATS)))
    return Repeated(replace(failed[0], failures=len(failed), repeats=REPEATS))


def unconfirmed(suspect: Verdict) -> Verdict:
    """Make warnings of the errors of a round that no repeat has confirmed."""
    how = f"not in {suspect.repeats} repeats" if suspect.repeats else "was not repeated"
    findings = [
        replace(as_warning(each), message=f"{each.message} (seen once, and {how})")
        if each.level == "error"
        else each
        for each in suspect.findings
    ]
    return replace(suspect, findings=findings)
