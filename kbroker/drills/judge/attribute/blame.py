"""Decides which service caused each result that differs from the run without faults.

A loss is blamed on the first service on the record's path whose result is missing, since the
results that later services lack follow from it. A duplicate is blamed on the service that wrote it.
If only one service is tested, it is blamed for everything.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from .exemptions import TRACED_MAX
from .handovers import Handovers
from .part import Part
from .system_tracing import SystemTraces
from .tracing import Traces

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.judge.compare.differences import Differences
    from kbroker.drills.judge.compare.ordering import Overtaking
    from kbroker.drills.judge.compare.outputs import Output
    from kbroker.drills.judge.inputs import Reference, Start
    from kbroker.drills.options import Options

    from .handovers import Record


class Blame:
    """Assigns each missing, duplicated or reordered result to the service that caused it.

    One instance serves all rounds since the services were started, and caches the events that it
    has looked up for each input record.
    """

    def __init__(self, options: Options, reference: Reference, start: Start) -> None:
        self._options, self._reference, self.ledger = options, reference, start.ledger
        self._topology, self._expected_results = reference.topology, reference.expected_results
        self.handovers = Handovers(reference, start)
        self._traces = {
            name: SystemTraces(self.handovers, start, name)
            if self._topology.is_system
            else Traces(reference.expected_results, start, name)
            for name in self._topology.services
        }

    def whole(self, observed: Observations, differences: Differences) -> Part:
        """Wrap all `differences` from the expected results in one `Part`, not split by service."""
        return Part(
            observed=observed,
            service=observed.hit,
            profile=self._reference.profile,
            differences=differences,
            traces=self._traces[observed.target],
        )

    def parts(self, observed: Observations, whole: Differences) -> list[Part]:
        """Split the differences from the expected results into one `Part` per service to blame.

        The service into which the fault was injected comes first.
        """
        missing = {observed.target: list(whole.missing)}
        if observed.is_system:
            lacking = [*whole.missing, *self._missing_beside_dead_letters(observed, whole)]
            missing = self._missing_by_service(observed, lacking) if lacking else missing
        names = sorted(self._topology.services, key=lambda each: each != observed.target)
        parts = [self._part(observed, whole, name, missing.get(name, [])) for name in names]
        if not observed.is_system:
            return parts
        return [replace(e, observed=self._with_own_end(observed, e, missing.keys())) for e in parts]

    def part_with(
        self, observed: Observations, whole: Differences, service: str, own: Differences
    ) -> Part:
        """Return a `Part` that blames `service` for `own`, its share of the bad results `whole`."""
        duplicates = [*whole.duplicated, *whole.additional]
        topics = (
            each.source for each, _ in self._upstream_duplicates(observed, duplicates, service)
        )
        return Part(
            observed=observed,
            service=observed.of(service),
            profile=self._reference.profile.of(service),
            differences=own,
            traces=self._traces[service],
            duplicated_in=[
                each for each in dict.fromkeys(topics) if each in self._expected_results.sources
            ],
        )

    def _part(
        self, observed: Observations, whole: Differences, service: str, missing: list[Output]
    ) -> Part:
        def written(outputs: Iterable[Output]) -> list[Output]:
            return [each for each in outputs if self.handovers.writer_of(observed, each) == service]

        duplicated, additional = written(whole.duplicated), written(whole.additional)
        surplus = [*duplicated, *additional]
        sources = self._topology.sources_of(service, self._expected_results.sources)
        promise = self._topology.promise_of(
            self._options, service, sources | {each.source for each in surplus}
        )
        allowed = self._allowed(observed, whole, service, surplus, promise.may_duplicate_in)
        overtakings = self._overtakings(observed, whole).get(service, [])
        lacking_in = {each.source for each in missing}
        own = replace(
            whole,
            missing=missing,
            wrong=[each for each in written(whole.wrong) if each.source in lacking_in],
            duplicated=[each for each in duplicated if each not in allowed],
            additional=[each for each in additional if each not in allowed],
            set_aside=written(whole.set_aside),
            overtakings=overtakings,
            scattered=[e for e in written(whole.scattered) if e.source in promise.ordered_in],
        )
        return replace(
            self.part_with(observed, whole, service, own),
            # A later service may have promised the order that this service has broken.
            promise=promise._replace(is_ordered=promise.is_ordered or bool(overtakings)),
            allowed_duplicates=[each for each in surplus if each in allowed],
            unseen=self._unseen(service, missing),
        )

    def _unseen(self, service: str, missing: Sequence[Output]) -> set[Output]:
        """Return the missing results whose input records may never have reached the service.

        That is possible if the service gets its input only by direct calls to its port, which no
        proxy of the drill (`--link`) observes.
        """
        topology, handovers = self._topology, self.handovers
        profile = self._reference.profile.of(service)
        if not (missing and profile.is_downstream and profile.listens):
            return set()
        has_input_topic = not self._expected_results.sources.isdisjoint(
            topology.services[service].reads
        )
        if has_input_topic or topology.callers_of(service):
            return set()
        shown, records = handovers.marks_shown_by(service), map(handovers.record_of, missing)
        return {
            output
            for output, record in zip(missing, records, strict=True)
            if record is not None and shown.isdisjoint(handovers.marks_of(record))
            if all(topology.writers_of(e.source) != [service] for e in handovers.results_of(record))
        }

    def _allowed(
        self,
        observed: Observations,
        whole: Differences,
        service: str,
        surplus: Sequence[Output],
        places: Collection[str],
    ) -> set[Output]:
        """Return the duplicated or extra results in `surplus` that the service is not blamed for.

        A result is excused if it is in one of `places`, the outputs where duplicates are allowed.
        It is also excused if an upstream service has caused it, by breaking its own exactly-once
        guarantee or by passing on the input of an aborted transaction.
        """
        topology, handovers = self._topology, self.handovers
        relied_on = {
            handovers.record_of(each)
            for each, writer in self._upstream_duplicates(observed, whole.duplicated, service)
            if topology.is_once(self._options, each.source, writer)
            if service not in topology.upstream_of(writer)  # in a circle, both would be excused
        }
        of_aborted = {each for each in whole.additional if self._is_of_aborted(each)}
        takers = {handovers.writer_of(observed, each) for each in of_aborted}
        is_misled = self._reference.profile.of(service).is_downstream and not takers.isdisjoint(
            topology.upstream_of(service)
        )

        def is_allowed(output: Output) -> bool:
            if output in of_aborted:
                return is_misled
            is_relied_on = bool(relied_on) and handovers.record_of(output) in relied_on
            return is_relied_on or output.source in places

        return {*filter(is_allowed, surplus)}

    def _is_of_aborted(self, output: Output) -> bool:
        page = self.ledger.page_of(output)
        return page is not None and page.is_aborted

    def _upstream_duplicates(
        self, observed: Observations, duplicates: Iterable[Output], service: str
    ) -> list[tuple[Output, str]]:
        """Return the duplicates that services before `service` passed on, each with its writer."""
        upstream = self._topology.upstream_of(service)
        return [
            (each, writer)
            for each in duplicates
            if (writer := self.handovers.writer_of(observed, each)) in upstream
            if self._topology.is_between(each.source, writer)
        ]

    def _overtakings(
        self, observed: Observations, whole: Differences
    ) -> dict[str, list[Overtaking]]:
        """Return the out-of-order results that break an ordering guarantee, by service to blame.

        The blame goes to the service furthest upstream that has reordered any result. A service
        with `ordered = false` is never blamed, since the services after it must restore the order.
        """
        topology, options, found = self._topology, self._options, dict[str, "list[Overtaking]"]()
        for each in whole.overtakings:
            found.setdefault(self.handovers.writer_of(observed, each.late), []).append(each)
        blamed: dict[str, list[Overtaking]] = {}
        bound = found.keys() - {each.name for each in options.services if each.is_ordered is False}
        for service, own in found.items():
            if promised := [e for e in own if topology.is_ordered(options, e.late.source, service)]:
                earlier = [each for each in topology.upstream_of(service) if each in bound]
                blamed |= {earlier[-1]: found[earlier[-1]]} if earlier else {service: promised}
        return blamed

    def _with_own_end(
        self, observed: Observations, part: Part, losing: Collection[str]
    ) -> Observations:
        """Return a copy of `observed` that ends in failure only if `part.service` caused that."""
        name, own = part.service.name, replace(observed, is_consumed=part.service.has_caught_up)
        if observed.end == "finished":
            return own
        if observed.end == "unrecovered":
            is_own = part.differences.set_aside
            return own if is_own else replace(own, end="finished", is_consumed=True)
        if name in self._unfinished(observed):
            return replace(own, is_consumed=False)
        has_loss = name in losing and observed.end in ("stuck", "exits")
        return replace(own, end="stuck" if has_loss else "finished", feed_failure=None)

    def _unfinished(self, observed: Observations) -> list[str]:
        """Return the services to blame for input that was still unprocessed when the test ended."""
        services = observed.services.values()
        exiting = [each.name for each in services if each.exit and observed.end == "exits"]
        waiting = [each.name for each in services if not each.has_caught_up]
        # A service is not to blame if it waits for another service that keeps exiting.
        callers = {name for each in exiting for name in self._topology.callers_of(each)}
        found = [each for each in waiting if each in exiting or each not in callers]
        return found or ([] if observed.is_consumed else [observed.target])

    def _missing_beside_dead_letters(
        self, observed: Observations, whole: Differences
    ) -> list[Output]:
        """Return the missing results that a dead letter for the same record does not explain.

        If two services read a record independently, a dead letter from one of them does not excuse
        the other service's missing result.
        """
        handovers, found = self.handovers, dict["Record | None", "list[Output]"]()
        if observed.end != "finished":
            return []
        for each in whole.given_up:
            found.setdefault(handovers.record_of(each), []).append(each)
        writes = {each: handovers.write_of(each) for each in whole.set_aside}
        for letter, write in writes.items():
            if (record := handovers.record_of(letter)) is not None and record in found:
                own = found[record]
                found[record] = (
                    self._on_other_branch(observed, write.service, record, own) if write else []
                )
        lettered = {handovers.record_of(each) for each in writes}
        return [each for record in found.keys() & lettered for each in found[record]]

    def _missing_by_service(
        self, observed: Observations, missing: Sequence[Output]
    ) -> dict[str, list[Output]]:
        """Return the missing results by the service that has lost them.

        Results that are missing only because an earlier service lost the record are left out.
        """
        handovers, by_record = self.handovers, dict["Record | None", "list[Output]"]()
        for each in missing:
            by_record.setdefault(handovers.record_of(each), []).append(each)
        totals, found, withheld = by_record.pop(None, []), dict[str, "list[Output]"](), []
        unfinished = [] if observed.end == "finished" else self._unfinished(observed)
        # For each writer, the service blamed for the last traced record.
        traced: dict[str, str] = {}
        for number, (record, outputs) in enumerate(by_record.items()):
            assert record is not None
            if observed.end != "finished" and not self._was_given(record):
                withheld += outputs
                continue
            while outputs:
                writer = handovers.first_writer(observed, outputs)
                if number < TRACED_MAX or writer not in traced:
                    traced[writer] = self._where_it_stopped(observed, writer, record, unfinished)
                blamed = traced[writer]
                own = (e for e in outputs if handovers.writer_of(observed, e) in (writer, blamed))
                found.setdefault(blamed, []).extend(own)
                # In a round that has ended early, the other branches may only have been slower.
                outputs = (
                    [] if unfinished else self._on_other_branch(observed, writer, record, outputs)
                )
        # Without this, a loss that is only a warning would hide that another service is stuck.
        if withheld and found.keys().isdisjoint(unfinished):
            found.setdefault(next(iter(unfinished), observed.target), []).extend(withheld)
        # A total depends on all records, so it is missing whichever of them was lost.
        for name in list(found) or [handovers.first_writer(observed, totals)]:
            own = (each for each in totals if handovers.writer_of(observed, each) == name)
            found.setdefault(name, []).extend(own)
        return found

    def _on_other_branch(
        self, observed: Observations, writer: str, record: Record, missing: Sequence[Output]
    ) -> list[Output]:
        """Return the missing results of services that got a record independently of `writer`."""
        upstream_of = self._topology.upstream_of
        return [
            each
            for each in missing
            if (other := self.handovers.writer_of(observed, each)) != writer
            if writer not in upstream_of(other) and other not in upstream_of(writer)
            if self.handovers.arrivals(other, record)
        ]

    def _was_given(self, record: Record) -> bool:
        """Return True if the drill has actually sent an input record to the services."""
        page = self.ledger.pages[record.copy]
        # The further copies of a backlog do not count their records as they are written.
        return record.position < page.given_count if page.given_count else bool(page.outputs)

    def _where_it_stopped(
        self, observed: Observations, service: str, record: Record, unfinished: Sequence[str]
    ) -> str:
        """Return the name of the service that lost a record on its way to `service`.

        That is `service` itself if the record reached it. Otherwise the calls are followed
        backwards, to the caller that had the record but did not pass it on.
        """
        handovers, topology = self.handovers, self._topology
        for _ in topology.services:
            if observed.end == "exits" and observed.of(service).exit:
                break
            callers = topology.callers_of(service)
            answers = [handovers.was_answered(each, service, record) for each in callers]
            if True in answers or handovers.arrivals(service, record):
                break
            if set(answers) != {False}:
                # Its calls cannot be followed, and the record may still wait in a caller.
                is_only_called = not topology.services[service].reads and service not in unfinished
                return unfinished[0] if unfinished and is_only_called else service
            service = next((e for e in callers if handovers.arrivals(e, record)), callers[0])
        return service
