"""Decides which failed scenarios are rerun, and what follows from their reruns. It does no I/O.

A stall or an error of the checker is only a suspicion, since a busy machine may have caused it. It
fails the run once a rerun shows it again. Harm to the results need not recur (`seen_harm.py`), and
its reruns show how often it comes and which faults it needs. Each bug is confirmed only once.

Reruns may exceed the time budget for scenarios that every run must try, whose outcome must not
depend on it. They may also for each new kind of error, so that a hang does not stay a warning
because a loss was found first. Other failures get reruns only if these should fit into the budget.
"""

import math
from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills.bug_keys import bug_of

from .reproducing import unconfirmed

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from kbroker.drills.bug_keys import BugKey
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.report_types import DrillFinding
    from kbroker.drills.round_verdicts import Verdict

CONFIRMATIONS_MAX: Final = 8  # in the search; further failures get no reruns
REDUCTION_S: Final = 60.0  # to find the first failure's smallest sizes, even beyond the budget
OCCURRENCES_MAX: Final = 2  # once faults have shown known bugs so often, their scenarios come last


class Ruling(NamedTuple):
    """The verdict on a round that had an error."""

    verdict: Verdict
    # The failure, if it is reported under another scenario: an earlier one, or one with smaller
    # sizes.
    elsewhere: Verdict | None = None


class Suspicions:
    def __init__(
        self, essential: Collection[Scenario], verdicts: Mapping[Scenario, Verdict]
    ) -> None:
        """Start with no suspected bugs. The caller adds final verdicts to `verdicts` later."""
        self._essential, self._verdicts = essential, verdicts
        self._suspects: set[Scenario] = set()  # that have failed, and have not been cleared
        self.doubts: list[Verdict] = []  # failed rounds whose errors have become warnings
        self._bugs: dict[BugKey, Scenario] = {}  # with the scenario in which each was confirmed
        self._harms: set[str] = set()  # the rules of the confirmed bugs, such as "lost"
        self._occurrences: Counter[object] = Counter()
        self._confirmations = 0
        # A false alarm has outlasted the budget, and no other may lengthen the run.
        self._is_overdue = False
        self._is_blocked_by_bad_record = False

    def note_round(self, verdict: Verdict) -> None:
        """Record the provisional verdict on a round, before any rerun."""
        observed = verdict.observed
        if observed.scenario.has_unreadable_record and observed.end != "finished":
            self._is_blocked_by_bad_record = True
        if verdict.errors:
            self._suspects.add(observed.scenario)

    def note_cleared(self, scenario: Scenario) -> None:
        self._suspects.discard(scenario)

    def is_foreseeable(self, scenario: Scenario) -> bool:
        """Return True if a similar scenario has already failed, so this one would add little."""
        if scenario.has_unreadable_record:
            return self._is_blocked_by_bad_record
        if any(each != scenario and scenario.includes(each) for each in self._suspects):
            return True
        if self._occurrences[_faults_of(scenario)] >= OCCURRENCES_MAX:
            return True
        return any(each.is_accepted for each in self._verdicts_on_parts(scenario))

    def is_new(self, verdict: Verdict) -> bool:
        """Return True if a round has an error whose bug is not confirmed yet."""
        return len(self.known_errors(verdict)) < len(verdict.errors)

    def known_errors(self, suspect: Verdict) -> list[tuple[DrillFinding, Scenario]]:
        """Return the already confirmed errors in `suspect`, each with the scenario that showed it.

        That scenario has shown the same bug, or the same kind of error with fewer or milder faults.
        """
        parts = self._verdicts_on_parts(suspect.observed.scenario) if suspect.errors else []
        of_parts = {
            error.rule: self._bugs.get(bug_of(each.observed, error))
            for each in reversed(parts)
            for error in each.errors
        }
        found = (
            (each, self._bugs.get(bug_of(suspect.observed, each)) or of_parts.get(each.rule))
            for each in suspect.errors
        )
        return [(error, scenario) for error, scenario in found if scenario is not None]

    def note_known(self, scenario: Scenario) -> None:
        """Count a failure of `scenario` that shows only bugs that are already confirmed."""
        self._occurrences[_faults_of(scenario)] += 1

    def time_to_confirm_s(self, suspect: Verdict, needed_s: float, left_s: float) -> float:
        """Return how many seconds may be spent on rerunning a failed round, or 0 for none.

        `needed_s` is the estimated time of the reruns, and `left_s` is the rest of the time budget.
        """
        is_new_harm = any(each.rule not in self._harms for each in suspect.errors)
        if suspect.observed.scenario in self._essential:
            return math.inf
        if self._confirmations >= CONFIRMATIONS_MAX:
            return 0.0
        if is_new_harm and not self._is_overdue:
            return math.inf
        return left_s if needed_s <= left_s else 0.0

    def may_reduce(self, scenario: Scenario) -> bool:
        """Return True if a failed scenario may be retried with a milder fault or less input."""
        # A kept failure is essential, and has been reduced by the run that found it.
        return _has_sizes(scenario) and scenario not in self._essential

    def time_to_reduce_s(self, scenario: Scenario, needed_s: float, left_s: float) -> float:
        """Return how many seconds may be spent on retrying a failure with milder faults.

        `left_s` is the rest of the time budget, of which `needed_s` are reserved for the reruns
        that confirm the failure.
        """
        if not self.may_reduce(scenario):
            return 0.0
        return max(left_s - needed_s, 0.0 if self._bugs else REDUCTION_S)

    def note_attempt(self, scenario: Scenario, ruling: Ruling, left_s: float) -> None:
        """Count an attempt to confirm a failure by reruns, since a run allows only so many.

        An attempt that ran out of time counts too. One for a scenario that every run must try does
        not.
        """
        if scenario not in self._essential:
            self._confirmations += 1
            self._is_overdue |= left_s <= 0 and not (ruling.verdict.errors or ruling.elsewhere)

    def rule(self, suspect: Verdict, found: Verdict) -> Ruling:
        """Return the final verdict on a failed round, given what its reruns have `found`.

        The bugs that they have confirmed are recorded, so that later rounds need no reruns for
        them.
        """
        scenario = suspect.observed.scenario
        if not found.errors:
            self.note_cleared(scenario)
            return Ruling(found)
        known = None if self.is_new(found) else self.known_errors(found)[0][1]
        self._note_confirmed(found, known or found.observed.scenario)
        # The reruns may name another cause, or none. A harm that they lack is not confirmed.
        rules = {each.rule for each in found.errors}
        alike = [each for each in suspect.errors if each.rule in rules]
        self._note_confirmed(replace(suspect, findings=alike), known or found.observed.scenario)
        found = replace(found, same_as=None if known is None else str(known))
        if not _has_sizes(scenario) or (reduced := found.observed.scenario) == scenario:
            return Ruling(found)
        self._suspects.add(reduced)
        own = replace(suspect, same_as=str(known or reduced)) if alike else unconfirmed(suspect)
        return Ruling(own, found)

    def blame_history(self, suspect: Verdict, alone: Verdict, blamed: Verdict) -> Ruling:
        """Blame a failure on an earlier scenario, and return the verdicts on both scenarios.

        `alone` is the verdict on the suspect scenario's own reruns, which passed. `blamed` is the
        verdict on the sequence of scenarios that does fail.
        """
        self._suspects.add(blamed.observed.scenario)
        self._note_confirmed(blamed, blamed.observed.scenario)
        self.note_cleared(suspect.observed.scenario)
        # Its errors had become warnings, and now belong to the earlier round.
        return Ruling(replace(alone, findings=alone.findings[len(suspect.errors) :]), blamed)

    def _note_confirmed(self, verdict: Verdict, scenario: Scenario) -> None:
        for each in verdict.errors:
            self._bugs.setdefault(bug_of(verdict.observed, each), scenario)
            self._harms.add(each.rule)

    def _verdicts_on_parts(self, scenario: Scenario) -> list[Verdict]:
        """Return the verdicts on variants of a scenario that have fewer or milder faults."""
        return [self._verdicts[e] for e in self._verdicts if e != scenario and scenario.includes(e)]


def _has_sizes(scenario: Scenario) -> bool:
    return bool(scenario.is_drawn or scenario.backlog_copies)


def _faults_of(scenario: Scenario) -> object:
    """Return a key that is equal for scenarios that are likely to show the same bug.

    The key has the faults without their parameters, such as durations. If a fault affects a single
    request or call, the key also has the type of that request or the server called.
    """
    return scenario.plain.faults, scenario.moment.callee if scenario.call_fault else None
