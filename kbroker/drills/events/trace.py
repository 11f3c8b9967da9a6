"""Defines `Trace`: the logged events that concern one input record, with queries on them."""

from dataclasses import dataclass, field, replace
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple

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
    Restored,
    Settled,
    Skipped,
    Step,
    Truncated,
    UnusualInputWritten,
    Wrote,
)
from kbroker.drills.faults.moments import Site

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kbroker.client.cluster import TopicPartition

EVER: Final = float("inf")
LOCATIONS_MAX: Final = 100  # per input record, which may circle between retry topics for ever
type _GroupPartition = tuple[str, TopicPartition]


@dataclass(frozen=True, slots=True, order=True)
class Location:
    where: TopicPartition
    offset: int
    seen_s: float = field(default=-EVER, compare=False)  # a time at which the record lay there

    def holds_at(self, time_s: float, truncations: Iterable[Truncated]) -> bool:
        """Return False if, due to a log truncation, another record had this offset at `time_s`."""
        first_s, last_s = sorted((self.seen_s, time_s))
        return not any(
            each.where == self.where and each.end <= self.offset and first_s < each.time_s < last_s
            for each in truncations
        )


class Subject(NamedTuple):
    """An input record, with the ids and hashes that identify the logged events about it."""

    name: str = ""  # empty if the result in question names no single input
    location: Location | None = None
    record: tuple[int, int] | None = None  # the number of its copy, and its position there
    marks: frozenset[int] = frozenset()  # its ids, and the marks of its results
    is_exact: bool = True  # False if it only has the key of the result
    is_aborted: bool = False  # it was in an aborted transaction, so it should have no result
    has_aborted_twin: bool = False  # an equal record came in an aborted transaction
    arrivals: tuple[Location, ...] = ()  # besides `location`, where other services have put it


class UpstreamDuplicate(NamedTuple):
    """An upstream service that passed a record on twice, through a topic or a call."""

    service: str
    topic: str | None = None  # None if it has made a call again


@dataclass(frozen=True, slots=True, kw_only=True)
class Trace:
    """The logged events about one input record, such as fetches, and the faults injected."""

    subject: Subject = field(default_factory=Subject)
    steps: Sequence[Step] = ()
    locations: Sequence[Location] = ()  # where the record was written first, and then forwarded
    has_blind_calls: bool = False  # the service makes calls on links, and none shows an id
    # Several groups read the record. A fetch names no group, so it is unknown which group should
    # have made the result.
    is_shared: bool = False
    # Its partition has records that were never fetched, although others were fetched since.
    is_passed_over: bool = False
    waited_s: float = 0.0  # since its last step
    later_rounds: int = 0
    # The rest is only for a system.
    service: str = ""
    upstream_duplicate: UpstreamDuplicate | None = None
    # A link to a service on which no call for the record has succeeded.
    unanswered_link: str | None = None
    hops: Sequence[Trace] = ()  # for its story: all its steps, in this and in earlier services

    def of[S: Step](self, kind: type[S], after_s: float = -EVER, before_s: float = EVER) -> list[S]:
        return [e for e in self.steps if isinstance(e, kind) and after_s < e.time_s < before_s]

    def changes(
        self, *changes: ProcessChange, after_s: float = -EVER, before_s: float = EVER
    ) -> list[ProcessChanged]:
        return [e for e in self.of(ProcessChanged, after_s, before_s) if e.change in changes]

    def is_own(self, step: Called | Wrote | Held) -> bool:
        """Return True if the service made this call or write for the traced input record."""
        if isinstance(step, Held) and step.callee is Site.WRITE:
            return any(each.sent_s <= step.time_s <= each.time_s for each in self.of(Wrote))
        return not self.subject.marks.isdisjoint(step.marks)

    def own_calls(self, after_s: float = -EVER, before_s: float = EVER) -> list[Called]:
        return [each for each in self.of(Called, after_s, before_s) if self.is_own(each)]

    def failed_calls(self, after_s: float, before_s: float) -> list[Called]:
        """Return the calls to other servers that failed between two times.

        An earlier call is included if the outage that made it fail lasted beyond `after_s`.
        """
        return [
            each
            for each in self.of(Called, before_s=before_s)
            if each.has_failed
            if each.time_s > after_s
            or (each.effect.is_down and not self.of(Restored, each.time_s, after_s))
        ]

    @property
    def deliveries(self) -> list[Step]:
        """The events that gave the record to the service: fetches, or runs of --feed.

        If the record went through several topics, only the fetches from the last topic count.
        """
        if not self.locations:
            return [*self.of(Fed)]
        last = self.locations[-1]
        return [e for e in self.of(Fetched) if e.where == last.where and last.offset in e.offsets]

    @property
    def skip(self) -> Skipped | None:
        """The consumer's last jump past the record, unless it was delivered after that."""
        delivered_s = max((each.time_s for each in self.deliveries), default=-EVER)
        return next(reversed(self.of(Skipped, delivered_s)), None)

    @property
    def is_in_share_group(self) -> bool:
        return any(each.delivery_count for each in self.of(Fetched))

    def until_redelivery(self) -> Trace | None:
        """Return this record's events up to the first topic that delivered it twice, or None.

        Two fetches count as a redelivery only if something between them, such as a restart,
        explains it. Otherwise they may come from two different consumers.
        """
        if self.is_shared:
            return None
        for count in range(1, len(self.locations) + 1) if self.locations else [0]:
            shorter = replace(self, locations=self.locations[:count])
            times = [each.time_s for each in shorter.deliveries]
            if times[1:] and any(map(_may_rewind, self.of(Step, times[0], times[-1]))):
                return shorter
        return None

    def has_reason_to_rewind(self, after_s: float, before_s: float) -> bool:
        """Return True if an event between two times, such as a restart, justifies refetching.

        Faults that the client library should hide from the application do not count.
        """
        steps = self.of(Step, after_s, before_s)
        hidden = (Remarked, UnusualInputWritten, Held)
        return any(_may_rewind(each) for each in steps if not isinstance(each, hidden))

    @property
    def release(self) -> Committed | Acknowledged | None:
        """The commit or acknowledgement after which the input would not be delivered again."""
        if not self.locations:
            return next((each for each in self.of(Acknowledged) if not each.failure), None)
        last = self.locations[-1]
        stored = (e for e in self.of(Committed) if e.where == last.where and not e.failure)
        return next((each for each in stored if each.passes(last.offset)), None)

    @property
    def released_s(self) -> float:
        """The time at which the service sent the commit or acknowledgement of the record.

        If a fault delayed the commit, this is earlier than the time at which it was stored.
        """
        if (release := self.release) is None:
            return EVER
        for last in self.locations[-1:]:
            where, commits = last.where, self.of(Committed, before_s=release.time_s)
            failed_s = max((e.time_s for e in commits if e.failure and e.where == where), default=0)
            for each in self.of(Held, failed_s, release.time_s):
                if each.offered.get(where, 0) > last.offset:
                    return each.time_s
        return release.time_s

    @property
    def delivered_s(self) -> float | None:
        """The last time that the service got the record before committing it, or None."""
        released_s = self.released_s
        return max((e.time_s for e in self.deliveries if e.time_s < released_s), default=None)

    @property
    def has_joined_since_start(self) -> bool:
        """True if the most recently started instance has asked to join its group."""
        started_s = max((e.time_s for e in self.changes(ProcessChange.START)), default=-EVER)
        return bool(self.of(Joined, started_s))

    @property
    def is_beside_bad_record(self) -> bool:
        """True if a fault wrote an unusual record to a partition that holds the traced one."""
        partitions = {each.where for each in self.locations}
        return any(each.where in partitions for each in self.of(UnusualInputWritten))

    @property
    def has_met_fault(self) -> bool:
        calls = (each for each in self.own_calls() if each.fault or each.has_failed)
        held = (each for each in self.of(Held) if self.is_own(each))
        return any((*calls, *held)) or any(each.failure for each in self.of(Wrote))


def steps_of(
    subject: Subject, steps: Sequence[Step], began_s: float, ended_s: float
) -> tuple[list[Step], list[Location]]:
    """Return the logged events that concern an input record, and the offsets that held it.

    Events that belong to no record, such as signals, are included if they lie between `began_s` and
    `ended_s`.
    """
    locations = list(islice(_locations(subject, steps), LOCATIONS_MAX))
    passed: set[_GroupPartition] = set()  # where the stored offset is beyond the input
    chosen: list[Step] = []
    truncations = truncations_in(steps)

    def offsets_at(step: Fetched | Archived | Skipped | Committed) -> list[int]:
        there = (each for each in locations if each.where == step.where)
        return [each.offset for each in there if each.holds_at(step.time_s, truncations)]

    for step in steps:
        is_in_round = began_s <= step.time_s <= ended_s
        match step:
            case Fetched() | Settled() | Archived():
                is_wanted = any(each in step.offsets for each in offsets_at(step))
            case Skipped():
                is_ahead = any(each < step.offset for each in offsets_at(step))
                is_wanted = is_ahead and all(where != step.where for _, where in passed)
            case Committed():
                is_wanted = _crosses_input(step, offsets_at(step), passed)
            case Truncated():
                is_wanted = False  # a remark tells of its fault
            case Fed() | Acknowledged():
                is_wanted = step.record == subject.record
            case Wrote() | Answered():
                is_wanted = not subject.marks.isdisjoint(step.marks)
            case Aborted():
                is_wanted = any(not subject.marks.isdisjoint(e.marks) for e in step.writes)
            case Called():
                is_own = not subject.marks.isdisjoint(step.marks)
                is_wanted = is_own or (is_in_round and step.has_failed)
            case _:
                is_wanted = is_in_round
        if is_wanted:
            chosen.append(step)
    return chosen, locations


def truncations_in(steps: Iterable[Step]) -> list[Truncated]:
    return [each for each in steps if isinstance(each, Truncated)]


def is_shared(locations: Sequence[Location], steps: Sequence[Step]) -> bool:
    """Return True if several groups have committed offsets in a topic that holds the record."""
    topics = {each.where[0] for each in locations}
    commits = (each for each in steps if isinstance(each, Committed))
    readers = {(each.where[0], each.group) for each in commits if each.where[0] in topics}
    return len(readers) > len({topic for topic, _ in readers})


def _may_rewind(step: Step) -> bool:
    match step:
        case Called():
            return step.has_failed
        case Wrote() | Committed():
            return step.failure is not None
    return not isinstance(step, Fetched | Answered)


def _locations(subject: Subject, steps: Sequence[Step]) -> Iterator[Location]:
    """Yield each offset at which an input record lay, including those in retry topics."""
    if subject.location is not None:
        yield subject.location
    yield from subject.arrivals
    committed = {e.where[0] for e in steps if isinstance(e, Committed)}
    for step in steps:
        if isinstance(step, Wrote) and step.where[0] in committed and not step.is_void:
            positions = [step.marks[each] for each in subject.marks if each in step.marks]
            if positions and step.offset is not None:
                yield Location(step.where, step.offset + positions[0], step.time_s)


def _crosses_input(commit: Committed, offsets: Sequence[int], passed: set[_GroupPartition]) -> bool:
    """Return True if a commit moves past the input record, fails to, or moves back before it.

    `passed` has the groups and partitions whose offset is beyond the record, and is updated.
    """
    if not offsets:
        return False
    passes, key = commit.offset > offsets[-1], (commit.group, commit.where)
    if passes == (key in passed) or (commit.failure and not passes):
        return False
    if not commit.failure:
        passed.symmetric_difference_update([key])
    return True
