"""Tells the fate of an input in words. It does no I/O."""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import groupby
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text
from kbroker.harness.check.events import LOST
from kbroker.testing.drills.results import StoryLine
from kbroker.testing.drills.service.events.trace import (
    Aborted,
    Acknowledged,
    Called,
    Committed,
    Fed,
    Fetched,
    Held,
    Joined,
    Restored,
    Skipped,
    Struck,
    Troubled,
    Turn,
    Turned,
    Wrote,
)
from kbroker.testing.drills.service.troubles.cells import (
    BACKLOG_COPIES,
    BAD_RECORDS,
    CallFault,
    CallMoment,
    Link,
    Oddity,
    Site,
)

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.testing.drills.service.events.trace import Step

    from .fate import Fate, Spot

FIRST_LINES: Final = 10  # of a long story
LAST_LINES: Final = 5
NO_RESULT: Final = "no result came"
_STARTS: Final = (Turn.START, Turn.EXIT)  # an instance that exits is started again
_FAULTS: Final = {
    CallFault.NONE: "was made",
    CallFault.DELAYED: "went through",
    CallFault.RESET: "was reset",
    CallFault.LOST_RESPONSE: "was carried out, but its response was lost",
    CallFault.TIMED_OUT: "was carried out, but got an error",
    CallFault.REFUSED: "was refused",
    CallFault.DOWN: "failed, as did all like it for a while",
    CallFault.LONG_DOWN: "failed, as did all like it for a long while",
    CallFault.PARTITION_DOWN: "was refused, as were all to its partition for a while",
    CallFault.SPLIT: "was stored but got an error, and one to each other partition was refused",
    CallFault.SHORT: "returned only one batch, as did those after it",
    CallFault.DENIED: "was not authorized",
    CallFault.ABORTABLE: "got an error that aborts its transaction",
}
_ODDITIES: Final[dict[str, str]] = {
    **{each: f"a record with {what} was put amid the input" for each, what in BAD_RECORDS.items()},
    Oddity.TOMBSTONE: "a tombstone was put amid the input",
    Oddity.GAPS: "gaps were put between the offsets of the input",
    Oddity.TRANSACTIONS: "the input came in transactions, and ended with a marker",
    Oddity.ABORTED: "the input came in transactions, and some were aborted",
    Oddity.BACKLOG: f"{BACKLOG_COPIES} copies of the seed file came at once",
    Oddity.COLD: "new topics were unknown at first, and coordinators had yet to load",
}


def story_of(fate: Fate, began_s: float, remarks: Sequence[str] = ()) -> list[StoryLine]:
    """Return the lines of a story, with times since `began_s` or its first step, and `remarks`."""
    began_s = min([began_s, *(each.time_s for each in fate.steps[:1])])
    told = _clauses(fate)
    lines = []
    for (text, is_trouble), alike in groupby(told, lambda each: each[1]):
        first_s, *others = (time_s for time_s, _ in alike)
        times = f", {len(others) + 1} times" if others and not text.endswith("rebalanced") else ""
        lines.append(StoryLine(time=first_s - began_s, text=text + times, is_trouble=is_trouble))
    if (count := len(lines) - FIRST_LINES - LAST_LINES) > 1:
        lines[FIRST_LINES:-LAST_LINES] = [StoryLine(time=None, text=f"({count} more steps)")]
    if fate.is_shared:
        remarks = [
            "several groups read it, and the trace cannot tell their fetches apart",
            *remarks,
        ]
    if not fate.subject.name:
        remarks = ["the trace cannot tie this result to a record", *remarks]
    elif not fate.deliveries and fate.spots:
        remarks = [f"it was never fetched from {_place(fate.spots[-1].where)}", *remarks]
    return lines + [StoryLine(time=None, text=each) for each in remarks]


def silence_text(fate: Fate) -> str:
    """Say for how long the result of an input was awaited."""
    if fate.later_rounds:
        return f"{NO_RESULT} in {count_text(fate.later_rounds, 'further round')}"
    return NO_RESULT + (f" in the next {fate.waited_s:.0f} s" if fate.waited_s >= 1 else "")


@dataclass(slots=True)
class _Past:
    """The steps before one, as far as its words depend on them."""

    fetched: set[Spot] = field(default_factory=set)
    has_begun: bool = False  # the service has been given the input
    turn_count: int = 0
    follows_start: bool = False  # only joins have come since an instance was started


def _clauses(fate: Fate) -> Iterator[tuple[float, tuple[str, bool]]]:
    past, has_met_trouble = _Past(), fate.has_met_trouble
    for step in fate.steps:
        if isinstance(step, Struck) and step.callee is Site.WRITE and has_met_trouble:
            continue  # its own write tells of that
        if found := _told(fate, step, past):
            yield step.time_s, found
        if isinstance(step, Fetched):
            past.fetched.update(_spots_in(fate, step))
        if not isinstance(step, Joined):
            past.follows_start = isinstance(step, Turned) and step.turn in _STARTS
        past.has_begun |= isinstance(step, Fetched | Fed)
        past.turn_count += isinstance(step, Turned)


def _spots_in(fate: Fate, fetch: Fetched) -> list[Spot]:
    return [e for e in fate.spots if e.where == fetch.where and e.offset in fetch.offsets]


def _told(fate: Fate, step: Step, past: _Past) -> tuple[str, bool] | None:
    """Return a step as a clause, and whether it is a trouble. Return None if it adds nothing."""
    has_begun = past.has_begun
    match step:
        case Fetched():
            for spot in (e for e in _spots_in(fate, step) if e not in past.fetched):
                return f"fetched from {_place(spot.where)}, offset {spot.offset}", False
            return "fetched again", False
        case Skipped():
            return f"the service went on at the end of {_place(step.where)}, beyond it", False
        case Committed() if step.failure:
            how = "no response" if step.failure == LOST else step.failure
            return f"the commit of offset {step.offset} got {how}", False
        case Committed():
            where = f" of {_place(step.where)}" if fate.spots[1:] else ""
            if fate.is_shared:
                return f"group {step.group} committed offset {step.offset}{where}", False
            return f"offset {step.offset}{where} was committed", False
        case Fed():
            return "given to --feed again" if has_begun else "given to --feed", False
        case Acknowledged():
            return f"--feed {step.failure}" if step.failure else "it was acknowledged", False
        case Wrote():
            return _write_text(step), step.failure is not None
        case Aborted():
            return "its transaction was aborted", False
        case Called():
            what = "got the status 503" if step.fault is CallFault.REFUSED else _FAULTS[step.fault]
            return _call_text(fate, step, step.link, what), step.has_failed
        case Restored():
            return f"{step.link} was back", False
        case Held() if isinstance(step.callee, Link):
            return _call_text(fate, step, step.callee, "was held"), step.is_trouble
        case Held() if offsets := [step.offered[w] for w, _ in fate.spots if w in step.offered]:
            return f"the commit of offset {offsets[-1]} was sent, and held", step.is_trouble
        case Held():
            call = "its write" if fate.is_own(step) else CallMoment(step.callee).call_text
            return f"{call} was held", step.is_trouble
        case Struck():
            return f"{CallMoment(step.callee).call_text} {_FAULTS[step.fault]}", True
        case Turned() if step.turn is Turn.START:
            is_new = step.instance > 1 or past.turn_count > 1
            return (f"instance {step.instance} was started", False) if is_new or has_begun else None
        case Turned() if step.turn is Turn.EXIT:
            return f"instance {step.instance} {step.text}", False
        case Turned():
            return f"instance {step.instance} got {step.turn}", step.turn is not Turn.SIGCONT
        case Joined() if has_begun and not past.follows_start:
            return f"group {step.group} rebalanced", False
        case Troubled():
            where = "" if step.where is None else f" of {_place(step.where)}"
            return _ODDITIES.get(step.what, step.what) + where, True
    return None


def _write_text(write: Wrote) -> str:
    text = f"its write to {_place(write.where)}"
    if write.failure == LOST:
        what = "was dropped" if write.offset is None else "was stored, but its response was lost"
        return f"{text} {what}"
    if write.is_duplicate:
        return f"{text} was acknowledged as a retry of one that is stored"
    if write.offset is None:
        return f"{text} was not stored" + (f" ({write.failure})" if write.failure else "")
    if write.is_void and not write.failure:
        return f"{text} was stored in a transaction that was never committed"
    return f"{text} was stored" + (f", but got {write.failure}" if write.failure else "")


def _call_text(fate: Fate, step: Called | Held, link: Link, what: str) -> str:
    if fate.is_own(step):
        return f"its call to {link} {what}"
    if step.marks and fate.subject.marks:
        return f"a call to {link} for another record {what}"
    return f"a call to {link}, which the trace cannot tie to a record, {what}"


def _place(where: TopicPartition) -> str:
    return f"{where[0]}-{where[1]}"
