"""Finds the input record behind a missing or bad result, and collects that record's events.

The events, such as fetches, calls, writes and commits, make up the record's `Trace`.
"""

import re
from functools import cached_property
from itertools import islice
from typing import TYPE_CHECKING, Final

from kbroker.common.text import cut
from kbroker.drills.events.log import mark_of
from kbroker.drills.events.trace import (
    EVER,
    Location,
    Subject,
    Trace,
    is_shared,
    steps_of,
    truncations_in,
)
from kbroker.drills.faults.events import Called, Fetched
from kbroker.drills.faults.fault import Exemption
from kbroker.drills.judge.compare.outputs import is_of_lines, lines_of, readable

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.events.observations import Observations
    from kbroker.drills.faults.events import Truncated
    from kbroker.drills.judge.compare.expected_results import ExpectedResults
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.judge.compare.outputs import Identifier, Output
    from kbroker.drills.judge.inputs import Start

CANDIDATES_MAX: Final = 30  # inputs among which the one with the clearest story is chosen
NAME_MAX: Final = 60
_WORD: Final = re.compile(rb"[\w-]+")


class Traces:
    """Collects and caches each input record's events, from a snapshot of a service's event log."""

    def __init__(self, expected_results: ExpectedResults, start: Start, service: str) -> None:
        self._expected_results, self._start, self._ledger = expected_results, start, start.ledger
        self._steps, self._forgotten_s = start.steps[service]
        self._round_count = max((each.number for each in start.rounds), default=0)
        self._known: dict[tuple[int, Subject, float], Trace] = {}

    @property
    def identify(self) -> Identifier:
        return self._expected_results.expected.identify

    def behind(
        self, observed: Observations, outputs: Sequence[Output], until_s: float = EVER
    ) -> Trace:
        """Return the events (`Trace`) of one input record from which these results were made.

        A result such as a total comes from all records with its key. Among several candidates, a
        record that the fault affected is preferred, and then one that was delivered twice. Events
        after `until_s` are left out.
        """
        found = (each for output in outputs[:CANDIDATES_MAX] for each in self._subjects(output))
        subjects = [*islice(found, CANDIDATES_MAX)] or [Subject()]
        if observed.scenario.aborts_input and not self._ledger.separates_copies:
            subjects = [each._replace(has_aborted_twin=True) for each in subjects]
        traces = [self._trace(observed, each, until_s) for each in subjects]
        return max(traces, key=self._preference)

    def _preference(self, trace: Trace) -> tuple[bool, ...]:
        return trace.is_beside_bad_record, trace.has_met_fault, len(trace.deliveries) > 1

    def first_waiting(
        self, observed: Observations, behind: Sequence[tuple[str, TopicPartition, int]]
    ) -> Trace:
        """Return the events of the first uncommitted record in one of the lagging partitions.

        A partition with a bad record is preferred, since the others may only be waiting for it.
        """
        traces = (self.at(observed, *each[1:]) for each in behind[:CANDIDATES_MAX])
        return max(traces, key=lambda each: each.is_beside_bad_record, default=Trace())

    def records_behind(self, output: Output) -> list[tuple[int, int]]:
        """Return (input batch number, position) of each record that a result may come from."""
        if (page := self._ledger.page_of(output)) is None or page.is_aborted:
            return []
        position = self._expected_results.owner_in(page, output)
        positions = _with_key_of(page, output) if position is None else [position]
        return [(page.copy.number, each) for each in positions]

    def is_overtaken(self, output: Output) -> bool:
        """Return True if a later record in the partition of this result's input has a result."""
        page = self._ledger.page_of(output)
        location = None if page is None else self._location_of(page, output)
        return location is not None and any(
            each.offset > location.offset
            and each.holds_at(location.seen_s, self._truncations)
            and location.holds_at(each.seen_s, self._truncations)
            for each in self._handled.get(location.where, ())
        )

    def is_outdated(self, output: Output) -> bool:
        page = self._ledger.page_of(output)
        return page is not None and self._expected_results.is_outdated(page, output)

    def has_line(self, output: Output, service: str) -> bool:
        """Return True if a service's --results command has a line for the input of `output`."""
        page = self._ledger.page_of(output)
        if page is None or (position := self._expected_results.owner_in(page, output)) is None:
            return False
        own = (each for each in page.lines if each.source == lines_of(service))
        return any(self._expected_results.owner_in(page, each) == position for each in own)

    def is_left_over(self, observed: Observations, output: Output) -> bool:
        """Return True if a duplicate may be a late effect of the fault of an earlier scenario.

        That fault must excuse duplicates, and the input record must have been last delivered during
        that scenario. For example, an outbox publishes a result again when a killed instance's
        lease ends.
        """
        deliveries = self.behind(observed, [output], self.last_step_s(observed)).deliveries
        earlier = (each for each in self._start.rounds if each.number < observed.number)
        return bool(deliveries) and any(
            each.began_s <= deliveries[-1].time_s <= each.ended_s
            for each in earlier
            if each.scenario.exempts(Exemption.DUPLICATES)
        )

    def _location_of(self, page: Page, output: Output) -> Location | None:
        position = self._expected_results.owner_in(page, output)
        return None if position is None else page.locations.get(position)

    @cached_property
    def _handled(self) -> dict[TopicPartition, list[Location]]:
        """Maps each partition to the highest offsets whose input records have a result.

        A backlog has too many records to list. So only the highest offset is kept, once for each
        stretch of the log between truncations.
        """
        pages = self._ledger.pages.values()
        found = (self._location_of(page, each) for page in pages for each in page.outputs)
        last: dict[TopicPartition, dict[object, Location]] = {}
        for each in sorted(filter(None, found), key=lambda each: each.offset):
            own = (e for e in self._truncations if e.where == each.where)
            fate = tuple((e.end <= each.offset, e.time_s < each.seen_s) for e in own)
            last.setdefault(each.where, {})[fate] = each
        return {where: [*each.values()] for where, each in last.items()}

    def last_step_s(self, observed: Observations) -> float:
        """Return the end time of a test round, or `EVER` (no limit) if it is the last one."""
        return observed.ended_s if observed.number < self._round_count else EVER

    def at(self, observed: Observations, where: TopicPartition, offset: int) -> Trace:
        """Return the events (fetches, writes, commits) of the input record at an offset."""
        location = Location(where, offset, observed.ended_s)
        for page in self._ledger.pages.values():
            for position in (at for at, e in page.locations.items() if self._is_same(e, location)):
                return self._trace(observed, self._subject(page, position, None))
        return self._trace(observed, Subject(f"Offset {offset} of {where[0]}-{where[1]}", location))

    def _is_same(self, one: Location, other: Location) -> bool:
        return one == other and one.holds_at(other.seen_s, self._truncations)

    @cached_property
    def _truncations(self) -> list[Truncated]:
        return truncations_in(self._steps)

    @cached_property
    def _passed_over(self) -> set[TopicPartition]:
        """Partitions with unread input that the service stopped fetching while it read others."""
        fetches = [each for each in self._steps if isinstance(each, Fetched)]
        last = {each.where: each for each in fetches}
        locations = (
            location for page in self._ledger.pages.values() for location in page.locations.values()
        )
        return {
            each.where
            for each in locations
            if each.where in last and last[each.where] is not fetches[-1]
            if each.offset >= last[each.where].offsets.stop
            if each.holds_at(self._start.observed_s, self._truncations)
        }

    def _subjects(self, output: Output) -> Iterator[Subject]:
        if (page := self._ledger.page_of(output)) is None:
            return
        if page.is_aborted:  # it has no records that a consumer should see
            yield Subject(is_aborted=True)
        elif (position := self._expected_results.owner_in(page, output)) is not None:
            yield self._subject(page, position, output)
        else:
            for position in _with_key_of(page, output):
                yield self._subject(page, position, None)._replace(is_exact=False)

    def _subject(self, page: Page, position: int, output: Output | None) -> Subject:
        ids, words = self._expected_results.marks_in(page, position)
        record = page.copy.records[position]
        content = b" ".join([record.value or b"", record.key or b""])
        texts = [b"%d" % each for each in ids]
        with_id = (word for word in _WORD.findall(content) if any(e in word for e in texts))
        shown = output and [e for e in words if any(e in part for part in output.contents)]
        name = next(iter([*with_id, *texts, *(shown or words)]), b"%d" % (position + 1))
        text = cut(readable(name), NAME_MAX)
        marks = {*ids}
        if output is not None and not is_of_lines(output.source):
            marks.add(mark_of(output.key, output.value))
        return Subject(
            f"Record {text}" if text.isdigit() else text,
            page.locations.get(position),
            (page.copy.number, position),
            frozenset(marks),
        )

    def _trace(self, observed: Observations, subject: Subject, until_s: float = EVER) -> Trace:
        if (key := (observed.number, subject, until_s)) not in self._known:
            self._known[key] = self._traced(observed, subject, until_s)
        return self._known[key]

    def _traced(self, observed: Observations, subject: Subject, until_s: float) -> Trace:
        if self._forgotten_s >= observed.began_s:  # dropped steps would falsify the trace
            return Trace()
        known = [each for each in self._steps if each.time_s <= until_s]
        steps, locations = steps_of(subject, known, observed.began_s, observed.ended_s)
        calls = [each for each in self._steps if isinstance(each, Called)]
        return Trace(
            subject=subject,
            steps=steps,
            locations=locations,
            has_blind_calls=bool(calls) and not any(each.marks for each in calls),
            is_shared=is_shared(locations, self._steps),
            is_passed_over=bool(locations) and locations[-1].where in self._passed_over,
            waited_s=self._start.observed_s - (steps[-1].time_s if steps else observed.began_s),
            later_rounds=self._round_count - observed.number,
        )


def _with_key_of(page: Page, output: Output) -> list[int]:
    """Return the positions of the input records whose key is a result's key or a word in it."""
    words = {*_WORD.findall(b" ".join(output.contents)), output.key} - {None}
    return [at for at, each in enumerate(page.copy.records) if each.key in words]
