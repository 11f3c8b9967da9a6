"""Decides which findings show the same bug, to group, confirm and accept them. It does no I/O.

A bug is a harm and its named cause. A rule of the checker is its own cause. Without a cause, the
bug is known by its symptom, which holds only as much of the trouble as it needs:

- Some ends of a round show the fault, whatever has led to them: the process has outlived its
  consumer, it keeps exiting with one error, or it sets all records aside. Each has one fix.
- A service that only stands still may wait for anything. So its symptom says what the trouble has
  hit: a link, its writes, the cluster, one kind of input, or else its consumer.
- Harmed results show nothing about the code, so their symptom has the kind of trouble.

Two bugs with one symptom count as one, until the first is fixed. A symptom has no moment, size or
load, and nothing that depends on how long the drill has waited, such as the time of the last fetch.
Users' files name accepted failures by their symptoms, so the words must stay.
"""

from __future__ import annotations

import re
import zlib
from typing import TYPE_CHECKING, Final, TypeAlias

from .events.proof import why_not_recovered
from .troubles.moments import Site
from .troubles.trouble import Target
from .wording import OWN_HARMS

if TYPE_CHECKING:
    from .events.played import Played
    from .results import DrillFinding
    from .troubles.cells import Cell

BugKey: TypeAlias = tuple[str, ...]

ERROR_WORDS: Final = 4  # that identify a message; later ones are more often a record's data
_OF_PRODUCERS: Final = (Site.WRITE, Site.END, Site.ENLIST, Site.INIT, Site.PRODUCER_ID)
_ERROR: Final = re.compile(r"\b(\w*(?:Exception|Error)\b|panic(?=:))(.*)")
_VALUES: Final = re.compile(r"""'[^']*'|"[^"]*"|[\w.:/@-]*[\d/@][\w.:/@-]*""")


def bug_of(played: Played, finding: DrillFinding) -> BugKey:
    """Return what the findings of one bug have in common, in whichever cell and at any level."""
    cause = causes_of(finding)[0]
    key = finding.rule, cause, "" if cause else symptom_of(played, finding)
    return (*key, finding.service) if finding.service else key


def causes_of(finding: DrillFinding) -> list[str]:
    """Return the causes of a finding's results, with that of its story first. Unnamed is empty."""
    return (finding.causes or [finding.cause]) if finding.rule in OWN_HARMS else [""]


def symptom_of(played: Played, finding: DrillFinding) -> str:
    """Return the sentence that stands for an unnamed cause. A rule of the checker needs none."""
    if finding.rule not in OWN_HARMS:
        return ""
    if shown := fault_shown(played, finding):
        return shown
    cell = played.cell
    has_happened = played.unreached in (None, why_not_recovered(played))
    if finding.rule not in ("stuck", "uncommitted"):
        return f"The harm comes {'after' if has_happened else 'on the way to'} {_kind_of(cell)}."
    # The way to such a call is an eviction, which is itself a trouble of the consumer.
    when = "after" if has_happened or cell.moment.is_in_rejoin else "on the way to"
    does = "keeps exiting" if played.end == "exits" else "stands still"
    return f"The service {does} {when} {_part_hit(cell)}."


def fault_shown(played: Played, finding: DrillFinding) -> str:
    """Return the symptom if it is the same after any trouble, or else an empty string."""
    if finding.rule != "stuck":
        return ""
    service = played.of(finding.service)
    if played.end == "exits":
        error = _error_name(service.exit or "")
        return f"The service keeps exiting with {error}." if error else ""
    if played.end == "unrecovered":
        return "The service keeps setting records aside."
    # After an exit, the group may only be waiting for the next start.
    if service.has_group and not service.has_members and service.exit is None:
        return "The service has left its group, but its process lives on."
    return ""


def _error_name(printed: str) -> str:
    """Return an error's type, and a checksum in place of its message, which may have a password."""
    if (found := _ERROR.search(printed)) is None:
        return ""
    words = re.findall(r"\w+", _VALUES.sub(" ", found[2]))[:ERROR_WORDS]
    checksum = zlib.crc32(" ".join(words).encode()) & 0xFFFF
    return f"{found[1]} (message {checksum:04x})" if words else found[1]


def _kind_of(cell: Cell) -> str:
    """Name a cell's troubles. All faults of one callee are alike, and a load counts only alone."""
    unloaded = [each for each in cell.troubles if each.target is not Target.LOAD]
    names = (
        f"a fault at {cell.moment.callee}" if each.target is Target.CALL else each.name
        for each in unloaded or cell.troubles
    )
    return " and ".join(names) or "calm work"


def _part_hit(cell: Cell) -> str:
    if unusual := cell.of(Target.INPUT):
        return unusual.name
    if cell.of(Target.CALL) and cell.moment.is_on_link:
        return f"a fault at {cell.moment.callee}"
    if cell.of(Target.CALL) and cell.moment.callee in _OF_PRODUCERS:
        return "a trouble of its producer"
    if cell.of(Target.CALL) or cell.of(Target.SYSTEM):
        return f"a trouble of {'the cluster' if cell.wants_cluster else 'its consumer'}"
    return _kind_of(cell)
