"""Gives the verdict on the harm that rounds have seen. It does no I/O.

Harm is a result that is lost, wrong, or duplicated or reordered against a promise. Each sighting
fails the drill unless a `Reason` removes it. A rerun that passes is no reason, since a race may
strike only once. If kbroker has a `Doubt` whether the service did it, the drill is inconclusive.

A stall is no harm to the results, and neither is a risk that the checker sees in the requests.
Those count only if a rerun shows them again.
"""

from dataclasses import dataclass, replace
from enum import Enum, StrEnum, auto
from typing import TYPE_CHECKING, Literal

from .bug_keys import bug_of
from .wording import RESULT_HARMS

if TYPE_CHECKING:
    from collections.abc import Iterable

    from .bug_keys import BugKey
    from .events.observations import Observations
    from .report_types import DrillFinding

type Outcome = Literal["ok", "inconclusive", "failed"]


class Reason(Enum):
    """The only reasons for which harm does not count."""

    ACCEPTED = auto()  # an entry of [[accept]] covers it
    ALLOWED = auto()  # a correct service may do it after this fault: see judge/grade/levels.py
    LATE = auto()  # the right results have come after all


class Doubt(StrEnum):
    """Why harm may not be the service's own. Each value tells the user how to find out."""

    SHARED = (
        "Another job ran at the same time, and may have done this through a database or a file "
        "that the jobs share. To find out, run the drills again with --jobs 1."
    )
    CUT_SHORT = (
        "kbroker could not wait for the last results, because it was interrupted or a later step "
        "failed. To find out, run this scenario again with --only."
    )
    STATE = (
        "Only the first start of the service lacked these results. That is a loss, unless it keeps "
        "state between starts. To find out, give --setup a command that removes all such state."
    )


@dataclass(frozen=True, slots=True)
class SeenHarm:
    """One harm in one round, with any reason why it does not count."""

    observed: Observations
    finding: DrillFinding
    reason: Reason | None = None
    doubt: Doubt | None = None

    @property
    def bug(self) -> BugKey:
        return bug_of(self.observed, self.finding)

    @property
    def as_reported(self) -> DrillFinding:
        """The finding for the report, which is a warning with the doubt if there is one."""
        if outcome_of([self]) != "inconclusive":
            return self.finding
        return replace(self.finding, level="warning", doubt=str(self.doubt))


def outcome_of(harms: Iterable[SeenHarm]) -> Outcome:
    """Return the verdict on a list of harm. A longer list never has a better one."""
    left = [each for each in harms if each.reason is None]
    if not left:
        return "ok"
    return "inconclusive" if all(each.doubt for each in left) else "failed"


def harms_in(
    observed: Observations, findings: Iterable[DrillFinding], doubt: Doubt | None = None
) -> list[SeenHarm]:
    """Return the harm among a round's graded findings."""
    found = []
    for each in findings:
        if each.rule in RESULT_HARMS:
            excuse = Reason.ACCEPTED if each.accepted_by else Reason.ALLOWED
            found.append(SeenHarm(observed, each, None if each.level == "error" else excuse, doubt))
    return found
