"""Collects the events of one input record in a multi-service drill, upstream services included."""

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.drills.events.trace import Location, Trace, steps_of
from kbroker.drills.faults.events import ProcessChanged, Remarked, Skipped

from .handovers import Record
from .tracing import Traces

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.events.observations import Observations
    from kbroker.drills.events.trace import Subject
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.judge.compare.outputs import Output
    from kbroker.drills.judge.inputs import Start

    from .handovers import Handovers


class SystemTraces(Traces):
    """Collects each input record's events for a service whose input may come from another one."""

    def __init__(self, handovers: Handovers, start: Start, service: str) -> None:
        super().__init__(handovers.expected_results, start, service)
        self._handovers, self._service = handovers, service

    def at(self, observed: Observations, where: TopicPartition, offset: int) -> Trace:
        location = Location(where, offset, observed.ended_s)
        for number, page in self._ledger.pages.items():
            if not any(each.source == where[0] for each in page.records):
                continue
            for position in range(len(page.copy.records)):
                arrivals = self._handovers.arrivals(self._service, Record(number, position))
                if any(self._is_same(each.location, location) for each in arrivals):
                    subject = self._subject(page, position, None)._replace(location=location)
                    return self._trace(observed, subject)
        return super().at(observed, where, offset)

    def _subjects(self, output: Output) -> Iterator[Subject]:
        for subject in super()._subjects(output):
            if subject.record is None:
                yield subject
                continue
            arrivals = self._handovers.arrivals(self._service, Record(*subject.record))
            yield from (subject._replace(location=each.location) for each in reversed(arrivals))
            yield from () if arrivals else [subject._replace(location=None)]

    def _location_of(self, page: Page, output: Output) -> Location | None:
        if (position := self._expected_results.owner_in(page, output)) is None:
            return None
        found = self._handovers.arrivals(self._service, Record(page.copy.number, position))
        return found[0].location if found else None

    def _preference(self, trace: Trace) -> tuple[bool, ...]:
        # Among the parts of a join, prefer one that was skipped, or whose process has ended.
        delivered_s = trace.delivered_s
        is_cut_off = delivered_s is not None and bool(trace.of(ProcessChanged, delivered_s))
        is_skipped = delivered_s is None and bool(trace.of(Skipped))
        came_twice = trace.upstream_duplicate is not None
        return (came_twice, *super()._preference(trace), is_skipped, is_cut_off)

    def _traced(self, observed: Observations, subject: Subject, until_s: float) -> Trace:
        trace = super()._traced(observed, subject, until_s)
        handovers, service = self._handovers, self._service
        if subject.record is None or not trace.subject.name:
            return replace(trace, service=service)
        record, callees = Record(*subject.record), handovers.topology.services[service].callees
        failed = (
            n for n, to in callees.items() if handovers.was_answered(service, to, record) is False
        )
        return replace(
            trace,
            service=service,
            upstream_duplicate=handovers.upstream_duplicate(service, record),
            unanswered_link=next(failed, None),
            hops=self._hops(observed, subject, record, until_s),
        )

    def _hops(
        self, observed: Observations, subject: Subject, record: Record, until_s: float
    ) -> Sequence[Trace]:
        """Return an input record's events as one `Trace` per service.

        That covers the service under diagnosis, those upstream of it, and the one with an injected
        fault.
        """
        handovers = self._handovers
        marks = frozenset({*subject.marks, *handovers.marks_of(record)})
        on_way = [self._service, *handovers.topology.upstream_of(self._service)]
        hops = []
        for name in dict.fromkeys([*on_way, observed.target]):
            places = [each.location for each in handovers.arrivals(name, record)]
            wide = subject._replace(location=None, arrivals=tuple(places), marks=marks)
            if name not in on_way:  # only its faults belong to the story
                wide = subject._replace(location=None, marks=frozenset(), record=None)
            known = [each for each in self._start.steps[name].steps if each.time_s <= until_s]
            steps, locations = steps_of(wide, known, observed.began_s, observed.ended_s)
            # A fault injected into the brokers is in one service's log, but affects all services.
            remarks = [each for each in steps if isinstance(each, Remarked)]
            if remarks and not observed.scenario.service:
                hops.append(Trace(steps=remarks))
                steps = [each for each in steps if not isinstance(each, Remarked)]
            hops.append(Trace(service=name, subject=wide, steps=steps, locations=locations))
        return hops
