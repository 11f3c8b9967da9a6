"""Tells the fate of an input in words. It does no I/O."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text
from kbroker.harness.check.events import LOST
from kbroker.testing.drills.results import StoryLine

from .cells import BACKLOG_COPIES, BAD_RECORDS, CallFault, CallMoment, Link, Oddity, Site
from .trace import (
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

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.cluster import TopicPartition

    from .fate import Fate
    from .trace import Step

FIRST_LINES: Final = 10  # of a long story
LAST_LINES: Final = 5
_FAULTS: Final = {
    CallFault.NONE: "was made",
    CallFault.DELAYED: "went through",
    CallFault.RESET: "was reset",
    CallFault.LOST_RESPONSE: "was carried out, but its response was lost",
    CallFault.TIMED_OUT: "was carried out, but got an error",
    CallFault.REFUSED: "was refused",
    CallFault.DOWN: "failed, as did all like it for a while",
    CallFault.PARTITION_DOWN: "was refused, as were all to its partition for a while",
    CallFault.SPLIT: "was stored but got an error, and one to each other partition was refused",
    CallFault.SHORT: "returned only one batch, as did those after it",
    CallFault.DENIED: "was not authorized",
    CallFault.ABORTABLE: "got an error that aborts its transaction",
}
_ODDITIES: Final[dict[str, str]] = {
    **{each: f"a record with {what} was put amid the input" for each, what in BAD_RECORDS.items()},
    Oddity.TOMBSTONE: "a tombstone was put amid the input",
    Oddity.TRANSACTIONS: "the input came in transactions, and ended with a marker",
    Oddity.ABORTED: "the input came in transactions, and some were aborted",
    Oddity.BACKLOG: f"{BACKLOG_COPIES} copies of the seed came at once",
    Oddity.COLD: "new topics were unknown at first, and coordinators had yet to load",
}


def story_of(fate: Fate, began_s: float, remarks: Sequence[str] = ()) -> list[StoryLine]:
    """Return the lines of a story, with times since `began_s` or its first step, and `remarks`."""
    began_s = min([began_s, *(each.time_s for each in fate.steps[:1])])
    told = [(each.time_s, found) for each in fate.steps if (found := _told(fate, each))]
    lines = []
    for (text, is_trouble), alike in groupby(told, lambda each: each[1]):
        first_s, *others = (time_s for time_s, _ in alike)
        times = f", {len(others) + 1} times" if others and not text.endswith("rebalanced") else ""
        lines.append(StoryLine(time=first_s - began_s, text=text + times, is_trouble=is_trouble))
    if (count := len(lines) - FIRST_LINES - LAST_LINES) > 1:
        lines[FIRST_LINES:-LAST_LINES] = [StoryLine(time=None, text=f"({count} more steps)")]
    if not fate.subject.name:
        remarks = ["the trace cannot tie this result to a record", *remarks]
    elif not fate.deliveries and fate.spots:
        remarks = [f"it was never fetched from {_place(fate.spots[-1].where)}", *remarks]
    return lines + [StoryLine(time=None, text=each) for each in remarks]


def silence_text(fate: Fate) -> str:
    """Say for how long the result of an input was awaited."""
    if fate.later_rounds:
        return f"no result came in {count_text(fate.later_rounds, 'further round')}"
    return f"no result came in the next {fate.waited_s:.0f} s"


def _told(fate: Fate, step: Step) -> tuple[str, bool] | None:
    """Return a step as a clause, and whether it is a trouble. Return None if it adds nothing."""
    has_begun = any(each.time_s < step.time_s for each in (*fate.of(Fetched), *fate.of(Fed)))
    match step:
        case Fetched():
            offset = next(at for w, at in fate.spots if w == step.where and at in step.offsets)
            is_again = any(
                each.where == step.where and offset in each.offsets
                for each in fate.of(Fetched, before_s=step.time_s)
            )
            text = f"fetched from {_place(step.where)}, offset {offset}"
            return "fetched again" if is_again else text, False
        case Skipped():
            return f"the service went on at the end of {_place(step.where)}, beyond it", False
        case Committed() if step.failure:
            how = "no response" if step.failure == LOST else step.failure
            return f"the commit of offset {step.offset} got {how}", False
        case Committed():
            where = f" of {_place(step.where)}" if fate.spots[1:] else ""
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
            return _call_text(fate, step, step.link, _FAULTS[step.fault]), step.has_failed
        case Restored():
            return f"{step.link} was back", False
        case Held() if isinstance(step.callee, Link):
            return _call_text(fate, step, step.callee, "was held"), step.is_trouble
        case Held():
            call = "its write" if fate.is_own(step) else CallMoment(step.callee).call_text
            return f"{call} was held", step.is_trouble
        case Struck() if step.callee is not Site.WRITE or not fate.has_met_trouble:
            return f"{CallMoment(step.callee).call_text} {_FAULTS[step.fault]}", True
        case Turned() if step.turn is Turn.START:
            is_new = step.instance > 1 or bool(fate.of(Turned, before_s=step.time_s)[1:])
            return (f"instance {step.instance} was started", False) if is_new or has_begun else None
        case Turned() if step.turn is Turn.EXIT:
            return f"instance {step.instance} {step.text}", False
        case Turned():
            return f"instance {step.instance} got {step.turn}", step.turn is not Turn.SIGCONT
        case Joined() if has_begun and not _follows_start(fate, step):
            return f"group {step.group} rebalanced", False
        case Troubled():
            return _ODDITIES.get(step.what, step.what), True
    return None


def _write_text(write: Wrote) -> str:
    text = f"its write to {_place(write.where)}"
    if write.failure == LOST:
        what = "was dropped" if write.offset is None else "was stored, but its response was lost"
        return f"{text} {what}"
    if write.offset is None:
        return f"{text} was not stored" + (f" ({write.failure})" if write.failure else "")
    return f"{text} was stored" + (f", but got {write.failure}" if write.failure else "")


def _call_text(fate: Fate, step: Called | Held, link: Link, what: str) -> str:
    if fate.is_own(step):
        return f"its call to {link} {what}"
    if step.marks and fate.subject.marks:
        return f"a call to {link} for another record {what}"
    return f"a call to {link}, which the trace cannot tie to a record, {what}"


def _follows_start(fate: Fate, joined: Joined) -> bool:
    """Return True if a member has joined because its instance is new."""
    before = [e for e in fate.steps if e.time_s < joined.time_s and not isinstance(e, Joined)]
    return isinstance(before[-1], Turned) and before[-1].turn is Turn.START


def _place(where: TopicPartition) -> str:
    return f"{where[0]}-{where[1]}"
