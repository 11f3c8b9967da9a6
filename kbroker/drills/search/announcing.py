"""Tells the user of a suspected bug before its reruns, and then whether they confirm it."""

from typing import TYPE_CHECKING

from kbroker.drills.bug_keys import bug_of
from kbroker.drills.wording import harm_clause, one_line

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.drills.bug_keys import BugKey
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.round_verdicts import Verdict


class Announcer:
    def __init__(self, tell: Callable[[str], None]) -> None:
        self._tell = tell
        self._open: dict[Scenario, set[BugKey]] = {}  # announced, and without a final verdict

    def announce(self, suspect: Verdict) -> None:
        """Tell the user a failed round's scenario and worst error, once per suspected bug."""
        scenario = suspect.observed.scenario
        bugs = {bug_of(suspect.observed, each) for each in suspect.errors}
        if scenario not in self._open and bugs.difference(*self._open.values()):
            self._open[scenario] = bugs
            self._tell(f"Suspected in {scenario}: {harm_clause(suspect.errors[0])}. Confirming it.")

    def confirm(self, failure: Verdict) -> None:
        worst = failure.errors[0]
        what = one_line(f"{harm_clause(worst)}. {worst.library_bug or worst.cause}".strip())
        self._tell(f"Suspected in {failure.name}, and confirmed: {what}")

    def close(self, scenario: Scenario, final: Verdict, until: str = "") -> None:
        """Tell the user if an announced bug stays unconfirmed. `until` has cut its reruns short."""
        if self._open.pop(scenario, None) and not final.errors:
            outcome = f"its reruns did not end{until}" if until else "not confirmed"
            self._tell(f"Suspected in {scenario}, but {outcome}.")
