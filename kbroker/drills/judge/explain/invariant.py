"""Writes the finding for a failure of the user's --invariant command."""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.bug_keys import with_id
from kbroker.drills.report_types import StoryLine
from kbroker.drills.wording import INVARIANT

from .diagnosis.duplicates import why_duplicated
from .diagnosis.losses import why_lost
from .diagnosis.mistakes import UNKNOWN, Mistake
from .findings import finding_of, story_fields

if TYPE_CHECKING:
    from kbroker.drills.events.observations import Violation
    from kbroker.drills.judge.attribute.invariant import Suspect
    from kbroker.drills.report_types import DrillFinding

TOLD_MAX: Final = 5  # lines of the command's output in a story


def violation_finding(violation: Violation, suspect: Suspect | None = None) -> DrillFinding:
    """Return the finding for a failure of the user's --invariant command.

    If `suspect` names a record that likely caused it, the finding has that record's timeline.
    """
    fields, mistake = {"headline": "The invariant does not hold."}, UNKNOWN
    if suspect is not None and suspect.sign == "took another way":
        how = f"after it has had another outcome than usual in {suspect.service}"
        fields |= story_fields(suspect.evidence, f"breaks the invariant, {how}", [])
    elif suspect is not None:
        fields |= story_fields(suspect.evidence, "breaks the invariant", [])
        fields["service"], mistake = suspect.service, _mistake_of(suspect)
    message = f"The invariant does not hold. Its command {violation.failure}"
    found = finding_of("wrong", message, mistake, violation.lines, sources=[INVARIANT], **fields)
    if suspect is not None:
        found = with_id(suspect.evidence.observed, found)
    return with_output(found, violation)


def with_output(finding: DrillFinding, violation: Violation) -> DrillFinding:
    """Append the first lines that the --invariant command printed to a finding's timeline."""
    texts = [f"the invariant printed: {each}" for each in violation.lines[:TOLD_MAX]]
    lines = (StoryLine(time=None, text=each) for each in texts or ["the invariant failed"])
    return replace(finding, story=[*finding.story, *lines])


def _mistake_of(suspect: Suspect) -> Mistake:
    if suspect.sign == "handled twice":
        return why_duplicated(suspect.evidence)
    if suspect.sign == "has no result":
        return why_lost(suspect.evidence)
    return Mistake(
        f"unusual-outcome:{suspect.evidence.topic}",
        f"The service has no result for an unusual outcome in {suspect.evidence.topic}.",
        "undo its part of the work for such a record",
    )
