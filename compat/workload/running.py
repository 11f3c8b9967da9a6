"""Runs the applications of a seed, and searches for the fewest settings that a failure needs."""

import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from random import Random
from typing import TYPE_CHECKING

from kbroker.compat.marks import Invariant
from kbroker.compat.reports.results import WORKLOAD, Check, Difference, Obstacle, Outcome
from kbroker.wire.api_keys import API_TABLE

from .applications import run_application
from .conditions import BASICS
from .settings import described, draw

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from .applications import Failure
    from .conditions import Conditions
    from .settings import Settings

    type Trial = tuple[Settings, str]  # an application, and the seed of its random choices
    type Runner = Callable[[Sequence[Trial]], list[Failure | None]]

SEARCHED_MAX = 3  # kinds of failures
START_SPREAD = 0.04  # the share of the workload's time over which the applications start


@dataclass
class Finding:
    """A kind of failure, and the smallest application that has shown it."""

    failure: Failure
    settings: Settings
    seed: str
    count: int  # of the drawn applications that failed in this way
    passed: set[Settings] = field(default_factory=set)  # the smaller ones that did not
    is_searched: bool = False


def run_workload(conditions: Conditions, seed: int, search_deadline: float) -> Check:
    """Run the workload and return its check. No further round begins after the deadline."""
    check = Check(WORKLOAD, WORKLOAD)
    if lacking := conditions.lacking(BASICS):
        reason = f"{API_TABLE[lacking[0]].name} v{BASICS[lacking[0]]} is not advertised"
        return replace(check, outcome=Outcome.NOT_SUPPORTED, reason=reason)

    def run(trials: Sequence[Trial]) -> list[Failure | None]:
        with ThreadPoolExecutor(max(len(trials), 1)) as pool:
            running = []
            for settings, own_seed in trials:
                running.append(pool.submit(run_application, conditions, settings, own_seed))
                time.sleep(conditions.seconds * START_SPREAD / len(trials))
        return [one.result() for one in running]

    drawn = draw(conditions.available(), Random(seed))
    trials = [(settings, f"{seed} {number}") for number, settings in enumerate(drawn)]
    began, at_first = time.monotonic(), run(trials)
    failures = judged_again(trials, at_first, run, search_deadline)
    during = began, time.monotonic()
    findings = findings_of(trials, failures)
    search(findings[:SEARCHED_MAX], run, search_deadline)
    if findings:
        differences = [_difference(one, seed, len(trials), during) for one in findings]
        return replace(check, outcome=Outcome.DIFFERENT, differences=differences)
    if unjudged := [one for one in failures if one]:
        first = max(unjudged, key=lambda one: one.is_excused)
        obstacle = Obstacle.TOO_SLOW if first.is_of_slowness else None
        which = f"in {len(unjudged)} of {len(trials)} applications; the others kept the invariants"
        reason = f"{first.detail} ({which})"
        return replace(check, reason=reason, obstacle=obstacle, is_excused=first.is_excused)
    if repeated := [one for one in at_first if one]:
        which = f"{len(repeated)} of the workload's {len(trials)} applications"
        detail = max(repeated, key=lambda one: one.is_excused).detail
        check.note = f"{which} passed only in a second run without the others. At first: {detail}."
    return replace(check, outcome=Outcome.EQUAL)


def judged_again(
    trials: Sequence[Trial], at_first: Sequence[Failure | None], run: Runner, deadline: float
) -> list[Failure | None]:
    """Return the failures after a second run of the trials without a verdict, if that may help.

    They then have the machine and a warm broker to themselves. That cannot help if they are many.
    """
    failures = list(at_first)
    failed = [index for index, one in enumerate(failures) if one]
    is_blamed = any(one and one.invariant for one in failures)
    if 0 < 2 * len(failed) <= len(trials) and not is_blamed and time.monotonic() <= deadline:
        for index, again in zip(failed, run([trials[index] for index in failed]), strict=True):
            # Mere slowness must not replace an excused failure, which the report counts.
            if again is None or again.invariant or again.is_excused:
                failures[index] = again
    return failures


def findings_of(trials: Sequence[Trial], failures: Sequence[Failure | None]) -> list[Finding]:
    """Return a finding for each kind of failure that the broker is to blame for, gravest first."""
    alike = defaultdict(list)
    for (settings, seed), failure in zip(trials, failures, strict=True):
        if failure and failure.invariant:
            alike[failure.kind].append(Finding(failure, settings, seed, 1))
    found = [
        replace(min(some, key=lambda one: len(one.settings)), count=len(some))
        for some in alike.values()
    ]
    order: list[Invariant | None] = list(Invariant)
    return sorted(found, key=lambda one: order.index(one.failure.invariant))


def search(findings: Sequence[Finding], run: Runner, deadline: float) -> None:
    """Shrink the findings' settings in two rounds, each of which runs its trials side by side.

    The first leaves out each setting in turn. The second keeps those without which the failure
    vanished, alone and with each other setting, since either of two may do.
    """
    originals = [one.settings for one in findings]

    def without_one(_: Finding, original: Settings) -> Iterable[Settings]:
        return (original - {one} for one in original)

    def needed_and_one(finding: Finding, original: Settings) -> Iterable[Settings]:
        needed = frozenset(one for one in original if original - {one} in finding.passed)
        return (needed, *(needed | {one} for one in original))

    for candidates in (without_one, needed_and_one):
        if time.monotonic() > deadline:
            return
        tried = [
            (finding, settings)
            for finding, original in zip(findings, originals, strict=True)
            for settings in {frozenset(), *candidates(finding, original)} - finding.passed
            if len(settings) < len(finding.settings)
        ]
        failures = run([(settings, finding.seed) for finding, settings in tried])
        for (finding, settings), failure in zip(tried, failures, strict=True):
            if not (failure and failure.invariant and failure.kind == finding.failure.kind):
                finding.passed.add(settings)
            elif len(settings) < len(finding.settings):
                finding.failure, finding.settings = failure, settings
    for finding in findings:
        finding.is_searched = True


def _difference(finding: Finding, seed: int, total: int, during: tuple[float, float]) -> Difference:
    failure, invariant = finding.failure, finding.failure.invariant
    assert invariant is not None
    settings = described(finding.settings) or "none (the plain application)"
    which = "smallest set of settings found" if finding.is_searched else "settings, not minimised"
    text = (
        f"{failure.detail}. Seed {seed}; {which}: {settings}\n\n"
        f"This broke “{invariant.value}” in {finding.count} of {total} applications."
    )
    marks = frozenset([invariant])
    return replace(failure.exchange, failure=text, place=failure.kind, marks=marks, during=during)
