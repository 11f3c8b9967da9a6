"""Reruns a failed scenario on fresh services, and counts how often it fails again.

It also finds the fewest faults, and the fewest preceding scenarios, that the failure needs. These
functions know nothing of the time budget, parallel jobs or known bugs; `confirmer.py` adds those.

A rerun begins only if its time limit (`Allowance`) permits, except where a recurring failure would
otherwise go unreported: the first rerun of each series, one replay of the scenarios that preceded a
failure other than a stall, and the reruns of `recurs`.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

import trio

from kbroker.common.text import count_text
from kbroker.drills.judge.grade.facts import Fact
from kbroker.drills.judge.grade.levels import regraded
from kbroker.drills.old_words import printed
from kbroker.drills.plan.ranking import is_long_wait

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.round_verdicts import Verdict

    from .allowance import Allowance

RERUNS: Final = 3
MISSES_MAX: Final = 3  # further reruns, in place of those whose fault did not happen
REDUCTIONS_MAX: Final = 12  # attempts to leave out some rounds of a history
_OUT_OF_TIME: Final = "the time to confirm it ran out"
_STALLS: Final = ("stuck", "uncommitted")
_OF_WAITS: Final = ("lost", *_STALLS)  # a service that is only slow also gets these


class Rerun(NamedTuple):
    """The outcome of running scenarios again on a fresh service."""

    verdict: Verdict
    slow_s: float | None = None  # the service's longest silence, if it exceeds the search's limit


class Rerunner(Protocol):
    async def __call__(self, *scenarios: Scenario, is_thorough: bool) -> Rerun:
        """Run scenarios in order on one fresh service, and return the verdict on the last.

        With `is_thorough`, wait for the service as long as the user's --patience allows.
        """


def rerun_count(*scenarios: Scenario) -> int:
    """Return how often failed scenarios are rerun: only once if any of them waits for minutes."""
    return 1 if any(map(is_long_wait, scenarios)) else RERUNS


def is_stall(suspect: Verdict) -> bool:
    """Return True if a verdict's only errors are that the service was stuck or did not commit.

    A busy machine can cause those too.
    """
    return all(each.rule in _STALLS for each in suspect.errors)


async def reproduce(
    suspect: Verdict, parts: Sequence[Scenario], rerun: Rerunner, allowance: Allowance
) -> Rerun:
    """Rerun a failed scenario, and return a verdict that says how often it has failed again.

    `parts` are scenarios with only some of its faults. They are tried first, and one that fails by
    itself is reported instead.

    A service that is merely slower than expected passes, but only after all reruns have passed: it
    could be slow and also lose a record now and then.
    """
    for part in (each for each in parts if allowance.admits([each])):
        if (alone := (await rerun(part, is_thorough=False)).verdict).errors:
            found = await reproduce(alone, [], rerun, allowance)
            if found.verdict.errors:
                others = [*found.verdict.other_rounds, suspect]
                return Rerun(replace(found.verdict, other_rounds=others))
    return await _count_failures(suspect, [suspect.observed.scenario], rerun, allowance)


async def reproduce_history(
    suspect: Verdict, passes: int, rerun: Rerunner, allowance: Allowance
) -> Verdict | None:
    """Rerun a failed scenario after the scenarios that had preceded it on the same service.

    By itself it has passed `passes` times. Returns None if it passes again or time runs out.
    Otherwise returns a verdict that blames the first earlier scenario that the failure needs, with
    the failing sequence in `history`. If the original scenario turns out to fail by itself now and
    then, the verdict blames it instead, and `history` is empty.
    """
    last, earlier = suspect.observed.scenario, suspect.observed.earlier

    async def fails(scenarios: Sequence[Scenario]) -> bool:
        return bool((await rerun(*scenarios, last, is_thorough=False)).verdict.errors)

    async def fails_in_time(scenarios: Sequence[Scenario]) -> bool:
        return allowance.admits([*scenarios, last]) and await fails(scenarios)

    if earlier[1:] and await fails_in_time(earlier[-1:]):  # the most likely cause, and the cheapest
        needed = earlier[-1:]
    else:
        replayed = earlier
        if is_stall(suspect):
            ends = (earlier[at:] for at in range(max(len(earlier) - 1, 1)))
            replayed = next((each for each in ends if allowance.admits([*each, last])), ())
        if not (replayed and await fails(replayed)):
            return None
        needed = await _reduced(replayed, fails_in_time)
    history = [*needed, last]
    found = (await _count_failures(suspect, history, rerun, allowance, has_recurred=True)).verdict
    if not found.errors:
        return None
    # It may have passed alone only by luck.
    if found.failures < found.repeats and allowance.admits([last]):
        alone = (await _count_failures(suspect, [last], rerun, allowance)).verdict
        if alone.errors:
            return replace(alone, repeats=passes + alone.repeats)
    return replace(
        found,
        observed=replace(found.observed, scenario=history[0], unreached=None),
        history=history,
    )


async def recurs(failure: Verdict, rerun: Rerunner) -> bool:
    """Rerun a confirmed failure a few times, and return True as soon as it fails the same way."""
    scenarios, rules = (
        failure.history or [failure.observed.scenario],
        {e.rule for e in failure.errors},
    )
    # Wait long once more, since other jobs may have slowed the service down during the first wait.
    is_thorough = not rules.isdisjoint(_OF_WAITS)
    # Without a full count of failures it gets twice as many tries, or races would be dropped.
    count = rerun_count(*scenarios)
    for _ in range(count if failure.failures == count else 2 * count):
        again = (await rerun(*scenarios, is_thorough=is_thorough)).verdict
        if any(each.rule in rules for each in again.errors):
            return True
    return False


async def _reduced(
    scenarios: Sequence[Scenario], fails: Callable[[Sequence[Scenario]], Awaitable[bool]]
) -> Sequence[Scenario]:
    """Return a shorter list of scenarios for which `fails` is still True.

    It tries to leave out each half of the list, then each quarter, and so on.
    """
    size, start = (len(scenarios) + 1) // 2, 0
    for _ in range(REDUCTIONS_MAX):
        if start >= len(scenarios) and size > 1:
            size, start = (size + 1) // 2, 0
        if start >= len(scenarios) or len(scenarios) == 1:
            break
        if await fails(rest := [*scenarios[:start], *scenarios[start + size :]]):
            scenarios = rest
            if size > (half := (len(scenarios) + 1) // 2):
                size, start = half, 0
        else:
            start += size
    return scenarios


async def _count_failures(
    suspect: Verdict,
    scenarios: Sequence[Scenario],
    rerun: Rerunner,
    allowance: Allowance,
    *,
    has_recurred: bool = False,
) -> Rerun:
    """Rerun a sequence of scenarios several times, and return a verdict with the count of failures.

    If no rerun fails, the errors of `suspect` become warnings, or are dropped if the service turns
    out to be only slow. After a failed rerun, another begins only if there is time for one that
    takes as long. With `has_recurred`, the time limit is ignored until a rerun has failed.
    """
    failed: list[Verdict] = []
    slow: Rerun | None = None
    may_be_late = suspect.errors[0].rule in _OF_WAITS or suspect.observed.violation is not None
    count, misses, repeats, failure_s = 0, 0, rerun_count(*scenarios), 0.0
    while count < repeats:
        is_needed = not (count or misses) or (has_recurred and not failed)
        if not (is_needed or allowance.admits(scenarios, failure_s)):
            break
        began_s = trio.current_time()
        # Once a long wait has shown that the results never come, short waits are enough.
        again = await rerun(*scenarios, is_thorough=not failed)
        if again.verdict.errors:
            failed.append(again.verdict)
            failure_s = trio.current_time() - began_s
        elif again.slow_s is not None and may_be_late:
            slow = again
        if not failed and again.verdict.observed.unreached and misses < min(MISSES_MAX, repeats):
            misses += 1
        else:
            count += 1
    if not failed:
        if slow is not None:
            return _cleared(suspect, slow, is_out_of_time=count < repeats)
        return Rerun(unconfirmed(replace(suspect, repeats=count), is_out_of_time=count < repeats))
    first, others = failed[0], [*failed[1:], suspect]
    return Rerun(replace(first, failures=len(failed), repeats=count, other_rounds=others))


def _cleared(suspect: Verdict, slow: Rerun, *, is_out_of_time: bool) -> Rerun:
    """Return the passing rerun `slow`, with a note that blames `suspect`'s error on slowness.

    The report shows the note, since on a busy machine that error may have been a rare bug.
    """
    first, observed = suspect.errors[0], slow.verdict.observed
    until = f" before {_OUT_OF_TIME}" if is_out_of_time else ""
    doubt = (
        f"In {suspect.observed.scenario}, one round ended with this: {printed(first.rule)}: "
        f"{first.message}. No rerun did{until}, but one took {slow.slow_s:.0f} s to go on, so this "
        f"counts as slowness. To be sure, try again with --only {suspect.observed.scenario}."
    )
    return slow._replace(verdict=replace(slow.verdict, observed=observed.with_unchecked([doubt])))


def unconfirmed(suspect: Verdict, *, is_out_of_time: bool = False) -> Verdict:
    """Return a verdict with its errors turned into warnings, since no rerun has confirmed them."""
    how = f"not in {count_text(suspect.repeats, 'rerun')}" if suspect.repeats else "was not rerun"
    if is_out_of_time:
        how += f" before {_OUT_OF_TIME}"
    findings = [
        replace(
            regraded(each, Fact.NOT_CONFIRMED), message=f"{each.message} (seen once, and {how})"
        )
        if each.level == "error"
        else each
        for each in suspect.findings
    ]
    return replace(suspect, findings=findings, suspected=suspect.errors)
