"""Keeps the checker, which sees only requests, from advising against a diagnosis."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.events.played import Played
    from kbroker.drills.results import DrillFinding

# The checker's rules that describe a harm once more.
_HARMS: Final = {
    "restart-loop": "stuck",
    "stalled-member": "stuck",
    "reset-skips-records": "lost",
    "commit-goes-back": "repeated",
}


def reconciled(played: Played, findings: Sequence[DrillFinding]) -> list[DrillFinding]:
    """Give such findings the fix of their harm, if a library or a missing topic has caused it."""
    known = {
        each.rule: each
        for each in findings
        if each.library_bug or any(topic in each.cause for topic in played.missing_topics)
    }
    return [
        replace(each, fix=harm.fix, library_bug=harm.library_bug)
        if (harm := known.get(_HARMS.get(each.rule, "")))
        else each
        for each in findings
    ]
