"""Reruns a failed scenario on fresh services, and counts how often it fails again.

It also finds the fewest preceding scenarios that the failure needs. It knows nothing of the time
budget, parallel jobs or known bugs; `confirmer.py` adds those. `allowance.py` says which reruns may
exceed their time limit.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

import trio

from kbroker.common.text import count_text
from kbroker.drills.own_findings import worst_first
from kbroker.drills.plan.ranking import is_long_wait
from kbroker.drills.seen_harm import outcome_of
from kbroker.drills.wording import STALLS

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.round_verdicts import Verdict

    from .allowance import Allowance

RERUNS: Final = 3
MISSES_MAX: Final = 3  # further reruns, in place of those whose fault did not happen
REDUCTIONS_MAX: Final = 12  # attempts to leave out some rounds of a history


class Rerun(NamedTuple):
    """The outcome of running scenarios again on a fresh service."""

    verdict: Verdict
    slow_s: float | None = None  # the service's longest silence, if it exceeds the search's limit


class Rerunner(Protocol):
    async def __call__(self, *scenarios: Scenario, is_thorough: bool) -> Rerun:
        """Run scenarios in order on one fresh service, and return the verdict on the last.

        With `is_thorough`, pause the other jobs, and wait as long as the user's --patience allows.
        """


def rerun_count(*scenarios: Scenario) -> int:
    """Return how often failed scenarios are rerun: only once if any of them waits for minutes."""
    return 1 if any(map(is_long_wait, scenarios)) else RERUNS


def is_stall(suspect: Verdict) -> bool:
    """Return True if a verdict's only errors are that the service was stuck or did not commit.

    A busy machine can cause those too.
    """
    return all(each.rule in STALLS for each in suspect.errors)


class Reproduction:
    """Reruns one failed round. It has a verdict at any time, since the run may be interrupted."""

    def __init__(self, suspect: Verdict, rerun: Rerunner, allowance: Allowance) -> None:
        self.suspect, self.allowance, self._rerun = suspect, allowance, rerun
        self.failure: Verdict | None = None  # the simplest confirmed form
        self.slow: Rerun | None = None  # a rerun that has passed only thanks to its long wait
        self._passes = 0  # of the suspect's scenario by itself
        self._sightings = 1
        self._failure_s = 0.0  # that the last failed rerun took

    async def probe(self, *scenarios: Scenario) -> Verdict:
        """Rerun scenarios with short waits and beside other jobs, which confirms nothing."""
        verdict = (await self._rerun(*scenarios, is_thorough=False)).verdict
        self._sightings += bool(verdict.errors)
        return verdict

    async def confirm(self, seen: Verdict, earlier: Sequence[Scenario] = ()) -> bool:
        """Rerun a failed round after `earlier` scenarios, and return True as soon as it fails.

        That rerun becomes `self.failure`. It replaces a former one only if it has the same harm.
        A slow service gets all its reruns too, since it could also lose a record now and then.
        """
        scenarios, former = [*earlier, seen.observed.scenario], self.failure
        may_be_late = seen.errors[0].rule in STALLS and outcome_of(seen.harms) == "ok"
        count, misses, repeats = 0, 0, rerun_count(*scenarios)
        while count < repeats:
            if (count or misses) and not (earlier or self.allowance.admits(scenarios)):
                break
            began_s = trio.current_time()
            again = await self._rerun(*scenarios, is_thorough=True)
            if (found := again.verdict).errors and (former is None or has_harm_of(former, found)):
                others = [seen, former, *former.other_rounds] if former else [seen]
                found = replace(found, failures=1, repeats=count + 1, other_rounds=others)
                if earlier:
                    blamed = replace(found.observed, scenario=earlier[0], unreached=None)
                    found = replace(found, observed=blamed, history=scenarios)
                self.failure, self._failure_s = found, trio.current_time() - began_s
                return True
            if found.observed.unreached and misses < min(MISSES_MAX, repeats):
                misses += 1
            else:
                count += 1
            if seen is self.suspect and not (earlier or former):
                self._passes = count
                if again.slow_s is not None and may_be_late:
                    self.slow = again
        return False

    async def confirm_history(self) -> None:
        """Rerun the suspect after the scenarios that had preceded it on the same service.

        If that fails, `self.failure` blames the first earlier scenario that the failure needs, and
        has the failing sequence in `history`.
        """
        last, earlier = self.suspect.observed.scenario, self.suspect.observed.earlier

        def fits(scenarios: Sequence[Scenario]) -> bool:
            return self.allowance.admits([*scenarios, last])

        async def fails_in_time(scenarios: Sequence[Scenario]) -> bool:
            return fits(scenarios) and bool((await self.probe(*scenarios, last)).errors)

        if earlier[1:] and await fails_in_time(earlier[-1:]):  # the most likely and cheapest cause
            await self.confirm(self.suspect, earlier[-1:])
            return
        if is_stall(self.suspect):
            ends = (earlier[at:] for at in range(max(len(earlier) - 1, 1)))
            earlier = next(filter(fits, ends), ())
        if earlier and (await self.probe(*earlier, last)).errors:
            await self.confirm(self.suspect, await _reduced(earlier, fails_in_time))

    async def count_failures(self) -> None:
        """Make the remaining reruns of the confirmed failure, to learn how often it comes.

        A rerun begins only if there is time for one that takes as long as the last failed one.
        """
        assert self.failure is not None
        found, admits = self.failure, self.allowance.admits
        scenarios = found.history or [found.observed.scenario]
        while found.repeats < rerun_count(*scenarios) and admits(scenarios, self._failure_s):
            began_s = trio.current_time()
            # Once a long wait has shown that the results never come, short waits are enough.
            if (again := await self.probe(*scenarios)).errors:
                others = [again, *found.other_rounds]
                found = replace(found, failures=found.failures + 1, other_rounds=others)
                self._failure_s = trio.current_time() - began_s
            self.failure = found = replace(found, repeats=found.repeats + 1)
        may_have_passed_by_luck = found.history and found.failures < found.repeats
        if may_have_passed_by_luck and admits(scenarios[-1:]) and await self.confirm(self.suspect):
            await self.count_failures()
            self.failure = replace(self.failure, repeats=self._passes + self.failure.repeats)

    def without_failure(self, until: str = "") -> Verdict:
        """Return the verdict on a suspect that has not failed again by itself.

        A stall becomes a remark if the service turns out to be only slow. `until` says what has cut
        the reruns short.
        """
        if self.slow is None:
            return unconfirmed(replace(self.suspect, repeats=self._passes), until, self._sightings)
        first, scenario = self.suspect.errors[0], self.suspect.observed.scenario
        passed, slow_s = self.slow
        doubt = (
            f"In {scenario}, one round ended with this: {first.rule}: {first.message}. No "
            f"rerun did{until}, but one took {slow_s:.0f} s to go on, so this counts as slowness. "
            f"To be sure, try again with --only {scenario}."
        )
        return replace(passed, observed=passed.observed.with_unchecked([doubt]))


def has_harm_of(failure: Verdict, other: Verdict) -> bool:
    """Return True if `other` has the worst kind of error in `failure`, such as "lost"."""
    return any(each.rule == failure.errors[0].rule for each in other.errors)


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


def unconfirmed(suspect: Verdict, until: str = "", sightings: int = 1) -> Verdict:
    """Return the verdict on a round whose errors no rerun has confirmed.

    Harm to the results counts all the same, by `outcome_of`. Any other error becomes a warning.
    """
    none = "no rerun had ended" if until else "was not rerun"
    how = f"not in {count_text(suspect.repeats, 'rerun')}" if suspect.repeats else none
    often = f"{sightings} times{until or ', but not confirmed'}"
    seen = f" (seen once, and {how}{until})" if sightings == 1 else f" (seen {often})"
    findings, suspected = [], []
    for error in suspect.errors:
        found = next((e.as_reported for e in suspect.harms if e.finding == error), None)
        if found is None or found.doubt:
            suspected.append(error)
            found = replace(
                found or error, level="warning", message=error.message + seen, sightings=seen
            )
        findings.append(found)
    findings.sort(key=worst_first)
    findings += (each for each in suspect.findings if each.level != "error")
    return replace(suspect, findings=findings, failures=0, suspected=suspected)
