"""Turns the events of one input record into the timeline ("story") printed with a finding."""

from dataclasses import dataclass, field, replace
from itertools import groupby
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.text import count_text
from kbroker.drills.faults.events import (
    Aborted,
    Acknowledged,
    Answered,
    Archived,
    Called,
    Committed,
    Fed,
    Fetched,
    Held,
    Joined,
    ProcessChange,
    ProcessChanged,
    Remarked,
    RequestFailed,
    Restored,
    Settled,
    Skipped,
    UnusualInputWritten,
    Wrote,
)
from kbroker.drills.faults.moments import CallMoment, Link, Site
from kbroker.drills.report_types import StoryLine
from kbroker.drills.wording import first_of, names_text
from kbroker.harness.check.events import LOST

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.events.trace import Location, Trace
    from kbroker.drills.faults.events import Step
    from kbroker.drills.faults.scenarios import Scenario

FIRST_LINES: Final = 10  # of a long story
LAST_LINES: Final = 5
ERRORS_MAX: Final = 4
NO_RESULT: Final = "no result came"
# An instance that exits is started again.
_STARTS: Final = (ProcessChange.START, ProcessChange.EXIT)
_ENDINGS: Final[dict[str, str]] = {
    ProcessChange.SIGKILL: "was killed",
    ProcessChange.SIGTERM: "was stopped",
    ProcessChange.EXIT: "exited",
}


def story_of(
    trace: Trace,
    began_s: float,
    remarks: Sequence[str] = (),
    errors: Sequence[tuple[str, str]] = (),
) -> list[StoryLine]:
    """Return a timeline with a line for each event of one record, followed by the `remarks`.

    Times count from `began_s`, or from the first event if that is earlier. `errors` are the pairs
    of API and error that Kafka returned in the round. A last line lists the errors that no other
    line mentions.
    """
    hops = trace.hops or [trace]
    began_s = min([began_s, *(each.time_s for hop in hops for each in hop.steps[:1])])
    told = sorted((each for hop in hops for each in _of_hop(trace, hop)), key=lambda each: each[0])
    lines = []
    for (text, is_fault, is_join), alike in groupby(told, lambda each: each[1]):
        first_s, *others = (time_s for time_s, _ in alike)
        times = f", {len(others) + 1} times" if others and not is_join else ""
        lines.append(StoryLine(time=first_s - began_s, text=text + times, is_fault=is_fault))
    first, last = (each * (2 if hops[1:] else 1) for each in (FIRST_LINES, LAST_LINES))
    if (count := len(lines) - first - last) > 1:
        lines[first:-last] = [StoryLine(time=None, text=f"({count} more steps)")]
    if trace.is_shared:
        remarks = [
            "several groups read it, and the trace cannot tell their fetches apart",
            *remarks,
        ]
    if not trace.subject.name:
        remarks = ["the trace cannot tie this result to a record", *remarks]
    elif not trace.deliveries and trace.locations:
        remarks = [f"it was never fetched from {_place(trace.locations[-1].where)}", *remarks]
    elif trace.of(Acknowledged) and all(each.failure for each in trace.of(Acknowledged)):
        remarks = ["it was never accepted, so it must have all of its results or none", *remarks]
    unnamed = [each for each in errors if not any(each[1] in line.text for line in lines)]
    remarks = [*remarks, f"in this round, {errors_text(unnamed)}"] if unnamed else remarks
    return lines + [StoryLine(time=None, text=each) for each in remarks]


def _of_hop(trace: Trace, hop: Trace) -> Iterator[tuple[float, _Clause]]:
    """Yield (time, clause) for each event of a record in one service, given as `hop`.

    For a service that is neither blamed nor affected by a fault, only writes and calls are yielded.
    """
    clauses = list(_clauses(hop))
    if hop.service != trace.service and not any(each.is_fault for _, each in clauses):
        passing = {each.time_s for each in hop.steps if isinstance(each, Wrote | Called)}
        clauses = [each for each in clauses if each[0] in passing]
    for time_s, each in clauses:
        yield time_s, each._replace(text=f"{hop.service}: {each.text}") if hop.service else each


def upstream_duplicate_text(trace: Trace) -> str:
    """Return a sentence that says which earlier service sent a record twice, and why."""
    assert trace.upstream_duplicate is not None
    sender, topic = trace.upstream_duplicate
    why = next((_ending(hop) for hop in trace.hops if hop.service == sender), "")
    what = "made its call" if topic is None else f"wrote it to {topic}"
    earlier = (hop for hop in trace.hops if hop.service not in (sender, trace.service))
    if not why and (origin := next(filter(None, map(_duplicate_after_ending, earlier)), "")):
        duplicates = f"{origin}, and {sender} {what} again, as they may"
    else:
        duplicates = f"{sender} {why}{what} again, as it may"
    return f"{duplicates}; {trace.service} handled it twice."


def _ending(hop: Trace) -> str:
    changes = (each.change for each in hop.of(ProcessChanged))
    return next((f"{_ENDINGS[each]} and " for each in changes if each in _ENDINGS), "")


def _duplicate_after_ending(hop: Trace) -> str:
    """Return a clause such as "orders was killed and wrote it to paid again", if that is so."""
    topics = [e.where[0] for e in hop.of(Wrote) if e.offset is not None and not e.is_void]
    topic = next((each for each in topics if topics.count(each) > 1), None)
    why = _ending(hop)
    return f"{hop.service} {why}wrote it to {topic} again" if topic and why else ""


def errors_text(errors: Sequence[tuple[str, str]]) -> str:
    """Return a clause such as "Kafka returned ERROR to API", or "" if there are no errors."""
    apis: dict[str, list[str]] = {}
    for api, error in errors:
        apis.setdefault(error, []).append(api)
    named = [f"{error} to {names_text(each)}" for error, each in apis.items()]
    return f"Kafka returned {'; '.join(first_of(named, ERRORS_MAX))}" if named else ""


def after_rounds(story: Sequence[StoryLine], earlier: Sequence[Scenario]) -> list[StoryLine]:
    """Prefix a finding's timeline with the earlier scenarios needed to reproduce the failure.

    Only the added lines stay highlighted as faults.
    """
    before = [
        StoryLine(time=None, text=f"the service had been through {each}", is_fault=True)
        for each in earlier
    ]
    return [*before, *(replace(each, is_fault=False) for each in story)] if story else []


def silence_text(trace: Trace) -> str:
    """Return a clause that says how long the drill waited in vain for a record's result."""
    if trace.waited_s < 1:
        return NO_RESULT
    rounds = f" and {count_text(trace.later_rounds, 'further round')}" if trace.later_rounds else ""
    return f"{NO_RESULT} in the next {trace.waited_s:.0f} s{rounds} (--patience can wait longer)"


@dataclass(slots=True)
class _Past:
    """The facts about a record's earlier events that decide how its next event is worded."""

    fetched: set[Location] = field(default_factory=set)
    has_begun: bool = False  # the service has been given the input
    change_count: int = 0
    follows_start: bool = False  # only joins have come since an instance was started


class _Clause(NamedTuple):
    text: str
    is_fault: bool
    is_join: bool  # several joins in a row may belong to one rebalance, so they are not counted


def _clauses(trace: Trace) -> Iterator[tuple[float, _Clause]]:
    past, has_met_fault = _Past(), trace.has_met_fault
    for step in trace.steps:
        if isinstance(step, RequestFailed) and step.callee is Site.WRITE and has_met_fault:
            continue  # the input's own write already reports the failure
        if found := _told(trace, step, past):
            yield step.time_s, _Clause(*found, is_join=isinstance(step, Joined))
        if isinstance(step, Fetched):
            past.fetched.update(_locations_in(trace, step))
        if not isinstance(step, Joined):
            past.follows_start = isinstance(step, ProcessChanged) and step.change in _STARTS
        past.has_begun |= isinstance(step, Fetched | Fed)
        past.change_count += isinstance(step, ProcessChanged)


def _locations_in(trace: Trace, fetch: Fetched) -> list[Location]:
    return [e for e in trace.locations if e.where == fetch.where and e.offset in fetch.offsets]


def _told(trace: Trace, step: Step, past: _Past) -> tuple[str, bool] | None:
    """Return an event's line in the timeline and whether it is a fault, or None to omit it."""
    has_begun = past.has_begun
    match step:
        case Fetched():
            for location in (e for e in _locations_in(trace, step) if e not in past.fetched):
                return f"fetched from {_place(location.where)}, offset {location.offset}", False
            return "fetched again", False
        case Skipped():
            return f"the service went on at the end of {_place(step.where)}, beyond it", False
        case Settled() if step.failure:
            how = "no response" if step.failure == LOST else step.failure
            return f"its acknowledgement got {how}", False
        case Settled():
            return f"it was {step.verb}", False
        case Archived():
            return "it had reached the delivery limit, and was archived", False
        case Committed() if step.failure:
            how = "no response" if step.failure == LOST else step.failure
            return f"the commit of offset {step.offset} got {how}", False
        case Committed():
            where = f" of {_place(step.where)}" if trace.locations[1:] else ""
            if trace.is_shared:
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
            return _call_text(trace, step, step.link, _outcome_text(step)), step.has_failed
        case Answered():
            return f"{step.link} responded", False
        case Restored():
            return f"{step.link} was back", False
        case Held() if isinstance(step.callee, Link):
            return _call_text(trace, step, step.callee, "was held"), step.is_fault
        case Held() if step.offered and trace.is_in_share_group:
            return "an acknowledgement was sent, and held", step.is_fault
        case Held() if offsets := [
            step.offered[e.where] for e in trace.locations if e.where in step.offered
        ]:
            return f"the commit of offset {offsets[-1]} was sent, and held", step.is_fault
        case Held():
            call = "its write" if trace.is_own(step) else CallMoment(step.callee).call_text
            return f"{call} was held", step.is_fault
        case RequestFailed():
            return f"{CallMoment(step.callee).call_text} {step.text}", True
        case ProcessChanged() if step.change is ProcessChange.START:
            is_new = step.instance > 1 or past.change_count > 1
            return (f"instance {step.instance} was started", False) if is_new or has_begun else None
        case ProcessChanged() if step.change is ProcessChange.EXIT:
            return f"instance {step.instance} {step.text}", False
        case ProcessChanged():
            is_fault = step.change is not ProcessChange.SIGCONT
            return f"instance {step.instance} got {step.change}", is_fault
        case Joined() if has_begun and not past.follows_start:
            return f"group {step.group} rebalanced", False
        case Remarked():
            return step.text, True
        case UnusualInputWritten():
            where = "" if step.where is None else f" of {_place(step.where)}"
            return step.fault.story_clause + where, True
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


def _outcome_text(call: Called) -> str:
    effect = call.effect
    if effect.status is not None:
        return f"{'was carried out, but ' * effect.loses_response}got the status {effect.status}"
    if effect.resets and effect.is_silent:
        return "never arrived, and got no response"
    if effect.resets and effect.closes:
        return "had no effect, and its connection was closed"
    if effect.resets:
        return "failed, as did all like it for a while" if effect.is_down else "was reset"
    if effect.loses_response:
        fate = "cut short" if effect.cuts_response else "lost"
        return f"was carried out, but its response was {fate}"
    return "was made" if call.fault is None else "went through"


def _call_text(trace: Trace, step: Called | Held, link: Link, what: str) -> str:
    if trace.is_own(step):
        return f"its call to {link} {what}"
    if step.marks and trace.subject.marks:
        return f"a call to {link} for another record {what}"
    return f"a call to {link}, which the trace cannot tie to a record, {what}"


def _place(where: TopicPartition) -> str:
    return f"{where[0]}-{where[1]}"
