"""Decides which findings show the same bug. It does no I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeAlias

from kbroker.drills.troubles.trouble import Target
from kbroker.drills.wording import mistake_of

if TYPE_CHECKING:
    from kbroker.drills.events.played import Played
    from kbroker.drills.results import DrillFinding

BugKey: TypeAlias = tuple[str, ...]


def bug_of(played: Played, finding: DrillFinding) -> BugKey:
    """Return what the findings of one bug have in common, in whichever cell."""
    cell = played.cell
    # Without a named mistake, only failures after the same kind of trouble are taken for one.
    other = next((each for each in cell.troubles if each.target is not Target.CALL), None)
    is_of_call = other is None or (other.target is Target.LOAD and cell.troubles[1:])
    kind = str(cell.moment.callee) if other is None or is_of_call else other.name
    return *mistake_of(finding), "" if finding.cause else kind
