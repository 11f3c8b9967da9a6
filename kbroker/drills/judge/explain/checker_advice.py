"""Corrects advice that is based on Kafka requests alone, where the drill's diagnosis knows better.

Such advice comes from the checker, which unlike the drill sees no results, calls or exits.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.judge.attribute.missing import UNFINISHED
from kbroker.drills.judge.grade.facts import Fact

from .diagnosis.mistakes import MISSING_TOPIC

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.events.observations import ServiceRound
    from kbroker.drills.judge.grade.cases import Case
    from kbroker.drills.report_types import DrillFinding

# Rules of the checker, each with the finding of the drill that reports the same harm.
_HARMS: Final = {
    "restart-loop": "stuck",
    "stalled-member": "stuck",
    "reset-skips-records": "lost",
    "commit-goes-back": "duplicated",
}


def without_contradictions(
    service: ServiceRound, explained: Sequence[tuple[Case, DrillFinding]]
) -> list[DrillFinding]:
    """Return the findings on one service, with the checker's advice corrected or left out.

    If a library's bug or a missing topic has caused a loss, a duplicate or a stall, the checker's
    finding on the same problem gets the same fix. The checker's warning about an abandoned write is
    left out if the service has exited and the diagnosis has named a cause, because the service has
    then noticed the failure.
    """
    has_cause = any(case.subject in UNFINISHED and each.cause for case, each in explained)
    has_noticed = has_cause and service.exit is not None
    findings = [
        each
        for case, each in explained
        if not (has_noticed and each.rule == "write-abandoned" and Fact.CHECKER_WARNS in case.facts)
    ]
    known = {
        each.rule: each
        for each in findings
        if each.library_bug or each.id.partition(":")[0] == MISSING_TOPIC
    }
    return [
        replace(each, fix=harm.fix, library_bug=harm.library_bug, id=harm.library_bug and harm.id)
        if (harm := known.get(_HARMS.get(each.rule, "")))
        else each
        for each in findings
    ]
