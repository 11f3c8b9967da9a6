"""Repeats a failure on a fresh service, with the fewest troubles that cause it."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from kbroker.common.text import count_text
from kbroker.drills.judge.grade.facts import Fact
from kbroker.drills.judge.grade.levels import regraded
from kbroker.drills.plan.ranking import is_long_wait

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from kbroker.drills.troubles.cells import Cell
    from kbroker.drills.verdicts import Verdict

RERUNS: Final = 3
MISSES_MAX: Final = 3  # further repeats, in place of those whose trouble did not happen
REDUCTIONS_MAX: Final = 12  # attempts to leave out some rounds of a history
_OF_WAITS: Final = ("lost", "stuck", "uncommitted")


class Rerun(NamedTuple):
    verdict: Verdict
    slow_s: float | None = None  # its longest silence, if the search would not have waited so long


class Rerunner(Protocol):
    async def __call__(self, *cells: Cell, is_thorough: bool) -> Rerun:
        """Play cells on one fresh service, and judge the last.

        With `is_thorough`, wait as long as the user allows.
        """


def rerun_count(*cells: Cell) -> int:
    """Return how often a failure is repeated. One repeat must do for a wait of minutes."""
    return 1 if any(map(is_long_wait, cells)) else RERUNS


async def reproduce(suspect: Verdict, parts: Sequence[Cell], rerun: Rerunner) -> Rerun:
    """Return the verdict on a suspicion. `parts` are its single troubles that may cause it alone.

    A service that only needs longer than the search has waited is cleared, but not before all
    repeats have passed: it could be slow and also lose a record now and then.
    """
    for part in parts:
        if (alone := (await rerun(part, is_thorough=False)).verdict).errors:
            found = await reproduce(alone, [], rerun)
            if found.verdict.errors:
                others = [*found.verdict.other_rounds, suspect]
                return Rerun(replace(found.verdict, other_rounds=others))
    return await _count_failures(suspect, [suspect.played.cell], rerun)


async def reproduce_history(
    suspect: Verdict, earlier: Sequence[Cell], rerun: Rerunner
) -> Verdict | None:
    """Confirm a failure that needs `earlier` rounds of its start. Return None if they do not help.

    The verdict is on the first round that is needed, since that has left the service broken. It has
    no history if the last round turns out to fail alone, by chance.
    """
    last = suspect.played.cell

    async def fails(cells: Sequence[Cell]) -> bool:
        return bool((await rerun(*cells, last, is_thorough=False)).verdict.errors)

    if await fails(earlier[-1:]):  # the most likely cause, and the cheapest to try
        needed = earlier[-1:]
    elif earlier[1:] and await fails(earlier):
        needed = await _reduced(earlier, fails)
    else:
        return None
    history = [*needed, last]
    found = (await _count_failures(suspect, history, rerun)).verdict
    if not found.errors:
        return None
    if found.failures < found.repeats:  # chance has a part, and may have let it pass alone
        alone = (await _count_failures(suspect, [last], rerun)).verdict
        if alone.errors:
            return replace(alone, repeats=2 * alone.repeats)  # with those before the history
    return replace(
        found, played=replace(found.played, cell=history[0], unreached=None), history=history
    )


async def recurs(failure: Verdict, rerun: Rerunner) -> bool:
    """Return True as soon as another repeat of a confirmed failure shows one of its harms."""
    cells, rules = failure.history or [failure.played.cell], {e.rule for e in failure.errors}
    # The thorough wait was beside other jobs, which may have made a slow service too slow.
    is_thorough = not rules.isdisjoint(_OF_WAITS)
    # A race gets more chances, or each one would have to be lucky twice to be reported.
    for _ in range(rerun_count(*cells) * (1 if failure.failures == failure.repeats else 2)):
        again = (await rerun(*cells, is_thorough=is_thorough)).verdict
        if any(each.rule in rules for each in again.errors):
            return True
    return False


async def _reduced(
    cells: Sequence[Cell], fails: Callable[[Sequence[Cell]], Awaitable[bool]]
) -> Sequence[Cell]:
    """Leave out halves of the cells, then quarters and so on, as long as the rest still fails."""
    size, start = (len(cells) + 1) // 2, 0
    for _ in range(REDUCTIONS_MAX):
        if start >= len(cells) and size > 1:
            size, start = (size + 1) // 2, 0
        if start >= len(cells) or len(cells) == 1:
            break
        if await fails(rest := [*cells[:start], *cells[start + size :]]):
            cells = rest
            if size > (half := (len(cells) + 1) // 2):
                size, start = half, 0
        else:
            start += size
    return cells


async def _count_failures(suspect: Verdict, cells: Sequence[Cell], rerun: Rerunner) -> Rerun:
    failed: list[Verdict] = []
    slow: Rerun | None = None
    count, misses, repeats = 0, 0, rerun_count(*cells)
    while count < repeats:
        # One long wait shows that nothing more comes. The others only count.
        again = await rerun(*cells, is_thorough=not failed)
        if again.verdict.errors:
            failed.append(again.verdict)
        elif again.slow_s is not None and suspect.errors[0].rule in _OF_WAITS:
            slow = again
        if not failed and again.verdict.played.unreached and misses < min(MISSES_MAX, repeats):
            misses += 1
        else:
            count += 1
    if not failed:
        if slow is not None:
            return _cleared(suspect, slow)
        return Rerun(unconfirmed(replace(suspect, repeats=repeats)))
    first, others = failed[0], [*failed[1:], suspect]
    return Rerun(replace(first, failures=len(failed), repeats=repeats, other_rounds=others))


def _cleared(suspect: Verdict, slow: Rerun) -> Rerun:
    """Say what was put down to slowness, since on a busy machine it may have been a rare bug."""
    first, played = suspect.errors[0], slow.verdict.played
    doubt = (
        f"In {suspect.played.cell}, one round ended with this: {first.rule}: {first.message}. "
        f"No repeat did, but one took {slow.slow_s:.0f} s to go on, so this counts as slowness."
    )
    return slow._replace(verdict=replace(slow.verdict, played=played.with_unchecked([doubt])))


def unconfirmed(suspect: Verdict) -> Verdict:
    """Make warnings of the errors of a round that no repeat has confirmed."""
    how = (
        f"not in {count_text(suspect.repeats, 'repeat')}" if suspect.repeats else "was not repeated"
    )
    findings = [
        replace(
            regraded(each, Fact.NOT_CONFIRMED), message=f"{each.message} (seen once, and {how})"
        )
        if each.level == "error"
        else each
        for each in suspect.findings
    ]
    return replace(suspect, findings=findings, suspected=suspect.errors)
