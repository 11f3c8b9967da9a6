"""Keeps the checker, which sees only requests, from advising against the drill's own diagnosis."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.judge.attribute.missing import UNFINISHED
from kbroker.drills.judge.grade.facts import Fact

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.events.played import ServiceRound
    from kbroker.drills.judge.grade.cases import Case
    from kbroker.drills.results import DrillFinding

# The checker's rules that describe one of the drill's own harms once more.
_HARMS: Final = {
    "restart-loop": "stuck",
    "stalled-member": "stuck",
    "reset-skips-records": "lost",
    "commit-goes-back": "repeated",
}


def without_contradictions(
    service: ServiceRound, explained: Sequence[tuple[Case, DrillFinding]]
) -> list[DrillFinding]:
    """Return the findings on one service, with the checker's advice corrected or left out.

    If a library's bug or a missing topic has caused a harm, the checker's finding on the same harm
    gets the same fix. A service that has exited has noticed its failed write, so the checker's
    warning to look for that is left out if the diagnosis has named a cause.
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
        if each.library_bug or any(topic in each.cause for topic in service.missing_topics)
    }
    return [
        replace(each, fix=harm.fix, library_bug=harm.library_bug)
        if (harm := known.get(_HARMS.get(each.rule, "")))
        else each
        for each in findings
    ]
