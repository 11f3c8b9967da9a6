"""Builds a failed test's story from the journals, the hub's history and the copied logs."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.containment import contained
from kbroker.common.text import count_text
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.failure_report import PATIENCE_S, absent_nodes
from kbroker.harness.control.history import EVENTS_MAX, Event
from kbroker.harness.control.operations.requests import find_entries
from kbroker.harness.control.targets import Filter

from .logs import Logs
from .steps import Requests, Step
from .story import NUMBER_MAX, ROWS_MAX, SAMPLES_MAX, Row, Story, checked_story, shortened

if TYPE_CHECKING:
    from kbroker.common.inputs import TopicArgument
    from kbroker.harness.control.calls import Files
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.journal import Entry
    from kbroker.storage.record.record import Record

SHORT_ROWS_MAX: Final = 50  # a timeline of up to so many rows keeps its exact order
FIRST_ROWS: Final = 200  # of one that is too long; the others are its last rows
COMMITS_MAX: Final = 8  # that a row lists
FIELD_CHARACTERS_MAX: Final = 120
USUAL_AGE_S: Final = 3600  # a timestamp that is further from the request's time is shown
_TRAFFIC: Final = ("write", "read", "commit")
_REFUSALS: Final = {"connection": "closed a connection from ", "registry": "refused ", "batch": ""}


class Timeline:
    """Call `collect` before the logs are copied, so that they have the records of all requests."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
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
        recreated = [each for each in history.of("recreate_topic") if not each.has_failed]
        steps = await trio.to_thread.run_sync(self._steps, logs, history.all(), recreated)
        if not self._entries and not warnings:
            warnings.append("The brokers served no request of a client.")
        if history.has_dropped:
            warnings.append(f"Only the last {EVENTS_MAX:,} events of each kind were kept.")
        if (excess := len(steps) - ROWS_MAX) > 0:
            del steps[FIRST_ROWS : FIRST_ROWS + excess]
            warnings.append(f"After row {FIRST_ROWS}, {count_text(excess, 'row')} did not fit.")
        samples = await trio.to_thread.run_sync(_samples, steps, logs)
        decoded = await self._decode([each for records in samples for each in records])
        rows = [
            _row(step, steps[0].first_s, [_record_text(each, step, decoded) for each in records])
            for step, records in zip(steps, samples, strict=True)
        ]
        return checked_story(Story(rows, warnings, list(self._absent.items())))

    def _steps(self, logs: Logs, events: list[Event], recreated: list[Event]) -> list[Step]:
        deleted = [(each.time_s, each.topic or "") for each in recreated]
        for entry in self._entries:
            if entry.api == "DeleteTopics":
                spared = {name for _, name, _, _ in entry.failed_parts}
                deleted += (
                    (entry.time_s, each) for each in entry.named("topic") if each not in spared
                )
        deleted_s = {topic: time_s for time_s, topic in sorted(deleted)}
        requests = Requests(logs, deleted_s, is_complete=not self._warnings)
        steps = [step for entry in self._entries for step in requests.steps(entry)]
        steps = sorted([*steps, *map(_step_of, events)], key=lambda each: each.first_s)
        started: dict[str, TopicArgument] = {}
        for topic in self._hub.seed.topics:
            started.setdefault(topic.name, topic)
        zero_s = steps[0].first_s if steps else 0
        if topics := ", ".join(map(_topic_text, started.values())):
            # A fixture's broker starts ahead of its test, and so does not know when that began.
            text = f"had started earlier, with the topics {topics}"
            steps.insert(0, _step_of(Event(zero_s, "test", text)))
        exact = fold(steps, across=())
        return exact if len(exact) <= SHORT_ROWS_MAX else fold(steps, across=_TRAFFIC)

    async def _decode(self, records: list[Record]) -> dict[bytes, str]:
        """Return the JSON of keys and values that have a schema. The others are shown as bytes."""
        if (registry := self._hub.registry) is not None and not await self._hub.lost_majority():
            fields = sorted(
                {field for each in records for field in (each.key, each.value) if field}
            )
            with trio.move_on_after(PATIENCE_S), suppress(ControlError):
                texts = await registry.decode_all([(each, None) for each in fields])
                return {f: t for f, t in zip(fields, texts, strict=True) if isinstance(t, str)}
        return {}


def _topic_text(topic: TopicArgument) -> str:
    name, partitions, configs = topic
    about = [count_text(partitions, "partition")] if partitions and partitions > 0 else []
    about += (f"{key}={each}" for key, each in configs.items())
    return f"{name} ({', '.join(about)})" if about else name


def _step_of(event: Event) -> Step:
    who = event.kind if event.kind in ("test", "registry") else "broker"
    kind = "error" if event.has_failed or event.kind in _REFUSALS else who
    step = Step(kind, _REFUSALS.get(event.kind, "") + event.text, event.topic, group=event.group)
    if event.found is not None:
        step.kind, step.records = "read", event.found
    return replace(step, who=who, first_s=event.time_s, last_s=event.time_s)


def fold(steps: list[Step], across: tuple[str, ...]) -> list[Step]:
    """Join equal steps, if only rows of the kinds in `across` have begun between them.

    Equal errors are joined up to the next operation of the test, since clients retry all the time.
    """
    rows: list[Step] = []
    growing: dict[tuple[str, str], Step] = {}
    for step in steps:
        row = growing.get(key := (step.who, step.text))
        if row is None or not _extend(row, step):
            if step.kind == "test":
                growing.clear()
            elif step.kind not in across:
                growing = {key: each for key, each in growing.items() if each.kind == "error"}
            growing[key] = replace(step, commits=list(step.commits))
            rows.append(growing[key])
    return rows


def _extend(row: Step, step: Step) -> bool:
    """Add a step to a row, unless that would hide a jump of its offsets."""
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


def _samples(steps: list[Step], logs: Logs) -> list[list[Record]]:
    """Return the first records of each row, unless an earlier row has these offsets.

    A group's last commit gets the next record, which is often the one that its consumer failed on.
    """
    last_commits = {(e.group, e.topic, e.partition): e for e in steps if e.commits}
    samples, spans = [], dict[str, list[range]]()
    for step in steps:
        records: list[Record] = []
        partition = f"{step.topic}-{step.partition}"
        if step.topic and last_commits.get((step.group, step.topic, step.partition)) is step:
            records += islice(logs.records(partition, step.commits[-1], NUMBER_MAX), 1)
        elif step.span and step.records:
            earlier = spans.setdefault(partition, [])
            found = islice(logs.records(partition, step.span.start, step.span.stop), SAMPLES_MAX)
            records = [e for e in found if not any(e.offset in span for span in earlier)]
            earlier.append(step.span)
        samples.append(records)
    return samples


def _record_text(record: Record, step: Step, decoded: dict[bytes, str]) -> str:
    def shown(field: bytes | None) -> str:
        if not field:
            return "null" if field is None else "empty"
        start = field[: 4 * FIELD_CHARACTERS_MAX].decode(errors="backslashreplace")
        return shortened(decoded.get(field, start), FIELD_CHARACTERS_MAX)

    parts = [f"{record.offset}: key {shown(record.key)}", f"value {shown(record.value)}"]
    if abs(record.timestamp / 1000 - step.first_s) > USUAL_AGE_S:
        parts.append(f"timestamp {record.timestamp}")
    parts += (f"header {name}={shown(each)}" for name, each in record.headers[:SAMPLES_MAX])
    return ", ".join(parts)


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
    if len(commits) > COMMITS_MAX:
        commits[COMMITS_MAX // 2 : -COMMITS_MAX // 2] = ["..."]
    if commits:
        text += f": offset {', '.join(commits)}"
        samples = [f"the next record is {each}" for each in samples]
    first_ms, last_ms = (round((each - zero_s) * 1000) for each in (step.first_s, step.last_s))
    offset = span.start if span and step.topic else None
    links = step.topic, step.partition, offset, step.group
    return Row(first_ms, last_ms, step.kind, step.who, text, step.times, samples, *links)
