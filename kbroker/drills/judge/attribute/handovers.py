"""Follows a record from one service to the next, by the ids that their results keep."""

from collections import Counter
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from kbroker.drills.events.log import mark_of
from kbroker.drills.events.trace import EVER, LOCATIONS_MAX, Location, UpstreamDuplicate
from kbroker.drills.faults.events import Answered, Called, Held, Wrote
from kbroker.drills.judge.compare.outputs import is_of_lines
from kbroker.drills.judge.topology import Write

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.judge.compare.outputs import Output
    from kbroker.drills.judge.inputs import Reference, Start


class Record(NamedTuple):
    """Identifies one input record by the number of its input batch and its position there."""

    copy: int  # the number of its copy of the seed
    position: int


class Arrival(NamedTuple):
    """The offset at which a record reached a service's input topic, and who wrote it there."""

    location: Location
    writer: str | None  # None for kbroker, and for a script of the user


class Handovers:
    """Finds the service that wrote a result, and the way by which a record reached a service."""

    def __init__(self, reference: Reference, start: Start) -> None:
        self.topology, self.expected_results, self._start = (
            reference.topology,
            reference.expected_results,
            start,
        )
        self._results: dict[int, dict[int | None, list[Output]]] = {}  # by copy and position

    @cached_property
    def _stored(self) -> dict[int, list[tuple[Wrote, str | None]]]:
        """Maps each record id or hash to its visible writes and their writers, oldest first."""
        writes = [
            (each, name)
            for name, log in ((None, self._start.outside), *self._start.steps.items())
            for each in log.steps
            if isinstance(each, Wrote) and each.offset is not None and not each.is_void
        ]
        found: dict[int, list[tuple[Wrote, str | None]]] = {}
        for each in sorted(writes, key=lambda each: each[0].time_s):
            for mark in each[0].marks:
                found.setdefault(mark, []).append(each)
        return found

    def record_of(self, output: Output) -> Record | None:
        """Return the input record that a result was made from, or None if that is unclear."""
        if (page := self._start.ledger.page_of(output)) is None:
            return None
        position = self.expected_results.owner_in(page, output)
        return None if position is None else Record(page.copy.number, position)

    def results_of(self, record: Record) -> Sequence[Output]:
        """Return the results that were made from this input record alone."""
        if record.copy not in self._results:
            page, found = self._start.ledger.pages[record.copy], dict[int | None, "list[Output]"]()
            for each in page.outputs:
                found.setdefault(self.expected_results.owner_in(page, each), []).append(each)
            self._results[record.copy] = found
        return self._results[record.copy].get(record.position, ())

    def marks_of(self, record: Record) -> set[int]:
        """Return the ids and hashes that identify an input record and its results in event logs."""
        ids, _ = self.expected_results.marks_in(
            self._start.ledger.pages[record.copy], record.position
        )
        written = (each for each in self.results_of(record) if not is_of_lines(each.source))
        return {*ids, *(mark_of(each.key, each.value) for each in written)}

    def marks_shown_by(self, service: str) -> set[int]:
        """Return the record ids and hashes in a service's writes and calls, even failed ones."""
        steps = (
            e for e in self._start.steps[service].steps if isinstance(e, Wrote | Called | Held)
        )
        return {mark for each in steps for mark in each.marks}

    def is_usual(self, output: Output) -> bool:
        """Return True if the baseline run has this result too."""
        return (baseline := self._in_baseline_run(output)) is not None and not (
            self.expected_results.expected.compare([baseline]).unexpected
        )

    def write_of(self, output: Output) -> Write | None:
        """Return when and by which service a result was last written, or None if no service did."""
        for write, name in reversed(self._stored.get(mark_of(output.key, output.value), ())):
            if write.where[0] == output.source and name is not None:
                return Write(write.time_s, name)
        return None

    def writer_of(self, observed: Observations, output: Output) -> str:
        """Return the service that has made a result, or that should have made it."""
        writers = self.topology.writers_of(output.source)
        if len(writers) == 1:
            return writers[0]
        write = self.write_of(output) or self._baseline_write(output)
        return write.service if write else next(iter(writers), observed.target)

    def first_writer(self, observed: Observations, outputs: Sequence[Output]) -> str:
        """Return the service that writes the earliest of these results.

        The times come from the baseline run if possible. Lines of --results have no time, and count
        as the last, since a service may store them at any point.
        """

        def rank(output: Output) -> tuple[float, int, bool]:
            write = self._baseline_write(output) or self.write_of(output)
            time_s, service = write or Write(EVER, self.writer_of(observed, output))
            return time_s, len(self.topology.upstream_of(service)), service != observed.target

        return self.writer_of(observed, min(outputs, key=rank))

    def _in_baseline_run(self, output: Output) -> Output | None:
        """Return `output` with its record ids rewritten to those of the baseline run, or None."""
        page = self._start.ledger.page_of(output)
        return None if page is None else self.expected_results.translated(page, [output])[0]

    def _baseline_write(self, output: Output) -> Write | None:
        baseline = self._in_baseline_run(output)
        return None if baseline is None else self.topology.writes.get(baseline)

    def arrivals(self, service: str, record: Record) -> list[Arrival]:
        """Return the offsets at which a record reached the input topics of a service.

        They are in order of time. The service's own writes, as to a retry topic, are left out.
        """
        written = {
            Arrival(Location(write.where, (write.offset or 0) + at, write.time_s), name)
            for mark in self.marks_of(record)
            for write, name in self._stored.get(mark, ())
            for at in [write.marks[mark]]
            if name != service
        }
        found = sorted(written, key=lambda each: (each.location.seen_s, each.location))
        if seeded := self._start.ledger.pages[record.copy].locations.get(record.position):
            found.insert(0, Arrival(seeded, None))
        reads = self.topology.services[service].reads
        return [each for each in found if each.location.where[0] in reads][:LOCATIONS_MAX]

    def was_answered(self, caller: str, callee: str, record: Record) -> bool | None:
        """Return whether a call from `caller` to `callee` for an input record has succeeded.

        Returns None if that is unknown, because no successful call between them contains a record
        id.
        """
        callees, steps = self.topology.services[caller].callees, self._start.steps[caller].steps
        answers = (
            e for e in steps if isinstance(e, Answered) and callees.get(e.link.name) == callee
        )
        shown = {mark for each in answers for mark in each.marks}
        return not shown.isdisjoint(self.marks_of(record)) if shown else None

    def upstream_duplicate(self, service: str, record: Record) -> UpstreamDuplicate | None:
        """Return the upstream service that sent a duplicate of a record to `service`, or None.

        A record counts as duplicated if it was sent more often than in the baseline run.
        """
        usual = Counter(each.source for each in self.expected_results.results_of(record.position))
        writers: dict[str, list[str]] = {}
        for location, writer in self.arrivals(service, record):
            if writer is not None:
                writers.setdefault(location.where[0], []).append(writer)
        for topic, names in writers.items():
            if len(names) > max(usual[topic], 1):
                return UpstreamDuplicate(names[-1], topic)
        marks = self.marks_of(record)
        for caller in self.topology.callers_of(service):
            its = self.topology.services[caller]
            made = Counter(
                each.link.name
                for each in self._start.steps[caller].steps
                if isinstance(each, Called) and each.effect.is_carried_out
                if its.callees.get(each.link.name) == service and not marks.isdisjoint(each.marks)
            )
            if any(count > its.calls.get(link, 1) for link, count in made.items()):
                return UpstreamDuplicate(caller)
        return None
