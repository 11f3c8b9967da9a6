"""Builds a failed test's story from the journals, the hub's history and the copied logs."""

from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.containment import contained
from kbroker.common.text import count_text
from kbroker.harness.control.activity import Activity, activity_of
from kbroker.harness.control.failure_report import PATIENCE_S, absent_nodes
from kbroker.harness.control.history import EVENTS_MAX, Event
from kbroker.harness.control.operations.requests import find_entries
from kbroker.harness.control.record_texts import Decodings, decode_fields, record_text
from kbroker.harness.control.targets import Filter

from .logs import Logs
from .steps import Action, Outcome, Requests, Step
from .story import NUMBER_MAX, ROWS_MAX, SAMPLES_MAX, Row, Story, checked_story

if TYPE_CHECKING:
    from collections.abc import Hashable

    from kbroker.common.inputs import TopicArgument
    from kbroker.harness.control.calls import Files
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.journal import Entry
    from kbroker.storage.record.record import Record

SHORT_ROWS_MAX: Final = 50  # a timeline of up to so many rows keeps its exact order
FIRST_ROWS: Final = 200  # of one that is too long; the others are its last rows
COMMITS_MAX: Final = 8  # that a row lists
USUAL_AGE_S: Final = 3600  # a timestamp that is further from the request's time is shown
_TRAFFIC: Final = ("write", "read", "commit")
_ERRORS: Final = (Action.ERROR, Action.RESOLVED_ERROR)
_REFUSALS: Final = {"connection": "closed a connection from ", "registry": "refused ", "batch": ""}


class Timeline:
    """Call `collect` before the logs are copied, so that they have the records of all requests."""

    def __init__(self, hub: Hub, began_s: float) -> None:
        self._hub = hub
        self._began_s = began_s
        self._entries: list[Entry] = []
        self._absent: dict[int, str] = {}
        self._warnings = ["The requests of clients are missing: a node did not respond."]

    async def collect(self) -> None:
        with trio.move_on_after(2 * PATIENCE_S):
            self._absent = await absent_nodes(self._hub)
            self._entries, self._warnings = await find_entries(self._hub, Filter())

    async def story(self, files: Files) -> Story:
        with contained("the timeline of a failed test"):  # the data is still worth keeping
            return await self._story(files)
        return Story([], ["kbroker failed to build the timeline."], list(self._absent.items()))

    async def _story(self, files: Files) -> Story:
        history, logs, warnings = self._hub.history, Logs(files), list(self._warnings)
        test = await activity_of(self._entries, history, self._began_s)
        events = [_step_of(each, is_resolved=history.is_resolved(each)) for each in history.all()]
        before, steps = await trio.to_thread.run_sync(self._steps, test, logs, events)
        if not self._entries and not warnings:
            warnings.append("The brokers served no request of a client.")
        if history.has_dropped:
            warnings.append(f"Only the last {EVENTS_MAX:,} events of each kind were kept.")
        if (excess := len(steps) - ROWS_MAX) > 0:
            del steps[FIRST_ROWS : FIRST_ROWS + excess]
            warnings.append(f"After row {FIRST_ROWS}, {count_text(excess, 'row')} did not fit.")
        if (excess := len(before) + len(steps) - ROWS_MAX) > 0:
            del before[:excess]
            warnings.append(f"{count_text(excess, 'row')} from before the test did not fit.")
        steps = before + steps
        samples = await trio.to_thread.run_sync(_samples, steps, len(before), logs)
        sampled = [each for records in samples for each in records]
        decoded = await decode_fields(self._hub, sampled, PATIENCE_S)
        rows = [
            _row(step, steps[0].first_s, [_record_text(e, step, decoded, logs) for e in records])
            for step, records in zip(steps, samples, strict=True)
        ]
        return checked_story(Story(rows, warnings, list(self._absent.items()), len(before)))

    def _steps(
        self, test: Activity, logs: Logs, events: list[Step]
    ) -> tuple[list[Step], list[Step]]:
        """Return the folded steps before the test, and those since its start."""
        requests = Requests(self._entries, test, logs, is_complete=not self._warnings)
        steps = [step for entry in self._entries for step in requests.steps(entry)]
        steps = sorted([*steps, *events], key=lambda each: each.first_s)
        started: dict[str, TopicArgument] = {}
        for topic in self._hub.seed.topics:
            started.setdefault(topic.name, topic)
        zero_s = steps[0].first_s if steps else 0
        if topics := ", ".join(map(_topic_text, started.values())):
            # A fixture's broker starts ahead of its test, and so does not know when that began.
            text = f"had started earlier, with the topics {topics}"
            steps.insert(0, _step_of(Event(zero_s, "test", text)))
        count = sum(each.first_s < test.began_s for each in steps)
        before, steps = fold(steps[:count], across=_TRAFFIC), steps[count:]
        if before:
            steps.insert(0, _step_of(Event(test.began_s, "test", "began")))
        exact = fold(steps, across=())
        is_short = sum(not each.is_routine for each in exact) <= SHORT_ROWS_MAX
        return before, exact if is_short else fold(steps, across=_TRAFFIC)


def _topic_text(topic: TopicArgument) -> str:
    name, partitions, configs = topic
    about = [count_text(partitions, "partition")] if partitions and partitions > 0 else []
    about += (f"{key}={each}" for key, each in configs.items())
    return f"{name} ({', '.join(about)})" if about else name


def _step_of(event: Event, *, is_resolved: bool = False) -> Step:
    who = event.kind if event.kind in ("test", "registry", "fault rule") else "broker"
    text = _REFUSALS.get(event.kind, "") + event.text + " (resolved later)" * is_resolved
    # An event has no other fields: its text is the operation with its arguments, or a message.
    step = Step(Action.EVENT, text, event.topic, group=event.group, values=event.text)
    if event.has_failed or event.kind in _REFUSALS:
        step.action = Action.RESOLVED_ERROR if is_resolved else Action.ERROR
    elif event.found is not None:
        step.action, step.records = Action.READ, event.found
    elif event.kind == "test":
        step.action = Action.OPERATION
    return replace(step, who=who, first_s=event.time_s, last_s=event.time_s)


def fold(steps: list[Step], across: tuple[str, ...]) -> list[Step]:
    """Join equal steps, if only routine rows and those of the kinds in `across` are between them.

    Equal errors are joined up to the next operation of the test, since clients retry all the time.
    """
    rows: list[Step] = []
    growing: dict[Hashable, Step] = {}
    for step in steps:
        row = growing.get(key := step.key)
        if row is None or not _extend(row, step):
            if step.action is Action.OPERATION:
                growing.clear()
            elif step.kind not in across and not step.is_routine:
                growing = {key: each for key, each in growing.items() if each.action in _ERRORS}
            growing[key] = replace(step, commits=list(step.commits))
            rows.append(growing[key])
    return rows


def _extend(row: Step, step: Step) -> bool:
    """Add a step to a row, unless that would hide a jump of its offsets or another outcome."""
    if row.outcome is not step.outcome:
        return False
    if row.span is None or step.span is None or row.span == step.span:
        if row.span != step.span or step.commits < row.commits[-1:]:
            return False
        row.commits += [each for each in step.commits if each != row.commits[-1]]
        row.times, row.records = row.times + 1, step.records
    elif step.span.start in (row.span.stop, row.next_offset) and row.times == 1:
        row.span = range(row.span.start, step.span.stop)
        row.records = None if row.records is None else row.records + (step.records or 0)
    else:
        return False
    row.last_s, row.next_offset = step.last_s, step.next_offset
    return True


def _samples(steps: list[Step], start: int, logs: Logs) -> list[list[Record]]:
    """Return the first records of each row, unless an earlier one since `start` has them.

    A group's last commit gets the next record, which is often the one that its consumer failed on.
    """
    stored = (each for each in steps if each.commits and each.outcome in (None, Outcome.COMMITTED))
    last_commits = {(each.group, each.topic, each.partition): each for each in stored}
    samples, spans = [], dict[str, list[range]]()
    for number, step in enumerate(steps):
        if number == start:
            spans.clear()
        records: list[Record] = []
        partition = f"{step.topic}-{step.partition}"
        if step.topic and last_commits.get((step.group, step.topic, step.partition)) is step:
            # Below the log's start, the consumer's auto.offset.reset decides what comes next.
            if step.commits[-1] >= logs.start_offset(partition):
                records += islice(logs.records(partition, step.commits[-1], NUMBER_MAX), 1)
        elif step.span and step.records:
            earlier = spans.setdefault(partition, [])
            found = islice(logs.records(partition, step.span.start, step.span.stop), SAMPLES_MAX)
            records = [e for e in found if not any(e.offset in span for span in earlier)]
            earlier.append(step.span)
        samples.append(records)
    return samples


def _record_text(record: Record, step: Step, decoded: Decodings, logs: Logs) -> str:
    is_unusual = abs(record.timestamp / 1000 - step.first_s) > USUAL_AGE_S
    timestamp = f"timestamp {record.timestamp}, " if is_unusual else ""
    mark = " (aborted)" * logs.is_aborted(f"{step.topic}-{step.partition}", record.offset)
    return f"{record.offset}{mark}: {timestamp}{record_text(record, step.topic or '', decoded)}"


def _row(step: Step, zero_s: float, samples: list[str]) -> Row:
    text, span, commits = step.text, step.span, list(map(str, step.commits))
    if span:
        offsets = f"offset {span[0]}" if span[0] == span[-1] else f"offsets {span[0]} to {span[-1]}"
        if step.records is None:
            text += f": {offsets}"
        elif step.records == len(span):
            text += f": {count_text(step.records, 'record')} at {offsets}"
        else:  # the others are transaction markers, or were removed before or after the request
            text += f": {offsets}, where the log has {count_text(step.records, 'record')}"
    elif step.records is not None:
        text += (
            f": {count_text(step.records, 'record')}{' the last time' if step.times > 1 else ''}"
        )
    if len(samples) == SAMPLES_MAX < (step.records or 0):
        samples[-1] = f"and {(step.records or 0) - SAMPLES_MAX + 1} more"
    if len(commits) > COMMITS_MAX:
        commits[COMMITS_MAX // 2 : -COMMITS_MAX // 2] = ["..."]
    if commits:
        text += f": offset {', '.join(commits)}"
        samples = [f"the next record is {each}" for each in samples]
    first_ms, last_ms = (round((each - zero_s) * 1000) for each in (step.first_s, step.last_s))
    offset = span.start if span and step.topic else None
    links = step.topic, step.partition, offset, step.group
    return Row(
        first_ms, last_ms, step.kind, step.who, text, step.times, samples, *links, step.is_routine
    )
