"""Picks from a trace the steps that concern one input, and answers questions on them. No I/O."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias, TypeVar

from kbroker.testing.drills.service.events.trace import (
    Aborted,
    Acknowledged,
    Called,
    Committed,
    Fed,
    Fetched,
    Held,
    Restored,
    Skipped,
    Step,
    Troubled,
    Turn,
    Turned,
    Wrote,
)
from kbroker.testing.drills.service.troubles.cells import CallFault, Site

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.client.cluster import TopicPartition

S = TypeVar("S", bound=Step)
EVER: Final = float("inf")
SPOTS_MAX: Final = 100  # through which an input is followed, since it may go round for ever
_Standing: TypeAlias = "tuple[str, TopicPartition]"  # a group and a partition


class Spot(NamedTuple):
    where: TopicPartition
    offset: int


class Subject(NamedTuple):
    """The input whose fate is asked for."""

    name: str = ""  # empty if the result in question names no single input
    spot: Spot | None = None
    record: tuple[int, int] | None = None  # as `Fed` has it
    marks: frozenset[int] = frozenset()  # its ids, and the marks of its results
    is_exact: bool = True  # False if it only has the key of the result
    is_aborted: bool = False  # its transaction was, so it should have no result
    has_aborted_twin: bool = False  # an equal record came in an aborted transaction


@dataclass(frozen=True, slots=True, kw_only=True)
class Fate:
    """The steps of one input, among the troubles of its round."""

    subject: Subject = field(default_factory=Subject)
    steps: Sequence[Step] = ()
    spots: Sequence[Spot] = ()  # its own, and then those in topics that it went through
    has_blind_calls: bool = False  # the service makes calls on links, and none shows an id
    # Several groups read it. A fetch names no group, and nothing says which one owes the result.
    is_shared: bool = False
    # Its partition has records that were never fetched, although others were fetched since.
    is_passed_over: bool = False
    waited_s: float = 0.0  # since its last step
    later_rounds: int = 0

    def of(self, kind: type[S], after_s: float = -EVER, before_s: float = EVER) -> list[S]:
        return [e for e in self.steps if isinstance(e, kind) and after_s < e.time_s < before_s]

    def turns(self, *turns: Turn, after_s: float = -EVER, before_s: float = EVER) -> list[Turned]:
        return [each for each in self.of(Turned, after_s, before_s) if each.turn in turns]

    def is_own(self, step: Called | Wrote | Held) -> bool:
        """Return True if the trace ties a call or a write to the input."""
        if isinstance(step, Held) and step.callee is Site.WRITE:
            return any(each.sent_s <= step.time_s <= each.time_s for each in self.of(Wrote))
        return not self.subject.marks.isdisjoint(step.marks)

    def own_calls(self, after_s: float = -EVER, before_s: float = EVER) -> list[Called]:
        return [each for each in self.of(Called, after_s, before_s) if self.is_own(each)]

    def failed_calls(self, after_s: float, before_s: float) -> list[Called]:
        """Return the calls that have failed in a time, or have begun an outage that reaches it."""
        return [
            each
            for each in self.of(Called, before_s=before_s)
            if each.has_failed
            if each.time_s > after_s
            or (each.fault is CallFault.DOWN and not self.of(Restored, each.time_s, after_s))
        ]

    @property
    def deliveries(self) -> list[Step]:
        """The times that the service was given the input, from the last topic that it was in."""
        if not self.spots:
            return [*self.of(Fed)]
        where, offset = self.spots[-1]
        return [e for e in self.of(Fetched) if e.where == where and offset in e.offsets]

    def until_redelivery(self) -> Fate | None:
        """Return the fate up to the first spot from which the input came twice to one reader.

        Two fetches with nothing between them that would explain it may be those of two readers.
        """
        if self.is_shared:
            return None
        for count in range(1, len(self.spots) + 1) if self.spots else [0]:
            stage = replace(self, spots=self.spots[:count])
            times = [each.time_s for each in stage.deliveries]
            if times[1:] and any(map(_may_rewind, self.of(Step, times[0], times[-1]))):
                return stage
        return None

    def has_reason_to_rewind(self, after_s: float, before_s: float) -> bool:
        """Return True if the service has met more than a trouble that its client should hide."""
        steps = self.of(Step, after_s, before_s)
        return any(_may_rewind(e) for e in steps if not isinstance(e, Troubled | Held))

    @property
    def release(self) -> Committed | Acknowledged | None:
        """The step after which nobody would give the input to the service again."""
        if not self.spots:
            return next((each for each in self.of(Acknowledged) if not each.failure), None)
        where, offset = self.spots[-1]
        stored = (each for each in self.of(Committed) if each.where == where and not each.failure)
        return next((each for each in stored if each.offset > offset), None)

    @property
    def released_s(self) -> float:
        """When the service sent the release. A held commit is stored later, unless it fails."""
        if (release := self.release) is None:
            return EVER
        for where, offset in self.spots[-1:]:
            commits = self.of(Committed, before_s=release.time_s)
            failed_s = max((e.time_s for e in commits if e.failure and e.where == where), default=0)
            for each in self.of(Held, failed_s, release.time_s):
                if each.offered.get(where, 0) > offset:
                    return each.time_s
        return release.time_s

    @property
    def delivered_s(self) -> float | None:
        """When the service last got the input before its release."""
        released_s = self.released_s
        return max((e.time_s for e in self.deliveries if e.time_s < released_s), default=None)

    @property
    def is_beside_bad_record(self) -> bool:
        """True if a bad record was put into the partition of the input."""
        return any(e.where == spot.where for e in self.of(Troubled) for spot in self.spots)

    @property
    def has_met_trouble(self) -> bool:
        calls = (each for each in self.own_calls() if each.fault)
        held = (each for each in self.of(Held) if self.is_own(each))
        return any((*calls, *held)) or any(each.failure for each in self.of(Wrote))


def steps_of(
    subject: Subject, steps: Sequence[Step], began_s: float, ended_s: float
) -> tuple[list[Step], list[Spot]]:
    """Return the steps of an input and the troubles between two times, and where the input lay."""
    spots = list(islice(_spots(subject, steps), SPOTS_MAX))
    passed: set[_Standing] = set()  # where the stored offset is beyond the input
    chosen: list[Step] = []
    for step in steps:
        is_in_round = began_s <= step.time_s <= ended_s
        match step:
            case Fetched():
                is_wanted = any(w == step.where and at in step.offsets for w, at in spots)
            case Skipped():
                is_ahead = any(w == step.where and at < step.offset for w, at in spots)
                is_wanted = is_ahead and all(where != step.where for _, where in passed)
            case Committed():
                is_wanted = _changes_standing(step, spots, passed)
            case Fed() | Acknowledged():
                is_wanted = step.record == subject.record
            case Wrote():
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
    return chosen, spots


def is_shared(spots: Sequence[Spot], steps: Sequence[Step]) -> bool:
    """Return True if several groups have committed in the topic of one of the spots."""
    topics = {each.where[0] for each in spots}
    commits = (each for each in steps if isinstance(each, Committed))
    readers = {(each.where[0], each.group) for each in commits if each.where[0] in topics}
    return len(readers) > len({topic for topic, _ in readers})


def _may_rewind(step: Step) -> bool:
    match step:
        case Called():
            return step.has_failed
        case Wrote() | Committed():
            return step.failure is not None
    return not isinstance(step, Fetched)


def _spots(subject: Subject, steps: Sequence[Step]) -> Iterator[Spot]:
    """Follow an input through the topics that the service writes and reads, such as for retries."""
    if subject.spot is not None:
        yield subject.spot
    committed = {e.where[0] for e in steps if isinstance(e, Committed)}
    for step in steps:
        if isinstance(step, Wrote) and step.where[0] in committed and not step.is_void:
            positions = [step.marks[each] for each in subject.marks if each in step.marks]
            if positions and step.offset is not None:
                yield Spot(step.where, step.offset + positions[0])


def _changes_standing(commit: Committed, spots: Sequence[Spot], passed: set[_Standing]) -> bool:
    """Return True if a commit passes the input, fails to do so, or goes back before it."""
    offsets = [offset for where, offset in spots if where == commit.where]
    if not offsets:
        return False
    passes, standing = commit.offset > offsets[-1], (commit.group, commit.where)
    if passes == (standing in passed) or (commit.failure and not passes):
        return False
    if not commit.failure:
        passed.symmetric_difference_update([standing])
    return True
